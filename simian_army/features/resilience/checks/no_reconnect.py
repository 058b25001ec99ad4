"""The weakness ``no-reconnect``."""

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import usual_error
from simian_army.features.resilience.verdicts.check import (
    Check,
    Verdict,
    not_applicable,
    not_recovered,
    not_tested,
    passed,
)


def verdict(outage: Outage) -> Verdict:
    """Check that the replica is ready, and that the routes that use the dependency work, once that has returned."""
    nouns = outage.nouns
    usage = outage.usage
    if not (recovery := outage.recovery) or recovery.restart:
        return not_applicable(f"a restart replaced the {nouns.replica}'s connections")
    if not recovery.serves(usage.routes):
        return _explain(outage, recovery)
    if (relapse := outage.relapse) and not relapse.period.restart:
        return not_tested(f"the {nouns.replica} recovered after {relapse.change}, but then stopped serving")
    if usage.no_route:
        return not_tested(usage.no_route)
    if not recovery.opened:
        return not_tested(
            f"requests work, but the {nouns.replica} did not reconnect to {outage.name} within {recovery.seconds:.0f} s"
        )
    slowest = max(recovery.recovered_after(route) or 0.0 for route in usage.affected_routes)
    return passed(f"recovered {slowest:.1f} s after an outage of {int(outage.period.seconds)} s", is_shown=True)


def _explain(outage: Outage, recovery: Period) -> Verdict:
    nouns = outage.nouns
    if recovery.unreachable:
        return not_tested(f"the {nouns.proxy} could not reach {outage.name}, so reconnection was not tested")
    later = f"{recovery.seconds:.0f} s after {outage.name} ceased to {outage.verb}"
    if outage.is_cut_short:
        return not_tested(f"the {nouns.replica} had not recovered {later}, and the test did not wait any longer")
    late = {route: recovery.late_requests(route) for route in outage.usage.routes if route.path}
    # A success among the late requests means that a pool is still replacing its connections.
    if stuck := [route for route, requests in late.items() if requests and not any(map(route.works, requests))]:
        paths = ", ".join(route.path for route in stuck)
        evidence = (
            f"requests to {paths} still fail {later} ({usual_error(late[stuck[0]])}), while a new {nouns.replica} works"
        )
        return not_recovered(evidence, stuck)
    if not recovery.ends_ready:
        return not_recovered(f"the readiness probe still fails {later}, while a new {nouns.replica} is ready")
    return not_tested(f"{later}, the {nouns.replica} had only partly recovered, or was rate-limiting")


CHECK = Check(
    id="no-reconnect",
    test=DEPENDENCY,
    order=5,
    goal="Reconnects after an outage",
    title="Does not reconnect when {dependency} returns",
    shown_by=("refusal",),
    why="A short outage of the dependency lasts until every pod has been restarted by hand.",
    # As a control, a fresh pod must work, and then do the same for 30 s.
    evidence="Requests or the readiness probe still fail `reconnect` (150 s) after the dependency has returned from "
    "any failure",
    needs=Trait.DOWN,
    verdict=verdict,
    advice="Reconnect when a connection fails, or use a connection pool that does so automatically. That includes "
    "the connection of the health check. Release or close a pooled connection after every error and timeout.",
)
