"""No hook of an extension delays or prevents a revert, and the engine and the guards know no fault by name."""

import ast
import threading
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from simian_army.core.model.entities import Evidence
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.engine import extension, hold
from simian_army.engine.engine import Engine
from simian_army.engine.extension import Extension, unless_stopping
from simian_army.engine.hold import FaultHolder
from simian_army.engine.open_fault import TwoStepRevert
from tests.engine.fakes import HolderSetup, Lever
from tests.sources import HOME, source_files
from tools.cluster.waiting import BUSY, until

HOOKS = [name for name, member in vars(Extension).items() if callable(member) and not name.startswith("_")]
OPTED_OUT = Reason(Code.DENIED, "the owner opted out")


@pytest.fixture
def closing() -> Iterator[ExitStack]:
    """List this before ``broken``, so that no hook blocks when its callbacks run."""
    with ExitStack() as stack:
        yield stack


@pytest.fixture(params=["raises", "blocks"])
def broken(request: pytest.FixtureRequest) -> Iterator[Extension]:
    """An extension whose hooks all raise, or all block until the test is over."""
    over = threading.Event()

    def hook(*_arguments: object) -> None:
        if request.param == "blocks":
            over.wait(BUSY)
        raise RuntimeError("a bug in the extension")

    yield type("Broken", (Extension,), dict.fromkeys(HOOKS, hook))()
    over.set()


def holder_with(setup: HolderSetup, attached: Extension) -> FaultHolder:
    holder = setup.fault_holder()
    holder.find_extension = lambda _holder, _fault: attached
    return holder


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["deadline", "opt-out", "violation"])
def test_broken_hooks_delay_no_revert(
    closing: ExitStack, broken: Extension, ending: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(extension, "OBJECTION_LIMIT", 0.01)
    monkeypatch.setattr(extension, "RESULT_LIMIT", 2 * BUSY)  # a revert that waited for a hook would be too late
    objection = [NO_REASON]
    setup = HolderSetup(objection=lambda _: objection[0])
    holder = holder_with(setup, broken)
    holder.context.executor.open(hold.POOLS)
    closing.callback(holder.context.executor.close)
    names = [str(number) for number in range(2 * hold.POOLS["reverts"])]
    for name in names:
        holder.hold(setup.inject(name, hold=20))
    holder.tick()
    until("the first checks", lambda: not any(fault.checking for fault in holder.active.faults.values()), 30)

    if ending == "opt-out":
        objection[0] = OPTED_OUT
    for name in names if ending == "violation" else ():
        holder.end(f"run-{name}", Reason(Code.STEADY_STATE_BROKEN, "errors"))
    setup.clock.advance(20 if ending == "deadline" else 3)

    until("every revert", lambda: holder.tick() or not setup.kind.pulled, 30)


@pytest.mark.slow
def test_fault_with_broken_hooks_is_recorded_but_cannot_pass(
    broken: Extension, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(extension, "RESULT_LIMIT", 0.01)
    setup = HolderSetup()
    holder = holder_with(setup, broken)
    held = setup.inject(hold=20)
    holder.hold(held)
    holder.note_effect(held, Evidence(holds=True, detail="pulled"))

    for _ in range(10):
        setup.clock.advance(20)
        holder.tick()

    assert "reverted" in setup.ledger.phases()
    assert [event.data["outcome"] for event in setup.ledger.outcomes] == ["inconclusive"]


@pytest.mark.parametrize("ending", ["deadline", "shutdown"])
def test_paused_revert_finishes_although_its_extension_never_releases_it(ending: str) -> None:
    setup = HolderSetup()
    holder = setup.fault_holder()
    held = setup.inject(hold=60)
    holder.hold(held)
    steps = TwoStepRevert(frozenset({Code.REQUESTED}), "restored", Reason(Code.TIME_OVER, "overdue"), is_restored=True)
    holder.active.split_revert(holder.active.faults[held.key], steps)
    holder.end(held.run.id, "enough")
    holder.tick()
    assert setup.kind.pulled

    if ending == "deadline":
        setup.clock.advance(60)
    else:
        holder.active.stop_reason = Reason(Code.SHUTDOWN, "stopping")
    holder.tick()

    assert not setup.kind.pulled


def test_revert_that_is_already_requested_cannot_be_split() -> None:
    setup = HolderSetup()
    holder = setup.fault_holder()
    held = setup.inject()
    holder.hold(held)
    holder.end(held.run.id, "enough")

    steps = TwoStepRevert(frozenset({Code.REQUESTED}), "restored", NO_REASON, is_restored=True)
    assert not holder.active.split_revert(holder.active.faults[held.key], steps)
    holder.tick()

    assert not setup.kind.pulled


def test_failed_first_step_falls_back_to_the_ordinary_revert() -> None:
    class TwoStepLever(Lever):
        def restore(self, _fault, _mark):
            raise PlatformError("no response")

    setup = HolderSetup(kind=TwoStepLever())
    holder = setup.fault_holder()
    held = setup.inject()
    holder.hold(held)
    steps = TwoStepRevert(frozenset({Code.REQUESTED}), "restored", NO_REASON)
    holder.active.split_revert(holder.active.faults[held.key], steps)

    holder.end(held.run.id, "enough")
    holder.tick()
    holder.tick()

    assert not setup.kind.pulled
    assert setup.ledger.phases() == ["reverted"]


def test_extension_can_end_an_unrecorded_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    class Ending(Extension):
        def note_unrecorded(self, error):
            holder.end("", str(error))

    monkeypatch.setattr(extension, "RESULT_LIMIT", BUSY)
    setup = HolderSetup()
    holder = holder_with(setup, Ending())
    setup.ledger.away = True
    with pytest.raises(LedgerError):
        Engine(holder.context, holder)._inject_recorded(setup.inject())

    setup.ledger.away = False
    holder.tick()

    assert not setup.kind.pulled


@pytest.mark.slow
def test_stopping_process_does_not_wait_for_a_hook() -> None:
    stopping = threading.Event()
    never = threading.Event()
    stopping.set()

    assert unless_stopping(lambda: never.wait(BUSY), stopping, default="abandoned") == "abandoned"
    never.set()


@pytest.mark.slow
def test_engine_and_guards_name_no_fault() -> None:
    names = set(installed("fault"))
    lists_of_names = {"TRAFFIC_FAULTS", "PROXY_POD_FAULTS", "RESTART_FAULT", "TEST_POD", "POD_KILLS", "__module__"}
    found = []
    for file in (file for file in source_files() if file.parts[1] in ("engine", "safety")):
        for node in ast.walk(ast.parse((HOME / file).read_text())):
            match node:
                case ast.Constant(str(text)) if text in names:
                    found.append(f"{file}:{node.lineno}")
                case ast.Name(name) | ast.Attribute(_, name) if name in lists_of_names:
                    found.append(f"{file}:{node.lineno}")
    assert found == [], "let the fault declare an option in simian_army/core/fault_options.py"
