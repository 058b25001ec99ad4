"""``simian audit copy``: copy all events from the previous ledger into a new one."""

from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from typing import Annotated

import typer

from simian_army.actions.copy_ledger import copy_day_locks, keep_agents_out, open_earlier, write_waiting
from simian_army.app.context import open_context, read_config
from simian_army.core.util.errors import UsageError
from simian_army.ledger.head import Head
from simian_army.ledger.ledger_copy import copy_ledger
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile


def copy(
    *,
    source: Annotated[
        str,
        typer.Option("--from", metavar="URL", help="The old ledger's URL, such as sqlite:///simian.db."),
    ],
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Copy another ledger into the configured one, which must be empty.

    First stop the agent, and set `ledger` to the new URL. This command verifies the copy and does not change the old
    ledger. If you interrupt it, the new ledger stays empty. Exit code 1 means that the copy failed, or that the old
    ledger has been tampered with. A ledger that has been tampered with is still copied as it is.
    """
    loaded = read_config(config)
    with open_earlier(loaded, source) as earlier, open_context(loaded) as context:
        old = earlier.ledger
        new = context.ledger
        count = old.last_seq()
        if not count:
            raise UsageError(f"{old.database.label} has no events to copy: check that --from points to the old ledger")
        is_there = new.has_row(old.head())
        with nullcontext() if is_there else keep_agents_out(context, earlier):
            if not is_there:
                output.note(f"copying {count} events from {old.database.label} to {new.database.label} ...")
            problems = copy_ledger(old, new, partial(_show_progress, count))
            write_waiting(context, earlier)
            copy_day_locks(context, earlier)
        head = old.head()
        open_faults = len(new.open_faults())
        stopped = len(new.stopped_groups())
    if as_json:
        about = {"events": head.seq, "hash": head.hash, "open": open_faults, "stopped": stopped}
        output.dump({"copied": not is_there, **about, "faults": problems})
    elif is_there:
        output.say(
            f"nothing to do: {new.database.label} already has all {head.seq} events from {old.database.label}", "bold"
        )
    else:
        _print_result(head, open_faults, stopped, problems)
    return 1 if problems else 0


def _show_progress(count: int, copied: int) -> None:
    output.show(f"{copied} of {count} events copied" if copied < count else f"verifying {copied} events ...")


def _print_result(head: Head, open_faults: int, stopped: int, problems: Sequence[str]) -> None:
    """Print how many events were copied, and the result of verifying the copy."""
    events = output.count(head.seq, "event")
    for line in problems:
        output.say(line, "red")
    if problems:
        found = output.count(len(problems), "problem")
        output.say(f"{events} copied unchanged; the copy inherited {found} from the old ledger", "bold")
        return
    output.say(f"{events} copied and verified", "bold")
    output.say(
        "The hash chain is intact, and every copied event's hash matches the original. Both ledgers end with event "
        f"{head.seq} (hash {head.hash})."
    )
    faults = output.count(open_faults, "active fault")
    groups = output.count(stopped, "blocked group")
    output.say(f"The new ledger has {faults} and {groups}. The old ledger is unchanged.")
