"""Read the evidence of a pod that was cut off from a dependency, and explain it.

Failing quickly without a dependency is not a weakness. Crashing, not reconnecting, or stalling a sibling with a lock
is, and so is breaking a promise in the owner's annotations.
"""

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.model.outbound_ports import LOCK_FREE_PORTS, describe_port
from simian_army.results.base.explanation import UNKNOWN
from simian_army.results.base.phrases import duration_text

NOTABLE_WAIT_MS = 1000
"""The extra milliseconds from which a request counts as waiting for the dependency. A busy node adds fewer."""

ONLY_PODS_JUDGED = "The cut-off pod got no test requests, so only its crashes and its recovery were judged."


def cut_route(evidence: FaultEvidence) -> ProbeEvidence | None:
    """Return the requests to the pod that was cut off, if it got any."""
    return next((probe for probe in evidence.probes if probe.is_cut_off and probe.requests), None)


def needs_dependency(evidence: FaultEvidence) -> bool:
    """Return True if a pod that was cut off turned unready, or had an outage."""
    if not (evidence.criteria.cut_port and evidence.packets and evidence.packets.packets):
        return False
    route = cut_route(evidence)
    had_outage = route is not None and route.failing_seconds > 0
    return had_outage or "pod unready" in evidence.workloads[0].pod_signs


def needs_optional_dependency(evidence: FaultEvidence) -> bool:
    """Return True if a pod needed a dependency that its owner declared optional."""
    is_optional = evidence.packets is not None and evidence.packets.is_optional
    return is_optional and needs_dependency(evidence) and not _lacks_control(evidence)


def shares_siblings_outage(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    """Return True if a cut-off pod's requests failed only for a while, and whatever harmed its sibling may be why."""
    return route.is_cut_off and not route.is_still_failing and _lacks_control(evidence)


def outbound_cause(evidence: FaultEvidence) -> FailureCause | None:
    """Return why the workload of a pod that was cut off failed, although that pod did not crash."""
    if not evidence.criteria.cut_port:
        return None
    workload = evidence.workloads[0].name
    port = describe_port(evidence.criteria.cut_port)
    route = cut_route(evidence)

    sibling = _sibling_route(evidence)
    if sibling and sibling.state == "broken":
        return _sibling_cause(evidence, sibling)
    if route and route.state == "broken" and route.is_still_failing:
        text = f"The pod does not reconnect: its requests kept failing after {port} was reachable again."
        return FailureCause(workload, CauseCode.NO_RECONNECT, text)
    if needs_optional_dependency(evidence):
        text = f"Its dependency on {port} is declared optional, but the pod {_symptom(evidence)} without it."
        return FailureCause(workload, CauseCode.OPTIONAL_DEPENDENCY, text)
    if route and route.state == "broken" and route.timeout:
        text = f"Its requests waited for {port} beyond their `simian-army/timeout` of {route.timeout:g} s."
        return FailureCause(workload, CauseCode.DEPENDENCY_HANG, text)
    return None


def describe_pass(evidence: FaultEvidence) -> str:
    """Return the end of the headline for a pod that was cut off, and passed."""
    if needs_dependency(evidence):
        return f"needs it: the pod {_symptom(evidence)}, and then recovered"
    return "its route kept working" if cut_route(evidence) else "stayed healthy"


def has_hung(evidence: FaultEvidence) -> bool:
    """Return True if requests to the cut-off pod got no response at all, so it seems to have no timeout."""
    route = cut_route(evidence)
    return route is not None and any(each.error == "timed out" and not each.median_ms for each in route.failures)


def outbound_notes(evidence: FaultEvidence) -> tuple[str, ...]:
    """Return what a pass leaves unproven, and for how long requests waited."""
    route = cut_route(evidence)
    notes = [evidence.packets.note] if evidence.packets and evidence.packets.note else []
    if route is None:
        return (ONLY_PODS_JUDGED, *notes)

    longest_ms = max([route.during_ms or 0, *(failure.median_ms or 0 for failure in route.failures)])
    if has_hung(evidence):
        notes.append("Requests to the cut-off pod waited for the dependency, and got no response in time.")
    elif longest_ms >= (route.before_ms or 0) + NOTABLE_WAIT_MS:
        notes.append(f"Requests to the cut-off pod waited for about {duration_text(longest_ms / 1000)}.")
    if not needs_dependency(evidence):
        notes.append("That does not prove that it has a fallback, because the route may not use this dependency.")
    return tuple(notes)


def _sibling_route(evidence: FaultEvidence) -> ProbeEvidence | None:
    routes = [probe for probe in evidence.probes if probe.workload == evidence.workloads[0].name]
    return next((route for route in routes if not (route.is_cut_off or route.visits)), None)


def _lacks_control(evidence: FaultEvidence) -> bool:
    """Return True if the fault was ended because the sibling failed too, for a reason that is not the fault."""
    sibling = _sibling_route(evidence)
    if sibling is None or evidence.ending != "not as planned":
        return False
    return sibling.state != "held" and sibling.onset in ("before", "during")


def _sibling_cause(evidence: FaultEvidence, sibling: ProbeEvidence) -> FailureCause:
    port = evidence.criteria.cut_port
    observed = f"A pod that could still reach {describe_port(port)} failed too."
    # Errors that begin after the revert count only once they outlast the recovery limit, and so end no fault.
    began_during_fault = evidence.ending == "for harm" or not sibling.is_still_failing
    if port in LOCK_FREE_PORTS or sibling.onset == "after" or not began_during_fault:
        return FailureCause(sibling.workload, CauseCode.UNKNOWN, f"{UNKNOWN} {observed}")
    text = f"{observed} The cut-off pod may have held a lock that it needed."
    return FailureCause(sibling.workload, CauseCode.SHARED_LOCK, text, is_inferred=True)


def _symptom(evidence: FaultEvidence) -> str:
    route = cut_route(evidence)
    return "failed its requests" if route and route.failing_seconds else "turned unready"
