"""Read a run's plan, events and result from the ledger."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from math import inf

import msgspec

from simian_army.agent.resilience import BY_COMMAND
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import AnyData, EventData
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.reasons import Code
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.tested_workloads import Location, Subject
from simian_army.core.util.conversion import convert
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import counted, join_first, span
from simian_army.core.util.values import replace
from simian_army.judge.model import Judgement
from simian_army.report.findings.recorded import problems_in
from simian_army.report.model import (
    STATUS_OF_KIND,
    STATUS_OF_VERDICT,
    WORST_FIRST,
    CheckResult,
    Denied,
    InjectedFault,
    LedgerRows,
    MeasuredProbe,
    Report,
    Section,
    TestedWorkload,
    distinct,
    worst,
)
from simian_army.report.remedies import causes_in, is_follow_up
from simian_army.results.base.authors import name_approver
from simian_army.results.base.explanation import Advice
from simian_army.results.base.measurements import (
    JUDGE,
    WORST,
    Measurement,
    ProbeConclusion,
    Sample,
    Stage,
    conclusion_of,
    measurements_in,
)
from simian_army.results.base.phrases import monkey_text
from simian_army.results.base.result import Result
from simian_army.results.base.run_record import RunRecord
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.explain.denials import denials, findings_text, gaps_text, not_eligible, refusals
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.resilience.result import patch_command
from simian_army.results.runs.view import RunStage, RunView
from simian_army.results.runs.view_reader import RunViews


def read_run(ledger: Ledger, events: Sequence[AuditEvent], fleet: str) -> Report:
    """Build the report of a run that nothing is working on any more, from all of its events.

    Raises:
        LedgerError: the events that relate to the run cannot be read.
    """
    return report_run(RunViews(ledger, events[-1].at, lambda: False).of(events), fleet)


def report_run(view: RunView, fleet: str) -> Report:
    """Build a run's report."""
    events = view.events
    first = events[0]
    found = read_section(view)
    tested = _tested_workloads(view)
    monkey = monkey_text(first.entry)
    return Report(
        id=first.run,
        about=f"run {first.run} of {monkey}" if first.run else f"request to {monkey}",
        title=_title(found),
        fleet=fleet,
        by=": ".join(filter(None, (view.started_by, view.reason))),
        status=found.status,
        summary=found.summary,
        started=found.started,
        ended=found.ended,
        dry_run=first.dry_run,
        runs=(found,),
        evidence=evidence_of(events),
        verdict=found.verdict,
        label=found.label,
        explanation=found.explanation,
        resilience=tested if tested or first.entry == BY_COMMAND else None,
        stage=view.stage,
    )


def read_section(view: RunView, measured: Sequence[AuditEvent] = ()) -> Section:
    """Build the report section for one run. Its ``status`` is the result so far, because pipelines parse it.

    For a game day step, ``measured`` holds the steady-state events that the game day recorded during the run.
    """
    events = view.events
    record = view.record
    entry = events[0].entry
    result = view.verdict
    shown = view.shown
    faults = tuple(_faults(record))
    probes = tuple(read_probes(events, measured, is_running=view.stage is RunStage.RUNNING))
    if measured:  # a game day measures from the beginning of the step to its end
        probes = tuple(replace(probe, measured=tuple(_by_stage(probe, faults))) for probe in probes)
    judgement = _judgement((*events, *measured))
    if judgement:  # the full judgement replaces the judge's probe
        probes = tuple(probe for probe in probes if probe.name != JUDGE)
    status = STATUS_OF_KIND[result.kind]
    causes = tuple(causes_in(events))
    denied = tuple(_denied(record))
    rollout = target_name(record.rollout) if record.rollout else ""
    checks = () if rollout else tuple(_checks(record, events, probes, judgement))
    return Section(
        name=entry,
        status=status,
        summary=" ".join((str(shown), *(shown.later if shown.table else ()), *shown.explanation.details)),
        planned="monitor the steady state after a rollout" if rollout else _planned(events, faults),
        run=events[0].run,
        started=events[0].at,
        ended=None if _is_open(view) else max(event.at for event in events if not is_follow_up(event)),
        checks=with_result(checks, result, f"rollout of {rollout}" if rollout else entry),
        faults=faults,
        probes=probes,
        denied=denied,
        causes=causes,
        problems=problems_in(record.findings),
        advice=tuple(_fixes(record)) or shown.explanation.next,
        judgement=judgement,
        rollout=rollout,
        verdict=result.as_json(),
        tested=tuple(distinct(_tested(record, events))),
        location=location_in(events),
        label=shown.label,
        explanation=shown.explanation,
        stage=view.stage,
        approved_by=tuple(name_approver(approver, view.events) for approver in view.approved_by),
        halted_by=view.halted_by,
        analysed_by=tuple(view.analysed_by),
        closed_by=tuple(view.closed_by),
        table=shown.table,
    )


def subjects_of(event: AuditEvent) -> Sequence[Subject]:
    """Return the tested workloads that are listed in a fault's or a rollout's ledger event.

    Events written by older versions of Simian Army contain only the workload's name.
    """
    data = AnyData.of(event)
    return data.tested or (Subject(data.group or target_name(event)),)


def location_in(events: Iterable[AuditEvent]) -> Location | None:
    """Return the cluster, account or server of the events' targets, or None if there are no targets.

    Events from earlier versions record only the platform.
    """
    platform = None
    for data in map(EventData.of, events):
        if known := data.location:
            return known
        platform = platform or (data.target.platform if data.target else None)
    return None if platform is None else Location(platform)


def with_result(checks: Sequence[CheckResult], result: Result, name: str) -> tuple[CheckResult, ...]:
    """Make a report's checks agree with its overall result, because CI systems look only at the individual checks.

    If a check's status is worse than the overall result, the check did not count towards that result, so it is marked
    as skipped. If the checks still disagree with the result, an extra check called ``name`` is inserted at the front to
    report that result.
    """
    status = STATUS_OF_KIND[result.kind]
    rank = WORST_FIRST.index
    checks = [replace(check, status="skipped") if rank(check.status) < rank(status) else check for check in checks]
    if checks and worst(check.status for check in checks) == status:
        return tuple(checks)
    return CheckResult(name, status, str(result)), *checks


def read_probes(
    events: Iterable[AuditEvent], measured: Iterable[AuditEvent] = (), *, is_running: bool = False
) -> Iterator[MeasuredProbe]:
    """Yield each steady-state probe's measurements and result, as recorded in ``events``.

    ``measured`` supplies additional measurement events, such as those recorded by a game day.
    """
    results: dict[str, ProbeConclusion] = {}
    totals: dict[str, RequestTotals] = {}
    events = (*events, *measured)
    measurements = measurements_in(event.data for event in events if event.phase is Phase.MEASURED)
    by_name = group_by(measurements, lambda measurement: measurement.probe)
    for event in events:
        if event.phase is Phase.CONCLUDED:
            conclusion = conclusion_of(event.data)
            totals |= {each.probe: each for each in conclusion.requests}
            for probe in conclusion.probes:
                known = results.get(probe.probe, probe)
                results[probe.probe] = min(known, probe, key=lambda each: WORST.index(each.result))
    for name, found in by_name.items():
        unknown = ProbeConclusion(name, "inconclusive", found[-1].detail or "the measurement has not finished")
        result = results.get(name, unknown)
        is_measuring = is_running and name not in results
        yield MeasuredProbe(name, result.result, result.reason, tuple(found), totals.get(name), is_measuring)


def probe_check(probe: MeasuredProbe) -> CheckResult:
    """Convert a steady-state probe's result to a ``CheckResult`` for a report.

    A probe with ``tolerated: true`` cannot fail a run, so its status is ``skipped`` if it did not pass.
    """
    reason = f"tolerated: {probe.reason}" if probe.status == "skipped" else probe.reason
    return CheckResult(probe.name, probe.status, reason)


def evidence_of(events: Sequence[AuditEvent]) -> LedgerRows:
    """Return the range of ledger rows that these events span, with the hash of the last row."""
    last = max(events, key=lambda event: event.seq)  # the end that a health check found has no row
    return LedgerRows(events[0].seq, last.seq, last.hash)


# --- the parts of a run


def _title(run: Section) -> str:
    """Return the report's title, such as ``FAULT on TARGET``, or ``Rollout of WORKLOAD`` if a rollout was monitored."""
    if run.rollout:
        return f"Rollout of {run.rollout}"
    if run.table and len(run.faults) > 1:
        kinds = " and ".join(dict.fromkeys(fault.kind for fault in run.faults))
        return f"{kinds} on {counted(len(run.table), 'workload')}"
    names = dict.fromkeys(f"{fault.kind} on {fault.target}" for fault in run.faults)
    return join_first(list(names), 2) or f"Run of {monkey_text(run.name)}"


def _tested_workloads(view: RunView) -> tuple[TestedWorkload, ...]:
    """Return the workloads whose resilience tests the run ran or planned, failures first."""
    record = view.record
    planned = (TestedWorkload(report, view.verdict) for report in record.planned_tests)
    tested = (TestedWorkload(fault.report, fault_result(fault)) for fault in record.injected if fault.report)
    return tuple(sorted((*planned, *tested), key=lambda each: WORST_FIRST.index(STATUS_OF_KIND[each.result.kind])))


def _planned(events: Sequence[AuditEvent], faults: Sequence[InjectedFault]) -> str:
    """Describe the run's plan: the fault, its duration and the number of targets."""
    fired = next((RunData.of(event) for event in events if event.phase is Phase.FIRED), None)
    if fired is None:
        return f"a run of {monkey_text(events[0].entry)}"
    if fired.reports_only:
        return f"check {counted(fired.eligible, 'target')} without changing anything"
    kinds = ", ".join(dict.fromkeys(fault.kind for fault in faults)) or "a fault"
    hold = max((fault.hold_seconds for fault in faults), default=0.0)
    held = f" for {span(timedelta(seconds=hold))}" if hold else ""
    return f"{kinds}{held} on {fired.wanted} of {fired.eligible} eligible targets ({fired.found} found in total)"


def _is_open(view: RunView) -> bool:
    """Return True if the run has not finished, or the end of one of its faults has not been recorded."""
    return view.stage is not RunStage.FINISHED or any(fault.ended is None for fault in view.record.injected)


def _tested(record: RunRecord, events: Iterable[AuditEvent]) -> Iterator[Subject]:
    """Yield the workloads that received a fault or were monitored after a rollout.

    For a dry run, yield the workloads that would have received a fault.
    """
    injected = {fault.target for fault in record.injected}
    for event in events:
        is_tested = event.phase is Phase.INTENDED and event.target in injected
        if is_tested or (event.phase is Phase.SKIPPED and event.target) or event is record.rollout:
            yield from subjects_of(event)


def _faults(record: RunRecord) -> Iterator[InjectedFault]:
    for fault in record.injected:
        seen = fault.effect
        effect = EffectData.of(seen).detail if seen else ""
        yield InjectedFault(
            target=fault.name,
            kind=fault.kind,
            injected=fault.injected,
            ended=fault.ended,
            hold_seconds=fault.hold,
            effect=f"none: {effect}" if seen and seen.phase is Phase.NO_EFFECT else effect,
            end=fault.end_phase,
            proof=fault.proof,
            outcome=fault.outcome,
            recovery_seconds=fault.recovery_seconds,
            stopped_early=fault.why.text if fault.early else "",
            judged=fault.judged.at if fault.judged else None,
            seconds=fault.seconds,
            planned_end=fault.deadline if fault.is_held else None,
            steps=tuple(fault.ending.timed_steps),
            ran_its_course=fault.ran_its_course,
            pods=report.events if (report := fault.judgement.pods) else (),
            was_late=bool(fault.judgement.unrecovered) or fault.judgement.coded_detail.code is Code.NOT_RECOVERED,
            has_restarts=fault.has_restarts,
            workload=fault.group,
            delayed=fault.delayed,
            restored=fault.restored.at if fault.restored else None,
        )


def _checks(
    record: RunRecord, events: Sequence[AuditEvent], probes: Sequence[MeasuredProbe], judgement: Judgement | None
) -> Iterator[CheckResult]:
    """Yield the checks to list in a run's report: one for each target, and one for each probe.

    If the run compared the metrics of affected and unaffected pods or instances, that comparison is a check too.
    """
    for fault in record.injected:
        found = fault_result(fault)
        if fault.report:
            yield from (as_check(fault.report.name, test) for test in fault.report.tests)
            continue
        seconds = (
            (fault.ended - fault.injected).total_seconds() if fault.ended and not fault.ending.is_unwatched else 0.0
        )
        # A momentary fault, such as an eviction, ends only when its group recovers, so `seconds` includes recovery.
        lasted = seconds + (fault.recovery_seconds or 0.0 if fault.is_held else 0.0)
        yield CheckResult(f"{fault.kind} on {fault.name}", STATUS_OF_KIND[found.kind], str(found), lasted)
    yield from (CheckResult(name, "skipped", reason) for name, reason in _not_injected(record))
    yield from (CheckResult("unreadable targets", "skipped", gaps_text([gap])) for gap in record.gaps)
    if record.reports:
        findings = list(map(FindingData.of, record.findings))
        found_problems = [f"{finding.rule}: {finding.detail}" for finding in findings]
        count = findings_text(finding.state for finding in findings)
        yield CheckResult(events[0].entry, "skipped", "; ".join([count, *found_problems]))
    yield from map(probe_check, probes)
    if judgement:
        status = STATUS_OF_VERDICT[judgement.verdict]
        yield CheckResult("affected replicas compared with unaffected ones", status, judgement.reason)


def as_check(workload: str, test: ResilienceTest) -> CheckResult:
    """Return a resilience test's result as one of a report's checks."""
    ids = "".join(f" ({weakness.id})" for weakness in test.weaknesses)
    return CheckResult(f"{test.title} of {workload}", STATUS_OF_KIND[test.result], test.evidence + ids, test.seconds)


def _fixes(record: RunRecord) -> Iterator[Advice]:
    for report, test in [(each, test) for each in record.test_reports for test in each.tests]:
        for weakness in (each for each in test.weaknesses if not each.exempt):
            if patch := weakness.patch:
                yield Advice(f"Fix {weakness.id} in {report.name}: {patch.verified}", patch_command(patch))
            else:
                yield Advice(f"Fix {weakness.id} in {report.name} ({test.title}). {weakness.advice.rstrip('.')}")


def _not_injected(record: RunRecord) -> Iterator[tuple[str, str]]:
    """Yield the name of each target that was selected but then skipped, and the reason."""
    yield from ((name, "dry run: a fault would be injected; nothing was changed") for name in record.would_be_injected)
    yield from ((name, f"waiting for approval: {command}") for name, command in record.pending.values())
    yield from ((name, f"denied by {reason}") for name, reason in denials(record).items())


def _by_stage(probe: MeasuredProbe, faults: Sequence[InjectedFault]) -> Iterator[Measurement]:
    """Yield a probe's measurements, with each sample assigned to the correct stage of the run.

    A sample recorded as ``during`` is moved to ``before`` if it precedes the first injection, or to ``after`` if it
    follows the end of the last fault.
    """
    start = min((fault.injected.timestamp() for fault in faults), default=0.0)
    end = max((fault.ended.timestamp() if fault.ended else inf for fault in faults), default=inf)
    for item in probe.measured:
        if item.stage != "during":
            yield item
            continue
        parts: Mapping[Stage, list[Sample]] = {"before": [], "during": [], "after": []}
        for sample in item.samples:
            parts["before" if sample.at < start else "after" if sample.at > end else "during"].append(sample)
        seconds = item.requests
        for stage, samples in parts.items():
            if samples:  # a sample summarises the requests up to its time
                own = tuple(second for second in seconds if second.at <= samples[-1].at)
                seconds = seconds[len(own) :]
                yield replace(item, stage=stage, samples=tuple(samples), requests=own)


def _judgement(events: Iterable[AuditEvent]) -> Judgement | None:
    """Return the run's comparison of affected and unaffected pods or instances, if there was one."""
    for event in events:
        if event.phase is Phase.CONCLUDED and (judge := conclusion_of(event.data).judge):
            with suppress(msgspec.ValidationError):  # the row was tampered with
                return convert(judge, Judgement)
    return None


def _denied(record: RunRecord) -> Iterator[Denied]:
    yield from (Denied(row.target, row.guard, row.reason.text, row.change) for row in refusals(record.summary))
    for row in not_eligible(record):
        yield Denied(f"{row.count} not eligible", row.guard, row.reason)
