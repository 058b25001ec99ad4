"""Number a run's experiments, and estimate the time that is left. Durations are in seconds."""

import math
from collections.abc import Sequence

from msgspec import Struct, field

from simian_army.core.model.resilience.experiments import Experiment, Position, RunningExperiment, Wait
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.estimates import SURVEY, Work, duration_of, event_seconds, work_of
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.running.active_test import ActiveTest


class _Begun(Value):
    shown: RunningExperiment
    test: str
    at: float


class ProgressTracker(Struct):
    """The experiments that are running, and those that are waiting for one of the ``replicas``."""

    clock: Clock
    replicas: int = 1
    _begun: int = 0
    _waiting: dict[str, list[Experiment]] = field(default_factory=dict)
    _running: dict[Experiment, _Begun] = field(default_factory=dict)
    _waits: dict[Experiment | None, Wait] = field(default_factory=dict)
    _waits_begun: int = 0
    _began: float = 0.0

    def __post_init__(self) -> None:
        self._began = self.clock.monotonic()

    def expect(self, active_test: ActiveTest) -> None:
        """Replace the prediction of a test's experiments with those that are pending."""
        self._waiting[active_test.planned.title] = list(filter(active_test.applies, active_test.pending))

    def begin(self, active_test: ActiveTest, experiment: Experiment, *, is_alone: bool = False) -> None:
        """Give an experiment the next number, unless it is skipped. ``is_alone`` marks the end of a parallel run."""
        self.expect(active_test)
        if not active_test.applies(experiment):
            return
        self._begun += 1
        subject = _describe(active_test, experiment) + (", alone" if is_alone else "")
        shown = RunningExperiment(self._begun, experiment.event, subject)
        self._running[experiment] = _Begun(shown, active_test.planned.title, self.clock.monotonic())

    def end(self, active_test: ActiveTest, experiment: Experiment) -> None:
        """Record that an experiment has ended. If it is still pending, its repetition adds to the total."""
        self._running.pop(experiment, None)
        self.expect(active_test)

    def set_wait(self, experiment: Experiment | None, subject: str, seconds: float, plan: Plan) -> None:
        """Record what an experiment, or a step outside any, is waiting for. An empty ``subject`` ends the wait.

        No wait can outlast the plan's time limit.
        """
        if not subject:
            self._waits.pop(experiment, None)
            return
        self._waits_begun += 1
        event = experiment.event if experiment else ""
        time_left = max(0.0, self._began + plan.time_limit - self.clock.monotonic())
        self._waits[experiment] = Wait(self._waits_begun, event, subject, math.ceil(min(seconds, time_left)))

    def with_position(self, report: ResilienceReport, plan: Plan) -> ResilienceReport:
        """Return the report with the position of its run, unless that has ended."""
        unfinished = report.tests[report.finished :]
        if not unfinished:
            return report
        waiting = self._waiting_work(unfinished, plan)
        waiting_experiments = [step for step in waiting if step.event != SURVEY]
        position = Position(
            begun=self._begun,
            total=self._begun + len(waiting_experiments),
            running=tuple(begun.shown for begun in self._running.values()),
            remaining=duration_of([*self._running_work(plan), *waiting], self.replicas),
            at_least=duration_of(waiting_experiments, self.replicas),
            waits=tuple(self._waits.values()),
        )
        return replace(report, position=position)

    def _waiting_work(self, tests: Sequence[ResilienceTest], plan: Plan) -> list[Work]:
        """Return the steps that have not begun. They are only predicted for a test that has not been prepared."""
        seconds = event_seconds(plan)
        work = []
        for test in tests:
            if test.title not in self._waiting:
                work += work_of(plan, test)
                continue
            for experiment in self._waiting[test.title]:
                if experiment not in self._running:
                    work.append(Work(test.title, experiment.event, seconds[experiment.event]))
        return work

    def _running_work(self, plan: Plan) -> list[Work]:
        """Return what is left of each running experiment."""
        seconds = event_seconds(plan)
        now = self.clock.monotonic()
        work = []
        for experiment, begun in self._running.items():
            expected_end = begun.at + seconds[experiment.event]
            work.append(Work(begun.test, experiment.event, max(0.0, expected_end - now)))
        return work


def _describe(active_test: ActiveTest, experiment: Experiment) -> str:
    """Return an experiment's subject for the progress line: the replica, or the dependency that fails."""
    context = active_test.procedure.context
    if not experiment.dependency:
        return f"the {context.plan.nouns.test_replica}"
    dependency = active_test.planned.label or experiment.dependency
    is_one_of_several_routes = len(experiment.routes) == 1 and len(context.paths) > 1
    return f"{dependency}, requesting {experiment.routes[0]}" if is_one_of_several_routes else dependency
