"""Show how much longer a command will wait, and what it will do next."""

from collections.abc import Callable
from datetime import datetime, timedelta, tzinfo
from math import ceil

from msgspec import Struct

from simian_army.core.util.clock import Clock
from simian_army.core.util.text import span
from simian_army.core.util.values import replace
from simian_army.results.base.run_record import RunRecord
from simian_army.results.runs.current_waits import HELD, Wait
from simian_army.results.runs.view import RunView
from simian_army.terminal import output

SHORT = 1.0
"""The delay in seconds before a countdown appears, so that short waits print nothing."""

REPEAT = 300.0
"""Seconds between progress lines in a log. Some CI systems cancel a job that prints nothing for ten minutes."""


class Countdown(Struct):
    """Shows a live countdown on a terminal.

    If there is no terminal, plain progress lines are passed to the ``say`` callback instead.

    - ``zone``: the time zone for displayed times.
    - ``_wait``: what the command is currently waiting for.
    - ``_due``: when to display the countdown next, in monotonic seconds.
    """

    clock: Clock
    zone: tzinfo
    say: Callable[[str], None]
    _wait: Wait | None = None
    _due: float = 0.0

    def show_run(self, run: RunView, then: str, short_then: str = "") -> None:
        """Show a countdown to whatever the run is waiting for, such as the end of a fault.

        ``then`` describes what happens when an active fault ends. For example, passing "reverted" appends ", then
        reverted" to the countdown.
        """
        wait = run.wait if run.record.injected else None
        self.show(wait, *((then, short_then) if wait and wait.what == HELD else ()))

    def show_approval(self, run: RunRecord, patience_ends: datetime) -> None:
        """Show when a run's approval expires, or when the command stops waiting if that is sooner."""
        expiry = max((run.approval_ends[target] for target in run.pending), default=patience_ends)
        self.show(Wait("waiting for approval", min(expiry, patience_ends)))

    def show(self, wait: Wait | None, then: str = "", short_then: str = "") -> None:
        """Update the countdown line. Call this repeatedly while waiting.

        The line shows what the command is waiting for, the time left, and what happens next (``then``). ``short_then``
        is an optional shorter version of ``then`` for narrow terminals.
        """
        at = self.clock.monotonic()
        has_only_moved = wait and self._wait and wait.at_most and replace(wait, until=self._wait.until) == self._wait
        if wait != self._wait and not has_only_moved:  # a log needs no second line for a later time limit
            self._due = at + SHORT
        self._wait = wait
        if wait is None or at < self._due:
            return
        text = wait.text(self.zone)
        left = _time_left(wait, self.clock.now())
        after = f", then {then}" if then else ""
        if wait.obstacle:
            after = f". {wait.obstacle}"
        if output.can_show() and wait.obstacle:
            output.show(text + left + after, f"waiting for recovery{left}{after}" if left else wait.obstacle)
        elif output.can_show():
            next_only = f", then {short_then}" if short_then else after
            short = f"{wait.what}{left}"
            output.show(text + left + after, text + left + next_only, short + next_only, short)
        else:
            self._due = at + REPEAT
            self.say(text + left + after)


def _time_left(wait: Wait, now: datetime) -> str:
    """Format the remaining time as `` (5 s left)``, rounded up. Return an empty string if the end is unknown."""
    if wait.until is None:
        return ""
    left = span(timedelta(seconds=ceil(max(0.0, (wait.until - now).total_seconds()))))
    return f" ({left} left)"
