"""The start and end of a halt that is set outside the ledger are each recorded once."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.util.errors import AlreadyThere
from simian_army.ledger.ledger import SqlLedger
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.recorder import HaltRecorder
from simian_army.safety.halts.sources import LedgerSource
from tests.engine.fakes import FakeClock, here
from tests.safety.halts.fakes import AWAY, FakeSource


@pytest.fixture
def ledger(tmp_path: Path) -> Iterator[SqlLedger]:
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"0123456789abcdef") as ledger:
        yield ledger


class Agent:
    """Reads the sources every few seconds and records what is new."""

    def __init__(self, ledger: SqlLedger, *sources: FakeSource) -> None:
        self.ledger = ledger
        self.clock = FakeClock()
        event_factory = EventFactory(self.clock, "agent")
        all_sources = [LedgerSource(ledger, event_factory), *sources]
        self.halts = HaltReader(all_sources, self.clock, HaltRecorder(ledger, event_factory), here)

    def record(self) -> list[tuple[str, str, str, str]]:
        """Return phase, source, scope and reason of each new event."""
        self.clock.advance(2.5)
        self.halts.refresh()
        written = []
        for event in self.halts.new_events():
            try:
                self.ledger.append(event)
            except AlreadyThere:  # another agent was first
                continue
            written.append((str(event.phase), event.data["source"], event.data["scope"], event.data["reason"]))
        return written


def test_a_halt_and_its_end_are_recorded_once_by_all_agents_together(ledger: SqlLedger) -> None:
    file = FakeSource()
    leader = Agent(ledger, file)
    standby = Agent(ledger, file)
    assert leader.record() == standby.record() == []
    file.halt("incident 7")
    assert leader.record() == [("halted", "file", "", "incident 7")]
    assert leader.record() == standby.record() == []
    file.halt("incident 8")
    assert [reason for *_, reason in leader.record()] == ["incident 8"]
    assert standby.record() == []
    file.halts.clear()
    file.error = AWAY
    assert leader.record() == [], "it has not ended while its source cannot be read"
    file.error = None
    ((phase, _, _, reason),) = leader.record()
    assert phase == "resumed" and "was lifted" in reason
    assert leader.record() == standby.record() == []


def test_a_recorded_halt_of_another_source_is_no_halt_of_the_ledger(ledger: SqlLedger) -> None:
    file = FakeSource()
    agent = Agent(ledger, file)
    file.halt()
    agent.record()
    assert ledger.halted() is None, "it ends with the file"
    ledger.append(EventFactory(agent.clock, "ben").create(Phase.HALTED, reason="by hand", source="cli"))
    file.halts.clear()
    assert len(agent.record()) == 1
    halt = ledger.halted()
    assert halt and halt.reason == "by hand"


def test_restarted_agent_knows_which_halts_are_recorded(ledger):
    file = FakeSource()
    file.halt("incident 7")
    Agent(ledger, file).record()
    file.halts.clear()  # while no agent runs

    assert [phase for phase, *_ in Agent(ledger, file).record()] == ["resumed"]

    ledger.append(EventFactory(FakeClock(), "ben").create(Phase.HALTED, reason="by hand", source="cli"))
    recorder = HaltRecorder(ledger, EventFactory(FakeClock(), "agent"))
    recorder.remember()
    assert recorder.scopes("file") == recorder.scopes("cli") == []
