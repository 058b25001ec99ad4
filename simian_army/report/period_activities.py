"""Read what a period's report shows besides faults and tests: conformity findings and game days."""

from collections.abc import Iterator, Mapping
from datetime import datetime

from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.targets import group_as_target
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.findings.recorded import by_rule, is_settled, problems_in
from simian_army.report.model import STATUS_OF_KIND, BrokenRule, Conformity, PastGameDay
from simian_army.results.fleet.coverage import WorkloadCoverage
from simian_army.results.runs.game_day_progress import read_progress


def read_conformity(ledger: SqlLedger, since: datetime, rows: Mapping[str, WorkloadCoverage]) -> Conformity | None:
    """Return the problems that each read-only monkey found in its latest run, or None if none ran in the period.

    A run on a single target reveals nothing about the others, so it is ignored. A problem that several monkeys report
    counts once. ``rows`` has the workloads' current coverage by ID, to leave out what a later result has settled.
    """
    latest = {}
    for event in ledger.read({"phase": Phase.FIRED}, since=since):
        data = RunData.of(event)
        if data.reports_only and not data.is_single:
            latest[event.entry] = event
    if not latest:
        return None

    by_target = {str(group_as_target(row.id)): row for row in rows.values()}
    found = (event for fired in latest.values() for event in _current_findings(ledger, fired, by_target))
    rules = (
        BrokenRule(each.rule, each.severity, tuple(dict.fromkeys(target for target, _ in each.findings)))
        for each in by_rule(problems_in(found))
    )
    return Conformity(tuple(fired.run for fired in latest.values()), tuple(rules))


def read_game_days(ledger: SqlLedger, since: datetime) -> Iterator[PastGameDay]:
    """Yield the game days that ended in the period or started in it, oldest first. Dry runs are left out."""
    for day in read_progress(ledger.query(phase=Phase.GAMEDAY)):
        if day.dry_run or not day.started or (day.ended or day.started) < since:
            continue
        if not day.result:
            yield PastGameDay(day.id, day.name, day.by, day.started, "skipped", "not finished", "")
            continue
        result = day.verdict
        headline = result.explanation.headline
        yield PastGameDay(day.id, day.name, day.by, day.started, STATUS_OF_KIND[result.kind], result.label, headline)


def _current_findings(
    ledger: SqlLedger, fired: AuditEvent, by_target: Mapping[str, WorkloadCoverage]
) -> Iterator[AuditEvent]:
    for event in ledger.query(run=fired.run, phase=Phase.FOUND):
        workload = by_target.get(target_name(event))
        if not (workload and is_settled(FindingData.of(event), fired.at, workload)):
            yield event
