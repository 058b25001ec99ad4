"""The dependency's host is unreachable: open connections go dead, and new ones get no response."""

from simian_army.core.model.resilience.dependency_facts import Column
from simian_army.features.resilience.failures.hang import SHORTEST_HANG, has_settled
from simian_army.features.resilience.harness.messages import UNREACHABLE
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import ENOUGH, finished
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure
from simian_army.features.resilience.procedures.periods import SETTLE, watch


def observe(attempt: ExperimentAttempt) -> Outage:
    """Drop all packets under one route, with one request at a time, until a request has had to connect."""
    (route,) = attempt.routes
    pooled = attempt.replica.tick.open
    began = emptied = attempt.begin(attempt.traffic([route]))
    longest = ENOUGH * attempt.hang_limit + SHORTEST_HANG

    def hangs(period: Period) -> bool:
        return period.longest_wait(route) >= attempt.hang_limit

    def has_connected(period: Period) -> bool:
        later = [each for each in finished(route.own([*period.requests, *period.throttled])) if each.start >= emptied]
        if emptied > began:  # a request fails immediately on a connection that has been reset
            return any(each in later for each in period.waited(route)) or len(later) > pooled + ENOUGH
        return len(later) > pooled

    # Using up a large pool would take one timeout per connection, so the rest are reset after the first timeout.
    if pooled > 1:
        with attempt.waiting(began, longest):
            period = watch(attempt.replica, began, longest, lambda each: hangs(each) or _has_timed_out(each))
        if not (hangs(period) or has_connected(period) or period.restart):
            emptied = attempt.replica.begin(attempt.step._replace(resets=True))
    period = attempt.watch(
        began, longest, lambda each: hangs(each) or (has_connected(each) and has_settled(each, route))
    )
    is_used = route in attempt.usage.used_routes
    return attempt.observed(period, cells={route: period.cell(route, attempt.hang_limit)} if is_used else {})


def _has_timed_out(period: Period) -> bool:
    return any(each.end - period.began >= SETTLE for each in finished([*period.requests, *period.throttled]))


FAILURE = Failure(
    name="unreachable",
    order=30,
    mode=UNREACHABLE,
    traits=Trait.SILENCE,
    verb="drop all packets",
    activity="is unreachable",
    caption="While {} is unreachable, with one request at a time",
    explanation="Its host is gone, so even attempts to connect get no reply.",
    observe=observe,
    column=Column("unreachable", "IF UNREACHABLE"),
)
