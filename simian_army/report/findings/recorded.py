"""Read the problems that a conformity run recorded, for its reports and the console."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from simian_army.core.events.event import AuditEvent, target_name
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value
from simian_army.results.fleet.coverage import TESTS, WorkloadCoverage

_RANKS = {"error": 0, "warning": 1}


class TargetProblems(Value):
    """The findings to fix on one target, such as ``deployment shop/web``, with errors first."""

    target: str
    findings: tuple[FindingData, ...]


class RuleFindings(Value):
    """The findings of one rule and severity, each after the name of its target."""

    rule: str
    severity: str
    findings: Sequence[tuple[str, FindingData]]


def by_rule(problems: Iterable[TargetProblems]) -> list[RuleFindings]:
    """Regroup problems by rule. The most severe rules come first, and then those with the most findings."""
    findings = [(each.target, finding) for each in problems for finding in each.findings]
    groups = group_by(findings, lambda item: (item[1].rule, item[1].severity))
    rules = [RuleFindings(rule, severity, own) for (rule, severity), own in groups.items()]
    return sorted(
        rules, key=lambda each: (each.severity != "error", each.severity != "warning", -len(each.findings), each.rule)
    )


def problems_in(events: Iterable[AuditEvent]) -> tuple[TargetProblems, ...]:
    """Group the problems in FOUND events by target. The targets with the most severe problems come first."""
    by_target: dict[str, list[FindingData]] = {}
    for event in sorted(events, key=_sort_key):
        finding = FindingData.of(event)
        if finding.state == "fix":
            by_target.setdefault(target_name(event), []).append(finding)
    return tuple(TargetProblems(target, tuple(findings)) for target, findings in by_target.items())


def is_settled(finding: FindingData, found_at: datetime, workload: WorkloadCoverage) -> bool:
    """Return True if a finding about a workload's fault history has been overtaken by a later result."""
    faults = {kind: cell for kind, cell in workload.cells.items() if kind not in TESTS}
    if finding.rule == "last-fault":
        return not any(weakness.test in faults and weakness.at <= found_at for weakness in workload.weaknesses)
    passes = (cell.at for cell in faults.values() if cell.state == "passed")
    return finding.rule == "untested" and any(at and at > found_at for at in passes)


def split_info(problems: Sequence[TargetProblems]) -> tuple[list[TargetProblems], list[TargetProblems]]:
    """Return each target's errors and warnings, and separately its other findings, which reports fold away."""
    urgent = list[TargetProblems]()
    info = list[TargetProblems]()
    for each in problems:
        count = sum(finding.severity in _RANKS for finding in each.findings)
        for groups, findings in ((urgent, each.findings[:count]), (info, each.findings[count:])):
            if findings:
                groups.append(TargetProblems(each.target, findings))
    return urgent, info


def _sort_key(event: AuditEvent) -> tuple[int, str]:
    return _RANKS.get(FindingData.of(event).severity, len(_RANKS)), target_name(event)
