"""Decide a fault's result, and each workload's, from the evidence. No other module does.

1. The fault fails if a rule in ``FAILURE_RULES`` finds harm that no other run or release may have caused.
2. Otherwise, it is inconclusive if a rule in ``DOUBT_RULES`` matches.
3. Otherwise, it passes, and a qualifier says what the pass leaves unproven.
4. A workload fails only on its own evidence, and passes only if it felt the fault. Otherwise, it is inconclusive or not
   tested: see ``_workload_result``. A configured probe is evidence for the ``_subjects``. As an exception, a fault that
   declares no criteria (``fails_together``) passes or fails its whole blast radius.

A workload's role is ``target``, ``affected`` (elsewhere in the blast radius) or ``caller``. For each role, the fault's
``criteria`` list the signs that show that it was felt. A probe without a ``workload`` is from the configuration, and a
probe with ``requests`` is called a route. The manual's table of results lists the rules' docstrings.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from simian_army.core.evidence.fault_evidence import (
    GAME_DAY_PROBE,
    FaultEvidence,
    ProbeEvidence,
    Qualifier,
    ResultKind,
    UnschedulablePod,
    WorkloadEvidence,
    WorkloadResult,
)
from simian_army.core.evidence.pass_criteria import Sign
from simian_army.core.evidence.restart_problems import LastChange, RestartProblem, Symptom
from simian_army.core.evidence.retests import Retest
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.results.verdict.known_use import has_known_callers, is_measured, unmeasured_callers, unproven_routes
from simian_army.results.verdict.outbound import (
    cut_route,
    needs_dependency,
    needs_optional_dependency,
    shares_siblings_outage,
)
from simian_army.results.verdict.real_work import (
    doubtful_workloads,
    failing_services,
    inconclusive_services,
    interrupted_workloads,
    lossy_services,
    measured_workloads,
    stalled_workers,
)
from simian_army.results.verdict.real_work_notes import describe_counts, describe_doubt
from simian_army.results.verdict.removed_services import broken_promises
from simian_army.results.verdict.retests import judge_retest
from simian_army.results.verdict.routes import (
    NO_WORKLOAD,
    caller_routes,
    client_routes,
    failed_during,
    is_disturbed,
    probe_routes,
    routes_of,
    subjects,
    with_role,
)

UNSCHEDULABLE_SHARE = 0.9
"""The share of ``recovery_limit`` from which waiting for a node fails. By default, a fault lasts only that limit."""

AT_DEADLINE = math.inf
"""The value of ``Failure.began`` for a missed deadline. Even a release whose pods never start can cause that."""


class FaultVerdict(Value):
    """A fault's result.

    - ``blocked``: the workloads that get no more faults until a user analyses the run.
    - ``lost_at_shutdown``: the workloads whose clients lost requests while a pod terminated.
    - ``unmeasured_callers``: the callers that make a pass without a ``qualifier`` only partly measured.
    - ``unproven_routes``: the callers whose routes may not use the target, which has the same effect.
    - ``counter_gaps``: the workloads whose counters have a gap, which has the same effect.
    """

    result: ResultKind
    reason: Reason
    qualifier: Qualifier
    workloads: Mapping[str, WorkloadResult]
    blocked: frozenset[str]
    lost_at_shutdown: tuple[str, ...]
    unmeasured_callers: tuple[str, ...]
    counter_gaps: tuple[str, ...]
    unproven_routes: tuple[str, ...]


class Failure(Value):
    """Harm that counts against these workloads. ``seen_in`` is the workload or configured probe that showed it.

    ``began`` is a Unix time, or ``AT_DEADLINE``. No release excuses harm whose beginning is unknown.
    ``is_of_requests`` is True if the harm consists of failed requests, which a dependency's release may explain.
    """

    reason: Reason
    workloads: frozenset[str]
    seen_in: str = ""
    began: float | None = None
    is_of_requests: bool = False


def decide(evidence: FaultEvidence) -> FaultVerdict:
    """Return the verdict on one fault."""
    harm = _find_unexplained_harm(evidence)
    failures = _without_shared(evidence, harm)
    doubts = [doubt for find_doubt in DOUBT_RULES if (doubt := find_doubt(evidence))]

    result: ResultKind
    if failures:
        result = "failed"
        reason = replace(failures[0].reason, text=_join(failure.reason for failure in failures))
    elif doubts:
        result = "inconclusive"
        reason = replace(doubts[0], text=_join([doubts[0], *(failure.reason for failure in harm)]))
    else:
        result = "passed"
        reason = evidence.recovery_detail

    # A failure blocks even if another run may have been the cause, unless that run's outage made it an expected result.
    blocked = _blamed(failure for failure in harm if not _is_expected(evidence, failure))
    if evidence.ending == "maybe not injected":
        blocked |= with_role(evidence, "target")

    felt = {} if lacks_witness(evidence) else _who_felt(evidence)
    suspected = _shared(evidence) | _blamed((*harm, *_after_release(evidence)))
    workloads = dict[str, WorkloadResult]()
    for workload in evidence.workloads:
        has_felt = workload.name in felt
        is_suspected = workload.name in suspected
        own = _workload_result(evidence, workload, failures, doubts, has_felt=has_felt, is_suspected=is_suspected)
        own_qualifier = _qualifier(evidence, [workload]) if own == "passed" else ""
        is_plain_pass = own == "passed" and not own_qualifier
        has_gap = bool(_unmeasured_callers(evidence, [workload]) or counter_gaps(evidence, [workload.name]))
        workloads[workload.name] = WorkloadResult(
            own,
            workload.role,
            own_qualifier,
            felt.get(workload.name),
            evidence.lost_members(workload),
            failure=evidence.id if own == "failed" else "",
            retests=_retests(evidence, workload, own, result),
            is_partly_measured=is_plain_pass and (has_gap or not is_measured(evidence, workload.name)),
        )

    felt_by = [workload for workload in evidence.workloads if workload.name in felt]
    qualifier = _fault_qualifier(evidence, felt_by) if result == "passed" else ""
    is_plain_pass = result == "passed" and not qualifier
    tested = [evidence.workloads[0], *felt_by] if is_plain_pass else []
    unmeasured_callers = _unmeasured_callers(evidence, tested)
    lost = tuple(workload.name for workload in evidence.workloads if _lost_at_shutdown(evidence, workload))
    if evidence.criteria.allowance is not None:  # the pod had no chance to shut down
        lost = ()
    gaps = counter_gaps(evidence, [workload.name for workload in tested])
    unproven = unproven_routes(evidence, [workload.name for workload in tested if workload.role != "caller"])
    return FaultVerdict(result, reason, qualifier, workloads, blocked, lost, unmeasured_callers, gaps, unproven)


def fails_for_harm(evidence: FaultEvidence) -> bool:
    """Return True if the fault fails for more than a missed deadline."""
    failures = _without_shared(evidence, _find_unexplained_harm(evidence))
    return any(failure.reason.code not in (Code.NOT_RECOVERED, Code.NOT_REVERTED) for failure in failures)


def unexcused_harm(evidence: FaultEvidence) -> list[Failure]:
    """Return the harm that no known release explains, but that an unknown one still could."""
    return [failure for failure in _find_unexplained_harm(evidence) if failure.began is not None]


# 1. The fault fails if any of these rules matches.


def later_harm(evidence: FaultEvidence) -> Iterator[Failure]:
    """A game day's probes, or the immune system, found the steady state violated."""
    if evidence.later_harm and not _broke_during_restarts(evidence):
        reason = Reason(Code.STEADY_STATE_BROKEN, evidence.later_harm)
        yield Failure(reason, subjects(evidence), GAME_DAY_PROBE, evidence.later_harm_began)


def crash(evidence: FaultEvidence) -> Iterator[Failure]:
    """A pod crashed that had been running reliably before the fault."""
    for workload in evidence.workloads:
        if workload.crashed:
            yield _failure_of(workload.name, evidence.crash_detail, workload.crashed_at)


def outage(evidence: FaultEvidence) -> Iterator[Failure]:
    """A probe or the test requests showed that the steady state was violated."""
    broken = [probe for probe in evidence.probes if probe.state == "broken"]
    broken = [probe for probe in broken if not shares_siblings_outage(evidence, probe)]
    if _have_callers_passed(evidence):  # their requests are better evidence than a TCP-only check
        outranked = {probe.workload for probe in broken if has_known_callers(evidence, probe.workload)}
        broken = [probe for probe in broken if not (probe.only_connects and probe.workload in outranked)]

    text = f"the steady state was violated: {_join(probe.detail for probe in broken)}"
    reason = Reason(Code.STEADY_STATE_BROKEN, text)
    for probe in broken:
        is_of_requests = probe.requests > 0
        if probe.workload:
            yield Failure(reason, frozenset({probe.workload}), probe.recipient, probe.harm_began, is_of_requests)
        elif not _broke_during_restarts(evidence):
            yield Failure(reason, subjects(evidence), probe.name, probe.harm_began, is_of_requests)


def _have_callers_passed(evidence: FaultEvidence) -> bool:
    """Return True if a caller was measured, and no caller's measurement shows harm or is incomplete."""
    callers = with_role(evidence, "caller")
    harmed = {route.workload for route in caller_routes(evidence) if route.state != "held"}
    harmed.update(service.workload for service in failing_services(evidence))
    harmed.update(worker.workload for worker in stalled_workers(evidence))
    return bool(callers & measured_workloads(evidence)) and callers.isdisjoint(harmed)


def empty_service(evidence: FaultEvidence) -> Iterator[Failure]:
    """A Service had no ready pod for longer than 3 s, the allowance and the tolerance, although one was to remain."""
    for workload in evidence.workloads:
        if workload.outage and workload.outage.service:
            reason = Reason(Code.STEADY_STATE_BROKEN, str(workload.outage))
            yield replace(_failure_of(workload.name, reason, workload.outage.began), is_of_requests=True)


def not_reverted(evidence: FaultEvidence) -> Iterator[Failure]:
    """The fault could not be reverted."""
    if evidence.ending == "not reverted":
        yield Failure(evidence.ending_detail, with_role(evidence, "target"))


def late_recovery(evidence: FaultEvidence) -> Iterator[Failure]:
    """A workload did not recover within `safety.recovery_limit`."""
    for workload in evidence.workloads:
        if workload.recovery == "late":
            yield _failure_of(workload.name, evidence.recovery_detail, AT_DEADLINE)


def long_unschedulable(evidence: FaultEvidence) -> Iterator[Failure]:
    """When a node or zone fault ended, a replacement pod had been unschedulable for 90% of `recovery_limit`."""
    for workload in evidence.workloads:
        if pods := waited_too_long(workload, evidence.recovery_limit):
            yield _failure_of(workload.name, _describe_unschedulable(pods), AT_DEADLINE)


def waited_too_long(workload: WorkloadEvidence, recovery_limit: float) -> list[UnschedulablePod]:
    """Return the workload's pods whose wait for a node is a failure."""
    longest_wait = UNSCHEDULABLE_SHARE * recovery_limit
    return [pod for pod in workload.unschedulable if not pod.is_pinned and pod.seconds >= longest_wait]


def ended_for_harm(evidence: FaultEvidence) -> Iterator[Failure]:
    """The fault was ended because of other harm, such as an AWS alarm."""
    has_outage = any(outage(evidence)) or any(empty_service(evidence))
    is_explained = any(crash(evidence)) or has_outage or _broke_during_restarts(evidence)
    if evidence.ending == "for harm" and not is_explained:
        yield Failure(evidence.ending_detail, subjects(evidence), GAME_DAY_PROBE, evidence.later_harm_began)


def restart_harm(evidence: FaultEvidence) -> Iterator[Failure]:
    """A caller did not recover, or kept failing, after the run restarted it."""
    harmed = [problem for problem in evidence.restart_problems if _is_restart_harm(problem)]
    # A caller that was healthy after its first restart, and has not been restarted since, was not harmed by a restart.
    follows_restart = any(problem.after is not LastChange.RESTORATION for problem in harmed)
    code = Code.RESTART_HARM if follows_restart else Code.STEADY_STATE_BROKEN
    # A failure that another run shares is known by the workload that got the requests.
    shared = {probe.workload: probe.recipient for probe in evidence.probes if probe.recipient in _shared(evidence)}
    for problem in harmed:
        failure = _failure_of(problem.caller, Reason(code, str(problem)), AT_DEADLINE)
        is_shared = problem.symptom is Symptom.FAILING and problem.caller in shared
        yield replace(failure, seen_in=shared[problem.caller]) if is_shared else failure


def _broke_during_restarts(evidence: FaultEvidence) -> bool:
    """Return True if a configured probe failed with no delay in effect. The rules for restarts judge that."""
    return any(problem.symptom is Symptom.PROBE_FAILED for problem in evidence.restart_problems)


def _is_restart_harm(problem: RestartProblem) -> bool:
    has_other_cause = problem.is_cured or problem.is_disturbed or problem.after is LastChange.REDIRECTION
    return problem.symptom is not Symptom.UNCONFIRMED and not has_other_cause


def user_errors(evidence: FaultEvidence) -> Iterator[Failure]:
    """Prometheus or a load balancer counted clearly too many failed requests from real users."""
    for sources in group_by(failing_services(evidence), lambda each: (each.workload, each.service)).values():
        reason = Reason(Code.STEADY_STATE_BROKEN, describe_counts(sources))
        began = min(filter(None, (each.harm_began for each in sources)), default=None)
        yield replace(_failure_of(sources[0].workload, reason, began), is_of_requests=True)


def stalled_worker(evidence: FaultEvidence) -> Iterator[Failure]:
    """A busy worker's progress counter did not rise again within `safety.recovery_limit`."""
    for worker in stalled_workers(evidence):
        text = f"{worker.workload} stopped making progress: {worker.metric} did not rise again"
        yield _failure_of(worker.workload, Reason(Code.WORKER_STALLED, text), worker.harm_began)


def optional_dependency(evidence: FaultEvidence) -> Iterator[Failure]:
    """A pod failed its requests, or turned unready, without a dependency that its owner declared optional."""
    if needs_optional_dependency(evidence):
        workload = evidence.workloads[0].name
        reason = Reason(Code.STEADY_STATE_BROKEN, f"{workload} needs a dependency that is declared optional")
        yield _failure_of(workload, reason, None)


def optional_service(evidence: FaultEvidence) -> Iterator[Failure]:
    """A journey broke during the outage of a service that it lists as optional."""
    target = evidence.workloads[0].name
    for journey in broken_promises(evidence):
        reason = Reason(Code.STEADY_STATE_BROKEN, f"{journey.name} needs {target}, which it lists as optional")
        began = min((failure.first for failure in journey.failures), default=None)
        yield replace(_failure_of(journey.workload or target, reason, began), is_of_requests=True)


FAILURE_RULES: Sequence[Callable[[FaultEvidence], Iterator[Failure]]] = (
    later_harm,
    crash,
    outage,
    not_reverted,
    late_recovery,
    long_unschedulable,
    empty_service,
    ended_for_harm,
    restart_harm,
    user_errors,
    stalled_worker,
    optional_dependency,
    optional_service,
)


# 2. Otherwise, it is inconclusive if any of these rules matches. The first one gives the reason.


def maybe_not_injected(evidence: FaultEvidence) -> Reason:
    """It is unknown whether the fault was injected."""
    return evidence.ending_detail if evidence.ending == "maybe not injected" else NO_REASON


def release(evidence: FaultEvidence) -> Reason:
    """Harm followed another user's release of the workload or a dependency, or, for a probe, in the same namespace."""
    excused = _after_release(evidence)
    if not excused:
        return NO_REASON
    released = dict.fromkeys(name for failure in excused for name in _releases_before(evidence, failure))
    names = join_first(list(released), 3)
    harm = _join(failure.reason for failure in excused)
    return Reason(Code.RELEASED, f"a release of {names} during the run may have caused the harm: {harm}")


def _after_release(evidence: FaultEvidence) -> list[Failure]:
    if not evidence.has_releases:
        return []
    return [failure for failure in _find_harm(evidence) if _releases_before(evidence, failure)]


def _releases_before(evidence: FaultEvidence, failure: Failure) -> list[str]:
    """Return the workloads whose release may have caused a failure."""
    if failure.began is None:
        return []
    harmed = next((workload for workload in evidence.workloads if workload.name == failure.seen_in), None)
    nearby = evidence.nearby_releases if harmed is None else ()
    released = [each.workload for each in nearby if each.started_at <= failure.began]
    for workload in evidence.workloads:
        is_dependency = harmed is not None and harmed.role == "caller" and workload.role != "caller"
        may_be_probed = harmed is None  # a configured probe may reach any of the workloads
        if failure.is_of_requests and (workload is harmed or is_dependency or may_be_probed):
            released += [each.workload for each in workload.dependency_releases if each.started_at <= failure.began]
        if workload.release is None:
            continue
        if not (workload is harmed or is_dependency or may_be_probed or failure.seen_in in workload.release.callers):
            continue
        started = workload.release.started_at
        if failure.began == AT_DEADLINE or (started is not None and started <= failure.began):
            released.append(workload.name)
    return released


def shared_failure(evidence: FaultEvidence) -> Reason:
    """A workload or probe failed while another run's fault also affected it."""
    texts = [
        f"{failure.name} failed, and either this fault or {failure.other_fault} may have been the cause"
        for failure in evidence.shared_failures
    ]
    return Reason(Code.SHARED_FAILURE, _join(texts)) if texts else NO_REASON


def proxy_suspected(evidence: FaultEvidence) -> Reason:
    """The proxy pods of a latency fault, rather than its delay, probably made a caller unhealthy."""
    cured = [problem for problem in evidence.restart_problems if problem.is_cured and not problem.is_disturbed]
    if not cured:
        return NO_REASON
    text = f"{_join(cured)}. Restoring the Service cured it, so Simian Army's proxy pods are the likely cause"
    return Reason(Code.PROXY_SUSPECTED, text)


def preemption(evidence: FaultEvidence) -> Reason:
    """A new pod of an affected workload, or of a restarted caller, preempted a pod whose priority is not negative."""
    return Reason(Code.PREEMPTED, evidence.preemption) if evidence.preemption else NO_REASON


def not_as_planned(evidence: FaultEvidence) -> Reason:
    """The fault ended early, the agent could not confirm that it took effect, or no client used its proxy."""
    return evidence.ending_detail if evidence.ending == "not as planned" else NO_REASON


def unconfirmed_recovery(evidence: FaultEvidence) -> Reason:
    """A workload's health could not be read."""
    is_unconfirmed = any(workload.recovery == "unconfirmed" for workload in evidence.workloads)
    return evidence.recovery_detail if is_unconfirmed else NO_REASON


def missing_measurements(evidence: FaultEvidence) -> Reason:
    """A probe had no data, or the measurement was interrupted."""
    details = [probe.detail for probe in evidence.probes if probe.state == "inconclusive"]
    stalling = [worker.workload for worker in evidence.progress if worker.is_unresolved]
    details += [f"the measuring ended before {name} was seen to make progress again" for name in stalling]
    unread = [workload.name for workload in evidence.workloads if workload.outage and not workload.outage.service]
    details += [f"{name} had no ready pod, and its Services could not be read" for name in unread]
    if not (details or evidence.measurement_gap):
        return NO_REASON
    text = _join([*details, evidence.measurement_gap])
    return Reason(Code.STEADY_STATE_UNKNOWN, f"the steady state is unknown: {text}")


def unsettled_errors(evidence: FaultEvidence) -> Reason:
    """Real requests failed, but the errors may be usual, may have another cause, or were not seen to end."""
    text = _join(map(describe_doubt, inconclusive_services(evidence)))
    return Reason(Code.STEADY_STATE_UNKNOWN, text) if text else NO_REASON


def crash_at_start(evidence: FaultEvidence) -> Reason:
    """A container started during a ConfigMap, Secret or DNS fault, and then crashed. It may fail fast by design."""
    crashes = _join(workload.crashed_at_start for workload in evidence.workloads)
    text = f"a container started during the fault and crashed, which its owner may intend: {crashes}"
    return Reason(Code.CRASHED_AT_START, text) if crashes else NO_REASON


def unschedulable(evidence: FaultEvidence) -> Reason:
    """A replacement pod was still unschedulable when a node or zone fault ended."""
    pods = list[UnschedulablePod]()
    for workload in evidence.workloads:
        pods += [pod for pod in workload.unschedulable if not pod.is_pinned]
    return _describe_unschedulable(pods) if pods else NO_REASON


def unexplained_restart(evidence: FaultEvidence) -> Reason:
    """It is unknown whether the fault made a container crash, for example because of a gap in the watch."""
    restarts = _join(workload.unexplained_restart for workload in evidence.workloads)
    text = f"it is unknown whether the fault made a container crash: {restarts}"
    return Reason(Code.RESTART_UNEXPLAINED, text) if restarts else NO_REASON


def scale_in(evidence: FaultEvidence) -> Reason:
    """A removed pod, instance or task got no ready replacement, because its workload needed none."""
    names = join_first([workload.name for workload in evidence.workloads if workload.has_shrunk], 3)
    text = f"no replacement was needed or tested, because {names} had spare capacity or was scaled in"
    return Reason(Code.SCALED_IN, text) if names else NO_REASON


def unwatched_replacements(evidence: FaultEvidence) -> Reason:
    """Another `simian` process took over a node or zone fault, so the replacement pods were not watched."""
    if not (evidence.pods_unwatched and "pod removed" in evidence.criteria.affected):
        return NO_REASON
    text = "after a restart or a configuration reload, it is unknown whether the new pods were scheduled in time"
    return Reason(Code.TAKEN_OVER, text)


def unfinished_restarts(evidence: FaultEvidence) -> Reason:
    """A health check failed while callers were restarted, but it is unclear whether the restart was the cause."""
    return Reason(Code.RESTART_FAILED, _join(evidence.restart_problems)) if evidence.restart_problems else NO_REASON


def not_felt(evidence: FaultEvidence) -> Reason:
    """No workload felt a fault that should have had a visible effect."""
    criteria = evidence.criteria
    must_be_felt = criteria.if_unfelt == "inconclusive"
    if criteria.if_unfelt == "inconclusive if measured":
        could_slow = {workload.name for workload in evidence.workloads if "route" in criteria.signs_for(workload.role)}
        is_measured = bool(routes_of(evidence, could_slow) or probe_routes(evidence))
        must_be_felt = is_measured or evidence.restarts_callers
    if not must_be_felt or _who_felt(evidence):
        return NO_REASON
    seen = "no workload or probe was seen to be exposed to the fault"
    return Reason(Code.NOT_EXPOSED, f"{seen}; {criteria.advice}", seen)


DOUBT_RULES: Sequence[Callable[[FaultEvidence], Reason]] = (
    maybe_not_injected,
    release,
    shared_failure,
    proxy_suspected,
    preemption,
    not_as_planned,
    unconfirmed_recovery,
    missing_measurements,
    unsettled_errors,
    crash_at_start,
    unschedulable,
    unexplained_restart,
    scale_in,
    unwatched_replacements,
    unfinished_restarts,
    not_felt,
)


# 3. Otherwise, it passes, with at most one qualifier:
#
# - not felt: requests were measured, but no workload felt the fault. Only metrics show this, because a pass in which no
#   workload passed is shown as `not tested`.
# - lost requests: requests failed as a pod stopped or within an allowance, or unusually many real requests failed.
#   Lost connections are not enough if nothing was measured.
# - unmeasured: neither requests nor progress were measured for the workloads that the pass is about. If one of them
#   may have had an outage that the proxy did not count, only test requests are a measurement.
# - partly measured: only their callers were measured, and not all of those, or only on routes that may not use them;
#   or their counters or routes have a gap.


def _fault_qualifier(evidence: FaultEvidence, felt_by: Sequence[WorkloadEvidence]) -> Qualifier:
    if _excused(evidence) and _has_requests(evidence, {NO_WORKLOAD, *(each.name for each in evidence.workloads)}):
        return "lost requests"
    if not felt_by:
        return "not felt" if any(probe.requests for probe in evidence.probes) else "unmeasured"
    return _qualifier(evidence, [evidence.workloads[0], *felt_by])  # the first workload is the target


def _qualifier(evidence: FaultEvidence, workloads: Sequence[WorkloadEvidence]) -> Qualifier:
    if any(_lost_at_shutdown(evidence, workload) for workload in workloads):
        return "lost requests"

    names = {workload.name for workload in workloads}
    excused = _excused(evidence)
    is_excused = bool(excused and names & (excused | subjects(evidence)))
    if is_excused and _has_requests(evidence, _witnesses(evidence, names) | excused):
        return "lost requests"

    names = _witnesses(evidence, names)
    if evidence.criteria.cut_port and not cut_route(evidence):  # a sibling's requests show nothing about that pod
        return "unmeasured"
    if names & doubtful_workloads(evidence):
        return "unmeasured" if all(route.only_redirects for route in routes_of(evidence, names)) else ""
    return "" if names & measured_workloads(evidence) else "unmeasured"


def _has_requests(evidence: FaultEvidence, workloads: set[str]) -> bool:
    """Return True if any of these workloads was measured, or lost more than bare connections."""
    lossy = {service.workload for service in lossy_services(evidence)}
    lossy.update(route.workload for route in routes_of(evidence, workloads) if route.used_allowance or route.failures)
    return not workloads.isdisjoint(lossy | measured_workloads(evidence))


def counter_gaps(evidence: FaultEvidence, workloads: Iterable[str]) -> tuple[str, ...]:
    """Return the workloads whose counters would usually vouch for the pass of these, but have a gap."""
    return tuple(sorted(_witnesses(evidence, set(workloads)) & interrupted_workloads(evidence)))


def _witnesses(evidence: FaultEvidence, names: set[str]) -> set[str]:
    """Return the workloads whose measurements count for the pass of these."""
    return names | {NO_WORKLOAD, *with_role(evidence, "caller")} if names & subjects(evidence) else names


def _excused(evidence: FaultEvidence) -> set[str]:
    """Return the workloads whose requests failed within an allowance or a tolerance, or only unusually often."""
    excused = {probe.workload for probe in evidence.probes if probe.used_allowance}
    if needs_dependency(evidence):
        excused.add(evidence.workloads[0].name)
    return excused | {service.workload for service in lossy_services(evidence)}


def _unmeasured_callers(evidence: FaultEvidence, workloads: Sequence[WorkloadEvidence]) -> tuple[str, ...]:
    """Return the callers that were not measured, if the pass of these workloads rests only on the other callers."""
    providers = {workload.name for workload in workloads if workload.role != "caller"}
    if not providers or measured_workloads(evidence) & {NO_WORKLOAD, *providers}:
        return ()
    return unmeasured_callers(evidence)


def _lost_at_shutdown(evidence: FaultEvidence, workload: WorkloadEvidence) -> bool:
    """Return True if unusually many requests to the workload or its clients failed while one of its pods terminated."""
    routes = (*routes_of(evidence, {workload.name}), *client_routes(evidence))
    return any(failed_during(route, workload.shutdowns) for route in routes)


# 4. Each workload's result


def _workload_result(  # noqa: PLR0911, PLR0913 - an ordered list of cases
    evidence: FaultEvidence,
    workload: WorkloadEvidence,
    failures: Sequence[Failure],
    doubts: Sequence[Reason],
    *,
    has_felt: bool,
    is_suspected: bool,
) -> ResultKind:
    """Return one workload's result. The first case that applies decides."""
    if workload.name in _blamed(failures):
        return "failed"
    if failures and evidence.criteria.fails_together and workload.role != "caller":
        return _inherited_result(evidence, workload, failures)

    if any(pod.is_pinned for pod in workload.unschedulable):  # its volume or zone spread allows no other node
        return "not tested"
    if not (failures or doubts):
        return "passed" if has_felt else "not tested"

    # The fault was inconclusive, or another workload failed it.
    if workload.has_shrunk or is_suspected:  # a release or another run may have caused its harm
        return "inconclusive"
    if workload.role == "caller" and not has_felt:
        return "not tested"
    has_survived = workload.role == "affected" and has_felt and not workload.unschedulable
    if has_survived and _failed_only_to_recover(failures, doubts):
        return "passed"
    return "inconclusive"


def _failed_only_to_recover(failures: Sequence[Failure], doubts: Sequence[Reason]) -> bool:
    """Return True if only some recoveries were slow or missing. That cuts no fault short, so it tested the others."""
    codes = {failure.reason.code for failure in failures} | {doubt.code for doubt in doubts}
    if not failures:
        return codes == {Code.SCALED_IN}
    return codes <= {Code.NOT_RECOVERED, Code.UNSCHEDULABLE, Code.SCALED_IN}


def _inherited_result(evidence: FaultEvidence, workload: WorkloadEvidence, failures: Sequence[Failure]) -> ResultKind:
    """Return the result of an unharmed workload in the blast radius of a failed fault that declares no criteria."""
    failed = _blamed(failures)
    if failed <= with_role(evidence, "caller"):
        return "inconclusive"
    is_outage = failures[0].reason.code is Code.STEADY_STATE_BROKEN
    is_failure_of_others = failed & with_role(evidence, "affected") and not is_outage
    return "passed" if workload.role == "affected" and is_failure_of_others else "failed"


def _retests(
    evidence: FaultEvidence, workload: WorkloadEvidence, own: ResultKind, overall: ResultKind
) -> tuple[Retest, ...]:
    """Return what the fault did for each of a workload's open failures, given its ``own`` result."""
    if own == "failed":
        return ()
    # The caller of a stopped pod is "not tested" without requests, but its pods can still show that they survive.
    # The same holds for a target whose clients were not measured.
    has_held = own == "passed" or (overall == "passed" and (workload.role == "caller" or lacks_witness(evidence)))
    retests = list[Retest]()
    for retest in _judge_retests(evidence, workload):
        # A fault that was stopped may have reached the workload before any sign of that was recorded.
        if retest.state == "not reached" and evidence.ending != "as planned":
            retests.append(Retest(retest.fault, retest.run, "not passed", "the fault did not run as planned"))
        elif has_held or retest.state not in ("closed", "other pod"):
            retests.append(retest)
        else:
            retests.append(Retest(retest.fault, retest.run, "not passed", f"its result was {own}"))
    return tuple(retests)


def _judge_retests(evidence: FaultEvidence, workload: WorkloadEvidence) -> list[Retest]:
    failures = [failure for failure in evidence.retest.failures if failure.workload == workload.name]
    return [judge_retest(failure, evidence, workload, _who_showed_signs(evidence)) for failure in failures]


# Who felt the fault


def lacks_witness(evidence: FaultEvidence) -> bool:
    """Return True if a fault was meant to make a Service fail, and nothing measured what that did to its clients."""
    has_requests = any(probe.requests or probe.workload == NO_WORKLOAD for probe in evidence.probes)
    return evidence.needs_witness and not (has_requests or with_role(evidence, "caller") & measured_workloads(evidence))


def _who_felt(evidence: FaultEvidence) -> dict[str, Sign]:
    """Return each workload that showed a sign, or that the retest of its failure reached. A fix may hide every sign."""
    felt = _who_showed_signs(evidence)
    if evidence.ending != "as planned" or _find_harm(evidence):
        return felt
    for workload in evidence.workloads:
        is_retested = any(retest.state == "closed" for retest in _judge_retests(evidence, workload))
        if is_retested and "measured" not in evidence.criteria.signs_for(workload.role):
            felt.setdefault(workload.name, "retest")
    return felt


def _who_showed_signs(evidence: FaultEvidence) -> dict[str, Sign]:
    """Return each workload that shows a sign which counts for its role, with the first such sign."""
    felt = dict[str, Sign]()
    for workload in evidence.workloads:
        if workload.remaining:  # the pods that a partial drain left there may have served every request
            continue
        indirect_routes = [route for route in evidence.probes if route.is_indirect and route.recipient == workload.name]
        if indirect_routes and not any(_is_exposed(evidence, route) for route in indirect_routes):
            continue  # the workloads in between may have shielded it
        if signs := [sign for sign in evidence.criteria.signs_for(workload.role) if _shows(evidence, workload, sign)]:
            felt[workload.name] = signs[0]
    # Being measured counts for a caller only if another workload really felt the fault.
    return felt if any(sign != "measured" for sign in felt.values()) else {}


def _shows(evidence: FaultEvidence, workload: WorkloadEvidence, sign: Sign) -> bool:  # noqa: PLR0911 - a table
    """Return True if a workload shows a sign. The signs without a case are events of its pods, such as an eviction."""
    own_routes = [
        each for each in evidence.probes if each.requests and workload.name in (each.workload, each.recipient)
    ]
    match sign:
        case "effect":  # the fault acts on the workload itself, as when it stops a pod
            return workload.recovery != "not checked" and evidence.ending != "not as planned"
        case "measured":
            return workload.name in measured_workloads(evidence)
        case "dropped packets":
            was_dropped = evidence.packets is not None and workload.name in evidence.packets.callers
            return was_dropped and workload.name in measured_workloads(evidence)
        case "route":
            return any(is_disturbed(evidence, route) for route in own_routes)
        case "delayed connections":
            return any(_is_delayed_retest(evidence, route) for route in own_routes)
        case "caller's route":
            return any(_is_exposed(evidence, route) for route in caller_routes(evidence))
        case "probe":
            return any(_is_exposed(evidence, route) for route in probe_routes(evidence))
    return sign in workload.pod_signs


def _is_exposed(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    return is_disturbed(evidence, route) or _is_delayed_retest(evidence, route)


def _is_delayed_retest(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    """Return True if a route once failed this fault, and its connections were delayed. A fix may hide the delay."""
    delayed = {workload.name for workload in evidence.workloads if workload.connections_delayed}
    clients = {route.workload, *(route.path.via if route.path else ())}
    was_delayed = bool(delayed & clients if route.workload else delayed)
    return was_delayed and route.name in evidence.once_failed


# Helpers


def _is_expected(evidence: FaultEvidence, failure: Failure) -> bool:
    """Return True if a workload's requests failed during another run's outage of a whole service.

    That run judges their recovery, because this one may stop measuring before the service is back.
    """
    expected = {shared.name for shared in evidence.shared_failures if shared.is_expected}
    expected &= {workload.name for workload in evidence.workloads}  # a configured probe must hold even then
    return failure.is_of_requests and failure.seen_in in expected


def _shared(evidence: FaultEvidence) -> set[str]:
    return {failure.name for failure in evidence.shared_failures}


def _find_harm(evidence: FaultEvidence) -> list[Failure]:
    return [failure for find_failures in FAILURE_RULES for failure in find_failures(evidence)]


def _find_unexplained_harm(evidence: FaultEvidence) -> list[Failure]:
    """Return the harm that no known release explains."""
    return [failure for failure in _find_harm(evidence) if not _releases_before(evidence, failure)]


def _without_shared(evidence: FaultEvidence, harm: Iterable[Failure]) -> list[Failure]:
    """Return the failures that no other run may have caused."""
    return [failure for failure in harm if failure.seen_in not in _shared(evidence)]


def _failure_of(workload: str, reason: Reason, began: float | None) -> Failure:
    return Failure(reason, frozenset({workload}), workload, began)


def _blamed(failures: Iterable[Failure]) -> frozenset[str]:
    return frozenset[str]().union(*(failure.workloads for failure in failures))


def _describe_unschedulable(pods: Sequence[UnschedulablePod]) -> Reason:
    return Reason(Code.UNSCHEDULABLE, join_first(list(map(str, pods)), 3, "; "))


def _join(parts: Iterable[object]) -> str:
    return "; ".join(dict.fromkeys(str(part) for part in parts if part))
