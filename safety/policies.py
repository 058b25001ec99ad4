"""The ``policies`` guard: no faults on workloads with violations in their policy reports."""

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.plugins.ports.kubernetes import PolicyViolation
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import join_first, maybe_quoted, quoted
from simian_army.core.util.values import Value
from simian_army.safety.blast_radius import harmed_targets

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.policy_violations import PolicyResults

LISTED = 5
"""The maximum number of violations listed in a denial message. The rest appear as a count."""

GENERATED = re.compile(r"(.+)-(?:\d+|[bcdfghjklmnpqrstvwxz2456789]{4,10})")
"""Matches a generated pod, ReplicaSet or Job name: the owner's name, then a number or a vowel-free random suffix."""

MADE = ("pod", "replicaset", "job")
"""The kinds of object that a controller creates, with a generated name."""

FIX = Fix("other", "fix the policy violation")
UNREADABLE = Fix("other", "make sure that the agent can read policy reports, or remove safety.policies")


class PoliciesGuard(Value):
    """Deny faults on workloads that fail a policy in `safety.policies`, according to a tool such as Kyverno.

    The results come from policy reports, which Kyverno, Trivy and other tools write. A violation reported on one of the
    workload's pods or ReplicaSets also counts. The fault is also denied if the reports cannot be read.
    """

    name: ClassVar[str] = "policies"
    setting: ClassVar[str] = "safety.policies"
    tenant_text: ClassVar[str] = "the workload violates a required policy (safety.policies)"
    faults_only: ClassVar[bool] = True
    port: PolicyResults

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if a policy violation is reported for its target or any other object it would harm."""
        if scene.fault.target.platform != "kubernetes":
            return Decision(self.name, allowed=True, reason="not applicable: only Kubernetes has policy reports")

        harmed = harmed_targets(scene)
        namespaces = dict.fromkeys(target.scope for target in harmed if target.scope)
        reported: list[PolicyViolation] = []
        try:
            for namespace in namespaces:
                reported.extend(self.port.violations(namespace))
        except PlatformError as error:
            return Decision(self.name, allowed=False, reason=f"policy reports cannot be read: {error}", fix=UNREADABLE)

        distinct = list(dict.fromkeys(reported))
        problems = [_describe(violation) for violation in _about(harmed, distinct)]
        if not problems:
            reason = "no violations are reported for the policies listed in safety.policies"
            return Decision(self.name, allowed=True, reason=reason)
        return Decision(self.name, allowed=False, reason=join_first(problems, LISTED, "; "), fix=FIX)


def _about(harmed: Sequence[Target], violations: Sequence[PolicyViolation]) -> Iterator[PolicyViolation]:
    """Yield the policy violations that concern these targets or their workloads.

    A violation that names no object applies to its whole namespace.
    """
    objects: set[tuple[str, str, str]] = set()
    for target in harmed:
        objects.update((target.scope, kind, name) for kind, name in _with_owners(target))
    # ``MADE`` lists the kinds that a controller creates, such as pods. Their names reveal the workload that owns them.
    workloads = {(scope, name) for scope, kind, name in objects if kind not in MADE}
    scopes = {target.scope for target in harmed}

    for violation in violations:
        scope = violation.scope
        kind = violation.kind.lower()
        owners = _possible_owners(violation.name) if kind in MADE else ()
        is_on_harmed_object = (scope, kind, violation.name) in objects
        is_in_harmed_workload = any((scope, owner) in workloads for owner in owners)
        is_on_namespace = not violation.name and scope in scopes
        if is_on_harmed_object or is_in_harmed_workload or is_on_namespace:
            yield violation


def _with_owners(target: Target) -> Iterator[tuple[str, str]]:
    yield target.kind, target.name
    yield from ((level.kind.lower(), level.name) for level in target.levels)
    if target.group:
        _, kind, name = target.group.rsplit("/", 2)
        yield kind.lower(), name


def _possible_owners(name: str) -> Iterator[str]:
    """Yield the names of an object's possible owners, based on its generated name.

    For the pod ``web-5d9f7c-x2k4z``, these are ``web-5d9f7c`` and ``web``.
    """
    while match := GENERATED.fullmatch(name):
        name = match[1]
        yield name


def _describe(violation: PolicyViolation) -> str:
    name = f"{violation.kind.lower()} {violation.scope}/{violation.name}" if violation.name else violation.scope
    message = f": {quoted(violation.message)}" if violation.message else ""
    return f"{maybe_quoted(violation.policy)}: {violation.result} for {name}{message}"
