"""Determine which workloads a run's faults reached, and the result for each of them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from simian_army.core.causes import CauseCode
from simian_army.core.events import BY_INJECT, AuditEvent, Phase
from simian_army.core.fault_evidence import WorkloadResult
from simian_army.core.grouping import group_by
from simian_army.core.payloads.faults import IntentData
from simian_army.core.payloads.results import OutcomeData
from simian_army.core.reasons import Code
from simian_army.core.values import replace
from simian_army.features.summaries.workloads import Workload, workload_of
from simian_army.results import summary_codes as codes
from simian_army.results.affected_callers import affected_callers, call_path, indirect_callers
from simian_army.results.model import STUCK, Result
from simian_army.results.namespace_summary import FaultResult, PastFault, Role
from simian_army.results.record import FaultRecord
from simian_army.results.view import RunStage, RunView

_CODES_BY_STATE: Mapping[str, str] = {
    STUCK: codes.NOT_REVERTED,
    "no effect": codes.NO_EFFECT,
    "cut short": codes.ENDED_EARLY,
}


class ReachedWorkload(NamedTuple):
    """A workload's entry for one fault. ``was_injected`` is False if the fault was recorded, but then withdrawn."""

    workload: Workload
    fault: PastFault
    was_injected: bool


def reached_workloads(view: RunView) -> Iterator[ReachedWorkload]:
    """Yield an entry for each workload that each fault reached.

    Resilience tests are not faults, and a caller's restarts are counted in the entry of the latency fault.
    """
    events_by_target = group_by(view.events, lambda event: event.target)
    for event in view.events:
        fault = view.record.faults.get(event.target)
        if event.phase is Phase.INTENDED and fault and not (fault.is_test or fault.is_restart):
            yield from _entries(view, fault, IntentData.of(event), events_by_target[fault.target])


def _entries(
    view: RunView, fault: FaultRecord, intent: IntentData, events: Sequence[AuditEvent]
) -> Iterator[ReachedWorkload]:
    run = view.record
    next_hops = indirect_callers(events)
    restarted_pods: Mapping[str, int] = run.restarted_pods if fault.has_restarts else {}
    # A later role takes precedence, because a workload can call a Service that leads to its own pods.
    roles: dict[str, Role] = dict.fromkeys(next_hops, "indirect-caller")
    roles.update(dict.fromkeys(affected_callers(events), "caller"))
    roles.update(dict.fromkeys((*intent.reached, *intent.undisturbed), "affected"))
    roles[fault.group] = "target"
    alone = view.only(fault)  # another target's failure does not count here
    overall = alone.own_verdict
    is_running = alone.stage is RunStage.RUNNING
    stored = {} if alone.is_abandoned and overall.kind != "failed" else fault.judgement.results
    causes = {cause.workload: cause.code for cause in reversed(fault.judgement.causes)}  # the first one counts
    for group, role in roles.items():
        workload = workload_of(group, fault.name)
        if workload is None:
            continue
        result: FaultResult
        via: tuple[str, ...] = ()
        if role == "indirect-caller":
            result = "running" if is_running else "not tested"
            code = codes.POSSIBLE_CAUSE
            via = tuple(_name_in(workload.namespace, hop) for hop in call_path(group, next_hops)[1:])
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
        # A monkey may be named after the tenant whose namespace it selects.
        may_name_monkey = intent.scope in ("", workload.namespace)
        monkey = run.entry if may_name_monkey and run.entry != BY_INJECT else ""
        is_final = group in stored and result != "running"
        qualifier = stored[group].qualifier if is_final else ""
        entry = PastFault(fault.injected, run.run, monkey, fault.kind, fault.name, role, result, code)
        is_partly_measured = is_final and stored[group].is_partly_measured
        entry = replace(entry, cause=causes.get(group, ""), is_partly_measured=is_partly_measured)
        entry = replace(entry, restarted_pods=restarted_pods.get(group, 0), via=via, qualifier=qualifier)
        yield ReachedWorkload(workload, entry, was_injected=fault.end_phase != Phase.DENIED)


def _has_failed(fault: FaultRecord, group: str, overall: Result) -> bool:
    """Return True if a workload's failure is certain. Harm without an outcome is known only of the target."""
    if own := fault.judgement.results.get(group):
        return own.result == "failed"
    return group == fault.group and overall.kind == "failed"


def _name_in(namespace: str, group: str) -> str:
    """Return a workload's kind and name; empty if it is in another namespace, whose tenant may be a different one."""
    scope, _, name = group.partition("/")
    return name if scope == namespace else ""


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
