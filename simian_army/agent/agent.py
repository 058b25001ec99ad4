"""The agent's main loop: become leader, take over abandoned faults, then run scheduled monkeys and handle requests."""

import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Protocol

from msgspec import Struct, field

from simian_army.agent.announcements import AnnouncementGuard, Audience, NullAudience, announced_for
from simian_army.agent.approvals import POLL_INTERVAL as APPROVALS_INTERVAL
from simian_army.agent.approvals import ApprovalWatcher
from simian_army.agent.attended_runs import AttendedRuns, end_abandoned_steps
from simian_army.agent.awaited_runs import BEGUN
from simian_army.agent.client import INJECT, ONCE, TEST
from simian_army.agent.compared_settings import ComparedSettings
from simian_army.agent.failure_watcher import FailureWatcher
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.force_close import ForceClose
from simian_army.agent.ledger_keeper import INTERVAL as KEEPER_INTERVAL
from simian_army.agent.ledger_keeper import LedgerKeeper
from simian_army.agent.once_options import for_one_fault, with_shorter_hold
from simian_army.agent.request_handler import POLL_INTERVAL, RequestHandler, RequestReader
from simian_army.agent.resilience import monkey_for_test
from simian_army.agent.retest_series import RetestSeries, can_retest
from simian_army.agent.search_ahead import SearchAhead
from simian_army.core.events.event import AuditEvent, HeldFault, Phase, Run
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.runs import FailureData, SkipData
from simian_army.core.model.entities import Json
from simian_army.core.model.protocol_version import COMMAND, describe_mismatch
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.discovery import describe_error
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import LedgerError, Refused, SimianError, UsageError
from simian_army.core.util.log import info
from simian_army.core.util.text import suggest
from simian_army.core.util.threads import LEAVE, PeriodicTask, PeriodicWork, run_logged
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import EngineContext
from simian_army.engine.engine import Engine
from simian_army.recovery.recovery import Recovery
from simian_army.scheduler.monkeys import expect_no_fault

GRACE = 30.0
"""Seconds allowed for the final reverts when the agent stops."""

RETRY_AFTER = 1.0
"""Seconds between attempts to acquire the lease, or to read an unavailable ledger."""

ROLLOUTS_INTERVAL = 10.0
"""Seconds between checks for workloads whose rollout has completed."""

FAILURES_INTERVAL = 20.0
"""Seconds between reads of the failed workloads' annotations. Their owners are promised a response within a minute."""

RETESTS_INTERVAL = 1.0
"""Seconds between checks for the verdict that a requested retest is waiting for."""

ATTENDANCE_INTERVAL = 0.5
"""Seconds between checks that the sender of each injected fault is still there."""

ANNOUNCEMENTS_INTERVAL = 5.0
"""How often to check whether an upcoming run needs to be announced, in seconds."""


class Trigger(Protocol):
    """Runs the monkeys on their schedules."""

    def start(self) -> None:
        """Start scheduling runs."""
        ...

    def stop(self) -> None:
        """Stop scheduling, and wait for any run in progress."""
        ...


class LeaderTask(Value):
    """Background work that a feature gives the agent, and that runs only while the agent is the leader.

    - ``create`` is called each time the agent becomes the leader.
    - ``every``, ``leave``: the seconds between iterations, and how long a stopping agent waits for one. Active faults
      are reverted only after every task has stopped, so ``leave`` must be short.
    - ``on_step_down`` is called when the agent stops leading, and must return immediately.
    - ``on_exit`` is called after the final reverts.
    """

    create: Callable[[], PeriodicWork]
    every: float
    leave: float = LEAVE
    on_step_down: Callable[[], None] = lambda: None
    on_exit: Callable[[], None] = lambda: None


class Agent(Struct):
    """One agent process in a fleet. Only the agent that holds the leader lease injects faults.

    - ``monkeys``: the configured monkeys by name.
    - ``make_trigger``: creates the scheduler, which calls ``fire``, ``skip`` and ``failed``.
    - ``make_approval_watcher``: creates the task that injects pending faults once they are approved.
    - ``monkey_for_step``: returns the monkey for a game day step, given the step's JSON from a request.
    - ``monkey_for_injection``: returns the monkey for a request from `simian inject`, and its target's name.
    - ``is_attended``: returns whether a request's sender still holds the lock that the request names.
    - ``settings``: the settings that must match between the CLI and this agent before the CLI can request a run.
    - ``search_ahead``: prefetches the candidate targets for upcoming runs.
    - ``failures``: records the owners' annotations, and reads the retests that they request.
    - ``retests``: runs those retests after each scheduled run.
    - ``feature_tasks``: the background work of the features that are in use.
    - ``audience``: the recipients of notifications.
    - ``on_scheduled_run``: called with the ID of each scheduled run, once it has started all of its faults.
    - ``waivable``: the limits that a request may waive.
    - ``why_stopping``: the reason to record for the faults that are reverted at shutdown.

    Each of the following fields is None if no monkey needs it:

    - ``make_rollout_watcher``: creates the task that runs monkeys after rollouts.
    - ``make_announcer``: creates the task that notifies the targets' owners before runs.
    """

    monkeys: Mapping[str, ConfiguredMonkey]
    engine: Engine
    recovery: Recovery
    force_close: ForceClose
    ledger_keeper: LedgerKeeper
    make_trigger: Callable[[Agent], Trigger]
    make_approval_watcher: Callable[[], ApprovalWatcher]
    monkey_for_step: Callable[[Json], ConfiguredMonkey]
    monkey_for_injection: Callable[[FaultRequest], tuple[ConfiguredMonkey, str]]
    is_attended: Callable[[RequestData], bool | None]
    settings: ComparedSettings
    search_ahead: SearchAhead
    failures: FailureWatcher
    retests: RetestSeries
    make_rollout_watcher: Callable[[Agent], PeriodicWork] | None = None
    make_announcer: Callable[[Agent], PeriodicWork] | None = None
    feature_tasks: Sequence[LeaderTask] = ()
    audience: Audience = field(default_factory=NullAudience)
    stopping: threading.Event = field(default_factory=threading.Event)
    why_stopping: str = "the agent was stopped"
    waivable: Sequence[str] = ()
    on_scheduled_run: Callable[[str], None] = lambda _run: None
    _workers: ThreadPoolExecutor = field(default_factory=partial(ThreadPoolExecutor, 4, thread_name_prefix="request"))

    @property
    def context(self) -> EngineContext:
        """The engine's ledger, clock, lease and other dependencies."""
        return self.engine.context

    @property
    def _request_handler(self) -> RequestHandler:
        return RequestHandler(self.recovery, self.force_close)

    def run(self) -> int:
        """Run the agent until ``stopping`` is set, and return the number of faults that it could not revert on exit.

        The agent waits on standby whenever it is not the leader. On standby, it injects no new faults, but any faults
        that it injected as leader are still reverted on time.
        """
        still_held: list[HeldFault] = []
        fault_holder = self.engine.fault_holder
        with ExitStack() as closing:  # the callbacks run in reverse order, and each runs even if another fails
            closing.callback(self.context.lease.release)
            for task in self.feature_tasks:
                closing.callback(task.on_exit)
            closing.callback(lambda: still_held.extend(fault_holder.stop(GRACE, self.why_stopping, has_successor=True)))
            fault_holder.start()
            closing.callback(self._workers.shutdown, wait=True)
            while leader_since := self._stand_by():
                self._lead(leader_since)
                if self.stopping.is_set():
                    break
        return len(still_held)

    def _stand_by(self) -> datetime | None:
        """Keep trying to acquire the leader lease.

        Return the time at which the successful attempt began, or None if the agent is stopped first.
        """
        context = self.context
        logged = set[bool]()
        # Read first: commands may see us as the leader, and send requests, before try_acquire() returns.
        tried_at = context.clock.now()
        while not context.lease.try_acquire():
            error = context.lease.error
            if bool(error) not in logged:
                logged.add(bool(error))
                info("standing by", why=error or f"the leader is {self._leader()}")
            if context.clock.wait(self.stopping, RETRY_AFTER):
                return None
            tried_at = context.clock.now()
        if logged:
            info("leading")
        return tried_at

    def _leader(self) -> str:
        try:
            return str(self.context.lease.holder().get("actor") or "not elected yet")
        except SimianError:
            return "another agent"

    def _lead(self, leader_since: datetime) -> None:
        """Run as the leader until ``stopping`` is set, the lease is lost, or the ledger loses rows."""
        clock = self.context.clock
        lease = self.context.lease
        with ExitStack() as closing:
            requests = RequestReader(self._request_handler, self._begin_run, self._submit)
            if not self._recover(requests, leader_since):
                return
            trigger = self.make_trigger(self)
            closing.callback(trigger.stop)
            trigger.start()
            for feature_task in self.feature_tasks:
                closing.callback(feature_task.on_step_down)
            for task in self._periodic_tasks():
                closing.callback(task.stop)
                task.start()
            closing.callback(lease.stop_injections)  # runs first, so that runs in progress inject nothing more
            while not clock.wait(self.stopping, POLL_INTERVAL) and lease.seconds_left() > 0:
                if self.ledger_keeper.has_new_loss.is_set():
                    return  # a new term reads the ledger afresh, and recovers the faults that it no longer shows
                requests.run_once()
        if not self.stopping.is_set():
            info("lost the lease", why=lease.error or "the lease was taken by another agent or not renewed in time")

    def _submit(self, *call: Any) -> None:
        self._workers.submit(run_logged, *call)

    def _periodic_tasks(self) -> list[PeriodicTask]:
        clock = self.context.clock
        tasks = [
            PeriodicTask(self.recovery, clock),
            PeriodicTask(self.ledger_keeper, clock, KEEPER_INTERVAL),
            PeriodicTask(self.make_approval_watcher(), clock, APPROVALS_INTERVAL, GRACE),
            PeriodicTask(AttendedRuns(self.engine, self.is_attended), clock, ATTENDANCE_INTERVAL),
            PeriodicTask(self.failures, clock, FAILURES_INTERVAL),
            PeriodicTask(self.retests, clock, RETESTS_INTERVAL, GRACE),
        ]
        if self.make_rollout_watcher:
            tasks.append(PeriodicTask(self.make_rollout_watcher(self), clock, ROLLOUTS_INTERVAL, GRACE))
        if self.make_announcer:
            tasks.append(PeriodicTask(self.make_announcer(self), clock, ANNOUNCEMENTS_INTERVAL))
        return [*tasks, *(PeriodicTask(task.create(), clock, task.every, task.leave) for task in self.feature_tasks)]

    def _recover(self, requests: RequestReader, leader_since: datetime) -> bool:
        """Take over the active faults and unanswered requests that the previous leader left behind.

        Retry until the ledger is readable. Return False if the agent stops or loses the lease before then.
        """
        logged = False
        while True:
            try:
                self.ledger_keeper.take_over()
                self.recovery.recover()
                end_abandoned_steps(self.engine)
                self.retests.resume()
                requests.answer_earlier(leader_since)
            except LedgerError as error:
                if not logged:
                    info("no faults will be injected until the ledger is readable", why=str(error))
                logged = True
            else:
                return True
            if self.context.clock.wait(self.stopping, RETRY_AFTER) or not self.context.lease.seconds_left():
                return False

    # Called by the trigger

    def prepare(self, name: str, at: datetime) -> None:
        """Start prefetching the candidate targets for a run that is due in a few seconds."""
        if not self.context.halts.last_read().halt:
            self.search_ahead.begin(name, at)

    def fire(self, name: str, at: datetime, group: str = "") -> None:
        """Run a monkey for its scheduled time ``at``, unless the fleet is halted.

        If ``group`` is given, the monkey targets only that workload. Otherwise, the waiting retests follow the run.
        """
        if self.stopping.is_set() or self._is_in_ledger(name, at):
            return
        halt = self.context.halts.read_now().halt
        if halt:
            self.skip(name, at, str(halt), Code.HALT_UNKNOWN if halt.doubt else Code.HALTED)
            return
        monkey = self.monkeys[name]
        found = None if group else self.search_ahead.found(name, at)
        if monkey.announce:
            announced = self._announced(name, at)
            if announced is None:
                return
            monkey = replace(monkey, announced=announced, hold=min(monkey.hold, announced.hold))
        monkey = self._with_retests(monkey, at, group)
        if monkey.retest:
            fired = self.engine.fire(monkey, at, is_scheduled=not group)
        elif found:
            fired = self.engine.fire_among(found, monkey, replace(self.engine.new_run(monkey, at), is_scheduled=True))
        else:
            fired = self.engine.fire(monkey, at, only=group, is_scheduled=not group)
        self.on_scheduled_run(fired.run.id)
        if not group:
            self.retests.follow(fired.run)

    def _with_retests(self, monkey: ConfiguredMonkey, at: datetime, group: str) -> ConfiguredMonkey:
        """Return the monkey for a requested retest, or else one that spares the workloads whose retests must wait."""
        if not can_retest(monkey):
            return monkey
        if group:  # the annotation may have arrived with this rollout
            self.failures.run_once()
        return self.failures.read_queue(at - timedelta.resolution).monkey_for(self.context, monkey, at, group)

    def _announced(self, name: str, at: datetime) -> AnnouncementGuard | None:
        """Return a guard that lets this run inject only the faults that were announced to the targets' owners.

        If no fault was announced, skip the run and return None.
        """
        ledger = self.context.ledger
        run = self.engine.new_run(self.monkeys[name], at)
        if announcements := announced_for(ledger, run):
            return AnnouncementGuard.of(announcements)
        self.skip(name, at, "the targets' owners were not notified in advance")
        return None

    def skip(self, name: str, at: datetime, reason: str, code: Code = Code.OTHER) -> None:
        """Record that a monkey did not run, unless the ledger already has that run."""
        if self._is_in_ledger(name, at):
            return
        run = self.engine.new_run(self.monkeys[name], at)
        self._record(Phase.SKIPPED, run, SkipData(coded_reason=Reason(code, reason), at=at))

    def failed(self, name: str, at: datetime, error: BaseException) -> None:
        """Record that a run raised an error."""
        run = self.engine.new_run(self.monkeys[name], at)
        self._record(Phase.FAILED, run, FailureData(error=describe_error(error)))

    def _is_in_ledger(self, name: str, at: datetime) -> bool:
        """Return whether the run has started, failed or been skipped. Times repeat after the clock is set back."""
        run = self.engine.new_run(self.monkeys[name], at)
        return any(event.phase in BEGUN for event in self.context.ledger.query(run=run.id))

    def _record(self, phase: Phase, run: Run, data: EventData) -> None:
        self.context.ledger.append(self.context.event_factory.create(phase, run, payload=data))

    # Requests from commands

    def _begin_run(self, request: AuditEvent) -> None:
        """Acknowledge a request, and start its run in a worker thread.

        Raises:
            UsageError: the request is invalid, or the sender's settings differ from this agent's.
            Refused: the sender has another protocol, or is gone.
        """
        data = RequestData.of(request)
        if mismatch := describe_mismatch(COMMAND, client_protocol=data.protocol):
            raise Refused(mismatch)
        if data.verb not in (ONCE, INJECT, TEST):
            raise UsageError(f"unknown request {data.verb!r}")
        if data.waiver:
            data.waiver.check(self.waivable)
        self.settings.check(request)
        if data.lock and not self.is_attended(data):
            raise Refused("the command that sent this request has ended, or the agent cannot see its lock")
        monkey = None if data.verb == INJECT else self._requested_monkey(request)
        self._request_handler.acknowledge(request)
        self._workers.submit(run_logged, self._run_once, monkey, request)

    def _requested_monkey(self, request: AuditEvent) -> ConfiguredMonkey:
        data = RequestData.of(request)
        if data.verb == TEST:
            return monkey_for_test(self.context.kinds, data.only, data.params, data.seconds)
        if data.has_step:
            return self.monkey_for_step(data.step or {})
        if request.entry not in self.monkeys:
            expect_no_fault(request.entry, self.context.kinds)
            hint = suggest(request.entry, self.monkeys) or f"available monkeys: {', '.join(self.monkeys)}"
            raise UsageError(f"the agent's configuration has no monkey named {request.entry!r}; {hint}")
        monkey = for_one_fault(self.monkeys[request.entry], data.fault, self.context.kinds)
        hold = None if data.hold is None else timedelta(seconds=data.hold)
        return with_shorter_hold(monkey, hold, self.context.kinds)

    def _run_once(self, monkey: ConfiguredMonkey | None, request: AuditEvent) -> None:
        """Run a requested monkey. That of `simian inject` is built here, where its reads cannot delay a revert."""
        data = RequestData.of(request)
        name = data.only
        try:
            if monkey is None:
                monkey, name = self.monkey_for_injection(FaultRequest.of(data))
            fire = partial(self.engine.fire_at, name) if name else self.engine.fire
            fired = fire(replace(monkey, waiver=data.waiver), request.at, request=request.seq)
            summary = fired.summary().for_storage()
            response = summary | EventData(request=request.seq)
            # The command waits for this event, so it is buffered if the ledger is down.
            self.engine.fault_holder.write(self.context.event_factory.create(Phase.CLOSED, fired.run, payload=response))
        except Exception as error:  # noqa: BLE001 - a plug-in may raise anything, and the command awaits a response
            known = error if isinstance(error, SimianError) else SimianError(describe_error(error))
            with suppress(LedgerError):
                self._request_handler.refuse(request, known)
