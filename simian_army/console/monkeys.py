"""The console page that lists the monkeys, with a button that runs one as `simian once` does."""

import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from msgspec import Struct, field

from simian_army.actions.runs.request import RunRequest
from simian_army.actions.runs.whole_run import WholeRun
from simian_army.app.monkeys import next_runs
from simian_army.config.monkey_section import MonkeySection
from simian_army.config.plugin_checks import fault_names
from simian_army.console.model import Action, Answer, Console, View, Visit
from simian_army.console.runs import faults_of, state_of
from simian_army.core.events.approvals import pending_approvals
from simian_army.core.events.event import Phase, target_name
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import quoted
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import waivers_to_allow
from simian_army.results.runs.view import RunStage, RunView

WHY_STOPPED = "the console was stopped, or restarted to reload the configuration"

LISTED_PROBLEMS = 5
"""How many findings are listed. A large cluster has thousands, which would hide the other monkeys."""


class StartedRun(Value):
    """A run that this console started. ``begun`` has its state after the injection, and ``ended`` at the end."""

    begun: Future[RunRecord]
    ended: Future[RunView]

    @property
    def id(self) -> str:
        """The run's ID, or an empty string if the run has not begun."""
        return self.begun.result().run if self.begun.done() else ""

    @property
    def is_over(self) -> bool:
        """True if the run has ended."""
        return self.ended.done()

    @property
    def state(self) -> Answer:
        """The run's progress or result."""
        if self.ended.done():
            error = self.ended.exception()
            return Answer("No result:", str(error), "inconclusive") if error else _result_of(self.ended.result())
        if self.begun.done():
            return Answer(
                f"{RunStage.RUNNING.capitalize()}:", f"{faults_of(self.begun.result()) or 'finishing'} …", "skipped"
            )
        return Answer("Starting:", "selecting targets and checking the guards …", "skipped")


class StoredRun(Value):
    """A run from the ledger, which any process may have started."""

    id: str
    state: Answer
    is_over: bool


class MonkeyCard(Value):
    """A monkey as the page shows it.

    ``hold`` is None if the monkey's faults have no duration. ``held`` has the runs whose faults are still active,
    and ``pending`` those that await approval.
    """

    section: MonkeySection
    faults: tuple[str, ...]
    hold: timedelta | None
    is_dry_run: bool
    next_run: datetime | None
    latest: StartedRun | StoredRun | None
    held: Sequence[str]
    pending: Sequence[str]


class RunButton(Struct):
    """Runs what a user starts in a thread, and remembers the latest run of each monkey or workload."""

    console: Console
    latest: dict[str, StartedRun] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def press(self, visit: Visit) -> Answer:
        """Run the monkey that the request names, and return once its faults have been injected or denied.

        Raises:
            SimianError: the run did not start.
        """
        name = visit.values.get("monkey", "")
        if name not in (section.name for section in self.console.context.loaded.settings.monkeys):
            raise UsageError(f"the configuration has no monkey named {quoted(name)}; reload the page")
        details = RequestData(only=read_target(visit), reason=visit.reason, waiver=visit.waiver())
        return self.start(visit, name, f"monkey {name}", RunRequest.once(name, details, read_hold(visit)))

    def start(self, visit: Visit, name: str, title: str, request: RunRequest) -> Answer:
        """Start a run, unless the previous one under ``name`` is still running. See ``press``."""
        begun: Future[RunRecord] = Future()

        def run() -> RunView:
            with visit.open_context() as context:
                whole_run = WholeRun(context, request, self.console.stopping, WHY_STOPPED, begun.set_result)
                events = whole_run.run()
            return self.console.views().of(events)

        with self._lock:
            if self.console.stopping.is_set():
                raise Refused("the console is shutting down, so nothing was started")
            if name in self.latest and not self.latest[name].ended.done():
                return self._refuse_second(self.latest[name].id, title)
            ended = in_background(run)
            self.latest[name] = StartedRun(begun, ended)

        either: list[Future[Any]] = [begun, ended]
        wait(either, return_when=FIRST_COMPLETED)
        if not begun.done():
            ended.result()  # raises the error that prevented the start
        record = begun.result()
        if record.injected:
            return Answer("Started:", f"{faults_of(record)} (run {record.run}).")
        if record.pending:
            return _result_of(self.console.views().of(list(self.console.context.ledger.query(run=record.run))))
        return _result_of(ended.result())

    def _refuse_second(self, run: str, title: str) -> Answer:
        context = self.console.context
        if any(each.run.id == run for each in pending_approvals(context.ledger, context.clock.now())):
            return Answer(
                "Not started:", f"run {run} is still awaiting approval; approve or reject it first.", "skipped"
            )
        return Answer("Already running:", f"{title}.", "skipped")

    def wait_for_runs(self) -> None:
        """Wait until the runs have noticed that the console is stopping, and those in this process are reverted."""
        with self._lock:
            threads = [run.ended for run in self.latest.values()]
        wait(threads)


def monkeys_view(console: Console) -> View:
    """Create the view that lists the configured monkeys."""
    button = RunButton(console)
    console.closing.callback(button.wait_for_runs)
    actions = [Action("/monkeys/run", button.press, "once")]
    return View("/monkeys", "Monkeys", "monkeys.html", partial(_read, button), is_live=True, actions=actions)


def _read(button: RunButton, _query: Mapping[str, str]) -> Mapping[str, object]:
    context = button.console.context
    settings = context.loaded.settings
    upcoming = next_runs(context)
    held = [intent for intent, _ in context.ledger.open_faults() if IntentData.of(intent).is_held]
    pending = [each.run for each in pending_approvals(context.ledger, context.clock.now())]
    cards = [
        MonkeyCard(
            section=section,
            faults=fault_names(section),
            hold=section.hold if _has_hold(section) else None,
            is_dry_run=settings.is_dry_run(section.name),
            next_run=upcoming.get(section.name),
            latest=_latest_run(button.console, section.name, button.latest.get(section.name)),
            held=list(dict.fromkeys(intent.run for intent in held if intent.entry == section.name)),
            pending=list(dict.fromkeys(run.id for run in pending if run.entry == section.name)),
        )
        for section in settings.monkeys
    ]
    return {"cards": cards, "halt": button.console.readings.get().fleet_halt}


def _latest_run(console: Console, monkey: str, started: StartedRun | None) -> StartedRun | StoredRun | None:
    """Return the monkey's latest run. Only this console knows about one of its own that is still starting."""
    if started and not started.is_over:
        return started
    context = console.context
    fired = next(context.ledger.read({"entry": monkey, "phase": Phase.FIRED}, newest_first=True), None)
    if fired is None or (started and started.id == fired.run and started.ended.exception()):
        return started
    view = console.views().of(list(context.ledger.query(run=fired.run)))
    return StoredRun(fired.run, _result_of(view), is_over=view.stage is not RunStage.RUNNING)


def _has_hold(section: MonkeySection) -> bool:
    plugins = map(installed("fault").get, fault_names(section))
    options = (plugin.options for plugin in plugins if plugin and plugin.make)
    return any(each.has_hold and not each.ends_with_effect for each in options)


def read_target(visit: Visit) -> str:
    """Return the form's target, or raise ``UsageError``."""
    target = visit.values.get("target", "").strip()
    if not target.isprintable():
        raise UsageError(f"{quoted(target)} is not a valid target; use a name such as shop/web")
    return target


def read_hold(visit: Visit) -> timedelta | None:
    """Return the form's hold, or None if it is empty. Raise ``UsageError`` if it is not a duration."""
    text = visit.values.get("hold", "").strip()
    try:
        return parse_duration(text) if text else None
    except ValueError as error:
        raise UsageError(f"hold: {error}") from error


def _result_of(view: RunView) -> Answer:
    record = view.record
    lines = _problems_of(record)
    if names := waivers_to_allow(record):
        lines.append(f"To run it now, waive {' and '.join(names)}, and enter a reason.")
    return state_of(view, lines)


def _problems_of(record: RunRecord) -> list[str]:
    """Return a line for each of the first problems that a read-only monkey found, errors first."""
    problems = [event for event in record.findings if FindingData.of(event).state == "fix"]
    problems.sort(key=lambda event: FindingData.of(event).severity != "error")
    lines = [f"{target_name(event)}: {FindingData.of(event).detail}" for event in problems[:LISTED_PROBLEMS]]
    if len(problems) > LISTED_PROBLEMS:
        lines.append(f"For all {len(problems)} findings and their fixes, run `{simian('conform')}`")
    return lines
