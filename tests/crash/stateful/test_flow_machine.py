"""For any sequence of events, every fault is recorded first, ends on time, and leaves nothing behind."""

# ruff: noqa: N805 - what happens is told with the simulation, not with the machine of Hypothesis

import logging
import math
import os
from collections.abc import Callable
from functools import wraps
from typing import Any

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from tests.crash.stateful.expectations import OPT_OUT
from tests.crash.stateful.memory_platform import NAMES, Network
from tests.crash.stateful.processes import MONKEYS, LedgerState
from tests.crash.stateful.simulation import Simulation
from tests.crash.stateful.tenant import change_mark

ALL = os.environ.get("SIMIAN_CRASH") == "all"
"""Whether `make crash` asks for many histories, others each time; each test run goes through the same few.

What breaks is told with a line that repeats it; SIMIAN_EXAMPLES sets another number.
"""
HISTORIES = int(os.environ.get("SIMIAN_EXAMPLES", "1500" if ALL else "150"))
SHARDS = 6 if ALL else 1  # so that workers can share the histories
PROFILE = settings(
    max_examples=math.ceil(HISTORIES / SHARDS),
    stateful_step_count=40,
    derandomize=not ALL,
    deadline=None,
    database=None,
    print_blob=True,
    suppress_health_check=list(HealthCheck),
)
TIME_LIMIT = 3600 if ALL else 900  # seconds, with the search for a shorter history of what breaks
pytestmark = [pytest.mark.crash, pytest.mark.slow, pytest.mark.timeout(TIME_LIMIT)]

names = st.sampled_from(NAMES)
indexes = st.integers(0, 1000)
FIELDS = [("size", 0), ("size", 5), ("size", 7), ("unschedulable", True), ("unschedulable", False), ("note", "a")]
MARK_CHANGES = [None, ("deadline", "2099-01-01T00:00:00+00:00"), ("undo", {"size": 9}), ("fleet", "theirs")]


def event(**drawn: Any) -> Callable[[Callable[..., None]], Any]:
    """Declare something that may happen, with what is drawn at random for it. The agent may die in it."""

    def declare(change: Callable[..., None]) -> Any:
        @wraps(change)
        def happen(machine: FlowMachine, **values: Any) -> None:
            machine.has_failed = True
            with machine.simulation.agent_may_die():
                change(machine.simulation, **values)
            machine.simulation.note_uptime()
            machine.simulation.note_overdue()
            machine.has_failed = False

        return rule(**drawn)(happen)

    return declare


class FlowMachine(RuleBasedStateMachine):
    """Everything that may happen to a fleet."""

    def __init__(self) -> None:
        super().__init__()
        self.simulation = Simulation()
        self.has_failed = False

    @initialize()
    def start(self) -> None:
        self.simulation.start_watchdog()
        self.simulation.start_agent()

    @event(monkey=st.sampled_from(sorted(MONKEYS)), is_repaired=st.booleans())
    def a_monkey_runs(simulation: Simulation, monkey: str, is_repaired: bool) -> None:
        if is_repaired:
            simulation.repair_all()
        simulation.fire(monkey)

    @precondition(lambda self: self.simulation.runs)
    @event(index=indexes)
    def a_monkey_runs_for_an_earlier_time(simulation: Simulation, index: int) -> None:
        simulation.fire(*simulation.runs[-1 - index % min(3, len(simulation.runs))])

    @event(seconds=st.floats(0.1, 12) | st.just(130.0), agent_first=st.booleans())
    def time_passes(simulation: Simulation, seconds: float, agent_first: bool) -> None:
        simulation.agent_first = agent_first
        simulation.pass_time(seconds)

    @precondition(lambda self: self.simulation.expectations.held)
    @event(beyond=st.floats(-1, 6))
    def a_deadline_comes(simulation: Simulation, beyond: float) -> None:
        deadline = min(fault.deadline for fault in simulation.expectations.held.values())
        simulation.pass_time(deadline + beyond - simulation.clock.monotonic())

    @event(hours=st.integers(1, 40))
    def the_machine_sleeps(simulation: Simulation, hours: int) -> None:
        simulation.suspend(hours * 3600.0)

    @event(name=names, change=st.sampled_from(FIELDS))
    def a_tenant_changes_a_field(simulation: Simulation, name: str, change: tuple[str, object]) -> None:
        if node := simulation.server.nodes.get(name):
            simulation.tenant.change_field(node, *change)

    @event(name=names)
    def a_tenant_deletes_a_node(simulation: Simulation, name: str) -> None:
        if node := simulation.server.nodes.get(name):
            simulation.tenant.delete(node)

    @event(name=names, parts=st.sampled_from([(True, True), (True, False), (False, True)]))
    def a_tenant_removes_a_mark(simulation: Simulation, name: str, parts: tuple[bool, bool]) -> None:
        node = simulation.server.nodes.get(name)
        if node and marks.is_marked(node):
            simulation.tenant.remove_mark(node, label=parts[0], annotation=parts[1])

    @event(name=names, text=st.sampled_from(["", "{}", "not ours", '{"fleet": "test"}']))
    def a_tenant_forges_a_mark(simulation: Simulation, name: str, text: str) -> None:
        if node := simulation.server.nodes.get(name):
            simulation.tenant.write_mark(node, text)

    @precondition(lambda self: self.simulation.expectations.known_marks)
    @event(name=names, index=indexes, change=st.sampled_from(MARK_CHANGES))
    def a_tenant_copies_a_mark(simulation: Simulation, name: str, index: int, change: tuple[str, Any] | None) -> None:
        """To another node, maybe with a change."""
        texts = sorted(simulation.expectations.known_marks)
        text = texts[index % len(texts)]
        if node := simulation.server.nodes.get(name):
            simulation.tenant.write_mark(node, change_mark(text, *change) if change else text)

    @precondition(lambda self: self.simulation.expectations.known_marks)
    @event(index=indexes)
    def a_tenant_restores_an_old_mark(simulation: Simulation, index: int) -> None:
        known = sorted(simulation.expectations.known_marks.items())
        text, (uid, _) = known[index % len(known)]
        if node := simulation.server.node(uid):
            simulation.tenant.write_mark(node, text)

    @event(name=names, value=st.sampled_from(["true", None]))
    def an_owner_opts_out_or_in_again(simulation: Simulation, name: str, value: str | None) -> None:
        if node := simulation.server.nodes.get(name):
            if value:
                simulation.uptime.opted_out[node["metadata"]["uid"]] = simulation.clock.monotonic()
            simulation.tenant.change_label(node, OPT_OUT, value)

    @event(by_file=st.booleans())
    def somebody_halts_or_resumes(simulation: Simulation, by_file: bool) -> None:
        if simulation.halted:
            simulation.resume()
        else:
            simulation.halt(by_file=by_file)

    @event(network=st.sampled_from([Network.WORKS, *Network]))
    def the_network_changes(simulation: Simulation, network: Network) -> None:
        simulation.server.network = network

    @precondition(lambda self: self.simulation.server.delayed)
    @event()
    def delayed_writes_arrive(simulation: Simulation) -> None:
        simulation.server.carry_out_delayed()

    @event(state=st.sampled_from([LedgerState.WORKS, *LedgerState]))
    def the_ledger_changes(simulation: Simulation, state: LedgerState) -> None:
        simulation.change_ledger(state)

    @event(comes_back=st.booleans())
    def the_watchdog_is_lost_or_comes_back(simulation: Simulation, comes_back: bool) -> None:
        simulation.can_start_watchdog = comes_back
        if comes_back:
            simulation.start_watchdog()
        else:
            simulation.lose_watchdog()

    @event(left=st.integers(0, 30), which=st.sampled_from(["agent", "watchdog"]))
    def a_process_will_die(simulation: Simulation, left: int, which: str) -> None:
        if process := getattr(simulation, which):
            process.countdown.left = left

    @event()
    def the_agent_restarts(simulation: Simulation) -> None:
        simulation.kill_agent()
        simulation.start_agent()

    @event()
    def the_agent_is_told_to_end(simulation: Simulation) -> None:
        simulation.stop_agent()

    @event()
    def one_process_works(simulation: Simulation) -> None:
        if simulation.agent:
            simulation.agent.fault_holder.tick()
        simulation.run_watchdog()

    @invariant()
    def nothing_is_wrong(self) -> None:
        self._expect_none(self.simulation.problems())

    def _expect_none(self, problems: list[str]) -> None:
        self.has_failed = self.has_failed or bool(problems)
        assert not problems, "\n".join(problems)

    def teardown(self) -> None:
        try:
            if not self.has_failed:
                self.simulation.repair()
                self._expect_none([*self.simulation.problems(), *self.simulation.leftovers()])
        finally:
            self.simulation.close()


@pytest.mark.parametrize("shard", range(SHARDS))
def test_random_histories(shard: int, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.CRITICAL, "simian_army")  # the log of all histories would bury the one that fails
    run_state_machine_as_test(FlowMachine, settings=PROFILE)


def test_a_mark_that_returns_after_the_watchdogs_revert_is_removed() -> None:
    machine = FlowMachine()
    machine.start()
    machine.a_process_will_die(left=12, which="agent")
    machine.the_network_changes(network=Network.DELAYS_WRITES)
    machine.a_monkey_runs(is_repaired=False, monkey="cordon")
    machine.delayed_writes_arrive()
    machine.one_process_works()
    machine.the_machine_sleeps(hours=1)
    machine.delayed_writes_arrive()
    machine.the_machine_sleeps(hours=1)
    machine.a_tenant_restores_an_old_mark(index=0)
    machine.the_agent_restarts()
    assert any(machine.simulation.ledger.query(phase=Phase.ADOPTED))
    machine.teardown()  # fails if anything is left over


def test_a_revert_is_retried_within_its_backoff_after_an_outage() -> None:
    machine = FlowMachine()
    machine.start()
    machine.a_monkey_runs(is_repaired=False, monkey="cordon")
    machine.the_network_changes(network=Network.UNREACHABLE)
    machine.time_passes(agent_first=False, seconds=260.0)
    machine.the_agent_is_told_to_end()
    assert machine.simulation.expectations.held

    machine.the_network_changes(network=Network.WORKS)
    machine.time_passes(agent_first=False, seconds=32.0)
    assert not machine.simulation.expectations.held
    machine.teardown()  # fails if a revert was overdue
