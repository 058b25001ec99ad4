"""The ``blast-radius`` guard: the target and everything else that a fault harms must have opted in."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from msgspec import field

from simian_army.core.model import Fix, Target, Verdict
from simian_army.core.printed_commands import simian
from simian_army.core.protocols import Scene
from simian_army.core.targets import is_harmed
from simian_army.core.text import counted
from simian_army.core.values import Value, replace
from simian_army.safety.opt_in import ForeignLabel, consent
from simian_army.safety.protected import protection

LISTED = 3
"""The maximum number of workloads listed in a denial message. The rest appear as a count."""

ALL_OPT_IN = Fix("other", "ask the owners of these workloads to opt in, or choose another target")
CHOOSE_ANOTHER = Fix("other", "choose another target: a fault on this one would affect pods in a protected namespace")


class BlastRadiusGuard(Value):
    """Deny faults whose side effects would reach a resource that is protected or has not opted in.

    No opt-in is needed for static pods, finished pods, or DaemonSet pods that the fault leaves running.

    - ``protected``: patterns for the namespaces whose pods cannot opt in.
    - ``also``: other tools' labels that count as an opt-in.
    - ``own``: for each fault kind, whether it requires its own opt-in label, ``simian-army/chaos.FAULT``.
    """

    name: ClassVar[str] = "blast-radius"
    while_held: ClassVar[bool] = True
    protected: tuple[str, ...] = ()
    also: tuple[ForeignLabel, ...] = ()
    own: Mapping[str, bool] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Verdict:
        """Check that all other targets harmed by the fault have opted in.

        Deny the fault if its blast radius is unknown.
        """
        if scene.blast_radius is None:
            fix = Fix(
                "command", "grant the agent permission to list the pods that the fault may affect", value=simian("rbac")
            )
            return Verdict(self.name, allowed=False, reason="the fault's blast radius is unknown", fix=fix)
        harmed = [other for other in scene.blast_radius if is_harmed(other)]
        if not harmed:
            unaffected = (
                f" (ignoring {counted(len(scene.blast_radius), 'DaemonSet, static or finished pod')})"
                if scene.blast_radius
                else ""
            )
            return Verdict(
                self.name, allowed=True, reason=f"not applicable: the fault affects no other targets{unaffected}"
            )
        verdicts = ((other, self._consent(scene, other)) for other in harmed)
        refusals = [(other, verdict) for other, verdict in verdicts if not verdict.allowed]
        if not refusals:
            return Verdict(self.name, allowed=True, reason=f"all other affected targets ({len(harmed)}) have opted in")
        refusals.sort(key=lambda refusal: refusal[1].guard != "protected")  # protected first: no label can fix that
        first, verdict = refusals[0]
        rest = [other for other, _ in refusals[1:]]
        count = (
            f"the fault also affects {counted(len(harmed), 'other target')}, {len(refusals)} of which did not opt in"
        )
        reason = f"{count}, namely {first}: {verdict.reason}{f'; and {_summary(rest)}' if rest else ''}"
        fix = CHOOSE_ANOTHER if verdict.guard == "protected" else _fix_for(scene.fault.target, refusals)
        return Verdict(self.name, allowed=False, reason=reason, fix=fix)

    def _consent(self, scene: Scene, other: Target) -> Verdict:
        protected = protection(self.protected, other.scope if other.platform == "kubernetes" else "")
        kind = scene.fault.kind
        return (
            consent(scene.use, kind, other, self.also, own=self.own.get(kind, False))
            if protected.allowed
            else protected
        )


def _fix_for(target: Target, refusals: Sequence[tuple[Target, Verdict]]) -> Fix:
    """Suggest what to do when a fault on ``target`` would also harm objects that have not opted in.

    If those objects all belong to one workload in the target's namespace or region (the pods behind a Service, for
    example), suggest labelling that workload. Otherwise suggest asking the objects' owners.
    """
    fixes = {verdict.fix for _, verdict in refusals}
    workloads = {(other.scope, other.group) for other, _ in refusals}
    scope, group = next(iter(workloads))
    fix = next(iter(fixes))
    kind, _, name = group.removeprefix(f"{scope}/").partition("/")
    if target.platform == "aws" and kind != "AutoScalingGroup" and fix:  # only an ASG can be tagged by group name
        other, _ = refusals[0]
        is_instance = refusals[0][0].kind == "instance"
        own = (other.kind, other.name if is_instance else other.id)
        is_level = any(fix.place == (level.kind, level.name) for level in other.levels)
        is_alone = len(refusals) == 1 and fix.change == "label"
        return replace(fix, place=fix.place if is_level else own) if is_alone else ALL_OPT_IN
    is_one = len(workloads) == len(fixes) == 1 and name and scope == target.scope
    return replace(fix, place=(kind, name)) if is_one and fix and fix.change == "label" else ALL_OPT_IN


def _summary(others: Sequence[Target]) -> str:
    """Summarise the targets that a fault affects indirectly, as in ``6 more, from shop/Deployment/cart``."""
    workloads = list(dict.fromkeys(other.group or str(other) for other in others))
    unnamed = len(workloads) - LISTED
    named = ", ".join(workloads[:LISTED]) + (f" and {counted(unnamed, 'other workload')}" if unnamed > 0 else "")
    return f"{len(others)} more, from {named}"
