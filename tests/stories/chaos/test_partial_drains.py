"""With ``partial: true``, a drain or zone outage evicts the pods that the guards allow, and leaves the others."""

import json

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.targets import HALT
from simian_army.results.explain.workload_notes import workload_notes
from tests.stories.failures import simian
from tests.stories.shop import (
    OPT_IN,
    OPT_OUT,
    denials,
    disruption_budget,
    events,
    monkey,
    open_shop,
    result,
    run_monkey,
    skip_time,
    workload,
)
from tools.cluster.waiting import until

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
WEB = "shop/Deployment/web"
IN = {OPT_IN: "enabled"}
FAULTS = ("node-drain", "zone-outage")


def node(name):
    metadata = {"name": name, "labels": {ZONE: name[0], HOST: name}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {"allocatable": {"cpu": "4"}}}


def deployment(name, labels, replicas=1, namespace="shop", **pod_spec):
    created = workload("Deployment", name, labels, replicas=replicas)
    created["metadata"]["namespace"] = namespace
    created["spec"]["template"]["spec"] |= pod_spec
    return created


@pytest.fixture
def shop(tmp_path):
    """Three zones of two nodes. Zone a has two of web's four pods, and a1 also runs dns, which has not opted in."""
    namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in ("shop", "infra")]
    nodes = map(node, ("a1", "a2", "b1", "b2", "c1", "c2"))
    with open_shop(tmp_path, [*nodes, *namespaces, deployment("web", IN, 4)]) as shop:
        shop.create(deployment("dns", {}, 3, "infra", nodeSelector={HOST: "a1"}))
        configure(shop)
        yield shop


def configure(shop, fault="zone-outage", partial="true"):
    shop.configure(monkey("nodes", f"{fault}, params: {{partial: {partial}}}", hold="20s"), budget="cooldown: 0s")


def drain(shop, app, hour=0):
    outcome = run_monkey(app, "nodes", hour, only=shop.get("Node", "a1")["metadata"]["uid"])
    assert shop.server.settle(60)
    return outcome


def evicted(shop):
    return sorted(line.split("/")[-2].partition("-")[0] for line in shop.writes() if "/eviction" in line)


def hold_to_the_end(shop, app, run):
    skip_time(shop, app, 21)
    result(app, run.id)
    return OutcomeData.of(events(app, Phase.JUDGED)[0])


def wait_for_revert(shop, app):
    until("the revert", lambda: app.fault_holder.tick() or not shop.cordoned(), 15)
    return events(app, Phase.REVERTED)[0].data["why"]


def test_zone_is_tested_although_a_pod_stays(shop):
    with shop.app() as app:
        run = drain(shop, app).run
        assert shop.cordoned() == ["a1", "a2"]
        assert not app.fault_holder.objection(app.fault_holder.active.held()[0])
        outcome = hold_to_the_end(shop, app, run)

    assert evicted(shop) == ["web", "web"]  # 50%, which is one zone's even share
    assert [name for name, own in outcome.results.items() if own.result == "passed"] == [WEB]
    assert any("infra/Deployment/dns" in note for note in workload_notes([outcome]))
    assert not shop.cordoned()


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_full_drain_is_denied_and_names_the_setting(shop, fault):
    configure(shop, fault, partial="false")
    with shop.app() as app:
        assert "partial: true" in denials(drain(shop, app))["blast-radius"]
    assert not shop.writes()


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_why_names_what_stays(shop, fault):
    configure(shop, fault)
    shop.create(deployment("redis", IN, nodeSelector={HOST: "a1"}))
    answer = json.loads(simian(shop, "why", "node/a1", "--json").stdout)

    assert answer["allowed"]
    cordon, dns, redis = answer["warnings"]
    assert "every workload" in cordon
    assert "infra/Deployment/dns, 3 pods (blast-radius" in dns
    assert "spare_lone" in redis


@pytest.mark.slow
@pytest.mark.parametrize("guard", ["partial", "blast-radius", "myself", "halt"])
def test_whole_fault_is_denied(shop, guard, monkeypatch):
    match guard:
        case "partial":
            shop.label("Deployment", "web", OPT_OUT, "true")
        case "blast-radius":
            shop.label("Node", "a2", OPT_OUT, "true")
        case "myself":
            monkeypatch.setenv("SIMIAN_NODE", "a2")
        case "halt":
            shop.annotate("Namespace", "infra", HALT, "incident")
    with shop.app() as app:
        assert denials(drain(shop, app)).keys() == {guard}
    assert not shop.cordoned()


@pytest.mark.slow
def test_workload_with_a_pod_left_is_not_tested(shop):
    shop.create(disruption_budget("web", 3))
    with shop.app() as app:
        outcome = hold_to_the_end(shop, app, drain(shop, app).run)
    assert evicted(shop) == ["web"]
    assert "PDB shop/web" in outcome.left_running[WEB]
    assert outcome.results[WEB].result == "not tested"


@pytest.mark.slow
def test_replacement_on_a_new_node_in_the_zone_is_not_tested(shop):
    for name in ("b1", "b2", "c1", "c2"):
        shop.change("Node", name, {"spec": {"taints": [{"key": "full", "effect": "NoSchedule"}]}})
    with shop.app() as app:
        run = drain(shop, app).run
        shop.create(node("a3"))
        outcome = hold_to_the_end(shop, app, run)
    assert evicted(shop) == ["web", "web"]
    assert outcome.results[WEB].result == "not tested"


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_stranded_pod_ends_the_fault(shop, fault):
    configure(shop, fault)
    with shop.app() as app:
        run = drain(shop, app).run
        shop.create(deployment("backup", {}, nodeSelector={HOST: "a1"}))
        assert "shop/backup" in wait_for_revert(shop, app)
        assert result(app, run.id)["outcome"] == "inconclusive"


@pytest.mark.slow
def test_pods_that_could_not_use_the_zone_do_not_end_it(shop):
    huge = [{"name": "huge", "image": "example.invalid/huge:1", "resources": {"requests": {"cpu": "5"}}}]
    with shop.app() as app:
        drain(shop, app)
        shop.create(deployment("gpu", {}, nodeSelector={"pool": "gpu"}))
        shop.create(deployment("huge", {}, nodeSelector={HOST: "a1"}, containers=huge))
        assert not app.fault_holder.objection(app.fault_holder.active.held()[0])


@pytest.mark.slow
@pytest.mark.parametrize("namespace", ["infra", "shop"])
def test_halt_of_an_evicted_or_remaining_workload_ends_it(shop, namespace):
    with shop.app() as app:
        drain(shop, app)
        shop.annotate("Namespace", namespace, HALT, "incident")
        assert "incident" in wait_for_revert(shop, app)


@pytest.mark.slow
def test_workload_that_waits_for_a_node_can_opt_out(shop):
    shop.create(deployment("pinned", IN, 2, nodeSelector={HOST: "a1"}))
    with shop.app() as app:
        drain(shop, app)
        assert not app.fault_holder.objection(app.fault_holder.active.held()[0])
        shop.label("Deployment", "pinned", OPT_OUT, "true")
        assert OPT_OUT in wait_for_revert(shop, app)


@pytest.mark.slow
def test_pod_that_needs_a_missing_resource_does_not_end_it(shop):
    gpu = {"nvidia.com/gpu": "1"}
    containers = [{"name": "gpu", "image": "example.invalid/gpu:1", "resources": {"requests": gpu, "limits": gpu}}]
    with shop.app() as app:
        drain(shop, app)
        shop.create(deployment("gpu", {}, nodeSelector={HOST: "a1"}, containers=containers))
        assert not app.fault_holder.objection(app.fault_holder.active.held()[0])


@pytest.mark.slow
def test_result_names_a_workload_whose_eviction_was_refused(shop):
    with shop.app() as app:
        shop.create(deployment("cart", IN, 6))
        with shop.refusing("/cart-", "/eviction", code=429):
            run = drain(shop, app).run
        outcome = hold_to_the_end(shop, app, run)
    assert outcome.results[WEB].result == "passed"
    assert any("shop/Deployment/cart was not tested" in note for note in workload_notes([outcome]))


@pytest.mark.slow
@pytest.mark.parametrize("minimum", [3, 4])
def test_autoscaler_that_keeps_a_pod_names_the_setting(shop, minimum):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": 9}
    metadata = {"name": "web", "namespace": "shop"}
    shop.create({"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": metadata, "spec": spec})
    assert "safety.quorum.hpa" in simian(shop, "why", "node/a1", "--json").stdout


@pytest.mark.slow
def test_coverage_shows_why_nothing_was_evicted(shop):
    shop.create(disruption_budget("web", 4))
    with shop.app() as app:
        assert denials(drain(shop, app)).keys() == {"partial"}
    rows = json.loads(simian(shop, "coverage", "--json").stdout)["workloads"]
    assert "PDB shop/web" in json.dumps(next(row for row in rows if row["name"] == "shop/web"))


@pytest.mark.slow
def test_coverage_shows_the_latest_reason_why_a_workload_stayed(shop):
    shop.create(deployment("redis", IN, nodeSelector={HOST: "a1"}))

    def cell(app):
        return next(row for row in read_coverage(app).workloads if row.name == "shop/redis").cells["zone-outage"]

    with shop.app() as app:
        run = drain(shop, app).run
        assert cell(app).state == "denied"
        assert "spare_lone" in cell(app).detail

        hold_to_the_end(shop, app, run)
        shop.label("Node", "a2", OPT_OUT, "true")
        assert denials(drain(shop, app, hour=1))
        assert OPT_OUT in cell(app).detail


@pytest.mark.slow
def test_stranded_pod_ends_the_fault_if_its_workloads_evictions_were_refused(shop):
    shop.create(deployment("cart", IN, 2, nodeSelector={HOST: "a1"}))
    with shop.app() as app:
        with shop.refusing("/cart-", "/eviction", code=429):
            drain(shop, app)
        shop.change("Deployment", "cart", {"spec": {"replicas": 3}})
        assert shop.server.settle(60)
        assert "became unschedulable" in str(app.fault_holder.objection(app.fault_holder.active.held()[0]))


@pytest.mark.slow
def test_shared_budget_counts_the_pods_of_all_its_workloads(shop):
    shop.create(deployment("cart", IN, 6))
    budget = disruption_budget("both", 9)
    budget["spec"]["selector"] = {"matchLabels": IN}
    shop.create(budget)
    with shop.app() as app:
        (checked,) = drain(shop, app).taken
    assert evicted(shop) == ["cart"]
    assert "PDB shop/both" in checked.fault.left_running[WEB]


@pytest.mark.slow
def test_stranded_placeholder_does_not_end_it(shop):
    with shop.app() as app:
        drain(shop, app)
        shop.create(deployment("spare", {}, nodeSelector={HOST: "a1"}, priority=-1))
        assert not app.fault_holder.objection(app.fault_holder.active.held()[0])


@pytest.mark.slow
def test_pod_without_a_controller_stays(shop):
    spec = {"nodeName": "a1", "containers": [{"name": "app", "image": "app:1"}]}
    metadata = {"name": "bare", "namespace": "shop", "labels": IN}
    shop.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    with shop.app() as app:
        drain(shop, app)
    assert evicted(shop) == ["web", "web"]


@pytest.mark.slow
def test_pods_on_a_node_that_is_already_cordoned_stay(shop):
    shop.change("Node", "a2", {"spec": {"unschedulable": True}})
    with shop.app() as app:
        drain(shop, app)
    assert evicted(shop) == ["web"]
