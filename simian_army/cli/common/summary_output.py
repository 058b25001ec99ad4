"""Print a fleet's summary for ``simian status``: the headline, what holds the fleet back, and the failing workloads."""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime, tzinfo
from textwrap import shorten

from simian_army.cli.common.names import with_short_names
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first, tally
from simian_army.core.util.times import TimeForm, fleet_zone, format_time
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.result import REFUSED
from simian_army.results.explain.denials import brief_denial_text
from simian_army.results.fleet.fleet_summary import ALARMING, FailureRow, FleetSummary, Hold
from simian_army.terminal import output
from simian_army.terminal.output import MAX_ROWS, TITLE_WIDTH, section
from simian_army.terminal.result import LastRun, print_explanation

TITLES = {Hold.NO_AGENT: "agent", Hold.LEDGER_FULL: "ledger", Hold.BUDGET_SPENT: "budget"}
"""Shorter words for the margin."""

OBSERVATION_WIDTH = 170
"""The most characters of an observation below a table, so that it takes two lines of 100 columns."""


def headline(fleet: str, summary: FleetSummary) -> str:
    """Return a line such as ``shop: PAUSED. No active faults, 3 failing workloads.``."""
    return f"{fleet}: {summary.state.upper()}. {summary.counts}"


def print_conditions(summary: FleetSummary) -> None:
    """Print everything that holds the fleet back, with its remedy."""
    for condition in summary.conditions:
        advice = condition.advice
        text = f"{condition.text}. {advice.text}{':' if advice.command else '.'}" if advice else condition.text
        section(TITLES.get(condition.hold, condition.hold), [text], "red" if condition.hold in ALARMING else "yellow")
        if advice and advice.command:
            output.command(advice.command, TITLE_WIDTH + 2)


def print_failures(rows: Sequence[FailureRow], now: datetime, zone: tzinfo, *, verbose: bool) -> None:
    """Explain a single failure, give each of a few a row, and count many by owner. ``verbose`` explains them all."""
    if not rows:
        return
    output.say_unwrapped("")
    if verbose or len(rows) == 1:
        for row in rows:
            _explain(row, now, zone, verbose=verbose)
        return

    if len(rows) <= MAX_ROWS:
        output.table(("workload", "owner", "since", "run", "next", "cause"), (_cells(row, now, zone) for row in rows))
        print_observations([(row.name, row.failure.explanation) for row in rows], most=3)
        output.say(f"For explanations and commands, run `{simian('report RUN')}` or `{simian('status --verbose')}`.")
    else:
        _print_by_owner(rows)
        output.say(f"For each workload's explanation and commands, run `{simian('status --verbose')}`.")
    output.say_unwrapped("")


def cause_cell(explanation: Explanation) -> str:
    """Return a failure's cause for a table. An observation is too long for a cell, so it follows the table."""
    return explanation.short_cause or "observed (see below)"


def print_observations(failures: Sequence[tuple[str, Explanation]], *, most: int) -> None:
    """Print what was observed in the first workloads whose failure has no recognised cause, and count the others."""
    observed = [f"{name}: {each.observation}" for name, each in failures if not each.short_cause]
    for text in observed[:most]:
        section("observed", [_first_sentences(text)])
    if others := observed[most:]:
        section("", [f"and {len(others)} more, which `{simian('status --verbose')}` explains"])


def print_last_run(title: str, run: LastRun, *, verbose: bool = False) -> None:
    """Print a run's result or progress. ``verbose`` adds its explanation."""
    view = run.view
    about = f"{run.fired.run} of {run.fired.entry}, {output.near(run.fired.at, view.now, fleet_zone())}: {view.label}"
    if view.result is None:
        section(title, [f"{about} ({view.activity})"])
        return
    is_denied = view.result.state == REFUSED and view.record.summary.denied
    text = f"Denied: {brief_denial_text(view.record)}." if is_denied else view.result.explanation.headline
    section(title, [f"{about}. {text}"])
    if verbose:
        print_explanation(view.result.explanation, TITLE_WIDTH)


def _explain(row: FailureRow, now: datetime, zone: tzinfo, *, verbose: bool) -> None:
    failure = row.failure
    title = "deleted" if row.is_deleted else "failing" if failure.is_open else "blocked"
    owner = f", owned by {_owner(row)}" if row.owners else ""
    about = f"{row.name}{owner}; run {failure.run} at {output.near(failure.at, now, zone)}"
    section(title, [about, row.explanation.headline], "red")
    details = tuple(map(with_short_names, row.explanation.details))
    print_explanation(replace(row.explanation, details=details), TITLE_WIDTH, verbose=verbose)
    output.say_unwrapped("")


def _print_by_owner(rows: Sequence[FailureRow]) -> None:
    """Print a row for each of the owners with the most failures, and one for all the others."""
    owners = Counter(map(_owner, rows))
    named = dict(owners.most_common(MAX_ROWS if len(owners) <= MAX_ROWS else MAX_ROWS - 1))
    others = f"{len(owners) - len(named)} other owners"
    owned = group_by(rows, lambda row: _owner(row) if _owner(row) in named else others)
    cells = []
    for owner in filter(owned.__contains__, (*named, others)):
        causes = ("deleted" if row.is_deleted else row.failure.cause or "unexplained" for row in owned[owner])
        cells.append((owner, len(owned[owner]), tally(causes, 3)))
    output.table(("owner", "failures", "causes"), cells)


def _first_sentences(text: str) -> str:
    """Return the sentences that fit in ``OBSERVATION_WIDTH``, or else the start of the first one."""
    sentences, stop, _ = f"{text} "[: OBSERVATION_WIDTH + 1].rpartition(". ")
    return f"{sentences}." if stop else shorten(text, OBSERVATION_WIDTH, placeholder=" ...")


def _cells(row: FailureRow, now: datetime, zone: tzinfo) -> Sequence[str]:
    return row.name, _owner(row), _since(row, now, zone), row.failure.run, row.step, cause_cell(row.failure.explanation)


def _owner(row: FailureRow) -> str:
    return join_first(row.owners, 1) or "-"


def _since(row: FailureRow, now: datetime, zone: tzinfo) -> str:
    at = row.failure.at
    is_today = at.astimezone(zone).date() == now.astimezone(zone).date()
    return format_time(at, TimeForm.MINUTE if is_today else TimeForm.DATE, zone=zone)
