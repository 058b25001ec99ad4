"""A fault's undo data covers everything that it adds, so the revert does not depend on our annotations."""

from contextlib import closing
from dataclasses import replace

import pytest

from simian_army.core.model import marks
from simian_army.faults.kubernetes.common.nodes import keep_node, zone_annotations
from simian_army.testing import FaultHarness
from tests.faults.fake_port import FakePort
from tests.faults.suites import SUITES

HELD = [name for name, suite in SUITES.items() if suite.fault.reversible and suite.fault.platform == "kubernetes"]
AUTOSCALER = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
KARPENTER = "karpenter.sh/do-not-disrupt"


def strip(annotations):
    return {name: value for name, value in annotations.items() if not name.startswith("simian-army/")}


@pytest.mark.slow
@pytest.mark.parametrize("name", HELD)
def test_revert_without_our_annotations(name):
    suite = SUITES[name]
    with closing(suite.opens()) as world:
        harness = FaultHarness(suite.fault, world, suite.ways[0].params, suite.ways[0].target_kind)
        fault = harness.prepared()
        before = world.look()
        port = world.port()
        mark = harness.mark(fault)
        harness.kind().inject(fault, mark)
        annotations = strip(port.get(fault.target)["metadata"].get("annotations", {}))
        port.patch(fault.target, [{"op": "add", "path": "/metadata/annotations", "value": annotations}])
        harness.restored(fault, mark, before, "without annotations")


@pytest.mark.parametrize("name", ["node-cordon", "node-taint"])
def test_autoscaler_annotations_of_others_stay(name):
    port = FakePort("node", {"annotations": {KARPENTER: "true"}}, spec={})
    kind, fault, mark = port.inject(name)
    port.obj["metadata"]["annotations"] = strip(port.obj["metadata"]["annotations"])
    assert kind.revert(fault, mark).holds
    assert port.obj["metadata"]["annotations"] == {KARPENTER: "true"}


def test_annotations_left_without_any_mark_are_stuck():
    port = FakePort("node", spec={})
    kind, fault, mark = port.inject("node-cordon")
    port.obj["spec"].clear()
    port.obj["metadata"].update(labels={}, annotations=strip(port.obj["metadata"]["annotations"]))
    assert not kind.revert(fault, mark).holds
    port.obj["metadata"]["labels"][marks.LABEL] = "true"
    assert kind.revert(fault, mark).holds
    assert "annotations" not in port.obj["metadata"]


@pytest.mark.parametrize("stripped", [False, True])
def test_undo_data_of_earlier_releases(stripped):
    port = FakePort("node", spec={})
    kind, fault, mark = port.inject("node-cordon")
    if stripped:
        port.obj["metadata"]["annotations"] = strip(port.obj["metadata"]["annotations"])
    result = kind.revert(replace(fault, undo={"unschedulable": False}), mark)
    assert result.holds and not port.obj["spec"]
    assert (AUTOSCALER in port.obj["metadata"].get("annotations", {}), AUTOSCALER in result.detail) == (
        stripped,
        stripped,
    )


def test_zone_records_the_annotations_of_each_node():
    nodes = [{"metadata": {"uid": "a"}}, {"metadata": {"uid": "b", "annotations": {KARPENTER: "true"}}}]
    undo = {**zone_annotations(nodes), marks.MARKED_OBJECTS: ["a", "b"]}
    added = [keep_node({"metadata": {"uid": uid}}, undo)[-1]["value"].split() for uid in "ab"]
    assert added == [[AUTOSCALER, KARPENTER], [AUTOSCALER]]
