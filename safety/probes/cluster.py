"""Two probes: ``node_pressure`` checks the target's node, and ``workload`` checks that enough pods are ready."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, ClassVar

from simian_army.core.model.entities import Health, Target
from simian_army.core.util.amounts import Amount
from simian_army.core.util.text import plural
from simian_army.core.util.values import Value
from simian_army.platforms.promql import KUBERNETES, node_of
from simian_army.safety.probes.probe import Limit, ProbeRequest, ProbeResult

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.objects.nodes import NodeConditions

PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure")


class NodeProbe(Value):
    """Checks the conditions of the target node, or of a target pod's node. Other kinds of target always pass."""

    port: NodeConditions
    timeout: float

    same_for_all: ClassVar[bool] = False  # the result depends on the target's node

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return a request to check the conditions of the target's node.

        If there is no node to check, return a result directly. That result is a pass if the target is neither a pod nor
        a node, and inconclusive if the target is a pod whose node is unknown.
        """
        if target.platform != KUBERNETES or target.kind not in ("node", "pod"):
            return ProbeResult(fine=True, words=f"node pressure: not applicable to {plural(target.kind)}")
        node = node_of(target)
        if not node:
            words = f"node pressure: cannot determine which node {target} runs on"
            return ProbeResult(fine=False, words=words, doubt=True)
        return ProbeRequest(("node", node), f"node {node}", self.timeout, partial(self._check, node))

    def _check(self, node: str) -> ProbeResult:
        conditions = self.port.conditions(node)
        if conditions is None:
            return ProbeResult(fine=False, words=f"node {node}: not found", doubt=True)
        if "Ready" not in conditions:
            return ProbeResult(fine=False, words=f"node {node}: the Ready condition is missing", doubt=True)
        healthy = {"Ready": "True", **dict.fromkeys(PRESSURES, "False")}
        problems = []
        for name, healthy_status in healthy.items():
            status = conditions.get(name, healthy_status)  # an unreported pressure counts as absent
            if status != healthy_status:
                problems.append(f"{name} is {status}")
        if problems:
            return ProbeResult(fine=False, words=f"node {node}: {', '.join(problems)}")
        return ProbeResult(fine=True, words=f"node {node}: Ready, with no resource pressure")


class WorkloadProbe(Value):
    """Checks that a workload has enough ready pods. ``ready`` is the minimum, as a count or a percentage.

    ``read`` takes a workload's namespace and name, and returns its health.
    """

    read: Callable[[str, str], Health]
    workload: str
    ready: Amount
    timeout: float
    within: float | None = None

    same_for_all: ClassVar[bool] = True

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return a request to count the ready pods of the configured workload. ``target`` is ignored."""
        del target  # the workload is the same for all targets
        words = f"{self.ready} ready" + (f" within {self.within:g} s after the fault" if self.within else "")
        low = None if self.ready.percent else float(self.ready.number)
        key = ("workload", self.workload, str(self.ready))
        return ProbeRequest(key, f"workload {self.workload}", self.timeout, self._check, Limit(words, low, unit="pods"))

    def _check(self) -> ProbeResult:
        namespace, _, name = self.workload.partition("/")
        health = self.read(namespace, name)
        words = f"workload {self.workload}: {health.detail}"
        if health.whole is None:
            return ProbeResult(fine=False, words=words, doubt=True)
        return ProbeResult(health.ready >= self.ready.of(health.wanted), words, value=health.ready)
