"""The progress of a fault whose callers are restarted, and the problems that the restarts met."""

import math
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import cast

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault
from simian_army.core.evidence.restart_problems import LastChange, RestartProblem, Symptom
from simian_army.core.model.entities import Target
from simian_army.core.model.proxy_faults import ProxyPodFault
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import STOPPING
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.open_fault import FAULT_ENDED, OpenFault, TwoStepRevert
from simian_army.measuring.outages import WINDOW
from simian_army.measuring.request_stream import RequestStream
from simian_army.results.base.run_record import HARM

RESTART_AFTER = frozenset(
    {
        Code.TIME_OVER,
        Code.REQUESTED,
        Code.STEADY_STATE_BROKEN,
        Code.STEADY_STATE_UNKNOWN,
        Code.POD_CRASHED,
        Code.SHARED_FAILURE,
        Code.NO_EFFECT,
        Code.EFFECT_GONE,
        Code.RESTART_FAILED,
    }
)
"""The endings after which callers are restarted again. After any other, such as a halt, no more pods are evicted."""

CURED_FOR = 3.0
"""The seconds without an error, at the end of a run, that show a cure. The proxy pods exit at least 5 s earlier."""

RESTORED = "the Service is restored, and no delay is in effect"
OUT_OF_TIME = Reason(Code.TIME_OVER, "the time limit for the restarts was reached")


class RestartState(Struct):
    """The progress of one fault's restarts, and their evidence.

    - ``routes`` returns the requests that show the callers' health.
    - ``revert`` restores the Service first, and keeps the proxy pods until the callers have been restarted again.
    - ``last_evicted``: one evicted pod of each restarted caller.
    - ``_last_restarted``: the caller that lost a pod most recently.
    - ``_unchecked``: the callers that have lost a pod since the last successful health check.
    - ``_measured``: the callers that had a route when a pod was evicted.
    """

    context: EngineContext
    fault: OpenFault
    routes: Callable[[], list[RequestStream]]
    revert: TwoStepRevert = field(default_factory=lambda: TwoStepRevert(RESTART_AFTER, RESTORED, OUT_OF_TIME))
    last_evicted: dict[str, Target] = field(default_factory=dict)
    _last_step: LastChange = LastChange.REDIRECTION
    _last_restarted: str = ""
    _last_restarted_at: float = 0.0  # Unix time
    _unchecked: frozenset[str] = frozenset()
    _measured: frozenset[str] = frozenset()
    _problems: tuple[RestartProblem, ...] = ()

    @property
    def held(self) -> HeldFault:
        """The latency fault."""
        return self.fault.held

    @property
    def kind(self) -> ProxyPodFault:
        """The latency fault's plug-in."""
        return cast("ProxyPodFault", self.context.kinds[self.held.fault.kind])

    @property
    def was_delayed(self) -> bool:
        """True once the delay has begun."""
        return self.revert.effect_until < math.inf

    @property
    def _last_change(self) -> LastChange:
        # Without a delay, the first restart remains the suspect after the Service has been restored.
        is_restored = self.revert.is_restored and self.was_delayed
        if is_restored and self._last_step is not LastChange.SECOND_RESTART:
            return LastChange.RESTORATION
        return self._last_step

    # The phases

    def begin_delay(self) -> datetime | None:
        """Start the fault's ``hold`` and return its end, or return None if the fault is ending."""
        clock = self.context.clock
        hold = self.held.fault.hold
        if self.fault.end_reason or self.revert.why_released:
            return None
        self.revert.effect_until = clock.monotonic() + hold.total_seconds()
        return clock.now() + hold

    def finish(self, why: Reason = FAULT_ENDED) -> None:
        """Restart no more callers, and let the revert delete the proxy pods."""
        self.revert.release(why)

    def why_finished(self) -> Reason:
        """Return why no more pods may be evicted or waited for, such as a halt, or ``NO_REASON``."""
        if self.context.stopping.is_set():
            return self.revert.why_released or Reason(Code.SHUTDOWN, STOPPING)
        return self.revert.why_released

    # The evidence

    def note_eviction(self, pod: Target, *, is_return: bool) -> None:
        """Record that a caller's pod was, or may have been, evicted."""
        self.last_evicted[pod.group] = pod
        self._last_restarted = pod.group
        self._last_restarted_at = self.context.clock.now().timestamp()
        self._last_step = LastChange.SECOND_RESTART if is_return else LastChange.FIRST_RESTART
        self._unchecked |= {pod.group}
        self._measured |= self._callers_with_routes()

    def note_healthy(self) -> None:
        """Record that all callers have passed a health check. It says nothing about one that has lost its routes."""
        self._unchecked &= self._measured - self._callers_with_routes()
        if self.revert.is_paused:
            # The check does not cover every probe, such as those of a game day.
            self._problems = tuple(
                problem if problem.symptom is Symptom.PROBE_FAILED else _cured(problem) for problem in self._problems
            )

    def note_violation(self, why: Reason) -> None:
        """Record a configured probe's failure as a problem of the restarts, unless the delay may have caused it."""
        if self._last_change is not (LastChange.SECOND_RESTART if self.was_delayed else LastChange.FIRST_RESTART):
            return
        # Unlike requests, a metric may show the delay's harm only after the Service has been restored.
        may_lag = not (self._failed_probes() or self.held.run.measures.game_day_probe)
        if self.was_delayed and (may_lag or self.fault.end_reason.code in HARM):
            return
        self.note_problem(self._last_restarted, Symptom.PROBE_FAILED, why.text)

    def note_problem(self, caller: str, symptom: Symptom, detail: str, *, is_disturbed: bool = False) -> Reason:
        """Record a failed health check unless it only confirms an earlier one, and return it as a reason to stop."""
        problem = RestartProblem(caller, symptom, self._last_change, detail, is_disturbed=is_disturbed)
        known = {(earlier.caller, earlier.symptom) for earlier in self._problems if not earlier.is_cured}
        if (caller, symptom) not in known:
            self._problems += (problem,)
        reason = Reason(Code.RESTART_FAILED, str(problem))
        if self.fault.end_reason.code is Code.TIME_OVER:
            # The revert's event stores this, so that the fault cannot pass if another process has to judge it.
            self.fault.deviation = self.fault.deviation or reason
        return reason

    def evidence(self) -> Sequence[RestartProblem]:
        """Return the problems that the restarts met. Call this when the run's measurements are complete."""
        if self._problems:
            return [_cured(problem) if self._has_stopped_failing(problem) else problem for problem in self._problems]
        why = self.why_finished().text
        return [
            RestartProblem(caller, Symptom.UNCONFIRMED, self._last_change, why) for caller in sorted(self._unchecked)
        ]

    def _callers_with_routes(self) -> set[str]:
        return {caller for route in self.routes() for caller in route.source.workloads}

    def _failed_probes(self) -> list[RequestStream]:
        """Return the monkey's HTTP probes that have lost a request since the last eviction."""
        probes = [route for route in self.routes() if route.is_configured_evidence]
        since = self._last_restarted_at - WINDOW  # an eviction also cuts the requests in flight
        return [probe for probe in probes if any(request.has_failed for request in probe.sent_since(since))]

    def _has_stopped_failing(self, problem: RestartProblem) -> bool:
        """Check a caller's last requests. Its pool leaves the proxy pods only when they exit, after the restarts."""
        routes = []
        if problem.symptom is Symptom.FAILING:
            routes = [route for route in self.routes() if route.source.accountable == problem.caller]
        elif problem.symptom is Symptom.PROBE_FAILED:
            routes = self._failed_probes()
        return bool(routes) and all(route.has_succeeded_since(route.history[-1].at - CURED_FOR) for route in routes)


def _cured(problem: RestartProblem) -> RestartProblem:
    """Note that a problem is gone. Only harm that began while the Service was redirected counts as cured."""
    return replace(problem, is_cured=problem.began_redirected and problem.symptom is not Symptom.UNCONFIRMED)
