"""The agent components that manage active faults (fault holder, ledger and records), set up for any fault kind."""

import base64
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

from benchmarks.parts.fake_platform import CLOCK, FakeWatchdog, always_healthy
from simian_army.core.events.backends import HaltSwitch
from simian_army.core.events.event import EventFactory, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Fault, Mark, Target
from simian_army.core.model.marks import sign
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.plugins.protocols import FaultKind
from simian_army.engine.context import EngineContext
from simian_army.engine.due_after import DueAfter, OptInHistory
from simian_army.engine.engine import InFlight
from simian_army.engine.hold import FaultHolder
from simian_army.engine.tracker import EvidenceSources
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.ledger_warnings import WarningWriter
from simian_army.recovery.mark_scan import MarkScan
from simian_army.recovery.orphans import Orphans
from simian_army.recovery.record_scan import RecordScan
from simian_army.recovery.recovery import Recovery
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.record import Record, SignedRecords, record_name, to_text
from simian_army.results.fleet.ramp_up import StageTracker
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import LedgerSource

HOLD = timedelta(hours=1)
KEY = b"the key of this benchmark"
FLEET = "bench"
EVENTS = EventFactory(CLOCK, "bench@here")


@dataclass(frozen=True, slots=True)
class HoldingAgent:
    """The parts of an agent that the benchmarks use."""

    fault_holder: FaultHolder
    ledger: SqlLedger
    recovery: Recovery
    records: FileRecordStore


class EndlessLease:
    """A lease that this process always holds."""

    error = ""

    def seconds_left(self) -> float:
        return 86400.0


def new_fault(kind: FaultKind, target: Target, number: int) -> HeldFault:
    """Return a prepared fault in its own run, without injecting it."""
    fault = Fault(kind.name, target, hold=HOLD)
    fault = replace(fault, undo=kind.prepare(fault))
    run = Run(base64.b32encode((number << 6).to_bytes(7)).decode().lower()[:10], "bench", CLOCK.now(), "seed")
    end = CLOCK.now() + HOLD
    mark = sign(KEY, Mark(FLEET, run.id, fault.kind, end, fault.undo or {}, ""), target)
    return HeldFault(run, fault, mark, end, CLOCK.monotonic() + HOLD.total_seconds())


def halted_by_ledger(ledger: SqlLedger) -> HaltSwitch:
    return HaltReader([LedgerSource(ledger, EVENTS)], CLOCK)


@contextmanager
def holding_agent(
    kind: FaultKind,
    faults: Sequence[HeldFault],
    halts: Callable[[SqlLedger], HaltSwitch] = halted_by_ledger,
    objection: Callable[[HeldFault], Reason] = lambda _: NO_REASON,
) -> Iterator[HoldingAgent]:
    """Run an agent whose ledger and records list these faults as injected. Its fault holder starts empty.

    ``objection`` returns the reason to end an active fault early, or an empty reason if there is none.
    """
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        records = FileRecordStore(Path(folder) / "records")
        with SqlLedger.open(f"sqlite:///{Path(folder) / 'ledger.db'}", KEY) as ledger:
            _record_as_injected(faults, ledger, records)
            context = EngineContext(
                fleet=FLEET,
                seed="seed",
                kinds=FaultKinds({kind.name: kind}, built_in={kind.name}),
                ledger=ledger,
                event_factory=EVENTS,
                clock=CLOCK,
                halts=halts(ledger),
                lease=EndlessLease(),  # type: ignore[arg-type]
                sign=partial(sign, KEY),
                guards=(),
                due_after=DueAfter(ledger, OptInHistory(ledger)),
                stages=StageTracker(ledger),
            )
            watchdog = FakeWatchdog(lambda held: records.delete(record_name(*held.key)))
            fault_holder = FaultHolder(context, watchdog, objection, EvidenceSources(always_healthy))
            orphans = Orphans(context, fault_holder, WarningWriter(ledger, EVENTS, CLOCK))
            record_scan = RecordScan(SignedRecords(KEY, FLEET, records, CLOCK), orphans)
            recovery = Recovery(context, fault_holder, InFlight(), record_scan, MarkScan({}, orphans))
            fault_holder.start()
            try:
                yield HoldingAgent(fault_holder, ledger, recovery, records)
            finally:
                fault_holder.close()


def seconds_until_reverted(agent: HoldingAgent, end: Callable[[], object]) -> float:
    """Call ``end``, and return the seconds until no fault is open. Exit with an error if the ledger disagrees."""
    start = perf_counter()
    end()
    while agent.fault_holder.active.open():
        CLOCK.wait(threading.Event(), 0.005)
    seconds = perf_counter() - start
    left = len(agent.ledger.open_faults()) + len(agent.records.all())
    damage = agent.ledger.verify()
    if left or damage:
        raise SystemExit(f"not all faults were reverted and recorded: {left} remaining, {damage}")
    return seconds


def _record_as_injected(faults: Sequence[HeldFault], ledger: SqlLedger, records: FileRecordStore) -> None:
    for phase in (Phase.INTENDED, Phase.INJECTED):
        ledger.append(
            *(EVENTS.create(phase, held.run, held.fault.target, **fault_json(held.fault, held.end)) for held in faults)
        )
    for held in faults:
        record = Record(held.run, held.fault, held.mark, held.end)
        records.put(record.name, to_text(KEY, record))
