"""Restart one workload by evicting its pods, in batches that the guards allow.

A rollout would be simpler, but it would push real releases out of the workload's revision history.
"""

import logging
import math
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EffectData, EndData
from simian_army.core.model.entities import Fault, Selector, Target
from simian_army.core.model.proxy_faults import RESTART_FAULT
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import NOTHING_CHANGED, EvictionRefused, PlatformError
from simian_army.engine.context import CheckContext, EngineContext
from simian_army.engine.decisions.guards import denials
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.inject import lease_problem
from simian_army.engine.record import record_intent, record_withdrawal
from simian_army.extensions.restarts.health import CallerHealth
from simian_army.extensions.restarts.plan import check_eviction, describe_denials, describe_error
from simian_army.extensions.restarts.state import OUT_OF_TIME, RestartState

PATIENCE = 30.0
"""Seconds to keep retrying a denied eviction. A disruption budget, for example, learns of a ready pod with a delay."""

RETRY_INTERVAL = 1.0


class WorkloadRestart(Struct):
    """Evicts the given pods of one workload, and waits for their replacements.

    - ``checks``: the context with the guards that apply. ``monkey``: the latency fault's monkey.
    - ``deadline``: the time limit, in monotonic seconds.
    - ``check_health`` runs before each batch, and ``objection`` before each eviction. Each returns why nothing may
      be evicted, if there is a reason.
    - ``is_return``: True for the round after the delay.
    - ``evicted``: the number of pods evicted so far.
    """

    context: EngineContext
    checks: CheckContext
    monkey: ConfiguredMonkey
    state: RestartState
    health: CallerHealth
    holder: FaultHolder
    in_flight: InFlight
    deadline: float
    check_health: Callable[[], Reason]
    objection: Callable[[Target], Reason]
    is_return: bool
    evicted: int = 0
    _batch: list[HeldFault] = field(default_factory=list)

    def restart(self, pods: Collection[Target]) -> Reason:
        """Replace these pods. Return why that was not completed, or ``NO_REASON``.

        A denial (``Code.DENIED``) is retried for a while, and any other reason ends the restart. The code is
        ``RESTART_FAILED`` if a caller was not healthy.

        Raises:
            LedgerError: an eviction could not be recorded.
        """
        clock = self.context.clock
        remaining = list(pods)
        give_up_at = math.inf
        while remaining:
            if problem := self._out_of_time() or self.check_health():
                return problem
            evicted_before = self.evicted
            with ExitStack() as tracking:
                denial = self._evict_batch(remaining, tracking)
                if problem := self._wait_for_batch():
                    return problem
            if denial and denial.code is not Code.DENIED:
                return denial
            if self.evicted > evicted_before:
                give_up_at = math.inf
            elif denial and clock.monotonic() >= give_up_at:
                return denial
            elif denial:
                give_up_at = min(give_up_at, clock.monotonic() + PATIENCE)
                clock.wait(self.context.stopping, RETRY_INTERVAL)
        return NO_REASON

    def _evict_batch(self, remaining: list[Target], tracking: ExitStack) -> Reason:
        """Evict pods and remove them from ``remaining``, until one is denied. Return that denial, if any."""
        try:
            peers = self.monkey.platform.find(Selector("pod", (remaining[0].scope,)))
            running = {pod.id: pod for pod in peers}
            remaining[:] = [running[pod.id] for pod in remaining if pod.id in running]
            while remaining:
                pod = remaining[0]
                if denial := self._out_of_time() or self.objection(pod) or self._evict(pod, peers, tracking):
                    return denial
                del remaining[0]
        except PlatformError as error:
            logging.getLogger(__name__).warning("a caller could not be restarted: %s", error)
            return Reason(Code.DENIED, describe_error(self.monkey, error))
        return NO_REASON

    def _out_of_time(self) -> Reason:
        return OUT_OF_TIME if self.context.clock.monotonic() >= self.deadline else NO_REASON

    def _evict(self, pod: Target, peers: Sequence[Target], tracking: ExitStack) -> Reason:
        """Check, record and send one eviction. Return the denial if it did not happen."""
        context = self.context
        checked = check_eviction(
            self.checks, self.monkey, Fault(RESTART_FAULT, pod, restart_for=self.state.held.run.id), peers
        )
        if not checked.taken:
            return Reason(Code.DENIED, describe_denials(self.monkey, denials(checked.decisions)))
        tracking.enter_context(self.in_flight.under_way(self.state.held.run.id, pod.id))
        held, decisions = record_intent(context, self.state.held.run, checked)
        if held is None:
            return Reason(Code.DENIED, describe_denials(self.monkey, denials(decisions)))
        if problem := lease_problem(context):
            record_withdrawal(context, held, problem)
            return Reason(Code.LEASE_LOST, problem)

        # Other runs must not be blamed for the errors of a caller that is being restarted.
        self.holder.evidence.pods.expect(held, context.clock.now())
        tracking.callback(self.holder.evidence.pods.forget, held.key)
        return self._send(held)

    def _send(self, held: HeldFault) -> Reason:
        """Send a recorded eviction, and record the response. Return why it did not succeed, or ``NO_REASON``."""
        context = self.context
        pod = held.fault.target
        try:
            context.kinds[RESTART_FAULT].inject(held.fault, held.mark)
        except NOTHING_CHANGED as refusal:
            record_withdrawal(context, held, str(refusal))
            return Reason(Code.DENIED, str(refusal))
        except EvictionRefused as refusal:
            self._note_eviction(held)
            self.holder.evidence.pods.note_refusal(self.state.held, str(refusal))
            self._record(Phase.CLOSED, held, EndData(fault=RESTART_FAULT, detail=str(refusal), recovered=None))
            return Reason(Code.EVICTION_REFUSED, str(refusal))
        except PlatformError as error:  # the eviction may have happened, so it is not sent again
            self._count(held)
            detail = f"cannot determine whether {pod} was evicted: {error}"
            self._record(Phase.UNKNOWN, held, EndData(fault=RESTART_FAULT, detail=detail))
            return Reason(Code.INJECTION_UNKNOWN, detail)
        self._count(held)
        self._batch.append(held)
        self._record(Phase.INJECTED, held, EffectData(fault=RESTART_FAULT))
        return NO_REASON

    def _count(self, held: HeldFault) -> None:
        self.evicted += 1
        self._note_eviction(held)

    def _note_eviction(self, held: HeldFault) -> None:
        self.state.note_eviction(held.fault.target, is_return=self.is_return)
        self.holder.evidence.pods.note_restart(self.state.held, held.fault.target)

    def _wait_for_batch(self) -> Reason:
        """Wait until the evicted pods are gone and the workload is healthy again, and record the evictions' end."""
        clock = self.context.clock
        batch = self._batch
        self._batch = []
        if not batch:
            return NO_REASON
        started = clock.monotonic()
        problem = self.health.wait_for_replacements([held.fault.target for held in batch])
        if problem:
            ending = EndData(
                fault=RESTART_FAULT, detail=f"stopped waiting for a replacement: {problem}", recovered=None
            )
        else:
            seconds = round(clock.monotonic() - started, 1)
            ending = EndData(fault=RESTART_FAULT, detail="the pod was replaced", recovered=seconds)
        for held in batch:
            self._record(Phase.CLOSED, held, ending)
        return problem

    def _record(self, phase: Phase, held: HeldFault, data: EffectData | EndData) -> None:
        self.holder.write(self.context.event_factory.create(phase, self.state.held.run, held.fault.target, data))
