"""Predict a plan's experiments, and how many seconds they take on a sound service that starts quickly."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from simian_army.core.model.resilience.experiments import START, STOP, STOP_BUSY
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.names import STARTUP
from simian_army.core.model.resilience.settings import OUTAGE
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import HTTP
from simian_army.features.resilience.observations.outage import Trait
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.planning.software import Software
from simian_army.features.resilience.procedures.failure import Failure
from simian_army.features.resilience.registry import all_failures, per_route_failures
from simian_army.features.resilience.workers.planning import COMMAND_CHECK, JOB, worker_seconds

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
    """Return the names of the failures that a dependency's full test tries.

    ``written_to`` is the dependency's software if a route writes to it, and otherwise None.
    """
    left_out = set()
    for name, failure in all_failures().items():
        is_possible = failure.suits(protocol, written_to) and failure.can_run(plan)
        if not is_possible:
            left_out.add(name)
    return [event for event in failure_seconds(plan) if event not in left_out]


def expected_events(plan: Plan, test: ResilienceTest) -> list[str]:
    """Return the event of each experiment that a test will have, if every route uses its dependency."""
    if not test.dependency:
        if test.name == STARTUP:
            return [START]
        return [STOP_BUSY if plan.jobs else STOP]

    dependency = next((testable for testable in plan.testable if testable.name == test.dependency), None)
    if dependency is None:
        return []

    protocol = HTTP if dependency.scheme == "http" else ""
    written_to = dependency.software if plan.has_writes else None
    route_count = len(plan.endpoint.paths) or 1
    per_route = per_route_failures()
    events = []
    for event in plan.failures or failures_for(plan, protocol, written_to):
        repetitions = route_count if event in per_route else 1
        events += [event] * repetitions
    return events


def work_of(plan: Plan, test: ResilienceTest) -> list[Work]:
    """Return the steps that a test is expected to have: its experiments, preceded by a survey if it needs one.

    The survey checks a worker's job command, or examines how a service uses the dependency.
    """
    seconds = event_seconds(plan)
    experiments = [Work(test.title, event, seconds[event]) for event in expected_events(plan, test)]
    if plan.jobs:  # a worker
        is_first_test = test.title == plan.tests[0].title
        if is_first_test:  # the job command is checked only once
            return [Work(test.title, SURVEY, COMMAND_CHECK), *experiments]
    elif experiments and test.dependency:
        return [Work(test.title, SURVEY, _SURVEY), *experiments]
    return experiments


def duration_of(work: Sequence[Work], replicas: int = 1) -> int:
    """Return how many seconds these steps take on ``replicas`` parallel replicas.

    A test's steps form one sequence, which more replicas cannot speed up. Only a failure that needs its own replica
    forms a separate sequence.
    """
    needs_own_replica = {name for name, failure in all_failures().items() if not failure.shares_replica}
    seconds_by_sequence = defaultdict[tuple[str, str], float](float)
    for step in work:
        sequence = (step.test, step.event) if step.event in needs_own_replica else (step.test, "")
        seconds_by_sequence[sequence] += step.seconds

    evenly_spread = sum(seconds_by_sequence.values()) / replicas
    longest_sequence = max(seconds_by_sequence.values(), default=0.0)
    return round(max(evenly_spread, longest_sequence))


def expected_seconds(plan: Plan, replicas: int = 1) -> int:
    """Return how long all of a plan's experiments take."""
    work = []
    for test in plan.tests:
        work += work_of(plan, test)
    return duration_of(work, replicas)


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
