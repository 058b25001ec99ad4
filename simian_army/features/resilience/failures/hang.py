"""The dependency is frozen: its host accepts connections and data, but the server reads and answers nothing."""

from simian_army.core.model.resilience.dependency_facts import Column
from simian_army.features.resilience.harness.messages import HANG
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import STALLED, Period
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, finished
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure

SHORTEST_HANG = 12.0
"""The seconds that a hang lasts at least, in which requests that do not wait for a reply can fill the send buffer."""

_LONG_WAIT = 20.0
"""The seconds from which a wait is too costly to repeat without need."""


def observe(attempt: ExperimentAttempt) -> Outage:
    """Freeze the dependency under one route, with one request at a time."""
    (route,) = attempt.routes

    def is_known(period: Period) -> bool:
        done = finished(route.own(period.requests))
        waited = period.waited(route)
        # Connecting and reading often have separate timeouts. Only a request without a pool needs no second try.
        has_connected = any(each.connections for each in waited[1:])
        has_no_pool = all(each.connections for each in done) and any(each.seconds > _LONG_WAIT for each in waited)
        is_enough = has_connected or has_no_pool or len(done) >= ENOUGH or period.is_throttled(route)
        return period.longest_wait(route) >= attempt.hang_limit or (is_enough and has_settled(period, route))

    period = attempt.watch(
        attempt.begin(attempt.traffic([route])), ENOUGH * attempt.hang_limit + SHORTEST_HANG, is_known
    )
    is_used = route in attempt.usage.used_routes
    return attempt.observed(period, cells={route: period.cell(route, attempt.hang_limit)} if is_used else {})


def has_settled(period: Period, route: Route) -> bool:
    """Return whether a request has ended late in the failure, and none is waiting longer than the earlier ones did."""
    done = finished(route.own([*period.requests, *period.throttled]))
    is_late = any(each.end - period.began >= SHORTEST_HANG for each in done)
    return is_late and period.longest_wait(route) < max(map(period.wait_of, done)) + STALLED


FAILURE = Failure(
    name="hang",
    order=20,
    mode=HANG,
    traits=Trait.SILENCE,
    verb="hang",
    activity="hangs",
    caption="While {} hangs, with one request at a time",
    explanation="The dependency accepts connections, but never replies.",
    observe=observe,
    column=Column("hang", "IF IT HANGS"),
    plot="hangs",
)
