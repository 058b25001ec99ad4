"""A pod without a node is excused only if its volume or a required spread over zones binds it."""

import json

import pytest

from simian_army.platforms.kubernetes.objects.pod_states import STATE_FIELDS, pod_state

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"


def spread(key):
    return {"topologySpreadConstraints": [{"topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"}]}


def apart(key):
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": key}]}}}


@pytest.mark.parametrize(
    ("spec", "reason", "is_pinned"),
    [
        ({}, "node(s) had volume node affinity conflict", True),
        ({}, "node(s) didn't match PersistentVolume's node affinity", True),
        (spread(ZONE), "node(s) didn't match pod topology spread constraints", True),
        (spread(HOST), "node(s) didn't match pod topology spread constraints", False),
        (spread(ZONE), "Insufficient cpu", False),
        (apart(ZONE), "node(s) didn't match pod anti-affinity rules", True),
        (apart(HOST), "node(s) didn't match pod anti-affinity rules", False),
    ],
)
def test_bound_pod_is_recognised(spec, reason, is_pinned):
    message = f"0/3 nodes are available: 1 node(s) were unschedulable, 2 {reason}."
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    state = pod_state(None, STATE_FIELDS.decode(json.dumps({"spec": spec, "status": {"conditions": [condition]}})))
    assert (state.unschedulable, state.is_pinned) == (message, is_pinned)
