"""An upgrade accepts the previous release's values, and keeps its revert permissions until the next upgrade."""

from __future__ import annotations

from pathlib import Path
from shutil import copytree
from typing import Any

import pytest
import yaml

from simian_army.embedded.kube.server import KubeServer
from tests.helm.chart import CHART, FULL, HOME, RELEASE, RELEASED, WHO, Atom, Helm, Obj, granted, of_kind

RBAC = "rbac.authorization.k8s.io"
KINDS = ("Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding")
OWNED = {"meta.helm.sh/release-name": RELEASE, "meta.helm.sh/release-namespace": HOME}
MONKEY = {"name": "fewer", "use": "chaos", "on": "kubernetes", "schedule": {"every": "2h"}}


def values(fault: str, *namespaces: str) -> dict[str, Any]:
    kube = {"context": "in-cluster", "namespaces": namespaces}
    monkeys = [{**MONKEY, "with": {"fault": fault}}] if fault else []
    said = {"fleet": "shop", "platforms": {"kubernetes": kube}, "monkeys": monkeys}
    return {"config": said, "ledger": {"existingClaim": "mine"}}


def upgraded(helm: Helm, before: dict[str, Any], now: dict[str, Any], chart: Path = CHART) -> list[Obj]:
    """What is rendered in a cluster where the release has another config."""
    (config,) = of_kind(helm.template(before, chart), "ConfigMap")
    config["metadata"]["annotations"] = OWNED
    with KubeServer([*map(space, (HOME, "shop", "till")), *map(defined, KINDS), config]) as server:
        where = ("--dry-run=server", "--disable-openapi-validation", "--kube-apiserver", server.url)
        said = helm.run("template", RELEASE, str(CHART), "-n", HOME, "-f", str(helm.values(now)), *where, KUBECONFIG="")
    assert said.returncode == 0, said.stderr
    return [one for one in yaml.safe_load_all(said.stdout) if one]


def more(helm: Helm, before: dict[str, Any], now: dict[str, Any], chart: Path = CHART) -> dict[str, set[Atom]]:
    """What is granted to each in a cluster where the release has another config, beyond what the new one takes."""
    made = upgraded(helm, before, now, chart)
    if chart != CHART:  # its records stay in the namespace of the release
        now = {**now, "config": {**now["config"], "watchdog": {"namespace": HOME}}}
    alone = helm.template(now)
    assert all(granted(alone, f"{FULL}-{who}") <= granted(made, f"{FULL}-{who}") for who in WHO)
    return {who: granted(made, f"{FULL}-{who}") - granted(alone, f"{FULL}-{who}") for who in WHO}


def space(name: str) -> Obj:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def defined(kind: str) -> Obj:
    """A kind that the embedded server does not know by itself."""
    names = {"kind": kind, "listKind": f"{kind}List", "singular": kind.lower(), "plural": f"{kind.lower()}s"}
    scope = "Cluster" if kind.startswith("Cluster") else "Namespaced"
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {"group": RBAC, "scope": scope, "names": names, "versions": [version]}
    about = {"name": f"{names['plural']}.{RBAC}"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": about,
        "spec": spec,
    }


def test_what_was_begun_before_can_be_reverted_after_an_upgrade_and_nothing_else(helm: Helm) -> None:
    left = more(helm, values("scale-down", "shop", "gone"), values("", "till"))
    reverts = {
        *(("shop", "apps", kind, "", verb) for kind in ("deployments", "statefulsets") for verb in ("get", "patch")),
        *(("shop", "apps", "replicasets", "", verb) for verb in ("list", "patch")),
    }
    tells = {("shop", "", "events", "", "create")}
    assert left["agent"] == left["watchdog"] == reverts | tells, "not where the namespace is gone, too"
    assert reverts <= left["leaver"]


def test_a_namespace_that_was_deleted_gets_no_roles_and_a_new_one_does(helm: Helm) -> None:
    made = upgraded(helm, values("scale-down", "shop", "gone"), values("scale-down", "shop", "gone", "new"))
    roles = {(one["metadata"].get("namespace"), one["metadata"]["name"]) for one in of_kind(made, "Role")}
    for who in WHO:
        assert {space for space, name in roles if name == f"{FULL}-{who}"} >= {"shop", "new"}
    assert "gone" not in {space for space, _ in roles}


def test_the_upgrade_after_it_takes_them_away(helm: Helm) -> None:
    now = values("pod-evict", "till")
    assert more(helm, now, now) == {who: set() for who in WHO}


def test_a_strangers_fault_that_is_taken_out_is_no_mistake(helm: Helm) -> None:
    rule = {"apiGroups": ["shop.example"], "resources": ["ovens"], "verbs": ["get", "patch"]}
    before = {**values("melt", "shop"), "rights": {"more": {"agent": [rule]}}}
    assert more(helm, before, values("", "shop")) == {who: set() for who in WHO}


@pytest.fixture(params=RELEASED, ids=lambda chart: chart.stem)
def released(request: pytest.FixtureRequest) -> Path:
    return request.param


def reused(helm: Helm, released: Path) -> Path:
    """Today's chart with the defaults of a release, as `helm upgrade --reuse-values` renders it."""
    chart = copytree(CHART, helm.folder / released.stem)
    (chart / "values.yaml").write_text(helm.run("show", "values", str(released)).stdout)
    return chart


def test_a_fault_of_an_earlier_release_can_be_reverted(helm: Helm, released: Path) -> None:
    left = more(helm, values("scale-down", "shop"), values("", "shop"), released)
    assert ("shop", "apps", "deployments", "", "patch") in left["agent"] & left["watchdog"]


def test_all_values_of_an_earlier_release_may_be_reused(helm: Helm, released: Path) -> None:
    before = {**values("pod-evict", "shop"), "undertaker": {"grace": 40}}
    made = helm.template(before)
    chart = reused(helm, released)
    assert names(helm.template(before, chart)) == names(made)
    changed = helm.template({**before, "watchdog": {"labels": {"mesh": "off"}}}, chart)
    (watchdog,) = [one for one in of_kind(changed, "Deployment") if one["metadata"]["name"] == f"{FULL}-watchdog"]
    template = watchdog["spec"]["template"]
    assert (template["spec"]["terminationGracePeriodSeconds"], template["metadata"]["labels"]["mesh"]) == (40, "off")


def test_a_setting_with_two_values_is_refused_before_the_agent_sees_it(helm: Helm) -> None:
    given = values("", "shop")
    given["config"] |= {"dry_run": False, "leashed": True}
    assert "--set config.leashed=null" in helm.refused(given)


def names(objects: list[Obj]) -> set[tuple[str, str]]:
    return {(one["kind"], one["metadata"]["name"]) for one in objects}


def test_the_older_name_of_the_watchdog_means_the_same(helm: Helm) -> None:
    said = {"grace": 40, "resources": {"limits": None}, "labels": {"mesh": "off"}, "tolerations": None}
    rules = [{"apiGroups": ["shop.example"], "resources": ["ovens"], "verbs": ["get"]}]
    by_name = [{name: said, "rights": {"more": {name: rules}}} for name in ("undertaker", "watchdog")]
    older, newer = (helm.template({**values("pod-evict", "shop"), **more}) for more in by_name)
    assert older == newer
    both = {**values("pod-evict", "shop"), "undertaker": said}
    assert helm.template({**both, "watchdog": {"grace": 40, "annotations": {"a": "b"}}}), "they agree"
    assert "watchdog.grace and its older name undertaker.grace" in helm.refused({**both, "watchdog": {"grace": 50}})


@pytest.mark.parametrize("said", [{"annotations": {"eks.amazonaws.com/role-arn": "arn"}}, {"create": False}])
def test_an_account_that_a_cloud_or_a_person_knows_keeps_its_name(helm: Helm, said: dict[str, Any]) -> None:
    made = helm.template({**values("pod-evict", "shop"), "serviceAccounts": {"undertaker": said}})
    (watchdog,) = [one for one in of_kind(made, "Deployment") if one["metadata"]["name"] == f"{FULL}-watchdog"]
    assert watchdog["spec"]["template"]["spec"]["serviceAccountName"] == f"{FULL}-undertaker"
    assert granted(made, f"{FULL}-undertaker")
