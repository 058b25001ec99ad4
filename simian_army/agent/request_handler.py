"""Read the requests that CLI commands send to the leader, and revert or force-close faults on request.

Force-closing records a fault as ended without reverting it.

A request is a ledger event written by a command, and the response is an event that refers to the request's row. The
leader is either an agent or a standalone command such as `simian once`. Only an agent accepts requests to start a run.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta

from msgspec import Struct

from simian_army.agent.force_close import ForceClose
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fleet import HeldRow, RequestData, RevertResponseData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.events.request_notes import ACKNOWLEDGE, is_request_note, request_note
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError, PluginError, Refused, SimianError, UsageError
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import Value
from simian_army.recovery.recovery import Recovery
from simian_army.results.base.run_record import reverted_by

POLL_INTERVAL = 0.25
"""Seconds between checks for new requests, so that each is handled within a second."""

TOO_OLD = timedelta(seconds=30)
"""A run request that was sent to a previous leader is ignored if it is older than this."""

STOP_TIMEOUT = 5.0
"""How many seconds an exiting CLI command waits for its request-handling thread to finish."""


class RequestHandler(Value):
    """Handles requests, such as reverts, one at a time, and writes each result or error to the ledger."""

    recovery: Recovery
    force_closer: ForceClose

    @property
    def ledger(self) -> Ledger:
        """The ledger that stores requests and responses."""
        return self.recovery.context.ledger

    def end_faults(self, request: AuditEvent) -> None:
        """Start reverting the faults of the requested run, or of all runs, without waiting for the reverts."""
        data = RequestData.of(request)
        reason = data.coded_reason
        if not data.by_game_day:
            reason = Reason(Code.REQUESTED, reverted_by(request.actor, reason.text))
        self.recovery.fault_holder.end(_run_id(request), reason)

    def revert(self, request: AuditEvent) -> None:
        """Handle a request to revert faults, including any that a crashed process left behind.

        The response lists the faults that are still active.
        """
        context = self.recovery.context
        try:
            self.recovery.run_once()
            self.end_faults(request)
            held_faults = self.recovery.fault_holder.active.held(_run_id(request))
            still_held = [HeldRow(run=held.run.id, target=held.fault.target.id) for held in held_faults]
            response = RevertResponseData(held=still_held, request=request.seq)
            context.ledger.append(context.event_factory.create(Phase.CLOSED, payload=response))
        except SimianError as error:
            with suppress(LedgerError):
                self.refuse(request, error)

    def force_close(self, request: AuditEvent) -> None:
        """Handle a `simian revert --force` request: record a run's stuck faults as closed, without reverting them."""
        try:
            reason = RequestData.of(request).reason
            self.force_closer.force(_run_id(request), request.actor, reason, request.seq)
        except SimianError as error:
            with suppress(LedgerError):
                self.refuse(request, error)

    def acknowledge(self, request: AuditEvent) -> None:
        """Record that a request for a run was accepted, so that its sender keeps waiting.

        Raises:
            LedgerError: the acknowledgement could not be written.
        """
        self.ledger.append(request_note(self.recovery.context.event_factory, ACKNOWLEDGE, request.seq))

    def refuse(self, request: AuditEvent, error: SimianError) -> None:
        """Reject a request, and pass the error message and exit code back to the CLI command that sent it.

        Raises:
            LedgerError: the response could not be written.
        """
        context = self.recovery.context
        run = Run("", request.entry, request.at, "")
        refusal = SkipData(reason=str(error), exit_code=error.exit_code, request=request.seq)
        context.ledger.append(context.event_factory.create(Phase.SKIPPED, run, payload=refusal))


def _run_id(request: AuditEvent) -> str:
    """Return the run ID in a request, or an empty string if the request applies to all runs."""
    return RequestData.of(request).run


class RequestReader(Struct):
    """Polls the ledger for requests from CLI commands, and passes each one to its handler.

    - ``start``: runs the handler for requests from `simian revert`, with or without `--force`. Reverts can be slow, so
      the handler may run in another thread.
    - ``begin_other``: handles all other requests. In an agent, it starts the requested run. In any other process, it
      raises an error.
    - ``_last``: the number of the last ledger row that was read.
    """

    handler: RequestHandler
    begin_other: Callable[[AuditEvent], None]
    start: Callable[[Callable[[AuditEvent], None], AuditEvent], object] = lambda carry_out, request: carry_out(request)
    _last: int = 0

    def answer_earlier(self, leader_since: datetime) -> None:
        """Respond to requests that the previous leader left unanswered. Call this once, after crash recovery.

        A request is rejected if it was sent before this process became the leader (``leader_since``). Revert requests
        are the exception: however old, one is carried out if a fault that began before it is still active.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        ledger = self.handler.ledger
        now = self.handler.recovery.context.clock.now()
        self._last = ledger.last_seq()
        recent = list(ledger.query(phase=Phase.REQUESTED, since=min(leader_since, now - TOO_OLD)))
        recent = [request for request in recent if not is_request_note(request)]
        for request in recent:
            if request.at >= leader_since:
                self._last = request.seq - 1
                break
        requests = {request.seq: request for request in (*self._reverts_of_held_faults(), *recent)}
        earlier = [request for seq, request in sorted(requests.items()) if seq <= self._last]
        answered = {EventData.of(event).request for event in ledger.query(after=earlier[0].seq)} if earlier else set()
        for request in earlier:
            if request.seq in answered:
                continue
            if _is_revert(request):
                self._carry_out(request)
            else:
                self.handler.refuse(
                    request, Refused("the agent that received this request is no longer the leader: try again")
                )

    def _reverts_of_held_faults(self) -> list[AuditEvent]:
        """Return the revert requests that were written after the oldest active fault began."""
        ledger = self.handler.ledger
        held = {fault.key for fault in self.handler.recovery.fault_holder.active.held()}
        first = next((event.seq for event, _ in ledger.open_faults() if (event.run, event.target) in held), None)
        return [] if first is None else list(filter(_is_revert, ledger.query(phase=Phase.REQUESTED, after=first)))

    def run_once(self) -> None:
        """Handle new requests. If the ledger is down, the next call retries."""
        ledger = self.handler.ledger
        with suppress(LedgerError):
            if ledger.last_seq() <= self._last:
                return
            for request in list(ledger.query(phase=Phase.REQUESTED, after=self._last)):
                self._last = request.seq
                if is_request_note(request):
                    continue
                with suppress(LedgerError):  # one failed write must not block the responses to other requests
                    self._carry_out(request)

    def _carry_out(self, request: AuditEvent) -> None:
        match RequestData.of(request).verb:
            case "revert":
                self.handler.end_faults(request)  # first, because the search in revert() takes time
                self.start(self.handler.revert, request)
            case "force":
                self.start(self.handler.force_close, request)
            case _:
                try:
                    self.begin_other(request)
                except (PluginError, Refused, UsageError) as error:
                    self.handler.refuse(request, error)


def _is_revert(request: AuditEvent) -> bool:
    return RequestData.of(request).verb == "revert"


@contextmanager
def answering_requests(handler: RequestHandler, leader_since: datetime) -> Iterator[None]:
    """Handle requests in the background while a CLI command, rather than an agent, is the leader.

    Only requests to revert or force-close faults are accepted.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    reader = RequestReader(handler, _refuse_run)
    reader.answer_earlier(leader_since)
    task = PeriodicTask(reader, handler.recovery.context.clock, POLL_INTERVAL, STOP_TIMEOUT)
    task.start()
    try:
        yield
    finally:
        task.stop()


def _refuse_run(_request: AuditEvent) -> None:
    raise Refused("another simian command holds the leader lease: try again when that command has finished")
