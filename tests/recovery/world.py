"""Fake targets (levers), and the state that a crash leaves in the ledger, the watchdog's records and marks."""

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, cast

from simian_army.core.events.event import EventFactory, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Mark, Target
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.in_flight import InFlight
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.ledger_warnings import WarningWriter
from simian_army.recovery.mark_scan import MarkScan
from simian_army.recovery.orphans import Orphans
from simian_army.recovery.record_scan import RecordScan
from simian_army.recovery.recovery import Recovery
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.record import Record, SignedRecords, record_name, to_text
from tests.engine.fakes import NOW, FakeClock, FakeWatchdog, HolderSetup, Lever
from tests.marks import signed

KEY = b"recovery-key"
FLEET = "test"
HOLD = 60.0


def fault_on(name: str, scope: str = "") -> Fault:
    target = Target("fake", "lever", name, name, scope, "", NOW, {})
    return Fault("lever", target, undo={"pulled": False}, hold=timedelta(seconds=HOLD))


@dataclass
class MarkedLevers:
    """A platform. ``marks`` has the text of the mark on each lever, which is empty where only the label is left.

    While it has an ``error``, its marks cannot be listed. ``scopes`` are those of each list.
    """

    marks: dict[str, str] = field(default_factory=dict)
    error: str = ""
    scopes: list[Collection[str]] = field(default_factory=list)
    while_listing: Callable[[], object] = lambda: None

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        self.scopes.append(frozenset(scopes))
        for name, text in list(self.marks.items()):
            target = fault_on(name).target
            mark = marks.from_text(text)
            is_genuine = mark is not None and marks.verify(KEY, mark, target, FLEET)
            yield (target, mark) if is_genuine else (replace(target, facts={"mark": text}), None)
        self.while_listing()
        if self.error:
            raise PlatformError(self.error)


@dataclass
class MarkedLever(Lever):
    """A lever whose revert removes the mark of its run, too. ``undone`` has the undo data of each revert."""

    levers: MarkedLevers = field(default_factory=MarkedLevers)
    undone: list[Any] = field(default_factory=list)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        result = super().revert(fault, mark)
        self.undone.append(mark.undo)
        found = marks.from_text(self.levers.marks.get(fault.target.id, ""))
        if found is None or found.run == mark.run:
            self.levers.marks.pop(fault.target.id, None)
        return result


@dataclass
class WatchdogWithRecords(FakeWatchdog):
    records: FileRecordStore = field(default_factory=lambda: FileRecordStore(Path("unused")))

    def release(self, held: HeldFault) -> None:
        super().release(held)
        self.records.delete(record_name(held.run.id, held.fault.target.id))


class World:
    """What outlives an agent, and the ``recovery`` and ``fault_holder`` of the one that runs."""

    def __init__(self, folder: Path) -> None:
        self.clock = FakeClock()
        self.levers = MarkedLevers()
        self.kind = MarkedLever(levers=self.levers)
        self.records = FileRecordStore(folder / "records")
        self.ledger = SqlLedger.open(f"sqlite:///{folder / 'ledger.db'}", KEY)
        self.event_factory = EventFactory(self.clock, "test")
        self.platforms: dict[str, Platform] = {"fake": cast(Platform, self.levers)}
        self.restart()

    def restart(self, settle: timedelta = timedelta(0)) -> None:
        """Start another agent. It warns of a mark once that has been as it is for so long."""
        setup = HolderSetup(clock=self.clock, kind=self.kind, watchdog=WatchdogWithRecords(records=self.records))
        setup.ledger = self.ledger  # type: ignore[assignment]
        self.fault_holder = setup.fault_holder()
        context = replace(
            self.fault_holder.context, event_factory=self.event_factory, sign=partial(marks.sign, KEY), fleet=FLEET
        )
        warnings = WarningWriter(self.ledger, self.event_factory, self.clock, settle)
        orphans = Orphans(context, self.fault_holder, warnings)
        self.recovery = Recovery(
            context=context,
            fault_holder=self.fault_holder,
            in_flight=InFlight(),
            record_scan=RecordScan(SignedRecords(KEY, FLEET, self.records, self.clock), orphans),
            mark_scan=MarkScan(self.platforms, orphans),
        )

    def add_events(self, run: str, name: str, *phases: Phase, scope: str = "") -> Mark:
        """Write what the ledger has of a fault that began now. Returns its mark, which is not on the lever yet."""
        fault = fault_on(name, scope)
        deadline = self.clock.now() + timedelta(seconds=HOLD)
        for phase in phases:
            data = fault_json(fault, deadline) if phase is Phase.INTENDED else {}
            self.ledger.append(self.event_factory.create(phase, Run(run, "e", NOW, ""), fault.target, **data))
        return signed(KEY, FLEET, run, fault, deadline)

    def add_mark(self, name: str, mark: Mark) -> None:
        """Pull a lever, and put a mark on it."""
        self.kind.pulled.add(name)
        self.levers.marks[name] = marks.to_text(mark)

    def add_record(self, run: str, name: str, scope: str = "") -> str:
        """Write the watchdog's record of a fault that began now; returns its name."""
        mark = self.add_events(run, name, scope=scope)
        fault = fault_on(name, scope)
        record = Record(Run(run, "e", NOW, ""), fault, mark, mark.deadline)
        self.records.put(record.name, to_text(KEY, record))
        return record.name

    def recover(self) -> int:
        """Recover, and revert what must end. Returns how many faults were taken over."""
        count = self.recovery.recover()
        for _ in range(3):
            self.fault_holder.tick()
        return count

    def phases(self) -> list[str]:
        """Return what the ledger has of targets, but for outcomes."""
        events = (event for event in self.ledger.query() if event.target)
        return [str(event.phase) for event in events if event.phase is not Phase.JUDGED]

    def warnings(self) -> list[str]:
        """Return the rule and the text of each warning."""
        return [f"{event.data['rule']}: {event.data['detail']}" for event in self.ledger.query(phase=Phase.FOUND)]

    def check_that_nothing_more_happens(self) -> None:
        """Recover once more, in this agent and in a new one: nothing is written or reverted."""
        for restarts in (False, True):
            if restarts:
                self.restart()
            before = self.ledger.last_seq(), len(self.kind.reverts)
            self.recover()
            assert (self.ledger.last_seq(), len(self.kind.reverts)) == before
