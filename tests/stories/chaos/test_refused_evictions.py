"""Some operators refuse an eviction in a webhook, and then restart the pod themselves."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.results.explain.outcome_explanations import explain_outcome
from tests.stories.shop import (
    OPT_IN,
    denials,
    events,
    monkey,
    open_shop,
    result,
    run_monkey,
    skip_time,
    workload,
)

pytestmark = pytest.mark.slow

REFUSAL = 'admission webhook "evictions.example.com" denied the request: the operator restarts this pod'
EVICT = monkey("pods", "pod-evict", select="{labels: app=broker}")
NO_LIMITS = "cooldown: 0s, max_percent: 100, concurrent: 9, per_group: 9, per_hour: 9, per_day: 9"


@pytest.fixture
def shop(tmp_path):
    """Each of three nodes runs one pod of the StatefulSet broker, and one of the Deployment web."""
    objects = [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}} for name in "abc"]
    objects.append({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    objects.append(workload("StatefulSet", "broker", {OPT_IN: "enabled"}, replicas=3))
    objects.append(workload("Deployment", "web", {OPT_IN: "enabled"}, replicas=3))
    with open_shop(tmp_path, objects) as shop:
        yield shop


def notes(app, run):
    result(app, run)
    return " ".join(explain_outcome(events(app, Phase.JUDGED, run=run)[0]).notes)


@pytest.mark.parametrize("status", [403, 429, 500], ids=["Aerospike", "KubeVirt", "Strimzi"])
def test_refusal_counts_but_blocks_nothing(shop, status):
    shop.configure(EVICT, budget="cooldown: 1h")
    with shop.app() as app, shop.refusing("/eviction", code=status, message=REFUSAL):
        run = run_monkey(app, "pods").run.id
        assert "may still restart" in notes(app, run)
        assert OutcomeData.from_json(result(app, run)).outcome == "inconclusive"
        assert denials(run_monkey(app, "pods", 2)).keys() == {"budget"}
        assert len(events(app, Phase.INTENDED)) == 1


def test_policys_refusal_counts_for_nothing(shop):
    refusal = "ValidatingAdmissionPolicy 'stay' with binding 'stay' denied request: no"
    shop.configure(EVICT, budget="cooldown: 1h")
    with shop.app() as app:
        with shop.refusing("/eviction", code=422, message=refusal):
            assert not run_monkey(app, "pods").taken
        assert run_monkey(app, "pods", 2).taken


def test_drain_names_the_refused_pods_and_evicts_the_others(shop):
    shop.configure(monkey("nodes", "node-drain", select="{names: [a]}", hold="1h"), budget=NO_LIMITS)
    (broker,) = [pod for pod in shop.pods("broker") if shop.get("Pod", pod)["spec"]["nodeName"] == "a"]
    with shop.app() as app, shop.refusing("/broker-", "/eviction", message=REFUSAL):
        run = run_monkey(app, "nodes").run.id
        assert (shop.cordoned(), shop.evictions()) == (["a"], 1)
        skip_time(shop, app, 3600)
        assert f"shop/{broker}" in notes(app, run)


def test_run_tries_no_other_pod_of_the_workload(shop):
    shop.configure(monkey("pods", "pod-evict, mode: all"), budget=NO_LIMITS)
    with shop.app() as app, shop.refusing("/broker-", "/eviction", message=REFUSAL):
        fired = run_monkey(app, "pods")
    tried = [checked.fault.target.group for checked in fired.checked_faults]
    assert tried.count("shop/StatefulSet/broker") == 1
    assert shop.evictions(), "web is still evicted"
