"""Print the output of `simian run` in a terminal: one line for each run's result, and one for each change."""

import io
import sys
import threading

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.faults import CheckedData, PendingData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.severity import severity_of
from simian_army.core.util.log_lines import without_commands
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import tally
from simian_army.core.util.times import TimeForm, format_time
from simian_army.monitoring.log import log_line
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import monkey_text, name_list, short_names
from simian_army.results.base.result import REFUSED, REPORTED
from simian_army.results.base.run_record import RunRecord, describe_author, detail_of
from simian_army.results.explain.denials import brief_denial_text
from simian_army.results.explain.outcome_explanations import explain_outcome
from simian_army.results.runs.view import RunView, label_of_outcome, view_run
from simian_army.terminal.output import width_of_stderr, wrap_text

_CHANGES = (Phase.INJECTED, Phase.REVERTED, Phase.ADOPTED)
_BY_PERSON = (Phase.APPROVED, Phase.HALTED, Phase.RESUMED)

_INDENT = " " * len("10:00:00  ")
"""Precedes the rest of a wrapped line, so that only a new entry starts in the column of times."""


class WrappedStderr(io.TextIOBase):
    """A stream for the log that wraps each line between words. A terminal would wrap it in the middle of a word."""

    def write(self, text: str) -> int:
        """Write one entry to stderr, and end its line. The line break that the logger writes next is dropped."""
        lines = wrap_text(text, width_of_stderr(), _INDENT)
        sys.stderr.write("".join(f"{without_commands(line)}\n" for line in lines))
        return len(text)


class _OpenRun(Struct):
    events: list[AuditEvent] = field(default_factory=list)
    record: RunRecord = field(default_factory=RunRecord)


class AgentLog(Struct):
    """Prints the agent's events. It stores those of each unfinished run, because a revert must not wait for a read."""

    _runs: dict[str, _OpenRun] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def handle(self, event: AuditEvent) -> None:
        """Print an event if it matters to a person, and its run's result if that is now known."""
        with self._lock:
            if event.phase is Phase.FIRED:
                self._runs[event.run] = _OpenRun()
            run = self._runs.get(event.run)
            if run:
                run.events.append(event)
                run.record.add(event)
            _print_event(event, run.record if run else None)
            self._print_if_over(event.run)

    def end_selection(self, run_id: str) -> None:
        """Note that a scheduled run will start no more faults. Unless some were denied, no event shows that."""
        with self._lock:
            if run := self._runs.get(run_id):
                run.record.all_injected = True
                self._print_if_over(run_id)

    def _print_if_over(self, run_id: str) -> None:
        run = self._runs.get(run_id)
        if run and run.record.over:
            del self._runs[run_id]
            awaits_game_day = any(fault.judgement.awaits_probes for fault in run.record.injected)
            _print_result(view_run(run.events, run.events[-1].at, is_led=awaits_game_day))


def _print_result(view: RunView) -> None:
    record = view.record
    shown = view.shown
    monkey = monkey_text(record.entry)
    label = shown.label
    text = _with_cause(shown.explanation)
    if len(view.faults) > 1:  # each failure has had its own line
        labels = (fault.result.label if fault.result else fault.stage for fault in view.faults)
        text = f"{len(view.faults)} faults of {monkey}: {tally(labels)}"
    elif shown.state == REPORTED:
        text = f"{monkey}: {shown.explanation.headline} See `{simian('conform')}`."
    elif shown.state == REFUSED:
        label = "denied"
        text = f"{monkey}: {brief_denial_text(record)}"
    elif record.would_be_injected:
        label = "dry run"
        text = f"{monkey}: {name_list(record.would_be_injected)} would get a fault"
    elif not view.faults:
        text = f"{monkey}: {shown.explanation}"
    _print_outcome(record.run, label, text)


def _print_outcome(run: str, label: str, text: str) -> None:
    is_failed = label == "failed"
    log_line("error" if is_failed else "info", run, label.upper() if is_failed else label, text)


def _with_cause(explanation: Explanation) -> str:
    cause = explanation.short_cause
    return f"{explanation.headline} Cause: {cause}." if cause else explanation.with_cause


def _print_event(event: AuditEvent, record: RunRecord | None) -> None:
    """Print one event. ``record`` is that of its run, if the run's result is still to be printed."""
    severity = severity_of(event)
    if event.phase is Phase.INTENDED:
        for warning in CheckedData.of(event).warnings:
            log_line("warning", event.run, "warning", f"{target_name(event)}: {warning}")
    elif event.phase is Phase.JUDGED:
        is_run_result = record is not None and record.over and len(record.injected) == 1
        if record is None or (severity != "info" and not is_run_result):
            _print_outcome(event.run, label_of_outcome(event), _with_cause(explain_outcome(event)))
    elif text := _describe(event, record):
        status = severity if event.phase in (Phase.FOUND, Phase.FAILED) else event.phase  # "failed" is a run's result
        log_line(severity, event.run, status, text)


def _describe(event: AuditEvent, record: RunRecord | None) -> str:
    """Return the text of an event's line; empty if it gets none."""
    data = AnyData.of(event)
    name = target_name(event)
    if event.phase in _CHANGES:
        return f"{data.fault} on {name}"
    if event.phase in _BY_PERSON:
        return describe_author(event)
    if event.phase is Phase.PENDING:
        pending = PendingData.of(event)
        until = format_time(pending.until, TimeForm.SECOND)
        return f"{data.fault} on {name}. Approve it before {until}: `{pending.approve}`"
    if not _is_problem(event, record):
        return ""
    subject = name or (event.entry and monkey_text(event.entry))
    return ": ".join(filter(None, (subject, short_names(detail_of(event) or data.error))))


def _is_problem(event: AuditEvent, record: RunRecord | None) -> bool:
    """Return True for a warning, an error or a refusal that no run's result will report."""
    if event.phase in (Phase.SKIPPED, Phase.DENIED):
        return record is None
    is_counted = event.phase is Phase.CHANGED or (event.phase is Phase.FOUND and bool(FindingData.of(event).state))
    return severity_of(event) != "info" and not is_counted
