"""Build the *game day* view: the current or latest game day, earlier ones, and those that can be started."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from itertools import islice

from simian_army.actions.fleet_state import fleet_halt_in
from simian_army.actions.open_days import open_days
from simian_army.app.context import Context
from simian_army.console.game_day.buttons import ALWAYS_ALLOWED, Starter, order
from simian_army.console.game_day.headline import RUNNING, Headline, headline_of, result_headline
from simian_army.console.game_day.plots import plots_of
from simian_army.console.game_day.shown_day import ShownDay, read_day
from simian_army.console.game_day.time_line import time_line_of
from simian_army.console.model import Action, Console, View
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.game_days import DayStartData
from simian_army.core.util.values import Value
from simian_army.features.gameday.control import offers
from simian_army.measuring.sampling import SAVE_EVERY
from simian_army.results.runs.game_day_progress import (
    DAY_STARTED,
    FOR_RESUME,
    ORDERED,
    GameDayProgress,
    order_of,
    order_text,
    read_progress,
)

PATH = "/game-day"
RECENT_DAYS = 8


class ListedDay(Value):
    """An entry in the list of recent game days.

    ``is_led`` indicates whether the process running the game day is still alive. It is None if that is unknown.
    """

    day: GameDayProgress
    is_led: bool | None

    @property
    def state(self) -> Headline:
        """The status to show in the list: the result if there is one, or "Running", "Interrupted" or "Unfinished"."""
        day = self.day
        if day.result:
            return result_headline(day.verdict)
        word = {True: "Running", False: "Interrupted", None: "Unfinished"}[self.is_led]
        return Headline(RUNNING if self.is_led else "inconclusive", word, "")


def game_day_view(console: Console) -> View:
    """Create the game day view. Game days that are started from it stop when the console exits."""
    starter = Starter(console)
    console.closing.callback(starter.stop_all)
    actions = (
        Action(f"{PATH}/start", starter.start, "gameday"),
        Action(f"{PATH}/order", partial(order, starter), "day", starts=False),
    )
    return View(PATH, "Game day", "game_day.html", partial(_read, starter), is_live=True, actions=actions)


def _read(starter: Starter, query: Mapping[str, str]) -> Mapping[str, object]:
    context = starter.console.context
    halts = starter.console.readings.halts.begin()
    recent = _recent_days(context)
    wanted = query.get("day") or _most_urgent(recent)
    is_led = next((each.is_led for each in recent if each.day.id == wanted), False)
    shown = read_day(context, wanted, is_led=is_led) if wanted else None
    is_dry = context.loaded.settings.dry_run
    unfinished = {each.day.digest: each for each in reversed(recent) if not each.day.result and not each.day.dry_run}
    return {
        "halt": None if shown and _waits_for_resume(shown) else fleet_halt_in(halts()[0] or ()),
        "wanted": wanted,
        "shown": shown,
        "recent": recent,
        "files": list(starter.files()),
        "unfinished": {} if is_dry else unfinished,
        "is_dry": is_dry,
        **(_about(starter, shown) if shown else {}),
    }


def _waits_for_resume(shown: ShownDay) -> bool:
    """Return True if the game day is waiting for a halt to be lifted."""
    day = shown.progress
    return shown.is_live and not day.stopped and day.wait is not None and day.wait.what == FOR_RESUME


def _about(starter: Starter, shown: ShownDay) -> Mapping[str, object]:
    day = shown.progress
    line = time_line_of(shown)
    possible = offers(day) if shown.is_live else []
    allowed = [offer for offer in possible if offer.order in ALWAYS_ALLOWED or starter.console.may_start]
    plots = plots_of(shown, line.axis)
    charts = [row.chart for row in line.rows] + [plot.chart for plot in plots]
    return {
        "day": day,
        "headline": headline_of(shown),
        "line": line,
        "plots": plots,
        "drawn": {shape.get("class") for chart in charts for shape in chart},
        "plotted_every": SAVE_EVERY,
        "offers": allowed,
        "always_allowed": ALWAYS_ALLOWED,
        "withheld": [offer for offer in possible if offer not in allowed],
        "deeds": list(_deeds(shown)),
        "is_led_here": starter.leads(day.id),
        "error": "" if day.result or shown.is_led else starter.error(day.id),
    }


def _recent_days(context: Context) -> list[ListedDay]:
    """Return the most recent game days and all unfinished ones, newest first."""
    # Keep the three ledger reads in this order, or a game day that starts or ends between two of them could appear to
    # have been interrupted.
    ledger = context.ledger
    events = ledger.read({"phase": Phase.GAMEDAY}, newest_first=True)
    starts = (
        event.run for event in events if (data := DayStartData.of(event)).what == DAY_STARTED and not data.is_resumed
    )
    ids = set(islice(starts, RECENT_DAYS))
    is_led = {found.day.id: found.is_running for found in open_days(ledger, context.clock.now(), context.day_locks)}
    days = [read_progress(ledger.query(run=day, phase=Phase.GAMEDAY))[0] for day in ids.union(is_led)]
    days.sort(key=lambda day: day.led_since, reverse=True)
    return [ListedDay(day, False if day.result else is_led.get(day.id, False)) for day in days]


def _most_urgent(recent: Sequence[ListedDay]) -> str:
    """Return the ID of the game day to show by default.

    Prefer the newest running game day, ignoring dry runs. If none is running, use the newest in the list.
    """
    running = (each for each in recent if each.is_led is not False and not each.day.dry_run)
    return next((each.day.id for each in (*running, *recent)), "")


def _deeds(shown: ShownDay) -> Iterator[tuple[datetime, str]]:
    """Yield the activity log entries, which show who started the game day or sent it a command, and when."""
    for event in shown.events:
        data = DayStartData.of(event) if event.phase is Phase.GAMEDAY else DayStartData()
        if data.what == DAY_STARTED:
            starts = f"started the game day at step {data.first}" if data.first else "started the game day"
            yield event.at, f"{event.actor} {'resumed the interrupted game day' if data.is_resumed else starts}"
        elif data.what == ORDERED:
            yield event.at, order_text(order_of(event))
