"""Game day participants: one leads it from a test thread or a terminal, and the others send commands."""

import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from simian_army.app.context import Context, open_context, read_config
from simian_army.config.gameday import load_gameday
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.control import OrderRequest, give_order, offers
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.start import lead_day
from simian_army.results.base.result import Result
from simian_army.results.runs.game_day_progress import FOR_PERSON, GameDayProgress
from tests.stories.game_days import write_steps
from tests.stories.shop import Shop
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian


@dataclass
class Team:
    """A game day that runs, as another process sees it."""

    shop: Shop
    context: Context
    id: str
    led: Future[Result]
    stop: threading.Event

    @property
    def day(self) -> GameDayProgress:
        return GameDayLog(self.context.ledger, self.context.event_factory).read(self.id)

    def buttons(self) -> list[str]:
        return [offer.label for offer in offers(self.day)]

    def give(self, order: str, by: str = "bob", **more: Any) -> None:
        log = GameDayLog(self.context.ledger, replace(self.context.event_factory, actor=by))
        give_order(log, self.context.day_locks, self.id, OrderRequest(order, **more))

    def waits(self, before: int, why: str = "", what: str = FOR_PERSON) -> GameDayProgress:
        """Return the day as soon as it waits before this step, for a reason that has these words."""

        def waiting() -> GameDayProgress | None:
            day = self.day
            assert not day.result, day.why
            return (
                day if day.wait and (day.wait.what, day.next_step) == (what, before) and why in day.wait.why else None
            )

        found = until(f"a wait before step {before}", waiting)
        assert found
        return found

    def run(self, *words: str) -> tuple[int, str]:
        """Run a command. Return its exit code, and what it prints on one line."""
        done = run_simian(*words, cwd=self.shop.folder)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    def result(self) -> tuple[int, str, str]:
        """Wait for the end, and return exit code, state and reason."""
        found = self.led.result(BUSY)
        return found.exit_code, found.state, found.reason


@contextmanager
def leading_day(shop: Shop, *steps: str, steady_state: str = "[]", **options: Any) -> Iterator[Team]:
    """Let ann lead a game day with these steps, and stop it at the end if it still runs."""
    loaded = read_config(shop.config)
    stop = threading.Event()
    begun = list[str]()
    plan = load_gameday(write_steps(shop, *steps, steady_state=steady_state), known_names(loaded))

    def lead() -> Result:
        with open_context(loaded) as context:
            by_ann = replace(context, event_factory=replace(context.event_factory, actor="ann"))
            return lead_day(by_ann, plan, DayOptions(on_begin=begun.append, **options), stop)

    with open_context(loaded) as others:
        led = in_background(lead)
        try:
            until("the day to begin", lambda: begun or (led.done() and led.result()), every=0.02)
            yield Team(shop, others, begun[0], led, stop)
        finally:
            stop.set()
            wait([led], BUSY)


AT_TERMINAL = "import fcntl, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); from {} import main; main()"


@dataclass
class Terminal:
    """A process of ``simian`` at a terminal of its own."""

    process: subprocess.Popen[bytes]
    device: int
    printed: bytearray = field(default_factory=bytearray)

    @property
    def text(self) -> str:
        """All that it has shown, on one line."""
        return " ".join(re.sub(r"\x1b\[\d*[mK]", "", self.printed.decode(errors="replace")).split())

    def shows(self, words: str) -> None:
        until(f"the terminal to show {words!r}", lambda: words in self.text or self.process.poll() is not None)
        until(f"{words!r} in {self.text!r}", lambda: words in self.text, 2)

    def type(self, keys: str) -> None:
        os.write(self.device, keys.encode())

    def read_all(self) -> None:
        with suppress(OSError):  # the process has ended
            while more := os.read(self.device, 4096):
                self.printed += more


@contextmanager
def terminal(folder: Path, *words: str, program: str = "simian_army.cli") -> Iterator[Terminal]:
    """Start ``simian`` as a person does. It is killed at the end if it still runs."""
    device, theirs = os.openpty()
    environment = {name: value for name, value in os.environ.items() if name != "CI"} | {"TERM": "xterm"}
    command = [sys.executable, "-c", AT_TERMINAL.format(program), *words]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdin=theirs, stdout=theirs, stderr=theirs, start_new_session=True
    ) as process:
        os.close(theirs)
        opened = Terminal(process, device)
        reading = in_background(opened.read_all)
        try:
            yield opened
        finally:
            process.kill()
            wait([reading], 5)
            os.close(device)
