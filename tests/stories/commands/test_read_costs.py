"""What a command reads depends on its question, and an injection's guards always read the current state."""

import pytest

from simian_army.app.callers import pod_source
from tests.console.faults import INJECTED, WEB, record
from tests.console.visitor import visiting
from tests.console.was_it_us import ask
from tests.stories.shop import EVICT_PODS, OPT_IN, run_monkey, workload
from tools.command import run_simian

pytestmark = pytest.mark.slow


def record_reads(shop, monkeypatch):
    paths = []
    answer = shop.server.answer

    def recording(request):
        paths.append(request.path)
        return answer(request)

    monkeypatch.setattr(shop.server, "answer", recording)
    return paths


@pytest.mark.parametrize("command", ["plan", "check"])
def test_requests_do_not_grow_with_the_workloads(shop, monkeypatch, command):
    shop.configure(EVICT_PODS)
    paths = record_reads(shop, monkeypatch)
    counts = []
    for numbers in (range(6), range(6, 26)):
        shop.create(*(workload("Deployment", f"api-{n}", {OPT_IN: "enabled"}, replicas=2) for n in numbers))
        paths.clear()
        assert run_simian(command, cwd=shop.folder).returncode == 0
        counts.append(len(paths))
    assert counts[1] < counts[0] + 10


@pytest.mark.parametrize("command", ["why", "conform", "inject pod-evict --dry-run", "once pods --dry-run --target"])
def test_a_named_target_is_searched_in_its_namespace(shop, monkeypatch, command):
    other = workload("Deployment", "front", {}, replicas=1)
    other["metadata"]["namespace"] = "portal"
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "portal"}}, other)
    shop.configure(EVICT_PODS)
    paths = record_reads(shop, monkeypatch)
    assert "shop/web" in run_simian(*command.split(), "shop/web", cwd=shop.folder).stdout
    assert [path for path in paths if "/replicasets" in path and "/shop/" not in path] == []
    assert paths.count("/api/v1/pods") <= 1, "only the search for callers lists the pods without a workload"


@pytest.mark.parametrize("command", ["conform", "inject pod-evict --dry-run"])
def test_a_prefix_that_is_a_kind_is_searched_everywhere(shop, command):
    shop.configure(EVICT_PODS)
    assert "shop/web" in run_simian(*command.split(), "deployments/web", cwd=shop.folder).stdout


def test_was_it_us_finds_a_fault_in_another_namespace_without_listing_all_pods(shop, monkeypatch):
    caller = workload("Deployment", "front", {}, replicas=1)
    caller["metadata"]["namespace"] = "portal"
    caller["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "API", "value": "http://web.shop"}]
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "portal"}}, caller)
    shop.configure(EVICT_PODS)
    with shop.app() as app, visiting(shop) as visitor:
        record(app, WEB, INJECTED)
        assert "The fault was on a dependency that it calls" in ask(visitor, "portal/front")
        shop.clock.passed += 1
        paths = record_reads(shop, monkeypatch)
        ask(visitor, "shop/web")
    assert paths.count("/api/v1/pods") <= 1, "only the search for callers lists the pods without a workload"


def test_the_guards_of_an_injection_see_an_opt_out_since_their_last_read(shop):
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        monkey = app.monkeys_by_name["pods"]
        for target in monkey.find():
            monkey.platform.read(target)
        shop.label("Namespace", "shop", "simian-army/opt-out", "true")
        outcome = run_monkey(app, "pods")
    assert not outcome.taken
    assert not outcome.candidates.eligible


def test_the_guards_and_the_measurements_share_one_search_for_callers(shop, monkeypatch):
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        pods = app.monkeys_by_name["pods"].find()
        callers = app.engine_context.find_callers(pods)
        paths = record_reads(shop, monkeypatch)
        assert pod_source(app, app.platforms["kubernetes"], for_pods=True).callers(pods) == callers
    assert not paths
