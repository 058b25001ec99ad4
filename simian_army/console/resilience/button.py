"""The button that runs `simian test` on a workload. The test runs in a thread, and stops when the console exits."""

import threading
from concurrent.futures import FIRST_COMPLETED, Future, wait
from datetime import datetime
from typing import Any

from msgspec import Struct, field

from simian_army.console.model import Answer, Console, Visit
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.text import quoted
from simian_army.core.util.threads import in_background
from simian_army.core.util.times import format_time
from simian_army.features.resilience.actions.publish import publish_summary
from simian_army.features.resilience.actions.workload import WorkloadTest
from simian_army.results.base.result import Result
from simian_army.results.base.run_record import RunRecord
from simian_army.results.runs.view import view_ended_run

PATIENCE = 10.0
"""Seconds that the button waits for the guards' decision. After that, only the workload's page shows it."""


class _StartedTest(Struct):
    """A test that this console started. ``activity`` describes what the test is doing now."""

    began: datetime
    thread: Future[Result] | None = None
    activity: str = "creating the test pod"
    notes: tuple[str, ...] = ()
    stop: threading.Event = field(default_factory=threading.Event)
    allowed: Future[None] = field(default_factory=Future)

    @property
    def is_running(self) -> bool:
        return self.thread is not None and not self.thread.done()

    def follow(self, record: RunRecord) -> None:
        if record.injected and not self.allowed.done():
            self.allowed.set_result(None)
        for fault in record.injected:
            self.activity = fault.activity or self.activity


class ResilienceButton(Struct):
    """Runs the resilience tests that are started from the console, and remembers each workload's latest test."""

    console: Console
    _tests: dict[str, _StartedTest] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def press(self, visit: Visit) -> Answer:
        """Start a resilience test in the background, for the workload named by the request's ``id`` parameter.

        The workload's page shows the test's progress and result.

        Raises:
            SimianError: the ID does not name a workload, or the console is shutting down.
        """
        group = visit.values.get("id", "")
        test = _StartedTest(self.console.context.clock.now())
        if group.count("/") != 2 or not group.isprintable():
            raise UsageError(f"{quoted(group)} is not a valid workload ID; expected NAMESPACE/KIND/NAME")
        namespace, kind, name = group.split("/")

        def run() -> Result:
            with visit.open_context() as context:
                workload = f"{kind.lower()} {namespace}/{name}"
                events = WorkloadTest(context, workload, on_progress=test.follow, stop=test.stop).run()
                # An agent's console has the agent's credentials, not the user's.
                if not self.console.agents_fleet and (publication := publish_summary(context, events)):
                    test.notes = (publication.message,)
                return view_ended_run(events).shown

        with self._lock:
            if self.console.stopping.is_set():
                raise Refused("the console is shutting down, so nothing was started")
            if self.is_running(group):
                return Answer("Already running:", f"the test of {namespace}/{name}.", "skipped")
            test.thread = in_background(run)
            self._tests[group] = test

        either: list[Future[Any]] = [test.allowed, test.thread]
        wait(either, PATIENCE, FIRST_COMPLETED)
        if test.thread.done() and (error := test.thread.exception()):
            return Answer("Not tested.", str(error), "inconclusive")
        if test.thread.done():
            return Answer.of(test.thread.result(), test.notes)
        word = "Started:" if test.allowed.done() else "Starting:"
        return Answer(word, f"the test of {namespace}/{name}. The test stops if this console exits.")

    def is_running(self, group: str) -> bool:
        """Return True if a test that this console started for the workload ``group`` is still running."""
        return group in self._tests and self._tests[group].is_running

    def state(self, group: str) -> Answer | None:
        """Return what the ledger lacks about a workload's latest test: its progress, or why it has no result.

        A stored result is left to the workload's page, which knows whether it still holds.
        """
        test = self._tests.get(group)
        if test is None or test.thread is None:
            return None
        if test.is_running:
            return Answer("Testing:", f"{test.activity} …", "skipped")
        if error := test.thread.exception():
            return Answer("Not tested.", str(error), "inconclusive")
        result = test.thread.result()
        if result.kind in ("passed", "failed"):
            return Answer("Finished.", "The checks below have the results.", "skipped", test.notes)
        return Answer(
            f"{result.label.capitalize()} at {format_time(test.began)}.", result.reason, "skipped", test.notes
        )

    def stop_all(self) -> None:
        """Stop the tests, and wait until their pods are deleted."""
        with self._lock:
            tests = list(self._tests.values())
        for test in tests:
            test.stop.set()
        wait([test.thread for test in tests if test.thread])
