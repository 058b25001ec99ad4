"""Describe what a run shows about the callers of its targets, and what a passed latency run leaves unproven."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from simian_army.core.payloads import EndData
from simian_army.core.reasons import Code
from simian_army.results.record import FaultRecord, RunRecord
from simian_army.results.requests import NO_REQUESTS

_PROXY_POD_FAULTS = ("service-latency", "dependency-latency")

_TRAFFIC_CAVEATS: Mapping[str, str] = {
    Code.NO_TRAFFIC: "no traffic crossed the proxy",
    Code.TRAFFIC_UNKNOWN: "it is unknown whether any traffic crossed the proxy",
}


def uses_proxy(platform: str, fault: str) -> bool:
    """Return True if this kind of fault affects only the traffic that crosses a proxy."""
    return platform == "toxiproxy" or fault in _PROXY_POD_FAULTS


def traffic_caveat(platform: str, ending: EndData) -> str:
    """Return a caveat if a fault's proxy was, or may have been, idle. Toxiproxy's API does not count connections."""
    return _TRAFFIC_CAVEATS.get(Code.TRAFFIC_UNKNOWN if platform == "toxiproxy" else ending.proxy_traffic, "")


def run_caveats(run: RunRecord) -> list[str]:
    """Return the caveats to show next to "passed"; empty if none of the run's faults used a proxy."""
    needs_requests = not run.is_part and any(uses_proxy(fault.platform, fault.kind) for fault in run.injected)
    lacks_requests = needs_requests and not any(each.is_evidence for each in run.requests)
    return [*([NO_REQUESTS] if lacks_requests else []), *traffic_caveats(run.injected)]


def traffic_caveats(injected: Iterable[FaultRecord]) -> Iterator[str]:
    """Yield each ``traffic_caveat`` of these faults once."""
    faults = [fault for fault in injected if uses_proxy(fault.platform, fault.kind)]
    for text in _TRAFFIC_CAVEATS.values():
        count = sum(traffic_caveat(fault.platform, fault.ending) == text for fault in faults)
        if count:
            yield text if count == len(faults) else f"{text} for {count} of {len(faults)} targets"


def caller_notes(run: RunRecord) -> list[str]:
    """Return sentences that name the known callers, if the run slowed down a Service or measured a caller."""
    known = {group for fault in run.injected if fault.judgement.pods for group in fault.judgement.pods.callers}
    measured = known.intersection(each.group for each in run.requests if each.is_evidence)
    if not (measured or any(fault.kind in _PROXY_POD_FAULTS and fault.judged for fault in run.injected)):
        return []
    if not known:
        return ["No callers are known."]
    lists = {"Callers measured": measured, "Callers not measured": known - measured}
    notes = [f"{title}: {', '.join(sorted(groups))}." for title, groups in lists.items() if groups]
    if not (measured or run.unmeasured or run.measured):
        notes.append("To measure callers, use a monkey with `callers: true`.")
    return notes
