"""The simulation detects violated invariants. Each test plants one bug, in this process only."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence
from simian_army.engine import early_end
from simian_army.engine.active_faults import ActiveFaults
from simian_army.engine.hold import FaultHolder
from simian_army.faults.kubernetes.common import nodes, reverts
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.ledger_warnings import LedgerWarning, WarningWriter
from simian_army.recovery.recovery import Recovery
from simian_army.recovery.watchdog.client import WatchdogClient
from simian_army.recovery.watchdog.heartbeat import HeartbeatReader
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.safety.halt import NOT_HALTED, HaltGuard
from tests.crash.stateful.expectations import OPT_OUT
from tests.crash.stateful.memory_platform import Resize
from tests.crash.stateful.simulation import Simulation
from tests.crash.stateful.tenant import change_mark

pytestmark = pytest.mark.slow


def always(result: Any) -> Callable[..., Any]:
    """Return a function that returns this, whatever it is called with."""
    return lambda *_, **__: result


def sees_nothing_left(caller: object, *_: object) -> Evidence:
    """Report a successful revert, and no effect from the `observe` that would expose it."""
    return Evidence(not isinstance(caller, Resize), "")


def fire(simulation: Simulation, monkey: str = "resize") -> None:
    simulation.fire(monkey)


def hold_until_deadline(simulation: Simulation) -> None:
    fire(simulation)
    simulation.pass_time(60)


def resize_held_nodes(simulation: Simulation) -> None:
    fire(simulation)
    for node in list(simulation.server.nodes.values()):
        simulation.tenant.change_field(node, "size", 7)
    simulation.pass_time(60)


def halt_and_fire(simulation: Simulation) -> None:
    simulation.halt(by_file=True)
    fire(simulation)


def opt_out(simulation: Simulation) -> None:
    fire(simulation)
    for uid in simulation.expectations.held:
        simulation.uptime.opted_out[uid] = simulation.clock.monotonic()
    for node in simulation.server.nodes.values():
        simulation.tenant.change_label(node, OPT_OUT, "true")
    simulation.pass_time(20)


def lose_watchdog(simulation: Simulation) -> None:
    fire(simulation)
    simulation.lose_watchdog()
    simulation.pass_time(30)


def lose_agent(simulation: Simulation) -> None:
    fire(simulation, "cordon")
    simulation.kill_agent()
    simulation.pass_time(80)


def lose_both(simulation: Simulation) -> None:
    fire(simulation, "cordon")
    simulation.lose_watchdog()
    simulation.kill_agent()


def forge_mark(simulation: Simulation) -> None:
    simulation.tenant.write_mark(simulation.server.nodes["north-1"], "not ours")
    simulation.kill_agent()
    simulation.start_agent()


def change_old_mark(simulation: Simulation) -> None:
    hold_until_deadline(simulation)
    simulation.pass_time(60)
    text = min(simulation.expectations.known_marks)
    for node in list(simulation.server.nodes.values()):
        simulation.tenant.write_mark(node, change_mark(text, "undo", {"size": 9}))
    simulation.pass_time(130)


def remove_marks(simulation: Simulation) -> None:
    fire(simulation, "cordon")
    for node in simulation.server.nodes.values():
        simulation.tenant.remove_mark(node, label=True, annotation=True)
    simulation.pass_time(60)


def stop_agent(simulation: Simulation) -> None:
    fire(simulation, "cordon")
    simulation.stop_agent()


def write_without_key(writer: WarningWriter, warning: LedgerWarning, severity: str) -> None:
    """Write a warning without the key by which the ledger knows it again."""
    if warning.key not in writer._written:
        fields = {"rule": warning.rule, "severity": severity, "detail": warning.detail}
        writer.ledger.append(writer.event_factory.create(Phase.FOUND, warning.run, warning.target, **fields))
        writer._written.add(warning.key)


@dataclass(frozen=True)
class Bug:
    """``name`` says what the product does, if these functions are replaced. ``events`` happen then, and the simulation
    reports ``problem``."""

    name: str
    replaced: tuple[tuple[Any, str], ...]
    by: Callable[..., Any]
    events: Callable[[Simulation], None]
    problem: str


BUGS = (
    Bug("it records no intent", ((SqlLedger, "reserve"),), lambda _, intended, *__: (intended, ()), fire, "the ledger has no intent of it"),
    Bug("it waits for no acknowledgement", ((WatchdogClient, "_wait_for_acknowledgement"),), always(None), fire, "no watchdog has acknowledged it"),
    Bug("it misses deadlines", ((ActiveFaults, "is_past_deadline"), (WatchdogService, "_is_due")), always(False), hold_until_deadline, "its deadline was"),
    Bug("it ends faults early", ((ActiveFaults, "is_past_deadline"),), always(True), hold_until_deadline, "early for no reason"),
    Bug("it reverts what others changed", ((Resize, "restore_size"),), lambda _, fault, __: [{"op": "replace", "path": "/spec/size", "value": fault.undo["size"]}], resize_held_nodes, "size is"),
    Bug("it ignores a halt", ((HaltGuard, "__call__"),), always(NOT_HALTED), halt_and_fire, "the fleet is halted"),
    Bug("it ignores an opt-out", ((early_end, "check_consent"),), always(""), opt_out, "its owner opted out"),
    Bug("it holds faults without a watchdog", ((WatchdogClient, "problem"),), always(""), lose_watchdog, "its watchdog was lost"),
    Bug("its watchdog does not miss the agent", ((HeartbeatReader, "age"),), always(0), lose_agent, "its agent was lost"),
    Bug("it recovers nothing", ((Recovery, "_scan"),), always(0), lose_both, "is still"),
    Bug("it repeats its warnings", ((WarningWriter, "_write_once"),), write_without_key, forge_mark, "another recovery wrote"),
    Bug("it believes forged marks", ((marks, "verify_for_id"),), always(True), change_old_mark, "which is not held"),
    Bug("it calls a fault without a mark reverted", ((reverts, "unmarked_evidence"), (nodes, "unmarked_evidence"), (Resize, "observe")), sees_nothing_left, remove_marks, "is reported as reverted"),
    Bug("it reverts a fault without a mark", ((reverts, "with_unmark"),), lambda _port, _node, _mark, undo: undo, remove_marks, "which is not held"),
    Bug("it leaves the autoscaler annotations", ((nodes, "release_node"),), always(reverts.UndoPatch([], "")), lose_agent, "still has the annotations"),
    Bug("it exits without reverting", ((FaultHolder, "end"),), always(0), stop_agent, "the agent ended and left"),
)  # fmt: skip


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_the_simulation_notices_that(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    for owner, name in bug.replaced:
        monkeypatch.setattr(owner, name, bug.by)
    simulation = Simulation()
    try:
        simulation.start_watchdog()
        simulation.start_agent()
        bug.events(simulation)
        problems = simulation.problems()
        if not problems:
            simulation.repair()
            problems = [*simulation.problems(), *simulation.leftovers()]
    finally:
        simulation.close()
    assert bug.problem in "\n".join(problems)
