"""The dependency fails over silently: the connections of a full pool go dead, while new ones work."""

from simian_army.core.model.resilience.dependency_facts import SILENT_FAILOVER, Cell
from simian_army.features.resilience.harness.messages import FAIL_OVER
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure

PATIENCE = 0.1
"""Other clients do not wait for a request that is stuck on a dead connection, so neither does the test (in seconds)."""


def observe(attempt: ExperimentAttempt) -> Outage:
    """Let the open connections go dead, and wait until the replica has reconnected and serves the routes again."""
    routes = attempt.usage.used_routes
    began = attempt.begin(attempt.traffic(routes, PATIENCE))
    # Each dead connection may cost a request. The time that the test takes to send those is not the service's.
    limit = attempt.reconnect_limit + attempt.interval(routes) * (attempt.pool.connections if attempt.pool else 1)
    period = attempt.watch(began, limit, lambda each: each.opened and each.serves(routes))
    period = attempt.wait_for_readiness(period, routes)
    return attempt.observed(period, cells={route: cell(period, route, attempt.hang_limit) for route in routes})


def cell(period: Period, route: Route, hang_limit: float) -> Cell:
    """Return whether a route recovered, works without having reconnected, hangs or fails."""
    if (seconds := period.recovered_after(route)) is not None:
        if not period.opened:
            return Cell("works", round(period.longest_wait(route), 1))
        return Cell("recovers", round(seconds, 1))
    if (silence := period.silence(route)) >= hang_limit:
        return Cell("hangs", round(silence, 1))
    return Cell("fails", round(period.seconds, 1))


FAILURE = Failure(
    name="failover",
    order=40,
    mode=FAIL_OVER,
    traits=Trait.DEAD_CONNECTIONS,
    verb="fail over",
    activity="fails over",
    caption="After a silent failover of {}",
    explanation="Open connections go silent permanently, while new ones work.",
    observe=observe,
    column=SILENT_FAILOVER,
)
