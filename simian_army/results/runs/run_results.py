"""Combine a run's stored outcomes. Commands, reports, metrics and notifications all get the result from this module."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from simian_army.core.events.event import AuditEvent, target_name
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.util.printed_commands import current_destination, simian
from simian_army.core.util.text import counted, join_first, tally
from simian_army.core.util.values import replace
from simian_army.results.base.advice import RECORD_CAUSE, TO_MEASURE
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.measurements import JUDGE, Conclusion
from simian_army.results.base.phrases import duration_text, name_list, short_names
from simian_army.results.base.result import (
    NOT_STARTED,
    REFUSED,
    REPORTED,
    STUCK,
    Result,
    result,
    sentence,
    worst,
    worst_qualifier,
)
from simian_army.results.base.run_record import (
    ROLLBACK_CHECK,
    FaultRecord,
    RunRecord,
    detail_of,
    held_text,
    read_record,
)
from simian_army.results.base.workload_rows import SEE_ALL, WorkloadRow
from simian_army.results.explain.caller_notes import caller_notes, stranded_callers, traffic_caveats
from simian_army.results.explain.cause_advice import with_pending_analyses
from simian_army.results.explain.denials import NAMED, denials_text, explain_denial, findings_text, gaps_text
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.explain.measuring_advice import advise_measuring
from simian_army.results.explain.outcome_explanations import explain_outcome
from simian_army.results.explain.pod_notes import pod_notes
from simian_army.results.explain.user_impact import (
    NOT_MEASURED,
    describe_users,
    distinct_probes,
    totals_of,
)
from simian_army.results.explain.workload_notes import (
    is_closed_by,
    retest_notes,
    run_retest_notes,
    workload_notes,
)
from simian_army.results.runs.failures import failures_in
from simian_army.results.runs.workload_table import RANKS, summarise_failures, workload_table
from simian_army.results.verdict.known_use import unmeasured_callers
from simian_army.results.verdict.real_work import doubtful_workloads, has_counters
from simian_army.results.verdict.real_work_notes import describe_real_work, describe_request_gaps


def result_of(events: Iterable[AuditEvent]) -> Result:
    """Return a run's result, given all of its events."""
    return run_result(read_record(events, all_injected=True))


def run_result(run: RunRecord) -> Result:
    """Return a run's result, which is determined by its worst outcome.

    If any fault was injected, denials of other faults are noted, but do not affect the result.
    """
    found = _rollout_result(run, run.rollout) if run.rollout else _monkey_result(run)
    if any(step.text == RECORD_CAUSE for step in found.explanation.next):
        found = replace(found, explanation=with_pending_analyses(found.explanation, _analysis_steps(run)))
    found = found.with_notes(*run.notes)
    if waiver := run.fired.waiver:
        found = found.with_notes(waiver.note)
    return found.with_notes(gaps_text(run.gaps)) if run.gaps else found


def _analysis_steps(run: RunRecord) -> list[Advice]:
    """Return a command for each workload that awaits its analysis, or for the first few."""
    outcomes = filter(None, (run.harm, *(fault.harm or fault.judged for fault in run.injected)))
    waiting = [failure for failure in failures_in(outcomes, run.analyses).values() if not failure.is_analysed]
    steps = [Advice(RECORD_CAUSE, failure.analyse_command) for failure in waiting[:NAMED]]
    if len(waiting) > NAMED:
        steps.append(Advice(SEE_ALL, simian("status")))
    return steps


def _monkey_result(run: RunRecord) -> Result:
    measured = steady_state_result(run.steady_state)
    if faults := run.injected:
        if all(fault.is_test for fault in faults):
            return _tests_result(run)
        return _with_open_failures(run, _faults_result(run, measured))
    if measured:
        return measured[0]
    if run.error:
        return result("inconclusive", Explanation("The run did not start.", sentence(run.error)), NOT_STARTED)
    return _untested_result(run)


def _tests_result(run: RunRecord) -> Result:
    """Return the overall result of a run's resilience tests, which is the worst result among the tested workloads.

    The result is ``not tested`` only if none of the workloads could be tested. Otherwise, an untested workload makes
    the result incomplete.
    """
    results = [(fault.name, fault_result(fault)) for fault in run.injected]
    if len(results) == 1:
        return results[0][1]
    counted = [(name, each) for name, each in results if each.kind != "not tested"] or results
    found = worst(each for _, each in counted) or counted[0][1]
    same = [f"{name}: {each.reason}" for name, each in counted if each.kind == found.kind]
    untested = [name for name, each in results if each.kind == "not tested" and found.kind != "not tested"]
    parts = [f"{what} of {name}" for name, each in results if name not in untested for what in each.missing]
    missing = (*untested, *parts)
    rest = f"; not tested: {join_first(missing, NAMED)}" if missing and found.kind != "not tested" else ""
    reason = f"{len(same)} of {len(results)} workloads {found.kind}{rest}. {join_first(same, NAMED, ' ')}"
    return replace(found, explanation=Explanation(reason), missing=missing)


def _untested_result(run: RunRecord) -> Result:
    """Return the result of a run that injected nothing: a dry run, a read-only monkey's run, or a denied run."""
    if run.planned_tests:
        names = join_first([report.name for report in run.planned_tests], NAMED)
        remedy = "omit --dry-run" if current_destination().is_personal else "set `dry_run: false` or omit --dry-run"
        dry_run = result("not tested", f"dry run: no test pod was created. To test {names}, {remedy}")
        return replace(dry_run, exit_code=0)
    if run.would_be_injected:
        names = join_first(run.would_be_injected, NAMED)
        dry_run = result("not tested", f"dry run: the fault would be injected into {names}; nothing was changed")
        return replace(dry_run, exit_code=0).with_notes(sentence(denials_text(run)))
    if run.reports:
        return replace(result("not tested", _describe_check(run), REPORTED), exit_code=0)
    return result("not tested", explain_denial(run), REFUSED)


def _describe_check(run: RunRecord) -> str:
    """Count a read-only monkey's findings, and the targets that it skipped."""
    found = f"found {findings_text(FindingData.of(event).state for event in run.findings)}"
    if not run.fired.skipped:
        return found
    skipped = f"{counted(run.fired.skipped, 'target')} not checked (opted out, scaled to zero or one-off hook)"
    has_checked = run.findings or run.fired.skipped < run.fired.eligible
    return f"{found}; {skipped}" if has_checked else skipped


def steady_state_result(conclusion: Conclusion | None) -> list[Result]:
    """Convert the outcome of the steady-state check to a list of at most one ``Result``.

    The result is ``failed`` if the steady state was violated, and ``inconclusive`` if the outcome is unknown.

    The list is empty if the steady state held or was not measured.
    """
    if conclusion is None or conclusion.result == "held":
        return []
    cause = sentence(conclusion.reason)
    users = describe_users(conclusion.requests, (), ())
    if conclusion.result == "broken":
        return [result("failed", Explanation("The steady state was violated.", cause, users), "broken")]
    return [
        result("inconclusive", Explanation("It is unknown whether the steady state held.", cause, users), "unknown")
    ]


def with_unsent_requests(measured: str, runs: Sequence[RunRecord]) -> str:
    """Return ``measured``, which may be empty, with the reasons why some workloads got no test requests."""
    reasons = _why_unmeasured(runs)
    if not reasons:
        return measured or NOT_MEASURED
    if not measured:
        return f"Not measured. {sentence(reasons)}"
    return f"{measured} Some test requests could not be sent: {reasons}."


def _faults_result(run: RunRecord, measured: Sequence[Result]) -> Result:
    """Return the result of a run that injected faults. Its worst fault supplies the headline and the cause."""
    faults = run.injected
    results = [fault_result(fault) for fault in faults]
    outcomes = [fault.judgement for fault in faults]
    if all(outcome.results for outcome in outcomes):  # these outcomes include the steady state
        measured = ()
    ranked = sorted((*results, *measured), key=_rank)
    found = ranked[0]

    table = workload_table(run, results)
    explanation = found.explanation if len(results) == 1 else _explain_several(run, ranked, table)
    reports = [report for outcome in outcomes if (report := outcome.pods)]
    details = (*_duration_notes(faults), *caller_notes(run), *pod_notes(reports), *workload_notes(outcomes))
    explanation = replace(explanation, users=_users(run, found, outcomes), details=(*explanation.details, *details))
    if TO_MEASURE in explanation.next:  # only the run knows why nothing was measured
        others = (step for step in explanation.next if step != TO_MEASURE)
        explanation = replace(explanation, next=(*others, *advise_measuring(run)))
    combined = replace(
        found,
        explanation=explanation.with_notes(*map(sentence, _run_notes(run, found))),
        qualifier=worst_qualifier(each.qualifier for each in results) if found.kind == "passed" else "",
        workloads=tuple(item for outcome in outcomes for item in outcome.results.items()),
        callers=tuple(caller for outcome in outcomes for caller in outcome.exposures),
        table=table,
    )
    later = _later_notes(run, results)
    return replace(combined, later=tuple(later)) if table else combined.with_later(*later)  # the rows have those notes


def _later_notes(run: RunRecord, results: Sequence[Result]) -> list[str]:
    """Describe the first few faults that ended after their result, and count the others."""
    notes = list(dict.fromkeys(text for each in results for text in each.later))
    if len(notes) <= NAMED + 1:
        return notes
    audit = simian("audit --run {}", run.run)
    return [*notes[:NAMED], f"{len(notes) - NAMED} more faults ended after their result; `{audit}` lists them."]


def _with_open_failures(run: RunRecord, found: Result) -> Result:
    """Make a retest inconclusive if nothing failed, but a failure that it was meant to close stays open."""
    outcomes = [fault.judgement for fault in run.injected]
    still_open = [workload for workload, fault in run.fired.must_close if not is_closed_by(outcomes, workload, fault)]
    if found.kind == "failed" or not still_open or not all(fault.judged for fault in run.injected):
        return found
    headline = f"The failure of {name_list(dict.fromkeys(still_open))} stays open."
    explanation = replace(found.explanation, headline=headline, notes=())
    explanation = explanation.with_notes(*found.explanation.notes, found.explanation.headline)
    if found.kind == "inconclusive":
        return replace(found, explanation=explanation)
    # The advice of a pass is about other matters.
    again = Advice("Address the reason above, and then repeat the retest")
    inconclusive = result("inconclusive", replace(explanation, next=(again,)), "inconclusive")
    return replace(inconclusive, later=found.later, callers=found.callers, workloads=found.workloads, table=found.table)


def _rank(found: Result) -> tuple[int, bool, bool]:
    """Sort the worst result first, and among equals a stuck fault, then one with a known cause.

    A fault that tested nothing comes last, because it takes nothing from another fault's pass.
    """
    is_explained = found.explanation.cause_code not in ("", CauseCode.UNKNOWN)
    return RANKS.index(found.kind), found.state != STUCK, not is_explained


def _explain_several(run: RunRecord, ranked: Sequence[Result], table: Sequence[WorkloadRow]) -> Explanation:
    """Combine the explanations of a run's faults, which are ``ranked`` with the worst first."""
    first = ranked[0].explanation
    steps = _next_steps([each for each in ranked if each.kind == ranked[0].kind])
    count = len(run.injected)
    notes = _outcome_notes(run, ranked)

    if all(each.kind == "passed" for each in ranked):
        names = name_list(fault.group or fault.name for fault in run.injected)
        slowest = max(fault.recovery_seconds or 0.0 for fault in run.injected)
        recovery = f", and the slowest recovery took {duration_text(slowest)}" if slowest else ""
        headline = f"{'Both' if count == 2 else f'All {count}'} faults on {names} passed{recovery}."
        details = tuple(dict.fromkeys(each.explanation.headline for each in ranked if not table))
        explanation = replace(first, headline=headline, details=details)
    elif table:
        explanation = summarise_failures(table, first)
    else:
        others = [each for each in ranked if each.explanation.headline != first.headline]
        problems = list(dict.fromkeys(each.explanation.headline for each in others if each.kind != "passed"))
        kinds = tally(fault_result(fault).kind for fault in run.injected)
        notes[:0] = [f"The run had {count} faults: {kinds}.", *problems[:NAMED]]
        causes = (f"{each.explanation.headline} {each.explanation.cause}".strip() for each in others)
        explanation = replace(first, details=(*first.details, *dict.fromkeys(causes)))
    return replace(explanation, next=tuple(steps), notes=()).with_notes(*notes)


def _outcome_notes(run: RunRecord, results: Sequence[Result]) -> list[str]:
    """Return the notes of each fault's own explanation. Only whether a retest counts depends on the whole run."""
    outcomes = [fault.judgement for fault in run.injected]
    of_retests = {short_names(note) for each in outcomes for note in retest_notes(each.results, with_reasons=True)}
    notes = [note for each in results for note in each.explanation.notes if note not in (*of_retests, *each.later)]
    return [*notes, *map(short_names, run_retest_notes(outcomes))]


def _next_steps(results: Sequence[Result]) -> Iterator[Advice]:
    """Yield the results' distinct steps. The same advice is given for only a few targets, unless a fault is stuck."""
    urgent = {step for each in results if each.state == STUCK for step in each.explanation.next}
    repeats = Counter[str]()
    for step in dict.fromkeys(step for each in results for step in each.explanation.next):
        repeats[step.text] += 1
        if repeats[step.text] <= NAMED or step in urgent:
            yield step


def _users(run: RunRecord, found: Result, outcomes: Sequence[OutcomeData]) -> str:
    """Return what the run's requests showed, and which clients it could not measure."""
    if found.kind in ("passed", "not tested") and run.is_measured_by_game_day and not run.requests:
        per_day = "Test requests are counted for the whole game day, not per step."
        real_work = (*describe_real_work(run.evidence), *describe_request_gaps(run.evidence))
        return with_unsent_requests(" ".join((*real_work, per_day)), [run])

    probes = distinct_probes(probe for outcome in outcomes if outcome.evidence for probe in outcome.evidence.probes)
    callers = [name for outcome in outcomes for name, each in outcome.results.items() if each.role == "caller"]
    counted = [totals_of(probe) for probe in probes]
    # Outcomes of earlier releases have no failure counts, and some have no probes.
    lacks_counts = not probes or any(probe.failed_at and not probe.failures for probe in probes)
    totals = run.requests if lacks_counts and run.requests else counted
    measured = describe_users(totals, probes, callers, run.evidence)

    reasons = _why_unmeasured([run])
    if not measured:
        return with_unsent_requests(measured, [run])
    if not reasons or all(map(_is_covered_by_counters, outcomes)):
        return measured
    names_unmeasured_callers = any(outcome.unmeasured_callers for outcome in outcomes)
    if not totals or names_unmeasured_callers or any(map(has_counters, run.evidence)):
        return with_unsent_requests(measured, [run])
    return f"{measured} Some clients were not measured: {reasons}."


def _why_unmeasured(runs: Sequence[RunRecord]) -> str:
    """Return each obstacle once, after the workloads that it applies to."""
    subjects = dict[str, list[str]]()
    for reason in dict.fromkeys(reason for run in runs for reason in run.unmeasured):
        subject = reason.text.removesuffix(f": {reason.seen}")
        if subject == reason.text:
            subjects[reason.text] = []
        else:
            subjects.setdefault(reason.seen, []).append(subject)
    reasons = [f"{name_list(names)}: {obstacle}" if names else obstacle for obstacle, names in subjects.items()]
    return short_names(join_first(reasons, NAMED, "; "))


def _is_covered_by_counters(outcome: OutcomeData) -> bool:
    """Return True if counters in Prometheus left no need for the test requests that could not be sent."""
    evidence = outcome.evidence
    if evidence is None or not outcome.felt_by:  # only test requests can show that a workload felt a delay
        return False
    return has_counters(evidence) and not (unmeasured_callers(evidence) or doubtful_workloads(evidence))


def _run_notes(run: RunRecord, found: Result) -> Iterator[str]:
    """Yield the facts about a run that no single outcome has."""
    if found.kind in ("passed", "not tested"):
        yield from traffic_caveats(run.injected)
        yield from (probe.reason for each in run.conclusions for probe in each.probes if probe.probe == JUDGE)
    yield from stranded_callers(run)
    yield denials_text(run)


def _duration_notes(faults: Sequence[FaultRecord]) -> Iterator[str]:
    longest = max((fault for fault in faults if fault.is_held), key=lambda fault: fault.seconds, default=None)
    if longest and longest.seconds:
        yield sentence(held_text(longest))


def _rollout_result(run: RunRecord, rollout: AuditEvent) -> Result:
    """Return the result of a run that monitored a workload after a rollout. Such a run injects no faults."""
    if run.harm:
        checks = (event for event in run.findings if FindingData.of(event).rule == ROLLBACK_CHECK)
        found = result("failed", explain_outcome(run.harm), "broken")
        return found.with_later(*(sentence(detail_of(each)) for each in checks))
    if not run.measured:
        return replace(result("not tested", detail_of(rollout)), exit_code=0)

    name = short_names(target_name(rollout))
    conclusion = run.steady_state
    if conclusion is None:
        cause = "The steady state is still being measured, or the measurement was interrupted."
        return result("inconclusive", Explanation(f"The rollout of {name} has no result yet.", cause), "unknown")
    for found in steady_state_result(conclusion):
        return found.with_notes(f"This result applies to the rollout of {name}.")
    details = (sentence(conclusion.reason),)
    return result("passed", Explanation(f"The steady state held after the rollout of {name}.", details=details))
