"""Decide from the proxy pods' measurements whether a latency fault is working, and describe the result to the user."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from simian_army.core.model.entities import ABORTED, Evidence
from simian_army.core.model.reasons import Code
from simian_army.faults.kubernetes.latency.probes import why_no_greeting
from simian_army.faults.kubernetes.latency.proxy_manifests import COUNT
from simian_army.faults.kubernetes.latency.proxy_pods import Reports
from simian_army.sidecar.proxy_pod.messages import Measurement, ProxySpec

NO_READINESS_PROBE = "the Service's pods have no HTTP readiness probe; if they speak HTTP, set `probe` to a path"
NO_CLIENT = "no client has connected yet; clients are affected once their DNS caches expire"

_WORDS: Mapping[str, Callable[[Mapping[str, Any]], str]] = {
    "latency": lambda of: f"{of['latency']} ms" + (f" ± {of['jitter']}" if of.get("jitter") else ""),
    "bandwidth": lambda of: f"at most {of['rate']} KB/s",
    "timeout": lambda of: f"a connection timeout after {of['timeout']} ms" if of["timeout"] else "a connection stall",
    "reset_peer": lambda of: f"a connection reset after {of['timeout']} ms",
    "slow_close": lambda of: f"a {of['delay']} ms delay in closing connections",
    "slicer": lambda of: f"packets of {of['average_size']} bytes",
    "limit_data": lambda of: f"a disconnect after {of['bytes']} bytes",
}
"""Maps each toxic type to a function that describes the toxic's effect, given its attributes."""

_FEW = 5
"""The number of probe requests to wait for before reporting an inconclusive measurement.

This matters when a fault slows down only some connections, because the first requests may all be unaffected.
"""

_SAME_TIME = timedelta(seconds=30)
"""The tolerated clock skew between a node and the agent."""


def describe_effect(reports: Reports, now: datetime) -> Evidence:
    """Check whether the proxy pods are slowing or disrupting traffic as requested, and describe the result.

    A failure of the proxy pods aborts the fault, so that it is not mistaken for another controller's change.
    """
    if not reports.ready:
        return Evidence(holds=False, detail="none of the proxy pods is ready", ending=ABORTED)
    ended = [status.why for status in reports.statuses if status.state not in ("starting", "waiting", "slow")]
    if ended:
        is_due = reports.spec is not None and now >= (reports.delay_until or reports.spec.until) - _SAME_TIME
        detail = f"the proxy pods have stopped applying the fault: {ended[0]}"
        return Evidence(holds=False, detail=detail, under_way=is_due, ending="" if is_due else ABORTED)
    if reports.is_waiting:
        return Evidence(holds=False, detail="the proxy pods have not added the delay yet", under_way=True)
    evidence = _describe_measured(reports)
    if reports.spec and reports.spec.outside and reports.statuses and not _total(reports):
        return Evidence(holds=False, detail=f"{evidence.detail}; {NO_CLIENT}", under_way=True)
    return evidence


def describe_end(reports: Reports) -> str:
    """Summarise a finished fault: its intended effect, and the response times before, during and after it."""
    if reports.is_waiting:
        return "no delay was added"
    during = _most(reports, "during")
    why = _why_unmeasured(reports)
    if reports.spec and during and not why:
        why = why_hidden(reports.spec, _most(reports, "before") or Measurement(), during)
    elif not why:
        why = "the proxy pods have not reported their status yet"
    return _sentence(reports, f"not measured: {why}" if why else f"measured {_times(reports, 'during')}")


def traffic_code(reports: Reports) -> Code:
    """Return ``NO_TRAFFIC`` or ``TRAFFIC_UNKNOWN``, or ``OTHER`` if a proxy pod saw a client's connection."""
    if any(status.has_clients for status in reports.statuses):
        return Code.OTHER
    idle = [status for status in reports.statuses if status.has_clients is False or not status.total]
    return Code.NO_TRAFFIC if len(idle) >= COUNT else Code.TRAFFIC_UNKNOWN


def _describe_measured(reports: Reports) -> Evidence:
    """Compare the probe's measurements from before and during the fault, and report whether the fault is working."""
    why = _why_unmeasured(reports)
    if why or reports.spec is None:
        return Evidence(holds=True, detail=_sentence(reports, f"not measured: {why}"))
    before = _most(reports, "before") or Measurement()
    during = _most(reports, "during") or Measurement()
    effect = has_effect(reports.spec, before, during)
    if not during.requests or (effect is None and during.requests < _FEW):
        return Evidence(holds=False, detail=_sentence(reports, "not measured yet"), under_way=True)
    if why := why_hidden(reports.spec, before, during):
        return Evidence(holds=True, detail=_sentence(reports, f"not measured: {why}"))
    no_effect = "so no effect was observed" if during.failed < during.requests else "so the effect cannot be confirmed"
    judged = {True: "", False: f", {no_effect}", None: ", but there were too few requests to detect an effect"}[effect]
    detail = _sentence(reports, f"measured {_times(reports, 'now')}{judged}")
    # reported as in progress, so that a brief lack of effect, as on a busy node, does not end the fault
    return Evidence(effect is not False, detail, under_way=effect is False)


def _sentence(reports: Reports, measured: str) -> str:
    return "; ".join(filter(None, [*_asked(reports), measured, _connections(reports)]))


def _why_unmeasured(reports: Reports) -> str:
    """Return the reason response times cannot be measured.

    Return an empty string if a measurement exists or is pending.
    """
    spec = reports.spec
    if spec is None or (reports.problem and not reports.statuses):
        return reports.problem or "the proxy pods have not reported their status yet"
    if spec.outside is None:
        return "" if spec.request else NO_READINESS_PROBE
    if spec.greeting is None:
        return why_no_greeting([port.listen for port in spec.ports])
    is_silent = reports.statuses and not _most(reports, "before")
    return "the host did not respond to the probe; set `probe` to the host's protocol" if is_silent else ""


def _asked(reports: Reports) -> Iterator[str]:
    """Describe the requested effect, such as ``requested 300 ms ± 50 for half of the connections``."""
    toxics = reports.spec.all_toxics if reports.spec else ()
    words = dict.fromkeys(_WORDS[toxic["type"]](toxic["attributes"]) for toxic in toxics if toxic["type"] in _WORDS)
    if not words:
        return
    streams = {toxic["stream"] for toxic in toxics}
    directions = " in each direction" if len(streams) > 1 else ""
    share = toxics[0]["toxicity"]
    connections = {1: "", 0.5: " for half of the connections"}.get(share, f" for {share * 100:.3g}% of connections")
    yield f"requested {', '.join(words)}{directions}{connections}"


def _times(reports: Reports, now: str) -> str:
    """Format the response times, such as ``p50 1 ms before, 302 ms now (p99 340 ms)``.

    ``now`` is the word that labels the measurement taken during the fault: "now" or "during".
    """
    texts = []
    for name, when in (("before", "before"), ("during", now), ("after", "after")):
        if measurement := _most(reports, name):
            slowest = [f"p99 {_milliseconds(measurement.p99)}"] if name == "during" else []
            texts.append(_time(measurement, when, slowest))
    return f"p50 {', '.join(texts)}"


def _time(measurement: Measurement, when: str, details: list[str]) -> str:
    failed = measurement.failed
    requests = measurement.requests
    if failed and failed == requests:
        return f"all {requests} requests failed {when}"
    details = [*details, *([f"{failed} of {requests} requests failed"] if failed else [])]
    return f"{_milliseconds(measurement.p50)} {when}" + (f" ({', '.join(details)})" if details else "")


def _milliseconds(time: float) -> str:
    return f"{time:.0f} ms" if time >= 10 or time == round(time) else f"{time:.1f} ms"


def _connections(reports: Reports) -> str:
    """Describe how many connections went through the proxy pods."""
    total = _total(reports)
    if not total:
        return ""
    connections = "1 connection" if total == 1 else f"{total} connections"
    if reports.spec and reports.spec.deferred:
        return f"{connections} went through the proxy pods"
    return f"{connections} went through the proxy pods; connections opened before the fault were not affected"


def _total(reports: Reports) -> int:
    return sum(status.total for status in reports.statuses)


def _most(reports: Reports, name: str) -> Measurement | None:
    """Return the ``before``, ``during`` or ``after`` measurement from the pod that sent the most requests."""
    found = [measurement for status in reports.statuses if (measurement := getattr(status, name))]
    return max(found, key=lambda measurement: measurement.requests, default=None)


_SMALLEST_ANSWER = len("HTTP/1.1 200\r\n\r\n")
"""The size of the shortest HTTP response, in bytes.

A ``limit_data`` toxic that allows fewer bytes makes every affected HTTP request fail.
"""

_MAY_FAIL = ("timeout", "reset_peer", "limit_data", "bandwidth")
"""The types of toxics that can make requests fail."""

_HIDDEN: Mapping[str, str] = {
    "bandwidth": "the probe transfers too little data to measure the fault's effect",
    "slicer": "the probe transfers too little data to measure the fault's effect",
    "slow_close": "the probe does not wait for the connection to close",
    "limit_data": "the probe transfers too little data to measure the fault's effect",
}
"""Maps each toxic type whose effect the probe may miss to a message that explains why."""

_SURE = 15
"""Determines how many responses the probe needs before concluding that a toxic (a toxiproxy effect) is not working.

If a toxic affects only some connections, a few requests can all miss it by chance. The probe therefore waits until the
expected number of affected responses reaches this value. For example, it needs 30 responses if the toxic affects half
of the connections. The chance of overlooking a working toxic is then 1 in 200,000 for a delay, and 1 in 1,000 for
jitter.
"""


def has_effect(spec: ProxySpec, before: Measurement, during: Measurement) -> bool | None:
    """Return whether the fault is causing the intended errors or delays, or None if it is too early to tell."""
    toxics = spec.all_toxics
    share: float = min((toxic["toxicity"] for toxic in toxics), default=1)
    may_fail = any(toxic["type"] in _MAY_FAIL for toxic in toxics)
    if may_fail and _failed(during) - _failed(before) >= share / 2:
        return True
    answered = during.requests - during.failed
    if answered and not _must_fail(spec) and _is_slower(toxics, share, before, during):
        return True
    return None if share < 1 and 0 < answered * share < _SURE else False


def why_hidden(spec: ProxySpec, before: Measurement, during: Measurement) -> str:
    """Explain why the probe cannot detect the configured toxics, or return an empty string if it can.

    For example, the probe transfers too little data to reveal a bandwidth limit.
    """
    types = [toxic["type"] for toxic in spec.all_toxics]
    if during.failed == during.requests or "latency" in types or _must_fail(spec) or has_effect(spec, before, during):
        return ""
    return next((_HIDDEN[name] for name in types if name in _HIDDEN), "")


def _must_fail(spec: ProxySpec) -> bool:
    """Return whether every affected request is bound to fail."""
    smallest = 1 if spec.greeting else _SMALLEST_ANSWER
    return any(
        toxic["attributes"]["bytes"] < smallest
        if toxic["type"] == "limit_data"
        else toxic["type"] in ("timeout", "reset_peer")
        for toxic in spec.all_toxics
    )


def _failed(measurement: Measurement) -> float:
    """Return the fraction of requests that failed."""
    return measurement.failed / max(measurement.requests, 1)


def _is_slower(toxics: Sequence[Mapping[str, Any]], share: float, before: Measurement, during: Measurement) -> bool:
    """Return whether response times rose by at least half of the requested delay.

    If the jitter is larger than the delay, the 99th percentile must rise by a quarter of the jitter instead.
    """
    delays = [toxic["attributes"] for toxic in toxics if toxic["type"] == "latency"]
    latency: int = sum(delay["latency"] for delay in delays)
    jitter: int = sum(delay.get("jitter", 0) for delay in delays)
    if jitter > latency:  # many requests are not delayed at all
        return during.p99 - before.p99 >= jitter / 4
    return latency > 0 and (during.p50 if share == 1 else during.p99) - before.p50 >= latency / 2
