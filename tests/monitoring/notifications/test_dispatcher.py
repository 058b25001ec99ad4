"""An agent delivers its notifications from the ledger, through outages, restarts and takeovers."""

import sqlite3
from collections import Counter
from contextlib import closing

import pytest

from simian_army.core.events.event import NO_RUN, AuditEvent, EventFactory, Phase
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.notifications.channel import Channel, Notifications, Subscription
from simian_army.monitoring.notifications.delivery import Rejected
from simian_army.monitoring.notifications.dispatcher import Dispatcher
from simian_army.monitoring.notifications.positions import Positions
from simian_army.testing import FakeClock
from tools.cluster.waiting import BUSY

DEFAULT_EVENTS = frozenset({Phase.JUDGED, Phase.STUCK, Phase.HALTED, Phase.PENDING})


class Clock(FakeClock):
    """Waits for other threads in real time, without advancing."""

    def wait(self, event, seconds):
        return event.wait(seconds)


class Chat:
    """A notifier that raises ``error`` while that is set."""

    def __init__(self, clock):
        self.clock = clock
        self.error = None
        self.attempts = []
        self.runs = []

    def send(self, notice):
        self.attempts.append(self.clock.monotonic())
        if self.error:
            raise self.error
        self.runs.append(notice.facts["run"] or notice.facts["phase"])


class Fleet:
    def __init__(self, ledger):
        self.ledger = ledger
        self.clock = Clock()
        self.events = EventFactory(self.clock, "agent@host")
        self.chat = Chat(self.clock)
        self.counts = Counter()
        self.leader = None

    def start_agent(self, on=DEFAULT_EVENTS, *, leads=True, **notifiers):
        self.clock.advance(1)
        subscriptions = []
        for name, notifier in (notifiers or {"chat": self.chat}).items():
            channel = Channel(name, notifier, self.clock, lambda result: self.counts.update([result]), str, BUSY)
            subscriptions.append(Subscription(channel, on, recipient=name))
        positions = Positions(self.ledger, self.events)
        agent = Dispatcher(
            Notifications("shop", subscriptions), positions, lambda: self.leader is agent, self.clock.now()
        )
        if leads:
            self.leader = agent
        self.work(agent)
        return agent

    def work(self, agent=None, seconds=1):
        agent = agent or self.leader
        for _ in range(seconds):
            self.clock.advance(1)
            agent.run_once()
            agent.wait(BUSY)

    def event(self, phase, run="", **data) -> AuditEvent:
        event = self.events.create(phase, replace(NO_RUN, id=run), **data)
        return replace(event, target="pod" if run else "")

    def record(self, phase, run="", **data):
        return self.ledger.append(self.event(phase, run, **data))[0]

    def fail(self, *runs):
        for run in runs:
            self.record(Phase.JUDGED, run, outcome="bad", group="shop/Deployment/web")

    def start_outage(self):
        self.chat.error = PlatformError("503")

    def end_outage(self):
        self.chat.error = None
        self.work(seconds=20)


def refuse(*_):
    raise LedgerError("the disk is full")


@pytest.fixture
def fleet(tmp_path):
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger:
        yield Fleet(ledger)


def test_outage_delays_notifications_in_order(fleet):
    agent = fleet.start_agent()
    fleet.start_outage()
    fleet.fail("first", "second")
    fleet.work(seconds=90)
    assert agent.delay() == 90

    fleet.end_outage()
    attempts = fleet.chat.attempts
    assert fleet.chat.runs == ["first", "second"]
    assert max(later - earlier for earlier, later in zip(attempts, attempts[1:], strict=False)) <= 20
    assert agent.delay() == 0
    assert fleet.counts["failed"] == 0


def test_next_leader_continues_where_a_killed_one_stopped(fleet):
    fleet.start_agent()
    standby = fleet.start_agent(leads=False)
    fleet.fail("delivered")
    fleet.work(standby)
    assert fleet.chat.runs == []
    fleet.work()
    fleet.fail("left behind")
    fleet.work(standby, seconds=5)

    fleet.leader = standby
    fleet.work()
    assert fleet.chat.runs == ["delivered", "left behind"]


def test_stopping_leader_sends_its_last_events(fleet):
    agent = fleet.start_agent()
    fleet.fail("last")
    fleet.leader = None
    agent.close(BUSY)
    assert fleet.chat.runs == ["last"]

    fleet.start_agent()
    assert fleet.chat.runs == ["last"]


def test_new_recipient_gets_no_history(fleet):
    fleet.start_agent()
    fleet.start_outage()
    fleet.fail("earlier")
    pager = Chat(fleet.clock)
    fleet.start_agent(chat=fleet.chat, pager=pager)
    fleet.fail("later")
    fleet.end_outage()

    assert pager.runs == ["later"]
    assert fleet.chat.runs == ["earlier", "later"]


def test_recipient_that_is_configured_again_is_new(fleet):
    fleet.start_agent()
    fleet.start_agent(pager=Chat(fleet.clock))
    fleet.fail("meanwhile")
    fleet.start_agent()
    assert fleet.chat.runs == []


def test_added_event_type_is_not_sent_for_the_past(fleet):
    agent = fleet.start_agent()
    fleet.record(Phase.SKIPPED, "earlier")
    agent.close(BUSY)
    fleet.start_agent(on={Phase.SKIPPED})
    assert fleet.chat.runs == []


def test_broken_recipient_delays_no_other(fleet):
    pager = Chat(fleet.clock)
    fleet.start_agent(chat=fleet.chat, pager=pager)
    fleet.start_outage()
    fleet.fail("first", "second")
    fleet.work()
    assert pager.runs == ["first", "second"]


def test_rejected_notification_is_abandoned(fleet):
    fleet.start_agent()
    fleet.chat.error = Rejected("400")
    fleet.fail("rejected")
    fleet.work()
    fleet.fail("next")
    fleet.end_outage()

    assert fleet.chat.runs == ["next"]
    assert fleet.counts == {"failed": 1, "sent": 1}


def test_notification_is_abandoned_after_a_day(fleet):
    fleet.start_agent()
    fleet.start_outage()
    fleet.fail("old")
    fleet.clock.advance(3600)
    fleet.fail("recent")
    fleet.work()
    fleet.clock.advance(23 * 3600)
    fleet.end_outage()

    assert fleet.chat.runs == ["recent"]
    assert fleet.counts["failed"] == 1


NAMESPACE_HALT = {"name": "an annotation", "source": "annotation", "scope": "shop"}


@pytest.mark.parametrize(
    ("start", "end", "is_sent"),
    [
        ((Phase.HALTED, "", {}), (Phase.RESUMED, "", {}), False),
        ((Phase.HALTED, "", NAMESPACE_HALT), (Phase.RESUMED, "", NAMESPACE_HALT), False),
        ((Phase.HALTED, "", {}), (Phase.RESUMED, "", NAMESPACE_HALT), True),
        ((Phase.STUCK, "run", {}), (Phase.REVERTED, "run", {}), False),
        ((Phase.STUCK, "run", {}), (Phase.REVERTED, "other", {}), True),
        ((Phase.PENDING, "run", {"until": "2999-01-01T00:00:00Z"}), (Phase.DENIED, "run", {}), False),
        ((Phase.PENDING, "run", {"until": "2999-01-01T00:00:00Z"}), (Phase.DENIED, "other", {}), True),
        ((Phase.PENDING, "run", {"until": "2000-01-01T00:00:00Z"}), (Phase.DENIED, "other", {}), False),
    ],
)
def test_late_notification_is_dropped_if_its_state_has_ended(fleet, start, end, is_sent):
    fleet.start_agent()
    fleet.start_outage()
    fleet.fail("failure")
    fleet.work()
    for phase, run, data in (start, end):
        fleet.record(phase, run, **data)
    fleet.end_outage()

    assert len(fleet.chat.runs) == 1 + is_sent


def test_short_halt_is_reported_if_nothing_is_late(fleet):
    fleet.start_agent()
    fleet.work()
    fleet.record(Phase.HALTED)
    fleet.record(Phase.RESUMED)
    fleet.work()
    assert fleet.chat.runs == ["halted"]


@pytest.mark.parametrize("error", [None, Rejected("400")])
def test_spooled_event_is_sent_again_only_if_that_failed(fleet, error):
    agent = fleet.start_agent()
    stuck = fleet.event(Phase.STUCK, "run", key="spooled")
    fleet.chat.error = error
    agent.notifications.start()
    agent.handle(stuck)
    agent.notifications.close(BUSY)
    assert len(fleet.chat.attempts) == 1

    fleet.ledger.append(stuck)
    fleet.end_outage()
    assert fleet.chat.runs == ["run"]


def test_full_ledger_does_not_stop_the_delivery(fleet, monkeypatch):
    fleet.start_agent()
    fleet.fail("first", "second")
    monkeypatch.setattr(SqlLedger, "append", refuse)
    fleet.work(seconds=5)
    assert fleet.chat.runs == ["first", "second"]


def test_halt_is_delivered_after_the_ledger_lost_rows(fleet, tmp_path):
    fleet.start_agent()
    fleet.fail("first", "second")
    fleet.work(seconds=2)
    with closing(sqlite3.connect(tmp_path / "simian.db")) as connection:
        connection.executescript("DROP TRIGGER events_no_delete; DELETE FROM events WHERE seq > 1")
    fleet.record(Phase.HALTED)
    fleet.work()
    assert fleet.chat.runs[-1] == "halted"


def test_positions_name_no_target_and_stop_growing(fleet):
    agent = fleet.start_agent()
    fleet.fail("failure")
    fleet.work(seconds=5)
    agent.close(BUSY)
    fleet.start_agent().close(BUSY)

    rows = fleet.ledger.query(phase=Phase.NOTIFIED)
    assert [(row.run, row.target) for row in rows] == [("", "")] * 2
    assert fleet.ledger.verify() == []
