"""The order of the steps in a suggested game day."""

from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.workload_facts import PastFault
from simian_army.features.gameday.suggested_steps import WorkloadContext, by_urgency, possible_steps

WEB = Target("kubernetes", "deployment", "uid", "web", "shop", "shop/Deployment/web", None, {})


def test_what_broke_the_workload_comes_first_and_then_what_was_never_tested() -> None:
    steps = possible_steps(
        WorkloadContext(WEB, 3, service="web", host="pay", setting=("env", "URL"), node="a", zones=2)
    )
    kinds = [suggested.step.fault for suggested in steps]
    assert kinds.index("pod-evict") < kinds.index("service-latency") < kinds.index("node-drain"), "mild ones first"

    faults = [PastFault("pod-evict", "r3", 1, "clean"), PastFault("pod-delete", "r2", 2, "bad")]
    faults += [PastFault("pod-evict", "r1", 3, "bad"), PastFault("node-drain", "r0", 4, "inconclusive")]
    urgent = [suggested.step.fault for suggested in by_urgency(steps, faults)]
    assert urgent[:3] == ["pod-delete", "service-latency", "node-drain"]
    assert urgent[-1] == "pod-evict"
