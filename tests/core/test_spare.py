"""The command that exempts an object from faults for one day, and the annotation that it writes."""

from dataclasses import replace
from datetime import date

import pytest

from simian_army.core.model.entities import Level, Target
from simian_army.core.model.spared_days import SPARE_ON, spare_command, spared_days
from simian_army.core.model.targets import annotation_key
from simian_army.core.util.printed_commands import Destination, set_destination
from tests.safety.scenes import instance, namespace, node, pod

DAY = date(2026, 12, 22)
SET = f"{SPARE_ON}=2026-12-22 --overwrite"


def owned(*kinds: str) -> Target:
    return pod(levels=(*(Level(kind, "web", {}) for kind in kinds), Level("Namespace", "shop", {})))


@pytest.mark.parametrize(
    ("target", "annotated"),
    [
        (owned("ReplicaSet", "Deployment"), "deployment web -n shop"),
        (owned("ReplicaSet", "Deployment", "Revision", "Configuration", "Service"), "configuration web -n shop"),
        (pod(), "deployment web -n shop"),
        (pod(group=""), "pod web-1 -n shop"),
        (pod(group="shop/Node/n1", levels=(Level("Node", "n1", None),)), "pod web-1 -n shop"),
        (replace(pod("web"), kind="statefulset"), "statefulset web -n shop"),
        (namespace("shop"), "namespace shop"),
        (replace(namespace("shop"), scope="shop"), "namespace shop"),
        (node(), "node n1"),
    ],
)
def test_the_command_annotates_what_outlives_a_pod(target: Target, annotated: str) -> None:
    assert spare_command(target, DAY) == f"kubectl annotate {annotated} {SET}"


def test_the_command_reaches_only_the_cluster_that_it_speaks_of() -> None:
    set_destination(Destination(context="prod eu"))
    assert spare_command(node(), DAY) == f"kubectl --context 'prod eu' annotate node n1 {SET}"
    assert not spare_command(instance(), DAY)
    assert not spare_command(node("--all"), DAY)
    two_kinds = pod(levels=(Level("pods,secrets", "web", {}),), group="shop/pods,secrets/web")
    assert spare_command(two_kinds, DAY) == f"kubectl --context 'prod eu' annotate pod web-1 -n shop {SET}"


def test_the_command_keeps_other_days_unless_they_are_over() -> None:
    spared = node(labels={annotation_key(SPARE_ON): "2026-12-24,2026-12-21,2026-11-01"})
    assert f"{SPARE_ON}=2026-12-21,2026-12-22,2026-12-24 " in spare_command(spared, DAY)
    assert SET in spare_command(node(labels={annotation_key(SPARE_ON): "tomorrow"}), DAY)


def test_an_annotation_has_one_date_or_several() -> None:
    assert spared_days("2026-12-22") == [(DAY, DAY)]
    assert spared_days(" 2026-12-22, 2026-12-24,") == [(DAY, DAY), (date(2026, 12, 24), date(2026, 12, 24))]


def test_the_command_keeps_a_range_that_is_not_over() -> None:
    spared = node(labels={annotation_key(SPARE_ON): "2026-11-01..2026-11-09,2026-12-01..2027-01-06"})
    assert f"{SPARE_ON}=2026-12-01..2027-01-06,2026-12-22 " in spare_command(spared, DAY)


@pytest.mark.parametrize("value", ["", ",", "today", "2026-02-30", "20261222", "2026-W52-2", "2026-12-22 2026-12-24"])
def test_what_is_no_date_is_an_error(value: str) -> None:
    with pytest.raises(ValueError, match=r"is not a valid date \(expected YYYY-MM-DD\)"):
        spared_days(value)
