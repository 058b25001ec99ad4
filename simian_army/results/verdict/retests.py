"""Decide whether a fault closes an earlier failure. These pure functions are the only rule for that.

A retest closes a failure if the same fault, at least as harsh (``describe_shortfall``), reached the same workload in
the same role, and whatever failed then was measured and held (``judge_retest``).
"""

from collections.abc import Container, Mapping
from contextlib import suppress
from datetime import timedelta
from typing import Any

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, WorkloadEvidence
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.evidence.retests import EarlierFailure, Retest
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault
from simian_army.core.model.measure_options import REQUEST_TIMEOUT
from simian_army.core.model.params import Order, declared_params, show
from simian_army.core.util.text import counted, span
from simian_army.core.util.values import Value
from simian_army.results.verdict.real_work import clumped_services, covered_services, lossy_services, retested_names


class FaultExperiment(Value):
    """How harsh a fault is. ``targets`` is the number of faults that its run aims at the workload, such as evictions.

    ``harsher`` has the order of each parameter. ``printable`` names those whose values messages may show even if they
    are text, which could otherwise be a secret.
    """

    params: Mapping[str, Any]
    harsher: Mapping[str, Order]
    printable: frozenset[str]
    hold: timedelta
    targets: int
    restarts_callers: bool

    @classmethod
    def of(cls, fault: Fault, options: FaultOptions, targets: int) -> FaultExperiment:
        """Return the experiment of a prepared fault."""
        declared = declared_params(options.params)
        params = dict(fault.params)
        for name, param in declared.items():
            with suppress(ValueError):  # an earlier version may have accepted other values
                params[name] = param.read(params.get(name))
        applied = options.applied_params(fault) if options.applied_params else {}
        harsher = {name: param.harsher for name, param in declared.items()}
        printable = frozenset(applied).union(name for name, param in declared.items() if param.choices or param.harsher)
        return cls({**params, **applied}, harsher, printable, fault.hold, targets, bool(fault.restart_limit))


def describe_shortfall(retest: FaultExperiment, failed: FaultExperiment) -> str:
    """Return how a retest is milder than a failed experiment of its kind, or differs from it; empty if it does not."""
    shortfalls = list[str]()
    for name in sorted({*retest.params, *failed.params}):
        value = retest.params.get(name)
        failed_value = failed.params.get(name)
        if _is_as_harsh(value, failed_value, retest.harsher.get(name, "")):
            continue
        if name in retest.printable:
            shortfalls.append(f"`{name}` was {_show(value)} instead of {_show(failed_value)}")
        else:
            shortfalls.append(f"`{name}` had another value")
    if retest.hold < failed.hold:
        shortfalls.append(f"`hold` was {span(retest.hold)} instead of {span(failed.hold)}")
    if retest.targets < failed.targets:
        shortfalls.append(f"the run had {counted(retest.targets, 'target')} instead of {failed.targets}")
    if failed.restarts_callers and not retest.restarts_callers:
        shortfalls.append("`restart_callers` was off")
    return ", and ".join(shortfalls)


def judge_retest(  # noqa: C901, PLR0911 - an ordered list of cases
    failure: EarlierFailure, evidence: FaultEvidence, workload: WorkloadEvidence, felt_by: Container[str]
) -> Retest:
    """Return whether a fault closes a workload's failure, provided that the workload passes.

    ``felt_by`` has the workloads that showed a sign of the fault.
    """
    about = failure.fault, failure.run
    if failure.shortfall:
        return Retest(*about, "other experiment", failure.shortfall)
    if route := _find_unmeasured_route(failure, evidence):
        return Retest(*about, "not measured", f"{route} failed then, and was not measured", route)
    if hidden := _find_route_with_gap(failure, evidence):
        reason = f"{hidden.name} failed then, and now returned {hidden.deflected[0].status}, which may hide an outage"
        return Retest(*about, "not measured", reason, hidden.name)
    if probe := _find_laxer_probe(failure, evidence):
        return Retest(
            *about, "other experiment", f"{probe} had laxer limits than when it failed, or another check", probe
        )
    if counter := _find_lossy_counter(failure, evidence):
        return Retest(*about, "not passed", f"the {counter} still showed unusual errors")
    if container := _find_repeated_crash(failure, workload):
        return Retest(*about, "not passed", f"container {container} crashed then, and exited again")
    if gap := _describe_gap(failure, evidence, workload):
        return Retest(*about, "not measured", gap)
    if workload.name not in felt_by and (miss := _describe_miss(failure, evidence, workload, felt_by)):
        return Retest(*about, "not reached", miss)
    if members := tuple(sorted(set(failure.members).difference(evidence.lost_members(workload)))):
        return Retest(*about, "other pod", f"the loss of {' and '.join(members)} was not tested", members=members)
    return Retest(*about, "closed", _describe_raised(failure, evidence))


def _is_as_harsh(value: object, failed: object, harsher: Order) -> bool:
    if isinstance(value, str) and isinstance(failed, str) and value.endswith("%") and failed.endswith("%"):
        with suppress(ValueError):
            return _is_as_harsh(float(value[:-1]), float(failed[:-1]), harsher)
    if harsher and isinstance(value, int | float) and isinstance(failed, int | float):
        return value >= failed if harsher == "higher" else value <= failed
    return value == failed


def _show(value: object) -> str:
    return "unset" if value is None else show(value)


def _find_unmeasured_route(failure: EarlierFailure, evidence: FaultEvidence) -> str:
    """Return a failed route, probe or counter that was not measured again. Bare connections do not replace requests."""
    measured = {probe.name for probe in evidence.probes if probe.state != "inconclusive"}
    requested = {probe.name for probe in evidence.probes if probe.requests} & measured
    missing = [*sorted(set(failure.routes) - requested), *sorted(set(failure.probes) - measured)]
    counters: list[UserRequests | WorkerProgress] = [*evidence.user_requests, *evidence.progress]
    complete = {name for counter in counters if not counter.gap for name in retested_names(counter)}
    missing += sorted(set(failure.counters) - complete)
    return missing[0] if missing else ""


def _find_route_with_gap(failure: EarlierFailure, evidence: FaultEvidence) -> ProbeEvidence | None:
    failed = {*failure.routes, *failure.probes}
    return next((probe for probe in evidence.probes if probe.has_gap and probe.name in failed), None)


def _find_laxer_probe(failure: EarlierFailure, evidence: FaultEvidence) -> str:
    """Return a configured probe that failed then, and was not measured with limits that are at least as strict."""
    for failed in failure.limits:
        namesakes = [probe for probe in evidence.probes if probe.name == failed.probe and probe.state != "inconclusive"]
        if not any(probe.limits and probe.limits.is_as_strict(failed.limits) for probe in namesakes):
            return failed.probe
    return ""


def owner_limits(evidence: FaultEvidence, workload: str) -> tuple[float | None, float | None]:
    """Return the timeout and the tolerance that applied to a workload because of its annotations."""
    routes = [probe for probe in evidence.probes if probe.workload == workload]
    services = [service for service in evidence.user_requests if service.workload == workload]
    timeouts = [route.timeout for route in routes if route.timeout]
    tolerances = [*(route.tolerance or 0 for route in routes), *(service.tolerance or 0 for service in services)]
    return max(timeouts, default=None), max(tolerances, default=0) or None


def _describe_raised(failure: EarlierFailure, evidence: FaultEvidence) -> str:
    """Describe how the owner has relaxed the limits of a workload whose requests failed."""
    if not (failure.routes or failure.counters):
        return ""
    timeout, tolerance = owner_limits(evidence, failure.workload)
    changes = {
        "timeout": (failure.timeout or REQUEST_TIMEOUT, timeout or REQUEST_TIMEOUT),
        "tolerance": (failure.tolerance or 0, tolerance or 0),
    }
    raised = [f"its {name} was raised to {new:g} s" for name, (old, new) in changes.items() if new > old]
    return ", and ".join(raised)


def _find_lossy_counter(failure: EarlierFailure, evidence: FaultEvidence) -> str:
    """Return a counter that failed then, and now has unusual or clumped errors beyond an allowance or a tolerance."""
    uncovered = [each for each in lossy_services(evidence) if each not in covered_services(evidence)]
    lossy = [name for each in (*uncovered, *clumped_services(evidence)) for name in sorted(retested_names(each))]
    return next((name for name in lossy if name in failure.counters and name in failure.strict_counters), "")


def _find_repeated_crash(failure: EarlierFailure, workload: WorkloadEvidence) -> str:
    """Return a container that crashed then, and has an excused exit now. Exit code 0 repeats only exit code 0."""
    for crash in failure.crashes:
        exits = [each for each in workload.excused_exits if each.container == crash.container]
        if any(crash.is_clean or not each.is_clean for each in exits):
            return crash.container
    return ""


def _describe_gap(failure: EarlierFailure, evidence: FaultEvidence, workload: WorkloadEvidence) -> str:
    """Return what else failed then, and was not observed again."""
    if failure.had_unnamed_probe and not evidence.probes:
        return "the steady state was violated then, and was not measured"
    if failure.had_pod_failure and workload.name not in evidence.retest.watched:
        return "its pods failed then, and were not watched"
    if failure.was_late and workload.recovery == "not checked":
        return "it recovered too slowly then, and its recovery was not checked"
    return ""


def _describe_miss(
    failure: EarlierFailure, evidence: FaultEvidence, workload: WorkloadEvidence, felt_by: Container[str]
) -> str:
    """Return why the fault did not reach a workload that showed no sign of it. A good fix may hide every sign."""
    signs = evidence.criteria.signs_for(workload.role)
    if "measured" in signs and any(other.name in felt_by for other in evidence.workloads):
        return ""  # a caller meets the fault through its dependency
    if workload.remaining or {"route", "probe"}.isdisjoint(signs):
        return "the fault did not reach the workload"
    if evidence.retest.can_be_bypassed:
        paths = [route.path for route in evidence.probes if route.path and route.workload == workload.name]
        clients = {workload.name, *(name for path in paths for name in path.via)}
        delayed = {each.name for each in evidence.workloads if each.connections_delayed}
        if not (delayed if "caller's route" in signs and "route" not in signs else delayed & clients):
            return "the callers' connections may have bypassed the fault"
    if missing := [sign for sign in failure.triggers if sign not in workload.pod_signs]:
        event = "a container started" if "new container" in missing else "a pod was replaced"
        return f"{event} during the failed run, so delete one of the workload's pods during the retest"
    return ""
