"""The ``blast-radius`` guard: the target and everything else that a fault harms must have opted in."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value, replace
from simian_army.safety.opt_in import FleetFaults, ForeignLabel, consent_to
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
    tenant_text: ClassVar[str] = "the fault would also have affected a resource that is protected or has not opted in"
    tenants_see_reason: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    protected: tuple[str, ...] = ()
    also: tuple[ForeignLabel, ...] = ()
    own: Mapping[str, bool] = field(default_factory=dict)
    faults: FleetFaults = FleetFaults()

    def __call__(self, scene: Scene) -> Decision:
        """Check that all other targets harmed by the fault have opted in.

        Deny the fault if its blast radius is unknown.
        """
        if scene.blast_radius is None:
            advice = "grant the agent permission to list the pods that the fault may affect"
            fix = Fix("command", advice, value=simian("rbac"))
            return Decision(self.name, allowed=False, reason="the fault's blast radius is unknown", fix=fix)

        harmed = [other for other in scene.blast_radius if is_harmed(other)]
        if not harmed:
            reason = "not applicable: the fault affects no other targets"
            if scene.blast_radius:
                reason += f" (ignoring {counted(len(scene.blast_radius), 'DaemonSet, static or finished pod')})"
            return Decision(self.name, allowed=True, reason=reason)

        refusals = []
        for other in harmed:
            decision = self.consent(scene, other)
            if not decision.allowed:
                refusals.append((other, decision))
        if refusals and scene.partial:  # the engine asks about one workload at a time, so counts would mislead
            other, decision = refusals[0]
            return Decision(self.name, allowed=False, reason=f"{other}: {decision.reason}", fix=ALL_OPT_IN)
        if refusals:
            return self._denial(scene.fault.target, len(harmed), refusals)
        return Decision(self.name, allowed=True, reason=f"all other affected targets ({len(harmed)}) have opted in")

    def consent(self, scene: Scene, other: Target) -> Decision:
        """Check that an indirectly affected target is outside the protected namespaces, and has opted in."""
        namespace = other.scope if other.platform == "kubernetes" else ""
        namespace_decision = protection(self.protected, namespace)
        if not namespace_decision.allowed:
            return namespace_decision

        return consent_to(scene, other, self.also, self.own, self.faults)

    def _denial(self, target: Target, harmed_count: int, refusals: Sequence[tuple[Target, Decision]]) -> Decision:
        """Return a denial that explains one refusal in full, and summarises the rest."""
        # Protected targets come first, because no label can fix those.
        refusals = sorted(refusals, key=lambda refusal: refusal[1].guard != "protected")
        first, decision = refusals[0]
        rest = [other for other, _ in refusals[1:]]

        reason = (
            f"the fault also affects {counted(harmed_count, 'other target')}, {len(refusals)} of which did not opt in, "
            f"namely {first}: {decision.reason}"
        )
        if rest:
            reason += f"; and {_summary(rest)}"
        fix = CHOOSE_ANOTHER if decision.guard == "protected" else _fix_for(target, refusals)
        return Decision(self.name, allowed=False, reason=reason, fix=fix)


def harmed_targets(scene: Scene) -> list[Target]:
    """Return the fault's target, followed by the objects that the fault harms indirectly.

    If those objects are unknown, only the target is returned. This is safe, because the ``blast-radius`` guard denies
    the fault in that case.
    """
    others = scene.blast_radius or ()
    return [scene.fault.target, *filter(is_harmed, others)]


def _fix_for(target: Target, refusals: Sequence[tuple[Target, Decision]]) -> Fix:
    """Suggest what to do when a fault on ``target`` would also harm objects that have not opted in.

    If those objects all belong to one workload in the target's namespace or region (the pods behind a Service, for
    example), suggest labelling that workload. Otherwise suggest asking the objects' owners.
    """
    fixes = {decision.fix for _, decision in refusals}
    workloads = {(other.scope, other.group) for other, _ in refusals}
    if len(fixes) > 1 or len(workloads) > 1:
        return ALL_OPT_IN

    fix = fixes.pop()
    if not fix or fix.change != "label":
        return ALL_OPT_IN

    scope, group = workloads.pop()
    kind, _, name = group.removeprefix(f"{scope}/").partition("/")
    if target.platform == "aws" and kind != "AutoScalingGroup":  # only an ASG can be tagged by group name
        return _fix_for_aws_resource(fix, refusals)
    if name and scope == target.scope:
        return replace(fix, place=(kind, name))
    return ALL_OPT_IN


def _fix_for_aws_resource(fix: Fix, refusals: Sequence[tuple[Target, Decision]]) -> Fix:
    """Suggest tagging the only AWS resource that has not opted in, or asking the owners if there are several."""
    if len(refusals) > 1:
        return ALL_OPT_IN

    resource, _ = refusals[0]
    taggable_levels = {(level.kind, level.name) for level in resource.levels}
    if fix.place in taggable_levels:
        return fix

    identifier = resource.name if resource.kind == "instance" else resource.id
    return replace(fix, place=(resource.kind, identifier))


def _summary(others: Sequence[Target]) -> str:
    """Summarise the targets that a fault affects indirectly, as in ``6 more, from shop/Deployment/cart``."""
    workloads = list(dict.fromkeys(other.group or str(other) for other in others))
    listed = ", ".join(workloads[:LISTED])
    unlisted_count = len(workloads) - LISTED
    if unlisted_count > 0:
        listed += f" and {counted(unlisted_count, 'other workload')}"
    return f"{len(others)} more, from {listed}"
