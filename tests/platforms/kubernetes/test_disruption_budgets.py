"""How many of a workload's pods its PodDisruptionBudgets and autoscalers allow to be stopped.

tests/platforms/kubernetes/test_on_clusters.py compares this with the responses of the eviction API.
"""

import pytest

from simian_army.core.model.entities import Floor, Selector, Target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import HPA, PDB
from simian_army.platforms.kubernetes.workloads import survey
from simian_army.platforms.kubernetes.workloads.disruption_budgets import Limit, LimitedWorkload, floors
from tests.platforms.kubernetes.budgets import autoscaler, budget
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, shop
from tests.stub_server import serving

READY = {"ready": True}
WEB = LimitedWorkload("shop", "Deployment", "web", {"app": "web"}, ready=True)
PODS = "/api/v1/namespaces/shop/pods"
BUDGETS = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets"
AUTOSCALERS = "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers"


def floors_of(*budgets: Obj, workload: LimitedWorkload = WEB, ready: int = 3) -> tuple[Floor, ...]:
    return floors([Limit(PDB, budgets)], workload, ready)


BAD_SELECTOR = {"selector": {"matchExpressions": [{"key": "app", "operator": "Like"}]}}


@pytest.mark.parametrize(
    ("found", "room", "detail"),
    [
        (budget(), 1, "PDB shop/web: 1 disruption allowed, 3 healthy, 2 needed"),
        (budget(disruptionsAllowed=0), 0, "PDB shop/web: 0 disruptions allowed, 3 healthy, 2 needed"),
        (budget(generation=2), 0, "PDB shop/web: the status is out of date (generation 2, observed 1)"),
        (
            budget(disruptionsAllowed="1"),
            None,
            "PDB shop/web: the status does not report how many disruptions are allowed",
        ),
        (budget(spec=BAD_SELECTOR), None, 'invalid selector: "Like" is not'),
    ],
)
def test_the_status_of_a_budget_says_how_many_may_go(found: Obj, room: int | None, detail: str) -> None:
    (floor,) = floors_of(found)
    assert floor.room == room
    assert detail in floor.detail


def test_a_budget_that_has_not_yet_counted_the_last_deletion_has_no_room() -> None:
    for wanted, expected, room in ((3, 3, 0), (3, 4, 1), (3, None, 1), (0, 3, 1)):
        late = budget(expectedPods=expected)
        workload = replace(WEB, wanted=wanted)
        (floor,) = floors_of(late, workload=workload, ready=2)
        assert floor.room == room, "where the budget selects more than this workload, other pods may be ready"
        assert ("but only 2 are ready now" in floor.detail) is (room == 0)
        assert floors_of(late, workload=workload, ready=3)[0].room == 1


@pytest.mark.parametrize(("wanted", "is_blamed"), [(3, False), (2, True)])
def test_budget_is_blamed_only_if_it_blocks_a_healthy_workload(wanted: int, is_blamed: bool) -> None:
    spec = {"minAvailable": 2, "selector": {"matchLabels": {"app": "web"}}}
    two_pods = budget(spec=spec, disruptionsAllowed=0, currentHealthy=2, expectedPods=2)
    (floor,) = floors_of(two_pods, workload=replace(WEB, wanted=wanted), ready=2)
    assert floor.room == 0
    assert (floor.fix is not None) is is_blamed


def test_an_autoscaler_keeps_its_minimum() -> None:
    def room(found: Obj, ready: int | None = 3) -> list[int | None]:
        return [floor.room for floor in floors([Limit(HPA, [found])], WEB, ready)]

    assert [room(autoscaler(minimum)) for minimum in (1, 3, 4)] == [[2], [0], [-1]]
    assert room(autoscaler(kind="StatefulSet")) == room(autoscaler(target="cart")) == []
    assert room(autoscaler(None)) == room(autoscaler(), ready=None) == [None]


TARGET = Target("kubernetes", "pod", "u", "web-1-0", "shop", "shop/Deployment/web", None, {"app": "web"}, (), READY)


def limited_shop() -> FakeApi:
    """A Deployment of two ready pods under a budget and an autoscaler."""
    return FakeApi([*shop(), budget(), autoscaler()])


def test_only_configured_limits_are_read_and_only_when_asked() -> None:
    for kinds, expected in (((), []), ((HPA,), ["HPA shop/web"]), ((PDB, HPA), ["PDB shop/web", "HPA shop/web"])):
        with serving(limited_shop()) as server, connected(server.url, floors=kinds) as cluster:
            assert cluster.health(TARGET).floors == ()
            assert not {request.path for request in server.requests} & {BUDGETS, AUTOSCALERS}
            assert [floor.name for floor in cluster.health(TARGET, floors=True).floors] == expected
            assert (BUDGETS in {request.path for request in server.requests}) is (PDB in kinds)


def test_limits_that_may_not_be_listed_leave_the_room_unknown() -> None:
    api = limited_shop()
    api.forbidden.add(BUDGETS)
    with serving(api) as server, connected(server.url, floors=(PDB, HPA)) as cluster:
        (floor,) = [floor for floor in cluster.health(TARGET, floors=True).floors if floor.room is None]
    rule = '{apiGroups: ["policy"], resources: ["poddisruptionbudgets"], verbs: ["list"]}'
    assert floor.name == "PodDisruptionBudget"
    assert f"add to a Role in namespace shop: {rule}" in floor.detail
    assert "safety." not in floor.detail, "no advice switches the guard off for others"


def test_limits_hold_for_workloads_and_for_pods_of_unknown_controllers_too() -> None:
    api = limited_shop()
    deployment = replace(TARGET, kind="deployment", name="web", labels={"app": "the Deployment's own"}, facts={})
    rollout = replace(TARGET, group="shop/Rollout/web")
    with serving(api) as server, connected(server.url, floors=(PDB, HPA)) as cluster:

        def floors_of(target: Target) -> dict[str, int | None]:
            return {floor.name: floor.room for floor in cluster.health(target, floors=True).floors}

        assert floors_of(deployment) == {"PDB shop/web": 1, "HPA shop/web": 0}
        assert floors_of(rollout) == {"PDB shop/web": 1}
        api.objects[-1] = autoscaler(kind="Rollout")
        assert floors_of(rollout) == {"PDB shop/web": 1, "HPA shop/web": None}
        del api.objects[-1]  # as where autoscaling is not served
        assert floors_of(TARGET) == {"PDB shop/web": 1}
        api.forbidden.add("/apis/apps/v1/namespaces/shop/deployments/web")
        with pytest.raises(PlatformError, match="get deployments shop/web"):
            cluster.health(TARGET, floors=True)


SCOPES = ("shop", "b", "c", "d")


@pytest.mark.slow
@pytest.mark.parametrize("namespaces", [("*",), SCOPES])
def test_health_and_limits_of_many_groups_are_read_with_few_lists(
    namespaces: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(survey, "SPREAD", 1)
    objects = [found for scope in (*SCOPES, "elsewhere") for found in shop(scope=scope)]
    api = FakeApi([*objects, budget(), autoscaler()])
    with serving(api) as server, connected(server.url, floors=(PDB, HPA), namespaces=namespaces) as cluster:
        targets = cluster.find(Selector("pod", scopes=SCOPES, names=("web-1-0",)))
        one_by_one = {target.group: cluster.health(target, floors=True) for target in targets}
        server.requests.clear()
        found = cluster.survey(targets)
        assert (found, len(found)) == (one_by_one, 4)
        assert [floor.name for floor in found[TARGET.group].floors] == ["PDB shop/web", "HPA shop/web"]
        if namespaces == ("*",):
            lists = ["deployments", "horizontalpodautoscalers", "nodes", "poddisruptionbudgets", "pods", "replicasets"]
            assert sorted(request.path.rpartition("/")[2] for request in server.requests) == lists
        else:
            paths = [request.path for request in server.requests if request.path != "/api/v1/nodes"]
            assert {path.split("/namespaces/")[1].split("/")[0] for path in paths} == {*namespaces}
        gone, odd = (replace(TARGET, group=group) for group in ("shop/Deployment/gone", "shop/Rollout/odd"))
        unknown = cluster.survey([*targets, gone, odd])
        assert "no longer exists" in unknown[gone.group].detail
        assert "has no pods" in unknown[odd.group].detail
        api.forbidden |= {"/api/v1/pods", PODS}
        with pytest.raises(PlatformError):
            cluster.survey(targets)
