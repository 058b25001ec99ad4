"""The dependency freezes under a full pool, while requests keep arriving and pile up."""

from __future__ import annotations

from simian_army.core.resilience import Cell
from simian_army.resilience.failures import hang
from simian_army.resilience.harness.messages import HANG
from simian_army.resilience.outage import Outage, Trait
from simian_army.resilience.scenarios.failure import Failure, Trial
from simian_army.resilience.scenarios.periods import LONGEST_WINDOW
from simian_army.resilience.timeline import STALLED, Period
from simian_army.resilience.traffic import Route, finished

_LONGEST_FILLING = 30.0
"""The most seconds to spend on piling up requests, however low the rate is."""


def observe(trial: Trial) -> Outage:
    """Let the quick routes' requests pile up, and watch the probes and the routes that do not use the dependency."""
    quick = trial.quick_routes
    others = [route for route in trial.routes if route not in trial.usage.used_routes]
    reserved = len(trial.routes) - len(quick)  # a slow route may still have a request in flight too
    room = max(1, (trial.settings.outstanding - reserved) // len(quick))
    step = trial.traffic([*quick, *others])
    piling = {route.index for route in quick}
    step = step._replace(limits=[room if index in piling else own for index, own in enumerate(step.limits)])
    filling = min(room * (len(quick) + len(others)) / trial.settings.rate, _LONGEST_FILLING)
    period = trial.watch(trial.begin(step), min(filling + max(trial.probe_window, 2 * STALLED), LONGEST_WINDOW))
    return trial.observed(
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
