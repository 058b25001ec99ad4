"""During an EKS zonal shift, the pods in the shifted zone stay ready, but get no requests."""

import pytest

from simian_army.core.model.entities import Selector
from simian_army.platforms.kubernetes.objects.zonal_shifts import SHIFT_TAINT
from tests.stories.shop import denials, run_monkey


def cordon(shop, *taints):
    """Cordon the node of one of web's pods, and return the UIDs of its pods there."""
    pods = [shop.get("Pod", name) for name in shop.pods("web")]
    node = pods[0]["spec"]["nodeName"]
    spec = {"unschedulable": True, "taints": [{"key": key, "effect": "NoSchedule"} for key in taints]}
    shop.change("Node", node, {"spec": spec})
    return {pod["metadata"]["uid"] for pod in pods if pod["spec"]["nodeName"] == node}


@pytest.mark.parametrize(("taint", "evictions"), [(SHIFT_TAINT, 0), ("maintenance", 1)])
def test_eviction_waits_for_a_shift_but_not_for_a_cordon(shop, taint, evictions):
    cordon(shop, taint)
    with shop.app() as app:
        run = run_monkey(app, "pods")
    assert shop.evictions() == evictions
    assert ("quorum" in denials(run)) == (not evictions)


def test_survey_names_the_shifted_pods(shop):
    shifted = cordon(shop, SHIFT_TAINT)
    with shop.app() as app:
        platform = app.engine_context.kinds.platforms["kubernetes"]
        workloads = platform.survey(platform.find(Selector("pod", ("shop",))))
    assert workloads["shop/Deployment/web"].shifted == shifted
