"""A lease expires on time, despite clock jumps and backend failures."""

import threading
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.agent.leader.lease import RenewedLease
from simian_army.core.util.errors import NotLeader, PlatformError
from tests.engine.fakes import FakeClock


@dataclass
class StillClock(FakeClock):
    """Time passes only when told, so the thread that renews never gets to it."""

    def wait(self, event: threading.Event, seconds: float) -> bool:
        return event.wait() if threading.current_thread().name == "lease" else super().wait(event, seconds)


@dataclass
class FakeStore:
    """Says what it is told; an answer takes ``slow`` seconds."""

    clock: FakeClock
    answer: bool | None = True
    whole: bool = True
    slow: float = 0.0
    others: bool | None = False
    calls: list[str] = field(default_factory=list)
    place = "the store"

    def acquire(self) -> bool:
        return self._said("acquire")

    def renew(self) -> bool:
        return self._said("renew")

    def is_valid(self) -> bool:
        return self.whole

    def release(self) -> None:
        self._said("release")

    def holder(self) -> dict[str, Any]:
        return {"actor": "somebody"}

    def is_taken(self) -> bool | None:
        return self.others

    def _said(self, call: str) -> bool:
        self.calls.append(call)
        self.clock.advance(self.slow)
        if self.answer is None:
            raise PlatformError("no answer")
        return self.answer


def made() -> tuple[RenewedLease, FakeStore, StillClock]:
    clock = StillClock()
    store = FakeStore(clock)
    return RenewedLease(store, clock, 15.0, 2.0), store, clock


def test_it_counts_from_before_the_asking() -> None:
    lease, store, clock = made()
    store.slow = 1.0
    assert lease.try_acquire()
    assert lease.seconds_left() == 14.0
    clock.advance(3)
    lease.renew()
    assert lease.seconds_left() == 14.0
    lease.release()


@pytest.mark.parametrize("answers", [None, False])
def test_a_renewal_without_an_answer_lets_it_run_out_and_a_no_ends_it(answers: bool | None) -> None:
    lease, store, clock = made()
    lease.acquire()
    store.answer = answers
    clock.advance(5)
    lease.renew()
    assert lease.seconds_left() == (10.0 if answers is None else 0.0)
    assert lease.error == ("no answer" if answers is None else "")
    clock.advance(10)
    assert lease.seconds_left() == 0.0
    lease.release()


def test_one_that_ran_out_is_not_revived_by_a_late_answer_but_taken_anew() -> None:
    lease, store, clock = made()
    lease.acquire()
    clock.advance(14)
    store.slow = 2.0
    lease.renew()
    assert lease.seconds_left() == 0.0
    assert store.calls == ["acquire", "renew", "release"]
    store.slow = 0.0
    assert lease.try_acquire()
    assert lease.seconds_left() == 15.0
    lease.release()


def test_a_machine_that_slept_and_a_wall_clock_set_forward_lose_it_and_one_set_back_gains_nothing() -> None:
    lease, _, clock = made()
    lease.acquire()
    clock.wall += timedelta(hours=1)  # asleep: the monotonic clock stood still
    assert lease.seconds_left() == 0.0
    clock.wall -= timedelta(hours=2)
    assert lease.seconds_left() == 15.0
    clock.ticks += 15
    assert lease.seconds_left() == 0.0
    lease.release()


def test_a_lease_that_is_lost_or_given_back_counts_no_more_before_others_are_told() -> None:
    lease, store, _ = made()
    lease.acquire()
    store.whole = False
    assert lease.seconds_left() == 0.0
    assert store.calls == ["acquire"], "what is plainly not ours is lost without a question"
    store.whole = True
    assert lease.try_acquire()
    told: list[float] = []
    store.release = lambda: told.append(lease.seconds_left())  # type: ignore[method-assign]
    lease.release()
    assert told[-1] == 0.0


def test_who_takes_it_by_hand_waits_for_one_that_is_gone_and_not_for_one_that_lives() -> None:
    lease, store, clock = made()
    store.answer = False
    store.others = True
    with pytest.raises(NotLeader, match="somebody holds the store"):
        lease.acquire()
    assert store.calls == ["acquire"]
    store.others = None
    begun = clock.ticks
    with pytest.raises(NotLeader):
        lease.acquire()
    assert 15 < clock.ticks - begun < 25
    store.answer = None
    with pytest.raises(NotLeader, match="cannot become the leader: no answer"):
        lease.acquire()
    lease.release()


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from([True, False, None]), st.floats(0, 8), st.floats(0, 8)), max_size=12))
def test_it_never_says_more_than_the_last_good_answer_allows(steps: list[tuple[bool | None, float, float]]) -> None:
    lease, store, clock = made()
    lease.acquire()
    allowed = clock.ticks + 15.0
    for answer, slow, pause in steps:
        clock.advance(pause)
        store.answer = answer
        store.slow = slow
        asked = clock.ticks
        ran_out = lease.seconds_left() == 0.0
        lease.renew()
        if answer is False or ran_out:
            allowed = 0.0
        elif answer:
            allowed = asked + 15.0
        assert lease.seconds_left() <= max(0.0, allowed - clock.ticks) + 1e-6
    store.answer = True
    lease.release()
