"""Rules about where pods run: which loss of a node or zone leaves too few."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import Random

import msgspec
import pytest

from simian_army import Finding, Target
from simian_army.core.model import Floor
from simian_army.core.workload_facts import Limits, Placement
from simian_army.monkeys.conformity import ConformityMonkey, placement_rules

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


TWO_MAY_GO, ONE_MAY_GO = Floor("PDB shop/web", 2, "2 allowed"), Floor("PDB shop/web", 1, "1 allowed")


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
    uneven, too_few = find(workload({"a": 2, "b": 1}, must_stay=2)), find(workload({"a": 1, "b": 1}, must_stay=2))
    assert uneven[0].detail.startswith(
        "2 of 3 ready pods run on node a, so losing that node would leave too few pods: 2 must stay"
    )
    assert '"topologyKey": "kubernetes.io/hostname"' in uneven[0].remedy
    assert "set spec.replicas: 3" in too_few[0].detail, "on three nodes, two are left"
