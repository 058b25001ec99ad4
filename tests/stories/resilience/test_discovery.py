"""`simian test` finds what to test in the embedded cluster, and reports how."""

import json
import shlex

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.replica import Stopped
from simian_army.features.resilience.runner import Runner
from tests.stories.resilience_results import replace_measurement
from tests.stories.restricted_user import restricted_to
from tests.stories.shop import Shop, events
from tools.command import run_simian


@pytest.fixture(autouse=True)
def web(shop: Shop):
    """Opt shop/web in. Its ConfigMap mentions the Service db."""
    metadata = {"namespace": "shop", "name": "db"}
    spec = {"clusterIP": "10.96.0.77", "ports": [{"port": 5432}]}
    shop.create(
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"url": "postgres://db/shop"}},
    )
    shop.opt_in_to_tests("web")
    shop.configure()


def mount_config_map(shop):
    pod = {"volumes": [{"name": "db", "configMap": {"name": "db"}}]}
    shop.change("Deployment", "web", {"spec": {"template": {"spec": pod}}})
    assert shop.server.settle(60)


def simian_test(shop, *words):
    return run_simian("test", "shop/web", *words, "-c", str(shop.config), cwd=shop.folder)


@pytest.mark.parametrize(
    ("setting", "is_found"), [("", True), ("search_configmaps: true", True), ("search_configmaps: false", False)]
)
def test_config_map_is_searched_unless_that_is_turned_off(shop, setting, is_found):
    mount_config_map(shop)
    shop.configure(cluster=setting)
    found = json.loads(simian_test(shop, "--dry-run", "--json").stdout)["discovery"]["dependencies"]
    assert found == [{"name": "db", "source": {"kind": "configmap", "name": "db"}}] * is_found


@pytest.mark.slow
def test_forbidden_config_map_is_mentioned(shop):
    mount_config_map(shop)
    shop.configure(cluster="namespaces: [shop]")
    rbac = json.loads(
        run_simian("rbac", "--fault", "test-pod", "--json", "-c", str(shop.config), cwd=shop.folder).stdout
    )["items"]
    rules = [rule for obj in rbac for rule in obj.get("rules", ()) if "configmaps" not in rule["resources"]]
    with restricted_to(shop, {"": rules}):
        done = simian_test(shop, "--dry-run", "--json")
    assert (done.returncode, any("ConfigMap db" in note for note in json.loads(done.stdout)["notes"])) == (0, True)


@pytest.mark.slow
def test_dry_run_prints_the_annotation(shop):
    mount_config_map(shop)
    words = shlex.split(json.loads(simian_test(shop, "--dry-run", "--json").stdout)["discovery"]["annotate_command"])
    assert words[-3:] == ["deployment", "web", "simian-army/dependencies=db"]
    assert words[-1] in simian_test(shop, "--dry-run").stdout


@pytest.mark.slow
def test_connection_is_tested_and_reported(shop, monkeypatch):
    peers = {Peer("10.96.0.77", 5432), Peer("203.0.113.5", 443)}
    monkeypatch.setattr(ExperimentContext, "peers", peers)
    monkeypatch.setattr(Runner, "run_test", lambda _runner, _planned: None)
    document = json.loads(simian_test(shop, "--request", "/products", "--json").stdout)
    assert [test["dependency"] for test in document["tests"]] == ["", "", "db"]
    assert document["discovery"]["dependencies"][0]["source"] == {"kind": "connection", "name": "10.96.0.77:5432"}
    assert document["discovery"]["outside_addresses"] == ["203.0.113.5:443"]
    assert "203.0.113.5:443" in simian_test(shop).stdout


@pytest.mark.slow
def test_run_ends_at_its_current_limit_before_the_intents_deadline(shop):
    def measure(progress):
        shop.clock.passed += 21 * 60
        if progress.wait(0):
            raise Stopped
        return ResilienceTest("startup", is_complete=True)

    with pytest.MonkeyPatch.context() as monkeypatch:
        replace_measurement(monkeypatch, measure)
        monkeypatch.setattr("simian_army.app.context.SystemClock", lambda: shop.clock)
        done = simian_test(shop)
    with shop.app() as app:
        (intent,) = events(app, Phase.INTENDED)
    assert (done.returncode, "timeout" in done.stdout, intent.data["hold"] > 3 * 3600) == (4, True, True), done
