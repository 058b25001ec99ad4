"""The dependency freezes under a full pool, while requests keep arriving and pile up."""

from simian_army.core.model.resilience.dependency_facts import Cell
from simian_army.features.resilience.failures import hang
from simian_army.features.resilience.harness.messages import HANG
from simian_army.features.resilience.observations.outage import Outage, Trait
from simian_army.features.resilience.observations.timeline import STALLED, Period
from simian_army.features.resilience.observations.traffic import Route, finished
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure
from simian_army.features.resilience.procedures.periods import LONGEST_WINDOW

_LONGEST_FILLING = 30.0
"""The most seconds to spend on piling up requests, however low the rate is."""


def observe(attempt: ExperimentAttempt) -> Outage:
    """Let the quick routes' requests pile up, and watch the probes and the routes that do not use the dependency."""
    quick = attempt.quick_routes
    others = [route for route in attempt.routes if route not in attempt.usage.used_routes]
    reserved = len(attempt.routes) - len(quick)  # a slow route may still have a request in flight too
    room = max(1, (attempt.settings.outstanding - reserved) // len(quick))
    step = attempt.traffic([*quick, *others])
    piling = {route.index for route in quick}
    step = step._replace(limits=[room if index in piling else own for index, own in enumerate(step.limits)])
    filling = min(room * (len(quick) + len(others)) / attempt.settings.rate, _LONGEST_FILLING)
    period = attempt.watch(attempt.begin(step), min(filling + max(attempt.probe_window, 2 * STALLED), LONGEST_WINDOW))
    return attempt.observed(
        period, cells={each: _bystander(period, each) for each in others if each.own(period.requests)}
    )


def _bystander(period: Period, route: Route) -> Cell:
    longest = period.longest_wait(route)
    has_failed = not all(map(route.works, finished(route.own(period.requests))))
    return Cell("stalls" if has_failed or longest >= route.latency + STALLED else "works", round(longest, 1))


FAILURE = Failure(
    name="pile_up",
    order=50,
    mode=HANG,
    traits=Trait.QUEUE,
    verb="hang under load",
    activity="hangs while requests pile up",
    caption="While {} hangs and requests pile up",
    observe=observe,
    column=hang.FAILURE.column,
)
