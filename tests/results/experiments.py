"""Build dependency tests that find or rule out ``no-timeout`` in one experiment."""

from simian_army.core.model.resilience.experiments import Conditions, Experiment, ExperimentResult
from simian_army.core.model.resilience.model import ResilienceTest, Weakness

ID = "no-timeout"


def fails(*routes, event="hang", **conditions) -> ResilienceTest:
    experiment = Experiment(event, routes, "cart", Conditions(**conditions))
    weakness = Weakness(ID, "no response", "Set a timeout.", experiments=(experiment,))
    result = ExperimentResult(experiment, found=(ID,))
    return ResilienceTest("dependency", "cart", weaknesses=(weakness,), is_complete=True, experiments=(result,))


def passes(*routes, event="hang", **conditions) -> ResilienceTest:
    result = ExperimentResult(Experiment(event, routes, "cart", Conditions(**conditions)), ruled_out=(ID,))
    return ResilienceTest("dependency", "cart", ruled_out=(ID,), is_complete=True, experiments=(result,))
