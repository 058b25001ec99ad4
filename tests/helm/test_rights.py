"""The chart grants what `simian rbac` prints for the same configuration, and never more."""

from typing import Any

import pytest
import yaml

from tests.helm.chart import FULL, WHO, Helm, granted, of_kind
from tests.helm.rights import FAULTS, OPENING, same
from tools.chart import IMAGES, RIGHTS, SCHEMA, images, rights, schema

PLACES: dict[str, list[str]] = {"named": ["shop", "till"], "everywhere": ["*"]}


def values(*monkeys: dict[str, Any], namespaces: list[str] | None = None, **config: Any) -> dict[str, Any]:
    kube = {"context": "in-cluster", "exec": True, "namespaces": namespaces or ["*"]}
    every = {"on": "kubernetes", "use": "chaos", "schedule": {"every": "2h"}}
    named = [{"name": f"m{number}", **every, **said} for number, said in enumerate(monkeys)]
    return {"config": {"fleet": "shop", "platforms": {"kubernetes": kube}, "monkeys": named, **config}}


def strikes(fault: str, **more: Any) -> dict[str, Any]:
    return {"with": {"fault": fault, **more}}


WATCH = {"after_rollout": "10m", "watch": [{"name": "shop", "steady_state": [{"http": "http://shop.example"}]}]}

PROMETHEUS = {"prometheus": "http://prometheus:9090"}
COUNTERS = {
    "discovery": {},
    "without routes": {"preset": "haproxy"},
    "with routes": {"preset": ["haproxy", "envoy-gateway"]},
    "own selectors": {"requests": 'all{rule=~"$route"}', "errors": 'bad{rule=~"$route"}', "counted_by": "proxy"},
}

CONFIGS: dict[str, dict[str, Any]] = {
    "no monkey": values(),
    "the default fault": values({"select": {"namespaces": ["sh*"]}}, namespaces=["shop", "till"]),
    "weighted": values(
        {"with": {"faults": [{"fault": "scale-down", "weight": 3}, {"fault": "secret-fault", "params": {"key": "a"}}]}},
        {"with": {"fault": "node-cordon"}},
        namespaces=["shop", "till"],
    ),
    "some left out": values(strikes("dns-fault"), namespaces=["!t?ll", "shop", "till", "!s[a-c]x", "sbx"]),
    "all left out": values(strikes("pod-evict"), namespaces=["shop", "!sh*"]),
    "preemption": values(strikes("pod-evict"), namespaces=["shop"]),
    "one pattern": values(strikes("pod-failure"), namespaces=["shop", "team-[ab]"]),
    "one word": values(strikes("node-drain"), namespaces=["shop"], safety={"quorum": {"pdb": False}}),
    "no webhooks": values(strikes("pod-evict"), namespaces=["shop"], safety={"protect_webhooks": False}),
    "under pressure": values(strikes("pod-evict"), namespaces=["shop"], safety={"probes": [{"node_pressure": True}]}),
    "rollbacks": values(
        {**strikes("pod-evict"), "steady_state": [{"workload": "shop/web"}]},
        namespaces=["shop"],
        immune={"after_rollout": "10m", "rollback": True},
    ),
    "rollbacks without monkeys": values(namespaces=["shop"], immune={**WATCH, "rollback": True}),
    **{
        f"counters: {name}": values(strikes("pod-evict"), namespaces=["shop"], counters=PROMETHEUS | keys)
        for name, keys in COUNTERS.items()
    },
    "policy reports": values({"use": "conformity"}, namespaces=["shop"], observe={"policy_reports": True}),
    "summaries": values(strikes("pod-evict"), namespaces=["shop"], observe={"summaries": True}),
    "summaries everywhere": values(strikes("pod-evict"), observe={"summaries": True}),
    "some rules": values({"use": "conformity", "with": {"rules": ["readiness-probe"]}}, namespaces=["shop"]),
    "rules with budgets": values({"use": "conformity", "with": {"rules": ["blocked-drain"]}}, namespaces=["shop"]),
    "rules for pods": values({"use": "conformity", "with": {"rules": ["bare-pod"]}}, namespaces=["shop"]),
    "rules as a gate": values(strikes("node-cordon"), namespaces=["shop"], safety={"conformity": ["node-loss"]}),
    "after rollouts": values({**strikes("pod-evict"), "schedule": {"after": "rollout"}}, namespaces=["shop"]),
    "policies": values(strikes("node-cordon"), namespaces=["shop"], safety={"policies": ["require-probes"]}),
    "tests of Argo Rollouts": values({"use": "resilience", "select": {"kinds": ["rollout"]}}, namespaces=["shop"]),
    "resilience tests": values({"use": "resilience"}, namespaces=["shop"]),
    "slow connections": values({"use": "latency"}, namespaces=["shop"]),
    "restarted callers": values({"use": "latency", "restart_callers": True}, namespaces=["shop"]),
    "elsewhere": values(
        strikes("config-fault", params={"key": "a"}),
        namespaces=["shop"],
        leader={"namespace": "leads"},
        halt={"namespace": "halts", "configmap": "stop"},
        watchdog={"namespace": "buries"},
    ),
    "other platforms": {
        "config": {
            **values(strikes("pod-evict"), namespaces=["shop"])["config"],
            "platforms": {
                "kubernetes": {"context": "in-cluster", "namespaces": ["shop"]},
                "toxiproxy": {"endpoints": ["http://127.0.0.1:8474"]},
            },
            "monkeys": [
                {"name": "slow", "use": "latency", "on": "toxiproxy", "schedule": {"every": "1h"}},
                {"name": "rules", "use": "conformity", "on": "kubernetes", "schedule": {"every": "1h"}},
            ],
        }
    },
}
CONFIGS["preemption"]["config"]["platforms"]["kubernetes"]["read_all_namespaces"] = True


@pytest.mark.registry
def test_the_chart_carries_the_table_and_the_words_of_config_as_they_are() -> None:
    assert RIGHTS.read_text() == rights(), "run `make docs`"
    assert IMAGES.read_text() == images(), "run `make docs`"
    assert SCHEMA.read_text() == schema(), "run `make docs`"


@pytest.mark.parametrize("name", CONFIGS)
def test_the_chart_grants_what_rbac_prints(helm: Helm, name: str) -> None:
    same(helm, CONFIGS[name])


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES)
def test_the_chart_grants_what_rbac_prints_for_each_fault(helm: Helm, place: str) -> None:
    for fault in FAULTS:
        params = {"params": {"key": "a"}} if fault.endswith(("config-fault", "secret-fault")) else {}
        got = same(helm, values(strikes(fault, **params), namespaces=PLACES[place]))
        every = {atom for atoms in got.values() for atom in atoms}
        assert any(one[2] == "pods/exec" for one in every) is (fault in OPENING), fault
        elsewhere = {one for one in every if one[2] == "secrets" and not one[0].endswith("-records")}
        assert bool(elsewhere) is (fault == "secret-fault"), fault


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("said", [{"exec": False}, {}], ids=["off", "unsaid"])
def test_while_commands_are_off_there_is_no_rule_for_them(helm: Helm, place: str, said: dict[str, bool]) -> None:
    monkeys = [strikes(fault) for fault in ("pod-evict", "container-crash", *OPENING)]
    wanted = values(*monkeys, namespaces=PLACES[place])
    on = same(helm, wanted)
    kube = wanted["config"]["platforms"]
    kube["kubernetes"] = {"context": "in-cluster", "namespaces": PLACES[place], **said}
    off = same(helm, wanted)
    scopes = ["shop", "till"] if place == "named" else [""]
    opened = {(scope, "", "pods/exec", "", verb) for scope in scopes for verb in ("get", "create")}
    opened |= {(scope, "", "pods/ephemeralcontainers", "", "patch") for scope in scopes}
    assert {who: on[who] - off[who] for who in WHO} == {"agent": opened, "watchdog": set(), "leaver": set()}
    assert all(off[who] <= on[who] for who in WHO), "and nothing else takes its place"


def test_faults_of_game_days_and_owners_of_others_are_asked_for_by_hand(helm: Helm) -> None:
    said = values(strikes("pod-evict"), namespaces=["shop"])
    rights = {"faults": ["node-cordon"], "owners": [{"group": "argoproj.io", "resource": "rollouts"}]}
    got = same(helm, {**said, "rights": rights}, faults=("node-cordon",), owners=(("argoproj.io", "rollouts"),))
    assert ("", "", "nodes", "", "patch") in got["agent"]
    assert ("", "argoproj.io", "rollouts", "", "get") in got["agent"]


def test_what_only_one_needs_the_other_has_not(helm: Helm) -> None:
    got = same(helm, values(strikes("scale-down"), strikes("pod-evict"), namespaces=["shop"]))
    assert got["watchdog"] == {
        *(("shop", "apps", kind, "", verb) for kind in ("deployments", "statefulsets") for verb in ("get", "patch")),
        *(("shop", "apps", "replicasets", "", verb) for verb in ("list", "patch")),
        *(("chaos-army-simian-army-records", "", "secrets", "", verb) for verb in ("get", "list", "create", "patch")),
        ("shop", "", "events", "", "create"),
    }
    assert ("shop", "", "pods/eviction", "", "create") in got["agent"]


def test_a_hook_needs_no_permission_to_change_workloads(helm: Helm) -> None:
    hooked = values(namespaces=["shop"], immune={**WATCH, "hook": {"url": "http://ci.example"}})
    assert same(helm, hooked)["agent"] - same(helm, values(namespaces=["shop"]))["agent"] == {
        ("shop", "apps", "controllerrevisions", "", "list"),
        *(("shop", "argoproj.io", "rollouts", "", verb) for verb in ("get", "list")),
    }
    assert "label deployment NAME simian-army/rollback=enabled" in helm.notes(hooked)


def test_a_fault_that_the_chart_does_not_know_needs_rules_of_its_own(helm: Helm) -> None:
    said = values(strikes("melt"), namespaces=["shop"])
    assert "the fault melt needs" in helm.refused(said)
    rule = {"apiGroups": ["shop.example"], "resources": ["ovens"], "verbs": ["get", "patch"]}
    made = helm.template({**said, "rights": {"more": {"agent": [rule], "watchdog": [rule]}}})
    assert {("", "shop.example", "ovens", "", verb) for verb in ("get", "patch")} <= granted(made, f"{FULL}-agent")


def test_a_wildcard_is_refused_by_name(helm: Helm) -> None:
    for where in ("apiGroups", "resources", "verbs"):
        rule = {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["get"], where: ["*"]}
        said = helm.refused({"rights": {"more": {"agent": [rule]}}})
        assert f"/rights/more/agent/0/{where}/0" in said


def test_without_rights_there_are_accounts_and_no_roles(helm: Helm) -> None:
    made = helm.template({**values(strikes("pod-evict")), "rights": {"create": False}})
    assert of_kind(made, "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding") == []
    assert len(of_kind(made, "ServiceAccount")) == len(WHO)
    assert of_kind(made, "Namespace") == [], "what `simian rbac` prints for this configuration is enough"


def test_uninstall_job_knows_about_the_summaries(helm: Helm) -> None:
    (configmap,) = of_kind(helm.template(CONFIGS["summaries"]), "ConfigMap")
    assert yaml.safe_load(configmap["data"]["revert.yaml"])["observe"] == {"summaries": True}
