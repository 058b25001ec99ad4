"""With ``safety.budget.at_least_one``, small workloads, leaders and operators' pods can lose one pod."""

import json

import pytest

from simian_army.core.model.fixes import AT_LEAST_ONE
from tests.faults.routes import definition
from tests.stories.failures import simian
from tests.stories.shop import OPT_IN, denials, disruption_budget, monkey, result, run_monkey, skip_time, workload

OFF = "cooldown: 0s"
ON = "cooldown: 0s, at_least_one: true"
IN = {OPT_IN: "enabled"}
EVICT_DB = monkey("pods", "pod-evict", select="{labels: app=db}")


def why(shop, name):
    return json.loads(simian(shop, "why", name, "--json").stdout.splitlines()[0])


def denying(answer):
    return {verdict["guard"] for verdict in answer["verdicts"] if not verdict["allowed"]}


def create_owner(shop, api_version, kind):
    """Create a custom resource named db, without a scale subresource, and return the references to it."""
    shop.create(definition(api_version, kind, f"{kind.lower()}s"))
    head = {"apiVersion": api_version, "kind": kind}
    owner = shop.server.apply({**head, "metadata": {"name": "db", "namespace": "shop"}})
    return [{**head, "name": "db", "uid": owner["metadata"]["uid"], "controller": True}]


def pod(name, owners, **spec):
    metadata = {"name": name, "namespace": "shop", "labels": {"app": "db", **IN}, "ownerReferences": owners}
    containers = [{"name": "db", "image": "example.invalid/db:1"}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": containers, **spec}}


@pytest.fixture
def pod_set(shop):
    """The owner of three pods, whose budget needs only one. No operator runs, so tests replace the pods."""
    owners = create_owner(shop, "core.strimzi.io/v1", "StrimziPodSet")
    shop.create(*(pod(f"db-{number}", owners) for number in range(3)), disruption_budget("db", 1))
    shop.configure(EVICT_DB, budget=ON)
    return owners


def test_two_replicas_can_lose_one_only_with_the_setting(shop):
    shop.create(workload("Deployment", "db", IN, replicas=2))
    shop.configure(EVICT_DB, budget=OFF)
    with shop.app() as app:
        assert AT_LEAST_ONE in denials(run_monkey(app, "pods"))["budget"]

    shop.configure(EVICT_DB, budget=ON)
    with shop.app() as app:
        run_monkey(app, "pods", hour=2)
    assert shop.evictions() == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "available", "percent", "guard"), [(1, 0, 34, "quorum"), (2, 2, 34, "quorum"), (2, 1, 0, "budget")]
)
def test_other_limits_still_apply(shop, replicas, available, percent, guard):
    shop.create(workload("Deployment", "db", IN, replicas=replicas), disruption_budget("db", available))
    shop.configure(EVICT_DB, budget=f"{ON}, max_percent: {percent}")
    assert denying(why(shop, "shop/db")) == {guard}


@pytest.mark.slow
def test_leader_of_three_can_be_selected(shop):
    shop.create(workload("StatefulSet", "db", IN, replicas=3))
    shop.label("Pod", "db-1", "role", "leader")
    leader = monkey("pods", "pod-evict", select="{labels: role=leader}")

    shop.configure(leader, budget=OFF)
    denied = json.dumps(why(shop, "shop/db"))
    assert AT_LEAST_ONE in denied
    assert "only one pod" not in denied

    shop.configure(leader, budget=ON)
    assert why(shop, "shop/db")["allowed"]


@pytest.mark.slow
def test_why_reports_a_member_that_is_allowed(shop):
    primary_budget = disruption_budget("db", 1)
    primary_budget["spec"]["selector"]["matchLabels"]["role"] = "primary"
    shop.create(workload("StatefulSet", "db", IN, replicas=3))
    shop.label("Pod", "db-0", "role", "primary")
    shop.create(primary_budget)
    shop.configure(EVICT_DB)

    assert why(shop, "shop/db")["allowed"]
    primary = why(shop, "pod/db-0")
    assert denying(primary) == {"quorum"}
    assert "only one pod" not in json.dumps(primary)


@pytest.mark.slow
def test_knative_service_is_counted_through_its_deployment(shop):
    deployment = workload("Deployment", "db", IN, replicas=3)
    deployment["metadata"]["ownerReferences"] = create_owner(shop, "serving.knative.dev/v1", "Service")
    shop.create(deployment)
    shop.configure(EVICT_DB)

    assert "label service.serving.knative.dev db" in json.dumps(why(shop, "shop/db"))
    with shop.app() as app:
        assert result(app, run_monkey(app, "pods").run.id)["outcome"] == "clean"


@pytest.mark.slow
@pytest.mark.parametrize(("is_replaced", "outcome"), [(True, "clean"), (False, "bad")])
def test_owner_without_scale_must_regain_its_pod_count(shop, pod_set, is_replaced, outcome):
    with shop.app() as app:
        fired = run_monkey(app, "pods")
    assert "desired size" in fired.taken[0].warnings[0]

    shop.create(*([pod("db-3", pod_set)] if is_replaced else []))
    with shop.app() as app:  # the next agent knows the count too
        app.recovery.recover()
        app.fault_holder.tick()
        if not is_replaced:
            skip_time(shop, app, 301)
        assert result(app, fired.run.id)["outcome"] == outcome


@pytest.mark.slow
@pytest.mark.parametrize("obstacle", ["setting", "unready", "wide budget", "narrow budget", "no disruptions"])
def test_owner_without_scale_needs_every_condition(shop, pod_set, obstacle):
    assert why(shop, "pod/db-0")["allowed"]
    match obstacle:
        case "setting":
            shop.configure(EVICT_DB, budget=OFF)
        case "unready":
            shop.create(pod("db-3", pod_set, nodeSelector={"pool": "none"}))
        case "wide budget":
            shop.create(pod("stranger", []))
        case "narrow budget":
            shop.label("Pod", "db-2", "app", "other")
        case "no disruptions":
            shop.change("PodDisruptionBudget", "db", {"spec": {"minAvailable": 3}})
    assert denying(why(shop, "pod/db-0")) == {"quorum"}


@pytest.mark.slow
@pytest.mark.usefixtures("pod_set")
def test_owner_without_scale_loses_only_one_pod(shop):
    evict_all = monkey("pods", "pod-evict, mode: all", select="{labels: app=db}")
    shop.configure(evict_all, budget=f"{ON}, per_group: 3, max_percent: 100")
    with shop.app() as app:
        run_monkey(app, "pods")
        assert shop.server.settle(60)
        run_monkey(app, "pods", hour=2)
    assert shop.evictions() == 1


@pytest.mark.slow
def test_coverage_lists_an_operators_cluster(shop, pod_set):
    def state():
        rows = json.loads(simian(shop, "coverage", "--json").stdout)["workloads"]
        return next(row["state"] for row in rows if row["name"] == "shop/db")

    assert state() == "never run"
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        shop.create(pod("db-3", pod_set))
        result(app, run)
    assert state() == "passed"
