"""Policy reports publish conformity findings, and reports from other tools can deny faults."""

from typing import Any

import pytest

from simian_army.app.context import read_config
from simian_army.app.queries.workload_views import read_workload_view
from simian_army.app.without_ledger import open_uninstaller
from simian_army.cli.check import check
from simian_army.platforms.kubernetes.api.kinds import CRD, POLICY_REPORTS, Kind
from tests.stories.shop import EVICT_PODS, Shop, denials, disruption_budget, run_monkey
from tools.command import run_simian

RULES = (
    "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}, "
    "with: {rules: [readiness-probe, disruption-budget]}}"
)
OBSERVE = "observe: {policy_reports: true}"
KYVERNO, OPEN = POLICY_REPORTS
SEARCH_SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "search", "namespace": "shop"},
    "spec": {"selector": {"app": "search"}, "ports": [{"port": 80}]},
}


def definition(kind: Kind) -> dict[str, Any]:
    """Return a CustomResourceDefinition without a schema."""
    names = {"plural": kind.plural, "singular": kind.name.lower(), "kind": kind.name, "listKind": f"{kind.name}List"}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": kind.version, "served": True, "storage": True, "schema": schema}
    return {
        "apiVersion": CRD.api_version,
        "kind": CRD.name,
        "metadata": {"name": f"{kind.plural}.{kind.group}"},
        "spec": {"group": kind.group, "names": names, "scope": "Namespaced", "versions": [version]},
    }


def report(kind: Kind, name: str, scope: dict[str, str], *results: dict[str, str]) -> dict[str, Any]:
    """Return a report of another tool about an object in the namespace ``shop``."""
    metadata = {"name": name, "namespace": "shop", "labels": {"app.kubernetes.io/managed-by": "kyverno"}}
    about = {"namespace": "shop", **scope}
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, "scope": about, "results": results}


def result(policy: str, word: str) -> dict[str, str]:
    return {"source": "kyverno", "policy": policy, "result": word}


def reports(shop: Shop, kind: Kind) -> dict[str, dict[str, str]]:
    """Return the results of our reports: object, policy, result."""
    found = [one for one in shop.server.objects(kind.name) if one["metadata"]["name"].startswith("simian-army-")]
    return {
        f"{one['scope']['namespace']}/{one['scope']['name']}": {row["policy"]: row["result"] for row in one["results"]}
        for one in found
    }


@pytest.mark.parametrize("kind", [KYVERNO, OPEN], ids=lambda kind: kind.group)
def test_a_report_says_what_was_found_last_and_only_changes_are_written(shop: Shop, kind: Kind) -> None:
    shop.create(definition(kind), report(kind, "kyverno", {"kind": "Pod", "name": "web-1"}), SEARCH_SERVICE)
    shop.configure(RULES, more=OBSERVE)
    with shop.app() as app:
        run_monkey(app, "rules")
        assert reports(shop, kind)["shop/search"] == {"readiness-probe": "fail", "disruption-budget": "warn"}
        written = len(shop.writes())
        run_monkey(app, "rules", 2)
        assert len(shop.writes()) == written

        shop.create(disruption_budget("search", 1), disruption_budget("web", 1))
        written = len(shop.writes())
        run_monkey(app, "rules", 4)
        assert reports(shop, kind)["shop/search"] == {"readiness-probe": "fail"}
        assert {line.split()[0] for line in shop.writes()[written:]} == {"PATCH"}
    assert shop.get(kind.name, "kyverno")


@pytest.mark.slow
def test_reports_end_with_their_findings_and_with_the_fleet(shop: Shop) -> None:
    shop.create(definition(KYVERNO), report(KYVERNO, "kyverno", {"kind": "Pod", "name": "web-1"}))
    own = "{namespace: shop}"
    more = f"{OBSERVE}\nleader: {own}\nhalt: {own}\nwatchdog: {own}"
    shop.configure(RULES, more=more)
    with shop.app() as app:
        run_monkey(app, "rules")
        shop.label("Deployment", "search", "simian-army/conformity", "disabled")
        run_monkey(app, "rules", 2)
        assert set(reports(shop, KYVERNO)) == {"kube-system/dns", "shop/checkout", "shop/log-agent", "shop/web"}
    with open_uninstaller(read_config(shop.config)) as uninstaller:
        uninstaller.uninstall(["agent", "watchdog"], "it is over", 8, lambda _: None)
    assert [found["metadata"]["name"] for found in shop.server.objects(KYVERNO.name)] == ["kyverno"]


@pytest.mark.slow
def test_without_the_definitions_nothing_is_written_and_check_says_so(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(RULES, more=OBSERVE)
    with shop.app() as app:
        assert run_monkey(app, "rules").findings
    assert check(config=shop.config) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "neither policyreports.wgpolicyk8s.io nor reports.openreports.io is installed" in said


@pytest.mark.slow
@pytest.mark.parametrize("kind", [KYVERNO, OPEN], ids=lambda kind: kind.group)
def test_workloads_that_break_a_policy_of_another_tool_get_no_faults(shop: Shop, kind: Kind) -> None:
    shop.configure(EVICT_PODS, safety='policies: [require-probes, "Kyverno/disallow-*"]')
    with shop.app() as app:
        assert (
            "does not serve a policy report API; is Kyverno installed?" in denials(run_monkey(app, "pods"))["policies"]
        )

    web = {"kind": "ReplicaSet", "name": shop.pods("web")[0].rpartition("-")[0]}
    harmless = [result("require-probes", "pass"), result("disallow-latest-tag", "warn"), result("more", "fail")]
    shop.create(definition(kind), report(kind, "a", web, *harmless))
    with shop.app() as app:
        assert run_monkey(app, "pods", 2).taken

    shop.create(report(kind, "b", web, result("disallow-host-path", "fail")))
    said = " ".join(run_simian("why", "shop/web", cwd=shop.folder).stdout.split())
    assert f"kyverno/disallow-host-path: fail for replicaset shop/{web['name']}" in said
    assert "fix the policy violation" in said
    with shop.app() as app:
        view = read_workload_view(app, "shop/Deployment/web", app.monkeys_by_name.values())
    assert [plan.code for plan in view.plans] == ["policies"]


@pytest.mark.slow
def test_warnings_count_if_asked_for_and_a_report_that_cannot_be_read_denies(shop: Shop) -> None:
    web = {"kind": "Deployment", "name": "web"}
    shop.create(definition(KYVERNO), report(KYVERNO, "a", web, result("require-probes", "warn")))
    shop.configure(EVICT_PODS, safety="policies: [require-probes]\npolicy_warnings: true")
    with shop.app() as app:
        assert "kyverno/require-probes: warn for deployment shop/web" in denials(run_monkey(app, "pods"))["policies"]
    shop.create(report(KYVERNO, "b", web, {"policy": "require-probes", "result": "pass", "message": 7}))  # type: ignore[dict-item]
    with shop.app() as app:
        assert "the policy report shop/b cannot be read" in denials(run_monkey(app, "pods", 2))["policies"]
