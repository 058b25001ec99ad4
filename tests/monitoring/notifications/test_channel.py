"""Notifications are sent in the background, retried after failures and counted, without delaying the agent."""

import threading
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import pytest
import structlog

from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.log import secret_masker
from simian_army.monitoring.notifications.channel import MAX_WAITING, Channel
from tools.cluster.waiting import BUSY, until

CLOCK = SystemClock()


@dataclass
class FakeNotifier:
    """Fails with these errors first, and does not return before ``answers`` is set."""

    errors: list[BaseException] = field(default_factory=list)
    answers: threading.Event = field(default_factory=threading.Event)
    sent: list[str] = field(default_factory=list)

    def send(self, notice: Notice) -> None:
        self.sent.append(notice.title)
        self.answers.wait(60)
        if self.errors:
            raise self.errors.pop(0)


@dataclass
class CountedChannel:
    """A channel, its notifier, and how many notices were sent, retried, dropped or failed."""

    notifier: FakeNotifier
    timeout: float = 60.0
    retry_delays: tuple[float, ...] = (0.05, 0.1)
    counts: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        mask = secret_masker("hunter2hunter2")
        count: Callable[[str], None] = lambda result: self.counts.update([result])  # noqa: E731
        self.channel = Channel("test", self.notifier, CLOCK, count, mask, self.timeout, self.retry_delays)
        self.channel.start()

    def put(self, *numbers: int) -> None:
        for number in numbers:
            self.channel.put(Notice(f"notice {number}", "body", "error", {}))

    def wait(self, result: str, count: int = 1) -> None:
        until(f"{count} to be {result}", lambda: self.counts[result] == count, 60)

    def close(self, timeout: float) -> float:
        """Close the channel, and return how many seconds that took."""
        began = CLOCK.monotonic()
        self.channel.close(timeout)
        return CLOCK.monotonic() - began


@pytest.fixture
def notifier() -> Iterator[FakeNotifier]:
    """A notifier that answers at once until a test clears ``answers``."""
    notifier = FakeNotifier()
    notifier.answers.set()
    yield notifier
    notifier.answers.set()


def test_a_notice_is_sent_again_until_it_is_accepted_or_given_up(notifier: FakeNotifier) -> None:
    no_luck = RuntimeError("no luck with hunter2hunter2")
    notifier.errors = [RuntimeError(), SystemExit(3), no_luck, RuntimeError()]
    channel = CountedChannel(notifier)
    with structlog.testing.capture_logs() as logs:
        channel.put(1, 2)
        channel.wait("sent")
    assert notifier.sent == ["notice 1"] * 3 + ["notice 2"] * 2
    assert channel.counts == {"retried": 3, "failed": 1, "sent": 1}
    assert [(log["event"], log["title"], log["why"]) for log in logs] == [
        ("notice not sent", "notice 1", "RuntimeError: no luck with ***")
    ]
    channel.put(3, 4)
    channel.close(30.0)
    assert channel.counts["sent"] == 3, "a close sends what waits"


def test_while_a_notifier_hangs_the_first_notices_wait_and_the_others_are_dropped(notifier: FakeNotifier) -> None:
    notifier.answers.clear()
    channel = CountedChannel(notifier)
    channel.put(0)
    until("the first to be under way", lambda: notifier.sent, 30)
    channel.put(*range(1, MAX_WAITING + 6))
    assert channel.counts == {"dropped": 5}
    notifier.answers.set()
    channel.wait("sent", MAX_WAITING + 1)
    assert notifier.sent == [f"notice {number}" for number in range(MAX_WAITING + 1)]
    channel.close(BUSY)


def test_a_call_that_hangs_is_given_up_and_no_other_is_made_meanwhile(notifier: FakeNotifier) -> None:
    notifier.answers.clear()
    channel = CountedChannel(notifier, timeout=0.2)
    channel.put(1, 2)
    channel.wait("failed", 2)
    assert notifier.sent == ["notice 1"]
    notifier.answers.set()
    channel.put(3)
    channel.wait("sent")
    channel.close(BUSY)


def test_a_close_waits_for_neither_a_notifier_that_hangs_nor_the_next_try(notifier: FakeNotifier) -> None:
    notifier.errors = [RuntimeError()] * 9
    failing = CountedChannel(notifier, retry_delays=(600.0,))
    failing.put(1)
    until("the first try", lambda: notifier.sent, 30)
    assert failing.close(300.0) < 100
    assert failing.counts == {"failed": 1}
    notifier.answers.clear()
    hanging = CountedChannel(notifier)
    hanging.put(1, 2)
    assert hanging.close(0.3) < 1 + BUSY
    assert hanging.counts["failed"] >= 1


def test_announcement_is_dropped_once_its_run_has_started(notifier: FakeNotifier) -> None:
    counted = CountedChannel(notifier, retry_delays=(600.0,))
    errors = list[str]()
    counted.channel.put(Notice("too late", "body", "info", {}), errors.append, within=0)
    counted.wait("failed")
    counted.close(BUSY)
    assert notifier.sent == []
    assert all(errors)


def test_by_default_all_tries_end_within_a_minute_and_a_half(notifier: FakeNotifier) -> None:
    channel = Channel("test", notifier, CLOCK, lambda _: None, str)
    assert sum(channel.retry_delays) + (1 + len(channel.retry_delays)) * channel.timeout <= 90
