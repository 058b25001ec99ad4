"""Print the result of a run or game day, and its steady-state measurements."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any

from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.measurements import STAGES, measurements_in, to_data, values_in
from simian_army.results.base.result import STUCK, Result, ResultKind, sentence
from simian_army.results.base.run_record import ROLLOUT, RunRecord
from simian_army.results.base.workload_rows import WorkloadRow, above_table
from simian_army.results.runs.view import RunStage, RunView
from simian_army.results.runs.view_reader import RunViews
from simian_army.terminal.output import command, say, table
from simian_army.terminal.workload_table import print_table

COLORS: Mapping[ResultKind, str] = {"failed": "red", "inconclusive": "yellow", "not tested": "cyan", "passed": "green"}

LABEL_WIDTH = 8
"""The width of the margin for labels such as ``cause``, which aligns their texts with the headline of a failure."""


def print_result(result: Result, before: str = "", *, verbose: bool = False) -> None:
    """Print a result's label and its explanation, after the text ``before``. ``verbose`` adds the details."""
    word, bracket, qualifier = result.label.partition("(")
    headline = f"{before}{word.upper()}{bracket}{qualifier}  {result.explanation.headline}"
    say(headline, COLORS[result.tone], hang=LABEL_WIDTH)
    print_body(result.explanation, result.table, verbose=verbose)


def print_body(explanation: Explanation, table: Sequence[WorkloadRow], *, verbose: bool) -> None:
    """Print everything below a result's headline. With ``verbose``, the rows that need attention are explained."""
    print_table(table, lists_all=verbose)
    explained = [row for row in table if verbose and row.needs_attention and not row.is_stuck]
    for row in explained:
        say(f"\n{row.explanation.headline}", "bold")
        print_explanation(row.explanation, verbose=True)
    if explained:
        say("")
    print_explanation(above_table(explanation, explained), verbose=verbose)


def print_explanation(explanation: Explanation, indent: int = 0, *, verbose: bool = False) -> None:
    """Print everything below an explanation's headline."""
    width = max([LABEL_WIDTH, *(len(label) + 2 for label, _ in explanation.rows())])
    margin = indent + width

    def print_row(label: str, text: str) -> None:
        say(f"{' ' * indent}{label:<{width}}{text}", hang=margin)

    for label, text in explanation.rows():
        print_row(label, text)
    for number, detail in enumerate(explanation.details if verbose else ()):
        print_row("" if number else "details", detail)
    for number, step in enumerate(explanation.next):
        print_row("" if number else "next", f"{step.text}:" if step.command else sentence(step.text))
        if step.command:
            command(step.command, margin)


def print_test_result(result: Result) -> None:
    """Print the result of resilience tests in one paragraph, since their findings and fixes are printed above it."""
    say(f"{result.label.capitalize()}. {result}", COLORS[result.tone])
    if result.state == STUCK:
        say(f"Run `{simian('status')}` to see which change was not reverted and how to repair the target.")


class LastRun(Value):
    """The most recent run. ``fired`` is the event that recorded its start."""

    fired: AuditEvent
    view: RunView

    def as_json(self) -> dict[str, Any]:
        """Return the run as data for ``--json``."""
        view = self.view
        about = {"run": self.fired.run, "monkey": self.fired.entry, "at": self.fired.at, "stage": view.stage}
        if view.stage is RunStage.RUNNING:
            return {**about, "running": view.activity, "verdict": None}
        return {**about, "verdict": view.own_verdict.as_json()}


def read_last_run(context: Context, *, is_led: bool | None) -> LastRun | None:
    """Return the latest run of any monkey, if it started in the last 24 hours. See ``view_run`` for ``is_led``."""
    fired = list(context.ledger.query(phase=Phase.FIRED, since=context.clock.now() - timedelta(days=1)))
    return _read_run(context, fired[-1], is_led=is_led) if fired else None


def read_last_rollout(context: Context, *, is_led: bool | None) -> LastRun | None:
    """Return the latest rollout that the agent monitored in the last 24 hours, if any."""
    first = context.ledger.first_seq(context.clock.now() - timedelta(days=1))
    seen = context.ledger.with_key(f"{ROLLOUT}/", after=first - 1) if first else ()
    return _read_run(context, seen[-1], is_led=is_led) if seen else None


def _read_run(context: Context, start: AuditEvent, *, is_led: bool | None) -> LastRun:
    # A command may have taken the lease, and started this run, since the leader was looked up.
    views = RunViews(context.ledger, context.clock.now(), lambda: context.is_led() if is_led is False else is_led)
    return LastRun(start, views.of(list(context.ledger.query(run=start.run))))


def print_steady_state(run: RunRecord) -> None:
    """Print each probe's values before, during and after the fault, and then whether the steady state held."""
    conclusion = run.steady_state
    if conclusion is None:
        return

    measured = group_by(measurements_in(run.measured), lambda measurement: measurement.probe)
    rows = [
        (*(values_in(found, stage) for stage in STAGES), found[-1].limit, probe) for probe, found in measured.items()
    ]
    table((*STAGES, "limit", "steady state"), rows)
    for totals in conclusion.requests:
        if totals.times_text:
            say(f"{totals.probe}: {totals.times_text}")
    if conclusion.result == "held":  # otherwise, the result gives the reason
        say(f"steady state held: {conclusion.reason}", "green")


def steady_state_json(run: RunRecord) -> dict[str, Any]:
    """Return JSON data that shows whether the run's steady state held, with the result of each probe.

    Return an empty dictionary if no steady state was measured.
    """
    conclusion = run.steady_state
    if conclusion is None:
        return {}
    data = to_data(conclusion)
    del data["judge"]  # too large, with every sample; `simian report` includes it
    return {"steady_state": data}
