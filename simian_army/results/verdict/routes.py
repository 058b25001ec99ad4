"""Select a fault's routes by whose evidence they are, and decide whether the fault disturbed one."""

import math
from collections.abc import Container, Sequence

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, Role
from simian_army.results.verdict.real_requests import UNUSUAL, chance_of_at_least

SLOWER_BY_MS = 50
"""A median that doubles must also rise by this much. On a busy node, 2 ms become 4 ms without any fault."""

SHUTDOWN_MARGIN = 3.0
"""Seconds before and after a pod's termination that count as part of it: requests take up to 2 s, and routing lags."""

SHORTEST_MEASUREMENT = 30.0
"""The seconds for which a route is measured after any fault."""

NO_WORKLOAD = ""
"""The ``workload`` of a probe from the configuration."""


def subjects(evidence: FaultEvidence) -> frozenset[str]:
    """Return the workloads that get the credit or blame for evidence that names none, such as a configured probe.

    The target always does. So do all affected workloads if a probe is a sign for them, as for a slowed Service's
    backends. Otherwise, an affected workload does only if it is the only one whose pods showed a sign.
    """
    target = with_role(evidence, "target")
    if "probe" in evidence.criteria.affected:
        return target | with_role(evidence, "affected")
    disturbed = {workload.name for workload in evidence.workloads if workload.role == "affected" and workload.pod_signs}
    return target | disturbed if len(disturbed) == 1 else target


def with_role(evidence: FaultEvidence, role: Role) -> frozenset[str]:
    """Return the workloads that have this role in the fault."""
    return frozenset(workload.name for workload in evidence.workloads if workload.role == role)


def routes_of(evidence: FaultEvidence, workloads: Container[str]) -> list[ProbeEvidence]:
    """Return the routes whose results count for these workloads."""
    return [probe for probe in evidence.probes if probe.requests and probe.workload in workloads]


def caller_routes(evidence: FaultEvidence) -> list[ProbeEvidence]:
    """Return the routes of the fault's callers."""
    return routes_of(evidence, with_role(evidence, "caller"))


def probe_routes(evidence: FaultEvidence) -> list[ProbeEvidence]:
    """Return the HTTP probes from the configuration."""
    return routes_of(evidence, {NO_WORKLOAD})


def client_routes(evidence: FaultEvidence) -> list[ProbeEvidence]:
    """Return the routes that reach the target only through a client: the callers' routes and the HTTP probes."""
    return caller_routes(evidence) + probe_routes(evidence)


def is_disturbed(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    """Return True if a route slowed down or failed. A fault that touched no packet slowed nothing down."""
    if evidence.packets is not None and not evidence.packets.packets:
        return route.state == "broken"  # the outage may have ended the fault before its counters were read again
    return slowed_or_failed(route)


def slowed_or_failed(route: ProbeEvidence) -> bool:
    """Return True if a route had an outage or showed the fault's delay, or its median rose until the revert."""
    had_tolerated_outage = route.tolerance is not None and route.failing_seconds > 0
    if route.state == "broken" or route.had_allowed_outage or had_tolerated_outage or route.shows_delay:
        return True
    return _has_slowed_down(route) and not is_still_slow(route)


def is_still_slow(route: ProbeEvidence) -> bool:
    """Return True if a route slowed down during a fault, and more than half of that rise outlasted the revert."""
    if route.before_ms is None or route.during_ms is None or route.after_ms is None:
        return False
    return _has_slowed_down(route) and route.after_ms > (route.before_ms + route.during_ms) / 2


def failed_during(route: ProbeEvidence, shutdowns: Sequence[tuple[float, float]]) -> bool:
    """Return True if more seconds of these periods had a failure than the route's other seconds predict."""
    lead = max(SHUTDOWN_MARGIN, route.timeout or 0)  # the request may have still been waiting
    seconds = set[int]()
    for began, ended in shutdowns:
        seconds.update(range(math.ceil(began - lead), math.floor(ended + SHUTDOWN_MARGIN) + 1))
    during = len(seconds.intersection(route.failed_at))
    if not during:
        return False
    other_seconds = max(SHORTEST_MEASUREMENT, max(route.failed_at) - min(route.failed_at) - len(seconds))
    expected = (len(route.failed_at) - during) * len(seconds) / other_seconds
    return chance_of_at_least(during, expected) < UNUSUAL


def _has_slowed_down(route: ProbeEvidence) -> bool:
    """Return True if a route's median doubled, and rose by 50 ms."""
    if route.before_ms is None or route.during_ms is None:
        return False
    # If a route has both fast and slow responses, as with a cache, its median can jump between them by chance.
    is_unusual = route.during_ms > (route.before_p90_ms or 0)
    return is_unusual and route.during_ms >= max(2 * route.before_ms, route.before_ms + SLOWER_BY_MS)
