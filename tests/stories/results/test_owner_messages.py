"""Owners hear of a failure, of a retest that leaves it open, and of its end: in chat, by webhook and as Events."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from simian_army.app.context import read_config
from simian_army.app.monitoring import start_monitoring
from simian_army.app.notices import sending_notices
from simian_army.core.events.event import Phase
from simian_army.core.model.owner_retests import RETEST
from simian_army.results.explain.retest_status import retest_advice
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.failures import DELETE_WEB, drain_that_fails_two, run_that_fails, run_that_fails_two, simian
from tests.stories.owners import WEB, Leader, leading
from tests.stories.shop import Shop, events, finish, result, skip_time
from tools.cluster.waiting import BUSY, until

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")]

OWNER = "team_a.b"


@dataclass(frozen=True)
class Recipients:
    owner: Receiver
    operators: Receiver
    tickets: Receiver

    def settings(self, owner: str = OWNER) -> str:
        return (
            "notices:\n"
            f"  - {{use: apprise, owners: [{owner}], with: {{urls: ['{self.owner.url()}']}}}}\n"
            f"  - {{use: apprise, with: {{urls: ['{self.operators.url()}']}}}}\n"
            f"  - {{use: webhook, with: {{url: 'http://127.0.0.1:{self.tickets.port}/tickets'}}}}\n"
            "observe: {listen: ''}\n"
        )


@pytest.fixture
def to(shop: Shop) -> Iterator[Recipients]:
    with receiver() as owner, receiver() as operators, receiver() as tickets:
        recipients = Recipients(owner, operators, tickets)
        shop.label("Namespace", "shop", "simian-army/owner", OWNER)
        shop.configure(DELETE_WEB, more=recipients.settings())
        yield recipients


@contextmanager
def notifying(shop: Shop) -> Iterator[Leader]:
    """All notifications and Events have been delivered when the block ends."""
    with leading(shop) as leader, sending_notices(leader.app.context):
        yield leader


def messages_of(shop: Shop, reason: str) -> dict[str, str]:
    found = [event for event in shop.server.objects("Event") if event["reason"] == reason]
    return {event["involvedObject"]["name"]: event["message"] for event in found}


def test_failure_and_its_fix_share_an_id(shop: Shop, to: Recipients) -> None:
    with notifying(shop) as leader:
        run = run_that_fails(shop, leader.app)
        leader.annotate(f"{run}: the node was full")
        retest = leader.start_retest()
        finish(leader.app)

    opened, closed = to.tickets.got
    same = {"id": f"test/{run}/{WEB}", "fleet": "test", "run": run, "workload": WEB, "owner": OWNER}
    assert opened.items() >= {**same, "event": "judged", "result": "failed"}.items()
    assert closed.items() >= {**same, "event": "fixed", "result": "passed", "cause": opened["cause"]}.items()

    failure, fixed = to.owner.got
    assert f"annotate deployment web --overwrite {RETEST}='{run}: TEXT'`" in failure["message"]
    assert f"Owner: {OWNER}" in failure["message"]
    assert f"FIXED: passed (unmeasured): The failure of shop/web in run {run} is closed." in fixed["title"]
    assert retest in fixed["message"]
    assert [notice["type"] for notice in to.operators.got] == ["failure"]
    assert f"simian analyse {run}" in to.operators.got[0]["message"]
    assert run in messages_of(shop, "ChaosTestFixed")["web"]
    assert "passed (unmeasured)" in messages_of(shop, "ChaosTestFixed")["web"]


def test_retest_that_leaves_the_failure_open_says_why_once(shop: Shop, to: Recipients) -> None:
    with notifying(shop) as leader:
        leader.record_failure("earlier", "web", callers=("cart",))
        leader.record_failure("failed", "web", callers=("cart",))  # in fact, cart does not call web
        leader.annotate("failed: fixed", "cart")
        leader.run_retests()
        step = retest_advice("shop/Deployment/cart", leader.status("cart"))
        leader.start_next()  # a random fault, which nobody asked to close anything
        finish(leader.app)

    (ticket,) = [each for each in to.tickets.got if each["result"] == "still open"]
    assert ticket["id"] == "test/failed/shop/Deployment/cart"
    assert "did not reach the workload" in step.text
    assert f"{step.text} `{step.command}`" in ticket["text"]
    assert step.text in messages_of(shop, "ChaosTestStillOpen")["cart"]
    assert "shop/web" not in str(ticket)
    assert [notice["type"] for notice in to.operators.got] == ["failure", "failure"]


def test_retest_that_fails_again_is_reported_only_as_a_new_failure(shop: Shop, to: Recipients) -> None:
    with notifying(shop) as leader:
        leader.annotate(f"{leader.record_failure('first')}: fixed")
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
        second = leader.start_retest()
        leader.app.fault_holder.tick()
        skip_time(shop, leader.app, 301)
        result(leader.app, second)
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        finish(leader.app)

    assert [(each["run"], each["result"]) for each in to.tickets.got] == [("first", "failed"), (second, "failed")]


def test_write_off_closes_the_ticket_without_an_agent(shop: Shop, to: Recipients) -> None:
    with leading(shop) as leader:
        leader.record_failure("failed", route="GET /gone")
    simian(shop, "analyse", "failed", "--write-off", "GET /gone", "--reason", "a private reason")

    (ticket,) = to.tickets.got
    assert (ticket["id"], ticket["event"], ticket["result"]) == (f"test/failed/{WEB}", "fixed", "written off")
    assert "private" not in str(ticket)


def test_leader_reports_a_write_off_by_another_process(shop: Shop, to: Recipients, monkeypatch) -> None:
    monkeypatch.setattr("simian_army.monitoring.ledger_reader.INTERVAL", 0.05)
    with start_monitoring(read_config(shop.config), lambda _: None) as monitoring, leading(shop) as leader:
        leader.record_failure("failed", route="GET /gone")
        with monitoring.watching(leader.agent, leader.app):
            until("the first read", lambda: not monitoring.metrics.agent_status.ledger_trouble(), BUSY)
            simian(shop, "analyse", "failed", "--write-off", "GET /gone")
            until("the Event", lambda: messages_of(shop, "ChaosTestFixed"), BUSY)

    assert [(each["event"], each["result"]) for each in to.tickets.got] == [("fixed", "written off")]


@contextmanager
def agent_notifying(shop: Shop) -> Iterator[Leader]:
    """Like an agent, try each waiting notification at least once before the block ends."""
    with start_monitoring(read_config(shop.config), lambda _: None) as monitoring, leading(shop) as leader:
        with monitoring.watching(leader.agent, leader.app):
            yield leader


def test_repaired_token_keeps_the_backlog(shop: Shop, to: Recipients) -> None:
    to.tickets.answers = [401] * 100
    with agent_notifying(shop) as leader:
        leader.record_failure("failed")
    to.tickets.answers = []
    to.tickets.got.clear()
    shop.config.write_text(shop.config.read_text().replace("/tickets'", "/tickets', bearer: repaired"))
    with agent_notifying(shop):
        pass

    assert [each["run"] for each in to.tickets.got] == ["failed"]
    assert len(to.operators.got) == 1


def test_each_url_has_its_own_backlog(shop: Shop, to: Recipients) -> None:
    urls = f"['{to.owner.url()}', '{to.operators.url()}']"
    shop.configure(DELETE_WEB, more=f"notices: [{{use: apprise, with: {{urls: {urls}}}}}]\nobserve: {{listen: ''}}")
    to.owner.answers = [503] * 100
    with agent_notifying(shop) as leader:
        leader.record_failure("first")
        leader.record_failure("second")

    assert len(to.operators.got) == 2


def test_agent_does_not_repeat_what_a_command_has_sent(shop: Shop, to: Recipients) -> None:
    with agent_notifying(shop) as leader:
        leader.record_failure("failed", route="GET /gone")
    simian(shop, "analyse", "failed", "--write-off", "GET /gone")
    assert [each["event"] for each in to.tickets.got] == ["judged", "fixed"]

    with agent_notifying(shop):
        pass
    assert len(to.tickets.got) == 2


@pytest.mark.parametrize("fail_two", [run_that_fails_two, drain_that_fails_two])
def test_each_failed_workload_gets_its_own_ticket(shop: Shop, to: Recipients, fail_two) -> None:
    run = fail_two(shop)
    shop.config.write_text(shop.config.read_text() + to.settings())
    with start_monitoring(read_config(shop.config), lambda _: None) as monitoring, shop.app() as app:
        for judged in events(app, Phase.JUDGED):
            monitoring.notifications.handle(judged)

    tickets = {each["id"]: each["text"] for each in to.tickets.got}
    assert tickets.keys() == {f"test/{run}/shop/Deployment/{name}" for name in ("one", "two")}
    assert "annotate deployment one" in tickets[f"test/{run}/shop/Deployment/one"]
    assert "shop/two" not in tickets[f"test/{run}/shop/Deployment/one"]
