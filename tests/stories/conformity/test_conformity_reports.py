"""A conformity run checks a live cluster, and its reports and the console list the findings with their fixes."""

import json
import shlex

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.model.kubernetes.rules import tolerates
from tests.console.visitor import visiting
from tests.monkeys.objects import HOST, UNREACHABLE, Obj, budget, pod, workload
from tests.stories.rollouts import ROLLOUT_CRD
from tests.stories.shop import Shop
from tools.cluster.waiting import until
from tools.cluster.world import node
from tools.command import run_simian

RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {manual: true}}"
FIX = "patch poddisruptionbudget checkout"


def apply(shop: Shop, obj: Obj, namespace: str = "shop") -> None:
    shop.server.apply({**obj, "metadata": {**obj["metadata"], "namespace": namespace}})
    shop.server.settle(60)


def conform(shop: Shop, name: str) -> Obj:
    return dict(json.loads(run_simian("conform", name, "--json", cwd=shop.folder).stdout))


def severities(shop: Shop, name: str) -> dict[str, str]:
    return {finding["rule"]: finding["severity"] for finding in conform(shop, name)["findings"]}


def test_reports_list_findings_and_fixes(shop: Shop) -> None:
    shop.configure(RULES)
    run_simian("once", "rules", cwd=shop.folder)
    with open_context(read_config(shop.config)) as context:
        (fired,) = context.ledger.query(phase=Phase.FIRED)
    for file in ("report.md", "report.html"):
        run_simian("report", fired.run, "-o", file, cwd=shop.folder)
        report = (shop.folder / file).read_text()
        assert report.index("blocked-drain") < report.index(FIX)
        assert "deployment shop/checkout" in report
        assert "Not tested" not in report
        assert shop.get("Namespace", "kube-system")["metadata"]["uid"] in report


@pytest.mark.slow
def test_workload_page_shows_its_findings_from_the_latest_run(shop: Shop) -> None:
    shop.configure(RULES)
    run_simian("once", "rules", cwd=shop.folder)
    with visiting(shop) as visitor:
        until("the findings", lambda: FIX in visitor.get("/workload?id=shop/checkout").text)
        assert FIX not in visitor.get("/workload?id=shop/web").text
        apply(shop, budget("checkout", "-too"))  # this replaces the finding and its fix
        run_simian("once", "rules", cwd=shop.folder)
        assert FIX not in visitor.get("/workload?id=shop/checkout").text


@pytest.mark.slow
def test_node_autoscaler_helps_unless_the_pod_names_its_node(shop: Shop) -> None:
    shop.configure(RULES)
    shop.server.apply(node("big", {"pool": "big"}))
    apply(shop, workload("pooled", 1, nodeSelector={"pool": "big"}))
    apply(shop, workload("pinned", 1, nodeSelector={HOST: "big"}))
    assert severities(shop, "shop/pooled")["no-other-node"] == "warning"
    status = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "cluster-autoscaler-status"}}
    apply(shop, status, "kube-system")
    assert severities(shop, "shop/pooled")["no-other-node"] == "info"
    assert severities(shop, "shop/pinned")["no-other-node"] == "warning"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tolerations", "has_patch"),
    [
        ([UNREACHABLE], True),
        ([{"operator": "Exists", "key": UNREACHABLE["key"]}], True),
        ([{"operator": "Exists", "effect": "NoExecute"}], True),
        ([{"operator": "Exists"}], False),
        ([UNREACHABLE, {"operator": "Exists", "effect": "NoSchedule"}], False),
    ],
)
def test_no_patch_lets_a_replacement_onto_the_dead_node(shop: Shop, tolerations: list[Obj], *, has_patch: bool) -> None:
    shop.configure(RULES)
    apply(shop, workload("tolerant", tolerations=tolerations))
    (finding,) = (each for each in conform(shop, "shop/tolerant")["findings"] if each["rule"] == "dead-node")
    assert ("remedy" in finding) is has_patch
    if has_patch:
        patched = json.loads(shlex.split(finding["remedy"])[-1])["spec"]["template"]["spec"]["tolerations"]
        assert not tolerates(patched, {**UNREACHABLE, "effect": "NoSchedule"})
        apply(shop, workload("patched", tolerations=patched))
        assert "dead-node" not in severities(shop, "shop/patched")


@pytest.mark.slow
def test_role_without_the_newer_permissions_checks_the_rest(shop: Shop) -> None:
    shop.configure(RULES)
    apply(shop, pod("debug"))
    with shop.refusing("GET", "/rollouts"), shop.refusing("GET", "webhookconfigurations"):
        assert severities(shop, "shop/debug") == {"bare-pod": "warning"}
        assert conform(shop, "shop")["gaps"] == [], "Argo Rollouts is not installed"
        shop.server.apply(ROLLOUT_CRD)
        assert "rollouts were not checked" in conform(shop, "shop")["gaps"][0]
        assert "cannot check blocking-webhook" in " ".join(run_simian("check", cwd=shop.folder).stdout.split())
