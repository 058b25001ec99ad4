"""Decide when a weakness is closed: every experiment that showed it has passed again, or a stricter one has.

A weakness remembers each route as an experiment of its own, so that different runs can settle different routes.
"""

from collections.abc import Iterable, Mapping
from math import inf

from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.util.values import replace

type Unsettled = Mapping[tuple[str, str], tuple[Experiment, ...]]
"""The experiments that have yet to pass, oldest first, keyed by test title and weakness ID."""

UNRECORDED = Experiment("")
"""Stands for the experiment of a weakness that was stored without one. Any test that rules it out settles this."""

MAX_REMEMBERED = 200
"""The most experiments that one weakness remembers; the oldest are dropped.

That is several times what one run can find, and bounds the history of a path that changes in every run.
"""


def without_doubtful_passes(report: ResilienceReport) -> ResilienceReport:
    """Return the report as it counts in a history. If the run itself cannot pass, only its findings count.

    A test that omitted experiments can close weaknesses, but has not passed.
    """
    if report.no_request_succeeded or report.inconclusive:
        tests = (replace(test, is_complete=False, ruled_out=(), experiments=()) for test in report.tests)
    elif any(test.omitted for test in report.tests):
        tests = (_as_incomplete(test) if test.omitted else test for test in report.tests)
    else:
        return report
    return replace(report, tests=tuple(tests))


def apply_report(unsettled: Unsettled, report: ResilienceReport) -> Unsettled:
    """Return what is unsettled after a report's passes and findings."""
    remaining = dict(settle(unsettled, report))
    for test in report.tests:
        for weakness in test.weaknesses:
            key = test.title, weakness.id
            found = experiments_of(weakness)
            earlier = (each for each in remaining.get(key, ()) if each not in found)
            remaining[key] = (*earlier, *found)[-MAX_REMEMBERED:]
    return remaining


def settle(unsettled: Unsettled, report: ResilienceReport) -> Unsettled:
    """Return what is unsettled after a report's passes, with the routes that are gone replaced by their successors."""
    if not unsettled:
        return unsettled
    tests = {test.title: test for test in without_doubtful_passes(report).tests}
    successors = tested_successors(report)
    remaining = {}
    for (title, weakness_id), experiments in unsettled.items():
        test = tests.get(title)
        current = dict.fromkeys(_with_successors(each, successors) for each in experiments)
        if left := tuple(each for each in current if not (test and _settles(test, weakness_id, each))):
            remaining[title, weakness_id] = left
    return remaining


def experiments_of(weakness: Weakness) -> tuple[Experiment, ...]:
    """Return the experiments that must pass to close a weakness."""
    return split_by_route(weakness.experiments) or (UNRECORDED,)


def split_by_route(experiments: Iterable[Experiment]) -> tuple[Experiment, ...]:
    """Return equivalent experiments that have at most one route each."""
    split: list[Experiment] = []
    for experiment in experiments:
        split += [replace(experiment, routes=(route,)) for route in experiment.routes] or [experiment]
    return tuple(dict.fromkeys(split))


def tested_successors(report: ResilienceReport) -> Mapping[str, str]:
    """Return the successors that an experiment has judged, so that a mistyped path inherits no weakness."""
    tests = without_doubtful_passes(report).tests
    judged = (each for test in tests for each in test.experiments if each.found or each.ruled_out)
    routes = {route for each in judged for route in each.experiment.routes}
    return {old: new for old, new in report.successors.items() if new in routes}


def _as_incomplete(test: ResilienceTest) -> ResilienceTest:
    return replace(test, is_complete=False, evidence=f"{test.evidence}; not run: {', '.join(test.omitted)}")


def _with_successors(experiment: Experiment, successors: Mapping[str, str]) -> Experiment:
    return replace(experiment, routes=tuple(successors.get(route, route) for route in experiment.routes))


def _settles(test: ResilienceTest, weakness_id: str, remembered: Experiment) -> bool:
    if remembered == UNRECORDED:
        return weakness_id in test.ruled_out
    return any(weakness_id in each.ruled_out and _covers(each.experiment, remembered) for each in test.experiments)


def _covers(passed: Experiment, remembered: Experiment) -> bool:
    return (
        passed.event == remembered.event
        and passed.dependency == remembered.dependency
        and all(route in passed.routes for route in remembered.routes)
        and _is_as_strict(passed.conditions, remembered.conditions)
    )


def _is_as_strict(passed: Conditions, remembered: Conditions) -> bool:
    return (
        passed.declared == remembered.declared
        and (passed.drain or 0) >= (remembered.drain or 0)
        and (passed.outage or 0) >= (remembered.outage or 0)
        and (passed.burst or 0) >= (remembered.burst or 0)
        and (passed.hang or inf) <= (remembered.hang or inf)
        and (passed.reconnect or inf) <= (remembered.reconnect or inf)
    )
