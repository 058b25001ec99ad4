"""Describe what a run shows about the callers of its targets, and what a passed latency run leaves unproven."""

from collections.abc import Container, Iterable, Iterator, Mapping

from simian_army.core.events.payloads.faults import EndData
from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS, CallerExposure, Errors
from simian_army.core.model.reasons import Code
from simian_army.results.base.phrases import name_list
from simian_army.results.base.run_record import HARM, FaultRecord, RunRecord
from simian_army.results.verdict.known_use import has_known_callers
from simian_army.results.verdict.real_work import measured_workloads
from simian_army.results.verdict.routes import caller_routes

_HOW_TO_MEASURE = "To measure callers, use a monkey with `callers: true`."

_TRAFFIC_CAVEATS: Mapping[str, str] = {
    Code.NO_TRAFFIC: "no traffic crossed the proxy",
    Code.TRAFFIC_UNKNOWN: "it is unknown whether any traffic crossed the proxy",
}


def uses_proxy(platform: str, fault: str) -> bool:
    """Return True if this kind of fault affects only the traffic that crosses a proxy."""
    return platform == "toxiproxy" or fault in PROXY_POD_FAULTS


def traffic_caveat(platform: str, ending: EndData) -> str:
    """Return a caveat if a fault's proxy was, or may have been, idle. Toxiproxy's API does not count connections."""
    return _TRAFFIC_CAVEATS.get(Code.TRAFFIC_UNKNOWN if platform == "toxiproxy" else ending.proxy_traffic, "")


def traffic_caveats(injected: Iterable[FaultRecord]) -> Iterator[str]:
    """Yield each ``traffic_caveat`` of these faults once."""
    faults = [fault for fault in injected if uses_proxy(fault.platform, fault.kind)]
    caveats = [traffic_caveat(fault.platform, fault.ending) for fault in faults if not fault.judgement.felt_by]
    for text in _TRAFFIC_CAVEATS.values():
        count = caveats.count(text)
        if count:
            yield text if count == len(faults) else f"{text} for {count} of {len(faults)} targets"


def caller_notes(run: RunRecord) -> list[str]:
    """Return sentences about the callers, if the run slowed down a Service or measured a caller."""
    return [*(_exposure_notes(run) or _measurement_notes(run)), *_restart_notes(run)]


def connection_notes(evidence: FaultEvidence, failed: Container[str]) -> list[str]:
    """Explain why workloads ``failed`` on bare connections, although their callers' routes held."""
    routes = caller_routes(evidence)
    refusing = [probe.workload for probe in evidence.probes if probe.only_connects and probe.state == "broken"]
    unproven = [name for name in refusing if name in failed and not has_known_callers(evidence, name)]
    if not (routes and unproven) or any(route.state != "held" for route in routes):
        return []
    remedy = "A route outranks failed connections once a latency fault has disturbed it, or a journey lists the target."
    return [f"The callers' routes held, but they may not use {name_list(unproven)}. {remedy}"]


def _exposure_notes(run: RunRecord) -> list[str]:
    """Return one line for each caller and HTTP probe of each fault with proxy pods."""
    notes = list[str]()
    faults = run.injected
    for fault in faults:
        of_target = f" (of {fault.name})" if len(faults) > 1 else ""
        for caller in fault.judgement.exposures:
            noun = "Probe" if caller.is_probe else "Caller"
            notes.append(f"{noun} {caller.name}{of_target}: {_describe_exposure(caller)}.")
    if notes and not (run.unmeasured or run.measured):
        notes.append(_HOW_TO_MEASURE)
    return notes


def _describe_exposure(caller: CallerExposure) -> str:
    if caller.exposed:
        state = "exposed"
    elif caller.used_proxy:
        state = "not exposed, although some of its connections used the proxy"
    else:
        state = "not exposed"
    if not caller.measured:
        return f"not measured, and {state if caller.exposed else 'not known to be exposed'}"
    times = f"median {_milliseconds(caller.before_ms)} before the delay, {_milliseconds(caller.during_ms)} during it"
    return f"{state}; {times}; {_describe_errors(caller.errors)}"


def _milliseconds(time: float | None) -> str:
    if time is None:
        return "unknown"
    return f"{time:.0f} ms" if time >= 10 else f"{time:g} ms"


def _describe_errors(errors: Errors) -> str:
    if errors == Errors():
        return "no errors"
    return f"errors: {errors.before} before the delay, {errors.during} during it, {errors.after} after it"


def _restart_notes(run: RunRecord) -> Iterator[str]:
    """Name the callers that were not restarted."""
    for restart in run.restarts:
        if restart.problem:
            how = "was only partly restarted" if restart.evicted else "was not restarted"
            why = "a health check failed" if restart.problem.code is Code.RESTART_FAILED else restart.problem
            yield f"{restart.group} {how} in the {'second' if restart.is_return else 'first'} round: {why}."
    if any(fault.has_restarts and fault.delayed is None and fault.why.code in HARM for fault in run.injected):
        yield "The harm began before the delay, so the restarts or the proxy pods are the likely cause."


def stranded_callers(run: RunRecord) -> Iterator[str]:
    """Name the callers that were left connected to the proxy pods."""
    returned = {restart.group for restart in run.restarts if restart.is_return and not restart.problem}
    stranded = sorted(run.restarted_pods.keys() - returned)
    if stranded and all(fault.end for fault in run.injected):
        yield f"These callers lose their connections when the proxy pods exit: {', '.join(stranded)}."


def _measurement_notes(run: RunRecord) -> list[str]:
    """Name the measured and unmeasured callers of a run that recorded no exposures, such as an eviction."""
    faults = run.injected
    known = {group for fault in faults if fault.judgement.pods for group in fault.judgement.pods.callers}
    known.update(probe.recipient for evidence in run.evidence for probe in evidence.probes if probe.is_indirect)
    measured = known.intersection(each.group for each in run.requests if each.is_evidence)
    for evidence in run.evidence:
        measured |= known & measured_workloads(evidence)
    if not (measured or any(fault.kind in PROXY_POD_FAULTS and fault.judged for fault in faults)):
        return []
    if not known:
        return ["No callers are known."]
    lists = {"Callers measured": measured, "Callers not measured": known - measured}
    notes = [f"{title}: {', '.join(sorted(groups))}." for title, groups in lists.items() if groups]
    if not (measured or run.unmeasured or run.measured):
        notes.append(_HOW_TO_MEASURE)
    return notes
