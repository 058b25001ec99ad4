"""Run a service's tests one after another: carry out their experiments, and try the fixes.

Every result is published as soon as it is known, so an interruption loses nothing that was found. Whatever
one of our faults overlaps is discarded instead, and repeated after the fault.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Any, TypeVar

from msgspec import Struct

from simian_army.core.clock import Clock
from simian_army.core.printed_commands import setting
from simian_army.core.request_plots import MAX_PLOTS, merge_plots
from simian_army.core.resilience import (
    Progress,
    ResilienceReport,
    ResilienceTest,
)
from simian_army.core.values import replace
from simian_army.resilience.brokers import broker_warnings
from simian_army.resilience.check import not_tested
from simian_army.resilience.discovery import Discovery
from simian_army.resilience.experimenting import CANNOT_TEST, Scenario, run_experiment, scenario_of
from simian_army.resilience.fix_trials import try_fixes
from simian_army.resilience.judging import UNFINISHED, Outcome, combine, failures_in, result_of
from simian_army.resilience.overlaps import Overlapped, Overlaps
from simian_army.resilience.plan import Plan
from simian_army.resilience.plots import plots_of
from simian_army.resilience.replica import Replicas, Stopped
from simian_army.resilience.reporting import BenchReporter, with_notes
from simian_army.resilience.scenarios.bench import Bench, first_routes
from simian_army.resilience.writes import WriteBudget

_WORTH_STARTING = 170
"""The seconds that must be left to begin a dependency's test. Its first experiments count even if time runs out."""

_Result = TypeVar("_Result")


class Runner(Struct):
    """Runs the tests of a plan, and passes the growing ``report`` to ``progress``.

    ``cannot_start`` is set once a replica has failed in a way in which every other one would. The ``plan``
    grows with each dependency that the ``discovery`` identifies.
    """

    plan: Plan
    replicas: Replicas
    progress: Progress
    clock: Clock
    report: ResilienceReport
    discovery: Discovery | None = None
    overlaps: Overlaps = Overlaps()
    cannot_start: str = ""
    _bench: Bench | None = None
    _run_began: float = 0.0
    _began: float = 0.0
    _has_given_up: bool = False
    _activity: str = ""

    @property
    def bench(self) -> Bench:
        """The state that the scenarios share."""
        self._bench = self._bench or Bench(
            self.plan, self.replicas, first_routes(self.plan), self._announce, writes=WriteBudget(self.plan.max_writes)
        )
        return self._bench

    def run(self) -> None:
        """Run the tests until all have finished, or the run is stopped."""
        self._run_began = self.clock.monotonic()
        # Dependencies for which the time ran out get their turn in the next run.
        if self.plan.settings.timeout or self.plan.expected > self.plan.time_limit or self.overlaps.cut_last_run:
            tests = sorted(
                self.report.tests, key=lambda test: (test.dependency and self.progress.last_tested(test.title)) or 0
            )
            self.report = replace(self.report, tests=tuple(tests))
        reporter = BenchReporter(self.bench, self.discovery)
        with suppress(Stopped):
            if self.plan.is_empty and self.plan.watches_connections:
                self._survey(reporter)
            while self.report.finished < len(self.report.tests):
                planned, self._began = self._current, self.clock.monotonic()
                if self.report.overlap and self._began > self._last_start:  # waiting has used up the time
                    self._has_given_up = True
                if problem := self._why_skipped(planned):
                    self._publish(result_of(planned, self.plan, (), problem))
                else:
                    self._announce(f"testing {planned.title}")
                    with suppress(Overlapped):  # the result already names the fault
                        self.run_test(planned)
                self.report = replace(self.report, finished=self.report.finished + 1)
                self._add_findings(reporter)
                if self.report.finished == len(self.report.tests) and not self._has_given_up:
                    self.report = replace(self.report, overlap="")
                self.progress.update(self.report)
        if self.plan.has_writes:
            self.bench.writes.settle()
            self._count_writes()
            self.progress.update(self.report)

    def run_test(self, planned: ResilienceTest) -> None:
        """Carry out a test's experiments, publish each result, and try a fix for each weakness that has one.

        Raises:
            Overlapped: a fault has not ended in time.
        """
        needed = self.bench.needed
        try:
            scenario = self._between_faults(
                lambda: scenario_of(planned, self.bench),
                lambda overlap: self._publish(result_of(planned, self.plan, (), overlap)),
            )
        except CANNOT_TEST as error:
            self._publish(self._timed(result_of(planned, self.plan, (), str(error))))
            return
        scenario, outcomes = self._run_experiments(planned, scenario)
        if not self.bench.has_served:
            self.cannot_start = (
                f"the {self.plan.nouns.test_replica} failed to serve requests; see the result of the {planned.name} "
                "test"
            )
        if added := self.bench.needed[len(needed) :]:
            note = (
                f"The {self.plan.nouns.replica} starts slowly, so the remaining tests ran with {added[0].summary} "
                "that allows more time."
            )
            self._note(note)
        if self.plan.has_manifest and failures_in(combine(outcomes)) and not self.bench.breakdown:
            self._between_faults(partial(self._try_fixes, self._current, scenario, outcomes))

    def _run_experiments(self, planned: ResilienceTest, scenario: Scenario) -> tuple[Scenario, list[Outcome]]:
        """Return the scenario with what it has learned, and the outcome of each experiment."""
        experiments = scenario.experiments()
        outcomes = [Outcome.unobserved(each, not_tested(UNFINISHED)) for each in experiments]

        def carry_out(number: int) -> Scenario:
            attempt = copy(scenario)  # what it learns during a fault must not reach later experiments
            outcomes[number:] = [Outcome.unobserved(each, not_tested(UNFINISHED)) for each in experiments[number:]]
            for outcome in run_experiment(attempt, experiments[number], failures_in(combine(outcomes))):
                self.overlaps.check()
                outcomes[number] = outcome
                self._add_plots(outcome)
                self._publish(self._timed(result_of(planned, self.plan, outcomes)))
            return attempt

        def postpone(number: int, overlap: str) -> None:
            outcomes[number:] = [Outcome.unobserved(each, not_tested(overlap)) for each in experiments[number:]]
            self._publish(self._timed(result_of(planned, self.plan, outcomes)))

        for number in range(len(experiments)):
            scenario = self._between_faults(partial(carry_out, number), partial(postpone, number))
            if self.bench.breakdown:
                break
        return scenario, outcomes

    def _between_faults(self, work: Callable[[], _Result], postpone: Callable[[str], None] | None = None) -> _Result:
        """Repeat ``work`` until no fault overlaps it. ``postpone`` publishes the result that holds in the meantime.

        Raises:
            Overlapped: a fault has not ended in time.
        """
        while True:
            before = self.bench.snapshot()
            try:
                with self.overlaps.checking():
                    return work()
            except Overlapped as overlap:
                self.bench.restore(before)
                self.report = replace(self.report, overlap=str(overlap))
                self._note(f"Warning: {overlap}. The experiments that it overlaps count only if they are repeated.")
                if postpone:
                    postpone(str(overlap))
                self._announce("waiting for the fault to end")
                if not self.overlaps.wait_for_gap(self.progress, self.clock, self._last_start):
                    self._has_given_up = True
                    raise
                self._announce("resuming the tests after the fault")

    @property
    def _last_start(self) -> float:
        """The monotonic time after which too little of the time limit is left to begin anything lengthy."""
        return self._run_began + self.plan.time_limit - _WORTH_STARTING

    @property
    def _current(self) -> ResilienceTest:
        return self.report.tests[self.report.finished]

    def _survey(self, reporter: BenchReporter) -> None:
        """Start a replica only to see what it connects to."""
        self._announce("looking for dependencies")
        try:
            self._between_faults(self.bench.serve)
            self.report = replace(self.report, overlap="")
        except (Overlapped, *CANNOT_TEST) as error:
            self.cannot_start = str(error)
        self._add_findings(reporter)
        if self.plan.is_empty:
            self._note(f"No dependency was found to test: {self.cannot_start or 'add --dependency HOST:PORT'}.")
        self.progress.update(self.report)

    def _add_findings(self, reporter: BenchReporter) -> None:
        self.report = reporter.add_findings(self.report)
        self.plan = self.bench.plan

    def _count_writes(self) -> None:
        self.report = replace(self.report, writes=self.bench.writes.count)

    def _note(self, *notes: str) -> None:
        self.report = with_notes(self.report, *notes)

    def _why_skipped(self, planned: ResilienceTest) -> str:
        if self._has_given_up:
            return self.report.overlap
        if self.bench.breakdown:
            return "the service had stopped working"
        if problem := self.bench.writes.problem:
            return problem
        if not planned.dependency:
            return self.cannot_start
        problem = next(each.problem for each in self.plan.dependencies if each.name == planned.dependency)
        is_late = self.clock.monotonic() > self._last_start
        late = f"too little time was left; raise {setting('resilience.timeout')}" if is_late else ""
        return problem or self.cannot_start or late

    def _announce(self, activity: str) -> None:
        self._count_writes()
        self._note(*broker_warnings(self.bench))  # before a dependency fails, which is when jobs are lost
        trial = f"trying {self.bench.trial[-1].summary}: " if self.bench.trial else ""
        self._activity = f"{trial}{activity}".removesuffix(": ")
        self.progress.update(self.report, self._activity)

    def _publish(self, test: ResilienceTest) -> None:
        self._count_writes()
        tests, index = self.report.tests, self.report.finished
        has_news = test.weaknesses != tests[index].weaknesses or test.experiments != tests[index].experiments
        self.report = replace(self.report, tests=(*tests[:index], test, *tests[index + 1 :]))
        if has_news:
            self.progress.update(self.report, self._activity)

    def _timed(self, test: ResilienceTest) -> ResilienceTest:
        return replace(test, seconds=round(self.clock.monotonic() - self._began, 1))

    def _add_plots(self, outcome: Outcome, fixed: tuple[str, ...] = ()) -> None:
        """Add an experiment's plots to the report. Half of the room is reserved for weaknesses and their fixes."""
        if outcome.observed:
            plots = (replace(plot, test=self._current.title, fixed=fixed) for plot in plots_of(outcome.observed))
            limit = MAX_PLOTS if fixed or failures_in(outcome.verdicts) else MAX_PLOTS // 2
            self.report = replace(self.report, plots=merge_plots(self.report.plots, plots, limit))

    def _try_fixes(self, untried: ResilienceTest, scenario: Scenario, outcomes: Sequence[Outcome]) -> None:
        found = {weakness.id for test in self.report.tests for weakness in test.weaknesses}
        for trial in try_fixes(scenario, outcomes, found):
            self.overlaps.check()
            if patch := trial.patch:
                for each in trial.retests:
                    self._add_plots(each, patch.fixed)
                self._amend({*patch.fixed}, patch=patch)
            else:
                advice = next(each.advice for each in untried.weaknesses if each.id == trial.weakness)
                rejection = f"A retest with {trial.fix.summary} did not pass: {trial.problem}."
                self._amend({trial.weakness}, advice=f"{advice} {rejection}")

    def _amend(self, names: set[str], **changes: Any) -> None:
        test = self._current
        weaknesses = tuple(replace(each, **changes) if each.id in names else each for each in test.weaknesses)
        self._publish(self._timed(replace(test, weaknesses=weaknesses)))
