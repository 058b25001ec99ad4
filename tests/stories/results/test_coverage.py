"""``simian coverage`` shows which workloads are tested. Reports and ``conform`` show the same figures."""

import json
import re
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.app.fleet import build_fleet
from simian_army.app.monitoring import start_monitoring
from simian_army.app.queries.coverage import read_coverage
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.engine import observe
from tests.stories.failures import DELETE_WEB, run_that_fails, simian
from tests.stories.large_fleet import FAILING, HEALTHY, open_large_fleet
from tests.stories.resilience_results import DRAINS, DROPS_REQUESTS, record_test
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    EVICT_PODS,
    OPT_IN,
    Shop,
    finish,
    monkey,
    revert_all,
    run_monkey,
    workload,
)
from tools.cluster.waiting import until
from tools.command import run_in_terminal

WEB = "shop/Deployment/web"


def rows(shop: Shop, *options: str) -> dict:
    table = json.loads(simian(shop, "coverage", "--json", *options).stdout)
    return {row["name"]: row for row in table["workloads"]}


def states(shop: Shop, *options: str) -> dict[str, str]:
    return {name: row["state"] for name, row in rows(shop, "-n", "shop", *options).items()}


def evict(shop: Shop, group: str = WEB) -> str:
    with shop.app() as app:
        run = run_monkey(app, "pods", only=group).run.id
        finish(app)
    return run


def test_every_workload_has_a_row(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    run = evict(shop)

    assert states(shop) == {
        "shop/checkout": "never run",
        "shop/web": "passed",
        "shop/cart": "not opted in",
        "shop/log-agent": "not opted in",
        "shop/search": "not opted in",
    }
    assert rows(shop)["shop/web"]["cells"]["pod-evict"]["run"] == run
    last_line = simian(shop, "coverage", "-n", "shop").stdout.splitlines()[-1]
    assert last_line == "1 of 2 opted-in workloads tested, 0 of them measured; 3 have not opted in"


@pytest.mark.slow
def test_new_revision_outdates_a_result(shop: Shop) -> None:
    evict(shop)
    shop.change("Deployment", "web", {"spec": {"template": {"metadata": {"annotations": {"release": "2"}}}}})
    assert shop.server.settle(60)
    assert states(shop)["shop/web"] == "outdated"


@pytest.mark.slow
@pytest.mark.parametrize(("days", "state"), [(29, "passed"), (31, "outdated"), (900, "outdated")])
def test_age_outdates_a_result(shop: Shop, days: int, state: str) -> None:
    evict(shop)
    shop.clock.off = timedelta(days=days)
    with shop.app() as app, build_fleet(app.context) as fleet:
        assert {row.id: row.state for row in read_coverage(fleet).workloads}[WEB] == state


@pytest.mark.slow
def test_monkey_that_selects_by_node_is_listed(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", select="{nodes: [node-a], labels: app=web}"))
    found = rows(shop)
    assert (found["shop/web"]["monkeys"], found["shop/checkout"]["monkeys"]) == (["pods"], [])


@pytest.mark.slow
def test_denials_name_their_guard(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    evict(shop, "shop/Deployment/checkout")  # its PodDisruptionBudget allows no eviction

    found = rows(shop)

    cells = [found[name]["cells"]["pod-evict"] for name in ("shop/checkout", "kube-system/dns")]
    assert [(cell["state"], cell["detail"].partition(":")[0]) for cell in cells] == [
        ("denied", "quorum"),
        ("denied", "protected"),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "quorum", "state", "reason"),
    [
        (0, "", "never run", "scaled to zero"),
        (1, "", "denied", "quorum: the workload has 1 pod"),
        (1, "keep: 0", "denied", "spare_lone"),
        (1, "keep: 0, spare_lone: false", "never run", ""),
        (2, "spare: {ordinal_zero: true}", "never run", ""),
        (2, "keep: 2", "denied", "2 must stay ready"),
    ],
)
def test_small_workload_is_explained_before_any_run(
    shop: Shop, replicas: int, quorum: str, state: str, reason: str
) -> None:
    shop.configure(EVICT_PODS, safety=f"quorum: {{{quorum}}}", budget="at_least_one: true")
    shop.create(workload("StatefulSet", "admin", {OPT_IN: "enabled"}, replicas=replicas))

    cell = rows(shop)["shop/admin"]["cells"]["pod-evict"]

    assert cell["state"] == state
    assert reason in cell["detail"]


@pytest.mark.slow
def test_failure_is_an_open_weakness(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)

    web = rows(shop)["shop/web"]

    assert (web["state"], [weakness["run"] for weakness in web["weaknesses"]]) == ("failed", [run])
    assert run in simian(shop, "coverage").stdout


@pytest.mark.slow
def test_fault_that_was_cut_short_tests_nothing(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0)  # no kubelet restarts the pod, so there is no effect to wait for
    monkeypatch.setattr(observe, "LONGEST_SHUTDOWN", 0)
    shop.configure(monkey("held", "pod-failure", select="{labels: app=web}", hold="1h"))
    with shop.app() as app:
        assert run_monkey(app, "held").taken
        revert_all(app)
    assert states(shop)["shop/web"] == "inconclusive"


@pytest.mark.slow
def test_resilience_tests_have_columns(shop: Shop) -> None:
    shop.opt_in_to_tests("search")
    record_test(shop, DROPS_REQUESTS, ResilienceTest("startup", is_complete=True))

    found = rows(shop)

    cells = {test: found["shop/web"]["cells"][test]["state"] for test in ("startup", "shutdown", "dependency")}
    assert cells == {"startup": "passed", "shutdown": "failed", "dependency": "never run"}
    assert [each["name"] for each in found["shop/web"]["weaknesses"]] == ["drops-requests-on-shutdown"]
    assert found["shop/search"]["state"] == "never run"


@pytest.mark.slow
def test_weakness_stays_open_until_a_test_rules_it_out(shop: Shop) -> None:
    def web() -> tuple[str, int]:
        row = rows(shop)["shop/web"]
        return row["state"], len(row["weaknesses"])

    record_test(shop, DROPS_REQUESTS, revision="7")
    record_test(shop, ResilienceTest("shutdown", evidence="the test pod did not start"))
    assert web() == ("failed", 1)
    record_test(shop, DRAINS)
    assert web() == ("passed", 0)


@pytest.mark.slow
def test_dry_run_tests_nothing(shop: Shop) -> None:
    shop.configure(EVICT_PODS, dry_run=True)
    evict(shop)
    assert states(shop)["shop/web"] == "never run"


@pytest.mark.slow
def test_same_name_in_two_kinds(shop: Shop) -> None:
    shop.create(workload("DaemonSet", "web", {OPT_IN: "enabled"}))
    assert {WEB, "shop/DaemonSet/web"} <= states(shop).keys()


@pytest.mark.slow
def test_owner_filter(shop: Shop) -> None:
    shop.label("Deployment", "web", "simian-army/owner", "storefront")
    assert list(rows(shop, "--owner", "storefront")) == ["shop/web"]
    typo = simian(shop, "coverage", "--owner", "storfront")
    assert (typo.returncode, "storefront" in typo.stderr) == (2, True)


@pytest.mark.slow
def test_fail_under(shop: Shop) -> None:
    evict(shop)
    codes = {
        percent: simian(shop, "coverage", "-n", "shop", "--fail-under", percent).returncode
        for percent in ("50", "50.1", "101", "nan")
    }
    assert codes == {"50": 0, "50.1": 1, "101": 2, "nan": 2}


@pytest.mark.slow
def test_unreadable_namespace_does_not_pass_a_pipeline(shop: Shop) -> None:
    shop.configure(EVICT_PODS, cluster="namespaces: [shop, payments]")
    evict(shop)
    with shop.refusing("GET", "/payments/"):
        done = simian(shop, "coverage", "--fail-under", "50")
    assert (done.returncode, "payments" in done.stderr) == (4, True)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["coverage.html", "coverage.md"])
def test_output_file(shop: Shop, name: str) -> None:
    assert simian(shop, "coverage", "-n", "shop", "--output", name).returncode == 0
    content = (shop.folder / name).read_text()
    assert "shop/checkout" in content
    assert "0 of 2 opted-in workloads tested; 3 have not opted in" in content


@pytest.mark.slow
def test_period_report_and_conform_agree(shop: Shop) -> None:
    evict(shop)
    table = json.loads(simian(shop, "coverage", "--json").stdout)

    report = json.loads(simian(shop, "report", "--since", "90d", "--format", "json").stdout)
    conform = json.loads(simian(shop, "conform", "--json").stdout)["coverage"]

    assert (report["status"], report["coverage"]["workloads"]) == ("inconclusive", table["workloads"])
    assert (conform["tested"], conform["opted_in"]) == (table["tested"], table["opted_in"]) == (1, 2)
    assert "shop/Deployment/checkout" in conform["untested"]
    for form in ("html", "markdown", "junit"):
        assert "shop/checkout" in simian(shop, "report", "--since", "90d", "--format", form).stdout


@pytest.mark.slow
def test_period_report_without_the_cluster(shop: Shop) -> None:
    evict(shop)
    with shop.refusing("GET", "/apis/apps/"):
        report = json.loads(simian(shop, "report", "--since", "90d", "--format", "json").stdout)
    assert (report["status"], report["coverage"], len(report["workloads"])) == ("inconclusive", None, 1)


@pytest.mark.slow
def test_leader_reports_coverage_as_metrics(shop: Shop) -> None:
    shop.configure(DELETE_WEB, cluster="namespaces: [shop]")
    with shop.app() as app, start_monitoring(app.context.loaded, lambda _: None) as monitoring:
        run_that_fails(shop, app)

        def samples() -> list[str]:
            lines = monitoring.metrics.reply().body.decode().splitlines()
            return [line for line in lines if line.startswith(("simian_coverage", "simian_open_weaknesses"))]

        with monitoring.reporting_coverage(app):
            assert [line for line in until("the first read", samples, 60) if not line.endswith(" 0.0")] == [
                'simian_coverage_workloads{fleet="test",state="failed"} 1.0',
                'simian_coverage_workloads{fleet="test",state="never run"} 1.0',
                'simian_coverage_workloads{fleet="test",state="not opted in"} 3.0',
                'simian_open_weaknesses{fleet="test",namespace="shop"} 1.0',
            ]
            app.context.lease.release()
            assert samples() == []


@pytest.mark.slow
def test_refusal_of_a_service_shows_for_its_workload(shop: Shop) -> None:
    spec = {"selector": {"app": "web"}, "ports": [{"port": 53, "protocol": "UDP"}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "udp", "namespace": "shop"}, "spec": spec})
    slow = monkey("slow", "service-latency", select="{names: [udp]}")
    shop.label("Service", "udp", OPT_IN, "enabled")
    shop.configure(slow, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    with shop.app() as app:
        assert run_monkey(app, "slow").denied

    cells = {name: row["cells"].get("service-latency") for name, row in rows(shop).items()}
    assert cells["shop/web"]["state"] == "denied"
    assert "UDP" in cells["shop/web"]["detail"]
    assert cells["shop/checkout"]["state"] == "never run"


@pytest.mark.slow
def test_table_omits_unused_tests_and_is_never_split(shop: Shop) -> None:
    faults = (
        "pod-evict",
        "pod-delete",
        "pod-failure",
        "network-partition",
        "rollout-restart",
        "node-cordon",
        "node-taint",
    )
    shop.configure(*(monkey(fault, fault) for fault in faults))
    heads = simian(shop, "coverage", "-n", "shop").stdout.splitlines()[0].split()
    screen = run_in_terminal("coverage", "-n", "shop", cwd=shop.folder).stdout
    assert sorted(heads) == sorted(["WORKLOAD", "OWNER", "OVERALL", *map(str.upper, faults)])
    assert screen.count("WORKLOAD") == 1
    assert max(map(len, screen.splitlines())) <= 100
    assert [fault for fault in faults if fault not in screen] == []

    shop.opt_in_to_tests("web")
    assert "SHUTDOWN" in simian(shop, "coverage", "-n", "shop").stdout


@pytest.mark.slow
def test_past_blackout_is_not_the_current_state(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=ALWAYS_BLACKOUT)
    evict(shop)
    shop.configure(EVICT_PODS)

    cell = rows(shop)["shop/web"]["cells"]["pod-evict"]

    assert (cell["state"], cell["detail"]) == ("never run", "")


def test_denial_for_a_missing_pod_is_not_the_current_state(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    for node in ("node-a", "node-b", "node-c"):
        shop.change("Node", node, {"spec": {"unschedulable": True}})
    shop.change("Deployment", "web", {"spec": {"replicas": 9}})

    assert "by quorum" in simian(shop, "once", "pods", "--target", "shop/web").stdout
    assert rows(shop)["shop/web"]["cells"]["pod-evict"]["state"] == "never run"


@pytest.mark.slow
def test_large_fleet_is_folded_only_in_a_terminal(tmp_path: Path) -> None:
    with open_large_fleet(tmp_path, 20) as fleet:
        folded = fleet.terminal("coverage").stdout
        expanded = [fleet.terminal("coverage", "--verbose"), fleet.terminal("coverage", "--owner", "media")]
        piped = fleet.pipe("coverage").stdout.splitlines()

    assert HEALTHY not in folded
    assert [name for name in FAILING if name not in folded] == []
    assert all(HEALTHY in done.stdout for done in expanded)
    assert len([line for line in piped if re.match(r"\w+/\S+ +\w+ ", line)]) == 20
    assert len([line for line in piped if fleet.runs["ads/api"] in line and line.endswith("were ready")]) == 1
