"""Check the callers' pods and requests between evictions, and record any problem as evidence."""

from collections.abc import Callable, Sequence
from math import ceil

from simian_army.core.evidence.restart_problems import Symptom
from simian_army.core.model.entities import Health, Target
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.engine.hold import FaultHolder
from simian_army.extensions.restarts.plan import describe_error
from simian_army.extensions.restarts.state import RestartState
from simian_army.measuring.request_stream import RequestStream

BASELINE = 5.0
"""The seconds of one measurement. At the lowest request rate, that is ten requests."""

LONGEST_BASELINE = 10.0
"""The extra seconds to wait for a route's first response in a measurement, unless its owner's timeout is longer."""

BASELINE_TRIES = 3
"""How often to measure a route that has errors. A pod that has just started may fail its first requests."""

FAILING_SHARE = 0.05
"""The share of failed requests from which a caller is blamed.

A route that always loses 1% of its requests has an error in all three measurements of one check in sixteen.
"""

POLL_INTERVAL = 1.0


class CallerHealth(Value):
    """The health checks of one fault's restarts. Each returns why the round must stop, or ``NO_REASON``."""

    state: RestartState
    holder: FaultHolder
    monkey: ConfiguredMonkey

    def check(self, interruption: Callable[[], Reason]) -> Reason:
        """Check that all restarted callers are ready, and that no measured route keeps failing.

        The check ends early if ``interruption`` returns a reason.
        """
        for pod in list(self.state.last_evicted.values()):
            if problem := interruption() or self._wait_until_ready(pod, ()):
                return problem
        if problem := self._check_requests(interruption):
            return problem
        self.state.note_healthy()
        return NO_REASON

    def wait_for_replacements(self, evicted: Sequence[Target]) -> Reason:
        """Wait until these pods of one workload are gone, and the workload is healthy again."""
        return self._wait_until_ready(evicted[0], evicted)

    def _wait_until_ready(self, member: Target, evicted: Sequence[Target]) -> Reason:
        state = self.state
        clock = state.context.clock
        limit = state.context.recovery_limit.total_seconds()
        deadline = clock.monotonic() + limit
        while not (health := self._read_health(member, evicted)).whole:
            if why := state.why_finished():
                return why
            if clock.monotonic() >= deadline:
                symptom = Symptom.UNCONFIRMED if health.whole is None else Symptom.NOT_READY
                if symptom is Symptom.NOT_READY:
                    self.holder.evidence.note_failure(state.held.key, member.group)
                return state.note_problem(member.group, symptom, f"after {limit:g} s, {health.detail}")
            wait_until(clock, lambda: bool(state.why_finished()), POLL_INTERVAL, POLL_INTERVAL / 5)
        return NO_REASON

    def _read_health(self, member: Target, evicted: Sequence[Target]) -> Health:
        """Return a workload's health, which counts as unknown while it may still include an evicted pod."""
        platform = self.monkey.platform
        try:
            is_terminating = any(platform.read(pod) for pod in evicted)
            health = platform.health(member)
        except PlatformError as error:
            return Health(None, 0, 0, f"its health could not be read: {describe_error(self.monkey, error)}")
        if is_terminating and health.whole:
            return Health(None, health.ready, health.wanted, "an evicted pod was still terminating")
        return health

    def _check_requests(self, interruption: Callable[[], Reason]) -> Reason:
        """Measure until every route has had one measurement without an error, or a route has used up its tries."""
        started = self.state.context.clock.now().timestamp()
        suspects = self.state.routes()
        failing = list[RequestStream]()
        tries = 0
        while suspects and not failing:
            suspects = self._measure(suspects, interruption)
            if why := interruption():
                return why
            tries += 1
            failing = [route for route in suspects if tries >= _most_tries(route)]
        problems = [self._note_failure(route, started) for route in failing]
        return problems[0] if problems else interruption()

    def _measure(self, routes: Sequence[RequestStream], interruption: Callable[[], Reason]) -> list[RequestStream]:
        """Take one measurement, and return the routes that had an error or no response."""
        clock = self.state.context.clock
        started = clock.now().timestamp()
        self.holder.evidence.measurements.begin_baseline(self.state.held)

        def has_responses() -> bool:
            return all(route.sent_since(started) for route in routes)

        wait_until(clock, lambda: bool(interruption()), BASELINE)
        longest_wait = max(LONGEST_BASELINE, *(route.source.limits.timeout or 0 for route in routes))
        wait_until(clock, lambda: bool(interruption()) or has_responses(), longest_wait)
        return [route for route in routes if not route.has_succeeded_since(started)]

    def _note_failure(self, route: RequestStream, started: float) -> Reason:
        state = self.state
        caller = route.source.accountable
        requests = route.sent_since(started)
        failed = sum(request.has_failed for request in requests)
        detail = f"{failed} of {len(requests)} requests failed ({route.last_failure})"
        if not failed:
            detail = "no request got a usable response"

        # A configured probe names no caller, and the steady state's own rules decide whether it fails the run.
        is_failing = caller and failed and failed >= FAILING_SHARE * len(requests)
        if not is_failing or route.source.find_excuse(()):
            return state.note_problem(caller or route.source.template.probe, Symptom.UNCONFIRMED, detail)
        self.holder.evidence.note_failure(state.held.key, route.source.group)
        if self.holder.evidence.pods.is_hit_by_own_run(state.held.key, caller):
            detail += "; another fault may have been the cause"
            return state.note_problem(caller, Symptom.FAILING, detail, is_disturbed=True)
        return state.note_problem(caller, Symptom.FAILING, detail)


def _most_tries(route: RequestStream) -> int:
    """Return how often to measure a route that has errors. The last try begins after its owner's tolerance."""
    limits = route.source.limits
    tolerated = limits.tolerance if limits.replaces_outage_rules else None
    return max(BASELINE_TRIES, ceil((tolerated or 0) / BASELINE) + 1)
