"""Operators see the whole explanation of a failure. Each tenant learns only about its own workloads."""

import json
import re

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.model.targets import OWNER
from simian_army.monitoring.notifications.channel import Subscription
from simian_army.results.explain import outcomes
from simian_army.results.explain.outcomes import later_harm_event
from tests.stories.game_day_objects import EVICT
from tests.stories.namespace_summaries import SUMMARIES, entry, publish
from tests.stories.shop import OPT_IN, events, monkey, open_shop, result, run_monkey, workload
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow

CAUSES = {
    "shop": FailureCause("shop/Deployment/web", CauseCode.MISSING_IMAGE, "The image storefront:7 was not found."),
    "bank": FailureCause("bank/Deployment/vault", CauseCode.MISSING_CONFIG, "The Secret combination is missing."),
}
PRIVATE = {"shop": "shop|web|storefront|missing-image", "bank": "bank|vault|combination|missing-config"}
TENANTS = [("shop", "web", "bank"), ("bank", "vault", "shop")]
DRAIN = monkey("nodes", "node-drain", select="{names: [n1]}", hold="1h")


@pytest.fixture
def shop(tmp_path):
    """Two tenants, each with one pod on each of three nodes."""
    objects = [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}} for name in ("n1", "n2", "n3")]
    for namespace, name, _ in TENANTS:
        metadata = {"name": namespace, "labels": {OWNER: f"team-{namespace}"}}
        deployment = workload("Deployment", name, {OPT_IN: "enabled"}, replicas=3)
        deployment["metadata"]["namespace"] = namespace
        objects += [{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}, deployment]
    with open_shop(tmp_path, objects) as shop:
        yield shop


@pytest.fixture
def failures_with_causes(shop, monkeypatch):
    """No new pod becomes ready, and every outcome has a cause for each tenant."""
    monkeypatch.setattr(outcomes, "find_causes", lambda *_: tuple(CAUSES.values()))
    shop.server.manager.startup = 3600.0


def notice(event, *owners):
    return Subscription(None, frozenset(Phase), owners).notice_for(event, "test")


def warnings(shop, namespace):
    return [event for event in shop.server.objects("Event", namespace) if event["reason"] == "ChaosTestFailed"]


@pytest.mark.usefixtures("failures_with_causes")
def test_drain_of_two_tenants(shop):
    shop.configure(DRAIN, safety="recovery_limit: 1s", more=SUMMARIES)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        app.fault_holder.end(run, "shop/web and bank/vault are down")
        result(app, run)
        (judged,) = events(app, Phase.JUDGED)
        until("both Events", lambda: warnings(shop, "shop") and warnings(shop, "bank"), BUSY)
        context = app.context
        context.ledger.append(later_harm_event(context.ledger, context.event_factory, run, judged.target, "bank, shop"))
        history = [event for event in events(app) if event.target]
    publish(shop)

    for namespace, name, other in TENANTS:
        cause = CAUSES[namespace]
        (warning,) = warnings(shop, namespace)
        assert (warning["type"], warning["involvedObject"]["name"]) == ("Warning", name)
        assert warning["involvedObject"]["uid"] == shop.get("Deployment", name)["metadata"]["uid"]
        assert cause.text in warning["message"]
        assert cause.text in notice(judged, f"team-{namespace}").body
        assert cause.text in notice(judged).body

        summaries = json.dumps(shop.server.objects("ConfigMap", namespace))
        assert entry(shop, name, namespace).faults[0].cause == cause.code
        assert cause.text not in summaries

        notices = [notice(event, f"team-{namespace}") for event in history]
        messages = [event["message"] for event in shop.server.objects("Event", namespace)]
        assert re.findall(f".{{0,60}}(?:{PRIVATE[other]}).{{0,60}}", str([notices, messages, summaries])) == []


@pytest.mark.usefixtures("failures_with_causes")
def test_game_day_object_gets_only_the_code_of_its_own_cause(team):
    """An object may not drain a node, so its outcome can only have another tenant's cause if a caller failed."""
    team.release(safety="recovery_limit: 1s")
    with team.agent():
        team.apply(EVICT)
        status = team.wait()
    assert (status["result"], status["steps"][0]["causes"]) == ("failed", ["missing-image"])
    assert not re.search(f"storefront|{PRIVATE['bank']}", str(status))
