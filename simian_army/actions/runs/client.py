"""Choose between the agent and this process, send a request, wait for its run, and withdraw it.

A request that nobody waits for must not start a fault. Until the run's first fault is recorded or awaits approval, the
sender therefore withdraws its request whenever it stops waiting. ``ledger/withdrawals.py`` decides which came first.
"""

import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING

from msgspec import Struct, field

from simian_army.agent.client import POLL_INTERVAL, AgentClient, AgentWatch, no_answer
from simian_army.agent.config_in_force import agent_for_run
from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.events.ledger_outage import LedgerOutage, ledger_gone
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.events.request_notes import ACKNOWLEDGE, WITHDRAW, WITHDRAWABLE_UNTIL, request_note
from simian_army.core.util.errors import (
    AgentGone,
    LeaseTaken,
    LedgerError,
    PlatformError,
    Refused,
    SimianError,
    UsageError,
)
from simian_army.core.util.printed_commands import simian

if TYPE_CHECKING:
    from simian_army.actions.runs.request import RunRequest
    from simian_army.app.context import Context


FIRST_RESPONSE = 30.0
"""Seconds to wait for the acknowledgement, which a new leader sends only after its crash recovery."""

FIRST_FAULT = 300.0
"""Seconds that a run may stay silent before its first fault. A new leader does not continue the old one's search."""

INTERRUPTED = "the request was interrupted"


class Withdrawn(Refused):
    """The sender was interrupted, and withdrew its request before any fault was recorded."""


class MayStillRun(SimianError):
    """The sender was interrupted, but could not record the withdrawal."""

    exit_code = 4


def ask_agent_or_run_here[T](
    context: Context, ask_agent: Callable[[AgentClient], T], run_here: Callable[[], T], *, dry_run: bool
) -> T:
    """Return the result of ``ask_agent`` if an agent is running, and of ``run_here`` otherwise or for a dry run.

    Raises:
        SimianError: the leader has other settings than this process, or is another command.
    """
    agent = None if dry_run else agent_for_run(context.fleet_access)
    if agent is None:
        try:
            return run_here()
        except LeaseTaken:  # an agent has started, or regained its lease, since we looked
            if not (agent := agent_for_run(context.fleet_access)):
                raise
    return ask_agent(agent)


@contextmanager
def sending(context: Context, agent: AgentClient, request: RunRequest) -> Iterator[SentRequest]:
    """Send a request to the agent. If the block ends before the run has begun, withdraw the request.

    The agent reverts an injection once the block or this process ends, because that releases the request's lock.

    Raises:
        LedgerError: the request cannot be written.
    """
    data = request.payload
    with ExitStack() as attendance:
        if request.is_injection:
            name = f"inject-{secrets.token_hex(8)}"
            lock = attendance.enter_context(context.day_locks.keep(name))
            attendance.callback(context.day_locks.remove, name)
            data |= RequestData(lock=name, is_lock_shared=bool(lock and lock.is_lock_shared))
        event = agent.request(data.verb, request.monkey, data)
        watch = AgentWatch(context.lease, context.clock)
        sent = SentRequest(agent, event, watch, attendance, LedgerOutage(context.clock), agent.clock.monotonic(), event)
        try:
            yield sent
        finally:
            sent.withdraw("its sender has stopped waiting")


class SentRequest(Struct):
    """A request that was sent to the agent, and its progress as of the last ``poll``.

    - ``attendance``: holds the lock of an injection. Closing it makes the agent end the fault.
    - ``heard_at``: when the request was sent or last got a response, in monotonic seconds.
    - ``last_read``: the last ledger event that was read.
    - ``run``: the run's ID; empty until the agent has found its targets.
    - ``answer``: the event with which the agent refused the request, or reported that it has handled every fault.
    - ``has_begun``: True once it is too late to withdraw.
    - ``_unfinished``: the targets whose faults await approval or a revert.
    """

    agent: AgentClient
    event: AuditEvent
    watch: AgentWatch
    attendance: ExitStack
    outage: LedgerOutage
    heard_at: float
    last_read: AuditEvent
    run: str = ""
    answer: AuditEvent | None = None
    is_acknowledged: bool = False
    has_begun: bool = False
    _is_withdrawn: bool = False
    _unfinished: set[str] = field(default_factory=set)
    _unread: list[AuditEvent] = field(default_factory=list)

    @property
    def refusal(self) -> AuditEvent | None:
        """The event with which the agent refused the request, if it did."""
        return None if self.run else self.answer

    def poll(self) -> list[AuditEvent]:
        """Return the run's events since the last call, including a refusal.

        Raises:
            UsageError: the agent does not respond, so the request was withdrawn.
            AgentGone: the agent has stopped.
            LedgerGone: the ledger stayed unavailable for longer than a restart takes.
        """
        try:
            with self.outage.tolerated():
                self._read()
        except LedgerError as error:
            subject = f"run {self.run}" if self.run else f"request {self.event.seq}"
            raise ledger_gone(error, subject, may_be_active=not self.answer or bool(self._unfinished)) from error
        events = self._unread
        self._unread = []
        if events or self.outage.is_ongoing:
            self.heard_at = self.agent.clock.monotonic()  # the agent cannot respond without the ledger
            return events

        try:
            self.watch.check()
        except AgentGone as error:
            outcome = self.withdraw("the agent has stopped")
            raise AgentGone(f"{error}. Also, {outcome}" if outcome else str(error)) from None
        limit = FIRST_FAULT if self.is_acknowledged or self.run else FIRST_RESPONSE
        is_overdue = self.agent.clock.monotonic() - self.heard_at > limit
        if is_overdue and (outcome := self.withdraw(f"the agent did not respond within {limit:.0f} s")):
            raise no_answer(limit, outcome)
        return []

    def is_answered(self) -> bool:
        """Return whether the agent has handled every fault of the run, or has refused the request."""
        with self.outage.tolerated():
            self._read()
        return self.answer is not None

    def wait_until_begun(self, stop: threading.Event) -> None:
        """Wait until the run's first fault is recorded or awaits approval, or until the run has ended without one.

        Setting ``stop`` withdraws the request.

        Raises:
            SimianError: the agent refused the request, did not respond or has stopped, or ``stop`` was set.
        """
        while self.poll() or not self.has_begun:
            if stop.is_set():
                self.attendance.close()
                self.interrupt()
            if not self.has_begun:
                self.agent.clock.wait(stop, POLL_INTERVAL)
        if self.refusal:
            refusal = SkipData.of(self.refusal)
            errors = {UsageError.exit_code: UsageError, Refused.exit_code: Refused}
            raise errors.get(refusal.exit_code or 0, PlatformError)(f"the agent refused the request: {refusal.reason}")

    def interrupt(self) -> None:
        """Withdraw the request because its sender was interrupted. Return only if it is too late for that.

        Raises:
            Withdrawn: no fault will be injected.
            MayStillRun: the withdrawal could not be written.
        """
        if outcome := self.withdraw(INTERRUPTED):
            error = Withdrawn if self._is_withdrawn else MayStillRun
            raise error(f"stopped waiting for the agent; {outcome}")

    def withdraw(self, why: str) -> str:
        """Withdraw the request, and describe what the user can rely on. Return an empty string if it is too late."""
        with suppress(LedgerError):
            self._read()
            if not (self.has_begun or self._is_withdrawn):
                self.agent.ledger.append(request_note(self.agent.event_factory, WITHDRAW, self.event.seq, why))
                self._read()  # the first fault may have been recorded just before
        if self.has_begun:
            return ""
        if self._is_withdrawn:
            return "the request was withdrawn, and no fault will be injected"
        return f"the request may still run, because it could not be withdrawn; check `{simian('status')}`"

    def _read(self) -> None:
        ledger = self.agent.ledger
        events = list(ledger.query(after=self.last_read.seq - 1))
        if not events or events[0].hash != self.last_read.hash:
            raise LedgerError("it has lost events that this command had already read")
        for event in ledger.with_all_findings(events[1:]):
            self.last_read = event
            is_response = EventData.of(event).request == self.event.seq
            if event.phase is Phase.REQUESTED and RequestData.of(event).about == self.event.seq:
                self._read_note(RequestData.of(event).verb)
            elif is_response or (self.run and event.run == self.run):
                self._read_progress(event, is_response=is_response)

    def _read_note(self, verb: str) -> None:
        if verb == ACKNOWLEDGE:
            self.is_acknowledged = True
            self.heard_at = self.agent.clock.monotonic()
        elif verb == WITHDRAW:
            self._is_withdrawn = True

    def _read_progress(self, event: AuditEvent, *, is_response: bool) -> None:
        self._unread.append(event)
        self.heard_at = self.agent.clock.monotonic()
        self.run = self.run or event.run
        if event.phase is Phase.PENDING or (event.phase is Phase.INTENDED and IntentData.of(event).is_held):
            self._unfinished.add(event.target)
        elif event.phase is Phase.INTENDED or event.phase in ENDS:
            self._unfinished.discard(event.target)
        if is_response and event.phase in (Phase.SKIPPED, Phase.CLOSED):
            self.answer = event
        if not self._is_withdrawn and (self.answer or event.phase in WITHDRAWABLE_UNTIL):
            self.has_begun = True
