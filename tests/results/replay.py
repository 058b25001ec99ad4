"""Replay recorded ledgers one event at a time, and read each run's label from the text of every output.

Each file in ``recorded_runs`` is the ledger of a story test, without hashes and with fewer samples. Like the ledgers
in ``tests/released``, they must keep opening as they are, so add files rather than recording these again.
"""

import html
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from simian_army.actions.report import read_views
from simian_army.app.context import Context, open_context, read_config
from simian_army.cli.common.summary_output import print_last_run
from simian_army.console import pages
from simian_army.console.attribution import who_is_behind
from simian_army.console.game_day.shown_day import read_day
from simian_army.console.game_day.time_line import time_line_of
from simian_army.console.runs import show_runs
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.features.gameday.report import read_report
from simian_army.ledger.ledger import SqlLedger
from simian_army.report import markdown, web_page
from simian_army.report.periods import read_period
from simian_army.results.base.result import qualified
from simian_army.results.fleet.workload_faults import reached_workloads
from simian_army.results.runs.view import RunView
from simian_army.terminal import output
from simian_army.terminal.result import LastRun
from simian_army.testing.fakes import FakeClock
from tests.released.crashed_agent import put_ledger

RECORDINGS = Path(__file__).with_name("recorded_runs")
RELEASED = ("ledger.sql", "older-ledger.sql")
NAMES = (*sorted(file.stem for file in RECORDINGS.iterdir()), *RELEASED)

RELEASED_KEY = b"only-tests-have-this-key-released"
CONFIG = "fleet: shop\nkey: 0123456789abcdef0123456789abcdef\ntimezone: {zone}\nplatforms: {{kubernetes: {{embedded: true}}}}\n"


def read_recording(name: str, folder: Path) -> list[AuditEvent]:
    if name in RELEASED:
        (folder / "released").mkdir()
        put_ledger(folder / "released", name)
        with SqlLedger.open(f"sqlite:///{folder}/released/simian.db", RELEASED_KEY, check_key=False) as ledger:
            return [replace(event, seq=0, previous="", hash="") for event in ledger.query()]
    rows = map(json.loads, (RECORDINGS / f"{name}.jsonl").read_text().splitlines())
    return [AuditEvent(**row | {"at": datetime.fromisoformat(row["at"]), "phase": Phase(row["phase"])}) for row in rows]


@dataclass
class Replay:
    """A fleet whose ledger grows by one recorded event at a time."""

    fleet: Context
    recorded: Sequence[AuditEvent]

    def states(self) -> Iterator[list[str]]:
        """Commit each event, and yield the runs that it may have changed."""
        runs = list[str]()
        for event in self.recorded:
            self.fleet.ledger.append(event)
            is_start = event.phase is Phase.FIRED or event.key.startswith("rollout/")
            runs += [event.run] if is_start else []
            if event.run in runs:
                yield list(dict.fromkeys([*runs[-2:], event.run])) if event.phase is Phase.INTENDED else [event.run]
            elif event.run.startswith("day-"):
                yield runs[-2:]

    def to_end(self) -> list[str]:
        """Commit all events, and return the runs."""
        return list(dict.fromkeys(run for runs in self.states() for run in runs))

    def at(self, *, is_led: bool | None, later: timedelta = timedelta(0)) -> Context:
        """Return what a command has ``later`` after the last event, with or without a leader."""

        def is_held() -> bool:
            if is_led is None:
                raise PlatformError("the cluster is unreachable")
            return is_led

        last = next(self.fleet.ledger.read({}, newest_first=True))
        return replace(self.fleet, clock=FakeClock(last.at + later), lease=SimpleNamespace(is_held=is_held))


@contextmanager
def replaying(name: str, folder: Path, zone: str = "UTC") -> Iterator[Replay]:
    (folder / "simian.yaml").write_text(CONFIG.format(zone=zone))
    with open_context(read_config(folder / "simian.yaml")) as context:
        yield Replay(context, read_recording(name, folder))


def view_of(context: Context, run: str) -> RunView:
    return read_views(context).of(context.ledger.query(run=run))


def printed_by(function, *arguments) -> str:
    captured = output.Captured([], [])
    with output.capturing(captured):
        function(*arguments)
    return " ".join(" ".join(text for text, _, _ in captured.lines).split())


def status_text(view: RunView) -> str:
    return printed_by(print_last_run, "last run", LastRun(view.events[0], view))


def report_text(context: Context, run: str, write=markdown.write_report) -> str:
    return write(read_report(context, context.ledger.query(run=run)))


def history_row(context: Context, run: str) -> str:
    (shown,) = show_runs(read_views(context), [context.ledger.query(run=run)])
    values = {"now": context.clock.now(), "zone": context.zone, "by": partial(who_is_behind, context.ledger)}
    return pages._environment().get_template("console_parts.html").make_module(values).run_row(shown)


def labels(context: Context, run: str) -> dict[str, str]:
    """Return the label that each output shows for a run."""
    view = view_of(context, run)
    report = read_report(context, view.events)
    found = {
        "status": re.search(r"\d [A-Z]{3}: (.+?)(\. |$| \((?=.*\)$)(?!.*\)\. ))", status_text(view))[1],
        "report": re.search(r"^\*\*(.*?)\.\*\*", markdown.write_report(report), re.MULTILINE)[1],
        "run page": re.search(r'class="label">.*?</span>(.*?)<', web_page.write_report(report))[1],
        "history": re.search(r"</span>(.*?)</strong>", history_row(context, run))[1],
    }
    step = view.related.step
    if step and step.progress.run == step.day.step(step.progress.number).run:
        rows = time_line_of(read_day(context, step.day.id, is_led=context.is_led())).rows
        found["game day"] = rows[step.progress.number - 1].state.word
    return {name: html.unescape(label).lower() for name, label in found.items()}


def period_label(context: Context, run: str) -> str:
    """Return what the period report says about a run with a single fault; empty if it does not show the run."""
    view = view_of(context, run)
    if len(view.faults) != 1:
        return ""
    period = read_period(context.ledger, view.events[0].at, context.clock.now(), "fleet", find_leader=context.is_led)
    shown = [workload.result for workload in period.workloads if workload.latest_run == run]
    return re.search(r": (.*?)\. ", shown[0])[1].lower() if shown else ""


def summary_label(context: Context, run: str) -> str:
    """Return what the owner of a single fault's target is told; empty if the run is not of that kind."""
    view = view_of(context, run)
    entries = [each.fault for each in reached_workloads(view) if each.was_injected and each.fault.role == "target"]
    is_single = len(entries) == len(view.record.injected) == 1
    return qualified(entries[0].result, entries[0].shown_qualifier) if is_single else ""
