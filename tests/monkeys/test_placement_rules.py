"""Rules about pod placement, which report when the loss of a node or zone would leave too few pods."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from random import Random

import msgspec
import pytest

from simian_army import Finding, Target
from simian_army.core.model.entities import Floor
from simian_army.core.model.kubernetes.workload_facts import Autoscaler, Limits, Placement
from simian_army.monkeys.conformity import ConformityMonkey, aws_zone_rules, placement_rules

RULES = [rule.name for rule in placement_rules.RULES]
SELECTOR = {"matchLabels": {"app": "web"}}


def workload(
    nodes: Mapping[str, int],
    zones: Sequence[str] = (),
    *,
    others: tuple[int, int] = (1, 1),
    must_stay: int = 1,
    floor: Floor | None = None,
) -> Target:
    """A Deployment with so many ready pods on each node, which are in these zones."""
    pods = {node: [f"{node}-{number}" for number in range(count)] for node, count in nodes.items()}
    by_zone: dict[str, list[str]] = {}
    for zone, names in zip(zones, pods.values(), strict=bool(zones)):
        by_zone.setdefault(zone, []).extend(names)
    facts = {
        "limits": Limits(must_stay, [floor] if floor else []),
        "placement": Placement(pods, by_zone, *others),
        "spec.selector": SELECTOR,
    }
    group = "shop/Deployment/web"
    return Target("kubernetes", "deployment", "u", "web", "shop", group, None, {}, (), msgspec.to_builtins(facts))


def find(target: Target, rules: Sequence[str] = RULES) -> list[Finding]:
    return list(ConformityMonkey(list(rules)).propose([target], Random("0")))


TWO_MAY_GO = Floor("PDB shop/web", 2, "2 allowed")
ONE_MAY_GO = Floor("PDB shop/web", 1, "1 allowed")


@pytest.mark.parametrize(
    ("target", "broken"),
    [
        (workload({"a": 1, "b": 1}), []),
        (workload({"a": 1}), []),
        (workload({"a": 2}, others=(0, 0)), []),
        (workload({"a": 2}), ["one-node"]),
        (workload({"a": 1, "b": 1}, ["x", "x"]), ["one-zone"]),
        (workload({"a": 1, "b": 1}, ["x", "x"], others=(1, 0)), []),
        (workload({"a": 1, "b": 1}, ["x", ""]), []),
        (workload({"a": 2, "b": 1}, must_stay=2), ["node-loss"]),
        (workload({"a": 1, "b": 1, "c": 1}, must_stay=2), []),
        (workload({"a": 2, "b": 1}, floor=ONE_MAY_GO), ["node-loss"]),
        (workload({"a": 2, "b": 1}, floor=TWO_MAY_GO), []),
        (workload({"a": 2, "b": 2}, others=(0, 0), floor=ONE_MAY_GO), []),
        (workload({"a": 1, "b": 1, "c": 1}, ["x", "x", "y"], must_stay=2), ["zone-loss"]),
        (workload({"a": 1, "b": 1, "c": 1}, ["x", "y", "z"], must_stay=2), []),
    ],
)
def test_where_pods_run_decides_what_a_loss_leaves(target: Target, broken: list[str]) -> None:
    assert [finding.rule for finding in find(target)] == broken


def test_a_problem_is_reported_once_but_each_rule_finds_it_alone() -> None:
    target = workload({"a": 3}, ["x"])
    assert [finding.rule for finding in find(target)] == ["one-node", "one-zone"]
    assert [finding.rule for name in ("node-loss", "zone-loss") for finding in find(target, [name])] == [
        "node-loss",
        "zone-loss",
    ]


def test_the_advice_fits_the_cause() -> None:
    uneven = find(workload({"a": 2, "b": 1}, must_stay=2))
    too_few = find(workload({"a": 1, "b": 1}, must_stay=2))
    assert uneven[0].detail.startswith(
        "2 of 3 ready pods run on node a, so losing that node would leave too few pods: 2 must stay"
    )
    assert '"topologyKey": "kubernetes.io/hostname"' in uneven[0].remedy
    assert "set spec.replicas: 3" in too_few[0].detail, "on three nodes, two are left"


@pytest.mark.parametrize(
    ("labels", "has_patch"), [({"name": "web"}, False), ({"app": "wbe"}, True), ({"v": "1"}, True)]
)
def test_no_patch_is_merged_into_a_selector_that_misses_the_pods(labels: dict[str, str], has_patch: bool) -> None:
    constraint = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}
    template = {
        "spec.template.spec": {"topologySpreadConstraints": [constraint]},
        "spec.template.metadata.labels": {"app": "web", "v": "1"},
    }
    target = workload({"a": 2})
    (finding,) = find(replace(target, facts={**target.facts, **template}))
    assert bool(finding.remedy) == has_patch
    assert ("labelSelector" in finding.detail) != has_patch


def autoscaled(nodes: Mapping[str, int], least: int, kind: str = "HorizontalPodAutoscaler") -> Target:
    target = workload(nodes, must_stay=2)
    scalers = msgspec.to_builtins([Autoscaler(kind, "web", "spec.minReplicas", least, 9)])
    return replace(target, facts={**target.facts, "replicas": sum(nodes.values()), "autoscalers": scalers})


@pytest.mark.parametrize(
    ("quiet", "busy", "broken"),
    [
        ({"a": 1}, {"a": 3}, []),
        ({"a": 2}, {"a": 4}, ["one-node"]),
        ({"a": 1, "b": 1}, {"a": 2, "b": 2, "c": 2}, ["node-loss"]),
        ({"a": 1, "b": 1, "c": 1}, {"a": 4, "b": 1, "c": 1}, []),
    ],
)
def test_placement_is_judged_at_the_minimum(quiet: dict[str, int], busy: dict[str, int], broken: list[str]) -> None:
    for nodes in (quiet, busy):
        assert [finding.rule for finding in find(autoscaled(nodes, sum(quiet.values())))] == broken


@pytest.mark.parametrize("nodes", [{}, {"a": 3}])
def test_finding_stays_while_keda_is_idle(nodes: dict[str, int]) -> None:
    assert find(autoscaled(nodes, 1, "ScaledObject"), ["replicas"])


@pytest.mark.parametrize("zones", ["aab", "aabb", "aaabb"])
@pytest.mark.parametrize(("minimum", "is_reported"), [(2, False), (3, True)])
def test_scaling_group_is_judged_at_its_minimum(zones: str, minimum: int, is_reported: bool) -> None:
    instances = [{"AvailabilityZone": zone, "LifecycleState": "InService"} for zone in zones]
    facts = {"AvailabilityZones": ["a", "b"], "Instances": instances, "minimum": minimum}
    group = Target("aws", "asg", "u", "web", "1/eu-west-1", "", None, {}, (), facts)
    assert bool(aws_zone_rules.check_spread(group)) == is_reported
