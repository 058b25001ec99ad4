"""Run the steps of a latency fault whose callers are restarted.

1. The injection has redirected the Service, with no delay yet.
2. Restart the callers, so that their pools connect through the proxy.
3. Measure the baseline, and add the delay.
4. The ``FaultHolder`` removes the delay and restores the Service. It does not wait for this module.
5. Restart the callers again. The ``FaultHolder`` then deletes the proxy pods, or earlier if it has to.

The callers' health is checked before each batch of evictions, and after the last one. Any problem stops the round.

The fault stays active in the ledger until its proxy pods are deleted. After a crash at any step, the watchdog or the
next agent therefore reverts it like any other fault, and restarts nothing.
"""

import logging
from collections.abc import Callable, Collection
from contextlib import suppress

from msgspec import Struct, field

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import DelayData, RestartData
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import counted
from simian_army.core.util.threads import start_thread
from simian_army.core.util.times import TimeForm, format_time
from simian_army.engine.context import EngineContext
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.observe import EFFECT_TIMEOUT, await_effect
from simian_army.engine.open_fault import undone_reason
from simian_army.extensions.restarts.health import CallerHealth
from simian_army.extensions.restarts.measurable import opt_in_denial
from simian_army.extensions.restarts.plan import RestartPlan, describe_error, guards_for_restarts
from simian_army.extensions.restarts.state import RestartState
from simian_army.extensions.restarts.workload import WorkloadRestart
from simian_army.results.base.run_record import HARM

RESERVE = 30.0
"""The seconds of each time limit in which no eviction starts, which leaves time for the last batch and the baseline."""

UNMEASURED = Reason(Code.DENIED, "it is no longer measured")


class CallerRestarts(Struct):
    """Runs steps 2, 3 and 5 of one fault, in a thread of its own.

    ``_original_pods`` has the IDs of the pods that each restarted workload had before step 2.
    ``_refused`` has the workloads whose webhook refused an eviction. They get no second request.
    """

    context: EngineContext
    holder: FaultHolder
    in_flight: InFlight
    state: RestartState
    plan: RestartPlan
    note_delay: Callable[[], None]
    _original_pods: dict[str, set[str]] = field(default_factory=dict)
    _refused: set[str] = field(default_factory=set)

    def start(self) -> None:
        """Start the steps in the background."""
        start_thread(self._run)

    @property
    def _health(self) -> CallerHealth:
        return CallerHealth(self.state, self.holder, self.plan.monkey)

    def _run(self) -> None:
        state = self.state
        with self.holder.injecting():  # a process that stops waits until the last eviction is recorded
            try:
                self._move_to_proxy()
                self._add_delay()
                wait_until(self.context.clock, self._is_delay_over, state.held.fault.lifetime.total_seconds())
                self._move_back()
            except Exception as error:  # whatever fails, the fault must end
                logging.getLogger(__name__).exception("the callers could not be restarted")
                text = f"the callers could not be restarted: {describe_error(self.plan.monkey, error)}"
                why = Reason(Code.RESTART_FAILED, text)
                self._end(why)
                state.finish(why)
            finally:
                state.finish()

    # The steps

    def _move_to_proxy(self) -> None:
        """Step 2."""
        held = self.state.held
        self.state.kind.wait_for_switch(held.fault, self._is_ending)
        for group, reason in self.plan.left_alone.items():
            self._record(group, 0, Reason(Code.DENIED, reason), is_return=False)

        time_for_later_steps = held.fault.hold + self.plan.limit
        deadline = held.until - time_for_later_steps.total_seconds() - RESERVE
        for group in self.plan.pod_counts:
            if self._is_ending():
                return
            pods = self._pods_of(group)
            self._original_pods[group] = {pod.id for pod in pods}
            problem = self._restart(group, pods, deadline, is_return=False)
            if problem.code is Code.RESTART_FAILED:
                self._end(problem)
            elif problem.code is Code.EVICTION_REFUSED:
                self._refused.add(group)

    def _add_delay(self) -> None:
        """Step 3. The health check's last measurement is the baseline."""
        state = self.state
        held = state.held
        if problem := self._check_redirected_callers() or self._check_redirection():
            self._end(problem)
        until = state.begin_delay()
        if until is None:
            return
        self.note_delay()
        create_event = self.context.event_factory.create
        data = DelayData(fault=held.fault.kind, until=until, detail=f"until {format_time(until, TimeForm.SECOND)}")
        state.revert.unconfirmed_start = create_event(Phase.DELAYED, held.run, held.fault.target, data)
        state.kind.start_delay(held.fault, until)
        wait_until(self.context.clock, lambda: self._is_ending() or self._is_delaying(), EFFECT_TIMEOUT, every=0.5)
        if self._is_ending():
            return
        state.revert.unconfirmed_start = None
        self.holder.write(create_event(Phase.DELAYED, held.run, held.fault.target, data))
        if evidence := await_effect(self.context, held, self._is_ending):
            self.holder.note_effect(held, evidence)

    def _move_back(self) -> None:
        """Step 5."""
        state = self.state
        held = state.held
        if state.why_finished() or not state.last_evicted:
            return
        deadline = min(held.until, self.context.clock.monotonic() + self.plan.limit.total_seconds()) - RESERVE
        state.kind.wait_for_switch(held.fault, lambda: bool(state.why_finished()))
        for group in [group for group in state.last_evicted if group not in self._refused]:
            replacements = [pod for pod in self._pods_of(group) if pod.id not in self._original_pods[group]]
            problem = self._restart(group, replacements, deadline, is_return=True)
            if problem.code is Code.RESTART_FAILED or state.why_finished():
                return
        self._check_restored_callers()

    def _restart(self, group: str, pods: Collection[Target], deadline: float, *, is_return: bool) -> Reason:
        """Replace these pods of one caller, and record that. Return why it was not completed, or ``NO_REASON``."""
        restart = WorkloadRestart(
            context=self.context,
            checks=guards_for_restarts(self.context, are_replacements=is_return),
            monkey=self.plan.monkey,
            state=self.state,
            health=self._health,
            holder=self.holder,
            in_flight=self.in_flight,
            deadline=deadline,
            check_health=self._check_restored_callers if is_return else self._check_redirected_callers,
            objection=self._objection_to_return if is_return else self._objection_to_move,
            is_return=is_return,
        )
        problem = restart.restart(pods)
        self._record(group, restart.evicted, problem, is_return=is_return)
        return problem

    # The checks, each of which returns a reason to stop or ``NO_REASON``

    def _check_redirected_callers(self) -> Reason:
        with suppress(PlatformError):  # it is checked again just before an eviction or the delay
            self._check_redirection()
        return self._health.check(self._why_ending)

    def _check_restored_callers(self) -> Reason:
        return self._health.check(self.state.why_finished)

    def _check_redirection(self) -> Reason:
        """End the fault if another controller has restored the Service. Raises ``PlatformError`` if that is unknown."""
        evidence = self.state.kind.observe_redirection(self.state.held.fault)
        if not evidence.holds:
            self._end(undone_reason(evidence))
        return self._why_ending()

    def _objection_to_move(self, pod: Target) -> Reason:
        return self._check_redirection() or self._objection_of_caller(pod)

    def _objection_to_return(self, pod: Target) -> Reason:
        """Recheck the fault's consent, which the ``FaultHolder`` stops doing once the Service is restored.

        Raises:
            PlatformError: the consent could not be checked.
        """
        held = self.state.held
        preemption = self.holder.evidence.pods.objection(held)
        if why := self.holder.objection(held) or preemption or self._violation_without_delay():
            self.state.finish(why)
        return self.state.why_finished() or self._objection_of_caller(pod)

    def _violation_without_delay(self) -> Reason:
        """Return a violation of the monkey's or game day's steady state that removing the delay cannot have fixed."""
        state = self.state
        why = self.holder.active.why_ended(state.held.run.id)
        has_ended_delay = state.was_delayed and state.fault.end_reason.code in HARM
        return why if why.code is Code.STEADY_STATE_BROKEN and not has_ended_delay else NO_REASON

    def _objection_of_caller(self, pod: Target) -> Reason:
        """Check that a caller is still opted in to the latency, and still watched."""
        monkey = self.plan.monkey
        if denied := opt_in_denial(self.context, monkey, self.state.held.fault, [pod]):
            return Reason(Code.DENIED, denied.reason)
        is_measured = any(pod.group in route.source.workloads for route in self.state.routes())
        return NO_REASON if is_measured or monkey.measures.has_http_probe else UNMEASURED

    def _why_ending(self) -> Reason:
        return self.state.fault.end_reason or self.state.why_finished()

    # Helpers

    def _pods_of(self, group: str) -> list[Target]:
        pods = self.plan.monkey.platform.find(Selector("pod", (group.partition("/")[0],)))
        return [pod for pod in pods if pod.group == group and not pod.facts.get("made")]

    def _is_delaying(self) -> bool:
        with suppress(PlatformError):
            return self.state.kind.is_delaying(self.state.held.fault)
        return False

    def _is_ending(self) -> bool:
        return bool(self._why_ending())

    def _is_delay_over(self) -> bool:
        return self.state.revert.is_paused or bool(self.state.why_finished())

    def _end(self, why: Reason) -> None:
        held = self.state.held
        self.holder.end(held.run.id, why, held.fault.target.id)

    def _record(self, group: str, evicted: int, problem: Reason, *, is_return: bool) -> None:
        held = self.state.held
        detail = f"{group}: {counted(evicted, 'pod')} evicted"
        data = RestartData(
            fault_target=held.fault.target.id,
            group=group,
            evicted=evicted,
            is_return=is_return,
            problem=problem,
            detail=f"{detail}; {problem}" if problem else detail,
        )
        # The event has no target, because any event with one becomes the latest phase of that target's fault.
        self.holder.write(self.context.event_factory.create(Phase.RESTARTED, held.run, payload=data))
