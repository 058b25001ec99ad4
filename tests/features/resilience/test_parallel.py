"""`--parallel` with real threads, each of which has its own virtual time."""

import threading
from contextlib import contextmanager
from datetime import timedelta
from unittest.mock import patch

import pytest

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness import clock
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import Dependency, Endpoint, candidate_paths
from simian_army.features.resilience.subject import Subject, run_tests
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World

pytestmark = pytest.mark.slow
QUICK = {"hang": timedelta(seconds=8), "reconnect": timedelta(seconds=10), "outage": timedelta(seconds=5)}
SOUND = App(listens_after=0)
CRASHES = App(listens_after=0, exits_after_failures=1)
STICKS = App(listens_after=0, drops_timed_out=False, pool_size=1)
FAIL_FAST = TestOptions(fail_fast=True)


class Machine:
    """Runs ``app``, which behaves like ``crowded`` in the parallel part of a run. It is also that run's clock."""

    def __init__(self, app, crowded=None):
        self.app = app
        self.crowded = crowded or app
        self.local = threading.local()
        self.worlds = []
        self.most_starting = 0
        self.running = {}
        self.on_start = lambda: None
        self.stop = threading.Event()

    def run(self, *failures, replicas=3, **changes):
        plan = replace(World(self.app, **QUICK).plan, names=["dependency"], failures=failures, has_manifest=False)
        plan = replace(plan, **changes)
        subject = Subject(plan, ResilienceReport("local/Process/web", tests=plan.tests), self._open, replicas=replicas)
        self.caller = threading.current_thread()
        with patch.object(clock, "now", lambda: self.local.world.loop.unix_time()):  # noqa: PLW0108 - for each thread
            return run_tests(subject, self, self._show, self.stop)

    @property
    def events(self):
        return [each.event for each in self.running.values()]

    def monotonic(self):
        return 0

    def wait(self, stop, seconds):
        self.local.world.loop.sleep(seconds)
        return stop.is_set()

    def start(self, setup, waiting):
        replica = self.local.world.start(setup, waiting)
        replica.progress = self.local.progress
        starting = [each for world in list(self.worlds) for each in world.replicas[-1:] if not each.ready]
        self.most_starting = max(self.most_starting, len(starting))
        self.on_start()
        return replica

    @contextmanager
    def _open(self, progress):
        app = self.app if threading.current_thread() is self.caller else self.crowded
        world = self.local.world = World(app, Pod(readiness=""), **QUICK)
        self.local.progress = progress
        self.worlds.append(world)
        try:
            with world.opened():
                yield self
        finally:
            self.worlds.remove(world)

    def _show(self, report, _activity):
        self.running |= {each.number: each for each in report.position.running} if report.position else {}


def found(report):
    return [each.id for each in report.tests[0].weaknesses]


def test_verdicts_match_those_of_one_replica():
    failures = ("refusal", "hang", "failover", "cold_start")
    machine = Machine(SOUND)
    [test] = machine.run(*failures).tests
    assert test.result == "passed"
    assert test.experiments == Machine(SOUND).run(*failures, replicas=1).tests[0].experiments
    assert sorted(machine.events) == sorted(failures)


def test_replicas_start_one_after_another():
    machine = Machine(SOUND)
    machine.on_start = lambda: machine.stop.wait(0.1)  # gives the other threads a chance to start too
    machine.run("failover", "cold_start")
    assert machine.most_starting == 1


def test_finding_is_confirmed_alone():
    machine = Machine(CRASHES)
    assert found(machine.run("refusal")) == ["crashes-without-dependency"]
    assert machine.events == ["refusal", "refusal"]


def test_finding_that_only_load_causes_is_a_note():
    report = Machine(SOUND, crowded=CRASHES).run("refusal")
    assert report.tests[0].result == "passed"
    assert any("crashes-without-dependency" in note for note in report.notes)


def test_missing_timeout_needs_no_repetition():
    machine = Machine(App(listens_after=0, timeout=NEVER))
    assert found(machine.run("hang")) == ["no-timeout"]
    assert machine.events == ["hang"]


def test_failure_to_recover_needs_only_its_control_alone():
    machine = Machine(STICKS)
    starts = []
    machine.on_start = lambda: starts.append(threading.current_thread() is machine.caller)
    assert found(machine.run("failover")) == ["keeps-dead-connections"]
    assert starts == [True, False, False, True]  # the first replica, the survey, the experiment and its control


def test_failure_to_recover_that_only_load_causes_is_a_note():
    report = Machine(SOUND, crowded=STICKS).run("failover")
    assert report.tests[0].result == "passed"
    assert any("keeps-dead-connections" in note for note in report.notes)


def test_fail_fast_ends_every_replica_at_a_missing_timeout():
    machine = Machine(App(listens_after=0, timeout=NEVER))
    report = machine.run("hang", "unreachable", options=FAIL_FAST)
    assert (found(report), report.tests[0].is_cut_short) == (["no-timeout"], True)
    assert (machine.events, machine.worlds) == (["hang"], [])


def test_fail_fast_ignores_a_finding_that_only_load_causes():
    report = Machine(SOUND, crowded=CRASHES).run("refusal", options=FAIL_FAST)
    assert report.tests[0].result == "passed"


def test_service_that_cannot_run_twice_is_tested_alone():
    report = Machine(SOUND, crowded=App(listens_after=0, missing=("/products",))).run("refusal")
    assert report.tests[0].result == "passed"
    assert not report.inconclusive


def test_interruption_removes_all_replicas_and_accuses_nothing():
    machine = Machine(SOUND, crowded=CRASHES)
    machine.on_start = lambda: machine.events and machine.stop.set()
    report = machine.run("refusal", "failover", "cold_start")
    assert (report.finished, found(report), machine.worlds) == (0, [], [])


def test_found_path_is_reported_although_the_first_test_is_skipped():
    dependencies = [Dependency("db", problem="its address was not found"), *World(SOUND).plan.dependencies]
    endpoint = Endpoint(80, protocol="http", candidates=candidate_paths([]))
    report = Machine(SOUND).run("refusal", endpoint=endpoint, dependencies=dependencies)
    assert [each.path for each in report.paths] == ["/"]
