"""The dependency fails over silently: the connections of a full pool go dead, while new ones work."""

from __future__ import annotations

from simian_army.core.resilience import Cell, Column
from simian_army.resilience.harness.messages import FAIL_OVER
from simian_army.resilience.outage import Outage, Trait
from simian_army.resilience.scenarios.failure import Failure, Trial
from simian_army.resilience.timeline import Period
from simian_army.resilience.traffic import Route

PATIENCE = 0.1
"""Other clients do not wait for a request that is stuck on a dead connection, so neither does the test (in seconds)."""


def observe(trial: Trial) -> Outage:
    """Let the open connections go dead, and wait until the replica has reconnected and serves the routes again."""
    routes = trial.usage.used_routes
    began = trial.begin(trial.traffic(routes, PATIENCE))
    # Each dead connection may cost a request. The time that the test takes to send those is not the service's.
    interval = max(1 / trial.settings.rate, min(route.latency for route in routes))
    limit = trial.reconnect_limit + interval * (trial.pool.connections if trial.pool else 1)
    period = trial.watch(began, limit, lambda each: each.opened and each.serves(routes))
    period = trial.wait_for_readiness(period, routes)
    return trial.observed(period, cells={route: cell(period, route, trial.hang_limit) for route in routes})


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
    column=Column("failover", "AFTER A FAILOVER", is_recovery=True),
)
