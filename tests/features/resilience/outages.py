"""Build the observations of a failure from handwritten periods."""

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.features.resilience.failures import failover
from simian_army.features.resilience.observations.lifecycle import Lifecycle
from simian_army.features.resilience.observations.outage import Outage
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.registry import all_failures

PRODUCTS = Route(0, "/products", frozenset({200}), 0.01, keeps_alive=True)


def outage(event, period, recovery=None, *, liveness_window=0, **usage):
    """By default, there is one route, which calls the dependency."""
    failure = all_failures()[event]
    usage = Usage(Dependency("cache"), **{"routes": [PRODUCTS], "calling": frozenset({0}), **usage})
    usage = usage.after_refusal(period) if event == "refusal" else usage
    experiment = Experiment(event, conditions=failure.conditions(ResilienceSettings(), ""))
    cell = failover.cell if event == "failover" else Period.cell
    cells = {route: cell(period, route, 65) for route in usage.routes}
    lifecycle = Lifecycle(liveness_window=liveness_window)
    return Outage(experiment, failure.traits, failure.verb, usage, period, recovery, lifecycle, cells)
