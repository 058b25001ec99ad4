"""Print the result of a run or game day, and its steady-state measurements."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any

from simian_army.app.context import Context
from simian_army.core.attempts import Attempt
from simian_army.core.events import AuditEvent, Phase
from simian_army.core.grouping import group_by
from simian_army.core.printed_commands import simian
from simian_army.core.values import Value
from simian_army.results.explanation import Explanation
from simian_army.results.measurements import STAGES, measurements_in, to_data, values_in
from simian_army.results.model import STUCK, Result, ResultKind, sentence
from simian_army.results.record import ROLLOUT, RunRecord, detail_of, read_record
from simian_army.results.running import running_text
from simian_army.results.runs import result_of, run_result
from simian_army.terminal.output import TITLE_WIDTH, command, near, say, section, table

COLORS: Mapping[ResultKind, str] = {"failed": "red", "inconclusive": "yellow", "not tested": "cyan", "passed": "green"}

LABEL_WIDTH = 8
"""The width of the margin for labels such as ``cause``, which aligns their texts with the headline of a failure."""

STILL_WATCHED = timedelta(minutes=1)
"""If a rollout has had no ledger events for this long, assume that the agent is no longer monitoring it.

An agent that is still monitoring the rollout records samples more often than this.
"""


def print_result(result: Result, before: str = "", *, verbose: bool = False) -> None:
    """Print a result's label and its explanation, after the text ``before``. ``verbose`` adds the details."""
    word, bracket, qualifier = result.label.partition("(")
    headline = f"{before}{word.upper()}{bracket}{qualifier}  {result.explanation.headline}"
    say(headline, COLORS[result.tone], hang=LABEL_WIDTH)
    print_explanation(result.explanation, verbose=verbose)


def print_explanation(explanation: Explanation, indent: int = 0, *, verbose: bool = False) -> None:
    """Print everything below an explanation's headline."""
    margin = indent + LABEL_WIDTH

    def print_row(label: str, text: str) -> None:
        say(f"{' ' * indent}{label:<{LABEL_WIDTH}}{text}", hang=margin)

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
    """A summary of the most recent run.

    ``fired`` is the event that recorded the run's start, and ``at`` is the start time, formatted for display.
    ``running`` describes what the run is doing, and is empty once it has finished.
    """

    fired: AuditEvent
    at: str
    result: Result
    running: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the run as data for ``--json``."""
        about = {"run": self.fired.run, "monkey": self.fired.entry, "at": self.fired.at}
        if self.running:
            return {**about, "running": self.running, "verdict": None}
        return {**about, "verdict": self.result.as_json()}


def print_last_run(title: str, run: LastRun | None, explained: Iterable[Attempt]) -> None:
    """Print a run as a section of `simian status`. If it has been ``explained`` above, print only its label."""
    if run is None:
        return
    about = f"{run.fired.run} of {run.fired.entry}, {run.at}"
    if run.running or any(attempt.run == run.fired.run for attempt in explained):
        section(title, [f"{about}: {run.running or run.result.label}"])
        return
    section(title, [f"{about}: {run.result.label}. {run.result.explanation.headline}"])
    print_explanation(run.result.explanation, TITLE_WIDTH)


def read_last_run(context: Context, *, is_led: bool) -> LastRun | None:
    """Return the latest run of any monkey, if it started in the last 24 hours.

    ``is_led`` is True if the fleet has a leader. Without one, no run can be in progress.
    """
    now = context.clock.now()
    fired = list(context.ledger.query(phase=Phase.FIRED, since=now - timedelta(days=1)))
    if not fired:
        return None
    events = list(context.ledger.query(run=fired[-1].run))
    record = read_record(events)
    running = running_text(record, now, context.zone) if is_led else ""
    return LastRun(fired[-1], near(fired[-1].at, now, context.zone), result_of(events), running)


def read_last_rollout(context: Context, *, is_led: bool) -> LastRun | None:
    """Return the result of the latest rollout that the agent monitored in the last 24 hours, if any.

    ``is_led`` is True if the fleet has a leader. Without a leader, the rollout is never reported as still being
    monitored.
    """
    now = context.clock.now()
    ledger = context.ledger
    first = ledger.first_seq(now - timedelta(days=1))
    seen = ledger.with_key(f"{ROLLOUT}/", after=first - 1) if first else ()
    if not seen:
        return None
    events = list(ledger.query(run=seen[-1].run))
    record = read_record(events)
    is_watched = is_led and not record.conclusions and now - events[-1].at < STILL_WATCHED
    found = run_result(record)
    return LastRun(seen[-1], near(seen[-1].at, now, context.zone), found, detail_of(seen[-1]) if is_watched else "")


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
