"""Run a request until its faults have ended, for callers that show the run's state rather than each event."""

import threading
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct

from simian_army.actions.check.identities import check_identities
from simian_army.actions.lead_fleet import leading, start_run
from simian_army.actions.runs.client import ask_agent_or_run_here, sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.approvals import POLL_INTERVAL as APPROVALS_INTERVAL
from simian_army.agent.client import POLL_INTERVAL, AgentClient, AgentWatch
from simian_army.app.build import App, build_app
from simian_army.app.context import Context
from simian_army.core.events.approvals import deny_pending
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.ledger_outage import LedgerOutage, ledger_gone
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.threads import PeriodicTask
from simian_army.results.base.run_record import RunRecord, read_record


class WholeRun(Struct):
    """Runs a request through the agent, or in this process if no agent is running.

    - ``stop``: withdraws the request or reverts its faults, except that a monkey's run continues in the agent once it
      has begun. ``why_stopped`` is the reason to record for the reverts.
    - ``on_start``: receives the run's state once its faults have been injected or denied, or await approval.
    - ``on_progress``: receives that state after each later change.
    """

    context: Context
    request: RunRequest
    stop: threading.Event
    why_stopped: str
    on_start: Callable[[RunRecord], None] = lambda _record: None
    on_progress: Callable[[RunRecord], None] = lambda _record: None

    def run(self, *, dry_run: bool = False) -> list[AuditEvent]:
        """Wait until each of the run's faults has a result, and return the run's events.

        Raises:
            SimianError: the run did not start, or the agent stopped during it.
        """
        dry_run = dry_run or self.context.loaded.settings.is_dry_run(self.request.monkey)
        run = ask_agent_or_run_here(
            self.context, self._ask_agent, lambda: self._run_here(dry_run=dry_run), dry_run=dry_run
        )
        return list(self.context.ledger.query(run=run))

    def _ask_agent(self, agent: AgentClient) -> str:
        with sending(self.context, agent, self.request) as sent:
            sent.wait_until_begun(self.stop)
            while not (sent.answer or self.context.clock.wait(self.stop, POLL_INTERVAL)):
                sent.poll()
            self._follow(sent.run)
            if self.request.is_injection:
                self._cancel_pending(sent.run)  # before the lock is released, so that the reason is the true one
        if self.stop.is_set() and self.request.is_test:
            agent.request("revert", details=RequestData(run=sent.run, reason=self.why_stopped))
            self._wait_for_end(sent.run, threading.Event())
        return sent.run

    def _run_here(self, *, dry_run: bool) -> str:
        with build_app(self.context, dry_run=dry_run, stopping=self.stop) as app:
            monkey, target = self.request.find_monkey(app)
            check_identities(app)
            # Engineers may share a configuration but not a ledger, and must not delete each other's test pods.
            with leading(app, self.why_stopped, scan_marks=not self.request.is_test) as leadership:
                fired = start_run(app, leadership, monkey, target)
                if fired.error:
                    raise PlatformError(f"the run did not start: {fired.error}")
                if fired.waiting and self.request.is_injection:
                    self._follow_pending(app, fired.run.id)
                else:
                    self._follow(fired.run.id)
        return fired.run.id

    def _follow_pending(self, app: App, run: str) -> None:
        """Follow a run whose faults await approval. No agent is running, so this process injects them."""
        approvals = PeriodicTask(app.approval_watcher(run), self.context.clock, APPROVALS_INTERVAL)
        approvals.start()
        try:
            self._follow(run)
        finally:
            approvals.stop()
        self._cancel_pending(run)

    def _cancel_pending(self, run: str) -> None:
        if not run:  # the request was withdrawn, and an empty ID would match every run
            return
        with suppress(LedgerError):  # the next leader would deny them too
            deny_pending(self.context.ledger, self.context.event_factory, run, self.why_stopped)

    def _follow(self, run: str) -> None:
        try:
            self.on_start(read_record(self.context.ledger.query(run=run), all_injected=True))
            self._wait_for_end(run, self.stop)
        except LedgerError as error:
            raise ledger_gone(error, f"run {run}", may_be_active=True) from error

    def _wait_for_end(self, run: str, stop: threading.Event) -> None:
        context = self.context
        watch = AgentWatch(context.lease, context.clock)
        events: list[AuditEvent] = []
        record = RunRecord()
        outage = LedgerOutage(context.clock)
        while True:
            with outage.tolerated():
                if new := list(context.ledger.query(run=run, after=events[-1].seq if events else 0)):
                    events += new
                    record = read_record(events, all_injected=True)
                    self.on_progress(record)
                is_waiting = record.pending and self.request.is_injection  # a monkey's run can wait without its sender
                if not is_waiting and all(fault.over for fault in record.injected):
                    return
            if context.clock.wait(stop, POLL_INTERVAL):
                return
            is_leader = context.lease.seconds_left() > 0
            if not is_leader:
                watch.check()
