"""Run a service's tests one after another: carry out their experiments, and try the fixes.

Every result is published as soon as it is known, so an interruption loses nothing that was found.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from msgspec import Struct, field

from simian_army.core.clock import Clock
from simian_army.core.discovery import RequestPath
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
from simian_army.resilience.discovery import Discovery, Peer, describe_outside, describe_path
from simian_army.resilience.experimenting import CANNOT_TEST, Scenario, run_experiment, scenario_of
from simian_army.resilience.fix_trials import try_fixes
from simian_army.resilience.judging import UNFINISHED, Outcome, combine, failures_in, result_of
from simian_army.resilience.plan import Plan
from simian_army.resilience.plots import plots_of
from simian_army.resilience.replica import Replicas, Stopped
from simian_army.resilience.scenarios.bench import Bench, first_routes

_WORTH_STARTING = 170
"""The seconds that must be left to begin a dependency's test. Its first experiments count even if time runs out."""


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
    cannot_start: str = ""
    _bench: Bench | None = None
    _began: float = 0.0
    _activity: str = ""
    _identified: set[Peer] = field(default_factory=set)

    @property
    def bench(self) -> Bench:
        """The state that the scenarios share."""
        self._bench = self._bench or Bench(self.plan, self.replicas, first_routes(self.plan), self._announce)
        return self._bench

    def run(self) -> None:
        """Run the tests until all have finished, or the run is stopped."""
        began = self.clock.monotonic()
        # Dependencies for which the time ran out get their turn in the next run.
        if self.plan.settings.timeout or self.plan.expected > self.plan.time_limit:
            tests = sorted(
                self.report.tests, key=lambda test: (test.dependency and self.progress.last_tested(test.title)) or 0
            )
            self.report = replace(self.report, tests=tuple(tests))
        with suppress(Stopped):
            if self.plan.is_empty and self.plan.watches_connections:
                self._survey()
            while self.report.finished < len(self.report.tests):
                planned, self._began = self._current, self.clock.monotonic()
                if problem := self._why_skipped(planned, began + self.plan.time_limit):
                    self._publish(result_of(planned, self.plan, (), problem))
                else:
                    self._announce(f"testing {planned.title}")
                    self.run_test(planned)
                self.report = replace(self.report, finished=self.report.finished + 1)
                self._add_findings()
                self.progress.update(self.report)

    def run_test(self, planned: ResilienceTest) -> None:
        """Carry out a test's experiments, publish each result, and try a fix for each weakness that has one."""
        needed = self.bench.needed
        try:
            scenario = scenario_of(planned, self.bench)
        except CANNOT_TEST as error:
            self._publish(self._timed(result_of(planned, self.plan, (), str(error))))
            return
        outcomes = self._run_experiments(planned, scenario)
        if not self.bench.has_served:
            self.cannot_start = f"the test pod failed to serve requests; see the result of the {planned.name} test"
        if added := self.bench.needed[len(needed) :]:
            note = f"The pod starts slowly, so the remaining tests ran with {added[0].summary} that allows more time."
            self._note(note)
        if self.plan.has_manifest and not self.bench.breakdown:
            self._try_fixes(scenario, outcomes)

    def _run_experiments(self, planned: ResilienceTest, scenario: Scenario) -> list[Outcome]:
        experiments = scenario.experiments()
        outcomes = [Outcome.unobserved(each, not_tested(UNFINISHED)) for each in experiments]
        for number, experiment in enumerate(experiments):
            for outcome in run_experiment(scenario, experiment, failures_in(combine(outcomes))):
                outcomes[number] = outcome
                self._add_plots(outcome)
                self._publish(self._timed(result_of(planned, self.plan, outcomes)))
            if self.bench.breakdown:
                break
        return outcomes

    @property
    def _current(self) -> ResilienceTest:
        return self.report.tests[self.report.finished]

    def _survey(self) -> None:
        """Start a replica only to see what it connects to."""
        self._announce("looking for dependencies")
        try:
            self.bench.serve()
        except CANNOT_TEST as error:
            self.cannot_start = str(error)
        self._add_findings()
        if self.plan.is_empty:
            self._note(f"No dependency was found to test: {self.cannot_start or 'add --dependency HOST:PORT'}.")
        self.progress.update(self.report)

    def _add_findings(self) -> None:
        """Add the path and the dependencies that the replicas have revealed to the report."""
        route, endpoint = self.bench.routes[0], self.plan.endpoint
        self.report = replace(self.report, inconclusive=self.bench.breakdown)
        if self.bench.has_served:
            self.report = replace(self.report, no_request_succeeded=self.bench.lacks_path)
        for each in (each for each in self.bench.routes if each.location):
            self._note(f"{each.path} redirects to {each.location}. The tests do not follow it, so they miss that page.")
        if route.found_in:
            self.report = replace(self.report, paths=(RequestPath(route.path, route.found_in),))
            self._note(describe_path(self.report.paths[0]))
        elif endpoint.possible_paths and self.bench.has_searched and not route.path:
            self.report = replace(self.report, unused_paths=endpoint.paths)
            why = "No path worked" if self.bench.lacks_path else "The port does not serve HTTP"
            self._note(f"{why}, so the tests only open connections to port {endpoint.port}.")
        for warning in broker_warnings(self.bench):
            self._note(warning)
        if self.discovery:
            if self.plan.watches_connections:
                self._add_dependencies(self.discovery)
                is_alone = not (self.plan.dependencies or self.report.outside_addresses)
                is_certain = self.bench.has_seen_all_peers and self.report.finished == len(self.report.tests)
                self.report = replace(self.report, has_no_dependencies=is_alone and is_certain)
            self.report = replace(self.report, annotations=self.discovery.annotations(self.report))

    def _add_dependencies(self, discovery: Discovery) -> None:
        peers = self.bench.peers - self._identified
        self._identified |= peers
        found = discovery.identify(sorted(peers))
        self.plan = replace(self.plan, dependencies=(*self.plan.dependencies, *found.dependencies))
        self.bench.plan = self.plan
        self.report = replace(
            self.report,
            tests=(*self.report.tests, *(each.test for each in found.dependencies)),
            outside_addresses=(*self.report.outside_addresses, *map(str, found.outside)),
            expected=self.plan.expected,
            time_limit=self.plan.time_limit,
        )
        for each in found.dependencies:
            self._note(f"Found the dependency {each.name} through {each.source}.")
        if found.outside:
            self._note(describe_outside(found.outside))

    def _note(self, note: str) -> None:
        if note not in self.report.notes:
            self.report = replace(self.report, notes=(*self.report.notes, note))

    def _why_skipped(self, planned: ResilienceTest, deadline: float) -> str:
        if self.bench.breakdown:
            return "the service had stopped working"
        if not planned.dependency:
            return self.cannot_start
        problem = next(each.problem for each in self.plan.dependencies if each.name == planned.dependency)
        is_late = self.clock.monotonic() + _WORTH_STARTING > deadline
        late = f"too little time was left; raise {setting('resilience.timeout')}" if is_late else ""
        return problem or self.cannot_start or late

    def _announce(self, activity: str) -> None:
        trial = f"trying {self.bench.trial[-1].summary}: " if self.bench.trial else ""
        self._activity = f"{trial}{activity}".removesuffix(": ")
        self.progress.update(self.report, self._activity)

    def _publish(self, test: ResilienceTest) -> None:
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

    def _try_fixes(self, scenario: Scenario, outcomes: Sequence[Outcome]) -> None:
        found = {weakness.id for test in self.report.tests for weakness in test.weaknesses}
        for trial in try_fixes(scenario, outcomes, found):
            if patch := trial.patch:
                for each in trial.retests:
                    self._add_plots(each, patch.fixed)
                self._amend({*patch.fixed}, patch=patch)
            else:
                advice = next(each.advice for each in self._current.weaknesses if each.id == trial.weakness)
                rejection = f"A retest with {trial.fix.summary} did not pass: {trial.problem}."
                self._amend({trial.weakness}, advice=f"{advice} {rejection}")

    def _amend(self, names: set[str], **changes: Any) -> None:
        test = self._current
        weaknesses = tuple(replace(each, **changes) if each.id in names else each for each in test.weaknesses)
        self._publish(self._timed(replace(test, weaknesses=weaknesses)))
