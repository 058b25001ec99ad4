"""An opted-in group that has had no fault for ``due_after`` is selected first."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import cast

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.model.entities import Fault, Finding
from simian_army.engine.due_after import FIRST, OPTED_IN, OPTED_OUT, Due, DueAfter, OptInHistory
from simian_army.ledger.ledger import SqlLedger
from tests.engine.fakes import FakeClock
from tests.safety.scenes import NOW, WEB, attempt, node, pod

DAY = timedelta(days=1)
SECOND = timedelta(seconds=1)
API = "shop/Deployment/api"
CANDIDATES = [pod("web-1"), pod("api-1", group=API), node()]


@dataclass
class FakeLedger:
    """A ledger in which only the Deployment web opted in, so long ago."""

    opted_in: timedelta = 20 * DAY
    faults: list[Attempt] = field(default_factory=list)

    def with_key(self, beginning: str, *, after: int) -> Iterable[AuditEvent]:
        data = {"rule": OPTED_IN, "group": WEB}
        key = f"{OPTED_IN}/{WEB}"
        events = [AuditEvent(NOW - self.opted_in, "r", Phase.FOUND, "me", key=key, data=data, seq=1)]
        return [event for event in events if event.key.startswith(beginning) and event.seq > after]

    def attempts(self, since: datetime) -> list[Attempt]:
        return [fault for fault in self.faults if fault.open or fault.at >= since]


def due_groups(ledger: FakeLedger, due_after: timedelta | None = 14 * DAY, **monkeys: timedelta) -> dict[str, str]:
    history = OptInHistory(cast(Ledger, ledger))
    return dict(DueAfter(cast(Ledger, ledger), history, due_after, monkeys).among("pods", CANDIDATES, NOW).groups)


def test_a_group_is_due_after_so_long_without_a_fault() -> None:
    reason = (
        "no fault in the last 14 d (the `due_after` limit), although the group has been opted in since 2026-02-18 "
        "12:00 UTC"
    )
    assert due_groups(FakeLedger(14 * DAY)) == {WEB: reason}
    assert due_groups(FakeLedger(14 * DAY - SECOND)) == {}
    assert due_groups(FakeLedger(), None) == {}, "due_after is not set"


@pytest.mark.parametrize(
    ("fault", "due"),
    [
        (attempt(ago=14 * DAY - SECOND), False),
        (attempt(ago=14 * DAY), True),
        (attempt(ago=15 * DAY, phase=Phase.INJECTED, still=True), False),
        (attempt(ago=DAY, phase=Phase.DENIED), True),
        (attempt("x", API, DAY), True),
        (replace(attempt(ago=DAY), entry="another monkey"), False),
    ],
    ids=["recent", "long ago", "open", "denied", "another group", "another monkey"],
)
def test_an_earlier_fault_puts_it_off(fault: Attempt, *, due: bool) -> None:
    assert (WEB in due_groups(FakeLedger(faults=[fault]))) is due


def test_a_monkey_may_have_its_own_due_after_which_counts_its_own_faults() -> None:
    ledger = FakeLedger(faults=[replace(attempt(ago=DAY), entry="late")])
    assert due_groups(ledger, None, pods=7 * DAY).keys() == {WEB}
    assert due_groups(ledger, None, late=7 * DAY) == {}


def names(proposals: Iterable[Fault | Finding]) -> list[str]:
    return [proposal.target.name for proposal in proposals]


def faults(group: str, *names: str) -> list[Fault | Finding]:
    return [Fault("pod-evict", pod(name, group=group)) for name in names]


def test_groups_that_are_due_come_first_and_in_turn() -> None:
    due = Due({WEB: "", API: ""})
    selected = [
        *faults("other", "o0"),
        *faults(WEB, "w0", "w1", "w2"),
        *faults(API, "a0", "a1"),
        *faults("other", "o1"),
    ]
    in_order = ["w0", "a0", "w1", "a1", "w2", "o0", "o1"]
    assert names(due.first(selected, 1)) == in_order
    assert names(due.first(selected, 0)) == in_order[:5], "if the monkey selected no targets, only those that are due"
    assert names(Due().first(selected, 0)) == names(selected)
    assert (due.want(0), due.want(5), Due().want(0)) == (1, 5, 0)


def test_a_large_group_that_is_due_and_always_denied_does_not_keep_others_waiting() -> None:
    many = [f"web-{number}" for number in range(FIRST + 10)]
    ordered = names(Due({WEB: ""}).first([*faults("other", "o0"), *faults(WEB, *many)], 1))
    assert ordered == [*many[:FIRST], "o0", *many[FIRST:]]


@pytest.fixture
def ledger(tmp_path: Path) -> Iterator[SqlLedger]:
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger:
        yield ledger


def opt_ins(ledger: SqlLedger) -> list[tuple[str, str]]:
    return [(event.data["rule"], event.data["group"]) for event in ledger.query(phase=Phase.FOUND)]


def test_an_opt_in_is_written_once_however_many_processes_see_it_and_anew_after_an_opt_out(ledger: SqlLedger) -> None:
    clock = FakeClock()
    process = OptInHistory(ledger)
    event_factory = EventFactory(clock, "me")
    begun = clock.now()
    for _ in range(2):
        process.remember(CANDIDATES[:1], event_factory, "pods")
        OptInHistory(ledger).remember(CANDIDATES[:1], event_factory, "another monkey")
        clock.advance(3600)
    process.forget({WEB}, event_factory, "another monkey")
    assert opt_ins(ledger) == [(OPTED_IN, WEB)], "only the monkey that saw the opt-in can see the opt-out"
    assert process.all().get(WEB) == OptInHistory(ledger).all().get(WEB) == begun
    process.forget({WEB}, event_factory, "pods")
    assert process.all().get(WEB) is OptInHistory(ledger).all().get(WEB) is None
    process.remember(CANDIDATES[:1], event_factory, "pods")
    assert process.all().get(WEB) == OptInHistory(ledger).all().get(WEB) == clock.now()
    assert opt_ins(ledger) == [(OPTED_IN, WEB), (OPTED_OUT, WEB), (OPTED_IN, WEB)]
