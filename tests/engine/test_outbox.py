"""Every event reaches the ledger exactly once and in order, despite ledger, disk and process failures."""

import threading
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import cast

from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.engine.outbox import Outbox
from tests.engine.fakes import NOW


def event(name: str, **data: object) -> AuditEvent:
    return AuditEvent(NOW, f"run-{name}", Phase.REVERTED, "test", target=name, dry_run=False, data=data)


@dataclass
class FakeLedger:
    """While ``away`` it refuses events; while ``answers_get_lost`` it writes them and the caller cannot know."""

    events: list[AuditEvent] = field(default_factory=list)
    away: bool = False
    answers_get_lost: bool = False
    requests: int = 0

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        self.requests += 1
        if self.away:
            raise LedgerError("away")
        if {event.key for event in events} & {event.key for event in self.events}:
            raise AlreadyThere("there")
        self.events += events
        if self.answers_get_lost:
            raise LedgerError("no answer")
        return events

    def written(self) -> list[tuple[str, bool]]:
        """Return the name of each event and whether it is marked as late."""
        return [(event.target, bool(event.data.get("late"))) for event in self.events]


@dataclass
class FakeSpool:
    """The file in which events wait, which outlives the process; the disk can be ``full`` or ``read_only``."""

    events: list[AuditEvent] = field(default_factory=list)
    full: bool = False
    read_only: bool = False

    def waiting(self) -> bool:
        return bool(self.events)

    def add(self, *events: AuditEvent) -> None:
        if self.full:
            raise LedgerError("the disk is full")
        self.events += events

    def read(self) -> tuple[list[AuditEvent], int]:
        return list(self.events), len(self.events)

    def drop(self, size: int) -> None:
        if self.read_only:
            raise LedgerError("the disk is read-only")
        del self.events[:size]


def outbox_of(ledger: FakeLedger, spool: FakeSpool | None = None) -> Outbox:
    return Outbox(cast(Ledger, ledger), spool)


def test_events_wait_on_disk_for_a_ledger_that_is_away_and_the_next_process_writes_them() -> None:
    ledger = FakeLedger(away=True)
    spool = FakeSpool()
    outbox = outbox_of(ledger, spool)
    outbox.write(event("a"))
    outbox.write(event("b"))
    assert [waiting.target for waiting in spool.events] == ["a", "b"]
    assert ledger.requests == 1, "a ledger that is known to be away is not asked for each event"
    ledger.away = False
    next_process = outbox_of(ledger, spool)
    next_process.write(event("c"))
    assert ledger.written() == [("a", True), ("b", True), ("c", False)]
    outbox.retry()
    outbox.write(event("d"))
    assert ledger.written()[3:] == [("d", False)], "the first one has noticed that nothing waits any more"


def test_without_a_spool_an_event_whose_answer_was_lost_is_written_once() -> None:
    ledger = FakeLedger(answers_get_lost=True)
    outbox = outbox_of(ledger)
    outbox.write(event("a"))
    assert outbox.behind
    ledger.answers_get_lost = False
    outbox.write(event("b"))
    outbox.retry()
    assert [name for name, _ in ledger.written()] == ["a", "b"]
    assert not outbox.behind


def test_unreadable_spool_does_not_hold_back_a_revert() -> None:
    class UnreadableSpool(FakeSpool):
        def read(self):
            raise LedgerError("permission denied")

    ledger = FakeLedger()
    spool = UnreadableSpool([event("a")])
    outbox_of(ledger, spool).write(event("b"))
    assert ledger.written() == [("b", False)]
    assert spool.events == [event("a")]


def test_read_only_spool_duplicates_no_revert() -> None:
    ledger = FakeLedger(away=True)
    outbox = outbox_of(ledger, FakeSpool(read_only=True))
    outbox.write(event("a"))
    ledger.away = False
    outbox.retry()
    outbox.write(event("b"))
    assert ledger.written() == [("a", True), ("b", False)]


def test_revert_skips_a_ledger_that_failed_while_it_waited() -> None:
    ledger = FakeLedger()
    spool = FakeSpool()
    outbox = outbox_of(ledger, spool)

    def acquire(**_timeout):
        outbox.ledger_is_away()  # the previous writer's attempt has just failed
        return True

    outbox._ledger_lock = SimpleNamespace(acquire=acquire, release=lambda: None)
    outbox.write(event("a"))
    assert ledger.requests == 0
    assert [waiting.target for waiting in spool.events] == ["a"]


FAILURES = ["ledger away", "ledger back", "answers get lost", "disk full", "disk read-only"]


@given(st.lists(st.sampled_from(["write", "write", "retry", "restart", *FAILURES]), max_size=30))
def test_whatever_fails_each_event_is_written_once_and_in_order(steps: list[str]) -> None:
    ledger = FakeLedger()
    spool = FakeSpool()
    outbox = outbox_of(ledger, spool)
    names = list[str]()
    for step in steps:
        match step:
            case "write":
                names.append(f"{len(names):03}")
                outbox.write(event(names[-1]))
            case "retry":
                outbox.retry()
            case "restart" if not outbox._waiting:  # what is only in memory is lost with the process
                outbox = outbox_of(ledger, spool)
            case "disk full":
                spool.full = not spool.full
            case "disk read-only":
                spool.read_only = not spool.read_only
            case "ledger away" | "ledger back" | "answers get lost":
                ledger.away = step == "ledger away"
                ledger.answers_get_lost = step == "answers get lost"
    ledger.away = ledger.answers_get_lost = spool.full = spool.read_only = False
    outbox.retry()
    outbox.retry()
    assert [name for name, _ in ledger.written()] == names
    assert spool.events == []


def test_nobody_waits_long_for_a_ledger_that_hangs_for_somebody_else() -> None:
    asked = threading.Event()
    released = threading.Event()

    class HangingLedger(FakeLedger):
        def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
            asked.set()
            assert released.wait(60)
            return super().append(*events)

    ledger = HangingLedger()
    spool = FakeSpool()
    outbox = outbox_of(ledger, spool)
    first = threading.Thread(target=outbox.write, args=(event("a"),))
    first.start()
    assert asked.wait(30)
    outbox.write(event("b"))
    assert "b" in [waiting.target for waiting in spool.events], "it returned before the ledger did"
    released.set()
    first.join()
    outbox.retry()
    assert [name for name, _ in ledger.written()] == ["a", "b"]
