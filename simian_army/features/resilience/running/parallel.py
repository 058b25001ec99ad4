"""Run independent experiments on several replicas, before the runner takes over.

Experiments that share a replica in a sequential run also share one here, so that a breakdown that one of them causes
later is still seen. Whatever the other replicas could explain stays pending, and the runner then repeats it alone.
For a failure to recover, the runner needs only the short control.
"""

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.core.model.resilience.names import STARTUP
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.judging import UNFINISHED, JudgedExperiment, failures_in
from simian_army.features.resilience.observations.outage import Outage
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.procedures.context import ExperimentContext, first_routes
from simian_army.features.resilience.procedures.dependency import DependencyProcedure, needs_refusal
from simian_army.features.resilience.replica import Stopped
from simian_army.features.resilience.running.active_test import ActiveTest
from simian_army.features.resilience.running.experimenting import CANNOT_TEST, TestProcedure, run_experiment
from simian_army.features.resilience.running.fail_fast import FailedFast, cut_short, ends_run
from simian_army.features.resilience.running.parallel_replicas import ParallelReplicas
from simian_army.features.resilience.running.progress_tracker import ProgressTracker
from simian_army.features.resilience.running.reporting import with_plots, with_test

MAX_REPLICAS = 16
"""Each replica opens its own pool, and PostgreSQL allows only 100 connections by default."""

_NOT_FROM_LOAD = frozenset({"no-timeout", "stays-on-old-primary"})
"""A busy machine delays a response by seconds. It cannot delay a timeout by a minute, or keep a connection in use."""


class ParallelResults(Value):
    """The tests that a parallel run has begun, by title. ``context`` knows how the first replica started."""

    active_tests: Mapping[str, ActiveTest]
    context: ExperimentContext
    tracker: ProgressTracker


class ParallelRun:
    """Carries out a plan's experiments on up to ``replicas`` replicas, and adds the certain results to ``report``."""

    def __init__(
        self, plan: Plan, report: ResilienceReport, sources: ParallelReplicas, clock: Clock, replicas: int
    ) -> None:
        self.report = report
        self._plan = plan
        self._sources = sources
        self._clock = clock
        self._tracker = ProgressTracker(clock, replicas)
        self._pool = ThreadPoolExecutor(replicas)
        self._jobs = deque[Future[None]]()
        self._active_tests: dict[str, ActiveTest] = {}
        self._began: dict[str, float] = {}
        self._first: ExperimentContext | None = None
        self._has_failed_fast = False
        self._lock = threading.RLock()  # guards the report, the tracker and each active test

    def run(self) -> ParallelResults:
        """Return once every replica is gone.

        Raises:
            Stopped: the run has ended.
        """
        self._update()
        try:
            self._first = self._start_alone()
            self._run_together(self._first)
        except Stopped:
            if self._has_failed_fast:
                self.report = cut_short(self.report, self._plan, self._active_tests)
            raise
        self._tracker.replicas = 1
        return ParallelResults(self._active_tests, self._first, self._tracker)

    def _run_together(self, first: ExperimentContext) -> None:
        """Run the remaining tests side by side, and wait for all of them. ``first`` has started one replica alone."""
        testable = {dependency.name for dependency in self._plan.testable}
        # The dependencies go first, since their tests take longest.
        tests = sorted(self.report.tests, key=lambda test: not test.dependency)
        with self._pool:
            for test in tests:
                # The startup test has already run, on the first replica.
                is_due = (test.dependency in testable) if test.dependency else (test.name != STARTUP)
                if is_due and first.has_served:
                    self._submit(partial(self._run_test, test))
            while self._jobs:  # a running job may submit further ones
                self._jobs.popleft().result()
        if self._sources.is_closed:
            raise Stopped

    def _start_alone(self) -> ExperimentContext:
        """Start the first replica, which finds the paths and shows any mistake in the set-up."""
        with self._open_context() as context, suppress(*CANNOT_TEST):
            if (test := self.report.tests[0]).name == STARTUP:
                self._run_test(test, context)
            else:
                context.serve()
        return context

    def _submit(self, job: Callable[[ExperimentContext], None]) -> None:
        def run() -> None:
            if self._sources.is_closed:
                return
            try:
                with suppress(*CANNOT_TEST), self._open_context() as context:  # the runner tries again, and reports it
                    job(context)
            except Stopped:
                self._sources.is_closed = True
            except BaseException:
                self._sources.is_closed = True
                raise

        self._jobs.append(self._pool.submit(run))

    @contextmanager
    def _open_context(self) -> Iterator[ExperimentContext]:
        with self._sources.open() as replicas:
            context = ExperimentContext(self._plan, replicas, first_routes(self._plan), lambda _activity: None)
            if self._first:
                context.restore(self._first.snapshot())
            yield context

    def _run_test(self, planned: ResilienceTest, context: ExperimentContext) -> None:
        """Carry out the experiments that share a replica, and hand the others to further replicas."""
        self._began[planned.title] = self._clock.monotonic()
        active_test = ActiveTest.prepare(planned, context)
        self._active_tests[planned.title] = active_test
        procedure = active_test.procedure
        if not isinstance(procedure, DependencyProcedure):
            self._carry_out(active_test, procedure, list(active_test.pending))
            return

        refusals = []  # these refuse connections to the dependency, which shows the routes that need it
        on_this_replica = []
        independent = []
        after_refusal = []  # these need their own replica, and the result of the refusals
        for experiment in active_test.pending:
            failure = procedure.failures[experiment.event]
            if failure.is_refusal:
                refusals.append(experiment)
            elif failure.shares_replica:
                on_this_replica.append(experiment)
            elif needs_refusal(failure, procedure.usage, self._plan):
                after_refusal.append(experiment)
            else:
                independent.append(experiment)

        self._hand_over(active_test, independent)
        if self._carry_out(active_test, procedure, refusals):
            self._hand_over(active_test, after_refusal)
            self._carry_out(active_test, procedure, on_this_replica)

    def _hand_over(self, active_test: ActiveTest, experiments: Sequence[Experiment]) -> None:
        def run(experiment: Experiment, context: ExperimentContext) -> None:
            self._carry_out(active_test, active_test.procedure_on(context), [experiment])

        for experiment in experiments:
            self._submit(partial(run, experiment))

    def _carry_out(self, active_test: ActiveTest, procedure: TestProcedure, experiments: Sequence[Experiment]) -> bool:
        """Carry out experiments in order. Return False, and leave the rest pending, if one of them cannot finish."""
        is_alone = self._first is None
        for experiment in experiments:
            procedure.context.show_wait = partial(self._show_wait, experiment)
            with self._lock:
                known = active_test.found | active_test.suspected
                self._tracker.begin(active_test, experiment)
                self._update()
            for outcome in run_experiment(procedure, experiment, known, confirms=is_alone):
                if outcome.problem == UNFINISHED:
                    self._publish_certain(active_test, experiment, outcome)
            with self._lock:
                if is_alone or not could_be_load(outcome):
                    self._accept(active_test, experiment, outcome)
                else:
                    _postpone(active_test, experiment, outcome)
                self._tracker.end(active_test, experiment)
                self._update()
            if outcome.problem and not outcome.is_skipped:
                return False
        return True

    def _publish_certain(self, active_test: ActiveTest, experiment: Experiment, outcome: JudgedExperiment) -> None:
        """Publish what an unfinished experiment has found, unless the other replicas could explain any of it."""
        weaknesses = failures_in(outcome.verdicts).keys()
        if weaknesses and weaknesses <= _NOT_FROM_LOAD:
            with self._lock:
                self._record(active_test, experiment, outcome)
                self._update()

    def _accept(self, active_test: ActiveTest, experiment: Experiment, outcome: JudgedExperiment) -> None:
        active_test.pending.remove(experiment)
        self._record(active_test, experiment, outcome)

    def _record(self, active_test: ActiveTest, experiment: Experiment, outcome: JudgedExperiment) -> None:
        """Add an outcome to the report. Raise ``FailedFast`` if that ends the run."""
        title = active_test.planned.title
        active_test.record(experiment, outcome)
        seconds = round(self._clock.monotonic() - self._began[title], 1)
        result = replace(active_test.result, seconds=seconds)
        index = [test.title for test in self.report.tests].index(title)
        report = with_plots(self.report, title, outcome)
        self.report = with_test(report, index, result)
        if ends_run(outcome, self._plan):
            self._has_failed_fast = True
            raise FailedFast

    def _show_wait(self, experiment: Experiment, subject: str, seconds: float) -> None:
        with self._lock:
            self._tracker.set_wait(experiment, subject, seconds, self._plan)
            self._update()

    def _update(self) -> None:
        self._sources.progress.update(self._tracker.with_position(self.report, self._plan))


def could_be_load(outcome: JudgedExperiment) -> bool:
    """Return whether the load from parallel replicas could explain a finding or a missing verdict in this outcome."""
    load_sensitive_weaknesses = failures_in(outcome.verdicts).keys() - _NOT_FROM_LOAD
    if load_sensitive_weaknesses or _unconfirmed(outcome):
        return True

    observed = outcome.observed
    if isinstance(observed, Outage):
        # The liveness probe was removed after it restarted the replica, and load may have caused that restart.
        if observed.is_probe_removed:
            return True
        # If no route uses the dependency, the same verdicts would be missing without any load.
        if observed.usage.no_route and not outcome.problem:
            return False
    return any(verdict.is_missing for verdict in outcome.verdicts.values())


def _unconfirmed(outcome: JudgedExperiment) -> set[str]:
    return {name for name, verdict in outcome.verdicts.items() if verdict.needs_repeat}


def _needs_only_a_control(outcome: JudgedExperiment) -> bool:
    others = {name: verdict for name, verdict in outcome.verdicts.items() if not verdict.is_stuck}
    return outcome.is_stuck and not could_be_load(replace(outcome, verdicts=others))


def _postpone(active_test: ActiveTest, experiment: Experiment, outcome: JudgedExperiment) -> None:
    active_test.suspected |= failures_in(outcome.verdicts).keys() | _unconfirmed(outcome)
    if isinstance(outcome.observed, Outage) and outcome.observed.relapse:
        active_test.repeat(outcome.observed.relapse.earlier)
    elif _needs_only_a_control(outcome):
        active_test.stuck[experiment] = outcome
