"""An agent and a watchdog built from the real components, but stepped by the test instead of by threads.

They can crash before or after any write, and the ledger can be unreachable.
"""

import threading
from collections.abc import Callable, Collection
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Any, cast
from uuid import uuid4
from zoneinfo import ZoneInfo

from simian_army.agent.agent import GRACE
from simian_army.core.events.backends import Lease, Ledger
from simian_army.core.events.event import EventFactory, HeldFault
from simian_army.core.model import marks
from simian_army.core.model.entities import Halt, Selector
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Platform
from simian_army.core.util.errors import LedgerError
from simian_army.engine.context import EngineContext
from simian_army.engine.due_after import DueAfter, OptInHistory
from simian_army.engine.early_end import consent_objection
from simian_army.engine.engine import Engine
from simian_army.engine.hold import FaultHolder
from simian_army.engine.model import FiredRun
from simian_army.engine.tracker import EvidenceSources
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.spool import FileSpool
from simian_army.monkeys.chaos import ChaosMonkey
from simian_army.recovery.ledger_warnings import WarningWriter
from simian_army.recovery.mark_scan import MarkScan
from simian_army.recovery.orphans import Orphans
from simian_army.recovery.record_scan import RecordScan
from simian_army.recovery.recovery import Recovery
from simian_army.recovery.watchdog.client import WatchdogClient
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.results.fleet.ramp_up import StageTracker
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.halt import HaltGuard
from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.recorder import HaltRecorder
from simian_army.safety.halts.sources import HaltSource, LedgerSource
from simian_army.safety.opt_in import OptInGuard
from simian_army.safety.stuck import StuckGuard
from simian_army.scheduler.working_days import WorkingWeek
from simian_army.testing import FakeClock
from tests.crash.stateful.memory_platform import FLEET, KEY, MemoryPlatform, Port, Server, fault_kinds

RECOVERY_INTERVAL = 60.0
LIMITS = BudgetGuard(Limits(concurrent=3, per_group=2, max_percent=100), WorkingWeek(ZoneInfo("UTC")))
MONKEYS = {"resize": (2, 40), "cordon": (2, 90), "delete": (1, 0)}
"""How many nodes each monkey selects, and for how many seconds its fault is held."""


RECORD_WRITES = ("put", "acknowledge", "mark_reverted", "delete")


class ProcessDied(BaseException):
    """The process is gone. No product code may catch this."""


@dataclass
class Countdown:
    """Ends its process ``left`` steps from now; None means never."""

    left: int | None = None
    dead: bool = False

    def step(self, name: str = "") -> None:
        """Count one step, and die if it was the last."""
        if self.left is not None and not self.dead:
            self.dead = self.left <= 0
            self.left -= 1
        self.check()

    def check(self) -> None:
        """Die if the process is dead."""
        if self.dead:
            raise ProcessDied


class Store:
    """A store as one process uses it, which may die before and after each of these writes."""

    def __init__(self, real: Any, countdown: Countdown, writes: Collection[str]) -> None:
        self.real = real
        self.countdown = countdown
        self.writes = writes

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self.real, name)
        if name == "write_heartbeat":  # too frequent to count as a step
            self.countdown.check()
        if name not in self.writes:
            return attribute

        def write(*args: Any) -> Any:
            self.countdown.step()
            result = attribute(*args)
            self.countdown.step()
            return result

        return write


class LedgerState(StrEnum):
    """How the ledger answers every process."""

    WORKS = "works"
    UNREACHABLE = "unreachable"
    LOSES_ANSWERS = "it writes, and its response is lost"


@dataclass
class LedgerLink:
    """The way to the ledger. ``halt`` is what it last said about a halt if ``is_fresh``: that is asked all the time."""

    state: LedgerState = LedgerState.WORKS
    is_fresh: bool = False
    halt: Halt | None = None


class LinkedLedger:
    """The real ledger, as one process reaches it."""

    def __init__(self, real: SqlLedger, link: LedgerLink, countdown: Countdown) -> None:
        self.real = real
        self.link = link
        self.countdown = countdown

    def __getattr__(self, name: str) -> Any:
        method = getattr(self.real, name)

        def call(*args: Any, **options: Any) -> Any:
            is_write = name in ("append", "reserve")
            if is_write:
                self.countdown.step()
            if self.link.state is LedgerState.UNREACHABLE:
                raise LedgerError("the ledger cannot be reached")
            result = method(*args, **options)
            if is_write:
                self.link.is_fresh = False
                self.countdown.step()
                if self.link.state is LedgerState.LOSES_ANSWERS:
                    raise LedgerError("no answer: it may have been written")
            return result

        return call

    def halted(self) -> Halt | None:
        if self.link.state is LedgerState.UNREACHABLE:
            raise LedgerError("the ledger cannot be reached")
        if not self.link.is_fresh:
            self.link.halt = self.real.halted()
            self.link.is_fresh = True
        return self.link.halt


@dataclass
class Environment:
    """What outlives every process: the clock, the platform, and one folder for all files."""

    clock: FakeClock
    server: Server
    link: LedgerLink
    folder: Path
    start_watchdog: Callable[[], None]

    @property
    def ledger_url(self) -> str:
        return f"sqlite:///{self.folder / 'ledger.db'}"

    @property
    def records(self) -> FileRecordStore:
        return FileRecordStore(self.folder / "records", poll_interval=0.5)

    @property
    def halt_file(self) -> FileSource:
        return FileSource(self.folder / "halt")


class EndOfRound(BaseException):
    """A loop has done one round."""


@dataclass
class OneRoundClock:
    """The clock of a loop that waits for ``stop``: where it would wait, its round ends."""

    clock: FakeClock
    stop: threading.Event | None = None

    def now(self) -> datetime:
        return self.clock.now()

    def monotonic(self) -> float:
        return self.clock.monotonic()

    def wait(self, event: threading.Event, seconds: float) -> bool:
        if event is self.stop:
            raise EndOfRound
        return self.clock.wait(event, seconds)


class ThreadlessClient(WatchdogClient):
    """The agent's side of the watchdog. It listens when the test says so."""

    def start(self) -> None:
        if self._thread:
            return
        cast("OneRoundClock", self.clock).stop = self._stop
        self._exchange_heartbeats = lambda: None  # type: ignore[method-assign]
        super().start()
        del self._exchange_heartbeats

    def listen(self) -> None:
        """Do one round, if there is anything to listen for."""
        if self._thread:
            with suppress(EndOfRound):
                self._exchange_heartbeats()


class EndlessLease:
    """The lease of an agent that always leads."""

    error = ""

    def seconds_left(self) -> float:
        return 60.0


class AgentProcess:
    """Everything that a start of the agent creates."""

    def __init__(self, environment: Environment, ledger: SqlLedger | None = None) -> None:
        self.environment = environment
        self.countdown = Countdown()
        self.closing = ExitStack()
        clock = environment.clock
        real_ledger = ledger or self.closing.enter_context(SqlLedger.open(environment.ledger_url, KEY))
        self.kinds = fault_kinds(Port(environment.server, f"agent {uuid4()}", self.countdown.step))
        self.ledger = cast("Ledger", LinkedLedger(real_ledger, environment.link, self.countdown))
        self.event_factory = EventFactory(clock, "agent")
        self.platform = cast("Platform", MemoryPlatform(environment.server))
        sources: list[HaltSource] = [LedgerSource(self.ledger, self.event_factory), environment.halt_file]
        self.halts = HaltReader(sources, clock, HaltRecorder(self.ledger, self.event_factory), call)
        self.closing.callback(self.halts.close)
        self.monkeys = {name: self._monkey(name) for name in MONKEYS}
        records: Any = Store(environment.records, self.countdown, RECORD_WRITES)
        self.watchdog = ThreadlessClient(KEY, records, OneRoundClock(clock), environment.start_watchdog)
        self.context = self._context()
        self.fault_holder = FaultHolder(
            self.context, self.watchdog, self._objection, EvidenceSources(self.platform.health)
        )
        self.engine = Engine(self.context, self.fault_holder)
        warnings = WarningWriter(self.ledger, self.event_factory, clock)
        orphans = Orphans(self.context, self.fault_holder, warnings)
        self.recovery = Recovery(
            context=self.context,
            fault_holder=self.fault_holder,
            in_flight=self.engine.in_flight,
            record_scan=RecordScan(SignedRecords(KEY, FLEET, records, clock), orphans),
            mark_scan=MarkScan({"memory": self.platform}, orphans),
        )
        self.is_ready = False
        self.next_recovery = 0.0

    def recover(self) -> None:
        """Do what an agent does first, and tries again while the ledger is unreachable."""
        self.fault_holder._outbox.retry()
        with suppress(LedgerError):
            self.recovery.recover()
            self.is_ready = True
            self.next_recovery = self.environment.clock.monotonic() + RECOVERY_INTERVAL

    def work(self) -> None:
        """Do what the threads of an agent do after some time."""
        self.watchdog.listen()
        self.fault_holder.tick()
        if not self.is_ready:
            self.recover()
        elif self.environment.clock.monotonic() >= self.next_recovery:
            self.next_recovery = self.environment.clock.monotonic() + RECOVERY_INTERVAL
            with suppress(LedgerError):
                self.recovery.run_once()

    def fire(self, monkey: str, at: datetime) -> FiredRun | None:
        """Let a monkey run once; None if the ledger fails."""
        with suppress(LedgerError):
            return self.engine.fire(self.monkeys[monkey], at)
        return None

    def stop(self) -> list[HeldFault]:
        """End in order, as after SIGTERM. Return what is still held."""
        self.fault_holder._thread = threading.Thread(target=lambda: None)  # the simulation does its work
        self.fault_holder._thread.start()
        held = self.fault_holder.stop(GRACE)
        self.watchdog.stop()
        return held

    def _objection(self, held: HeldFault) -> Reason:
        monkey = self.monkeys.get(held.run.entry)
        return consent_objection(self.context, monkey, held) if monkey else NO_REASON

    def _monkey(self, name: str) -> ConfiguredMonkey:
        count, hold = MONKEYS[name]
        chaos = ChaosMonkey(name, {"fixed": count})
        return ConfiguredMonkey(
            name, "chaos", chaos, self.platform, (Selector("node"),), timedelta(seconds=hold), dry_run=False
        )

    def _context(self) -> EngineContext:
        guards: list[Guard] = [OptInGuard(), LIMITS, StuckGuard(3), HaltGuard()]
        spool = FileSpool(self.environment.folder / "spool", KEY, self.environment.clock, "agent")
        return EngineContext(
            fleet=FLEET,
            seed="fixed",
            kinds=self.kinds,
            ledger=self.ledger,
            event_factory=self.event_factory,
            clock=self.environment.clock,
            halts=self.halts,
            lease=cast("Lease", EndlessLease()),
            sign=partial(marks.sign, KEY),
            guards=guards,
            due_after=DueAfter(self.ledger, OptInHistory(self.ledger)),
            stages=StageTracker(self.ledger),
            spool=cast("Any", Store(spool, self.countdown, ("add", "drop"))),
            dry_run=False,
        )


class WatchdogProcess:
    """A watchdog."""

    def __init__(self, environment: Environment) -> None:
        self.countdown = Countdown()
        kinds = fault_kinds(Port(environment.server, "watchdog", self.countdown.step))
        records: Any = Store(environment.records, self.countdown, RECORD_WRITES)
        self.watchdog = WatchdogService(FLEET, KEY, records, kinds, environment.clock, keep_running=True)

    def work(self) -> None:
        """Do one round."""
        self.watchdog.poll(call)


def call(work: Callable[[], None]) -> None:
    """Do at once what the product does in a thread."""
    work()
