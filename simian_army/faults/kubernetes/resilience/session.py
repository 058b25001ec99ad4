"""Run a workload's resilience tests one after another, creating new test pods as needed.

If a test finds a weakness that has a known fix, the test is repeated with that fix to verify it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial

from msgspec import Struct

from simian_army.core.errors import PlatformError, Refused
from simian_army.core.model import Json
from simian_army.core.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.resilience import (
    DEPENDENCY,
    STARTUP,
    Progress,
    ResilienceReport,
    ResilienceTest,
    Weakness,
    WeaknessId,
)
from simian_army.core.values import Value, replace
from simian_army.faults.kubernetes.resilience import dependency_tests, patches
from simian_army.faults.kubernetes.resilience.addresses import Dependency
from simian_army.faults.kubernetes.resilience.dependency_tests import Stage
from simian_army.faults.kubernetes.resilience.lifecycle_tests import (
    NO_PATH,
    KilledWhileStarting,
    check_shutdown,
    check_startup,
    wait_for_baseline,
    weakness,
)
from simian_army.faults.kubernetes.resilience.manifest import PodDesign
from simian_army.faults.kubernetes.resilience.patches import TemplateChange
from simian_army.faults.kubernetes.resilience.running_pod import NotTested, RunningPod, Stopped
from simian_army.faults.kubernetes.resilience.workload import Workload

CLEANUP_GRACE = 10
"""The grace period, in seconds, for deleting a pod after a test. It does not apply to the shutdown test."""

_CANNOT_TEST = (NotTested, Refused, PlatformError)


class ResiliencePlan(Value):
    """The tests planned for one workload. ``report`` is the initial report, in which no test has a result yet.

    ``exempt`` describes the exemptions that apply to the workload, keyed by weakness ID.
    """

    workload: Workload
    design: PodDesign
    dependencies: Sequence[Dependency]
    report: ResilienceReport
    exempt: Mapping[str, str]

    @property
    def first_dependency(self) -> Dependency | None:
        """The dependency to test on the first test pod, or None if no dependency can be tested.

        The value is also None if the first pod is needed for a startup or shutdown test.
        """
        if any(test.name != DEPENDENCY for test in self.report.tests):
            return None
        return next((each for each in self.dependencies if not each.problem), None)


class Session(Struct):
    """Runs the tests in a plan, using one test pod at a time.

    - ``pod``: the current test pod.
    - ``create``: a callback that creates the next test pod.
    - ``is_unused``: True if no test has run on ``pod`` yet, so the next test does not need a new pod.
    - ``is_serving``: True if the current pod has served requests without errors, is not being deleted, and has no
      dependency routed through its sidecar.
    """

    port: KubernetesResiliencePort
    progress: Progress
    plan: ResiliencePlan
    create: Callable[[Json, Dependency | None], Json]
    pod: RunningPod
    template: Json
    report: ResilienceReport
    is_unused: bool = True
    is_serving: bool = False
    cannot_start: str = ""

    def run(self) -> None:
        """Run the tests, and pass each result to ``progress``."""
        dependencies = {each.name: each for each in self.plan.dependencies}
        with suppress(Stopped):
            for index, planned in enumerate(self.plan.report.tests):
                test = self._timed(planned, dependencies.get(planned.dependency))
                tests = self.report.tests
                self.report = replace(
                    self.report, tests=(*tests[:index], test, *tests[index + 1 :]), finished=index + 1
                )
                self.progress.update(self.report)

    def _timed(self, planned: ResilienceTest, dependency: Dependency | None) -> ResilienceTest:
        if problem := (dependency and dependency.problem) or self.cannot_start:
            return replace(planned, evidence=problem)
        self.progress.update(self.report, f"testing {planned.title}")
        began = self.port.clock.monotonic()
        try:
            lifecycle_test = self._startup if planned.name == STARTUP else self._shutdown
            test = self._dependency(dependency) if dependency else lifecycle_test()
        except _CANNOT_TEST as error:
            test = replace(planned, evidence=str(error))
            if not (dependency or self.is_serving or self.pod.is_deleted):  # every other pod would fail in the same way
                self.cannot_start = f"the test pod failed to serve requests; see the result of the {planned.name} test"
        weaknesses = tuple(replace(each, exempt=self.plan.exempt.get(each.id, "")) for each in test.weaknesses)
        return replace(test, weaknesses=weaknesses, seconds=round(self.port.clock.monotonic() - began, 1))

    def _start(self, template: Json, dependency: Dependency | None = None) -> RunningPod:
        """Return a fresh test pod, after waiting until it is ready and serves requests without errors."""
        self.is_serving = False
        if not self.is_unused:
            if not (self.pod.is_gone or self.pod.delete(CLEANUP_GRACE)):
                raise NotTested("the previous test pod is still terminating")
            if self.progress.wait(0):
                raise Stopped
            self.pod = RunningPod(self.port, self.progress, self.create(template, dependency))
        self.is_unused = False
        if dependency:
            dependency_tests.expect_no_mesh(self.pod)
        wait_for_baseline(self.pod, self.plan.design.endpoint)
        if dependency:
            dependency_tests.expect_connection(self.pod, dependency)
        self.is_serving = dependency is None
        return self.pod

    def _startup(self) -> ResilienceTest:
        endpoint = self.plan.design.endpoint
        try:
            return check_startup(self._start(self.template), endpoint)
        except KilledWhileStarting as killed:
            change = patches.startup_probe(self.template, killed.container)
            if change is None:
                raise
            evidence = str(killed)
        # An application that never starts is restarted too. Only one that starts when given time has this weakness.
        self.progress.update(self.report, f"trying {change.summary}")
        retest = check_startup(self._start(change.apply(self.template)), endpoint)
        self.template = change.apply(self.template)
        note = f"The pod starts slowly, so the remaining tests ran with {change.summary} that allows more time."
        self.report = replace(self.report, notes=(*self.report.notes, note))
        found = weakness(WeaknessId.KILLED_WHILE_STARTING, evidence)
        if not retest.weaknesses and (retest.is_complete or endpoint.lacks_path):
            found = self._with_patch(found, change, f"was {retest.evidence.removesuffix(f'; {NO_PATH}')}")
        weaknesses = (found, *retest.weaknesses)
        return ResilienceTest(STARTUP, "", "; ".join(each.evidence for each in weaknesses), weaknesses)

    def _shutdown(self) -> ResilienceTest:
        endpoint, drain = self.plan.design.endpoint, self.plan.design.settings.drain.total_seconds()
        test = check_shutdown(self.pod if self.is_serving else self._start(self.template), endpoint, drain)
        # With a second weakness the repeated test would still fail, so no patch could be verified.
        if [each.id for each in test.weaknesses] != [WeaknessId.DROPS_REQUESTS]:
            return test

        def repeat(template: Json) -> Stage:
            retest = check_shutdown(self._start(template), replace(endpoint, lacks_path=False), drain)
            if hooks := self.pod.containers_with_event("FailedPreStopHook", fresh=True):
                return Stage(f"the preStop hook of container {hooks[0]} failed", is_complete=False)
            return Stage(retest.evidence, is_complete=retest.is_complete)

        return replace(
            test, weaknesses=(self._try_fix(test.weaknesses[0], patches.pre_stop_sleep(self.template, drain), repeat),)
        )

    def _dependency(self, dependency: Dependency) -> ResilienceTest:
        stages: list[Stage] = []
        try:
            stages += self._stages(dependency)
        except _CANNOT_TEST as error:  # keep what the earlier stages showed
            stages.append(Stage(str(error), is_complete=False))
        found = tuple(stage.found for stage in stages if stage.found)
        evidence = "; ".join(stage.evidence for stage in stages if stage.found or not found or not stage.is_complete)
        ruled_out = tuple(name for stage in stages for name in stage.ruled_out)
        is_complete = all(stage.is_complete for stage in stages)
        return ResilienceTest(DEPENDENCY, dependency.name, evidence, found, ruled_out, is_complete)

    def _stages(self, dependency: Dependency) -> Iterator[Stage]:
        endpoint, settings = self.plan.design.endpoint, self.plan.design.settings

        def refuse(template: Json) -> Stage:
            return dependency_tests.refuse(self._start(template, dependency), dependency, endpoint)

        stage = refuse(self.template)
        if stage.found and stage.container:
            change = patches.tcp_liveness_probe(self.template, stage.container, endpoint.port)
            yield stage._replace(found=self._try_fix(stage.found, change, partial(_passing, refuse)))
            return  # the probe would also end a hang, before any timeout could show
        yield stage
        if not endpoint.path:
            remedy = NO_PATH if endpoint.lacks_path else "add --request /PATH if the port serves HTTP"
            yield Stage(f"the timeout and reconnection tests require a URL path: {remedy}", is_complete=False)
            return
        if stage.ruled_out:  # otherwise a restart has reset its connections
            stage = dependency_tests.restore(self.pod, dependency, settings.reconnect.total_seconds())
            yield stage
        pod = self.pod if stage.ruled_out else self._start(self.template, dependency)
        yield dependency_tests.hang(pod, dependency, settings.hang.total_seconds())

    def _try_fix(self, found: Weakness, change: TemplateChange | None, repeat: Callable[[Json], Stage]) -> Weakness:
        """Check whether ``change`` fixes a weakness, by repeating the test on a pod that has the change.

        Return the updated weakness. If the test now passes, the change is attached as a patch. Otherwise, the failed
        retest is noted in ``advice``.
        """
        if change is None:
            return found
        self.progress.update(self.report, f"trying {change.summary}")
        try:
            stage = repeat(change.apply(self.template))
        except _CANNOT_TEST as error:
            stage = Stage(str(error), is_complete=False)
        if stage.is_complete:
            return self._with_patch(found, change, stage.evidence)
        return replace(found, advice=f"{found.advice} A retest with {change.summary} did not pass: {stage.evidence}.")

    def _with_patch(self, found: Weakness, change: TemplateChange, evidence: str) -> Weakness:
        verified = f"with {change.summary} it {evidence}"
        return replace(found, patch=change.for_workload(self.plan.workload.source, verified))


def _passing(test: Callable[[Json], Stage], template: Json) -> Stage:
    stage = test(template)
    return stage._replace(is_complete=stage.is_complete and not stage.found)
