"""Show the progress of resilience tests: a status line with a clock on a terminal, and otherwise plain lines."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from msgspec import Struct, field

from simian_army.core.model.resilience.experiments import Position, Wait
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import Value
from simian_army.terminal import output

_REDRAW_EVERY = 0.25
"""In seconds. With a whole second, the clock would occasionally skip one."""

_LONG_WAIT = 15
"""The seconds after which a log gets a line for a wait. A sound service ends most of them sooner."""


class _Status(Value):
    position: Position | None
    activity: str
    since: int
    waits: Mapping[Wait, int]
    """The elapsed time at which each current wait began."""


class ProgressLine(Struct):
    """Shows the running experiments on stderr. Its clock starts with the first update."""

    clock: Clock = field(default_factory=SystemClock)
    _status: _Status | None = None
    _began: float = 0.0
    _logged: int = 0
    _logged_waits: set[int] = field(default_factory=set)

    @contextmanager
    def ticking(self, activity: str) -> Iterator[None]:
        """Keep the clock running during the block, and then erase the line. ``activity`` is shown first."""
        self.update(None, activity)
        task = PeriodicTask(self, SystemClock(), _REDRAW_EVERY)
        task.start()
        try:
            yield
        finally:
            task.stop()
            output.clear()

    def update(self, position: Position | None, activity: str) -> None:
        """Show a new state. Without a terminal, print a line for each experiment that has begun."""
        if self._status is None:
            self._began = self.clock.monotonic()
        now = self._elapsed()
        earlier = self._status.waits if self._status else {}
        waits = {wait: earlier.get(wait, now) for wait in (position.waits if position else ())}
        status = self._status = _Status(position, activity, now, waits)
        if output.can_show():
            self.run_once()
        elif position:
            for each in (each for each in position.running if each.number > self._logged):
                self._logged = each.number
                line = f"[{each.number}/{position.total}] {each.event}: {each.subject} ({self._times(status)})"
                output.note(line, wraps=False)

    def run_once(self) -> None:
        """Redraw the status line. Without a terminal, print a line for each wait that has become long."""
        if not (status := self._status):
            return
        if output.can_show():
            output.show(*self._lines(status))
            return
        for wait, began in status.waits.items():
            if wait.number not in self._logged_waits and self._elapsed() - began >= _LONG_WAIT:
                self._logged_waits.add(wait.number)
                output.note(f"  {_describe(wait)} (since {_minutes(began)})", wraps=False)

    def _lines(self, status: _Status) -> Iterator[str]:
        """Yield ever shorter versions of the line, for ever narrower terminals."""
        times = self._times(status)
        if not (position := status.position):
            yield f"{status.activity} ... ({times})"
            return
        current = position.begun if position.running else min(position.begun + 1, position.total)
        number = f"[{current}/{position.total}]"
        if status.waits:
            longest = max(status.waits, key=lambda wait: status.waits[wait] + wait.seconds)
            waiting = _describe(longest)
            if len(position.running) == 1:
                yield f"{number} {waiting} ({position.running[0].subject}; {times})"
            yield f"{number} {waiting} ({times})"
            yield f"{number} {waiting} ({_minutes(self._elapsed())} elapsed)"
        if len(position.running) == 1:
            (experiment,) = position.running
            line = f"{number} {experiment.event}: {experiment.subject} ({times})"
            yield f"{line} {status.activity}".rstrip()
            yield line
        pause = "preparing" if position.begun < position.total else "finishing"
        doing = ", ".join(each.event for each in position.running) or status.activity or pause
        yield f"{number} {doing} ({times})"
        yield f"{number} ({times}) {doing}"  # this one is cut off at the margin

    def _elapsed(self) -> int:
        return int(self.clock.monotonic() - self._began)

    def _times(self, status: _Status) -> str:
        now = self._elapsed()
        elapsed = f"{_minutes(now)} elapsed"
        position = status.position
        if not (position and (position.running or position.remaining)):
            return elapsed
        remaining = max(position.remaining - (now - status.since), position.at_least)
        return f"{elapsed}, ~{_minutes(remaining)} left" if remaining > 0 else f"{elapsed}, longer than usual"


def _describe(wait: Wait) -> str:
    text = f"waiting up to {_minutes(wait.seconds)} for {wait.subject}"
    return f"{wait.event}: {text}" if wait.event else text


def _minutes(seconds: int) -> str:
    return "{}:{:02}".format(*divmod(seconds, 60))
