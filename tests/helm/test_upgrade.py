"""An upgrade accepts the previous release's values, and keeps its revert permissions until the next upgrade."""

from pathlib import Path
from shutil import copytree
from typing import Any

import pytest
import yaml

from simian_army.embedded.kube.server import KubeServer
from tests.helm.chart import CHART, FULL, HOME, RELEASE, WHO, Atom, Helm, Obj, granted, of_kind
from tests.released.snapshot import released_chart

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
    return rendered_over(helm, config, now)


def rendered_over(helm: Helm, installed: Obj, now: dict[str, Any]) -> list[Obj]:
    """Render the chart in a cluster where the release has this object."""
    installed["metadata"].setdefault("annotations", {}).update(OWNED)
    with KubeServer([*map(space, (HOME, "shop", "till")), *map(defined, KINDS), installed]) as server:
        where = ("--dry-run=server", "--disable-openapi-validation", "--kube-apiserver", server.url)
        said = helm.run("template", RELEASE, str(CHART), "-n", HOME, "-f", str(helm.values(now)), *where, KUBECONFIG="")
    assert said.returncode == 0, said.stderr
    return [one for one in yaml.safe_load_all(said.stdout) if one]


def more(helm: Helm, before: dict[str, Any], now: dict[str, Any], chart: Path = CHART) -> dict[str, set[Atom]]:
    """What is granted to each in a cluster where the release has another config, beyond what the new one takes."""
    made = upgraded(helm, before, now, chart)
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


@pytest.fixture
def released(tmp_path: Path) -> Path:
    return released_chart(tmp_path)


def reused(helm: Helm, released: Path) -> Path:
    """Today's chart with the defaults of a release, as `helm upgrade --reuse-values` renders it."""
    chart = copytree(CHART, helm.folder / "reused")
    (chart / "values.yaml").write_text(helm.run("show", "values", str(released)).stdout)
    return chart


def test_a_fault_of_an_earlier_release_can_be_reverted(helm: Helm, released: Path) -> None:
    left = more(helm, values("scale-down", "shop"), values("", "shop"), released)
    assert ("shop", "apps", "deployments", "", "patch") in left["agent"] & left["watchdog"]


def test_all_values_of_an_earlier_release_may_be_reused(helm: Helm, released: Path) -> None:
    given = values("pod-evict", "shop")
    assert names(helm.template(given, reused(helm, released))) == names(helm.template(given))


def test_records_in_the_release_namespace_stay_there(helm: Helm) -> None:
    given = values("scale-down", "shop")
    (installed,) = of_kind(helm.template(given), "ConfigMap")
    settings = yaml.safe_load(installed["data"]["simian.yaml"])
    del settings["watchdog"]
    installed["data"]["simian.yaml"] = yaml.safe_dump(settings)

    (config,) = of_kind(rendered_over(helm, installed, given), "ConfigMap")
    assert "watchdog" not in yaml.safe_load(config["data"]["simian.yaml"])


@pytest.mark.parametrize(
    ("given", "successor"),
    [
        ({"config": {"leashed": True}}, "config.dry_run"),
        ({"config": {"monkeys": [{**MONKEY, "leashed": True}]}}, "config.monkeys[0].dry_run"),
        ({"config": {"undertaker": {"namespace": "records"}}}, "config.watchdog"),
        ({"undertaker": {"grace": 40}}, "watchdog"),
        ({"serviceAccounts": {"undertaker": {"create": False}}}, "serviceAccounts.watchdog"),
        ({"rights": {"more": {"undertaker": []}}}, "rights.more.watchdog"),
    ],
)
def test_renamed_value_is_refused_with_its_successor(helm: Helm, given: dict[str, Any], successor: str) -> None:
    assert f" to {successor}," in helm.refused(given)


def names(objects: list[Obj]) -> set[tuple[str, str]]:
    return {(one["kind"], one["metadata"]["name"]) for one in objects}


POSTGRESQL = {"config": {"fleet": "shop"}, "ledger": {"url": "postgresql://db/simian"}}


def agent_of(objects: list[Obj]) -> Obj:
    return next(each for each in of_kind(objects, "Deployment") if each["metadata"]["name"] == f"{FULL}-agent")


@pytest.mark.parametrize("can_look_up", [True, False], ids=["helm upgrade", "helm template"])
@pytest.mark.parametrize(
    ("before", "change", "strategy"),
    [
        (POSTGRESQL, {"config": {"fleet": "shop", "monkeys": [MONKEY]}}, "RollingUpdate"),
        (POSTGRESQL, {"config": {"fleet": "till"}}, "Recreate"),
        (POSTGRESQL, {"config": {"fleet": "shop", "leader": {"namespace": "shop"}}}, "Recreate"),
        (POSTGRESQL, {"key": {"value": "7e2a9c41" * 8}}, "Recreate"),
        (POSTGRESQL, {"key": {"existingSecret": "new"}}, "Recreate"),
        (POSTGRESQL, {"ledger": {"url": "postgresql://other/simian"}}, "Recreate"),
        ({"ledger": {"existingClaim": "mine"}}, {}, "Recreate"),
    ],
    ids=["monkeys", "fleet", "election", "key", "Secret", "ledger", "SQLite"],
)
def test_agents_roll_only_if_they_can_share_a_ledger_and_a_leader(
    helm: Helm, before: Obj, change: Obj, strategy: str, can_look_up: bool
) -> None:
    installed = agent_of(helm.template(before))
    if can_look_up:
        objects = rendered_over(helm, installed, before | change)
    else:
        identity = installed["metadata"]["annotations"]["simian-army/identity"]
        objects = helm.template(before | change | {"agent": {"installedIdentity": identity}})
    assert agent_of(objects)["spec"]["strategy"]["type"] == strategy


def test_agents_do_not_roll_if_the_installed_identity_is_unknown(helm: Helm) -> None:
    assert agent_of(helm.template(POSTGRESQL))["spec"]["strategy"]["type"] == "Recreate"
