"""`simian test` leaves its verdict on the workload, in an annotation and an Event, and changes nothing else."""

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.embedded.kube.patches import merge
from simian_army.features.resilience.actions.publish import publish_summary
from simian_army.features.resilience.actions.workload import WorkloadTest
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replica import Stopped
from simian_army.results.resilience.published import ANNOTATION, parse_summary
from tests.stories.resilience_results import DRAINS, DROPS, DROPS_REQUESTS, replace_measurement
from tests.stories.shop import Shop, agent_if
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def measures(shop: Shop, monkeypatch):
    """Opt shop/web in. Its test has the last result in the returned list; a function in that place is called."""
    results = [DROPS_REQUESTS]
    replace_measurement(monkeypatch, lambda progress: last(progress) if callable(last := results[-1]) else last)
    shop.opt_in_to_tests("web")
    shop.configure()
    return results


def simian_test(shop, *options):
    return run_simian("test", "shop/web", "--only", "shutdown", *options, "-c", str(shop.config), cwd=shop.folder)


def summary(shop):
    return parse_summary(shop.get("Deployment", "web")["metadata"]["annotations"].get(ANNOTATION, ""), shop.clock.now())


def publication(shop, before=lambda: None):
    """Test shop/web, call ``before``, and return the outcome of publishing."""
    with open_context(read_config(shop.config)) as context:
        events = WorkloadTest(context, "shop/web", TestOptions(only=["shutdown"])).run()
        before()
        return publish_summary(context, events).outcome


def intercept_patches(shop, monkeypatch, respond):
    """Let ``respond(is_dry_run, send)`` handle each client's patch of a Deployment."""
    answer = shop.server.answer

    def intercepted(request):
        if request.method == "PATCH" and "/deployments/" in request.path and "host" in request.headers:
            return respond("dryRun" in request.target, lambda: answer(request))
        return answer(request)

    monkeypatch.setattr(shop.server, "answer", intercepted)


@pytest.mark.parametrize("has_agent", [False, True])
def test_summary_is_the_only_change(shop, has_agent):
    before = shop.get("Deployment", "web")
    with agent_if(shop, has_agent):
        assert simian_test(shop).returncode == 1
    after = shop.get("Deployment", "web")
    published = summary(shop)
    assert (published.uid, published.revision) == (before["metadata"]["uid"], "1")
    assert published.tests[0].weaknesses == (DROPS,)
    assert after["spec"] == before["spec"]
    assert after["metadata"]["annotations"].items() > before["metadata"]["annotations"].items()


@pytest.mark.parametrize(
    ("options", "setting"), [(["--no-publish"], ""), ([], "resilience: {publish: false}"), (["--dry-run"], "")]
)
def test_publishing_can_be_turned_off(shop, options, setting):
    shop.configure(more=setting)
    assert simian_test(shop, *options).returncode in (0, 1)
    assert summary(shop) is None


def test_run_without_a_result_publishes_nothing(shop, measures):
    measures.append(ResilienceTest("shutdown", evidence="the baseline fails"))
    assert (simian_test(shop).returncode, summary(shop)) == (3, None)


def test_result_stays_local_without_the_permission(shop, measures):
    measures.append(DRAINS)
    with shop.refusing("PATCH", "/deployments/"):
        done = simian_test(shop)
    assert (done.returncode, summary(shop)) == (0, None), done
    assert "stays on this machine: you may not patch" in " ".join(done.stderr.split())


@pytest.mark.parametrize(
    ("mutation", "outcome"),
    [
        ({"spec": {"template": {"metadata": {"annotations": {"injected": "now"}}}}}, "changes spec"),
        ({"metadata": {"annotations": {ANNOTATION: None}}}, "failed"),
    ],
)
def test_mutating_webhook_prevents_publishing(shop, monkeypatch, mutation, outcome):
    intercept_patches(shop, monkeypatch, lambda _is_dry_run, send: (200, merge(send()[1], mutation)))
    assert (publication(shop), summary(shop)) == (outcome, None)


def test_webhook_without_dry_runs_prevents_publishing(shop, monkeypatch):
    rejected = 400, {"kind": "Status", "message": 'admission webhook "x" does not support dry run'}
    intercept_patches(shop, monkeypatch, lambda is_dry_run, send: rejected if is_dry_run else send())
    assert (publication(shop), summary(shop)) == ("failed", None)


def test_webhook_that_deceives_the_dry_run_is_reported(shop, monkeypatch):
    change = {"spec": {"paused": True}}
    intercept_patches(
        shop, monkeypatch, lambda is_dry_run, send: send() if is_dry_run else (200, merge(send()[1], change))
    )
    assert publication(shop) == "changed spec"


def test_edit_after_the_dry_run_survives(shop, monkeypatch):
    def edit_in_between(is_dry_run, send):
        if not is_dry_run:
            shop.annotate("Deployment", "web", "note", "mine")
        return send()

    intercept_patches(shop, monkeypatch, edit_in_between)
    assert publication(shop) == "published"
    assert shop.get("Deployment", "web")["metadata"]["annotations"]["note"] == "mine"


def test_new_revision_gets_no_summary(shop):
    def deploy():
        shop.change("Deployment", "web", {"spec": {"template": {"metadata": {"labels": {"release": "2"}}}}})
        shop.server.settle(60)

    assert (publication(shop, before=deploy), summary(shop)) == ("failed", None)


def test_halted_test_leaves_the_workload_alone(shop, measures):
    def halt(progress):
        progress.update(ResilienceReport("shop/Deployment/web", "1", (DROPS_REQUESTS,)))
        run_simian("halt", "--reason", "incident", "-c", str(shop.config), cwd=shop.folder)
        while not progress.wait(0.02):
            pass
        raise Stopped

    measures.append(halt)
    assert (publication(shop), summary(shop)) == ("stopped", None)


@pytest.mark.parametrize(
    ("result", "kind", "words"), [(DROPS_REQUESTS, "Warning", DROPS), (DRAINS, "Normal", "passed")]
)
def test_event_carries_the_verdict(shop, measures, result, kind, words):
    measures.append(result)
    simian_test(shop)
    (event,) = (each for each in shop.server.objects("Event") if each["reason"] == "FaultEnded")
    assert (event["involvedObject"]["name"], event["type"]) == ("web", kind)
    assert words in event["message"]
