"""Runs with a route that writes, in virtual time."""

import pytest

from simian_army.core.model.resilience.model import WriteCount
from simian_army.core.util.errors import Gone
from simian_army.features.resilience.procedures.writes import WriteBudget
from simian_army.features.resilience.replica import WritesEnded
from simian_army.results.resilience.result import report_result
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import SimulatedReplica, World

POST = ["POST /products"]


def received(world):
    return sum(process.received.count("/products") for replica in world.replicas for process in replica.processes)


def found(tests):
    return [weakness.id for test in tests for weakness in test.weaknesses]


@pytest.mark.slow
@pytest.mark.parametrize("app", [App(), App(timeout=NEVER, reconnects=False)], ids=["sound", "weak"])
def test_default_maximum_covers_the_plan_and_the_count_is_exact(app):
    world = World(app, paths=POST)
    assert bool(found(world.run())) == (app != App())
    assert world.reports[-1].writes == WriteCount(world.plan.max_writes, received(world))


@pytest.mark.parametrize("maximum", [1, 100, 400, pytest.param(800, marks=pytest.mark.slow)])
def test_maximum_holds_across_replicas_and_accuses_nothing(maximum):
    world = World(App(), paths=POST, max_writes=maximum)
    tests = world.run()
    report = world.reports[-1]
    assert received(world) == report.writes.sent == maximum
    assert (found(tests), tests[-1].result, report.inconclusive) == ([], "not tested", "")
    assert "--max-writes" in tests[-1].evidence
    assert report_result(report).missing


def test_reads_are_not_counted():
    world = World(App(), paths=["/", "HEAD /", *POST])
    world.run("startup")
    assert world.reports[-1].writes.sent == received(world) > 0


@pytest.mark.slow
def test_interrupted_run_reports_its_writes():
    world = World(App(), paths=POST)
    world.stops_at = lambda report, _: report.finished == 1
    world.update = lambda report, activity="": (World.update(world, report, activity), world.reports.append(report))
    world.run()
    assert world.reports[-1].writes == WriteCount(world.plan.max_writes, received(world))


@pytest.mark.slow
def test_no_replica_follows_one_whose_count_is_lost(monkeypatch):
    def write_step(replica, step):
        if step.ends_writes:
            raise Gone("the pod was deleted")
        replica.step = step

    monkeypatch.setattr(SimulatedReplica, "_write_step", write_step)
    world = World(App(), paths=POST)
    assert [test.result for test in world.run("startup", "dependency")] == ["passed", "not tested"]
    assert (len(world.replicas), world.reports[-1].writes.is_exact) == (1, False)


def test_allowance_of_a_failed_start_is_not_given_out_again():
    budget = WriteBudget(100)
    assert budget.allowance() == 100
    with pytest.raises(WritesEnded):
        budget.allowance()


@pytest.mark.parametrize("status", [409, 422])
def test_constant_rejection_ends_the_run_early(status):
    world = World(App(status=lambda number: 201 if number == 1 else status), paths=POST)
    assert all(test.result == "not tested" and "{{uuid}}" in test.evidence for test in world.run())
    assert received(world) < 40


@pytest.mark.slow
def test_conflicts_that_begin_later_are_no_weakness():
    world = World(App(status=lambda _: 201 if world.loop.time() < 40 else 409), paths=POST)
    test = world.fail("refusal")
    assert (test.result, "409" in test.evidence) == ("not tested", True)


@pytest.mark.slow
def test_422_during_an_outage_does_not_end_the_run():
    world = World(App(failure_status=422), paths=POST)
    assert world.fail("refusal").result == "passed"
