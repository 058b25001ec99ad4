"""Run a service's tests one after another: carry out their experiments, and try the fixes.

Every result is published as soon as it is known, so an interruption loses nothing that was found. Whatever
one of our faults overlaps is discarded instead, and repeated after the fault.
"""

from collections.abc import Callable
from contextlib import suppress
from copy import copy
from functools import partial

from msgspec import Struct, field

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import Progress, ResilienceReport, ResilienceTest
from simian_army.core.util.clock import Clock
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.values import replace
from simian_army.features.resilience.judging import result_of
from simian_army.features.resilience.planning.discovery import Discovery
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.procedures.context import ExperimentContext, first_routes
from simian_army.features.resilience.procedures.writes import WriteBudget
from simian_army.features.resilience.replica import Replicas, Stopped
from simian_army.features.resilience.running.active_test import ActiveTest
from simian_army.features.resilience.running.experimenting import (
    CANNOT_TEST,
    TestProcedure,
    confirm_stuck,
    run_experiment,
)
from simian_army.features.resilience.running.fail_fast import FailedFast, cut_short, ends_run
from simian_army.features.resilience.running.fix_verification import try_fixes
from simian_army.features.resilience.running.overlaps import Overlapped, Overlaps
from simian_army.features.resilience.running.parallel import ParallelResults
from simian_army.features.resilience.running.progress_tracker import ProgressTracker
from simian_army.features.resilience.running.reporting import ContextReporter, with_plots, with_test

_WORTH_STARTING = 170
"""The seconds that must be left to begin a dependency's test. Its first experiments count even if time runs out."""


class Runner(Struct):
    """Runs the tests of a plan, and passes the growing ``report`` to ``progress``.

    ``cannot_start`` is set once a replica has failed in a way in which every other one would. The ``plan``
    grows with each dependency that the ``discovery`` identifies. With ``parallel_results``, only the experiments that
    are still pending run.
    """

    plan: Plan
    replicas: Replicas
    progress: Progress
    clock: Clock
    report: ResilienceReport
    discovery: Discovery | None = None
    overlaps: Overlaps = Overlaps()
    parallel_results: ParallelResults | None = None
    cannot_start: str = ""
    _tracker: ProgressTracker | None = None
    _context: ExperimentContext | None = None
    _active_tests: dict[str, ActiveTest] = field(default_factory=dict)
    _run_began: float = 0.0
    _began: float = 0.0
    _has_given_up: bool = False
    _activity: str = ""
    _experiment: Experiment | None = None

    @property
    def context(self) -> ExperimentContext:
        """The state that the procedures share."""
        self._context = self._context or ExperimentContext(
            self.plan,
            self.replicas,
            first_routes(self.plan),
            self._announce,
            writes=WriteBudget(self.plan.max_writes),
            show_wait=self._show_wait,
        )
        return self._context

    @property
    def tracker(self) -> ProgressTracker:
        """The numbers and expected durations of the experiments."""
        if self._tracker is None:
            self._tracker = self.parallel_results.tracker if self.parallel_results else ProgressTracker(self.clock)
        return self._tracker

    def run(self) -> None:
        """Run the tests until all have finished, or the run is stopped."""
        self._run_began = self.clock.monotonic()
        self._order_tests()
        if self.parallel_results:
            self.context.restore(self.parallel_results.context.snapshot())
            self._active_tests.update(self.parallel_results.active_tests)
        reporter = ContextReporter(self.context, self.discovery)
        try:
            self._run_tests(reporter)
        except FailedFast:
            self._add_findings(reporter)
            self.report = cut_short(self.report, self.plan, self._active_tests)
            self._update()
        except Stopped:
            pass
        if self.plan.has_writes:
            self.context.writes.settle()
            self._count_writes()
            self._update()

    def run_test(self, planned: ResilienceTest) -> None:
        """Carry out a test's experiments, publish each result, and try a fix for each weakness that has one.

        Raises:
            Overlapped: a fault has not ended in time.
            FailedFast: a weakness has ended the run.
        """

        def postpone(overlap: str) -> None:
            """Report the test as not tested while it waits for an overlapping fault to end."""
            self._publish(result_of(planned, self.plan, (), overlap))

        # ``needed`` lists the changes without which the service does not start. This test may add to it.
        needed_before = len(self.context.needed)
        try:
            active_test = self._between_faults(partial(self._active_test_for, planned), postpone)
        except CANNOT_TEST as error:
            not_tested = result_of(planned, self.plan, (), str(error))
            self._publish(self._timed(not_tested))
            return
        self._active_tests[planned.title] = active_test
        self._run_experiments(active_test)

        nouns = self.plan.nouns
        if not self.context.has_served:
            self.cannot_start = (
                f"the {nouns.test_replica} failed to serve requests; see the result of the {planned.name} test"
            )
        if newly_needed := self.context.needed[needed_before:]:
            self._note(
                f"The {nouns.replica} starts slowly, so the remaining tests ran with {newly_needed[0].summary} "
                "that allows more time."
            )

        can_try_fixes = self.plan.has_manifest and not self.context.breakdown
        if can_try_fixes and active_test.found:
            self._between_faults(partial(self._try_fixes, active_test))

    def _run_tests(self, reporter: ContextReporter) -> None:
        """Run or skip each test in turn, including those for dependencies that are discovered along the way.

        ``report.overlap`` names a fault, injected by something else, that has disturbed the tests.
        """
        if self.plan.is_empty and self.plan.watches_connections:
            self._survey(reporter)

        while self.report.finished < len(self.report.tests):
            planned = self._current
            # Backdate the start by the time that the test has already spent in a parallel run.
            self._began = self.clock.monotonic() - planned.seconds
            fault_used_up_the_time = self.report.overlap and self._began > self._last_start
            if fault_used_up_the_time:
                self._has_given_up = True

            if problem := self._why_skipped(planned):
                self._publish(result_of(planned, self.plan, (), problem))
            else:
                self._announce(f"testing {planned.heading}")
                with suppress(Overlapped):  # the result already names the fault
                    self.run_test(planned)

            self.report = replace(self.report, finished=self.report.finished + 1)
            self._add_findings(reporter)
            is_last_test = self.report.finished == len(self.report.tests)
            if is_last_test and not self._has_given_up:  # every disturbed experiment has been repeated
                self.report = replace(self.report, overlap="")
            self._update()

    def _order_tests(self) -> None:
        """If this run may not reach every dependency, test the least recently tested ones first."""

        def last_tested(test: ResilienceTest) -> float:
            return self.progress.last_tested(test.title) if test.dependency else 0.0  # startup and shutdown stay first

        may_run_out_of_time = self.plan.settings.timeout or self.plan.expected > self.plan.time_limit
        if may_run_out_of_time or self.overlaps.cut_last_run:  # a fault that cut the last run short may recur
            tests = sorted(self.report.tests, key=last_tested)
            self.report = replace(self.report, tests=tuple(tests))

    def _active_test_for(self, planned: ResilienceTest) -> ActiveTest:
        if self.parallel_results and (active_test := self.parallel_results.active_tests.get(planned.title)):
            active_test.procedure = active_test.procedure_on(self.context)
            return active_test
        return ActiveTest.prepare(planned, self.context)

    def _run_experiments(self, active_test: ActiveTest) -> None:
        def postpone(overlap: str) -> None:
            active_test.reset(overlap)
            self._publish(self._timed(active_test.result))

        while active_test.pending and not self.context.breakdown:
            experiment = active_test.pending[0]
            active_test.procedure = self._between_faults(partial(self._carry_out, active_test, experiment), postpone)
            active_test.pending.remove(experiment)
            self.tracker.expect(active_test)
        if unconfirmed := ", ".join(sorted(active_test.suspected - active_test.found)):
            self._note(
                f"Seen with several replicas, but not confirmed alone: {unconfirmed} ({active_test.planned.heading})."
            )

    def _carry_out(self, active_test: ActiveTest, experiment: Experiment) -> TestProcedure:
        """Publish an experiment's outcome as it grows, and return the procedure with what it has learned."""
        procedure = copy(active_test.procedure)  # what it learns during a fault must not reach later experiments
        active_test.reset()
        if parallel_outcome := active_test.stuck.pop(experiment, None):
            outcomes = confirm_stuck(procedure, experiment, parallel_outcome, active_test.found)
        else:
            outcomes = run_experiment(procedure, experiment, active_test.found)
        self.tracker.begin(active_test, experiment, is_alone=bool(self.parallel_results))
        self._experiment = experiment
        try:
            if not experiment.dependency:  # a failure announces itself
                self._update(self._activity)
            for outcome in outcomes:
                self.overlaps.check()
                active_test.record(experiment, outcome)
                self.report = with_plots(self.report, active_test.planned.title, outcome)
                self._publish(self._timed(active_test.result))
                if ends_run(outcome, self.plan):
                    raise FailedFast
        finally:
            self._experiment = None
            self.tracker.end(active_test, experiment)
        return procedure

    def _between_faults[Result](
        self, work: Callable[[], Result], postpone: Callable[[str], None] | None = None
    ) -> Result:
        """Repeat ``work`` until no fault overlaps it. ``postpone`` publishes the result that holds in the meantime.

        Raises:
            Overlapped: a fault has not ended in time.
        """
        while True:
            before = self.context.snapshot()
            try:
                with self.overlaps.checking():
                    return work()
            except Overlapped as overlap:
                self.context.restore(before)
                self.report = replace(self.report, overlap=str(overlap))
                self._note(f"Warning: {overlap}. The experiments that it overlaps count only if they are repeated.")
                if postpone:
                    postpone(str(overlap))
                self._announce("waiting for the fault to end")
                with self.context.waiting("the fault to end", self._last_start - self.clock.monotonic()):
                    has_ended = self.overlaps.wait_for_gap(self.progress, self.clock, self._last_start)
                if not has_ended:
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

    def _survey(self, reporter: ContextReporter) -> None:
        """Start a replica only to see what it connects to."""
        self._announce("looking for dependencies")
        try:
            self._between_faults(self.context.serve)
            self.report = replace(self.report, overlap="")
        except (Overlapped, *CANNOT_TEST) as error:
            self.cannot_start = str(error)
        self._add_findings(reporter)
        is_explained = self.plan.dependencies and not self.cannot_start  # each untestable one has its own result
        if self.plan.is_empty and not is_explained:
            self._note(f"No dependency was found to test: {self.cannot_start or 'add --dependency HOST:PORT'}.")
        self._update()

    def _add_findings(self, reporter: ContextReporter) -> None:
        self.report = reporter.add_findings(self.report)
        self.plan = self.context.plan

    def _count_writes(self) -> None:
        self.report = replace(self.report, writes=self.context.writes.count)

    def _note(self, *notes: str) -> None:
        self.report = self.report.with_notes(*notes)

    def _why_skipped(self, planned: ResilienceTest) -> str:
        """Return why a test cannot begin; empty if it can."""
        if planned.experiments:  # it already has results from a parallel run, which skipping would discard
            return ""
        if self._has_given_up:  # on waiting for an overlapping fault to end
            return self.report.overlap
        if self.context.breakdown:
            return "the service had stopped working"
        if problem := self.context.writes.problem:
            return problem
        if not planned.dependency:
            return self.cannot_start

        dependency = next(known for known in self.plan.dependencies if known.name == planned.dependency)
        return dependency.problem or self.cannot_start or self._why_too_late()

    def _why_too_late(self) -> str:
        if self.clock.monotonic() <= self._last_start:
            return ""
        return f"too little time was left; raise {setting('resilience.timeout')}"

    def _announce(self, activity: str) -> None:
        """Show the current activity, together with the latest write count and warnings."""
        self._count_writes()
        self._note(*self.context.warnings)
        if fixes := self.context.fixes_under_test:
            activity = f"trying {fixes[-1].summary}: {activity}"
        self._activity = activity.removesuffix(": ")  # left over if the activity was empty
        self._update(self._activity)

    def _show_wait(self, subject: str, seconds: float) -> None:
        if self.plan.has_manifest and not self.plan.options.attended:
            return  # no user watches a scheduled test, and each update is a row in the ledger
        self.tracker.set_wait(self._experiment, subject, seconds, self.plan)
        self._update(self._activity)

    def _publish(self, test: ResilienceTest) -> None:
        """Store the current test's result, and report it if its weaknesses or experiments have changed."""
        self._count_writes()
        previous = self._current
        has_news = test.weaknesses != previous.weaknesses or test.experiments != previous.experiments
        self.report = with_test(self.report, self.report.finished, test)
        if has_news:
            self._update(self._activity)

    def _update(self, activity: str = "") -> None:
        self.progress.update(self.tracker.with_position(self.report, self.plan), activity)

    def _timed(self, test: ResilienceTest) -> ResilienceTest:
        return replace(test, seconds=round(self.clock.monotonic() - self._began, 1))

    def _try_fixes(self, active_test: ActiveTest) -> None:
        """Retest with the fix for each weakness, and publish each patch that works, with the plots of its retest."""
        known_weaknesses: set[str] = set()
        for published in self.report.tests:
            known_weaknesses.update(weakness.id for weakness in published.weaknesses)

        test = active_test.result
        for fix_result in try_fixes(active_test.procedure, active_test.outcomes, known_weaknesses):
            self.overlaps.check()
            fixed = fix_result.patch.fixed if fix_result.patch else ()
            for retest in fix_result.retests:
                self.report = with_plots(self.report, test.title, retest, fixed)
            test = fix_result.amend(test)
            self._publish(self._timed(test))
