"""A platform, an agent, a watchdog and a ledger, on a clock that the test controls."""

import atexit
import shutil
import sqlite3
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from pathlib import Path

from simian_army.core.events.event import ENDS, EventFactory, Phase
from simian_army.core.events.fault_events import fault_of
from simian_army.core.model import marks
from simian_army.core.model.entities import Fault
from simian_army.engine.early_end import MAX_HALT_UNKNOWN
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.watchdog.record import record_name
from simian_army.testing import FakeClock
from tests.crash.stateful.expectations import (
    CHANGED,
    NEVER,
    Expectations,
    Uptime,
    has_another_mark,
    has_effect,
    our_annotations,
    uid_of,
)
from tests.crash.stateful.memory_platform import KEY, Network, Resize, Server, Write
from tests.crash.stateful.processes import (
    AgentProcess,
    Environment,
    LedgerLink,
    LedgerState,
    ProcessDied,
    WatchdogProcess,
)
from tests.crash.stateful.tenant import Tenant

MEMORY = Path("/dev/shm")

# Seconds between two rounds of all processes, while a fault is held and while none is.
STEP_WHILE_HELD = 2.0
STEP = 30.0

PATIENCE = 300.0
"""Seconds in which everything must be over once all works again."""


@dataclass
class SharedClock(FakeClock):
    """While one process waits, the others work."""

    work: Callable[[], None] = lambda: None

    def wait(self, event: object, seconds: float) -> bool:
        self.advance(seconds)
        self.work()
        return bool(event.is_set())  # type: ignore[attr-defined]


class Simulation:
    """All of it. ``can_start_watchdog`` says whether a new watchdog starts if an agent needs one."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="simulation-", dir=MEMORY if MEMORY.is_dir() else None))
        for file in _empty_ledger():
            shutil.copy(file, self.folder)
        self.clock = SharedClock(work=self.work)
        self.expectations = Expectations(self.clock, self._objection, self._is_expected)
        self.server = Server(self.clock, self.expectations)
        self.environment = Environment(self.clock, self.server, LedgerLink(), self.folder, self.start_watchdog)
        self.ledger = SqlLedger.open(self.environment.ledger_url, KEY)
        self.tenant = Tenant(self.server, self.expectations, self._is_over)
        self.uptime = Uptime(self.clock)
        self.agent: AgentProcess | None = None
        self.watchdog: WatchdogProcess | None = None
        self.can_start_watchdog = True
        self.halted = False
        self.agent_first = True
        self.runs: list[tuple[str, datetime]] = []
        self._is_working = False
        self._checked = 0

    def close(self) -> None:
        """End all processes, and delete all files."""
        self.kill_agent()
        self.ledger.close()
        shutil.rmtree(self.folder)

    def start_agent(self) -> None:
        """Start an agent. It recovers; to recover once more, in this process or another, writes nothing."""
        with self.agent_may_die():
            self.agent = AgentProcess(self.environment)
            last_seq = self.ledger.last_seq()
            self.agent.recover()
            if self._has_deferred_mark(last_seq):
                self.agent.recover()
            if self.agent.is_ready:
                self._expect_no_writes(self.agent)
                if self.server.network is Network.WORKS and self.environment.link.state is LedgerState.WORKS:
                    other = AgentProcess(self.environment, self.ledger)
                    self._expect_no_writes(other)
                    other.closing.close()
        self.note_uptime()

    def _has_deferred_mark(self, last_seq: int) -> bool:
        """Return True if the scan recorded the watchdog's revert of a fault whose mark is on its target again.

        A scan leaves a mark to the next scan if the ledger got new events about that fault meanwhile.
        """
        for event in self.ledger.query(after=last_seq, phase=Phase.REVERTED):
            node = self.server.node(event.target)
            if node and (mark := marks.from_text(marks.mark_text(node) or "")) and mark.run == event.run:
                return True
        return False

    def _expect_no_writes(self, agent: AgentProcess) -> None:
        before = (self.ledger.last_seq(), self.server.writes)
        taken = agent.recovery.recover()
        if (self.ledger.last_seq(), self.server.writes) != before or (taken and agent is self.agent):
            written = [f"{event.phase} {dict(event.data)}" for event in self.ledger.query(after=before[0])]
            self.expectations.problems.append(f"another recovery wrote {written}")

    def kill_agent(self) -> None:
        """End the agent at once."""
        if self.agent:
            self.agent.countdown.dead = True
            self.agent.closing.close()
        self.agent = None
        self.note_uptime()

    def start_watchdog(self) -> None:
        """Start a watchdog unless there is one."""
        if self.can_start_watchdog and not self.watchdog:
            self.watchdog = WatchdogProcess(self.environment)
            self.note_uptime()

    def lose_watchdog(self) -> None:
        """End the watchdog, and let no other start."""
        self.can_start_watchdog = False
        self.watchdog = None
        self.note_uptime()

    @contextmanager
    def agent_may_die(self) -> Iterator[None]:
        try:
            yield
        except ProcessDied:
            self.kill_agent()

    def work(self) -> None:
        """Let every process do one round."""
        if self._is_working:
            return
        self._is_working = True
        try:
            self.server.replace_missing()
            for process in (
                (self.run_agent, self.run_watchdog) if self.agent_first else (self.run_watchdog, self.run_agent)
            ):
                process()
        finally:
            self._is_working = False
            self.note_uptime()
            self.note_overdue()

    def run_agent(self) -> None:
        if self.agent:
            self.agent.work()

    def run_watchdog(self) -> None:
        try:
            if self.watchdog:
                self.watchdog.work()
        except ProcessDied:
            self.watchdog = None
            self.note_uptime()

    def pass_time(self, seconds: float) -> None:
        """Let time pass in small steps, in which every process works."""
        end = self.clock.monotonic() + seconds
        while (remaining := end - self.clock.monotonic()) > 0:
            is_busy = self.expectations.held or self.server.delayed or self.environment.records.all()
            self.clock.advance(min(remaining, STEP_WHILE_HELD if is_busy else STEP))
            with self.agent_may_die():
                self.work()

    def suspend(self, seconds: float) -> None:
        """Let time pass in which no process works, as if the machine slept."""
        self.clock.advance(seconds)
        self.uptime.woke_up = self.clock.monotonic()
        self.pass_time(STEP_WHILE_HELD)

    def halt(self, *, by_file: bool) -> None:
        """Halt the fleet by a file, or in the ledger if that works."""
        self.halted = True
        self.uptime.halted = self.clock.monotonic()
        self.environment.link.is_fresh = False
        if by_file or self.environment.link.state is not LedgerState.WORKS:
            self.environment.halt_file.write("enough")
            return
        self.ledger.append(EventFactory(self.clock, "ann").create(Phase.HALTED, reason="enough"))

    def change_ledger(self, state: LedgerState) -> None:
        """Change the ledger's state. If it takes an unread halt with it, faults end only once the doubt has lasted."""
        self.environment.link.state = state
        is_unread = self.uptime.halted == self.clock.monotonic() and self.ledger.halted()
        if is_unread and state is LedgerState.UNREACHABLE:
            self.uptime.halted += MAX_HALT_UNKNOWN

    def resume(self) -> None:
        """End every halt."""
        self.halted = False
        self.uptime.halted = NEVER
        self.environment.link.is_fresh = False
        self.environment.halt_file.path.unlink(missing_ok=True)
        if self.ledger.halted():
            self.ledger.append(EventFactory(self.clock, "ann").create(Phase.RESUMED, reason="go on"))

    def fire(self, monkey: str, at: datetime | None = None) -> None:
        """Let a monkey run, now or for an earlier time, if there is an agent that can do it."""
        if self.agent and self.agent.is_ready:
            self.runs += [] if at else [(monkey, self.clock.now())]
            self.agent.fire(monkey, at or self.clock.now())

    def stop_agent(self) -> None:
        """Tell the agent to end. If the platform works, it leaves only faults that a person must decide about."""
        if not self.agent:
            return
        self.expectations.disturb()
        left = [held.key for held in self.agent.stop() if not self._needs_a_person(held.run.id, held.fault)]
        if left and self.server.network is Network.WORKS:
            self.expectations.problems.append(f"the agent ended and left {left}")
        self.kill_agent()

    def note_uptime(self) -> None:
        """Take note of what runs and works."""
        agent = self.agent is not None and self.agent.is_ready and not self.agent.countdown.dead
        watchdog = self.watchdog is not None
        network = self.server.network is Network.WORKS
        ledger = self.environment.link.state is LedgerState.WORKS
        self.uptime.note(agent=agent, watchdog=watchdog, reverter=agent or watchdog, network=network, ledger=ledger)
        processes = [process for process in (self.agent, self.watchdog) if process]
        will_die = any(process.countdown.left is not None for process in processes)
        self.expectations.undisturbed = agent and watchdog and network and ledger and not will_die and not self.halted
        if not self.expectations.undisturbed:
            self.expectations.disturb()

    def note_overdue(self) -> None:
        """Take note of faults that should have ended."""
        self.expectations.problems += self.uptime.find_overdue(self.expectations, self.server)

    def problems(self) -> list[str]:
        """Return all that is wrong now."""
        if self._checked != (last := self.ledger.last_seq()):
            self._checked = last
            self.expectations.problems += [*self._second_faults(), *self._false_reverts(), *self.ledger.verify()]
        return self.expectations.check_nodes(self.server.nodes.values())

    def _second_faults(self) -> Iterator[str]:
        """Yield the targets that have had two open faults at once, as the rows of the ledger tell."""
        with closing(sqlite3.connect(self.folder / "ledger.db")) as connection:
            rows: Iterable[tuple[str, str, str]] = connection.execute(
                "SELECT run, target, phase FROM events WHERE target != '' ORDER BY seq"
            ).fetchall()
        open_runs: dict[str, set[str]] = {}
        for run, target, phase in rows:
            runs = open_runs.setdefault(target, set())
            if phase == Phase.INTENDED:
                runs.add(run)
            elif phase in ENDS:
                runs.discard(run)
            if len(runs) > 1:
                yield f"{target} has {len(runs)} open faults: {sorted(runs)}"

    def _false_reverts(self) -> Iterator[str]:
        """Yield the faults that the ledger calls reverted, although they only lost their mark."""
        for uid, fault in self.expectations.unmarked.items():
            if any(event.target == uid for event in self.ledger.query(run=fault.run, phase=Phase.REVERTED)):
                yield f"{fault.run} ({fault.kind}) is reported as reverted, but {uid} still has its effect"

    def _objection(self, write: Write) -> str:
        """Return why a fault must not be injected now; empty if it may."""
        run = write.mark.run if write.mark else ""
        if all(event.target != write.uid for event in self.ledger.query(run=run, phase=Phase.INTENDED)):
            return "the ledger has no intent of it"
        if write.delayed:
            return ""  # it was sent long ago
        if self.halted:
            return "the fleet is halted"
        record = self.environment.records.get(record_name(run, write.uid))
        if write.operations is not None and not (record and record.acknowledged):
            return "no watchdog has acknowledged it"
        return ""

    def _is_over(self, run: str, uid: str) -> bool:
        """Return whether a fault was reverted, and nobody looks after it any more."""
        phases = [event.phase for event in self.ledger.query(run=run) if event.target == uid]
        was_injected = Phase.INJECTED in phases or Phase.OBSERVED in phases
        return was_injected and Phase.REVERTED in phases and self.environment.records.get(record_name(run, uid)) is None

    def _is_expected(self, uid: str) -> bool:
        """Return whether somebody may still have to end a fault on a node."""
        runs = {event.run for event in self.ledger.query(phase=Phase.INTENDED) if event.target == uid}
        has_record = any(self.environment.records.get(record_name(run, uid)) for run in runs)
        return has_record or any(event.target == uid for event, _ in self.ledger.open_faults())

    def leftovers(self) -> list[str]:
        """Return what is still there and must be gone once all works and time has passed."""
        left = [
            f"{uid} is still held by {fault.run}" for uid, fault in self.expectations.held.items() if fault.must_end
        ]
        stuck = set[tuple[str, str]]()
        for intent, phase in self.ledger.open_faults():
            if phase is Phase.STUCK and self._needs_a_person(intent.run, fault_of(intent)[0]):
                stuck.add((intent.run, intent.target))
            else:
                left.append(f"{intent.run} on {intent.target} is still {phase}")
        left += self._leftover_annotations({uid for _, uid in stuck})
        kept = {record_name(run, uid) for run, uid in stuck}
        names = [record.name for record in self.environment.records.all()]
        left += [f"there is still the record {name}" for name in names if name not in kept]
        return left + ["events still wait"] * bool(self.agent and self.agent.fault_holder._outbox.behind)

    def _leftover_annotations(self, stuck: set[str]) -> Iterator[str]:
        """Yield the annotations of ended faults. ``stuck`` are the uids of the nodes that wait for a person."""
        in_use = {*stuck, *self.expectations.held, *self.expectations.taken_over}
        for node in self.server.nodes.values():
            if uid_of(node) not in in_use and (annotations := our_annotations(node)):
                yield f"{uid_of(node)} still has the annotations {annotations}"

    def _needs_a_person(self, run: str, fault: Fault) -> bool:
        """Return whether a node has a fault's effect but not its mark, so that the effect may be somebody else's.

        A built-in fault attributes the effect to another fault whose mark it finds. A plug-in's revert is unverified
        for as long as it observes the effect.
        """
        node = self.server.node(fault.target.id)
        if not (node and fault.kind in CHANGED and has_effect(node, fault.kind)):
            return False
        return not marks.is_marked(node) or (fault.kind == Resize.name and has_another_mark(node, run))

    def repair_all(self) -> None:
        """Let network, ledger and watchdog work again, and start an agent unless one runs."""
        self.server.network = Network.WORKS
        self.environment.link.state = LedgerState.WORKS
        self.can_start_watchdog = True
        self.start_watchdog()
        self.note_uptime()
        if not self.agent:
            self.start_agent()

    def repair(self) -> None:
        """Let everything work again, and time pass until nothing is left to do."""
        self.server.carry_out_delayed()
        self.kill_agent()
        self.repair_all()
        end = self.clock.monotonic() + PATIENCE
        while self.leftovers() and self.clock.monotonic() < end:
            self.pass_time(5)


@cache
def _empty_ledger() -> list[Path]:
    """Return the files of a ledger without events, created once."""
    folder = Path(tempfile.mkdtemp(prefix="empty-", dir=MEMORY if MEMORY.is_dir() else None))
    atexit.register(shutil.rmtree, folder)
    SqlLedger.open(f"sqlite:///{folder / 'ledger.db'}", KEY).close()
    return list(folder.iterdir())
