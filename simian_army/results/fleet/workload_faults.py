"""Determine which workloads a run's faults reached, and the result for each of them."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.model.reasons import Code
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import monkey_text
from simian_army.results.base.result import STUCK, Result, qualified
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.explain.outcome_explanations import explain_for_owner
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.fleet import summary_codes as codes
from simian_army.results.fleet.namespace_summary import FaultResult, PastFault, Role
from simian_army.results.runs.affected_callers import affected_callers, call_path, indirect_callers
from simian_army.results.runs.pending_runs import describe_fault_params
from simian_army.results.runs.view import RunStage, RunView

_CODES_BY_STATE: Mapping[str, str] = {
    STUCK: codes.NOT_REVERTED,
    "no effect": codes.NO_EFFECT,
    "cut short": codes.ENDED_EARLY,
}


class WorkloadFault(PastFault):
    """A fault's result for one workload, with the texts that a summary omits.

    ``explanation`` is None while there is no result. It has no other workload's cause or commands.
    """

    explanation: Explanation | None = None
    started_by: str = ""
    parameters: str = ""

    @property
    def is_active(self) -> bool:
        """True until the fault has been reverted and has a result."""
        return self.result == "running" or self.until is not None

    @property
    def label(self) -> str:
        """The result as it is shown, such as ``passed (unmeasured)``."""
        return qualified(self.result, self.shown_qualifier)


class ReachedWorkload(NamedTuple):
    """A workload's entry for one fault. ``was_injected`` is False if the fault was recorded, but then withdrawn."""

    workload: str
    fault: WorkloadFault
    was_injected: bool


def reached_workloads(view: RunView, explained: Callable[[str], bool] = lambda _: False) -> Iterator[ReachedWorkload]:
    """Yield an entry for each workload that each fault reached. Only the ``explained`` workloads get the texts.

    Resilience tests are not faults, and a caller's restarts are counted in the entry of the latency fault.
    """
    events_by_target = group_by(view.events, lambda event: event.target)
    for event in view.events:
        fault = view.record.faults.get(event.target)
        if event.phase is not Phase.INTENDED or fault is None or fault.is_test or fault.is_restart:
            continue
        for workload, entry in _entries(view, fault, IntentData.of(event), events_by_target[fault.target]):
            shown = _with_texts(entry, view, fault, workload) if explained(workload) else entry
            yield ReachedWorkload(workload, shown, was_injected=fault.end_phase != Phase.DENIED)


def _entries(
    view: RunView, fault: FaultRecord, intent: IntentData, events: Sequence[AuditEvent]
) -> Iterator[tuple[str, WorkloadFault]]:
    run = view.record
    next_hops = indirect_callers(events)
    restarted_pods: Mapping[str, int] = run.restarted_pods if fault.has_restarts else {}
    # A later role takes precedence, because a workload can call a Service that leads to its own pods.
    roles: dict[str, Role] = dict.fromkeys(next_hops, "indirect-caller")
    roles.update(dict.fromkeys(affected_callers(events), "caller"))
    roles.update(dict.fromkeys((*intent.reached, *intent.undisturbed), "affected"))
    roles[fault.group or fault.name] = "target"
    alone = view.only(fault)  # another target's failure does not count here
    overall = alone.own_verdict
    is_running = alone.stage is RunStage.RUNNING
    stored = {} if alone.is_abandoned and overall.kind != "failed" else fault.judgement.results
    causes = {cause.workload: cause.code for cause in reversed(fault.judgement.causes)}  # the first one counts
    until = fault.deadline if fault.is_held and fault.end is None else None
    for group, role in roles.items():
        result: FaultResult
        via: tuple[str, ...] = ()
        if role == "indirect-caller":
            result = "running" if is_running else "not tested"
            code = codes.POSSIBLE_CAUSE
            via = tuple(call_path(group, next_hops)[1:])
        elif is_running and not _has_failed(fault, group, overall):
            result = "running"
            code = codes.IN_PROGRESS
        elif stored and overall.state != STUCK:
            own = stored.get(group) or WorkloadResult("not tested", role)
            result = own.result
            code = _stored_code(fault, group, own, overall)
        elif role == "caller":
            result, code = _caller_result(fault, group, overall)
        elif _final_outcome(fault).only_callers_failed and overall.state != STUCK:
            # as in `simian coverage`
            result = "inconclusive"
            code = codes.ONLY_CALLERS_FAILED
        else:
            result = overall.kind
            code = _result_code(fault, group, overall)
        is_final = group in stored and result != "running"
        qualifier = stored[group].qualifier if is_final else ""
        entry = WorkloadFault(fault.injected, run.run, run.entry, fault.kind, fault.name, role, result, code)
        is_partly_measured = is_final and stored[group].is_partly_measured
        entry = replace(entry, cause=causes.get(group, ""), is_partly_measured=is_partly_measured, until=until)
        yield group, replace(entry, restarted_pods=restarted_pods.get(group, 0), via=via, qualifier=qualifier)


def _with_texts(entry: WorkloadFault, view: RunView, fault: FaultRecord, workload: str) -> WorkloadFault:
    starter = monkey_text(entry.monkey) if view.record.fired.is_scheduled else view.started_by
    started_by = f"{starter} ({view.reason})" if view.reason else starter
    entry = replace(entry, started_by=started_by, parameters=describe_fault_params(fault.kind, fault.params))
    if entry.result == "running":
        return entry

    judged = fault.harm or fault.judged
    others = [each.result for name, each in workload_results(judged).items() if name != workload] if judged else []
    shown = fault_result(fault)  # the run's explanation would mention its other targets
    is_own = entry.role == "target" and shown.kind == entry.result and "failed" not in others
    if judged and not is_own and shown.state != STUCK:
        return replace(entry, explanation=explain_for_owner(judged, [workload]))
    return replace(entry, explanation=shown.explanation)


def _has_failed(fault: FaultRecord, group: str, overall: Result) -> bool:
    """Return True if a workload's failure is certain. Harm without an outcome is known only of the target."""
    if own := fault.judgement.results.get(group):
        return own.result == "failed"
    return group == fault.group and overall.kind == "failed"


def _stored_code(fault: FaultRecord, group: str, own: WorkloadResult, overall: Result) -> str:
    """Return the code that explains a workload's stored result."""
    outcome = fault.judgement
    if own.result == "not tested" and own.felt:
        return codes.NO_EVIDENCE
    if own.result == "not tested":
        probes = outcome.evidence.probes if outcome.evidence else ()
        is_measured = any(probe.requests and probe.workload == group for probe in probes)
        return codes.NOT_EXPOSED if is_measured else codes.NOT_MEASURED
    if own.result == "passed":
        return codes.CALLER_PASSED if own.role == "caller" and not own.qualifier else codes.RECOVERED
    if any((cause.workload, cause.code) == (group, CauseCode.STALLED_WORKER) for cause in outcome.causes):
        return codes.STALLED
    if own.role == "caller":
        return _caller_result(fault, group, overall)[1] if own.result == "failed" else codes.NO_EVIDENCE
    return codes.ONLY_CALLERS_FAILED if outcome.only_callers_failed else _result_code(fault, group, overall)


def _caller_result(fault: FaultRecord, caller: str, overall: Result) -> tuple[FaultResult, str]:
    """Return a caller's result from the fields that earlier releases stored too. It never inherits a pass."""
    outcome = _final_outcome(fault)
    if caller in outcome.failed_callers:
        return "failed", codes.RESTART_HARM if outcome.coded_detail.code is Code.RESTART_HARM else codes.CALLER_FAILED
    exposure = next((exposure for exposure in outcome.exposures if exposure.name == caller), None)
    if exposure is None or not exposure.measured:
        return "not tested", codes.NOT_MEASURED
    if not exposure.exposed:
        return "not tested", codes.NOT_EXPOSED
    if overall.kind == "passed" and caller in outcome.passed_callers:
        return "passed", codes.CALLER_PASSED
    return "inconclusive", codes.NO_EVIDENCE


def _result_code(fault: FaultRecord, group: str, overall: Result) -> str:
    if overall.kind == "passed":
        return codes.RECOVERED
    if overall.state in _CODES_BY_STATE:
        return _CODES_BY_STATE[overall.state]
    if overall.kind != "failed":
        return codes.NO_EVIDENCE
    outcome = _final_outcome(fault)
    if outcome.coded_detail.code is not Code.NOT_RECOVERED:
        return codes.HARMFUL
    return codes.NOT_RECOVERED if group in (outcome.unrecovered or [fault.group]) else codes.OTHER_NOT_RECOVERED


def _final_outcome(fault: FaultRecord) -> OutcomeData:
    return OutcomeData.of(fault.harm) if fault.harm else fault.judgement
