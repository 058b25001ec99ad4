"""``simian day``: send a command to a running game day, or watch it."""

from typing import Annotated

import typer

from simian_army.actions.open_days import open_days
from simian_army.app.context import Context, open_context, read_config_for_revert
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import suggest_or_list
from simian_army.core.util.threads import stop_on_signals
from simian_army.features.gameday.cli.screen import Screen
from simian_army.features.gameday.cli.seat import watch_day
from simian_army.features.gameday.control import OrderRequest, give_order
from simian_army.features.gameday.log import GameDayLog
from simian_army.results.runs.game_day_progress import GO_ON, ORDERS, order_text
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Reason, note_mistakes

CONTINUE = "continue"
WATCH = "watch"
COMMANDS = [*(CONTINUE if order == GO_ON else order for order in ORDERS), WATCH]


def day(
    order: Annotated[
        str,
        typer.Argument(
            metavar="COMMAND",
            help="One of: pause, continue, skip, repeat, stop or watch.",
            autocompletion=lambda: COMMANDS,
        ),
    ],
    day_id: Annotated[
        str, typer.Argument(metavar="[DAY]", help="The game day's ID; required if several are running.")
    ] = "",
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    step: Annotated[
        int | None,
        typer.Option(
            "--step",
            metavar="STEP",
            min=1,
            help="Reject the command unless it applies to this step number. Ignored for `stop` and `watch`.",
        ),
    ] = None,
    reason: Reason = "",
    as_json: AsJson = False,
) -> int:
    """Send a command to the running game day. Exit code 3 means that the command is not valid in its current state.

    \b
    pause     wait before the next step
    continue  start the next step (alias: go-on)
    skip      skip the next step, or the rest of the current one, and then wait
    repeat    run the last step again, and then wait
    stop      revert all faults and end the game day
    watch     follow the game day until it ends, and exit with its exit code
    """  # noqa: D301 - click keeps the lines after this character
    if order not in (*COMMANDS, GO_ON):
        raise UsageError(f"unknown command {order!r}; {suggest_or_list(order, COMMANDS)}")
    order = GO_ON if order == CONTINUE else order  # the name in the ledger and in JSON
    loaded, mistakes = read_config_for_revert(config)  # a configuration error must not prevent stopping a day
    with open_context(loaded) as context:
        found = _find_day(context, day_id)
        if order == WATCH:
            with stop_on_signals() as stop, (screen := Screen(context, stop, as_json)).showing():
                return watch_day(screen, found)
        log = GameDayLog(context.ledger, context.event_factory)
        given = give_order(log, context.day_locks, found, OrderRequest(order, number=step or 0, reason=reason))
    if as_json:
        output.dump({"gameday": found, "order": order, "step": given.number or None, "by": given.by})
    else:
        output.say(f"{found}: {order_text(given)}")
    note_mistakes(mistakes)
    return 0


def _find_day(context: Context, day_id: str) -> str:
    """Validate and return ``day_id``, or default to the running game day if ``day_id`` is empty.

    If no game day is running, fall back to the latest one that was recently interrupted. If several are running,
    ``day_id`` is required.
    """
    if day_id and context.ledger.query(run=day_id, phase=Phase.GAMEDAY):
        return day_id
    days = list(open_days(context.ledger, context.clock.now(), context.day_locks))
    if day_id:
        others = f", {suggest_or_list(day_id, [found.day.id for found in days])}" if days else ""
        raise UsageError(f"game day {day_id!r} was not found in the ledger{others}")
    meant = [found.day for found in days if found.is_running is not False] or [found.day for found in days[-1:]]
    if not meant:
        raise Refused(f"no game day is running; start one with `{simian('gameday FILE')}`")
    if len(meant) > 1:
        names = ", ".join(f"{each.id} ({each.name})" for each in meant)
        raise UsageError(f"{len(meant)} game days are running; specify one of these IDs: {names}")
    return meant[0].id
