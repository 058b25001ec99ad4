"""Run independent experiments on several replicas, as a head start for the runner.

Experiments that share a replica in a sequential run also share one here, so that a breakdown that one of them causes
later is still seen. Whatever the other replicas could explain stays pending, and the runner then repeats it alone.
For a failure to recover, the runner needs only the short control.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial

from simian_army.core.clock import Clock
from simian_army.core.experiments import Experiment
from simian_army.core.resilience import STARTUP, ResilienceReport, ResilienceTest
from simian_army.core.values import Value, replace
from simian_army.resilience.agenda import Agenda
from simian_army.resilience.experimenting import CANNOT_TEST, Scenario, run_experiment
from simian_army.resilience.fail_fast import FailedFast, cut_short, ends_run
from simian_army.resilience.judging import UNFINISHED, Outcome, failures_in
from simian_army.resilience.lanes import Lanes
from simian_army.resilience.outage import Outage
from simian_army.resilience.plan import Plan
from simian_army.resilience.replica import Stopped
from simian_army.resilience.reporting import with_plots, with_test
from simian_army.resilience.scenarios.bench import Bench, first_routes
from simian_army.resilience.scenarios.dependency import DependencyScenario, needs_refusal
from simian_army.resilience.series import Series

MAX_REPLICAS = 16
"""Each replica opens its own pool, and PostgreSQL allows only 100 connections by default."""

_NOT_FROM_LOAD = frozenset({"no-timeout"})
"""A busy machine delays a response by seconds, but cannot delay a timeout by a minute."""


class HeadStart(Value):
    """The tests that a parallel run has begun, by title. ``bench`` knows how the first replica started."""

    series: Mapping[str, Series]
    bench: Bench
    agenda: Agenda


class ParallelRun:
    """Carries out a plan's experiments on up to ``replicas`` replicas, and adds the certain results to ``report``."""

    def __init__(self, plan: Plan, report: ResilienceReport, lanes: Lanes, clock: Clock, replicas: int) -> None:
        self.report = report
        self._plan = plan
        self._lanes = lanes
        self._clock = clock
        self._agenda = Agenda(clock, replicas)
        self._pool = ThreadPoolExecutor(replicas)
        self._jobs = deque[Future[None]]()
        self._series: dict[str, Series] = {}
        self._began: dict[str, float] = {}
        self._first: Bench | None = None
        self._has_failed_fast = False
        self._lock = threading.RLock()  # guards the report, the agenda and each series

    def run(self) -> HeadStart:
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
                self.report = cut_short(self.report, self._plan, self._series)
            raise
        self._agenda.replicas = 1
        return HeadStart(self._series, self._first, self._agenda)

    def _run_together(self, first: Bench) -> None:
        testable = {each.name for each in self._plan.testable}
        with self._pool:
            # The dependencies go first, since their tests take longest.
            for test in sorted(self.report.tests, key=lambda each: not each.dependency):
                is_testable = test.dependency in testable if test.dependency else test.name != STARTUP
                if is_testable and first.has_served:
                    self._submit(partial(self._run_test, test))
            while self._jobs:
                self._jobs.popleft().result()
        if self._lanes.is_closed:
            raise Stopped

    def _start_alone(self) -> Bench:
        """Start the first replica, which finds the paths and shows any mistake in the set-up."""
        with self._open_bench() as bench, suppress(*CANNOT_TEST):
            if (test := self.report.tests[0]).name == STARTUP:
                self._run_test(test, bench)
            else:
                bench.serve()
        return bench

    def _submit(self, job: Callable[[Bench], None]) -> None:
        def run() -> None:
            if self._lanes.is_closed:
                return
            try:
                with suppress(*CANNOT_TEST), self._open_bench() as bench:  # the runner tries again, and reports it
                    job(bench)
            except Stopped:
                self._lanes.is_closed = True
            except BaseException:
                self._lanes.is_closed = True
                raise

        self._jobs.append(self._pool.submit(run))

    @contextmanager
    def _open_bench(self) -> Iterator[Bench]:
        with self._lanes.open() as replicas:
            bench = Bench(self._plan, replicas, first_routes(self._plan), lambda _activity: None)
            if self._first:
                bench.restore(self._first.snapshot())
            yield bench

    def _run_test(self, planned: ResilienceTest, bench: Bench) -> None:
        """Carry out the experiments that share a replica, and hand the others to further replicas."""
        self._began[planned.title] = self._clock.monotonic()
        series = self._series[planned.title] = Series.prepare(planned, bench)
        scenario = series.scenario
        if not isinstance(scenario, DependencyScenario):
            self._carry_out(series, scenario, list(series.pending))
            return
        failures = {each: scenario.failures[each.event] for each in series.pending}
        refusal = [each for each, failure in failures.items() if failure.is_refusal]
        shared = [each for each, failure in failures.items() if failure.shares_replica and each not in refusal]
        separate = [each for each, failure in failures.items() if not failure.shares_replica]
        later = [each for each in separate if needs_refusal(failures[each], scenario.usage, self._plan)]
        self._hand_over(series, [each for each in separate if each not in later])
        if self._carry_out(series, scenario, refusal):
            self._hand_over(series, later)
            self._carry_out(series, scenario, shared)

    def _hand_over(self, series: Series, experiments: Sequence[Experiment]) -> None:
        def run(experiment: Experiment, bench: Bench) -> None:
            self._carry_out(series, series.scenario_on(bench), [experiment])

        for experiment in experiments:
            self._submit(partial(run, experiment))

    def _carry_out(self, series: Series, scenario: Scenario, experiments: Sequence[Experiment]) -> bool:
        """Carry out experiments in order. Return False, and leave the rest pending, if one of them cannot finish."""
        is_alone = self._first is None
        for experiment in experiments:
            scenario.bench.show_wait = partial(self._show_wait, experiment)
            with self._lock:
                known = series.found | series.suspected
                self._agenda.begin(series, experiment)
                self._update()
            for outcome in run_experiment(scenario, experiment, known, confirms=is_alone):
                if outcome.problem == UNFINISHED:
                    self._publish_certain(series, experiment, outcome)
            with self._lock:
                if is_alone or not could_be_load(outcome):
                    self._accept(series, experiment, outcome)
                else:
                    _postpone(series, experiment, outcome)
                self._agenda.end(series, experiment)
                self._update()
            if outcome.problem and not outcome.is_skipped:
                return False
        return True

    def _publish_certain(self, series: Series, experiment: Experiment, outcome: Outcome) -> None:
        """Publish what an unfinished experiment has found, unless the other replicas could explain any of it."""
        weaknesses = failures_in(outcome.verdicts).keys()
        if weaknesses and weaknesses <= _NOT_FROM_LOAD:
            with self._lock:
                self._record(series, experiment, outcome)
                self._update()

    def _accept(self, series: Series, experiment: Experiment, outcome: Outcome) -> None:
        series.pending.remove(experiment)
        self._record(series, experiment, outcome)

    def _record(self, series: Series, experiment: Experiment, outcome: Outcome) -> None:
        """Add an outcome to the report. Raise ``FailedFast`` if that ends the run."""
        title = series.planned.title
        series.record(experiment, outcome)
        seconds = round(self._clock.monotonic() - self._began[title], 1)
        index = [test.title for test in self.report.tests].index(title)
        self.report = with_test(with_plots(self.report, title, outcome), index, replace(series.result, seconds=seconds))
        if ends_run(outcome, self._plan):
            self._has_failed_fast = True
            raise FailedFast

    def _show_wait(self, experiment: Experiment, subject: str, seconds: float) -> None:
        with self._lock:
            self._agenda.set_wait(experiment, subject, seconds)
            self._update()

    def _update(self) -> None:
        self._lanes.progress.update(self._agenda.with_position(self.report, self._plan))


def could_be_load(outcome: Outcome) -> bool:
    """Return whether other replicas could explain a finding, or why a check was not tested."""
    if failures_in(outcome.verdicts).keys() - _NOT_FROM_LOAD or _unconfirmed(outcome):
        return True
    if isinstance(outage := outcome.observed, Outage):
        if outage.is_probe_removed:  # because of a restart that may not be confirmed
            return True
        if outage.usage.no_route and not outcome.problem:  # it would be the same alone
            return False
    return any(each.is_missing for each in outcome.verdicts.values())


def _unconfirmed(outcome: Outcome) -> set[str]:
    return {name for name, each in outcome.verdicts.items() if each.needs_repeat}


def _needs_only_a_control(outcome: Outcome) -> bool:
    others = {name: verdict for name, verdict in outcome.verdicts.items() if not verdict.is_stuck}
    return outcome.is_stuck and not could_be_load(replace(outcome, verdicts=others))


def _postpone(series: Series, experiment: Experiment, outcome: Outcome) -> None:
    series.suspected |= failures_in(outcome.verdicts).keys() | _unconfirmed(outcome)
    if isinstance(outcome.observed, Outage) and outcome.observed.relapse:
        series.repeat(outcome.observed.relapse.earlier)
    elif _needs_only_a_control(outcome):
        series.stuck[experiment] = outcome
