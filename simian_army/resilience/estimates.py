"""Predict a plan's experiments, and how many seconds they take on a sound service that starts quickly."""

from __future__ import annotations

from collections.abc import Mapping

from simian_army.core.experiments import START, STOP, STOP_BUSY
from simian_army.core.resilience import OUTAGE, STARTUP, ResilienceTest
from simian_army.resilience.harness.messages import HTTP
from simian_army.resilience.outage import Trait
from simian_army.resilience.plan import Plan
from simian_army.resilience.registry import all_failures
from simian_army.resilience.scenarios.failure import Failure
from simian_army.resilience.workers.planning import COMMAND_CHECK, JOB, worker_seconds

# These are typical measurements. They are only shown, and limit nothing.
SURVEY = 10.0
_START = 5.0
_STOP = 15.0
_RECOVERY = 6.0
_TIMEOUTS = 13.0
_PILING_UP = 10.0
_PROBE_WINDOW = 32.0

_PROBE_CHECKS = ("liveness-follows-dependency", "readiness-follows-dependency")


def failure_seconds(plan: Plan) -> Mapping[str, float]:
    """Return the duration of each failure that a dependency test can try, by event."""
    if plan.jobs:
        return worker_seconds(plan)
    return {name: _seconds_of(failure, plan) for name, failure in all_failures().items()}


def event_seconds(plan: Plan) -> Mapping[str, float]:
    """Return the duration of each experiment that this kind of service has, by event."""
    lifecycle = {STOP_BUSY: JOB} if plan.jobs else {START: _START, STOP: _STOP}
    return {**lifecycle, **failure_seconds(plan)}


def failures_for(plan: Plan, protocol: str) -> list[str]:
    """Return the events of the whole test of a dependency that speaks this protocol."""
    foreign = {name for name, failure in all_failures().items() if failure.protocol not in ("", protocol)}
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
    per_route = {name for name, failure in all_failures().items() if failure.is_per_route}
    events = plan.failures or failures_for(plan, HTTP if dependency.scheme == "http" else "")
    return [event for event in events for _ in range(routes if event in per_route else 1)]


def expected_seconds(plan: Plan) -> int:
    """Return how long all experiments take, one after another."""
    seconds = event_seconds(plan)
    experiments = sum(seconds[event] for test in plan.tests for event in expected_events(plan, test))
    preparation = COMMAND_CHECK if plan.jobs else SURVEY * len(plan.testable)
    return round(experiments + preparation)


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
    return _START + max(window, _RECOVERY)
