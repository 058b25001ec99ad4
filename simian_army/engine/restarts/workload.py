"""Restart one workload by evicting its pods, in batches that the guards allow.

A rollout would be simpler, but it would push real releases out of the workload's revision history.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, suppress

from msgspec import Struct, field

from simian_army.core.clock import wait_until
from simian_army.core.errors import NOTHING_CHANGED, PlatformError
from simian_army.core.events import HeldFault, Phase, Run
from simian_army.core.model import Fault, Selector, Target
from simian_army.core.payloads import EffectData, EndData
from simian_army.core.protocols import ConfiguredMonkey
from simian_army.core.proxy_faults import RESTART_FAULT
from simian_army.core.reasons import NO_REASON, Code, Reason
from simian_army.engine.context import CheckContext, EngineContext
from simian_army.engine.guards import denials
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.inject import lease_problem
from simian_army.engine.record import record_intent, record_withdrawal
from simian_army.engine.restarts.plan import check_eviction, describe_denials, describe_error

PATIENCE = 30.0
"""Seconds to keep retrying a denied eviction. A disruption budget, for example, learns of a ready pod with a delay."""

POLL_INTERVAL = 1.0


class WorkloadRestart(Struct):
    """Evicts the given pods of one workload, and waits for their replacements.

    - ``checks``: the context with the guards that apply. ``entry``: the monkey as those guards should see it.
    - ``deadline``: the time limit, in monotonic seconds.
    - ``objection`` returns why no more pods may be evicted, if there is a reason.
    - ``is_cancelled`` returns True once even the wait for replacements must end.
    - ``evicted``: the number of pods evicted so far.
    """

    context: EngineContext
    checks: CheckContext
    entry: ConfiguredMonkey
    run: Run
    holder: FaultHolder
    in_flight: InFlight
    deadline: float
    objection: Callable[[], Reason]
    is_cancelled: Callable[[], bool]
    evicted: int = 0
    _batch: list[HeldFault] = field(default_factory=list)

    def restart(self, pods: Collection[Target]) -> Reason:
        """Replace these pods. Return why that was not completed, or ``NO_REASON``.

        A denial (``Code.DENIED``) is retried for a while, and any other reason ends the restart. The code is
        ``NOT_RECOVERED`` if a replacement did not become ready.

        Raises:
            LedgerError: an eviction could not be recorded.
        """
        clock = self.context.clock
        remaining = list(pods)
        give_up_at = clock.monotonic() + PATIENCE
        while remaining:
            evicted_before = self.evicted
            with ExitStack() as tracking:
                denial = self._evict_batch(remaining, tracking)
                if problem := self._wait_for_batch():
                    return problem
            if denial and denial.code is not Code.DENIED:
                return denial
            if self.evicted > evicted_before:
                give_up_at = clock.monotonic() + PATIENCE
            elif denial and clock.monotonic() >= give_up_at:
                return denial
            elif denial:
                wait_until(clock, self.is_cancelled, POLL_INTERVAL)
        return NO_REASON

    def _evict_batch(self, remaining: list[Target], tracking: ExitStack) -> Reason:
        """Evict pods and remove them from ``remaining``, until one is denied. Return that denial, if any."""
        try:
            peers = self.entry.platform.find(Selector("pod", (remaining[0].scope,)))
            running = {pod.id for pod in peers}
            remaining[:] = [pod for pod in remaining if pod.id in running]
            while remaining:
                if denial := self._reason_to_stop() or self._evict(remaining[0], peers, tracking):
                    return denial
                del remaining[0]
        except PlatformError as error:
            logging.getLogger(__name__).warning("a caller could not be restarted: %s", error)
            return Reason(Code.DENIED, describe_error(self.entry, error))
        return NO_REASON

    def _reason_to_stop(self) -> Reason:
        if self.context.clock.monotonic() >= self.deadline:
            return Reason(Code.TIME_OVER, "the time limit for the restarts was reached")
        return self.objection()

    def _evict(self, pod: Target, peers: Sequence[Target], tracking: ExitStack) -> Reason:
        """Check, record and send one eviction. Return the denial if it did not happen."""
        context = self.context
        checked = check_eviction(self.checks, self.entry, Fault(RESTART_FAULT, pod, restart_for=self.run.id), peers)
        if not checked.taken:
            return Reason(Code.DENIED, describe_denials(self.entry, denials(checked.verdicts)))
        tracking.enter_context(self.in_flight.under_way(self.run.id, pod.id))
        held, verdicts = record_intent(context, self.run, checked)
        if held is None:
            return Reason(Code.DENIED, describe_denials(self.entry, denials(verdicts)))
        if problem := lease_problem(context):
            record_withdrawal(context, held, problem)
            return Reason(Code.LEASE_LOST, problem)

        # Other runs must not be blamed for the errors of a caller that is being restarted.
        self.holder.pods.expect(held, context.clock.now())
        tracking.callback(self.holder.pods.forget, held)
        try:
            context.kinds[RESTART_FAULT].inject(held.fault, held.mark)
        except NOTHING_CHANGED as refusal:
            record_withdrawal(context, held, str(refusal))
            return Reason(Code.DENIED, str(refusal))
        except PlatformError as error:  # the eviction may have happened, so it is not sent again
            self.evicted += 1
            detail = f"cannot determine whether {pod} was evicted: {error}"
            self._record(Phase.UNKNOWN, held, EndData(fault=RESTART_FAULT, detail=detail))
            return Reason(Code.INJECTION_UNKNOWN, detail)
        self.evicted += 1
        self._batch.append(held)
        self._record(Phase.INJECTED, held, EffectData(fault=RESTART_FAULT))
        return NO_REASON

    def _wait_for_batch(self) -> Reason:
        """Wait until the evicted pods are gone and the workload is healthy again, and record the evictions' end."""
        clock = self.context.clock
        batch = self._batch
        self._batch = []
        if not batch:
            return NO_REASON
        pods = [held.fault.target for held in batch]
        started = clock.monotonic()
        limit = self.context.recovery_limit.total_seconds()
        wait_until(clock, lambda: self.is_cancelled() or self._are_replaced(pods), limit, POLL_INTERVAL)
        seconds = round(clock.monotonic() - started, 1)

        if self._are_replaced(pods):
            problem = NO_REASON
            ending = EndData(fault=RESTART_FAULT, detail="the pod was replaced", recovered=seconds)
        else:
            code = Code.ENDED_EARLY if self.is_cancelled() else Code.NOT_RECOVERED
            problem = Reason(code, f"its evicted pods had not been replaced by ready ones after {seconds:.0f} s")
            ending = EndData(fault=RESTART_FAULT, detail=problem.text, recovered=None)
        for held in batch:
            self._record(Phase.CLOSED, held, ending)
        return problem

    def _are_replaced(self, pods: Sequence[Target]) -> bool:
        platform = self.entry.platform
        with suppress(PlatformError):
            return all(platform.read(pod) is None for pod in pods) and platform.health(pods[0]).whole is True
        return False

    def _record(self, phase: Phase, held: HeldFault, data: EffectData | EndData) -> None:
        self.holder.write(self.context.event_factory.create(phase, self.run, held.fault.target, data))
