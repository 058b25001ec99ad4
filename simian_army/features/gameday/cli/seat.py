"""Follow a game day in a terminal.

Show its progress, read the user's commands, and detect when the process running the game day has died.
"""

import os
import select
import sys
from collections.abc import Mapping
from contextlib import suppress

from msgspec import Struct

from simian_army.actions.open_days import how_to_go_on, how_to_resume
from simian_army.app.day_locks import RENEW_EVERY
from simian_army.core.events.ledger_outage import LedgerOutage, ledger_gone
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.features.gameday.cli.screen import Screen
from simian_army.features.gameday.control import OrderRequest, give_order, offers
from simian_army.features.gameday.follower import Follower
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.running_steps import POLL_INTERVAL
from simian_army.results.base.result import INTERRUPTED, result
from simian_army.results.runs.game_day_progress import (
    FOR_PERSON,
    FOR_TIME,
    GO_ON,
    ORDERS,
    PAUSE,
    REPEAT,
    SKIP,
    STOP,
    Waiting,
)
from simian_army.terminal import output
from simian_army.terminal.keyboard import has_keyboard

KEYS: Mapping[str, str] = {PAUSE: "p", GO_ON: "c", SKIP: "s", REPEAT: "r", STOP: "stop"}
"""The keyboard input for each game day command.

If the game day is waiting for the user, pressing Enter alone has the same effect as ``c`` (continue).
"""

HOW_TO_TYPE = "Type p (pause), c (continue), s (skip), r (repeat) or stop, then press Enter"

GONE_AFTER = 2 * RENEW_EVERY + 1
"""A game day's process is presumed dead once its lock has been free for this many seconds.

The delay gives a running process time to reacquire a lost lock.
"""

SILENT_FOR = 900.0
"""Stop watching a game day once its next event is this many seconds overdue.

Normally, the game day's lock shows whether its process is alive. This timeout is a fallback for when the lock cannot be
checked.
"""


class Seat(Struct):
    """A terminal session that shows a game day's progress and accepts typed commands.

    ``_prompted`` is the last pause for which a prompt was shown. It prevents duplicate prompts.
    """

    screen: Screen
    follower: Follower
    _prompted: Waiting | None = None

    @classmethod
    def take(cls, screen: Screen, day_id: str, remark: str) -> Seat:
        """Print a game day's heading, and return a session that follows its progress.

        ``remark`` is printed below the heading, for example to explain what Ctrl-C does.
        """
        log = GameDayLog(screen.context.ledger, screen.context.event_factory)
        day = log.read(day_id)
        screen.print_beginning(day, remark)
        if has_keyboard() and not (day.dry_run or day.result):
            screen.announce(HOW_TO_TYPE, "")
        return cls(screen, Follower(log, day))

    def look(self) -> None:
        """Send any commands that the user has typed, then print the game day's new events.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        for line in self._typed():
            self._order(line)
        self.screen.print_news(self.follower)
        self._prompt()
        self.screen.count_down(self.follower)

    def watch(self) -> int:
        """Follow a game day that is running in another process, and return the game day's exit code when it ends.

        Raises:
            LedgerGone: the ledger stayed unavailable for longer than a restart takes.
        """
        screen = self.screen
        follower = self.follower
        clock = self.screen.context.clock
        locks = screen.context.day_locks
        alive = clock.monotonic()
        looked = 0.0
        is_led: bool | None = True
        outage = LedgerOutage(clock)
        while True:
            turn = follower.day.turn
            try:
                with outage.tolerated():
                    self.look()
            except LedgerError as error:
                raise ledger_gone(error, f"game day {follower.day.id}", may_be_active=True) from error
            day = follower.day
            now = clock.monotonic()
            if day.result:
                return screen.print_end(day).exit_code
            if now - looked >= 1:
                is_led = locks.is_kept(day)
                looked = now
            is_due = follower.waiting(clock.now())[0] or (day.wait and day.wait.until > clock.now())
            if is_led or outage.is_ongoing or day.turn != turn or (is_led is None and is_due):
                alive = now
            if now - alive > (GONE_AFTER if is_led is False else SILENT_FOR):
                return self._report_loss(is_sure=is_led is False)
            if clock.wait(screen.stop, POLL_INTERVAL):
                screen.announce(
                    f"stopped watching; {day.id} is still running. To stop it, run `{simian('day stop {}', day.id)}`"
                )
                return INTERRUPTED

    def _report_loss(self, *, is_sure: bool) -> int:
        day = self.follower.day
        lost = "is no longer running" if is_sure else "has stopped reporting progress"
        left = f"if `{simian('status')}` still shows its faults, run `{simian('revert --all')}`"
        found = result("inconclusive", f"the leader of {day.id} ({day.leader}) {lost}: {left}{how_to_resume(day)}")
        if self.screen.as_json:
            output.dump({"gameday": day.id, "verdict": found.as_json()})
        self.screen.print_result(found)
        return found.exit_code

    def _prompt(self) -> None:
        """List the available commands when the game day starts waiting for the user."""
        day = self.follower.day
        if not day.wait or day.wait.what == FOR_TIME or self._prompted == day.wait or not day.next_step:
            return
        self._prompted = day.wait
        keys = {**KEYS, GO_ON: "Enter"}
        for offer in offers(day):
            if has_keyboard():
                self.screen.announce(f"  {keys[offer.order]:>9}  {offer.label}", "cyan")
            elif offer.order == GO_ON:
                self.screen.announce(f"  `{how_to_go_on(day)}` continues", "cyan")
        until = output.near(day.wait.until, self.screen.context.clock.now(), self.screen.context.zone)
        self.screen.announce(f"  the game day will end at {until} unless you send a command before then", "")

    def _typed(self) -> list[str]:
        if not has_keyboard() or not select.select([sys.stdin], [], [], 0)[0]:
            return []
        typed = b""
        with suppress(OSError):  # the terminal was closed
            typed = os.read(sys.stdin.fileno(), 4096)
        return typed.decode(errors="replace").lower().splitlines()

    def _order(self, line: str) -> None:
        day = self.follower.day
        word = "-".join(line.split())
        if not word and not (day.wait and day.wait.what == FOR_PERSON):
            return  # ignore a bare Enter unless the game day is waiting for a person
        is_continue = word in ("", "continue", "g")
        order = GO_ON if is_continue else next((order for order in ORDERS if word in (order, KEYS[order])), "")
        if not order:
            self.screen.announce(HOW_TO_TYPE, "yellow")
            return
        try:
            give_order(self.follower.log, self.screen.context.day_locks, day.id, OrderRequest(order, seen=day.turn))
        except SimianError as error:
            self.screen.announce(str(error), "yellow")


def watch_day(screen: Screen, day_id: str) -> int:
    """Follow a game day running in another process, and return the game day's exit code.

    Its progress is shown from the beginning.
    """
    day = GameDayLog(screen.context.ledger, screen.context.event_factory).read(day_id)
    remark = f"{day.leader} is running the game day; you are only watching, so Ctrl-C does not stop it"
    if screen.as_json:
        screen.announce(f"{day.id}: {remark}")
    return Seat.take(screen, day_id, f"{day.leader} ran it" if day.result else remark).watch()
