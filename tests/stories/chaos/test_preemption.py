"""The replacements of evicted pods must not preempt pods that have not opted in."""

from copy import deepcopy
from types import SimpleNamespace

import pytest
import yaml

from simian_army.agent.progress import progress_of
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import OWNER
from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.embedded.kube.store import Key
from simian_army.engine.check import scene_of
from simian_army.monitoring.notifications.channel import Notifications, Subscription
from tests.stories.failures import simian
from tests.stories.shop import OPT_IN, denials, events, monkey, open_shop, result, run_monkey, skip_time, workload

pytestmark = pytest.mark.slow

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
IN = {OPT_IN: "enabled"}
TAINT = {"key": "gpu", "effect": "NoSchedule"}


def node(name, cpu=2):
    metadata = {"name": name, "labels": {ZONE: name, HOST: name, **IN}}
    status = {"allocatable": {"cpu": str(cpu), "pods": "100"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def deployment(name, labels, replicas, **pod_spec):
    """Return a Deployment whose pods request one core each."""
    created = workload("Deployment", name, labels, replicas=replicas)
    spec = created["spec"]["template"]["spec"]
    spec["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
    spec |= pod_spec
    return created


@pytest.fixture
def shop(tmp_path):
    """Three nodes with two cores each, in three zones."""
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    with open_shop(tmp_path, [*map(node, "abc"), namespace]) as shop:
        yield shop


def fill(shop, report_labels=None, report_priority=0, **web_spec):
    """Run web on each node, and fill nodes b and c with report."""
    shop.create(deployment("web", IN, 3, **{"priority": 1000, **web_spec}))
    for name in "bc":
        on_node = {"nodeSelector": {HOST: name}, "priority": report_priority}
        shop.create(deployment(f"report-{name}", report_labels or {}, 1, **on_node))


def configure(shop, fault="node-drain"):
    shop.configure(monkey("nodes", fault, hold="20s"))


def drain(shop, app):
    outcome = run_monkey(app, "nodes", only=shop.get("Node", "a")["metadata"]["uid"])
    assert shop.server.settle(60)
    return outcome


def denying(shop, fault="node-drain"):
    configure(shop, fault)
    with shop.app(dry_run=True) as app:
        return denials(drain(shop, app))


@pytest.mark.parametrize("fault", ["node-drain", "zone-outage", "node-taint, params: {effect: NoExecute}"])
def test_full_cluster_denies_the_fault(shop, fault):
    fill(shop)
    denied = denying(shop, fault)
    assert denied.keys() == {"preemption"}
    assert "shop/report-b" in denied["preemption"]


@pytest.mark.parametrize(
    "change",
    [{"priority": 0}, {"preemptionPolicy": "Never"}, {"report_priority": 1000}, {"report_labels": IN}],
    ids=str,
)
def test_full_cluster_is_drained_if_no_pod_is_at_risk(shop, change):
    fill(shop, **change)
    assert not denying(shop)


def test_placeholders_leave_room_and_need_no_opt_in(shop):
    fill(shop, report_priority=-1)
    shop.create(workload("Deployment", "small", {}, replicas=0))
    shop.change("Deployment", "small", {"spec": {"replicas": 1, "template": {"spec": {"nodeSelector": {HOST: "b"}}}}})
    assert shop.server.settle(60)
    assert not denying(shop)


def test_pods_are_not_listed_without_priorities(shop):
    fill(shop, priority=0)
    configure(shop)
    with shop.app() as app:
        (target,) = [found for found in app.monkeys_by_name["nodes"].find() if found.name == "a"]
        scene = scene_of(app.engine_context, app.monkeys_by_name["nodes"], Fault("node-drain", target))
    assert scene.nodes and not scene.node_loads


def test_free_node_allows_the_drain(shop):
    fill(shop)
    shop.create(node("d"))
    assert not denying(shop)


@pytest.mark.parametrize(
    "unusable",
    [
        {"spec": {"unschedulable": True}},
        {"spec": {"taints": [TAINT]}},
        {
            "status": {
                "allocatable": {"cpu": "2", "pods": "100"},
                "conditions": [{"type": "Ready", "status": "Unknown"}],
            }
        },
        {"status": {"allocatable": {"cpu": "2", "pods": "0"}}},
    ],
)
def test_unusable_node_has_no_room(shop, unusable):
    fill(shop)
    shop.create(node("d") | unusable)
    assert "preemption" in denying(shop)


def test_node_outside_the_selector_has_no_room(shop):
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a", "b", "c"]}]}
    fill(
        shop,
        affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}},
    )
    shop.create(node("d"))
    assert "preemption" in denying(shop)


def test_node_with_a_rival_pod_has_no_room(shop):
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
    fill(shop, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    shop.change("Node", "b", {"status": {"allocatable": {"cpu": "8"}}}, "/status")
    shop.create(node("d", cpu=1), deployment("report-d", {}, 1, nodeSelector={HOST: "d"}))
    assert "shop/report-d" in denying(shop)["preemption"], "no preemption on b or c would help"


def test_partial_drain_leaves_the_pods_that_could_preempt(shop):
    shop.create(deployment("cart", IN, 3))
    fill(shop)
    shop.create(node("d", cpu=1))  # room for either replacement, but not for both
    configure(shop, "node-drain, params: {partial: true}")
    with shop.app() as app:
        (checked,) = drain(shop, app).taken
    assert [pod.group for pod in checked.fault.others] == ["shop/Deployment/cart"]
    assert "preemption" in checked.fault.left_running["shop/Deployment/web"]


def fill_completely(shop, kind="Deployment", strategy=None, **web_spec):
    """Run web and report on each node."""
    web = deployment("web", IN, 3, **{"priority": 1000, **web_spec}) | {"kind": kind}
    web["metadata"]["labels"] = {"app": "web", **IN}
    web["spec"] |= {"strategy": strategy} if strategy else {}
    shop.create(web)
    shop.create(*(deployment(f"report-{name}", {}, 1, nodeSelector={HOST: name}) for name in "abc"))


def denying_on_web(shop, fault="pod-evict", cluster="", only_in=""):
    shop.configure(monkey("web", fault, select="{labels: app=web}"), cluster=cluster)
    with shop.app(dry_run=True) as app:
        return denials(app.engine.fire(replace(app.monkeys_by_name["web"], only_in=only_in), shop.clock.now()))


@pytest.mark.parametrize("fault", ["pod-evict", "pod-delete", "rollout-restart"])
def test_deployments_new_pod_needs_room_while_the_old_one_terminates(shop, fault):
    fill_completely(shop)
    assert denying_on_web(shop, fault).keys() == {"preemption"}
    shop.create(node("d", cpu=3))
    assert not denying_on_web(shop, fault)


@pytest.mark.parametrize("fault", ["pod-evict", "rollout-restart"])
def test_statefulsets_new_pod_takes_the_old_ones_room(shop, fault):
    fill_completely(shop, "StatefulSet")
    assert not denying_on_web(shop, fault)


@pytest.mark.parametrize("fault", ["pod-evict", "rollout-restart"])
@pytest.mark.parametrize(
    ("template", "resized"), [("1", "100m"), pytest.param("1200m", "1", id="it also needs the old pod's room")]
)
def test_resized_pod_comes_back_with_its_templates_requests(shop, fault, template, resized):
    fill_completely(shop, containers=[{"name": "app", "image": "web", "resources": {"requests": {"cpu": template}}}])
    for name in shop.pods("web"):
        pod = deepcopy(shop.get("Pod", name))
        pod["spec"]["containers"][0]["resources"]["requests"]["cpu"] = resized
        pod["metadata"]["generation"] = 2
        with shop.server.cluster.lock:  # the embedded cluster has no resize subresource
            shop.server.cluster.store.put(Key("pods", "shop", name), pod)
    assert denying_on_web(shop, fault).keys() == {"preemption"}


@pytest.mark.parametrize(("report_labels", "guards"), [({}, {"preemption"}), (IN, set())])
def test_device_claim_may_preempt_any_pod_of_lower_priority(shop, report_labels, guards):
    fill(shop, report_labels, resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}])
    shop.create(node("d", cpu=8))
    assert denying_on_web(shop).keys() == guards


def test_statefulsets_pod_on_a_cordoned_node_needs_other_room(shop):
    fill_completely(shop, "StatefulSet")
    shop.change("Node", "a", {"spec": {"unschedulable": True}})
    assert "preemption" in denying_on_web(shop, "pod-evict, mode: all")


def test_recreate_frees_the_room_first_only_in_a_rollout(shop):
    fill_completely(shop, strategy={"type": "Recreate"})
    assert "preemption" not in denying_on_web(shop, "rollout-restart")
    assert "preemption" in denying_on_web(shop, "pod-evict")


def test_pod_that_anti_affinity_keeps_waiting_preempts_nothing(shop):
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
    fill_completely(shop, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    assert not denying_on_web(shop)


def spread(key, when="DoNotSchedule", **settings):
    selector = {"matchLabels": {"app": "web"}}
    constraint = {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": when, "labelSelector": selector}
    return {"topologySpreadConstraints": [constraint | settings]}


def in_zone(zone, name):
    created = node(name)
    created["metadata"]["labels"][ZONE] = zone
    return created


def fill_node_a(shop, **web_spec):
    """Run web on each node, and fill only node a with report."""
    shop.create(deployment("web", IN, 3, **{"priority": 1000, **web_spec}))
    shop.create(deployment("report-a", {}, 1, nodeSelector={HOST: "a"}))


def evicting_from_node_a(shop):
    shop.configure(monkey("web", "pod-evict", select="{labels: app=web, nodes: [a]}"))
    with shop.app(dry_run=True) as app:
        return denials(run_monkey(app, "web"))


@pytest.mark.parametrize(("when", "guards"), [("DoNotSchedule", {"preemption"}), ("ScheduleAnyway", set())])
def test_required_spread_keeps_the_replacement_in_its_full_zone(shop, when, guards):
    fill_node_a(shop, **spread(ZONE, when))
    assert evicting_from_node_a(shop).keys() == guards


@pytest.mark.parametrize(("key", "guards"), [(HOST, set()), (ZONE, {"preemption"})])
def test_spare_node_helps_only_if_the_spread_allows_it(shop, key, guards):
    fill_node_a(shop, **spread(key))
    shop.create(in_zone("b", "spare"))
    assert evicting_from_node_a(shop).keys() == guards


def test_larger_skew_lets_the_replacement_leave_its_full_zone(shop):
    fill_node_a(shop, **spread(ZONE, maxSkew=2))
    assert not evicting_from_node_a(shop)


def test_uneven_spread_sends_the_replacement_to_the_emptiest_zone(shop):
    for name in "bc":
        shop.change("Node", name, {"metadata": {"labels": {ZONE: "a"}}})
    shop.create(deployment("web", IN, 3, priority=1000, **spread(ZONE)))
    shop.create(node("d"), deployment("report-d", {}, 2, nodeSelector={HOST: "d"}))
    assert "shop/report-d" in evicting_from_node_a(shop)["preemption"]


def test_evicted_pod_may_still_count_when_its_replacement_is_scheduled(shop):
    for name in "bc":
        shop.change("Node", name, {"metadata": {"labels": {ZONE: "a"}}})
    shop.create(deployment("web", IN, 2, priority=1000, **spread(ZONE, maxSkew=2)))
    shop.create(node("d"), deployment("report-d", {}, 2, nodeSelector={HOST: "d"}))
    assert "shop/report-d" in evicting_from_node_a(shop)["preemption"]


def test_drain_needs_room_within_the_spread(shop):
    shop.create(deployment("web", IN, 3, priority=1000, **spread(ZONE)))
    shop.create(in_zone("a", "d"), deployment("report-d", {}, 2, nodeSelector={HOST: "d"}))
    assert "shop/report-d" in denying(shop)["preemption"]
    shop.create(in_zone("a", "spare"))
    assert not denying(shop)


@pytest.mark.parametrize(("host_port", "guards"), [({"hostPort": 8080}, {"preemption"}), ({}, set())])
def test_node_that_uses_the_host_port_has_no_room(shop, host_port, guards):
    web = deployment("web", IN, 3, priority=1000)
    web["spec"]["template"]["spec"]["containers"][0]["ports"] = [{"containerPort": 8080, **host_port}]
    shop.create(web)
    shop.create(node("d"), deployment("report-d", {}, 2, nodeSelector={HOST: "d"}))
    assert evicting_from_node_a(shop).keys() == guards


def test_old_revision_does_not_repel_a_rollouts_pods(shop):
    selector = {"matchLabels": {"app": "web"}}
    term = {"topologyKey": HOST, "labelSelector": selector, "matchLabelKeys": ["pod-template-hash"]}
    fill_completely(shop, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    assert not denying_on_web(shop, "pod-evict")
    assert "preemption" in denying_on_web(shop, "rollout-restart")
    shop.create(node("d", cpu=8))
    assert "preemption" in denying_on_web(shop, "rollout-restart"), "the new pods still repel each other"


@pytest.mark.parametrize(("strategy", "is_allowed"), [("RollingUpdate", True), ("Recreate", False)])
def test_statefulsets_unknown_strategy_stops_all_pods(shop, strategy, is_allowed):
    web = workload("StatefulSet", "web", IN, replicas=3)
    web["metadata"]["labels"] = {"app": "web", **IN}
    web["spec"]["updateStrategy"] = {"type": strategy}
    shop.create(web)
    assert ("quorum" not in denying_on_web(shop, "rollout-restart")) is is_allowed
    assert progress_of("StatefulSet", web).plans_gap is not is_allowed


def test_pod_too_small_to_make_room_is_not_at_risk(shop):
    fill_completely(shop)
    for name in "abc":
        shop.change("Node", name, {"status": {"allocatable": {"cpu": "0.9"}}}, "/status")
    assert not denying_on_web(shop)


def test_terminating_pod_holds_its_room(shop):
    fill_completely(shop)
    leaving = {"apiVersion": "v1", "kind": "Pod", **deployment("old", {}, 1, nodeName="d")["spec"]["template"]}
    leaving["metadata"] |= {"name": "old", "namespace": "shop", "finalizers": ["example.com/wait"]}
    leaving["spec"] |= {"priority": 1000, "terminationGracePeriodSeconds": 3600}
    shop.create(node("d", cpu=1), leaving)
    shop.server.answer(Request("DELETE", "/api/v1/namespaces/shop/pods/old"))
    assert "preemption" in denying_on_web(shop)


def test_tenants_game_day_does_not_name_the_pod_at_risk(shop):
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}})
    vault = deployment("vault", {}, 3)
    vault["metadata"]["namespace"] = "bank"
    shop.create(deployment("web", IN, 3, priority=1000))
    shop.create(vault)
    assert "bank/vault" in denying_on_web(shop)["preemption"]
    assert "vault" not in denying_on_web(shop, only_in="shop")["preemption"]


def test_workload_without_a_priority_needs_no_nodes_or_other_pods(shop):
    fill_completely(shop, priority=0)
    with shop.refusing("GET /api/v1/nodes", code=500), shop.refusing("GET /api/v1/pods", code=500):
        denying = denying_on_web(shop, cluster="namespaces: [shop]")
    assert denying.keys() == {"quorum"}, "it cannot rule out a zonal shift"


def test_confined_agent_evicts_unchecked_unless_it_should_read_everything(shop):
    fill_completely(shop)
    with shop.refusing("GET /api/v1/pods"):
        assert not denying_on_web(shop, cluster="namespaces: [shop]")
        assert "preemption" in denying_on_web(shop, cluster="namespaces: [shop], read_all_namespaces: true")


def preempt(shop, victim, preemptor, namespace="shop"):
    """Write the Event with which the scheduler reports a preemption."""
    metadata = shop.get("Pod", preemptor)["metadata"]
    event = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{victim}.1", "namespace": namespace},
        "reason": "Preempted",
        "involvedObject": {"kind": "Pod", "namespace": namespace, "name": victim},
        "related": {"kind": "Pod", **{key: metadata[key] for key in ("namespace", "name", "uid")}},
    }
    shop.create(event)


def outcome_after_preemption(shop, victim, *, by_replacement=True, seconds_later=21):
    configure(shop)
    with shop.app() as app:
        skip_time(shop, app, 60)
        before = set(shop.pods("web"))
        run = drain(shop, app).run
        (replacement,) = set(shop.pods("web")) - before
        preempt(shop, victim, replacement if by_replacement else min(before & set(shop.pods("web"))))
        skip_time(shop, app, seconds_later)
        result(app, run.id)
        return OutcomeData.of(events(app, Phase.JUDGED)[0])


@pytest.mark.parametrize("seconds_later", [6, 21], ids=["ends the fault", "at the deadline"])
def test_preemption_is_named_and_never_passes(shop, seconds_later):
    fill(shop, report_labels=IN)
    outcome = outcome_after_preemption(shop, "batch-x7", seconds_later=seconds_later)
    assert outcome.outcome == "inconclusive"
    assert outcome.coded_detail.code is Code.PREEMPTED
    assert "shop/batch-x7" in outcome.coded_detail.text
    assert (outcome.evidence.ending == "as planned") is (seconds_later == 21)


def test_preempted_placeholder_is_ignored(shop):
    fill(shop, report_priority=-1)
    gone = shop.pods("report-b")[0].rpartition("-")[0] + "-gone"
    assert outcome_after_preemption(shop, gone).outcome == "clean"


def test_preemption_by_an_older_pod_is_ignored(shop):
    fill(shop, report_labels=IN)
    assert outcome_after_preemption(shop, "batch-x7", by_replacement=False).outcome == "clean"


def test_missing_permission_for_events_is_reported(shop):
    fill(shop, report_labels=IN)
    with shop.refusing("GET", "/events"):
        outcome = outcome_after_preemption(shop, "batch-x7")
    assert any("preemptions" in gap for gap in outcome.pods.gaps)


def judged_after_preemption(shop, fault, only_in=""):
    """Inject a fault on web, whose first new pod preempts a pod in the namespace bank."""
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}})
    shop.create(deployment("web", {**IN, OWNER: "team-web"}, 3, priority=1000))
    shop.label("Deployment", "web", OPT_IN, "enabled")
    shop.configure(monkey("web", fault, select="{labels: app=web}"))
    with shop.app() as app:
        before = set(shop.pods("web"))
        fired = app.engine.fire(replace(app.monkeys_by_name["web"], only_in=only_in), shop.clock.now())
        assert fired.taken, denials(fired)
        assert shop.server.settle(60)
        preempt(shop, "vault-0", min(set(shop.pods("web")) - before), "bank")
        result(app, fired.run.id)
        return events(app, Phase.JUDGED)[0]


def notices(event, *owners):
    sent = []
    Notifications("test", [Subscription(SimpleNamespace(put=sent.append), frozenset(Phase), owners)]).handle(event)
    return sent


@pytest.mark.parametrize("fault", ["pod-evict", "pod-delete", "rollout-restart"])
def test_only_operators_are_notified_of_a_preemption(shop, fault):
    judged = judged_after_preemption(shop, fault)
    assert OutcomeData.of(judged).coded_detail.code is Code.PREEMPTED
    (notice,) = notices(judged)
    assert notice.severity == "warning"
    assert "bank/vault-0" in notice.body
    assert not notices(judged, "team-web")


def test_tenants_game_day_does_not_name_the_preempted_pod(shop):
    judged = judged_after_preemption(shop, "pod-evict", only_in="shop")
    assert OutcomeData.of(judged).coded_detail.code is Code.PREEMPTED
    assert "vault" not in str(judged.data)


@pytest.mark.parametrize("reads_all", [False, True])
def test_only_the_setting_grants_reads_outside_the_namespaces(shop, reads_all):
    cluster = f"namespaces: [shop], read_all_namespaces: {str(reads_all).lower()}"
    shop.configure(monkey("web", "pod-evict"), cluster=cluster)
    roles = yaml.safe_load_all(simian(shop, "rbac").stdout)
    rules = [rule for role in roles if role and role["kind"] == "ClusterRole" for rule in role["rules"]]
    listed = {resource for rule in rules if "list" in rule["verbs"] for resource in rule["resources"]}
    assert listed & {"pods", "events"} == ({"pods", "events"} if reads_all else set())
