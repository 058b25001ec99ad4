"""Owners are notified before a run and can skip that day, and no unannounced workload is selected instead."""

from collections.abc import Iterator
from datetime import timedelta
from operator import itemgetter
from pathlib import Path
from shlex import split
from typing import Any

import pytest

from simian_army.agent.announcements import announced_runs
from simian_army.cli.why import why
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import OWNER
from simian_army.core.util.errors import LedgerError
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.announcing import PODS, announcing
from tests.stories.shop import OPT_IN, OPT_OUT, Shop, events, monkey, open_shop, revert_all, workload

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

NODES = monkey("nodes", "node-drain", select="{names: [n1]}", announce="15m", hold="5m")


@pytest.fixture
def chat() -> Iterator[Receiver]:
    """Where the notices arrive."""
    with receiver() as web_hook:
        yield web_hook


@pytest.mark.slow
def test_owners_hear_of_a_fault_and_how_to_spare_their_workload_that_day(
    shop: Shop, chat: Receiver, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.label("Deployment", "web", OWNER, "team-web")
    with announcing(shop, chat) as agent:
        at = agent.announce()
        agent.announcer.run_once()
        (notice,) = chat.got
        local = at.astimezone(agent.app.monkeys.zone)
        assert notice["title"] == f"(test) ANNOUNCED: pod-evict on deployment shop/web at {local:%a %Y-%m-%d %H:%M %Z}"
        assert "Owner: team-web" in notice["message"]
        command = f"kubectl --context here annotate deployment web -n shop {SPARE_ON}={local:%Y-%m-%d} --overwrite"
        assert f"to exclude deployment shop/web from faults on the day of the run, use `{command}`" in notice["message"]
        (announced,) = announced_runs(agent.app.context.ledger, shop.clock.now())
        assert (announced.at, announced.workloads[0].spare) == (at, command)
        capsys.readouterr()
        why(["shop/web"], config=shop.config)
        assert f"To exclude deployment shop/web from faults on that day: {command}" in " ".join(
            capsys.readouterr().out.split()
        )

        agent.run(at)
        assert shop.evictions() == 1


@pytest.mark.slow
def test_a_spared_workload_drops_the_run(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat) as agent:
        at = agent.announce()
        command = split(chat.got[0]["message"].split("`")[1])
        key, value = next(word for word in command if word.startswith(SPARE_ON)).split("=")
        shop.annotate("Deployment", "web", key, value)
        reason = agent.run(at)
        assert "The targets announced for this run (deployment shop/web) are no longer eligible" in reason
        assert f"{SPARE_ON}={value} on Deployment web excludes the target from faults" in reason
    assert shop.evictions() == 0


def test_no_other_workload_is_hit_instead(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat) as agent:
        at = agent.announce()
        shop.label("Deployment", "web", OPT_OUT, "true")
        shop.change("Deployment", "search", {"spec": {"template": {"metadata": {"labels": {OPT_IN: "enabled"}}}}})
        assert shop.server.settle(60)
        assert f"{OPT_OUT}=true on Deployment web" in agent.run(at)
        assert shop.evictions() == 0
        shop.clock.passed += 60
        agent.run(agent.announce())
        assert "pod-evict on deployment shop/search" in chat.got[1]["title"], "the next run can be announced there"
    assert shop.evictions() == 1


@pytest.mark.slow
def test_an_announcement_outlives_the_agent_that_made_it(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat) as agent:
        at = agent.announce()
    with announcing(shop, chat) as agent:
        agent.announcer.run_once()
        agent.run(at)
    assert (len(chat.got), shop.evictions()) == (1, 1)


def test_a_run_that_nobody_could_be_told_of_in_time_is_dropped(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat) as agent:
        at = agent.announce(before=timedelta(minutes=13))
        assert (
            "could not be notified in time: "
            "no agent was available to announce the run 15 min in advance" in agent.run(at)
        )
        agent.wait_until(agent.next_run())
        assert "owners were not notified in advance" in agent.run(shop.clock.now())
    assert (chat.got, shop.evictions()) == ([], 0)


@pytest.mark.slow
def test_a_notice_that_does_not_arrive_drops_the_run(shop: Shop, chat: Receiver) -> None:
    chat.answers.append(500)
    with announcing(shop, chat) as agent:
        for subscription in agent.agent.audience.subscriptions:
            subscription.channel.retry_delays = ()
        assert "could not be sent: PlatformError: delivery to urls[0] failed" in agent.run(agent.announce())
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_notice_that_cannot_be_recorded_allows_nothing(
    shop: Shop, chat: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    with announcing(shop, chat) as agent:
        ledger = type(agent.app.context.ledger)
        append = ledger.append

        def append_or_fail(self: Any, *events: AuditEvent) -> Any:
            if events[0].phase is Phase.ANNOUNCED:
                raise LedgerError("the disk is full")
            return append(self, *events)

        monkeypatch.setattr(ledger, "append", append_or_fail)
        with pytest.raises(LedgerError):
            agent.announce()
        assert "owners were not notified" in agent.run(agent.next_run())
        assert shop.evictions() == 0

        with pytest.raises(LedgerError):
            agent.announce()
        monkeypatch.setattr(ledger, "append", append)
        agent.announcer.run_once()
        agent.run(agent.next_run())
    assert (len(chat.got), shop.evictions()) == (2, 1), "what was sent is recorded later, and not sent again"


@pytest.mark.slow
def test_a_workload_of_which_nobody_would_hear_is_not_selected(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat, more="owners: [team-*], ") as agent:
        assert "no entry in `notices` sends `announced` events for targets without an owner" in agent.run(
            agent.announce()
        )
        shop.label("Deployment", "web", OWNER, "team-web")
        shop.clock.passed += 60
        agent.run(agent.announce())
    assert (len(chat.got), shop.evictions()) == (1, 1)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Shop]:
    """Three nodes, each with a pod of web and one of cart, which belong to different teams."""
    workloads = [
        workload("Deployment", name, {OPT_IN: "enabled", OWNER: f"team-{name}"}, replicas=3) for name in ("web", "cart")
    ]
    named = [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}} for name in ("n1", "n2", "n3")]
    shop = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    with open_shop(tmp_path, [*named, shop, *workloads]) as opened:
        yield opened


@pytest.mark.slow
def test_each_owner_of_what_a_fault_harms_hears_how_to_spare_it(nodes: Shop, chat: Receiver) -> None:
    with announcing(nodes, chat, NODES) as agent:
        at = agent.announce("nodes")
        for notice, name in zip(sorted(chat.got, key=itemgetter("message")), ("cart", "web"), strict=True):
            assert "ANNOUNCED: node-drain on node n1 at" in notice["title"]
            assert f"Owner: team-{name}" in notice["message"]
            assert f"for 5 min, which harms deployment shop/{name}" in notice["message"]
            assert f"annotate deployment {name} -n shop" in notice["message"]
        agent.run(at, "nodes")
        assert nodes.cordoned() == ["n1"]
        revert_all(agent.app)


@pytest.mark.slow
def test_a_workload_that_came_to_the_node_later_keeps_it(nodes: Shop, chat: Receiver) -> None:
    with announcing(nodes, chat, NODES) as agent:
        at = agent.announce("nodes")
        nodes.create(workload("Deployment", "search", {OPT_IN: "enabled"}, replicas=3))
        assert "announced: the fault also affects pod shop/search" in agent.run(at, "nodes")
    assert nodes.cordoned() == []


@pytest.mark.slow
def test_an_owner_gets_one_notice_of_all_that_a_run_may_hit(nodes: Shop, chat: Receiver) -> None:
    with announcing(nodes, chat, PODS.replace("pod-evict", "pod-evict, mode: {fixed: 4}")) as agent:
        at = agent.announce()
        assert len(chat.got) == 2, "for two pods of each workload"
        agent.run(at)
    assert nodes.evictions() > 0


@pytest.mark.slow
def test_runs_at_the_same_time_are_announced_for_different_workloads(nodes: Shop, chat: Receiver) -> None:
    names = ("pods", "more", "most")
    with announcing(nodes, chat, *(PODS.replace("name: pods", f"name: {name}") for name in names)) as agent:
        at = agent.announce()
        assert len(chat.got) == 2, "there are two workloads"
        reasons = [agent.run(at, name) for name in names]
        assert "Nothing to announce: no fault was injected into pod shop/" in reasons[2]
        injected = events(agent.app, Phase.INTENDED)
        assert {event.data["group"] for event in injected} == {"shop/Deployment/cart", "shop/Deployment/web"}


@pytest.mark.slow
def test_a_dry_run_announces_too_so_that_it_can_be_tried(shop: Shop, chat: Receiver) -> None:
    with announcing(shop, chat, PODS.replace("announce", "dry_run: true, announce")) as agent:
        assert "the fault would be injected into" in agent.run(agent.announce())
    assert "(test, dry run) ANNOUNCED" in chat.got[0]["title"]
    assert shop.evictions() == 0
