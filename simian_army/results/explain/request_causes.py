"""Find out why a workload's requests failed, from how and when they did.

Each cause is an inference from timing, so it is named only if it explains nearly all failures, and no other cause does.
"""

from collections.abc import Sequence
from http import HTTPStatus

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import (
    FailedRequests,
    FaultEvidence,
    ProbeEvidence,
    Replacement,
    WorkloadEvidence,
)
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import UNKNOWN
from simian_army.results.base.phrases import duration_text
from simian_army.results.explain.delay_causes import delay_cause
from simian_army.results.verdict.real_work import failing_services
from simian_army.results.verdict.routes import NO_WORKLOAD, SHUTDOWN_MARGIN

NEARLY_ALL = 0.8
"""The share of the failed requests that a cause must explain. An outage often includes a few errors of another kind."""

WATCH_LAG = 0.5
"""The seconds by which kube-proxy may learn of a ready pod before we do."""

FIRST_REQUESTS_WITHIN = 10.0
"""The seconds in which a ready pod gets its first requests. Errors that begin later say nothing about its startup."""

RECONNECTS_WITHIN = 15.0
"""The seconds in which clients should find a new primary. The failover does not explain errors that last longer."""

OVERLOAD_LAG = 5.0
"""The seconds in which a backlog builds up or clears. Errors that end sooner may be those of a shutdown."""

LASTING = 10.0
"""The seconds after a recovery from which continuing errors are more than the end of the outage."""

SLOW_MS = 500
"""An error response counts as a hang if it took this much longer than usual, as when the caller's timeout expired."""

_CALLERS_OWN = (CauseCode.STALE_ADDRESS, CauseCode.DEPENDENCY_HANG)


class _Errors(Value):
    """One kind of failure on one route. ``providers`` are the workloads whose fault may have caused it."""

    requests: FailedRequests
    route: ProbeEvidence
    providers: Sequence[WorkloadEvidence]

    @property
    def is_direct(self) -> bool:
        """True if the requests went to the Service of the workload that had the fault, each on a new connection."""
        return any(provider.name == self.route.workload for provider in self.providers)

    @property
    def is_hang(self) -> bool:
        """True if the requests timed out, or got their error only after a long wait."""
        extra_ms = (self.requests.median_ms or 0) - (self.route.before_ms or 0)
        return self.requests.error == "timed out" or extra_ms >= SLOW_MS

    @property
    def is_rejection(self) -> bool:
        """True if the responses had a 4xx status."""
        return HTTPStatus.BAD_REQUEST <= self.requests.status < HTTPStatus.INTERNAL_SERVER_ERROR

    @property
    def shutdowns(self) -> list[tuple[float, float]]:
        """When the providers' stopped pods began and finished terminating."""
        return [shutdown for provider in self.providers for shutdown in provider.shutdowns]

    @property
    def seconds_after_recovery(self) -> float:
        """For how long the errors continued once the providers' lost pods had stopped and been replaced."""
        if not (self.shutdowns and self.replacements):
            return 0.0
        moments = [*(ended for _, ended in self.shutdowns), *(pod.ready_at for pod in self.replacements)]
        return self.requests.last - max(moments)

    @property
    def replacements(self) -> list[Replacement]:
        """The providers' new pods."""
        return [pod for provider in self.providers for pod in provider.replacements]


def request_cause(evidence: FaultEvidence, workload: WorkloadEvidence) -> FailureCause | None:
    """Return why a workload failed or lost requests, or what its requests showed. None if they show nothing."""
    routes = _failing_routes(evidence, workload)
    is_pressure = "pod evicted" in evidence.criteria.affected  # a hog slows down the whole node, and perhaps us too
    if not routes or is_pressure or any(route.onset == "before" for route in routes):
        return None

    providers = [workload]
    if workload.role == "caller":
        providers = [other for other in evidence.workloads if other.role != "caller"]
    errors = _errors_of(routes, providers)
    unknown = FailureCause(
        workload.name,
        CauseCode.UNKNOWN,
        text="",
        is_inferred=True,
        is_caller=workload.role == "caller",
        dependency="" if evidence.criteria.is_external else _dependency(workload, providers),
    )

    # The route of an indirect caller does not show which workload on its paths mishandled the fault.
    is_remote = any(route.is_indirect and route.recipient == workload.name for route in routes)
    if not evidence.criteria.delay_ms:
        cause = _cause_without_delay(evidence, unknown, errors)
        return None if is_remote and cause and cause.code in _CALLERS_OWN else cause

    route = errors[0].route
    is_client = unknown.is_caller or (evidence.criteria.is_external and workload.role == "affected")
    if not is_client or is_remote or route.onset != "during":
        return None
    return delay_cause(replace(unknown, is_caller=True), workload, route, evidence.criteria.delay_ms)


def describe_counted_errors(evidence: FaultEvidence, workload: WorkloadEvidence) -> str:
    """Return when the counters showed the errors that failed a workload, relative to the fault; empty if unknown."""
    services = [service for service in failing_services(evidence) if service.workload == workload.name]
    worst = max(services, key=lambda service: service.errors, default=None)
    if worst is None or (times := worst.error_times) is None:
        return ""

    providers = [each for each in evidence.workloads if each.role != "caller"]
    losses = [began for provider in providers for began, _ in provider.shutdowns]
    replacements = [pod.ready_at for provider in providers if provider.shutdowns for pod in provider.replacements]
    began = _relative(times.first - min(losses, default=times.injected), "the loss" if losses else "the injection")
    ended = _relative(times.last - max(replacements, default=times.recovered), "the recovery")
    if worst.outage:
        return f"The counters first showed errors {began}, and still did {ended}."
    return f"The counters first showed errors {began}, and last {ended}."


def _relative(seconds: float, moment: str) -> str:
    return f"{duration_text(max(1, round(abs(seconds))))} {'before' if seconds < 0 else 'after'} {moment}"


def _cause_without_delay(
    evidence: FaultEvidence, unknown: FailureCause, errors: Sequence[_Errors]
) -> FailureCause | None:
    # In a drain, any of the stopped workloads may be behind an error response.
    have_several_stopped = sum(bool(other.shutdowns) for other in evidence.workloads) > 1
    if have_several_stopped and unknown.is_caller:
        return _hang(unknown, errors)
    if failover := _failover(unknown, errors):  # it also involves a stopped pod and hangs, but says more
        return failover
    if have_several_stopped and not (errors[0].is_direct and errors[0].requests.error in ("refused", "cut")):
        return None

    target_routes = [probe for probe in evidence.probes if _is_route_of(probe, errors[0].providers)]
    if cause := _replacement_cause(unknown, errors, target_routes):
        return cause

    candidates = [_ready_too_early(unknown, errors), _hang(unknown, errors)]
    had_no_pod = any(provider.lowest_ready == 0 for provider in errors[0].providers)
    # A crashed pod has no chance to shut down, and no shutdown helps if the traffic has nowhere else to go.
    if evidence.criteria.allowance is None and not had_no_pod:
        candidates.append(_cut_at_shutdown(unknown, errors))
    causes = [cause for cause in candidates if cause]
    if had_no_pod and not causes:
        observed = f"No pod{_of_dependency(unknown)} was ready for a time, and requests {_describe(errors[0])}."
        return replace(unknown, text=f"{UNKNOWN} {observed}", is_inferred=False)
    return causes[0] if len(causes) == 1 else None


def _errors_of(routes: Sequence[ProbeEvidence], providers: Sequence[WorkloadEvidence]) -> list[_Errors]:
    """Return the routes' failures, with the most frequent first."""
    errors = [_Errors(requests, route, providers) for route in routes for requests in route.failures]
    return sorted(errors, key=lambda kind: -kind.requests.count)


def _is_route_of(probe: ProbeEvidence, providers: Sequence[WorkloadEvidence]) -> bool:
    """Return True if a route shows whether a provider served requests. Bare connections do not."""
    return probe.requests > 0 and any(probe.workload == provider.name for provider in providers)


def _failing_routes(evidence: FaultEvidence, workload: WorkloadEvidence) -> list[ProbeEvidence]:
    """Return the routes whose failures count against a workload. An outage outranks isolated errors."""
    names = {workload.name, NO_WORKLOAD} if workload.role == "target" else {workload.name}
    if outages := [probe for probe in evidence.probes if probe.state == "broken" and probe.workload in names]:
        return [probe for probe in outages if probe.failures]
    if workload.shutdowns:  # as in the verdict, the requests that its clients lost count against it too
        names |= {NO_WORKLOAD, *(other.name for other in evidence.workloads if other.role == "caller")}
    return [probe for probe in evidence.probes if probe.failures and probe.workload in names]


def _dependency(workload: WorkloadEvidence, providers: Sequence[WorkloadEvidence]) -> str:
    """Return the workload behind a caller's failure, if only one is possible and it is in the caller's namespace."""
    candidates = [provider.name for provider in providers if provider.role == "affected"] or [providers[0].name]
    if workload.role != "caller" or len(candidates) != 1:
        return ""
    is_same_tenant = candidates[0].partition("/")[0] == workload.name.partition("/")[0]
    return candidates[0] if is_same_tenant else ""


def _failover(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match errors that began before another pod took over the lost pod's role, and ended soon after."""
    takeovers = [change for provider in errors[0].providers for change in provider.role_changes if change.is_takeover]
    if not takeovers:
        return None
    takeover = max(takeovers, key=lambda change: change.at)
    matching = [
        kind
        for kind in errors
        if kind.requests.first <= takeover.at + SHUTDOWN_MARGIN
        and abs(kind.requests.last - takeover.at) <= RECONNECTS_WITHIN
        and not kind.route.is_still_failing
    ]
    if not _is_nearly_all(matching, errors):
        return None

    seconds = max(kind.requests.last for kind in matching) - min(kind.requests.first for kind in matching)
    text = f"For about {max(1, round(seconds))} s, requests probably waited for a failover{_of_dependency(unknown)}"
    pod = _visible(unknown, takeover.pod)
    if pod:
        role = f"{maybe_quoted(takeover.label)}={maybe_quoted(takeover.value)}"
        text += f": {pod.partition('/')[2]} took over (its label became {role})"
    return replace(unknown, code=CauseCode.FAILOVER, text=f"{text}.", pod=pod)


def _replacement_cause(
    unknown: FailureCause, errors: Sequence[_Errors], target_routes: Sequence[ProbeEvidence]
) -> FailureCause | None:
    """Match the causes that show in how the target's own route fared before and after its replacement turned ready."""
    target_errors = _errors_of(target_routes, errors[0].providers)
    if cause := _broken_replacement(unknown, target_errors):
        return cause
    if cause := _outlasting(unknown, errors, target_routes):
        return cause
    overload = _overload(unknown, target_errors)
    return overload and (_hang(unknown, errors) or overload)


def _overload(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match errors that lasted for as long as the workload was a pod short."""
    # A Service refuses connections if it selects none of the other pods, as with a database's primary.
    matching = [kind for kind in errors if kind.requests.error != "refused" and kind.shutdowns and kind.replacements]
    if not matching or not _is_nearly_all(matching, errors):
        return None

    kind = matching[0]
    lost = min(began for began, _ in kind.shutdowns)
    replaced = max(pod.ready_at for pod in kind.replacements)
    first = min(each.requests.first for each in matching)
    last = max(each.requests.last for each in matching)
    begins_with_loss = -SHUTDOWN_MARGIN <= first - lost <= OVERLOAD_LAG
    ends_with_replacement = -SHUTDOWN_MARGIN <= last - replaced <= OVERLOAD_LAG and not kind.route.is_still_failing
    is_continuous = kind.route.failing_seconds >= (last - first) / 2
    had_other_pods = all(provider.lowest_ready for provider in kind.providers if provider.shutdowns)
    is_long = min(last, replaced) - lost >= OVERLOAD_LAG
    if not (begins_with_loss and ends_with_replacement and is_continuous and had_other_pods and is_long):
        return None

    text = (
        f"The remaining pods{_of_dependency(unknown)} were probably overloaded: requests {_describe(kind)} "
        f"for {duration_text(last - first)}, until the replacement was ready."
    )
    return replace(unknown, code=CauseCode.OVERLOAD, text=text)


def _broken_replacement(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match errors that began just after a replacement turned ready, and outlasted the measurement."""
    matching = [kind for kind in errors if _began_with_replacement(kind) and kind.route.is_still_failing]
    replacement = _started_by(matching[0]) if matching else None
    if replacement is None or not _is_nearly_all(matching, errors):
        return None
    seconds = matching[0].requests.last - replacement.ready_at
    if seconds < LASTING:  # a halt ended the measurement before the errors showed anything
        return None

    pod = _visible(unknown, replacement.pod)
    text = (
        f"{_replacement_subject(unknown, pod)} is probably either broken or slow to warm up: requests "
        f"{_describe(matching[0])} from when it turned ready, and still failed {duration_text(seconds)} later."
    )
    return replace(unknown, code=CauseCode.BROKEN_REPLACEMENT, text=text, pod=pod)


def _outlasting(
    unknown: FailureCause, errors: Sequence[_Errors], target_routes: Sequence[ProbeEvidence]
) -> FailureCause | None:
    """Match a caller's errors that began with the loss of a pod, and continued long after the recovery."""
    latest = max(errors, key=lambda kind: kind.requests.last)
    earliest = min(errors, key=lambda kind: kind.requests.first)
    is_lasting = latest.seconds_after_recovery >= LASTING and latest.route.failing_seconds >= LASTING
    if not (unknown.is_caller and is_lasting and _began_with_fault(earliest)):
        return None

    seconds = duration_text(latest.seconds_after_recovery)
    observed = f"requests {_describe(latest)} for {seconds} after {_dependency_name(unknown)} had recovered"
    if not target_routes:
        unmeasured = "The dependency got no test requests, so check that it still has its endpoints and its data."
        return replace(unknown, text=f"{UNKNOWN} Its {observed}. {unmeasured}", is_inferred=False)
    target_errors = _errors_of(target_routes, latest.providers)
    if any(kind.seconds_after_recovery > SHUTDOWN_MARGIN for kind in target_errors):
        return None
    if latest.is_rejection:  # a server answered, so its address was right
        lost_data = "Check that the dependency still has its data, such as sessions or tokens."
        return replace(unknown, text=f"{UNKNOWN} Its {observed}. {lost_data}", is_inferred=False)
    text = f"It probably kept the lost pod's address: its {observed}, while direct requests succeeded."
    return replace(unknown, code=CauseCode.STALE_ADDRESS, text=text)


def _cut_at_shutdown(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match errors that came and went with a pod's termination."""
    matching = [kind for kind in errors if _is_within_shutdown(kind)]
    # Connections to a deleted pod's address time out, but timeouts alone also fit an overload of the remaining pods.
    signs = [kind for kind in matching if not kind.is_hang]
    if not signs or not _is_nearly_all(matching, errors):
        return None

    text = (
        f"Requests {_describe(signs[0])} as a pod{_of_dependency(unknown)} stopped. "
        "The pod probably stopped serving while it still had traffic."
    )
    return replace(unknown, code=CauseCode.CUT_AT_SHUTDOWN, text=text)


def _is_within_shutdown(errors: _Errors) -> bool:
    if not errors.shutdowns or errors.route.is_still_failing:
        return False
    first = errors.requests.first
    last = errors.requests.last
    # A pod may terminate for 30 s, so errors in that time can also be those of its replacement.
    if _started_by(errors) and not _began_with_shutdown(errors):
        return False
    if any(first < pod.ready_at < last - SHUTDOWN_MARGIN for pod in errors.replacements):
        return False
    return all(
        any(began - SHUTDOWN_MARGIN <= at <= ended + SHUTDOWN_MARGIN for began, ended in errors.shutdowns)
        for at in (first, last)
    )


def _began_with_shutdown(errors: _Errors) -> bool:
    """Return True if the errors began at about the time when a pod started or finished terminating."""
    moments = [at for shutdown in errors.shutdowns for at in shutdown]
    return any(abs(errors.requests.first - at) <= SHUTDOWN_MARGIN for at in moments)


def _ready_too_early(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match errors that began just after a replacement turned ready, and ended once it had warmed up."""
    matching = [kind for kind in errors if _began_with_replacement(kind) and not kind.route.is_still_failing]
    replacement = _started_by(matching[0]) if matching else None
    if replacement is None or not _is_nearly_all(matching, errors):
        return None

    pod = _visible(unknown, replacement.pod)
    text = (
        f"{_replacement_subject(unknown, pod)} was probably ready too early: "
        f"requests {_describe(matching[0])} right after it turned ready."
    )
    return replace(unknown, code=CauseCode.READY_TOO_EARLY, text=text, pod=pod)


def _began_with_replacement(errors: _Errors) -> bool:
    # A container that started with the fault's bad setting would fail however sound it is.
    if any("new container" in provider.pod_signs for provider in errors.providers):
        return False
    # A client that never reconnects also keeps failing after the old pod has gone.
    may_be_stale = not errors.is_direct and _began_with_shutdown(errors)
    return _started_by(errors) is not None and errors.requests.error != "cut" and not may_be_stale


def _started_by(errors: _Errors) -> Replacement | None:
    """Return the replacement that turned ready just before the errors began, if any."""
    first = errors.requests.first
    recent = [pod for pod in errors.replacements if -WATCH_LAG <= first - pod.ready_at <= FIRST_REQUESTS_WITHIN]
    return max(recent, key=lambda pod: pod.ready_at, default=None)


def _hang(unknown: FailureCause, errors: Sequence[_Errors]) -> FailureCause | None:
    """Match a caller's timeouts and slow errors that began while its dependency had the fault."""
    matching = [kind for kind in errors if kind.is_hang and _began_with_fault(kind)]
    matching = [kind for kind in matching if kind.seconds_after_recovery < LASTING]
    if not unknown.is_caller or not _is_nearly_all(matching, errors):
        return None
    how = "timed out" if matching[0].requests.error == "timed out" else f"were slow and {_describe(matching[0])}"
    text = f"It probably hung on {_dependency_name(unknown)}: its requests {how} during the fault."
    return replace(unknown, code=CauseCode.DEPENDENCY_HANG, text=text)


def _began_with_fault(errors: _Errors) -> bool:
    if errors.shutdowns:
        return errors.requests.first <= max(ended for _, ended in errors.shutdowns) + SHUTDOWN_MARGIN
    return errors.route.onset == "during"


def _is_nearly_all(matching: Sequence[_Errors], errors: Sequence[_Errors]) -> bool:
    return sum(kind.requests.count for kind in matching) >= NEARLY_ALL * sum(kind.requests.count for kind in errors)


def _describe(errors: _Errors) -> str:
    words = {
        "refused": "were refused",
        "cut": "were cut off",
        "timed out": "timed out",
        "error status": f"got status {errors.requests.status}",
    }
    return words.get(errors.requests.error, "failed")


def _visible(cause: FailureCause, pod: str) -> str:
    """Return a pod's name, unless it belongs to a dependency that the caller's owner may not know of."""
    return pod if cause.dependency or not cause.is_caller else ""


def _replacement_subject(cause: FailureCause, pod: str) -> str:
    name = f", {pod.partition('/')[2]}," if pod else ""
    return f"The replacement pod{_of_dependency(cause)}{name}"


def _of_dependency(cause: FailureCause) -> str:
    return f" of {_dependency_name(cause)}" if cause.is_caller else ""


def _dependency_name(cause: FailureCause) -> str:
    return f"its dependency {cause.dependency.rpartition('/')[2]}" if cause.dependency else "a dependency"
