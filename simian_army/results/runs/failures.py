"""List each workload's failures, and track which are open. Each outcome stores what it closed (see ``retests.py``)."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from operator import attrgetter

from msgspec import Struct, field

from simian_army.core.events.analyses import WORKLOAD_ANALYSED, is_analysed
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.game_days import DayStartData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData, SteadyStateData
from simian_army.core.evidence.causes import FailureCause
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.evidence.pass_criteria import Sign
from simian_army.core.evidence.probe_limits import RequiredLimits
from simian_army.core.evidence.retests import EarlierFailure
from simian_army.core.model.kubernetes.pods import ContainerExit, PodReport, exits_of
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import is_called, parse_group
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.errors import UsageError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first, quoted
from simian_army.core.util.values import Value, replace
from simian_army.ledger.latest_outcomes import find_latest_outcomes
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.advice import to_record_cause
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.measurements import conclusion_of
from simian_army.results.base.phrases import short_names, workload_names
from simian_army.results.base.result import sentence
from simian_army.results.explain.cause_advice import with_pending_analyses
from simian_army.results.explain.later_events import END_PHASES, describe_late_end, without_repairs
from simian_army.results.explain.outcome_explanations import explain_block, explain_for_owner, explain_outcome
from simian_army.results.explain.outcomes import fault_id, outcome_kind, workload_results
from simian_army.results.verdict.real_work import counter_name, failing_services, stalled_workers
from simian_army.results.verdict.retests import owner_limits

WRITTEN_OFF = "route-written-off"
"""The ``rule`` and key prefix of the FOUND event with which `simian analyse --write-off` writes off a route."""

FAILURE_PHASES = (Phase.JUDGED, Phase.TESTED, Phase.ANALYSED, Phase.FOUND)
"""The events that open, unblock or close a failure. Write-offs and analyses of one workload are FOUND events."""

MOST_CHOICES = 10
"""The most workloads that an error about ``--target`` lists."""


class WorkloadFailure(Value):
    """One workload's failure in one run, with only its own explanation and commands.

    - ``workload``: its full name, such as ``shop/Deployment/web``. ``fault``: the kind of fault.
    - ``explanation``: its ``next`` steps end with ``analyse_command`` until the failure ``is_analysed``.
    - ``target``: the value for ``--target``; empty if the run has no other failure.
    - ``is_open``: no retest or write-off has closed it, so the workload is *failing*. If False, the workload merely
      awaits an analysis, as after a failed rollout or a failure that two runs shared.
    - ``diagnosis``: the cause that the run recognised. ``analyses``: the causes that people have recorded since.
    """

    workload: str
    run: str
    at: datetime
    fault: str
    explanation: Explanation
    analyse_command: str
    target: str = ""
    is_analysed: bool = False
    is_open: bool = False
    diagnosis: FailureCause | None = None
    analyses: Sequence[AnalysisData] = ()

    @property
    def name(self) -> str:
        """The workload's short name, such as ``shop/web``."""
        return short_names(self.workload)

    @property
    def cause(self) -> str:
        """The recognised cause in a word or two, such as ``no room``; empty if there is none."""
        return self.explanation.short_cause

    @property
    def retest_command(self) -> str:
        """The command that can close the failure; empty unless it is open."""
        return retest_command(self.run, self.target) if self.is_open else ""

    @property
    def progress(self) -> Explanation:
        """The explanation, with the analyses so far and the steps that are still to be done."""
        notes = map(describe_analysis, self.analyses)
        steps = self.explanation.next
        if self.is_open and self.analyse_command:
            steps = (*steps, Advice("Once the cause is fixed, retest the workload", self.retest_command))
        return replace(self.explanation.with_notes(*notes), next=steps)


class OpenFailure(Value):
    """One workload's failure in the outcome ``judged``.

    - ``dependency``: the fault's target, if the workload was its caller.
    - ``members``: the StatefulSet pods whose loss must still pass.
    - ``last_retest``: a clause that says why the latest retest did not count; empty if there was none.
    """

    judged: AuditEvent
    workload: str
    result: WorkloadResult
    dependency: str
    members: frozenset[str]
    last_retest: str = ""

    @property
    def fault(self) -> str:
        """The ID of the fault that failed."""
        return fault_id(self.judged.run, self.judged.target)

    @property
    def is_inherited(self) -> bool:
        """True if an earlier release failed the workload only because it was in the blast radius."""
        data = OutcomeData.of(self.judged)
        return not data.results and self.workload in data.group_seconds and self.workload not in data.unrecovered

    @property
    def crashes(self) -> tuple[ContainerExit, ...]:
        """The exits of containers that failed the workload."""
        events = (OutcomeData.of(self.judged).pods or PodReport()).events
        return exits_of(event for event in events if event.fails and event.group == self.workload)

    @property
    def had_pod_failure(self) -> bool:
        """True if the workload's pods crashed or all turned unready, or did not survive an unmeasured restart."""
        data = OutcomeData.of(self.judged)
        workloads = data.evidence.workloads if data.evidence else ()
        has_crashed = any(each.crashed and each.name == self.workload for each in workloads)  # also an ECS task
        was_unready = any(each.outage and each.name == self.workload for each in workloads)
        is_unmeasured = any(exposure.name == self.workload and not exposure.measured for exposure in data.exposures)
        failed_restart = data.coded_detail.code is Code.RESTART_HARM and is_unmeasured
        return has_crashed or was_unready or bool(self.crashes) or failed_restart


class FailureLog(Struct):
    """The open failures by workload and fault kind. Add one cluster's outcomes in order, without the revised ones."""

    write_offs: Sequence[WriteOffData]
    _open: dict[tuple[str, str], list[OpenFailure]] = field(default_factory=dict)

    @classmethod
    def of(cls, ledger: Ledger, outcomes: Iterable[AuditEvent] = ()) -> FailureLog:
        """Return the failures that these outcomes leave open. A fault's last outcome replaces its earlier ones.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        log = cls([WriteOffData.of(event) for event in ledger.with_key(f"{WRITTEN_OFF}/")])
        for judged in without_revised(outcomes):
            log.add(judged, workload_results(judged))
        return log

    def add(self, judged: AuditEvent, results: Mapping[str, WorkloadResult]) -> None:
        """Apply an outcome, given its ``workload_results``."""
        data = OutcomeData.of(judged)
        for workload, result in results.items():
            key = workload, data.fault
            if key not in self._open and result.result != "failed":
                continue
            retested = (_after(failure, judged, result) for failure in self._open.pop(key, ()))
            failures = [failure for failure in retested if failure]
            if result.result == "failed":
                dependency = dependency_of(data) if result.role == "caller" else ""
                new = OpenFailure(judged, workload, result, dependency, frozenset(result.members))
                failures = [*(failure for failure in failures if not _is_replaced(failure, new)), new]
            if failures:
                self._open[key] = failures

    def __iter__(self) -> Iterator[OpenFailure]:
        """Yield the open failures. Those of one workload and fault kind come oldest first."""
        closed = {(write_off.fault, workload) for write_off in self.write_offs for workload in write_off.closed}
        for failures in self._open.values():
            yield from (failure for failure in failures if (failure.fault, failure.workload) not in closed)

    def requirements(self, ledger: Ledger, failure: OpenFailure) -> EarlierFailure:
        """Return what a retest must show again, apart from the routes that were written off.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        required = _read_requirements(ledger, failure)
        gone = {write_off.route for write_off in self.write_offs if write_off.fault == failure.fault}
        return replace(
            required,
            routes=tuple(name for name in required.routes if name not in gone),
            probes=tuple(name for name in required.probes if name not in gone),
            counters=tuple(name for name in required.counters if name not in gone),
            limits=tuple(failed for failed in required.limits if failed.probe not in gone),
        )


def read_failures(ledger: SqlLedger, now: datetime, cluster: str, *, embedded: bool) -> list[WorkloadFailure]:
    """Return the failures that are open or await an analysis, oldest first. A workload has at most one for each run.

    ``cluster`` and ``embedded`` select the results that ``coverage`` counts; see ``read_fault_results``.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    blocks = [each for each in ledger.attempts(now) if each.stopped and not is_other_cluster(each.cluster, cluster)]
    analyses = read_analyses(ledger)
    if not (blocks or analyses):  # every failure has one or the other, and the search for retests is slow
        return []

    log = read_open_failures(ledger, cluster, embedded=embedded)
    still_open = {(failure.judged.run, failure.workload) for failure in log}
    waiting = {(block.run, workload) for block in blocks for workload in block.to_analyse}
    listed = still_open | waiting
    failures = read_failures_in(ledger, {run for run, _ in listed}, analyses)
    found = {key: replace(failure, is_open=key in still_open) for key, failure in failures.items() if key in listed}
    for block in blocks:
        if (block.run, block.to_analyse[0]) not in found:
            found[block.run, block.to_analyse[0]] = failure_of_block(ledger, block)
    return sorted(found.values(), key=attrgetter("at", "workload"))


def read_open_failures(ledger: SqlLedger, cluster: str, *, embedded: bool) -> list[OpenFailure]:
    """Return all open failures in a cluster. This searches every outcome in the ledger.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    latest = find_latest_outcomes(ledger.database, embedded=embedded)
    local = (judged for judged, intent in latest if not is_other_cluster(intent.cluster, cluster))
    return list(FailureLog.of(ledger, local))


def read_failures_in(
    ledger: SqlLedger, runs: Collection[str], analyses: Sequence[AuditEvent]
) -> dict[tuple[str, str], WorkloadFailure]:
    """Return ``failures_in`` for these runs, with the faults' late reverts and recoveries.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    ends = [end for phase in END_PHASES for end in ledger.read_runs(runs, phase)]
    return failures_in(ledger.read_runs(runs, Phase.JUDGED), analyses, ends)


def failures_in(
    outcomes: Iterable[AuditEvent], analyses: Sequence[AuditEvent] = (), ends: Iterable[AuditEvent] = ()
) -> dict[tuple[str, str], WorkloadFailure]:
    """Return the failures in all outcomes of some runs, by run and workload. ``is_open`` is not set.

    ``ends`` are the events that ended the faults. One that followed its outcome updates the explanation.
    """
    end_of = {(end.run, end.target): end for end in ends}
    failures = {}
    for run, of_run in group_by(without_revised(outcomes), attrgetter("run")).items():
        latest = {workload: judged for judged in of_run for workload in _failed_workloads(judged)}
        targets = workload_names(latest) if len(latest) > 1 else {}
        for workload, judged in latest.items():
            failure = _explain(workload, judged, analyses, targets.get(workload, ""))
            end = end_of.get((run, judged.target))
            failures[run, workload] = _with_late_end(failure, judged, end) if end else failure
    return failures


def explain_failure(workload: str, judged: AuditEvent) -> Explanation:
    """Explain a workload's failure, without the causes of other workloads that failed in the same outcome."""
    is_shared = len(_failed_workloads(judged)) > 1
    return explain_for_owner(judged, [workload]) if is_shared else explain_outcome(judged)


def failure_of_block(ledger: Ledger, block: Attempt) -> WorkloadFailure:
    """Return the failure for a block that names no workload in an outcome, as after an event from a later release."""
    command = to_record_cause(block.run).command
    return WorkloadFailure(block.to_analyse[0], block.run, block.at, block.kind, explain_block(ledger, block), command)


def find_workload(name: str, workloads: Collection[str], run: str) -> str:
    """Return the workload that ``--target`` names, among those that failed in a run.

    Raises:
        UsageError: the name matches none of them, or several.
    """
    if name in workloads:
        return name
    matches = [each for each in workloads if name == short_names(each) or is_called(name, parse_group(each))]
    if len(matches) > 1:
        raise UsageError(
            f"--target {quoted(name)} is ambiguous; choose from: {join_first(sorted(matches), MOST_CHOICES)}"
        )
    if not matches:
        choices = f"; choose from: {join_first(sorted(map(short_names, workloads)), MOST_CHOICES)}" if workloads else ""
        raise UsageError(f"--target {quoted(name)} did not fail in run {run}{choices}")
    return matches[0]


def describe_analysis(analysis: AnalysisData) -> str:
    """Return a sentence with an analysis's author, causes and remedies."""
    causes = [row.why + (row.remedy and f" (remedy: {row.remedy}; owner: {row.owner})") for row in analysis.causes]
    text = "; ".join(causes) or analysis.detail
    return text and sentence(f"analysed by {analysis.author}: {text}")


def read_analyses(ledger: Ledger) -> list[AuditEvent]:
    """Return all analyses, of whole runs and of single workloads, oldest first."""
    analyses = (*ledger.query(phase=Phase.ANALYSED), *ledger.with_key(f"{WORKLOAD_ANALYSED}/"))
    return sorted(analyses, key=attrgetter("seq"))


def retest_command(run: str, target: str = "") -> str:
    """Return the command that retests a run's open failures, or only that of the ``target``."""
    return simian("inject --retest {} --target {}", run, target) if target else simian("inject --retest {}", run)


def closing_runs(events: Sequence[AuditEvent], later_outcomes: Iterable[AuditEvent]) -> dict[str, list[str]]:
    """Return the runs that closed each workload's failures in the run with these events; none while one is open."""
    log = FailureLog([WriteOffData.of(event) for event in events if event.key.startswith(f"{WRITTEN_OFF}/")])
    for judged in without_revised(event for event in events if event.phase is Phase.JUDGED):
        log.add(judged, workload_results(judged))

    def count_open() -> Counter[str]:
        return Counter(failure.workload for failure in log if failure.judged.run == events[0].run)

    runs = {workload: list[str]() for workload in count_open()}
    for judged in without_revised(later_outcomes):
        open_before = count_open()
        log.add(judged, workload_results(judged))
        for workload in open_before - count_open():
            runs[workload].append(judged.run)
    return runs | {workload: [] for workload in count_open()}


def dependency_of(outcome: OutcomeData) -> str:
    """Return the name of a fault's target, as its callers know it."""
    return outcome.group or outcome.target.name


def without_revised(outcomes: Iterable[AuditEvent]) -> list[AuditEvent]:
    """Return each fault's last outcome, oldest first."""
    latest = {(judged.run, judged.target): judged for judged in outcomes}
    return sorted(latest.values(), key=lambda judged: judged.seq)


def read_broken_probes(ledger: Ledger, judged: AuditEvent) -> dict[str, str]:
    """Return the workload of each probe that a run or its game day found broken; empty for a configured probe.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    broken = dict[str, str]()
    for conclusion in (conclusion_of(event.data) for event in _read_conclusions(ledger, judged.run)):
        workloads = {totals.probe: totals.group for totals in conclusion.requests}
        broken |= {each.probe: workloads.get(each.probe, "") for each in conclusion.probes if each.result == "broken"}
    return broken


def read_game_day_file(ledger: Ledger, run: str) -> str:
    """Return the file of the game day whose probes measured a run; empty if there is none.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    days = {event.run for event in _read_conclusions(ledger, run)} - {run}
    starts = (DayStartData.of(event) for day in sorted(days) for event in ledger.query(run=day, phase=Phase.GAMEDAY))
    return next((start.file for start in starts if start.file and not start.key), "")  # a GameDay object has a key


def _explain(workload: str, judged: AuditEvent, analyses: Sequence[AuditEvent], target: str) -> WorkloadFailure:
    data = OutcomeData.of(judged)
    explanation = explain_failure(workload, judged)

    analysis = to_record_cause(judged.run, data.cause_of(workload), target)
    is_done = is_analysed(workload, judged, analyses)
    explanation = with_pending_analyses(explanation, [] if is_done else [analysis])
    failure = WorkloadFailure(workload, judged.run, judged.at, data.fault, explanation, analysis.command, target)
    recorded = (AnalysisData.of(each) for each in analyses if each.run == judged.run and each.seq >= judged.seq)
    own = [each for each in recorded if each.workload in ("", workload)]
    return replace(failure, is_analysed=is_done, diagnosis=data.cause_of(workload), analyses=own)


def _with_late_end(failure: WorkloadFailure, judged: AuditEvent, end: AuditEvent) -> WorkloadFailure:
    is_late = end.seq > judged.seq or EndData.of(end).is_unwatched  # the end that a health check found has no row
    data = OutcomeData.of(judged)
    if not is_late or (end.phase is Phase.CLOSED and data.group not in ("", failure.workload)):
        return failure
    explanation = without_repairs(failure.explanation, data, end).with_notes(describe_late_end(end, data.group))
    return replace(failure, explanation=explanation)


def _failed_workloads(judged: AuditEvent) -> list[str]:
    """Return the workloads that an outcome failed or blocked."""
    failed = (name for name, result in workload_results(judged).items() if result.result == "failed")
    return list(dict.fromkeys((*OutcomeData.of(judged).to_analyse, *failed)))


def _read_conclusions(ledger: Ledger, run: str) -> list[AuditEvent]:
    """Return the CONCLUDED events of a run, and those of its game day."""
    by_game_days = ledger.read({"phase": Phase.CONCLUDED}, json=f'"{run}"')
    covering = [event for event in by_game_days if run in SteadyStateData.of(event).runs]
    return [*ledger.query(run=run, phase=Phase.CONCLUDED), *covering]


def _read_requirements(ledger: Ledger, failure: OpenFailure) -> EarlierFailure:
    required = EarlierFailure(
        failure.fault,
        failure.judged.run,
        failure.workload,
        had_pod_failure=failure.had_pod_failure,
        crashes=failure.crashes,
        members=tuple(sorted(failure.members)),
    )
    data = OutcomeData.of(failure.judged)
    evidence = data.evidence
    owners = {failure.workload} if failure.dependency else {failure.workload, ""}  # "" owns the configured probes
    if evidence:
        broken = [probe for probe in evidence.probes if probe.state == "broken" and probe.workload in owners]
        workload = next(each for each in evidence.workloads if each.name == failure.workload)
        triggers = list[Sign]()
        if "new container" in workload.pod_signs and "new container" in evidence.criteria.signs_for(workload.role):
            triggers.append("new container")
        if workload.unschedulable:
            triggers.append("pod removed")
        services = [each for each in failing_services(evidence) if each.workload == workload.name]
        counters = [counter_name(each) for each in services]
        counters += [counter_name(each) for each in stalled_workers(evidence) if each.workload == workload.name]
        timeout, tolerance = owner_limits(evidence, workload.name)
        required = replace(
            required,
            limits=tuple(RequiredLimits(probe.name, probe.limits) for probe in broken if probe.limits),
            timeout=timeout,
            tolerance=tolerance,
            routes=tuple(probe.name for probe in broken if probe.requests),
            probes=tuple(probe.name for probe in broken if not probe.requests),
            counters=tuple(counters),
            strict_counters=tuple(counter_name(each) for each in services if each.fewest_to_fail),
            was_late=workload.recovery == "late",
            triggers=tuple(triggers),
        )
    # The evidence names no probe if a game day found the harm, or if an earlier release stored none.
    is_harm = evidence is None or (not failure.dependency and (evidence.later_harm or evidence.ending == "for harm"))
    if required.routes or required.probes or not is_harm:
        return required
    probes = tuple(name for name, owner in read_broken_probes(ledger, failure.judged).items() if owner in owners)
    was_violated = bool(evidence.later_harm) if evidence else data.coded_detail.code is Code.STEADY_STATE_BROKEN
    concluded = [each for event in _read_conclusions(ledger, required.run) for each in conclusion_of(event.data).probes]
    limits = tuple(
        RequiredLimits(each.probe, each.limits) for each in concluded if each.limits and each.probe in probes
    )
    return replace(required, probes=probes, limits=limits, had_unnamed_probe=was_violated and not probes)


def _after(failure: OpenFailure, judged: AuditEvent, result: WorkloadResult) -> OpenFailure | None:
    """Return what remains of a failure after a later outcome of the same kind."""
    if failure.judged.run == judged.run:  # a run may pass on one pod, and fail on another
        return failure
    if failure.is_inherited and outcome_kind(judged) == "passed":
        return None
    for retest in result.retests or ():
        if retest.fault == failure.fault:
            members = failure.members.intersection(retest.members) if retest.members else failure.members
            if retest.state == "closed" or (retest.members and not members):
                return None
            return replace(failure, members=members, last_retest=f"in run {judged.run}, {retest.reason}")
    if result.retests is not None or not _was_closed_by_earlier_release(failure, judged, result):
        return failure
    members = failure.members.difference(result.members)
    return replace(failure, members=members) if members else None


def _was_closed_by_earlier_release(failure: OpenFailure, judged: AuditEvent, result: WorkloadResult) -> bool:
    """Read an outcome as the release that wrote it did. It stored no retests, and let almost any pass count."""
    data = OutcomeData.of(judged)
    if bool(failure.dependency) != (result.role == "caller"):
        return False
    if not failure.members and failure.dependency not in ("", dependency_of(data)):
        return False
    if not failure.dependency:
        return result.result == "passed"
    was_felt = outcome_kind(judged) == "passed" and (bool(data.felt_by) or not data.results)
    return (result.result == "passed" and result.qualifier != "unmeasured") or (failure.had_pod_failure and was_felt)


def _is_replaced(failure: OpenFailure, new: OpenFailure) -> bool:
    """Return True if an earlier release, which kept only the latest of similar failures, wrote both."""
    is_similar = (failure.dependency, failure.members) == (new.dependency, new.members)
    return is_similar and not (failure.result.failure or new.result.failure)
