"""Which steps of an Argo Rollout are watched. These tests simulate its controller; tests/real/e2e uses the real one."""

import pytest

from simian_army.cli.check import check
from simian_army.core.events.event import Phase
from simian_army.features.immune import argo
from tests.stories.rollouts import OPTED_IN, ROLLOUT_CRD, HealthPage, break_page, leading, outcomes, rounds
from tests.stories.shop import Json, Shop, events, skip_time, workload


@pytest.fixture
def canary(shop: Shop) -> Shop:
    """The shop with the Rollout ``app``, whose revision 1 is stable."""
    rollout = workload("Rollout", "app", {}) | {"apiVersion": "argoproj.io/v1alpha1"}
    rollout["metadata"]["labels"] = OPTED_IN
    shop.create(ROLLOUT_CRD, rollout)
    begin(shop, 1)
    set_status(shop, stableRS="hash1")
    return shop


def set_status(shop: Shop, **status: object) -> None:
    generation = shop.get("Rollout", "app")["metadata"]["generation"]
    shop.change("Rollout", "app", {"status": {"observedGeneration": str(generation), **status}}, "/status")


def begin(shop: Shop, revision: int) -> None:
    """Begin a revision, at its first step."""
    uid = shop.get("Rollout", "app")["metadata"]["uid"]
    numbered = {"rollout.argoproj.io/revision": str(revision)}
    replica_set: Json = workload("ReplicaSet", f"app-hash{revision}", {}, replicas=0)
    replica_set["metadata"] |= {
        "labels": {"rollouts-pod-template-hash": f"hash{revision}"},
        "annotations": numbered,
        "ownerReferences": [{"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "name": "app", "uid": uid}],
    }
    shop.create(replica_set)
    shop.change("Rollout", "app", {"metadata": {"annotations": numbered}})
    set_status(shop, currentPodHash=f"hash{revision}", currentStepIndex=0, abort=None)


@pytest.mark.slow
def test_each_step_is_watched_for_its_own_time(canary: Shop, page: HealthPage) -> None:
    canary.configure(more=page.immune())
    with leading(canary) as (app, system):
        begin(canary, 2)
        system.run_once()
        skip_time(canary, app, 400)
        set_status(canary, currentStepIndex=1)
        system.run_once()
        skip_time(canary, app, 400)
        system.run_once()
        assert not events(app, Phase.CONCLUDED), "the step made it last longer"
        skip_time(canary, app, 400)
        system.run_once()
        assert len(events(app, Phase.CONCLUDED)) == 1
        set_status(canary, currentStepIndex=2)  # somebody promotes it after a long pause
        break_page(system, page)
        assert (
            outcomes(app)[0].count(
                "; aborted the rollout, so Argo Rollouts will return to revision 1; aborting the rollout does not restore the pod template"
            )
            == 1
        )
    assert canary.get("Rollout", "app")["status"]["abort"] is True


def steps(*steps: Json, routed: bool = True) -> Json:
    return {"canary": {"steps": steps, **({"trafficRouting": {"nginx": {"stableIngress": "app"}}} if routed else {})}}


def at_step(index: int, weight: int = 0) -> Json:
    return {"currentStepIndex": index, "canary": {"weights": {"canary": {"weight": weight}}}}


BLUE_GREEN = {"blueGreen": {"activeService": "app"}}
SCALE: Json = {"setCanaryScale": {"replicas": 1}}
PAUSE: Json = {"pause": {}}
WEIGHT: Json = {"setWeight": 20}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("strategy", "status", "ready", "is_aborted"),
    [
        pytest.param(BLUE_GREEN, {"blueGreen": {"activeSelector": "hash1"}}, (2, 2), False, id="preview"),
        pytest.param(BLUE_GREEN, {"blueGreen": {"activeSelector": "hash2"}}, (2, 2), True, id="switched"),
        pytest.param(steps(WEIGHT, routed=False), {}, (2, 0), False, id="no new pod is ready"),
        pytest.param(steps(WEIGHT, routed=False), {}, (1, 0), True, id="a stable pod is missing"),
        pytest.param(steps(WEIGHT, routed=False), {}, (2, 1), True, id="no router"),
        pytest.param(steps(SCALE, PAUSE, WEIGHT), at_step(1), (2, 1), False, id="no weight yet"),
        pytest.param(steps(SCALE, PAUSE, WEIGHT), {"currentStepIndex": 1}, (2, 1), True, id="unknown weight"),
        pytest.param(steps(WEIGHT, PAUSE), at_step(0, 20), (2, 1), True, id="weight"),
        pytest.param(steps(WEIGHT, {"setWeight": 0}, PAUSE), at_step(2), (2, 1), True, id="earlier weight"),
        pytest.param(steps(SCALE, {"setHeaderRoute": {}}, PAUSE), at_step(2), (2, 1), True, id="header route"),
    ],
)
def test_rollout_without_traffic_is_not_aborted(
    canary: Shop, page: HealthPage, *, strategy: Json, status: Json, ready: tuple[int, int], is_aborted: bool
) -> None:
    canary.change("Rollout", "app", {"spec": {"replicas": 2, "strategy": strategy}})
    canary.configure(more=page.immune())
    with leading(canary) as (_, system):
        begin(canary, 2)
        set_status(canary, **status)
        for name, replicas in zip(("app-hash1", "app-hash2"), ready, strict=True):
            canary.change("ReplicaSet", name, {"spec": {"replicas": replicas}})
        assert canary.server.settle(60)
        break_page(system, page)
    assert bool(canary.get("Rollout", "app")["status"].get("abort")) is is_aborted


@pytest.mark.slow
def test_a_retried_rollout_is_aborted_again(canary: Shop, page: HealthPage) -> None:
    canary.configure(more=page.immune())
    with leading(canary) as (_, system):
        begin(canary, 2)
        for _ in range(2):
            break_page(system, page)
            assert canary.get("Rollout", "app")["status"]["abort"] is True
            page.status = 200
            system.run_once()
            set_status(canary, abort=False)


def test_a_revision_that_was_never_promoted_is_no_way_back(canary: Shop, page: HealthPage) -> None:
    begin(canary, 2)
    canary.configure(more=page.immune(), dry_run=True)
    with leading(canary) as (app, system):
        set_status(canary, abort=True, currentStepIndex=1)
        rounds(system, 1)
        assert not events(app, Phase.FOUND), "an abort is no rollout"
        begin(canary, 3)
        set_status(canary, stableRS="hash3")
        break_page(system, page)
        assert outcomes(app)[0].endswith("dry run: would roll back to revision 1")


@pytest.mark.slow
def test_no_step_of_an_undo_by_somebody_else_is_aborted(canary: Shop, page: HealthPage) -> None:
    canary.configure(more=page.immune())
    with leading(canary) as (_, system):
        begin(canary, 2)
        set_status(canary, stableRS="hash2")
        system.run_once()
        renumbered = {"metadata": {"annotations": {"rollout.argoproj.io/revision": "3"}}}
        canary.change("ReplicaSet", "app-hash1", renumbered)
        canary.change("Rollout", "app", renumbered)
        set_status(canary, currentPodHash="hash1")
        system.run_once()
        set_status(canary, currentStepIndex=1)
        break_page(system, page)
    assert not canary.get("Rollout", "app")["status"].get("abort")


@pytest.mark.slow
def test_what_argo_added_to_the_old_pods_is_not_restored(
    canary: Shop, page: HealthPage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(argo, "CONTROLLER_WAIT", 0.1)
    own = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "app"}}}
    added = {"labelSelector": {"matchExpressions": [{"key": "rollouts-pod-template-hash"}]}}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    old = canary.get("ReplicaSet", "app-hash1")
    notes = {"rollout.argoproj.io/ephemeral-metadata": '{"labels": {"role": "stable"}}'}
    pods = {
        "metadata": {"labels": {"role": "stable"}},
        "spec": {"affinity": {"podAntiAffinity": {required: [own, added]}}},
    }
    canary.change("ReplicaSet", "app-hash1", {"metadata": {"annotations": notes}, "spec": {"template": pods}})
    canary.configure(more=page.immune())
    with leading(canary) as (app, system):
        begin(canary, 2)
        set_status(canary, stableRS="hash2")
        break_page(system, page)
        assert "rolled back to revision 1, but could not skip the Rollout's steps" in outcomes(app)[0], "no controller"
        assert "so Argo may repeat them" in outcomes(app)[0]
    restored = canary.get("Rollout", "app")["spec"]["template"]
    assert restored["metadata"]["labels"] == old["spec"]["template"]["metadata"]["labels"]
    assert restored["spec"]["affinity"] == {"podAntiAffinity": {required: [own]}}


@pytest.mark.slow
def test_without_the_permission_check_says_that_they_are_not_watched(
    canary: Shop, page: HealthPage, capsys: pytest.CaptureFixture[str]
) -> None:
    canary.configure(more=page.immune())
    with canary.refusing("GET", "/rollouts"):
        assert check(config=canary.config) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "cannot watch Argo Rollouts (other kinds are still watched)" in said
    assert "immune/all applies to daemonset shop/log-agent, deployment shop/checkout" in said
