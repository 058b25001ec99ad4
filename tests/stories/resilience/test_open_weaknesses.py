"""Every view shows a workload with an open weakness as failed, until a test, an exemption or a removal ends that."""

import json
from datetime import timedelta

import pytest

from simian_army.app.fleet import build_fleet
from simian_army.app.queries.coverage import read_coverage
from simian_army.core.model.resilience.discovery import Source
from simian_army.core.model.resilience.model import ResilienceTest, Weakness
from simian_army.core.util.values import replace
from simian_army.monitoring.coverage_counts import CoverageCounts
from simian_army.results.fleet.coverage import Coverage
from tests.stories.failures import simian
from tests.stories.resilience_results import DRAINS, DROPS, DROPS_REQUESTS, WEAKNESS, record_test
from tests.stories.shop import EVICT_PODS, Shop, finish, run_monkey, workload

pytestmark = pytest.mark.slow

WEB = "shop/Deployment/web"
STARTS = ResilienceTest("startup", is_complete=True)
NO_TIMEOUT = Weakness("no-timeout", "no response within 65 s", "Set a timeout.")


def hangs(dependency: str, **fields) -> ResilienceTest:
    return ResilienceTest("dependency", dependency, NO_TIMEOUT.evidence, (NO_TIMEOUT,), is_complete=True, **fields)


def copes(dependency: str) -> ResilienceTest:
    return ResilienceTest("dependency", dependency, ruled_out=(NO_TIMEOUT.id,), is_complete=True)


def coverage(shop: Shop) -> Coverage:
    with shop.app() as app, build_fleet(app.context) as fleet:
        return read_coverage(fleet)


def web(shop: Shop):
    return next(row for row in coverage(shop).workloads if row.id == WEB)


def as_json(shop: Shop, *command: str) -> dict:
    return json.loads(simian(shop, *command).stdout.splitlines()[0])


def period(shop: Shop) -> dict:
    return json.loads(simian(shop, "report", "--since", "1d", "--format", "json").stdout)


def annotate(shop: Shop, key: str, value: str | None) -> None:
    shop.change("Deployment", "web", {"metadata": {"annotations": {f"simian-army/{key}": value}}})


def release(shop: Shop, **template) -> None:
    template = template or {"metadata": {"annotations": {"release": str(shop.clock.now())}}}
    shop.change("Deployment", "web", {"spec": {"template": template}})
    assert shop.server.settle(60)


def evict(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "pods", only=WEB)
        finish(app)


def add_service(shop: Shop, name: str) -> None:
    spec = {"selector": {"app": name}, "ports": [{"port": 6379}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec})


def test_later_pass_hides_no_weakness(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    record_test(shop, DROPS_REQUESTS)
    release(shop)
    evict(shop)

    report = period(shop)

    assert web(shop).state == "failed"
    assert CoverageCounts.of(coverage(shop)).workloads["failed"] == 1
    assert as_json(shop, "why", "shop/web", "--json")["failed"] == [WEB]
    assert as_json(shop, "why", "-n", "shop", "--json")["failed"] == [WEB]
    assert [(each["status"], each["tests"], each["bad"]) for each in report["workloads"]] == [("failed", 2, 1)]
    assert (report["status"], "1 of 2 tests failed" in report["summary"]) == ("failed", True)


def test_weakness_is_shown_but_blocks_no_release(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    evict(shop)
    record_test(shop, DROPS_REQUESTS)

    def ready(name: str = "shop/web") -> tuple[int, list[str], bool]:
        answer = as_json(shop, "ready", name, "--json")
        return answer["exit_code"], answer["failed"], bool(answer["weaknesses_error"])

    assert ready() == ready("shop") == (0, [WEB], False)
    assert ready("shop/checkout")[1] == []
    assert DROPS in simian(shop, "ready", "shop/web").stdout
    assert DROPS in simian(shop, "suggest", "shop/web").stdout
    annotate(shop, f"exempt.{DROPS}", "rewrite, until 2099-01-01")
    assert ready() == (0, [], False)
    with shop.refusing("GET", "/deployments"):
        assert ready() == (0, [WEB], True)


@pytest.mark.parametrize(
    "command", ["coverage", "coverage --json", "why shop/web", "conform shop/web", "report --since 1d"]
)
def test_annotation_cannot_write_into_a_ci_log(shop: Shop, command: str) -> None:
    record_test(shop, DROPS_REQUESTS)
    annotate(shop, f"exempt.{DROPS}", f"a\nFORGED\n::error::b {'c' * 90} ::error::d ##[error]e, until 2099-01-01")

    printed = simian(shop, *command.split()).stdout

    assert ("FORGED" in printed, "##[" in printed) == (True, False)
    assert not [line for line in printed.splitlines() if line.lstrip().startswith(("FORGED", "::"))]


def test_outdated_failure_does_not_count_as_tested(shop: Shop) -> None:
    record_test(shop, DROPS_REQUESTS)
    assert web(shop).is_tested
    release(shop)
    assert (web(shop).state, web(shop).is_tested) == ("failed", False)


def test_opting_out_closes_nothing(shop: Shop) -> None:
    record_test(shop, DROPS_REQUESTS)
    shop.label("Deployment", "web", "simian-army/opt-out", "true")
    assert (web(shop).opted_in, web(shop).state) == (False, "failed")


def test_weakness_from_before_the_period_fails_its_report(shop: Shop) -> None:
    shop.clock.off = -timedelta(days=3)
    record_test(shop, DROPS_REQUESTS)
    shop.clock.off = timedelta(0)

    assert (period(shop)["status"], period(shop)["workloads"]) == ("failed", [])
    assert "<failure" in simian(shop, "report", "--since", "1d", "--format", "junit").stdout


def test_only_the_same_test_is_a_retest(shop: Shop) -> None:
    def retests() -> list[str]:
        return [problem["retest"] for problem in period(shop)["workloads"][0]["problems"]]

    record_test(shop, DROPS_REQUESTS)
    record_test(shop, STARTS)
    assert retests() == ["not yet"]
    record_test(shop, DRAINS)
    assert ("passed" in retests()[0], period(shop)["workloads"][0]["status"]) == (True, "passed")


def test_startup_alone_is_inconclusive(shop: Shop) -> None:
    record_test(shop, STARTS)
    assert (web(shop).state, web(shop).is_tested) == ("inconclusive", False)
    assert period(shop)["workloads"][0]["status"] == "inconclusive"
    record_test(shop, DRAINS)
    assert web(shop).state == "passed"


def test_one_dependency_does_not_cover_another(shop: Shop) -> None:
    add_service(shop, "cache")
    add_service(shop, "db")
    record_test(shop, copes("cache"))
    assert web(shop).state == "passed"

    annotate(shop, "dependencies", "cache, db.shop:5432")
    assert web(shop).state == "inconclusive"

    record_test(shop, hangs("db"))
    release(shop)
    record_test(shop, copes("cache"), ResilienceTest("dependency", "db", "the pod did not start"), revision="2")
    assert web(shop).cells["dependency"].state == "failed"

    record_test(shop, copes("db"), revision="2")
    assert web(shop).state == "passed"


def test_exemption_applies_when_it_is_read(shop: Shop) -> None:
    record_test(shop, DROPS_REQUESTS)
    until = (shop.clock.now() + timedelta(days=2)).date()
    annotate(shop, f"exempt.{DROPS}", f"being rewritten, until {until}")

    row = web(shop)

    assert (row.state, row.weaknesses, [each.name for each in row.exempt_weaknesses]) == ("passed", (), [DROPS])
    assert CoverageCounts.of(coverage(shop)).exempt == {"shop": 1}
    assert as_json(shop, "why", "shop/web", "--json")["failed"] == []
    assert period(shop)["workloads"][0]["status"] == "passed"
    shop.clock.off = timedelta(days=4)
    assert web(shop).state == "failed"


def test_removed_exemption_opens_the_weakness(shop: Shop) -> None:
    record_test(shop, replace(DROPS_REQUESTS, weaknesses=(replace(WEAKNESS, exempt="exempt until 2099-01-01"),)))
    assert (web(shop).state, web(shop).cells["shutdown"].state) == ("failed", "failed")


@pytest.mark.parametrize("file", ["", "coverage.html", "coverage.md"])
def test_exempt_weakness_stays_visible(shop: Shop, file: str) -> None:
    record_test(shop, DROPS_REQUESTS)
    annotate(shop, f"exempt.{DROPS}", "rewrite, until 2099-01-01")
    printed = simian(shop, "coverage", *(["-o", file] if file else [])).stdout
    shown = (shop.folder / file).read_text() if file else printed
    assert (DROPS in shown, "rewrite" in shown) == (True, True)


def test_deleted_service_closes_its_weakness(shop: Shop) -> None:
    add_service(shop, "cache")
    record_test(shop, DRAINS, hangs("cache"), hangs("db"))
    assert [each.test for each in web(shop).weaknesses] == ["dependency cache"]
    assert len(as_json(shop, "why", "shop/web", "--json")["weaknesses"]) == 1


def test_domain_is_not_mistaken_for_a_deleted_service(shop: Shop) -> None:
    named = Source("option", "--dependency")
    record_test(shop, hangs("example.com", source=named), hangs("db.payments", source=named, is_service=True))
    assert [each.test for each in web(shop).weaknesses] == ["dependency example.com"]


def use(shop: Shop, *variables: dict) -> str:
    """Release shop/web with these environment variables, and return its revision."""
    container = {"name": "web", "image": "example.invalid/web:1", "env": list(variables)}
    release(shop, spec={"containers": [container]})
    return web(shop).revision


@pytest.mark.parametrize(
    ("source", "state"),
    [
        (Source("environment", "CACHE"), "passed"),
        (Source("annotation", "simian-army/dependencies"), "passed"),
        (Source("option", "--dependency"), "failed"),
        (Source("connection", "10.96.0.9:6379"), "failed"),
        (None, "failed"),
    ],
)
def test_release_closes_the_weakness_of_a_dropped_reference(shop: Shop, source: Source | None, state: str) -> None:
    add_service(shop, "cache")
    revision = use(shop, {"name": "CACHE", "value": "cache:6379"})
    record_test(shop, hangs("cache", source=source), revision=revision)

    use(shop, {"name": "RENAMED", "value": "redis://cache.shop.svc"})
    assert web(shop).state == "failed"

    record_test(shop, DRAINS, revision=use(shop))
    assert web(shop).state == state


def test_removing_an_annotation_is_not_a_release(shop: Shop) -> None:
    add_service(shop, "cache")
    record_test(shop, hangs("cache", source=Source("annotation", "simian-army/dependencies")))
    assert web(shop).state == "failed"
    annotate(shop, "dependencies", "cache")
    release(shop)
    assert web(shop).state == "failed"


def test_reference_in_a_config_map(shop: Shop) -> None:
    def use_config_map(name: str, url: str) -> str:
        metadata = {"name": name, "namespace": "shop"}
        shop.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"url": url}})
        return use(shop, {"name": "URL", "valueFrom": {"configMapKeyRef": {"name": name, "key": "url"}}})

    add_service(shop, "cache")
    revision = use_config_map("web-a1", "redis://cache")
    record_test(shop, hangs("cache", source=Source("configmap", "web-a1")), revision=revision)

    use_config_map("web-b2", "redis://cache/2")  # Kustomize renames a ConfigMap whenever it changes
    assert web(shop).weaknesses

    use_config_map("web-c3", "memory://")
    with shop.refusing("GET", "/configmaps"):
        assert web(shop).weaknesses
    assert not web(shop).weaknesses


def test_unreadable_services_close_nothing(shop: Shop) -> None:
    record_test(shop, hangs("db"))
    with shop.refusing("GET", "/services"):
        assert web(shop).state == "failed"


def test_coverage_can_reach_100_percent(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    shop.label("Deployment", "checkout", "simian-army/opt-out", "true")
    shop.create(workload("DaemonSet", "untestable", {"simian-army/resilience": "enabled"}))
    record_test(shop, DRAINS)

    assert simian(shop, "coverage", "--fail-under", "100").returncode == 0
    assert {row.name: row.state for row in coverage(shop).workloads}["kube-system/dns"] == "protected"


def test_service_without_dependencies_misses_no_test(shop: Shop) -> None:
    record_test(shop, STARTS, DRAINS, has_no_dependencies=True)
    record_test(shop, STARTS, DRAINS)
    assert list(web(shop).cells).count("dependency") == 0
    release(shop)
    assert web(shop).cells["dependency"].state == "never run"


def test_dependencies_that_are_not_ruled_out_remain_untested(shop: Shop) -> None:
    shop.opt_in_to_tests("web")
    record_test(shop, STARTS, DRAINS)
    cell = web(shop).cells["dependency"]
    assert cell.state == "never run"
    assert "--request" in cell.detail


def test_totals_per_owner(shop: Shop) -> None:
    shop.label("Deployment", "web", "simian-army/owner", "storefront")
    record_test(shop, DROPS_REQUESTS)

    owners = as_json(shop, "coverage", "-n", "shop", "--json")["owners"]

    counts = [(each["owner"], each["opted_in"], each["tested"], each["failed"]) for each in owners]
    assert counts == [("storefront", 1, 1, 1), (None, 1, 0, 0)]


@pytest.mark.parametrize("file", ["", "coverage.html", "coverage.md"])
def test_two_configurations_count_a_workload_once(shop: Shop, file: str) -> None:
    record_test(shop, DROPS_REQUESTS)
    colleague = shop.folder / "colleague"
    colleague.mkdir()
    for each in shop.folder.glob("*.key"):
        (colleague / each.name).write_bytes(each.read_bytes())
    (colleague / "simian.yaml").write_text(shop.config.read_text())

    options = ("-n", "shop", "-c", "colleague/simian.yaml", "-c", str(shop.config), *(["-o", file] if file else []))
    printed = simian(shop, "coverage", *options).stdout

    shown = (shop.folder / file).read_text() if file else printed
    assert (
        "In 2 of 2 fleets: 1 of 2 opted-in workloads tested, 0 of them measured; 1 failing; 3 have not opted in"
        in shown
    )
