"""A test pod in the engine: what denies it, what ends it, and that it never counts as a fault."""

import json
from contextlib import contextmanager

import pytest

from simian_army.agent.config_in_force import agent_for_run
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Selector
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.util.errors import Yielded
from simian_army.engine import hold
from simian_army.features.resilience.replica import Stopped
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.current_waits import TESTING, current_wait
from simian_army.results.runs.run_results import result_of
from tests.stories.game_days import write_steps
from tests.stories.resilience_results import WEAKNESS, replace_measurement
from tests.stories.restricted_user import restricted_to
from tests.stories.rollouts import ROLLOUT_CRD
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    EVICT_PODS,
    Shop,
    denials,
    events,
    revert_all,
    run_monkey,
    running_agent,
    workload,
)
from tools.cluster.waiting import until
from tools.command import run_simian

OPT_IN = "simian-army/resilience"
TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 1h}, with: {only: [shutdown]}}"
WITH_ROLLOUTS = TESTS.replace("with:", "select: {kinds: [deployment, rollout]}, with:")
PASSED = ResilienceTest("shutdown", evidence="served", is_complete=True)


@pytest.fixture(autouse=True)
def results(shop: Shop, monkeypatch):
    """Opt shop/web in. Its shutdown test lasts until the run ends, or until the returned list has a result."""
    results = []

    def measure(progress):
        while not results:
            if progress.wait(0.02):
                raise Stopped
        if isinstance(results[0], BaseException):
            raise results[0]
        return results[0]

    replace_measurement(monkeypatch, measure)
    monkeypatch.setattr(hold, "CONSENT_EVERY", 0.05)
    shop.opt_in_to_tests("web")
    shop.configure(TESTS, EVICT_PODS)
    return results


def simian(shop, *words):
    return run_simian(*words, "-c", str(shop.config), cwd=shop.folder)


def extra_pods(shop):
    names = (pod["metadata"]["name"] for pod in shop.server.objects("Pod"))
    return [name for name in names if name.startswith("simian-test-")]


def uid(shop, pod):
    return shop.get("Pod", pod)["metadata"]["uid"]


@contextmanager
def running_test(shop, **options):
    with shop.app(**options) as app:
        run = run_monkey(app, "tests").run.id
        until("the test to begin", lambda: events(app, Phase.OBSERVED, run=run), 60, 0.02)
        assert len(extra_pods(shop)) == 1
        yield app, run


def ending(app, run):
    until("the revert", lambda: app.fault_holder.tick() or events(app, Phase.REVERTED, run=run), 60, 0.02)
    return result_of(events(app, run=run)).kind


@pytest.mark.parametrize(
    "option",
    [
        ("--request", "products"),
        ("--port", "70000"),
        ("--header", "A"),
        ("--header", "A: b\r\nC: d"),
        ("--dependency", "a:b"),
        ("--request", "/products", "--request", "cart"),
        ("--optional", "cache", "--required", "cache:6379"),
    ],
)
def test_bad_option_is_a_usage_error(shop, option):
    done = simian(shop, "test", "shop/web", *option)
    assert (done.returncode, option[0].removeprefix("--") in done.stderr) == (2, True), done


def test_dry_run_lists_the_tests_and_creates_nothing(shop):
    pod = {"initContainers": [{"name": "migrate", "image": "example.invalid/migrate:1"}]}
    shop.change("Deployment", "web", {"spec": {"template": {"spec": pod}}})
    assert shop.server.settle(60)
    shop.configure(dry_run=True)
    document = json.loads(simian(shop, "test", "shop/web", "--dependency", "cache:6379", "--json").stdout)
    tests = [(test["name"], test["dependency"]) for test in document["tests"]]
    assert (document["revision"], tests) == ("2", [("startup", ""), ("shutdown", ""), ("dependency", "cache")])
    assert any("migrate" in note for note in document["notes"])
    assert not events_of(shop, Phase.INTENDED)
    assert not extra_pods(shop)


def events_of(shop, phase):
    with shop.app() as app:
        return events(app, phase)


def opt_in_elsewhere(shop):
    shop.label("Deployment", "web", OPT_IN, None)
    shop.label("Namespace", "shop", OPT_IN, "enabled")


@pytest.mark.slow
@pytest.mark.parametrize(
    "prevent",
    [
        opt_in_elsewhere,
        lambda shop: simian(shop, "halt", "--reason", "an incident"),
        lambda shop: shop.configure(safety=ALWAYS_BLACKOUT),
        lambda shop: shop.configure(safety="protected: [shop]"),
    ],
    ids=["opt-in", "halt", "blackout", "protected"],
)
def test_guard_prevents_the_test(shop, results, prevent):
    results.append(PASSED)
    prevent(shop)
    done = simian(shop, "test", "shop/web", "--only", "shutdown")
    assert done.returncode == 3, done
    assert not events_of(shop, Phase.INTENDED)


@pytest.mark.slow
def test_concurrent_tests_are_limited(shop):
    spec = {"selector": {"app": "search"}, "ports": [{"port": 80}]}
    shop.create(
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "search", "namespace": "shop"}, "spec": spec}
    )
    shop.opt_in_to_tests("search")
    shop.configure(TESTS, more="resilience: {concurrent: 1}")
    with running_test(shop) as (app, _):
        again = run_monkey(app, "tests", 1)
        assert (again.taken, len(extra_pods(shop))) == ([], 1)
        assert "budget" in denials(again)
        revert_all(app)


@pytest.mark.slow
@pytest.mark.parametrize(
    "stop",
    [
        lambda shop, _: shop.label("Deployment", "web", OPT_IN, None),
        lambda shop, _: simian(shop, "halt", "--reason", "an incident"),
        lambda _, results: results.append(RuntimeError("a bug")),
    ],
    ids=["opt-out", "halt", "bug"],
)
def test_interrupted_test_is_inconclusive(shop, results, stop):
    with running_test(shop) as (app, run):
        stop(shop, results)
        assert ending(app, run) == "inconclusive"
    assert not extra_pods(shop)


@pytest.mark.slow
@pytest.mark.parametrize("cleaner", ["revert", "watchdog", "next agent"])
def test_pod_is_deleted_after_a_crash(shop, monkeypatch, cleaner):
    monkeypatch.setattr("simian_army.extensions.resilience.runs.ResilienceExtension.start", lambda *_: None)
    with shop.app(watchdog=cleaner == "watchdog") as app:
        run = run_monkey(app, "tests").run.id
        assert extra_pods(shop)
    if cleaner == "revert":
        assert simian(shop, "revert", "--all").returncode == 0
    elif cleaner == "watchdog":
        shop.clock.passed += 7200
        until("the watchdog to delete the pod", lambda: not extra_pods(shop), 60)
    with shop.app() as app:
        app.recovery.recover()
        assert ending(app, run) == "inconclusive"
    assert not extra_pods(shop)


@pytest.mark.slow
def test_faults_and_tests_do_not_limit_each_other(shop, results):
    shop.configure(TESTS, EVICT_PODS, budget="cooldown: 1h, per_day: 1, concurrent: 1")
    with running_test(shop) as (app, run):
        assert simian(shop, "ready", "shop/web").returncode == 0
        assert not run_monkey(app, "pods", 2, only=uid(shop, extra_pods(shop)[0])).taken
        eviction = run_monkey(app, "pods", only=uid(shop, shop.pods("web")[0]))
        assert eviction.taken, denials(eviction)
        results.append(PASSED)
        assert ending(app, run) == "passed"
        assert run_monkey(app, "tests", 1).taken
        revert_all(app)


@pytest.mark.slow
def test_test_pod_is_not_counted_as_a_replica(shop):
    with running_test(shop) as (app, _):
        assert shop.server.settle(60)
        cluster = app.platforms["kubernetes"]
        (web,) = cluster.find(Selector("deployment", ("shop",), names=("web",)))
        (pod,) = cluster.find(Selector("pod", ("shop",), names=tuple(extra_pods(shop))))
        assert pod.group != web.group
        assert [health.ready for health in cluster.survey([web]).values()] == [len(shop.pods("web"))]
        revert_all(app)


@pytest.mark.slow
def test_yielding_is_inconclusive_and_keeps_the_weaknesses(shop, monkeypatch):
    found = iter([ResilienceTest("startup", weaknesses=(WEAKNESS,))])

    def measure(_progress):
        for test in found:
            return test
        raise Yielded("its node was cordoned")

    replace_measurement(monkeypatch, measure)
    done = simian(shop, "test", "shop/web")
    assert (done.returncode, "its node was cordoned" in done.stdout, WEAKNESS.evidence in done.stdout) == (
        4,
        True,
        True,
    ), done
    assert not extra_pods(shop)
    assert WEAKNESS.id in simian(shop, "why", "shop/web").stdout


@pytest.mark.slow
def test_ledger_stores_that_the_fault_is_a_test(shop, results):
    with running_test(shop) as (app, run):
        results.append(PASSED)
        assert ending(app, run) == "passed"
        assert [event.data["is_test"] for event in events(app, Phase.INTENDED, Phase.REVERTED)] == [True, True]


@pytest.mark.slow
def test_weakness_blocks_no_release_and_no_fault(shop, results):
    results.append(ResilienceTest("shutdown", weaknesses=(WEAKNESS,)))
    shop.configure(EVICT_PODS, budget="cooldown: 1h, per_day: 1")
    assert simian(shop, "test", "shop/web", "--only", "shutdown").returncode == 1
    assert simian(shop, "ready", "shop/web").returncode == 0
    rows = simian(shop, "audit").stdout.splitlines()
    assert any(Phase.TESTED in row and WEAKNESS.id in row for row in rows)
    with shop.app() as app:
        assert run_monkey(app, "pods", only=uid(shop, shop.pods("web")[0])).taken


@pytest.mark.slow
@pytest.mark.parametrize("step", ["{fault: test-pod, target: shop/web}", "{monkey: tests}"])
def test_game_day_refuses_a_test(shop, results, step):
    results.append(PASSED)
    done = simian(shop, "gameday", str(write_steps(shop, step)))
    assert (done.returncode, "simian test" in done.stderr) == (2, True), done


@pytest.mark.slow
@pytest.mark.parametrize(("monkey", "names"), [(TESTS, {"web"}), (WITH_ROLLOUTS, {"web", "app"})])
def test_rollouts_are_selected_on_request(shop, monkey, names):
    shop.create(ROLLOUT_CRD, workload("Rollout", "app", {}) | {"apiVersion": "argoproj.io/v1alpha1"})
    shop.opt_in_to_tests("app", "Rollout")
    shop.configure(monkey, dry_run=True)
    with shop.app() as app:
        assert {target.name for target in run_monkey(app, "tests").candidates.eligible} == names


@pytest.mark.parametrize(("monkey", "verbs"), [(TESTS, []), (WITH_ROLLOUTS, [["get", "list"]])])
def test_rbac_covers_selected_rollouts(shop, monkey, verbs):
    shop.configure(monkey)
    objects = json.loads(simian(shop, "rbac", "--json", "-n", "simian").stdout)["items"]
    rules = [rule for obj in objects for rule in obj.get("rules", ())]
    assert [rule["verbs"] for rule in rules if "rollouts" in rule["resources"]] == verbs


@pytest.mark.slow
def test_verdict_ignores_kinds_that_the_printed_role_cannot_list(shop, results):
    results.append(PASSED)
    shop.configure(TESTS, cluster="namespaces: [shop]")
    objects = json.loads(simian(shop, "rbac", "--json", "-n", "simian").stdout)["items"]
    roles = {}
    for role in (obj for obj in objects if "rules" in obj):
        roles.setdefault(role["metadata"].get("namespace", ""), []).extend(role["rules"])
    with restricted_to(shop, roles):
        done, missing = (simian(shop, "test", name, "--only", "shutdown") for name in ("shop/web", "shop/app"))
    assert (done.returncode, "rollouts" in done.stdout + done.stderr) == (0, False), done
    assert (missing.returncode, "rollouts" in missing.stderr) == (2, True), missing


def miss_the_agent_once(monkeypatch):
    lookups = iter([lambda _: None])

    def look_up(fleet):
        return next(lookups, agent_for_run)(fleet)

    monkeypatch.setattr("simian_army.actions.runs.client.agent_for_run", look_up)


@pytest.mark.slow
def test_uses_an_agent_that_took_the_lease_meanwhile(shop, results, monkeypatch):
    results.append(PASSED)
    miss_the_agent_once(monkeypatch)
    with shop.app() as app, running_agent(app):
        done = simian(shop, "test", "shop/web", "--only", "shutdown")
    assert done.returncode == 0, done


@pytest.mark.slow
def test_game_day_uses_an_agent_that_took_the_lease_meanwhile(shop, monkeypatch):
    miss_the_agent_once(monkeypatch)
    with shop.app() as app, running_agent(app):
        done = simian(shop, "gameday", str(write_steps(shop, "{monkey: pods, target: shop/web}")))
    assert (done.returncode, shop.evictions()) == (0, 1), done


@pytest.mark.parametrize(("use", "kind"), [("resilience", "statefulset"), ("chaos", "pod")])
def test_unsupported_kinds_are_rejected(shop, use, kind):
    shop.configure(f"{{name: a, use: {use}, on: kubernetes, schedule: {{every: 1h}}, select: {{kinds: [{kind}]}}}}")
    done = simian(shop, "plan")
    assert (done.returncode, "monkeys[0].select.kinds" in done.stderr) == (2, True), done


@pytest.mark.slow
def test_check_applies_the_cooldown_only_to_faults(shop):
    shop.configure(TESTS, EVICT_PODS, budget="cooldown: 30d")
    output = simian(shop, "check").stdout
    assert ("monkeys[0].schedule" in output, "monkeys[1].schedule" in output) == (False, True), output


@pytest.mark.slow
def test_countdown_shows_the_deadline_as_an_upper_limit(shop):
    with running_test(shop) as (app, run):
        wait = current_wait(read_record(events(app, run=run)), app.context.clock.now())
        revert_all(app)

    assert (wait.what, wait.until) == (TESTING, None)


@pytest.mark.slow
@pytest.mark.parametrize(("more", "minutes"), [("", 52), ("resilience: {timeout: 20m}", 20)])
def test_time_limit_grows_with_the_plan_unless_it_is_configured(shop, more, minutes):
    spec = {"clusterIP": "10.96.0.77", "ports": [{"port": 6379}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db", "namespace": "shop"}, "spec": spec})
    shop.annotate("Deployment", "web", "simian-army/dependencies", "db")
    shop.annotate("Deployment", "web", "simian-army/requests", "/products /cart")
    shop.configure(TESTS.replace("shutdown", "shutdown, dependency"), more=more)
    with running_test(shop) as (app, _):
        deadline = shop.get("Pod", extra_pods(shop)[0])["spec"]["activeDeadlineSeconds"]
        revert_all(app)
    assert deadline / 60 == pytest.approx(minutes, abs=1.5)
