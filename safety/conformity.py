"""The ``conformity`` guard, which denies faults on workloads that violate a required conformity rule."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import ClassVar

from simian_army.core.model.entities import Decision, Finding, Fix, Selector, Target
from simian_army.core.model.targets import KINDS_OF_GROUPS
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.safety.blast_radius import harmed_targets

LISTED = 5
"""The maximum number of problems listed in a denial message. The rest appear as a count."""


class RuleChecker(Value):
    """Checks the workloads of one platform against the conformity rules.

    - ``kinds``: the workload kinds that the rules apply to.
    - ``facts``: the keys that the rules read from ``Target.facts``.
    - ``read``: returns the targets that match a selector.
    - ``check``: returns a finding for each rule that is violated or whose data cannot be read.
    """

    kinds: tuple[str, ...]
    facts: tuple[str, ...]
    read: Callable[[Selector], Sequence[Target]]
    check: Callable[[Sequence[Target]], Sequence[Finding]]


class ConformityGuard(Value):
    """Deny faults on workloads that break a rule named in `safety.conformity`.

    The fault is also denied if the workload, or other data that a rule needs, cannot be read. A workload is not checked
    if no rule applies to its kind. ``checkers`` maps each platform's name to the object that checks its rules.
    """

    name: ClassVar[str] = "conformity"
    setting: ClassVar[str] = "safety.conformity"
    tenant_text: ClassVar[str] = "the workload breaks a required conformity rule (safety.conformity)"
    faults_only: ClassVar[bool] = True
    checkers: Mapping[str, RuleChecker]

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if any workload that it affects, directly or indirectly, violates a required rule."""
        checker = self.checkers.get(scene.fault.target.platform)
        groups = dict.fromkeys(target.group for target in harmed_targets(scene) if target.group)
        if checker is None or not groups:
            return Decision(self.name, allowed=True, reason="not applicable: no workload is affected")

        try:
            problems = list(_problems(checker, groups))
        except PlatformError as error:
            return Decision(self.name, allowed=False, reason=f"the workload cannot be read: {error}")
        if not problems:
            reason = f"{join_first(list(groups), LISTED)}: all conformity rules pass"
            return Decision(self.name, allowed=True, reason=reason)

        reasons = [reason for reason, _ in problems]
        remedies = [remedy for _, remedy in problems if remedy]
        fix = Fix("other", "fix the reported problem")
        if remedies:
            fix = Fix("command", "fix the finding", value=remedies[0])
        return Decision(self.name, allowed=False, reason=join_first(reasons, LISTED, "; "), fix=fix)


def _problems(checker: RuleChecker, groups: Mapping[str, None]) -> Iterator[tuple[str, str]]:
    """Check workloads against the conformity rules, and yield (description, fix command) for each problem.

    The keys of ``groups`` name the workloads, as in ``shop/Deployment/web``.

    Raises:
        PlatformError: a workload could not be read.
    """
    for (kind, scope), names in _names_by_kind_and_scope(groups).items():
        if kind not in checker.kinds:
            continue
        workloads = checker.read(Selector(kind, (scope,), names=tuple(names), facts=checker.facts))
        missing = set(names) - {workload.name for workload in workloads}
        for name in sorted(missing):
            yield f"{kind} {scope}/{name} cannot be read", ""
        for finding in checker.check(workloads):
            if finding.state == "fix":
                yield f"{finding.rule}: {finding.target}: {finding.detail}", finding.remedy


def _names_by_kind_and_scope(groups: Mapping[str, None]) -> Mapping[tuple[str, str], list[str]]:
    """Sort the workloads into batches that one request can read, as in ``{("deployment", "shop"): ["web"]}``."""
    names: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for group in groups:
        *scope_parts, kind, name = group.split("/", 3)  # an AWS scope has two parts, and the name may contain slashes
        scope = "/".join(scope_parts)
        target_kind = KINDS_OF_GROUPS.get(kind, kind.lower())
        names[target_kind, scope].append(name)
    return names
