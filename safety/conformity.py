"""The ``conformity`` guard, which denies faults on workloads that violate a required conformity rule."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import ClassVar

from simian_army.core.errors import PlatformError
from simian_army.core.model import Finding, Fix, Selector, Target, Verdict
from simian_army.core.protocols import Scene
from simian_army.core.targets import KINDS_OF_GROUPS, is_harmed
from simian_army.core.text import join_first
from simian_army.core.values import Value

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
    faults_only: ClassVar[bool] = True
    checkers: Mapping[str, RuleChecker]

    def __call__(self, scene: Scene) -> Verdict:
        """Deny the fault if any workload that it affects, directly or indirectly, violates a required rule."""
        target = scene.fault.target
        checker = self.checkers.get(target.platform)
        harmed = [target, *(other for other in scene.blast_radius or () if is_harmed(other))]
        groups = dict.fromkeys(member.group for member in harmed if member.group)
        if checker is None or not groups:
            return Verdict(self.name, allowed=True, reason="not applicable: no workload is affected")
        try:
            problems = list(_problems(checker, groups))
        except PlatformError as error:
            return Verdict(self.name, allowed=False, reason=f"the workload cannot be read: {error}")
        if not problems:
            return Verdict(
                self.name, allowed=True, reason=f"{join_first(list(groups), LISTED)}: all conformity rules pass"
            )
        reasons, remedies = zip(*problems, strict=True)
        remedy = next(filter(None, remedies), "")
        fix = Fix("command", "fix the finding", value=remedy) if remedy else Fix("other", "fix the reported problem")
        return Verdict(self.name, allowed=False, reason=join_first(reasons, LISTED, "; "), fix=fix)


def _problems(checker: RuleChecker, groups: Mapping[str, None]) -> Iterator[tuple[str, str]]:
    """Check workloads against the conformity rules, and yield (description, fix command) for each problem.

    The keys of ``groups`` name the workloads, as in ``shop/Deployment/web``.

    Raises:
        PlatformError: a workload could not be read.
    """
    names: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for group in groups:
        *place, kind, name = group.split("/", 3)  # an AWS scope has two parts, and the name may contain slashes
        scope = "/".join(place)
        names[KINDS_OF_GROUPS.get(kind, kind.lower()), scope].append(name)
    for (kind, scope), wanted in names.items():
        if kind not in checker.kinds:
            continue
        found = checker.read(Selector(kind, (scope,), names=tuple(wanted), facts=checker.facts))
        missing = set(wanted) - {workload.name for workload in found}
        yield from ((f"{kind} {scope}/{name} cannot be read", "") for name in sorted(missing))
        for finding in checker.check(found):
            if finding.state == "fix":
                yield f"{finding.rule}: {finding.target}: {finding.detail}", finding.remedy
