"""Write the log: as lines for people on a terminal, and as JSON lines otherwise."""

import logging
import os
import sys
import threading
from collections import Counter
from collections.abc import Mapping
from typing import Any, TextIO

from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.events.payloads.runs import IneligibleRow, SummaryData
from simian_army.core.events.severity import severity_of
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util import log
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.printed_commands import as_called
from simian_army.core.util.times import TimeForm, format_time
from simian_army.results.base.authors import author_of
from simian_army.results.base.result import Result, result
from simian_army.results.resilience.result import report_result

# structlog imports rich if it can, for tracebacks. That costs an agent 4 MB, and our renderers never use it.
_hide_rich = "rich" not in sys.modules
if _hide_rich:
    sys.modules["rich"] = None  # type: ignore[assignment]  # makes the import fail
try:
    import structlog
finally:
    if _hide_rich:
        del sys.modules["rich"]

MAX_REASONS = 3  # reasons for ineligible candidates per log line; the event has all of them

_COLOURS = {"error": "\033[31m", "warning": "\033[33m"}


def configure(stream: TextIO | None = None, *, as_json: bool | None = None) -> None:
    """Write logs to ``stream`` (default: stderr). The format defaults to JSON unless the stream is a terminal."""
    as_json = not (stream or sys.stderr).isatty() if as_json is None else as_json
    renderers: list[Any] = [log.as_single_lines, _render_for_terminal]
    if as_json:
        renderers = [
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.format_exc_info,
            structlog.processors.JSONRenderer(),
        ]
    structlog.configure(
        processors=[structlog.processors.add_log_level, *renderers, log.as_inert_text],
        # look up stderr for each line, because it may have been redirected
        logger_factory=lambda *_: structlog.PrintLogger(stream or sys.stderr),
        cache_logger_on_first_use=False,
    )
    if as_json and not stream:
        log.JSON_LINES.set()
        logging.basicConfig(handlers=[_JsonHandler()], force=True)
        logging.captureWarnings(capture=True)
        threading.excepthook = lambda crash: _log_crash(crash.exc_value)
        sys.excepthook = lambda _, error, __: _log_crash(error)


def log_line(level: str, run: str, status: str, text: str) -> None:
    """Log a line for a terminal, whose ``status`` word takes the place of the level."""
    getattr(structlog.get_logger(), level)(as_called(text), run=run, status=status)


def _render_for_terminal(_logger: object, _method: str, fields: Mapping[str, Any]) -> str:
    """Render a line as columns: the time in the fleet's zone, the run, a status word and the text."""
    rest = dict(fields)
    level = rest.pop("level")
    now = format_time(SystemClock().now(), TimeForm.SECOND, in_table=True)
    columns = f"{now}  {rest.pop('run', ''):<10}  {rest.pop('status', level):<8}  {rest.pop('event')}"
    line = "; ".join((columns, *(f"{name}: {value}" for name, value in rest.items())))
    is_plain = level not in _COLOURS or os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb"
    return line if is_plain else f"{_COLOURS[level]}{line}\033[0m"


class _JsonHandler(logging.Handler):
    """Formats log records from libraries as JSON.

    This handler must never raise an exception, which would propagate to the library that logged the record.
    """

    def emit(self, record: logging.LogRecord) -> None:
        try:
            text = record.getMessage()
        except Exception:  # noqa: BLE001 - the arguments do not match the format, or cannot be converted to text
            text = str(record.msg)
        # structlog has no intermediate levels, such as Apprise's 41
        level = min(max(record.levelno // 10 * 10, logging.DEBUG), logging.CRITICAL)
        structlog.get_logger().log(level, text, logger=record.name, exc_info=record.exc_info)


def _log_crash(error: BaseException | None) -> None:
    structlog.get_logger().error("unexpected error", exc_info=error)


def log_event(event: AuditEvent) -> None:
    """Log a ledger event as one structured line, at the event's severity."""
    fields = {
        "run": event.run,
        "entry": event.entry,
        "target": target_name(event),
        "dry_run": event.dry_run or None,
        "by": author_of(event) if event.phase in (Phase.HALTED, Phase.RESUMED) else None,
        **AnyData.of(event).for_log(),
    }
    fields["reason"] = fields["reason"] or denials_text(event)
    if event.phase is Phase.TESTED and (report := ResilienceData.of(event).report):
        verdict = _verdict_of(report)
        fields |= {"result": verdict.label, "reason": verdict.reason}
    write = getattr(structlog.get_logger(), severity_of(event))
    write(str(event.phase), **{name: value for name, value in fields.items() if value not in (None, "")})


def denials_text(event: AuditEvent) -> str:
    """Explain in one line why a run skipped targets.

    Return an empty string unless ``event`` is a DENIED event that contains the run's summary.
    """
    data = SummaryData.of(event)
    if event.phase is not Phase.DENIED or not data.is_summary:
        return ""
    parts = [] if data.found else ["no candidates found"]
    if data.taken:
        parts.append(f"{data.taken} of {data.wanted} {'would be injected' if event.dry_run else 'injected'}")
    parts += _denials_by_guard(data)
    parts += [_describe_skipped(row) for row in data.not_eligible[:MAX_REASONS]]
    if more := sum(row.count for row in data.not_eligible[MAX_REASONS:]):
        parts.append(f"{more} more not eligible")
    return "; ".join(parts) or "the monkey selected no targets"


def _denials_by_guard(data: SummaryData) -> list[str]:
    """Summarise a run's denials in one line per guard.

    Each line gives the number of targets that the guard denied, and quotes its first denial as an example.
    """
    denials = [(decision.guard, f"{selected.name}: {decision.reason}") for selected, decision in data.denials()]
    first = dict(reversed(denials))
    counts = Counter(guard for guard, _ in denials).most_common()
    return [f"{count} denied by {guard}, for example {first[guard]}" for guard, count in counts]


def _describe_skipped(row: IneligibleRow) -> str:
    by_guard = f" by {row.guard}" if row.guard else ""
    return f"{row.count} not eligible{by_guard}: {row.reason}"


def _verdict_of(report: ResilienceReport) -> Result:
    found = report_result(report)
    if found.kind in ("failed", "inconclusive") or report.finished == len(report.tests):
        return found
    return result("inconclusive", "the tests were stopped before they finished")
