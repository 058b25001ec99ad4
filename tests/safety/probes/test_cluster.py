"""A target is healthy while its node is ready and not under pressure."""

from collections.abc import Mapping
from dataclasses import dataclass

import pytest

from simian_army.core.model.entities import Health
from simian_army.core.util.amounts import Amount
from simian_army.safety.probes.cluster import NodeProbe, WorkloadProbe
from simian_army.safety.probes.runner import ProbeRunner
from simian_army.testing import FakeClock
from tests.safety.probes.probing import pod, run_probe
from tests.safety.scenes import instance, node
from tools.cluster.waiting import BUSY


@dataclass(frozen=True)
class FakeNodes:
    """Every node has these conditions; None if it does not exist."""

    found: Mapping[str, str] | None

    def conditions(self, _: str) -> Mapping[str, str] | None:
        return self.found


@pytest.mark.parametrize(
    ("conditions", "fine", "expected"),
    [
        ({"Ready": "True", "MemoryPressure": "False"}, True, "node n1: Ready, with no resource pressure"),
        ({"Ready": "False"}, False, "node n1: Ready is False"),
        ({"Ready": "True", "PIDPressure": "Unknown"}, False, "node n1: PIDPressure is Unknown"),
        ({"MemoryPressure": "False"}, False, "node n1: the Ready condition is missing"),
        (None, False, "node n1: not found"),
    ],
)
def test_the_conditions_of_the_node_decide(conditions: Mapping[str, str] | None, expected: str, *, fine: bool) -> None:
    for target in (node("n1"), pod(facts={"node": "n1"})):
        result = run_probe(NodeProbe(FakeNodes(conditions), BUSY), target)
        assert (result.fine, result.words) == (fine, expected)


def test_a_target_without_a_known_node() -> None:
    probe = NodeProbe(FakeNodes(None), BUSY)
    assert run_probe(probe, instance()).words == "node pressure: not applicable to instances"
    assert run_probe(probe, instance()).fine
    assert run_probe(probe, pod()).words == "node pressure: cannot determine which node pod shop/web-1 runs on"
    assert not run_probe(probe, pod()).fine


def test_unknown_workload_health_is_inconclusive():
    unknown = Health(whole=None, ready=0, wanted=0, detail="forbidden")
    probe = WorkloadProbe(lambda *_: unknown, "shop/web", Amount.parse("100%"), BUSY)
    runner = ProbeRunner(FakeClock(), spawn=lambda work: work())
    (result,) = runner.now([probe.check_for(pod())])
    assert (result.fine, result.doubt) == (False, True)
