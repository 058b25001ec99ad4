"""When the immune system judges a release, and what it checks before and after a rollback."""

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.embedded.kube.controllers import manager
from simian_army.embedded.kube.request import Request
from simian_army.monitoring.metrics import Metrics
from simian_army.results.base.result import Result
from simian_army.results.runs.run_results import result_of
from tests.stories.rollouts import NEW, OPTED_IN, HealthPage, break_page, image, leading, outcomes, release, rounds
from tests.stories.shop import Json, Shop, events, skip_time, workload

pytestmark = pytest.mark.slow

ALL_OLD = {"replicas": 5, "updatedReplicas": 1, "readyReplicas": 4}
ALL_NEW = {"replicas": 4, "updatedReplicas": 4, "readyReplicas": 4}
STARTING = {"replicas": 4, "updatedReplicas": 4, "readyReplicas": 0}
RECREATE = {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}}


@pytest.fixture
def set_status(shop: Shop, monkeypatch: pytest.MonkeyPatch):
    """Take over a workload's status from its controller."""

    def set_status(status: Json, kind: str = "Deployment", name: str = "web") -> None:
        monkeypatch.delitem(manager.RECONCILE, f"{kind.lower()}s.apps", raising=False)
        generation = shop.get(kind, name)["metadata"]["generation"]
        shop.change(kind, name, {"status": {**status, "observedGeneration": generation}}, "/status")

    return set_status


def outcome(app: App) -> Result:
    return result_of(events(app, run=events(app, Phase.FOUND)[0].run))


@pytest.mark.parametrize("status", [ALL_OLD, {**ALL_OLD, "updatedReplicas": 2}], ids=["no pod serves", "stalled"])
def test_an_incomplete_rollout_does_not_pass(shop: Shop, page: HealthPage, set_status, status: Json) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop)
        set_status(status)
        system.run_once()
        skip_time(shop, app, 601)
        system.run_once()
        assert events(app, Phase.CONCLUDED) and outcome(app).kind == "inconclusive"


def test_the_watch_counts_from_the_end_of_the_rollout(shop: Shop, page: HealthPage, set_status) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop)
        for status in (ALL_OLD, ALL_NEW, ALL_NEW):
            set_status(status)
            system.run_once()
            assert not events(app, Phase.CONCLUDED)
            skip_time(shop, app, 400)
        system.run_once()
        assert outcome(app).kind == "passed"


def test_a_release_that_serves_nothing_is_not_blamed(shop: Shop, page: HealthPage, set_status) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        set_status(ALL_OLD)
        break_page(system, page)
        assert (image(shop), outcome(app).kind) == (NEW, "inconclusive")


@pytest.mark.parametrize(("kind", "pods"), [("Deployment", 4), ("StatefulSet", 1)])
def test_a_planned_gap_is_allowed(shop: Shop, page: HealthPage, set_status, kind: str, pods: int) -> None:
    shop.create(workload(kind, "app", {}, replicas=pods))
    shop.change(kind, "app", RECREATE if kind == "Deployment" else {})
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, "app", kind, labels=OPTED_IN)
        set_status({"readyReplicas": 0}, kind, "app")
        break_page(system, page)
        set_status({"readyReplicas": pods}, kind, "app")
        page.status = 200
        rounds(system, 2)
        skip_time(shop, app, 601)
        system.run_once()
        assert (image(shop, "app", kind), outcome(app).kind) == (NEW, "passed")


@pytest.mark.parametrize("cause", ["too long", "crash"])
def test_a_gap_that_does_not_end_is_rolled_back(shop: Shop, page: HealthPage, set_status, monkeypatch, cause) -> None:
    first = image(shop)
    shop.change("Deployment", "web", RECREATE)
    assert shop.server.settle(60)
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        set_status({"replicas": 0, "updatedReplicas": 0, "readyReplicas": 0})  # the revision changes only afterwards
        break_page(system, page)
        monkeypatch.undo()
        release(shop, labels=OPTED_IN)
        set_status(STARTING)
        rounds(system)
        assert image(shop) == NEW
        if cause == "crash":
            pod = {"status": {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}}
            cluster = system.rollouts.workloads.cluster
            listed = type(cluster).list_namespace
            monkeypatch.setattr(
                type(cluster), "list_namespace", lambda *args: [pod] if args[1] == "pod" else listed(*args)
            )
        else:
            skip_time(shop, app, 301)
        rounds(system, 3)
        assert image(shop) == first


@pytest.mark.parametrize(("status", "failures", "notes"), [(200, 1, 1), (500, 2, 0)], ids=["helped", "did not help"])
def test_a_rollback_is_checked(shop: Shop, page: HealthPage, status: int, failures: int, notes: int) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        break_page(system, page)
        rounds(system)  # probes lag, so an early failure proves nothing
        assert len(outcomes(app)) == 1
        page.status = status
        skip_time(shop, app, 301)
        rounds(system)
        assert (len(outcomes(app)), len(outcome(app).later), outcome(app).kind) == (failures, notes, "failed")
        metrics = Metrics("shop", "1.0")
        for event in app.context.ledger.query(phase=Phase.JUDGED):
            metrics.handle(event)
        assert metrics.registry.get_sample_value("simian_outcomes_total", {"outcome": "bad"}) == 1


def use(shop: Shop, **pod_spec: object) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}, "spec": {"template": {"spec": pod_spec}}})
    assert shop.server.settle(60)


def fail_release(shop: Shop, page: HealthPage, **pod_spec: object) -> str:
    """Release a change that breaks the page, and return the response."""
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        use(shop, **pod_spec)
        break_page(system, page)
        return events(app, Phase.JUDGED)[0].data["response"]


@pytest.mark.parametrize(
    ("source", "is_restored"),
    [
        ({"configMap": {"name": "gone"}}, False),
        ({"secret": {"secretName": "gone"}}, False),
        ({"projected": {"sources": [{"secret": {"name": "gone"}}]}}, False),
        ({"configMap": {"name": "gone", "optional": True}}, True),
    ],
)
def test_a_template_needs_its_configuration(shop: Shop, page: HealthPage, source: Json, is_restored: bool) -> None:
    use(shop, volumes=[{"name": "settings", **source}])
    fail_release(shop, page, volumes=None)
    assert ("volumes" in shop.get("Deployment", "web")["spec"]["template"]["spec"]) is is_restored


def test_a_secret_is_checked_without_reading_it(shop: Shop, page: HealthPage, monkeypatch) -> None:
    head = {"name": "key", "namespace": "shop", "annotations": {"copy": "c2VzYW1l"}}
    shop.create({"apiVersion": "v1", "kind": "Secret", "metadata": head, "data": {"key": "c2VzYW1l"}})
    use(shop, volumes=[{"name": "key", "secret": {"secretName": "key"}}])
    answer = shop.server.answer
    answers = []

    def record(request: Request):
        answers.append((request.path, answer(request)))
        return answers[-1][1]

    monkeypatch.setattr(shop.server, "answer", record)
    assert fail_release(shop, page, volumes=None).startswith("rolled back")
    assert any("/secrets/key" in path for path, _ in answers) and "c2VzYW1l" not in str(answers)


def test_a_rollback_needs_no_access_to_secrets(shop: Shop, page: HealthPage) -> None:
    use(shop, volumes=[{"name": "key", "secret": {"secretName": "key"}}])
    with shop.refusing("GET", "/secrets/key"):
        response = fail_release(shop, page, volumes=None)
    assert response.startswith("rolled back") and response.endswith("Secret key")


def test_a_rollback_warns_about_what_it_leaves(shop: Shop, page: HealthPage) -> None:
    shop.annotate("Deployment", "web", "kubectl.kubernetes.io/last-applied-configuration", "{}")
    use(shop, priorityClassName="high", volumes=[{"name": "settings", "configMap": {"name": "settings"}}])
    _, kept, shared = fail_release(shop, page, priorityClassName=None).split("; ")
    assert kept.endswith(": spec.priorityClassName") and shared.endswith(": ConfigMap settings")


def test_a_flagger_target_is_not_rolled_back(shop: Shop, page: HealthPage) -> None:
    primary = workload("Deployment", "web-primary", {})
    owner = {"apiVersion": "flagger.app/v1beta1", "kind": "Canary", "name": "web", "uid": "1", "controller": True}
    primary["metadata"]["ownerReferences"] = [owner]
    shop.create(primary)
    assert fail_release(shop, page, priorityClassName="high").startswith("not rolled back: Flagger")
