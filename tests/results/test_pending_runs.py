"""One description says what an approver would approve."""

from datetime import UTC, datetime, timedelta

from simian_army.core.events.approvals import PendingApproval, to_event_data
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.clock import SystemClock
from simian_army.monitoring.notifications.message import notice_of
from simian_army.results.runs.pending_runs import PendingRun

NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)
RUN = Run("run-1", "simian inject", NOON, "", reason="ticket 99", waiver=Waiver(("hours",), "ada", "release night"))


def pending(kind, params, name="web"):
    target = Target("kubernetes", "deployment", name, name, "shop", f"shop/Deployment/{name}", None, {})
    return PendingApproval(RUN, Fault(kind, target, params, hold=timedelta(minutes=7)), NOON, requester="ada")


def notification(waiting):
    factory = EventFactory(SystemClock(), "agent")
    return notice_of(factory.create(Phase.PENDING, RUN, waiting.fault.target, to_event_data(waiting)), "test").body


def test_description_has_every_fact_once():
    run = PendingRun([pending("scale-down", {"to": 3}, name) for name in ("web", "cart")])
    assert list(run.rows()) == [
        ("requester", "ada"),
        ("reason", "ticket 99"),
        ("fault", "scale-down on deployment shop/web, deployment shop/cart"),
        ("parameters", "to=3"),
        ("hold", "7 min"),
        ("waiver", "ada waived hours: release night"),
    ]
    assert "revert run-1" in run.next[-1].command


def test_notification_has_the_same_facts():
    waiting = pending("scale-down", {"to": 3})
    body = notification(waiting)
    for _, text in PendingRun([waiting]).rows():
        assert text in body
    assert "revert run-1" in body


def test_only_notifications_omit_an_administrators_value():
    waiting = pending("pod-failure", {"image": "private-image"})
    assert "private-image" in dict(PendingRun([waiting]).rows())["parameters"]
    assert "private-image" not in notification(waiting)


def test_hidden_and_undeclared_values_stay_hidden():
    for kind in ("secret-fault", "uninstalled"):
        rows = dict(PendingRun([pending(kind, {"key": "password", "value": "dummy-secret"})]).rows())
        assert "value=(hidden)" in rows["parameters"]
