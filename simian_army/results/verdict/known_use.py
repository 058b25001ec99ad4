"""Decide which measurements are known to use a workload. A pass claims only what they show.

A caller's route may never reach the fault's target: a shop's home page works without its checkout. It is known to use
the target only if a fault on that target disturbed it, or if the configuration says so.
"""

from collections.abc import Collection

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.util.values import replace
from simian_army.results.verdict.real_work import doubtful_workloads, measured_workloads
from simian_army.results.verdict.routes import (
    NO_WORKLOAD,
    caller_routes,
    failed_during,
    is_disturbed,
    subjects,
    with_role,
)

FEWEST_WAITS = 3
"""So many long waits would have been an outage, had the route's owner not allowed a longer timeout."""

HIDDEN_CALLER = "a caller in another namespace"
"""Stands for the callers that a ``GameDay`` object's result may not name."""


def is_measured(evidence: FaultEvidence, workload: str) -> bool:
    """Return True if a workload's result rests on requests or progress that are known to use it."""
    recipients = {probe.recipient for probe in evidence.probes if probe.requests and not probe.only_redirects}
    if workload in recipients | _counted_workloads(evidence):
        return True
    if workload in subjects(evidence):
        return NO_WORKLOAD in recipients or has_known_callers(evidence, workload)
    # A route that counts for a direct caller can reach the target only through that caller.
    return any(route.workload == workload for route in known_routes(evidence, {workload, *subjects(evidence)}))


def has_known_callers(evidence: FaultEvidence, workload: str) -> bool:
    """Return True if a caller's route is known to use a workload, or if a caller's counters cover all of its work."""
    counted = _counted_workloads(evidence) & with_role(evidence, "caller")
    may_hide_outage = workload in doubtful_workloads(evidence)
    return bool(known_routes(evidence, {workload}) or (counted and not may_hide_outage))


def known_routes(evidence: FaultEvidence, workloads: Collection[str]) -> list[ProbeEvidence]:
    """Return the callers' routes that are known to use any of these workloads."""
    # A fix may hide the fault from the route that once failed it.
    failed_before = {*evidence.once_failed, *(name for failure in evidence.retest.failures for name in failure.routes)}
    known = list[ProbeEvidence]()
    for route in caller_routes(evidence):
        was_known = route.name in failed_before or any(name in workloads for name in route.known_uses)
        if not route.only_redirects and (was_known or shows_use(evidence, route)):
            known.append(route)
    return known


def shows_use(evidence: FaultEvidence, route: ProbeEvidence) -> bool:
    """Return True if this fault slowed a route down, or made its requests fail."""
    if route.has_other_suspect or route.state == "inconclusive":
        return False
    if route.long_waits >= FEWEST_WAITS:  # as during a failover, which is too brief to move the median
        return True
    stopped = [workload for workload in evidence.workloads if workload.role != "caller"]
    return is_disturbed(evidence, route) or any(failed_during(route, workload.shutdowns) for workload in stopped)


def revealed_uses(evidence: FaultEvidence) -> dict[str, list[str]]:
    """Return the workloads that each caller's route was seen to use, by its name, for later faults to rely on."""
    if evidence.has_releases or evidence.shared_failures:
        return {}
    return {route.name: sorted(subjects(evidence)) for route in caller_routes(evidence) if shows_use(evidence, route)}


def unproven_routes(evidence: FaultEvidence, workloads: Collection[str]) -> tuple[str, ...]:
    """Return the callers on whose routes alone the pass of these workloads rests, although those may not use them."""
    if not workloads or any(is_measured(evidence, workload) for workload in workloads):
        return ()
    return tuple(sorted({route.recipient for route in caller_routes(evidence)}))


def unmeasured_callers(evidence: FaultEvidence) -> tuple[str, ...]:
    """Return the known callers that nothing measured, and whose own callers have no route that uses the target."""
    routes = known_routes(evidence, subjects(evidence))
    covered = {name for route in routes if route.path for name in route.path.via}
    hidden = [HIDDEN_CALLER] if evidence.has_hidden_callers else []
    return *sorted(with_role(evidence, "caller") - measured_workloads(evidence) - covered), *hidden


def _counted_workloads(evidence: FaultEvidence) -> set[str]:
    """Return the workloads whose real requests or progress were measured."""
    return measured_workloads(replace(evidence, probes=()))
