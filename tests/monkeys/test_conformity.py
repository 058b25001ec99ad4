"""The conformity monkey reports workloads that would not survive a fault, and skips those that opted out."""

from collections.abc import Sequence
from dataclasses import replace
from random import Random
from typing import Any

import pytest

from simian_army import Finding, Level, Monkey, Target
from simian_army.monkeys.conformity import ConformityMonkey

RULES = ("replicas", "readiness-probe", "liveness-probe", "resource-requests", "disruption-budget")
CONTAINERS = "spec.template.spec.containers"
LABELS = "spec.template.metadata.labels"
RESOURCES = "spec.template.spec.resources"
USE = "simian-army/conformity"
ONE_RULE = "simian-army/conformity.replicas"
OPT_OUT = "simian-army/opt-out"


HTTP = {"httpGet": {"port": 80}}


def container(name: str = "app", **changed: Any) -> dict[str, Any]:
    """Return a container that breaks no rule, but for what is changed."""
    requests = {"requests": {"cpu": "100m", "memory": "64Mi"}}
    return {"name": name, "readinessProbe": HTTP, "resources": requests, **changed}


def workload(
    facts: Any = None, name: str = "web", labels: Any = None, levels: Sequence[Level] = (), **changed: Any
) -> Target:
    """Return a Deployment that breaks no rule, but for what is changed."""
    if facts is None:
        facts = {
            "replicas": 2,
            "budgets": ["web"],
            "selects": "app=web",
            CONTAINERS: [container()],
            RESOURCES: None,
            LABELS: {},
            **changed,
        }
    place = ("kubernetes", "deployment", f"u-{name}", name, "shop", f"shop/Deployment/{name}", None)
    return Target(*place, labels or {}, tuple(levels), facts)


def find(*workloads: Target, rules: Sequence[str] = RULES) -> list[Finding]:
    return list(ConformityMonkey(list(rules)).propose(workloads, Random("0")))


def broken_rules(*workloads: Target) -> list[str]:
    return [finding.rule for finding in find(*workloads)]


def test_it_checks_workloads_and_selects_none() -> None:
    monkey: Monkey = ConformityMonkey(RULES)
    assert (monkey.needs.faults, monkey.needs.kinds) == ((), ("deployment", "statefulset", "rollout", "daemonset"))
    assert set(workload().facts) <= set(monkey.needs.facts)
    assert monkey.want([workload(replicas=1)], Random("0")) == 0
    assert find(workload()) == []


@pytest.mark.parametrize(
    ("changed", "rules"),
    [
        ({"replicas": 1}, ["replicas"]),
        ({"replicas": 1, "budgets": []}, ["replicas"]),
        ({"replicas": 0, "budgets": []}, []),
        ({"replicas": None, "budgets": []}, []),
        ({"budgets": []}, ["disruption-budget"]),
        ({"budgets": None}, []),
        ({CONTAINERS: [container(), container("b", readinessProbe=None)]}, ["readiness-probe"]),
        ({CONTAINERS: [container(livenessProbe=HTTP)]}, ["liveness-probe"]),
        ({CONTAINERS: [container(livenessProbe={**HTTP, "failureThreshold": 9})]}, []),
        ({CONTAINERS: [container(livenessProbe={"httpGet": {"port": 81}})]}, []),
        ({CONTAINERS: [container(resources=None)]}, ["resource-requests"]),
        ({CONTAINERS: [container(resources=None)], RESOURCES: {"limits": {"memory": "1Gi", "cpu": "1"}}}, []),
    ],
)
def test_each_rule_is_broken_by_one_thing(changed: dict[str, Any], rules: list[str]) -> None:
    assert broken_rules(workload(**changed)) == rules


def test_a_daemonset_is_checked_by_the_rules_that_count_no_pods() -> None:
    containers = [container(readinessProbe=None, resources=None)]
    daemons = replace(workload(replicas=1, budgets=[], **{CONTAINERS: containers}), kind="daemonset")
    assert broken_rules(daemons) == ["readiness-probe", "resource-requests"]


def test_a_limit_counts_as_a_request() -> None:
    def missing(resources: dict[str, Any]) -> str:
        found = find(workload(**{CONTAINERS: [container(resources=resources)]}))
        return "".join(finding.detail for finding in found)

    assert "no resource requests for container app (cpu and memory); set resources.requests." in missing({})
    assert "app (cpu)" in missing({"limits": {"memory": "1Gi"}})
    assert missing({"limits": {"memory": "1Gi"}, "requests": {"cpu": "1"}}) == ""


def test_every_finding_says_what_to_write() -> None:
    containers = [
        container(readinessProbe=None, resources=None),
        container("log", livenessProbe=HTTP),
        container("b", readinessProbe=None),
    ]
    findings = find(workload(replicas=1, **{CONTAINERS: containers}), workload(budgets=[], name="z"))
    assert sorted(finding.rule for finding in findings) == sorted(RULES)
    assert all("; set " in finding.detail or "; create " in finding.detail for finding in findings)
    assert "app, b; set readinessProbe on these containers" in findings[1].detail


def test_findings_are_sorted_by_workload_and_rule() -> None:
    changed = {"replicas": 1, CONTAINERS: [container(resources=None)]}
    workloads = [workload(name=name, **changed) for name in "ba"]
    found = [
        (finding.target.name, finding.rule) for finding in find(*workloads, rules=["resource-requests", "replicas"])
    ]
    assert found == [(name, rule) for name in "ab" for rule in ("replicas", "resource-requests")]


@pytest.mark.parametrize(
    ("template", "own", "above", "rules"),
    [
        ({}, {}, [{}, {}], ["replicas", "readiness-probe"]),
        ({}, {}, [{}, {OPT_OUT: "yes"}], []),
        ({OPT_OUT: "true"}, {}, [], []),
        ({}, {OPT_OUT: "false", USE: "enabled"}, [{OPT_OUT: "true"}], []),
        ({USE: "disabled"}, {}, [], []),
        ({}, {USE: "enabled"}, [{USE: "disabled"}], ["replicas", "readiness-probe"]),
        ({}, {}, [{ONE_RULE: "disabled"}], ["readiness-probe"]),
        ({}, {ONE_RULE: "enabled"}, [{USE: "disabled"}], ["replicas"]),
        ({}, {USE: "disabled", ONE_RULE: "enabled"}, [], []),
        ({}, {USE: "enabled"}, [{ONE_RULE: "disabled"}], ["replicas", "readiness-probe"]),
        ({}, {USE: "disbled"}, [], ["replicas", "readiness-probe"]),
        ({}, {}, [None, {USE: "disabled"}], []),
    ],
)
def test_the_nearest_label_decides_and_any_opt_out_counts(
    template: Any, own: Any, above: list[Any], rules: Any
) -> None:
    levels = [Level(f"Kind{number}", "x", labels) for number, labels in enumerate(above)]
    changed = {"replicas": 1, LABELS: template, CONTAINERS: [container(readinessProbe=None)]}
    assert broken_rules(workload(labels=own, levels=levels, **changed)) == rules


def test_a_level_whose_labels_cannot_be_read_is_named() -> None:
    levels = [Level("Rollout", "web", None), Level("Namespace", "shop", None)]
    (finding,) = find(workload(replicas=1, levels=levels))
    assert finding.detail.endswith("(cannot determine whether Rollout web or Namespace shop opts out)")


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        (["replica"], "rules: 'replica' is not one of replicas, "),
        ([], "rules: must be a non-empty list of rule names, not []; available: replicas, "),
        ("replicas", "rules: must be a non-empty list of rule names, not 'replicas'; available:"),
    ],
)
def test_an_unknown_rule_is_named_with_those_there_are(rules: Any, message: str) -> None:
    with pytest.raises(ValueError) as error:  # noqa: PT011 - the message is compared below
        ConformityMonkey(rules)
    assert message in str(error.value)
