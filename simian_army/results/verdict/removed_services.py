"""Read the evidence of a fault that took a whole service away. A journey's outage is then a result, not a failure."""

import math

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.model.journeys import BASELINE_VISITS


def broken_routes(evidence: FaultEvidence) -> list[ProbeEvidence]:
    """Return the journeys and the callers' routes that had an outage without the target."""
    if not evidence.criteria.removes_service:
        return []
    routes = [probe for probe in evidence.probes if (probe.workload or probe.visits) and probe.state != "inconclusive"]
    with_outage = [route for route in routes if route.state == "broken" or route.failing_seconds]
    return [route for route in routes if route in with_outage or _failed_with(route, with_outage)]


def broken_promises(evidence: FaultEvidence) -> list[ProbeEvidence]:
    """Return the journeys that broke, although they list the target as optional."""
    return [route for route in broken_routes(evidence) if route.visits and route.visits.is_optional]


def works_without_target(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    """Return True if enough visits in a row succeeded once the target's last pod had gone.

    Until then, the workload may still serve the connections that are open.
    """
    if route.visits is None or route in broken_routes(evidence):
        return False
    gone = max((ended for _, ended in evidence.workloads[0].shutdowns), default=math.inf)
    successes = [at for at in route.visits.last_successes if at >= gone]
    if len(successes) < BASELINE_VISITS:
        return False
    return not any(int(gone) <= at <= max(successes) for at in route.failed_at)


def _failed_with(journey: ProbeEvidence, with_outage: list[ProbeEvidence]) -> bool:
    """Return True if every visit failed once a route's outage had begun.

    A route gets ten times as many requests, so it can end the fault before the visits amount to an outage.
    """
    began = min((failure.first for route in with_outage for failure in route.failures), default=math.inf)
    ended = max((failure.last for route in with_outage for failure in route.failures), default=-math.inf)
    if journey.visits is None or any(at >= began for at in journey.visits.last_successes):
        return False
    return any(began - 1 < at <= ended for at in journey.failed_at)
