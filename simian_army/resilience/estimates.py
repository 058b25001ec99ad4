"""Predict a plan's experiments, and how many seconds they take on a sound service that starts quickly."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from simian_army.core.resilience.experiments import START, STOP, STOP_BUSY
from simian_army.core.resilience.model import OUTAGE, STARTUP, ResilienceTest
from simian_army.core.values import Value
from simian_army.resilience.harness.messages import HTTP
from simian_army.resilience.observations.outage import Trait
from simian_army.resilience.planning.plan import Plan
from simian_army.resilience.planning.software import Software
from simian_army.resilience.procedures.failure import Failure
from simian_army.resilience.registry import all_failures, per_route_failures
from simian_army.resilience.workers.planning import COMMAND_CHECK, JOB, worker_seconds

SURVEY = "survey"
"""The step before a test's experiments, which examines the use of a dependency, or a worker's job command."""

# These are typical measurements. They are only shown, and limit nothing.
_SURVEY = 10.0
_START = 5.0
_STOP = 15.0
_RECOVERY = 6.0
_TIMEOUTS = 13.0
_PILING_UP = 10.0
_DEMOTION = 12.0
_PROBE_WINDOW = 32.0

_PROBE_CHECKS = ("liveness-follows-dependency", "readiness-follows-dependency")


class Work(Value):
    """One step of the ``test`` with this title: an experiment's ``event``, or ``SURVEY``."""

    test: str
    event: str
    seconds: float


def failure_seconds(plan: Plan) -> Mapping[str, float]:
    """Return the duration of each failure that a dependency test can try, by event."""
    if plan.jobs:
        return worker_seconds(plan)
    return {name: _seconds_of(failure, plan) for name, failure in all_failures().items()}


def event_seconds(plan: Plan) -> Mapping[str, float]:
    """Return the duration of each experiment that this kind of service has, by event."""
    lifecycle = {STOP_BUSY: JOB} if plan.jobs else {START: _START, STOP: _STOP}
    return {**lifecycle, **failure_seconds(plan)}


def failures_for(plan: Plan, protocol: str, written_to: Software | None) -> list[str]:
    """Return the events of a dependency's whole test, given its protocol, and its software if a route writes to it."""
    foreign = {
        name
        for name, failure in all_failures().items()
        if not (failure.suits(protocol, written_to) and failure.can_run(plan))
    }
    return [event for event in failure_seconds(plan) if event not in foreign]


def expected_events(plan: Plan, test: ResilienceTest) -> list[str]:
    """Return the event of each experiment that a test will have, if every route uses its dependency."""
    if not test.dependency:
        stop = STOP_BUSY if plan.jobs else STOP
        return [START if test.name == STARTUP else stop]
    dependency = next((each for each in plan.testable if each.name == test.dependency), None)
    if dependency is None:
        return []
    routes = len(plan.endpoint.paths) or 1
    per_route = per_route_failures()
    protocol = HTTP if dependency.scheme == "http" else ""
    written_to = dependency.software if plan.has_writes else None
    events = plan.failures or failures_for(plan, protocol, written_to)
    return [event for event in events for _ in range(routes if event in per_route else 1)]


def work_of(plan: Plan, test: ResilienceTest) -> list[Work]:
    """Return the steps that a test is expected to have."""
    seconds = event_seconds(plan)
    work = [Work(test.title, event, seconds[event]) for event in expected_events(plan, test)]
    if plan.jobs:
        return [Work(test.title, SURVEY, COMMAND_CHECK), *work] if test.title == plan.tests[0].title else work
    return [Work(test.title, SURVEY, _SURVEY), *work] if work and test.dependency else work


def duration_of(work: Sequence[Work], replicas: int = 1) -> int:
    """Return how long these steps take. Those that share a replica run one after another, however many there are."""
    separate = {name for name, failure in all_failures().items() if not failure.shares_replica}
    sequences = defaultdict[tuple[str, str], float](float)
    for each in work:
        sequences[each.test, each.event if each.event in separate else ""] += each.seconds
    return round(max([sum(sequences.values()) / replicas, *sequences.values()]))


def expected_seconds(plan: Plan, replicas: int = 1) -> int:
    """Return how long all of a plan's experiments take."""
    return duration_of([each for test in plan.tests for each in work_of(plan, test)], replicas)


def _seconds_of(failure: Failure, plan: Plan) -> float:
    has_probes = any(check not in plan.unobservable for check in _PROBE_CHECKS)
    window = _PROBE_WINDOW if has_probes else 0.0
    if Trait.ERRORS in failure.traits:
        return (plan.settings.outage or OUTAGE).total_seconds() + _RECOVERY
    if Trait.SILENCE in failure.traits:
        return max(window, _TIMEOUTS) + _RECOVERY
    if Trait.QUEUE in failure.traits:
        return _START + _PILING_UP + max(window, _RECOVERY) + _RECOVERY
    if Trait.START in failure.traits:
        return 2 * _START + _RECOVERY
    if Trait.READ_ONLY in failure.traits:
        return _START + _DEMOTION
    return _START + max(window, _RECOVERY)
