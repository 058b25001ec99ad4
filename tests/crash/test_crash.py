"""If an agent is killed at any step, its fault is reverted, and an irreversible fault is never repeated."""

import os
import signal
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import ENDS, Phase
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.engine import hold
from tests.crash.dying_agent import KEPT, PROCESSES, run_agent
from tests.crash.fleet import FIRE_TIME, MONKEY, Fleet, records
from tests.crash.next_agent import recover
from tests.crash.points import ALL, Case, Point, planned
from tests.crash.sites import open_site
from tools.cluster.waiting import NeverError, until

pytestmark = [pytest.mark.crash, pytest.mark.slow, pytest.mark.real]


def kill_agent(fleet: Fleet, point: str) -> None:
    """Let an agent inject a fault and die at this point."""
    environment = {name: os.environ[name] for name in KEPT}
    process = PROCESSES.Process(target=run_agent, args=(fleet.config, fleet.case.kind, point, environment))
    process.start()
    process.join()
    assert process.exitcode == -signal.SIGKILL, (fleet.folder / "agent.log").read_text()[-3000:]
    if has_arrived := {"inject-sent": fleet.site.writes, "next-pod-sent": fleet.site.world.marks}.get(point):
        with suppress(NeverError):  # a server may drop the request of a client that is gone
            until("the write that is under way", has_arrived, 5)


def expect_nothing_left(fleet: Fleet, app: App, point: Point) -> None:
    """Check that the fault leaves no record and no mark, is not repeated, and counts for the limits."""
    assert records(app) == []
    assert [target for platform in app.platforms.values() for target, _ in platform.marked()] == []
    before = fleet.site.writes()
    monkey = app.monkeys_by_name[MONKEY]
    assert "has already started the run" in app.engine.fire(monkey, FIRE_TIME).error
    if point.begun and fleet.case.kind != TEST_POD:  # a test uses no budget
        later = str(app.engine.fire(monkey, FIRE_TIME + timedelta(hours=2)).summary())
        assert "1 fault started in the last 24 h, and the limit is 1" in later
    assert fleet.site.writes() == before


@pytest.mark.parametrize(("case", "point"), planned(held=True), ids=str)
def test_a_held_fault_is_reverted_wherever_its_agent_dies(fleet: Fleet, point: Point) -> None:
    before = fleet.site.state()
    with fleet.watchdog():
        kill_agent(fleet, point.name)
        if point.injected is False:
            fleet.site.settle()  # a pod that a revert has deleted takes a moment to go
        if point.injected is not None:
            assert (fleet.site.state() != before) is point.injected
        with fleet.agent() as app:
            phases = recover(app, point)
            assert phases.count(Phase.ADOPTED) == point.adopted
            assert [phase for phase in phases if phase in ENDS] == [Phase.REVERTED] * point.begun
            assert fleet.site.state() == before
            expect_nothing_left(fleet, app, point)


@pytest.mark.parametrize(("case", "point"), planned(held=False), ids=str)
def test_a_momentary_fault_is_never_repeated(fleet: Fleet, point: Point, monkeypatch: pytest.MonkeyPatch) -> None:
    is_followed = FaultOptions.of(fleet.case.fault_kind).effect_takes is not None  # its effect tells what happened
    monkeypatch.setattr(hold, "SLOWER", 0.1)
    with fleet.watchdog():
        kill_agent(fleet, point.name)
        writes = fleet.site.writes()
        assert len(writes) in ({0, 1} if point.injected is None else {int(point.injected)}), writes
        if is_followed and not writes:
            monkeypatch.setattr(fleet.case.fault_kind, "effect_takes", lambda _self, _fault: 0.0)
        with fleet.agent() as app:
            phases = recover(app, point)
            if is_followed and point.begun:
                seen = [phase for phase in phases if phase in (Phase.INJECTED, Phase.OBSERVED, Phase.NO_EFFECT)]
                assert seen == ([Phase.INJECTED, Phase.OBSERVED] if writes else [Phase.NO_EFFECT])
            end = Phase.CLOSED if point.adopted or point.ended or is_followed else Phase.UNKNOWN
            assert [phase for phase in phases if phase in ENDS] == [end] * point.begun
            expect_nothing_left(fleet, app, point)
        assert fleet.site.writes() == writes


HELD = [case for case, point in planned(held=True) if point.name == "held"]


@pytest.mark.parametrize(("case", "reason"), [*((case, "deadline") for case in HELD), (HELD[0], "silence")], ids=str)
def test_the_watchdog_reverts_the_fault_if_no_agent_comes_back(fleet: Fleet, reason: str) -> None:
    if fleet.case.kind == TEST_POD or FaultOptions.of(fleet.case.fault_kind).shortest_hold > timedelta(seconds=12):
        reason = "silence"
    fleet.write_config(hold="12s" if reason == "deadline" else "")  # an agent may need seconds to start
    before = fleet.site.state()
    with fleet.watchdog(silence=3600 if reason == "deadline" else 8):
        kill_agent(fleet, "held")
        until("the watchdog to revert it", lambda: fleet.site.state() == before)
    with fleet.agent() as app:
        app.recovery.recover()
        until("the fault to end", lambda: (app.fault_holder.tick(), not app.fault_holder.active.open())[1])
        assert [event.phase for event in app.context.ledger.query() if event.phase in ENDS] == [Phase.REVERTED]


@pytest.mark.parametrize(
    "point", ["before-revert", "revert-sent", "mid-revert", "after-revert"] if ALL else ["revert-sent"]
)
def test_all_faults_of_a_batch_are_reverted(tmp_path: Path, point: str) -> None:
    with open_site("toxiproxy", tmp_path, proxies=12) as site:
        fleet = Fleet(site, Case("proxy-latency"), tmp_path, count=12)
        fleet.write_config()
        before = site.state()
        with fleet.watchdog():
            kill_agent(fleet, point)
            with fleet.agent() as app:
                app.fault_holder.start()
                assert app.recovery.recover() == 12
                app.fault_holder.end("", "the test ends it")
                until("all faults to end", lambda: not app.fault_holder.active.open())
                ends = [event for event in app.context.ledger.query() if event.phase in ENDS]
        assert site.state() == before
        assert [event.phase for event in ends] == [Phase.REVERTED] * 12
