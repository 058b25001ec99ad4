"""Compare the requests to a route during a fault with those before and after it."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from math import ceil

from simian_army.core.evidence.fault_evidence import Deflected, FailedRequests, ProbeEvidence, RequestError
from simian_army.core.model.proxy_faults import RESTART_ADVICE, RESTARTED_ADVICE, CallerExposure, Errors
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.measuring.outages import WINDOW
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT
from simian_army.measuring.request_stream import RequestStream
from simian_army.measuring.slow_requests import summarise_times
from simian_army.measuring.timeline import FaultTimeline
from simian_army.measuring.usual_errors import chance_of_split
from simian_army.results.base.measurements import Stage
from simian_army.results.base.sent_requests import RequestTotals, SentRequest, percentiles

ENOUGH = 0.75
"""The fraction of the share that ``toxicity`` implies which must be affected.

It is below 1 because the delay takes a moment to reach the proxy pods, and because toxiproxy picks connections at
random. A pool that happens to grow during the fault slows down about a quarter of its requests.
"""

NEARLY_ALL = 0.9
"""This share is enough if most of the baseline was fast. One stall can slow down a third of a short baseline."""

FEWEST_AFFECTED = 3
"""The fewest slow or failed requests that show exposure. On a busy node, one or two are slow by chance."""

CLEAR_RISE = 0.5
"""If the share of affected requests rose by this much, it needs no test for significance."""

SIGNIFICANCE = 0.01
"""A smaller rise counts only if chance would cause it at most this often."""

MAX_FAILED_SECONDS = 200
"""The most seconds with failed requests that an outcome stores for one route."""


def judge_exposure(name: str, requests: Sequence[SentRequest], fault: FaultTimeline) -> CallerExposure:
    """Summarise the requests to one route, and decide whether enough of them were slow or failed during the delay."""
    baseline, during = fault.split(requests)
    errors_before = _count_failed(request for request in requests if fault.is_before(request.at))
    errors_during = _count_failed(during)
    errors_after = _count_failed(requests) - errors_before - errors_during
    return CallerExposure(
        name,
        exposed=_is_affected(baseline, _after_lead_in(during, fault), _after(requests, fault), fault),
        measured=True,
        requests=len(during),
        before_ms=_median(baseline),
        during_ms=_median(during),
        errors=Errors(errors_before, errors_during, errors_after),
    )


def with_requests(probe: ProbeEvidence, stream: RequestStream, fault: FaultTimeline | None) -> ProbeEvidence:
    """Return a probe's evidence with what its requests showed."""
    totals = stream.totals()
    probe = replace(probe, workload=totals.group, only_connects=totals.unit == "connections")
    limits = stream.source.limits
    probe = replace(probe, timeout=limits.timeout, tolerance=limits.tolerance, is_cut_off=stream.source.is_cut_off)
    history = list(stream.history)
    own = [request for request in history if request.pace != "baseline" and (not fault or fault.includes(request))]
    probe = with_failures(probe, own, fault)
    probe = _with_deflections(probe, history, list(stream.throttled), fault)
    if not totals.is_evidence:
        connections = len(own) if probe.only_connects else 0
        return replace(probe, connections=connections, other_protocol=stream.source.other_protocol)
    # Response times are compared with those before the first step, so only the other steps' failures are left out.
    requests = [request for request in history if not (request.has_failed and fault) or fault.includes(request)]
    probe = compare_requests(replace(probe, requests=len(own)), requests, fault)
    if fault is None or not probe.failures:
        return probe
    return replace(probe, delay_times=summarise_times(requests, list(stream.source.late), fault, probe.before_ms or 0))


def with_failures(probe: ProbeEvidence, requests: Sequence[SentRequest], fault: FaultTimeline | None) -> ProbeEvidence:
    """Return a probe's evidence with how and when these requests failed."""
    failed = sorted((request for request in requests if request.has_failed), key=lambda request: request.at)
    if not failed:
        return probe

    by_error = defaultdict[tuple[RequestError, int], list[SentRequest]](list)
    for request in failed:
        by_error[request.error, request.status].append(request)
    failures = [
        FailedRequests(error, len(alike), alike[0].at, alike[-1].at, status, _median(alike))
        for (error, status), alike in by_error.items()
    ]
    return replace(
        probe,
        failures=tuple(sorted(failures, key=lambda failure: -failure.count)),
        onset=_onset(failed[0].at, fault) if fault else "",
    )


def compare_requests(
    probe: ProbeEvidence, requests: Sequence[SentRequest], fault: FaultTimeline | None
) -> ProbeEvidence:
    """Return a probe's evidence with the times of its failures, and its response times around a fault."""
    failed_at = sorted({int(request.at) for request in requests if request.has_failed})
    probe = replace(probe, failed_at=tuple(failed_at[-MAX_FAILED_SECONDS:]))
    if fault is None:
        return probe

    baseline, during = fault.split(requests)
    noticed = _after_lead_in(during, fault)
    after = _after(requests, fault)
    usual_times = sorted(request.took for request in baseline if request.took is not None)
    limit_ms = 1000 * DEFAULT_TIMEOUT
    is_usually_fast = max(usual_times, default=limit_ms) < limit_ms / 2
    waits = [request for request in during if not request.has_failed and (request.took or 0) > limit_ms]
    return replace(
        probe,
        long_waits=len(waits) if is_usually_fast else 0,
        shows_delay=_is_affected(baseline, noticed, after, fault),
        before_ms=_median(baseline),
        before_p90_ms=usual_times[ceil(len(usual_times) * 0.9) - 1] if usual_times else None,
        during_ms=_median(noticed) if len(noticed) >= FEWEST_AFFECTED else None,
        after_ms=_median(after),
    )


def totals_for_delay(stream: RequestStream, fault: FaultTimeline) -> RequestTotals:
    """Return a stream's totals with the same response times as its caller's line: before the delay, and during it."""
    baseline, during = fault.split(list(stream.history))
    times = percentiles(request.took for request in during)
    return replace(stream.totals(), baseline=percentiles(request.took for request in baseline), times=times)


def combine_routes(routes: Sequence[CallerExposure]) -> CallerExposure:
    """Combine one caller's routes. The response times are those of the route that felt the delay most."""
    most_affected = max(routes, key=lambda route: (route.exposed, (route.during_ms or 0) - (route.before_ms or 0)))
    requests = sum(route.requests for route in routes)
    return replace(most_affected, requests=requests, errors=sum((route.errors for route in routes), Errors()))


def no_traffic(*, has_restarts: bool) -> Reason:
    """Return why a run is inconclusive if its proxy pods saw nothing but their own probes."""
    advice = RESTARTED_ADVICE if has_restarts else f"run it while the callers have traffic, and {RESTART_ADVICE}"
    return Reason(Code.NO_TRAFFIC, f"no client's connection crossed the proxy, so nothing was tested; {advice}")


def _with_deflections(
    probe: ProbeEvidence, history: Sequence[SentRequest], throttled: Sequence[SentRequest], fault: FaultTimeline | None
) -> ProbeEvidence:
    """Return a probe's evidence with the responses that show nothing about the application."""
    successes = [request for request in history if not (request.has_failed or request.is_unknown)]
    redirects = [request for request in successes if request.is_redirect]
    statuses = Counter(
        request.status
        for request in (*redirects, *throttled)
        if request.pace != "baseline" and (not fault or fault.includes(request))
    )
    deflected = tuple(Deflected(status, count) for status, count in statuses.most_common())
    return replace(probe, deflected=deflected, only_redirects=bool(redirects) and len(redirects) == len(successes))


def _onset(at: float, fault: FaultTimeline) -> Stage:
    if at < fault.injected - WINDOW:  # a slightly earlier request may have still been in flight
        return "before"
    return "after" if fault.is_reverted(at) else "during"


def _is_affected(
    baseline: Sequence[SentRequest], during: Sequence[SentRequest], after: Sequence[SentRequest], fault: FaultTimeline
) -> bool:
    """Return True if the share of slow or failed requests rose about as ``toxicity`` implies, and then fell again."""
    usual = _median(baseline)
    if usual is None or not during:
        return False
    slow_from = usual + fault.criteria.delay_ms / 2 if fault.criteria.delay_ms else float("inf")
    affected = _count_affected(during, slow_from)
    usual_share = _count_affected(baseline, slow_from) / len(baseline)
    share = affected / len(during)
    expected_rise = ENOUGH * fault.criteria.share
    has_risen = share - usual_share >= expected_rise
    is_nearly_all = share >= NEARLY_ALL and usual_share < 1 / 2
    if affected < FEWEST_AFFECTED or not (has_risen or is_nearly_all):
        return False

    control = after or baseline
    affected_anyway = _count_affected(control, slow_from)
    difference = share - affected_anyway / len(control)
    if difference >= CLEAR_RISE:
        return True
    chance = chance_of_split(affected, len(during), affected_anyway, len(control))
    return difference >= expected_rise / 2 and chance <= SIGNIFICANCE


def _after(requests: Sequence[SentRequest], fault: FaultTimeline) -> Sequence[SentRequest]:
    """Return the requests from after the revert, or none if they are too few to show that a route stayed slow."""
    after = fault.after(requests)
    return after if len(after) >= FEWEST_AFFECTED else ()


def _after_lead_in(during: Sequence[SentRequest], fault: FaultTimeline) -> Sequence[SentRequest]:
    """Drop the requests that were sent before clients could notice the fault, but at most half of the delay."""
    if not during:
        return during
    first = min(request.at for request in during)
    last = max(request.at for request in during)
    start = first + min(fault.criteria.lead_in, (last - first) / 2)
    return [request for request in during if request.at >= start]


def _count_affected(requests: Iterable[SentRequest], slow_from: float) -> int:
    return sum(request.has_failed or (request.took or 0) >= slow_from for request in requests)


def _count_failed(requests: Iterable[SentRequest]) -> int:
    return sum(request.has_failed for request in requests)


def _median(requests: Iterable[SentRequest]) -> float | None:
    times = percentiles(request.took for request in requests)
    return times.p50 if times else None
