"""Print the progress of a run that `simian once` or `simian inject` has requested from the agent.

If no agent is running, the run happens in the CLI process, and `local_progress.py` prints its progress instead.
"""

import threading
from datetime import datetime

from msgspec import Struct, field

from simian_army.actions.runs.client import MayStillRun, SentRequest, Withdrawn
from simian_army.agent.client import POLL_INTERVAL
from simian_army.app.context import Context
from simian_army.cli.runs.run_options import RunOptions
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import CheckedData, EffectData, IntentData
from simian_army.core.events.payloads.runs import SkipData, SummaryData
from simian_army.core.evidence.fault_evidence import ResultKind
from simian_army.core.model.entities import Json
from simian_army.core.util.errors import AgentGone, LedgerGone, Refused
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import replace
from simian_army.features.resilience.cli.monkey_tests import ActivityPrinter, is_routine_test_event, print_test_results
from simian_army.results.base.result import Result, result, with_left
from simian_army.results.base.run_record import RunRecord, detail_of
from simian_army.results.explain.denials import without_reasons
from simian_army.results.runs.view import RunView, view_run
from simian_army.terminal import output
from simian_army.terminal.countdown import Countdown
from simian_army.terminal.events import print_event, print_waiver_offer
from simian_army.terminal.result import print_steady_state, print_test_result, steady_state_json
from simian_army.terminal.runs import FEW, ROUTINE, print_events, print_first_warnings, print_outcome, print_summary

REVERT_HINT = "the fault will be reverted; press Ctrl-C to revert it now"


class RequestedRun(Struct):
    """Prints the events of a run that a command has requested from the agent.

    - ``refused``: the reason and the exit code, if the agent rejected the request.
    - ``needed_approval``: the IDs of the targets whose faults required approval.
    - ``deferred``: the routine events of a run with many faults, which may be counted instead of listed.
    - ``approval_end``: when the command stops waiting for approvals; None until the agent has handled every fault.
    """

    context: Context
    sent: SentRequest
    options: RunOptions
    refused: Result | None = None
    record: RunRecord = field(default_factory=RunRecord)
    needed_approval: set[str] = field(default_factory=set)
    approval_end: datetime | None = None
    events: list[AuditEvent] = field(default_factory=list)
    deferred: list[AuditEvent] = field(default_factory=list)
    warned: set[str] = field(default_factory=set)
    activities: ActivityPrinter = field(default_factory=ActivityPrinter)

    def follow(self, stop: threading.Event) -> Result:
        """Print the run's progress until it ends or ``stop`` is set, and return the result."""
        options = self.options
        if options.verbose and not options.as_json:
            output.say(f"request {self.sent.event.seq} sent to the running agent")
        is_led = True
        try:
            self._wait(stop)
        except AgentGone as error:
            is_led = False
            output.note(str(error))
        except (Withdrawn, MayStillRun, LedgerGone) as error:
            kind: ResultKind = "not tested" if isinstance(error, Withdrawn) else "inconclusive"
            return _print_result(self.context, self._view(is_led=None), options, result(kind, str(error)))
        finally:
            self._print_deferred()
        if self.refused:
            return self.refused
        if self.record.pending and not options.as_json:
            output.say(f"  {still_pending_text()}", "cyan")
        return print_run_result(self.context, self._view(is_led=is_led), options)

    def _view(self, *, is_led: bool | None = True) -> RunView:
        return view_run(self.events, self.context.clock.now(), is_led=is_led)

    def _wait(self, stop: threading.Event) -> None:
        """Print the run's events until it ends or the user presses Ctrl-C.

        Before the first fault, Ctrl-C withdraws the request. After that, for `simian inject`, the first Ctrl-C makes
        the agent revert the fault, and only the second stops the wait.

        Raises:
            SimianError: see ``SentRequest.poll`` and ``SentRequest.interrupt``.
        """
        can_revert = self.options.injection is not None
        countdown = countdown_for(self.context, self.options)
        while not (self.refused or self._is_over()):
            for event in self.sent.poll():
                self._read(event)
            self._show_wait(countdown)
            if self.refused or not self.context.clock.wait(stop, POLL_INTERVAL):
                continue

            self.sent.interrupt()
            for event in self.sent.poll():
                self._read(event)
            if self.refused:
                return
            if not can_revert:
                revert = simian("revert {}", self.sent.run)
                aim = "stop its tests" if self.record.test_reports else "revert its faults"
                output.note(f"stopped waiting, but the run is still in progress; to {aim}, use `{revert}`")
                return
            can_revert = False
            stop.clear()
            self.sent.attendance.close()
            output.note("the agent is ending the fault; press Ctrl-C again to stop waiting for the result")

    def _show_wait(self, countdown: Countdown) -> None:
        if self.approval_end and self.record.pending:
            countdown.show_approval(self.record, self.approval_end)
        elif self.approval_end and self.options.injection:
            countdown.show_run(self._view(), REVERT_HINT, "reverted")
        elif self.approval_end:
            countdown.show_run(self._view(), "reverted")

    def _is_over(self) -> bool:
        """Return True once every injected fault has a result, and the command is no longer waiting for approvals."""
        if self.approval_end is None:
            return False
        is_waiting = self.context.clock.now() < self.approval_end
        return all(fault.over for fault in self.record.injected) and not (is_waiting and self.record.pending)

    def _read(self, event: AuditEvent) -> None:
        """Record and print one of the run's events."""
        self.events.append(event)
        self.record.add(event)
        if event is self.sent.answer:
            self.approval_end = self.context.clock.now() + self.options.approval_wait
        if event is self.sent.refusal:
            self.refused = _refusal(event)
        if event.phase is Phase.PENDING:
            self.needed_approval.add(event.target)
        self._print(event)

    def _print(self, event: AuditEvent) -> None:
        if self.options.as_json:
            verdict = {"verdict": self.refused.as_json()} if self.refused else {}  # no other line follows a refusal
            output.dump({**output.event_json(event), **verdict})
        elif event.phase is Phase.SKIPPED and not event.target:
            output.say(f"the agent refused the request: {SkipData.of(event).reason}", "red")
        elif event is self.sent.answer:
            self._print_deferred()
            print_summary(SummaryData.of(event), event.run, verbose=self.options.verbose)
        elif is_routine_test_event(event, self.record):
            self.activities.show(self.record, verbose=self.options.verbose)
        elif event.phase is Phase.FIRED:
            output.say(f"run {event.run} of {event.entry}, in the agent", "bold")
        elif not self._is_printed_later(event):
            self._print_step(event)

    def _print_step(self, event: AuditEvent) -> None:
        if not IntentData.of(event).approved:  # otherwise, the approver has seen the warnings
            warnings = CheckedData.of(event).warnings
            print_first_warnings(self.warned, target_name(event), warnings, verbose=self.options.verbose)
        has_many_faults = min(self.record.fired.wanted, self.record.fired.eligible) > FEW
        is_active = event.phase is Phase.INJECTED and self.record.faults[event.target].is_held
        if has_many_faults and event.phase in ROUTINE and not (is_active or self.options.verbose):
            self.deferred.append(event)
        else:
            print_event(event, with_warnings=False)

    def _print_deferred(self) -> None:
        print_events(self.deferred, verbose=False)
        self.deferred.clear()

    def _is_printed_later(self, event: AuditEvent) -> bool:
        """Return True if the event can be skipped because later output, such as the run's summary, will report it."""
        if event.phase is Phase.DENIED:
            return event.target not in self.needed_approval  # the run's summary lists all denials
        if event.phase is Phase.OBSERVED:
            is_momentary = not self.record.faults[event.target].is_held  # its result follows immediately
            return is_momentary or EffectData.of(event).is_about_counters  # the countdown shows that note
        return event.phase in (Phase.MEASURED, Phase.CONCLUDED, Phase.FOUND, Phase.CHANGED)  # the result has these


def _refusal(answer: AuditEvent) -> Result:
    """Return the result of a request that the agent refused, with the exit code that the agent chose."""
    code = SkipData.of(answer).exit_code or Refused.exit_code
    return replace(result("not tested", detail_of(answer)), exit_code=code)


def still_pending_text() -> str:
    """Return the message to print if the command stops waiting before a fault has been approved."""
    return (
        f"still waiting for approval: the agent (`{simian('run')}`) will inject the fault once it is approved; "
        f"see `{simian('status')}`"
    )


def print_run_result(
    context: Context, view: RunView, options: RunOptions, not_reverted: int = 0, summary: Json | None = None
) -> Result:
    """Print and return the run's result.

    If the run happened in this process rather than in the agent, ``summary`` holds extra fields for ``--json``.
    """
    found = with_left(view.verdict, not_reverted)
    return _print_result(context, view, options, found, summary)


def _print_result(
    context: Context, view: RunView, options: RunOptions, found: Result, summary: Json | None = None
) -> Result:
    """Print and return ``found``, which is the run's verdict unless the command knows more than the run's events."""
    record = view.record
    shown = without_reasons(view.shown if found is view.verdict else found, record)
    if options.as_json:
        complete = {"complete": found.is_complete} if record.test_reports else {}
        ending = {"gaps": record.gaps, "stage": view.stage, "verdict": found.as_json(), **complete}
        steady_state = steady_state_json(record)
        if summary:
            output.dump({**summary, **ending})
        if steady_state or not summary:  # released versions print the steady state as a separate document
            output.dump({"run": record.run, **steady_state, **ending})
    elif record.test_reports:
        print_test_results(view, context.clock.now().date(), verbose=options.verbose)
        print_test_result(shown)
    else:
        if options.verbose:
            print_steady_state(record)
        print_outcome(view, shown, verbose=options.verbose)
    if not options.as_json:
        print_waiver_offer(options.command, [record])
    return found


def countdown_for(context: Context, options: RunOptions) -> Countdown:
    """Return the command's countdown display. With ``--json``, the countdown appears only on a terminal."""
    return Countdown(context.clock, context.zone, (lambda _text: None) if options.as_json else output.note)
