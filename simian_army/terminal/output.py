"""Terminal output for all commands: wrapped lines, tables, pasteable commands and JSON."""

import json
import os
import re
import shutil
import sys
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime, timedelta
from pathlib import Path
from textwrap import wrap
from typing import TYPE_CHECKING, Any, NamedTuple

import typer

from simian_army.core.events.payloads.older_keys import with_todays_keys
from simian_army.core.model.resilience.masking import without_request_values
from simian_army.core.util import log
from simian_army.core.util.errors import UsageError
from simian_army.core.util.log_lines import json_without_commands, message_lines, safe_line, without_commands
from simian_army.core.util.printed_commands import EMBEDDED, SHELL_COMMANDS, as_called, split_remedy
from simian_army.core.util.remote_user import is_restricted_session, remote_user
from simian_army.core.util.text import counted, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.terminal.for_operators import for_operator

if TYPE_CHECKING:
    from simian_army.core.events.event import AuditEvent

TITLE_WIDTH = 9
"""The width, in characters, of the left margin in which ``section()`` prints its title."""

MAX_ROWS = 10
"""The longest list that gets one row per item. A longer one becomes counts (``tally``), so that it fits the screen."""

GAP = "  "
NARROW = 32
"""The minimum width for wrapping a table's last column. With less room, its text is printed below each row."""
WORD = re.compile(r"""(?:[^\s'"]|'[^']*'|"[^"]*")+""")
"""Matches one shell word, including any quoted parts."""
COMMAND = re.compile(rf"`[^`]*`|(?<=[: ] )\S*?(?: -m )?(?:{'|'.join(SHELL_COMMANDS)})\w* [a-z-][^`]* -.*")
"""Matches a command that is backquoted, or that has an option and follows a colon or an indent."""
UNBROKEN = "\0"
"""Temporarily replaces the spaces in a command, so that wrapping keeps the command on one line."""

_shown: list[str] = []
"""The text that `show` is currently displaying."""

_screen = threading.RLock()
"""Keeps a thread that redraws the status line from writing into another thread's line."""


class Line(NamedTuple):
    """A line of output with its style. ``err`` is True for stderr."""

    text: str
    style: str
    err: bool


class Captured(NamedTuple):
    """The lines and JSON documents that one thread has printed."""

    lines: list[Line]
    documents: list[Any]


_captured: ContextVar[Captured | None] = ContextVar("captured", default=None)


@contextmanager
def capturing(captured: Captured) -> Iterator[None]:
    """Collect this thread's output instead of printing it, so that output from different fleets is not mixed."""
    token = _captured.set(captured)
    try:
        yield
    finally:
        _captured.reset(token)


def replay(lines: Iterable[Line], indent: str) -> None:
    """Print captured lines."""
    for text, style, err in lines:
        _print(indent + text, style, err=err)


# --- progress


def show(*texts: str) -> None:
    """Show a temporary status line, which the next output erases. Do nothing if stderr is not a terminal.

    If several texts are given, the first that fits the terminal's width is shown.
    """
    if not can_show():
        return
    room = width_of_stderr() - 1
    text = safe_line(next((text for text in texts if len(text) <= room), texts[-1][:room]))
    with _screen:
        if _shown != [text]:
            clear()
            _shown.append(text)
            typer.echo(text, nl=False, err=True)


def can_show() -> bool:
    """Return whether stderr is a terminal that can show a temporary status line.

    In a log file, each update of the status line would add more text instead of replacing the previous one.
    """
    return not _captured.get() and sys.stderr.isatty() and os.environ.get("TERM") != "dumb"


@contextmanager
def working(text: str) -> Iterator[None]:
    """Show a temporary status line for the duration of the ``with`` block."""
    show(text)
    try:
        yield
    finally:
        clear()


def clear() -> None:
    """Erase the temporary status line, if there is one."""
    with _screen:
        if _shown and not _captured.get():
            _shown.clear()
            typer.echo("\r\033[K", nl=False, err=True)  # back to the start of the line, and erase it


log.BEFORE_MESSAGE.append(clear)


# --- text


def say(text: str, style: str = "", hang: int | None = None) -> None:
    """Print text, wrapped to the terminal's width. Without a terminal, the width is ``COLUMNS`` or 80.

    ``hang`` is the indent of continuation lines, and defaults to the first line's indent plus 2.
    """
    for line in message_lines(text):
        for part in _wrapped(line, hang):
            _print(part, style)


def say_unwrapped(text: str, style: str = "") -> None:
    """Print one line without wrapping it, for output that is read with grep."""
    _print(as_called(text), style)


def note(text: str, *, is_error: bool = False, wraps: bool = True) -> None:
    """Print a message to stderr, so that it stays out of piped output. With JSON logging, log it instead."""
    if log.JSON_LINES.is_set():
        (log.error if is_error else log.info)(text)
        return
    for line in message_lines(text):
        for part in _wrapped(line, None) if wraps else [line]:
            _print(part, err=True)


def print_error(problem: object) -> None:
    """Print an error to stderr, with the program's name on each line."""
    for line in str(problem).splitlines():
        note(f"simian: {line}", is_error=True)


def section(title: str, lines: Iterable[str], style: str = "") -> None:
    """Print indented lines, with the title in the left margin of the first line."""
    for number, line in enumerate(lines):
        indent = TITLE_WIDTH + len(line) - len(line.lstrip())
        say(f"{'' if number else title:<{TITLE_WIDTH}}{line}", style, hang=indent)


def command(text: str, indent: int = 4) -> None:
    """Print a command that can be pasted into a shell, using backslashes to continue long lines."""
    line = " " * indent
    if f" {EMBEDDED} " in text:  # an embedded platform is gone once this process exits
        place, option = ("account", "--profile") if text.startswith("aws ") else ("cluster", "--context")
        _print(f"{line}# to run this command on a real {place}, change the {option} value:", "cyan")
    for word in WORD.findall(as_called(text)):
        if len(line) + len(word) + 2 > width() and line.strip():
            _print(f"{line}\\", "cyan")
            line = " " * (indent + 4)
        line += f"{word} "
    _print(line.rstrip(), "cyan")


def remedy(text: str, lead: str, indent: int) -> None:
    """Print a suggested fix after the text ``lead``. If the fix is a shell command, it gets its own lines."""
    explanation, shell_command = split_remedy(text)
    lead = ": ".join(filter(None, (lead, explanation)))
    if shell_command:
        if _removes_opt_out(shell_command):
            lead = (
                f"{lead or 'to allow it'} (the target's owner opted out; ask them before you remove the opt-out label)"
            )
        if lead:
            say(f"{' ' * indent}{lead}:", "yellow")
        command(shell_command, indent + 2)
    else:
        say(f"{' ' * indent}{lead}", "yellow")


def _removes_opt_out(shell_command: str) -> bool:
    """Return True if a shell command would override an owner's choice by removing a target's opt-out."""
    is_untagged = " delete-tags " in shell_command and "/opt-out" in shell_command
    return is_untagged or shell_command.endswith("/opt-out-")


def wrap_text(text: str, columns: int, indent: str = "") -> list[str]:
    """Wrap text without breaking any word or command. ``indent`` precedes each continuation line."""
    whole = COMMAND.sub(lambda found: found[0].replace(" ", UNBROKEN), text)
    parts = wrap(whole, columns, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    return [part.replace(UNBROKEN, " ") for part in parts]


def width() -> int:
    """Return the output width in columns."""
    return shutil.get_terminal_size((80, 24)).columns


def width_of_stderr() -> int:
    """Return the width of the status line and the log. This is measured on stderr, since stdout may be redirected."""
    try:
        return os.get_terminal_size(sys.stderr.fileno()).columns or width()
    except OSError, ValueError:
        return width()


def _print(line: str, style: str = "", *, err: bool = False) -> None:
    """Print one line, in bold or in a colour if the terminal supports it."""
    if captured := _captured.get():
        captured.lines.append(Line(line, style, err))
        return
    line = safe_line(line)
    if style:
        line = typer.style(line, bold=True) if style == "bold" else typer.style(line, fg=style)
    with _screen:
        clear()
        typer.echo(line, err=err, color=_wants_colours())


def _wants_colours() -> bool | None:
    """Return True if the environment forces colours on, False if it turns them off, and None if it does neither."""
    if os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb":
        return False
    return True if os.environ.get("FORCE_COLOR") else None


def _wrapped(line: str, hang: int | None) -> list[str]:
    line = as_called(line)
    if len(line) <= width():
        return [line]
    indent = len(line) - len(line.lstrip()) + 2 if hang is None else hang
    return wrap_text(line, width(), " " * indent)


# --- tables, JSON and files


def is_terminal() -> bool:
    """Return whether stdout is a terminal, as opposed to a pipe or a file."""
    return sys.stdout is not None and sys.stdout.isatty()


def table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print a table. In a pipe, each row is one line, so that grep finds all of it.

    In a terminal, the last column wraps between words, or moves below its row if there is too little room.
    """
    lines = [list(heads), *([safe_line(" ".join(str(cell).split())) for cell in row] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    start = sum(widths[:-1]) + len(GAP) * (len(widths) - 1)
    is_wrapped = is_terminal()
    is_below = is_wrapped and start + min(widths[-1], NARROW) > width()
    for number, cells in enumerate(lines):
        style = "" if number else "bold"
        aligned = list(map(str.ljust, cells, widths, strict=False))
        if not is_wrapped:
            say_unwrapped(GAP.join(aligned).rstrip(), style)
        elif is_below and number:
            say(GAP.join(aligned[:-1]).rstrip(), style, hang=4)
            if cells[-1]:
                say(f"    {cells[-1]}", style, hang=4)
        else:
            say(GAP.join(aligned).rstrip(), style, hang=min(start, 4) if is_below else start)


def dump(value: Any) -> None:
    """Print JSON on one line."""
    if captured := _captured.get():
        captured.documents.append(value)
        return
    clear()
    document(f"{json.dumps(value, default=str)}\n")


def document(text: str) -> None:
    """Print a whole document, such as a report. Its writer must have escaped the line breaks in untrusted text."""
    is_json = text.startswith(("{", "["))
    print(json_without_commands(text) if is_json else without_commands(text), end="", flush=True)


def event_json(event: AuditEvent) -> dict[str, Any]:
    """Return the event as ``simian audit --json`` prints it."""
    names = ("target", "actor", "dry_run", "embedded", "config", "key")
    data = without_request_values(event.data)
    return {
        "seq": event.seq,
        "at": event.at.isoformat(timespec="microseconds"),
        "event": str(event.phase),
        "run": event.run,
        "monkey": event.entry,
        **{name: getattr(event, name) for name in names},
        "data": with_todays_keys(for_operator(data) if is_restricted_session() else data),
        "previous": event.previous,
        "hash": event.hash,
    }


def save(file: Path, text: str) -> None:
    """Write text to an output file that the user named. With ``kubectl simian``, the file is on the user's machine.

    Raises:
        UsageError: the file cannot be written.
    """
    if user := remote_user():
        user.save(str(file), text)
        return
    try:
        file.write_text(text, encoding="utf-8")
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}") from error


def check_new(file: Path) -> None:
    """Raise ``UsageError`` if the file exists. ``kubectl simian`` has already checked this on the user's machine."""
    if not remote_user() and os.path.lexists(file):
        raise UsageError(f"{file} already exists and may contain your edits: choose another file name")


# --- numbers and times


count = counted


def local(moment: datetime, zone: Any) -> str:
    """Format a time in the given time zone.

    The zone's abbreviation is included, because local times are ambiguous during the hour that repeats when daylight
    saving time ends.
    """
    return format_time(moment, TimeForm.WEEKDAY_SECOND, zone=zone)


def near(moment: datetime, now: datetime, zone: Any) -> str:
    """Format a time like `local`, but omit the date if it is today."""
    is_today = moment.astimezone(zone).date() == now.astimezone(zone).date()
    return format_time(moment, TimeForm.SECOND, zone=zone) if is_today else local(moment, zone)


def with_distance(moment: datetime, now: datetime, zone: Any) -> str:
    """Format a time in both absolute and relative form, such as ``14:00:00 CET (in 5 min)``.

    The date is included unless it is today.
    """
    distance = abs(moment - now)
    if distance > timedelta(hours=1):
        distance -= distance % timedelta(minutes=1)
    return f"{near(moment, now, zone)} ({f'in {span(distance)}' if moment >= now else f'{span(distance)} ago'})"
