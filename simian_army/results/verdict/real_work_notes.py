"""Describe what the counters showed, and which of the owners' annotations applied."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.evidence.real_work import CUSTOM, ProgressGap, RequestGap, UserRequests, WorkerProgress
from simian_army.core.util.text import counted
from simian_army.results.base.phrases import duration_text, name_list
from simian_army.results.verdict.real_work import (
    INTERRUPTIONS,
    covered_services,
    failing_services,
    inconclusive_services,
    lossy_services,
    measured_services,
    measured_workloads,
    without_duplicates,
)

_GAPS: Mapping[RequestGap | ProgressGap, str] = {
    "prometheus down": "Prometheus could not be queried",
    "no series": "Prometheus has no matching series",
    "earlier fault": "their errors may belong to an earlier fault, which ended after the last scrape before this one",
    "no baseline": "too little earlier traffic without a fault is available for comparison",
    "missing scrape": "a scrape is missing",
    "little traffic": "there was too little traffic, or too many usual errors, to rule out an outage",
    "vanished traffic": "the traffic vanished during the fault, so requests may have waited or been rejected",
    "no ready pod": "for a time no pod was ready, and the requests in that time may not have been counted",
    "idle": "no pod was working steadily before the fault",
    "no survivor": "no pod survived the fault",
}

_BALANCER_GAPS: Mapping[RequestGap, str] = {
    "prometheus down": "the load balancer or its metrics could not be read; `simian check` tests the permissions",
    "no series": "the load balancer counted none in the hour before the fault",
    "earlier fault": "their errors may belong to an earlier fault, which ended in the same minute",
    "missing scrape": "CloudWatch had not published all of their minutes",
}

SEVERAL_CLUSTERS = "Prometheus has series from several clusters; select this one with `counters.matchers`"

NO_INGRESSES = "requests that are counted by Ingress may be missing; grant permission to list ingresses"


def describe_real_work(faults: Sequence[FaultEvidence]) -> Iterator[str]:
    """Yield sentences about the real requests and the workers' progress, with any errors first."""
    unusual = _unusual_counts(faults)
    yield from describe_errors(unusual)
    if unended := [service.workload for service in unusual if service.outage == "not seen to end"]:
        yield f"The errors were not seen to end, so {name_list(unended)} may still be failing."
    if any(map(covered_services, faults)):
        yield "That is within the time allowed, but counters cannot show how long the outage lasted."

    harmed = {service.workload for service in unusual}
    measured = _worst_counts([each for fault in faults for each in measured_services(fault)])
    if healthy := [service for service in measured if service.workload not in harmed]:
        yield f"{describe_counts(healthy)}."

    yield from dict.fromkeys(text for fault in faults for text in _describe_progress(fault))


def describe_request_gaps(faults: Sequence[FaultEvidence]) -> Iterator[str]:
    """Yield why the real requests of workloads without unusual errors prove nothing."""
    harmed = {service.workload for service in _unusual_counts(faults)}
    by_reason = defaultdict[str, list[UserRequests]](list)
    for fault in faults:
        for service in _unproven_services(fault):
            if service.workload not in harmed:
                by_reason[_describe_request_gap(service)].append(service)
    for reason, services in by_reason.items():
        names = name_list(service.workload for service in services)
        if reason == "taken down":
            yield f"The fault is meant to disrupt {names}, so real requests count only at the callers."
        else:
            yield f"The real requests to {names}{_attribution(services, end=',')} prove nothing: {reason}."
    if any(service.lacks_ingresses for fault in faults for service in fault.user_requests):
        yield f"The Ingresses could not be listed, so {NO_INGRESSES}."


def describe_errors(services: Sequence[UserRequests]) -> Iterator[str]:
    """Yield the counts and the usual range of errors for each workload of these Services."""
    for workload in dict.fromkeys(service.workload for service in services):
        yield f"{describe_counts([service for service in services if service.workload == workload])}."


def describe_counts(services: Sequence[UserRequests]) -> str:
    """Return how many of these Services' requests failed, how many usually do, and which sources counted them."""
    distinct = without_duplicates(services)
    errors = sum(service.errors for service in distinct)
    requests = sum(service.requests for service in distinct)
    amount = f"{errors:,}" if errors else "None"
    text = f"{amount} of {requests:,} real requests to {name_list(service.workload for service in services)} failed"
    if errors and all(service.gap != "no baseline" for service in distinct):
        fewest = sum(service.usual_errors[0] for service in distinct)
        most = sum(service.usual_errors[1] for service in distinct)
        usual = f"{fewest:,} to {most:,}" if fewest < most else f"{most:,}" if most else "none"
        text += f" (usually {usual})"
    return text + _attribution(services)


def describe_doubt(service: UserRequests) -> str:
    """Return why a Service's unusual errors neither pass nor fail a run."""
    name = name_list([service.workload])
    if service.was_failing:
        return f"real requests to {name} were already failing before the fault"
    if service.gap == "no baseline":
        return f"{describe_counts([service])}, and too few earlier scrapes show whether that is usual"
    if service.later_errors:
        return f"real requests to {name} failed after a later fault had begun, which may have been the cause"
    if service.outage and not service.is_recurring:
        return f"the measuring ended before real requests to {name} were seen to succeed again"
    if service.gap == "missing scrape" and not service.is_recurring:
        return f"real requests to {name} failed, and a missing scrape hides for how long"
    return f"real requests to {name} failed, but similar clumps of errors also occurred before the fault"


def describe_wait(services: Sequence[UserRequests]) -> str:
    """Return why a run still reads these Services' counters, and what they have shown so far."""
    counts = describe_counts([service for service in services if service.seconds])
    reason = "Hung requests are counted only at the proxy's timeout"
    if any(service.outage for service in services):
        reason = "The errors have not been seen to end"
    return f"{reason}. So far, {counts[0].lower()}{counts[1:]}."


def annotation_notes(evidence: FaultEvidence) -> Iterator[str]:
    """Yield the timeouts and tolerances that applied because of the owners' annotations."""
    timeouts = {probe.workload: probe.timeout for probe in evidence.probes if probe.timeout is not None}
    tolerances = {each.workload: each.tolerance for each in evidence.user_requests if each.tolerance is not None}
    tolerances |= {probe.workload: probe.tolerance for probe in evidence.probes if probe.tolerance is not None}
    for workload in timeouts | tolerances:
        values = {"timeout": timeouts.get(workload), "tolerance": tolerances.get(workload)}
        applied = [f"{name} of {duration_text(value)}" for name, value in values.items() if value is not None]
        yield f"{name_list([workload])} was judged with its own {' and '.join(applied)}."


def _attribution(services: Sequence[UserRequests], end: str = "") -> str:
    """Return a clause that names the sources; empty for a load balancer, or for the configuration's own selectors."""
    names = [service.source for service in services if service.source and not service.source.startswith(CUSTOM)]
    return f", as counted by {name_list(names)}{end}" if names else ""


def _describe_gap(counter: UserRequests | WorkerProgress) -> str:
    return SEVERAL_CLUSTERS if counter.spans_clusters else _GAPS.get(counter.gap, counter.gap)


def _describe_request_gap(service: UserRequests) -> str:
    if service.is_from_balancer:
        return _describe_balancer_gap(service)
    if service.counted_by == "server" and service.seconds:
        return "only the server counted them, and it cannot see refused connections"
    if service.misses_outages and service.seconds:
        return "those counters can miss refused connections, or a Service without endpoints"
    if service.is_ambiguous and not service.gap:
        return "many have gRPC status 2 (UNKNOWN), which Traefik records for both successes and errors"
    return _describe_gap(service)


def _describe_balancer_gap(service: UserRequests) -> str:
    if service.shared_errors:
        return f"the load balancer counted {service.shared_errors:,} errors that may be another workload's"
    if service.has_other_members:
        return "the target group also has other members"
    return _BALANCER_GAPS.get(service.gap) or _describe_gap(service)


def _unusual_counts(faults: Sequence[FaultEvidence]) -> list[UserRequests]:
    # Faults that overlap count the same requests, so each Service is described by the fault with the most errors.
    unusual = list[UserRequests]()
    for fault in faults:
        unusual += [*failing_services(fault), *inconclusive_services(fault), *lossy_services(fault)]
        unusual += [each for each in fault.user_requests if each.gap == "no baseline" and each.errors]
    return _worst_counts(unusual)


def _worst_counts(services: Sequence[UserRequests]) -> list[UserRequests]:
    by_errors = sorted(services, key=lambda service: service.errors)
    return list({(each.workload, each.service, each.source): each for each in by_errors}.values())


def _unproven_services(fault: FaultEvidence) -> Iterator[UserRequests]:
    """Yield the Services whose counters prove nothing, if a reader needs to know that."""
    measured = measured_workloads(fault)
    # An internal Service never has a series in an ingress controller, so that is news only if there is no other.
    has_series = any(service.gap not in ("no series", "taken down") for service in fault.user_requests)
    has_other_evidence = bool(measured) or has_series
    could_pass = {each.workload for each in fault.user_requests if each.seconds and not each.can_only_fail}
    for service in fault.user_requests:
        if service.can_only_fail and service.workload in measured | could_pass and not service.spans_clusters:
            continue
        if service.gap == "no series" and has_other_evidence and not service.spans_clusters:
            continue
        is_relevant = service.workload not in measured or service.gap in INTERRUPTIONS or service.spans_clusters
        if is_relevant and not service.is_conclusive:
            yield service


def _describe_progress(fault: FaultEvidence) -> Iterator[str]:
    """Describe the workers that did not stall. A stall is the cause of a failure, and is described there."""
    for worker in fault.progress:
        name = name_list([worker.workload])
        if worker.gap:
            yield f"The progress of {name} was not measured: {_describe_gap(worker)}."
        elif not worker.stalled:
            yield f"{name} kept working: {worker.metric} rose again on {counted(worker.busy, 'pod')}."
