"""Read and delete one fault's injector pods."""

from collections.abc import Mapping
from contextlib import suppress

from msgspec import DecodeError

from simian_army.core.model.entities import Json, Target
from simian_army.core.plugins.ports.kubernetes import KubernetesInjectorPort
from simian_army.core.util.conversion import decode
from simian_army.core.util.errors import Conflict, Gone
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import is_terminating, value_at
from simian_army.faults.kubernetes.packets.manifest import CONTAINER
from simian_army.injector.messages import LEASE, InjectorStatus
from simian_army.platforms.kubernetes.objects.pod_states import waiting_reason

FAULT_LABEL = "simian-army/injector"
POD_LABEL = "simian-army/injector-for"

SILENT_SECONDS = 2 * LEASE
"""An injector whose last report is older has lost its lease, even if the node's clock is a few seconds behind."""


class Injector(Value):
    """An injector's state. ``status`` is None while it starts, and ``problem`` is set if it ended before its time."""

    node: str
    status: InjectorStatus | None = None
    problem: str = ""
    waits_for: str = ""

    @property
    def is_interrupted(self) -> bool:
        """True if the injector was killed or froze, rather than refusing to begin its fault."""
        has_refused = self.status is not None and self.status.state == "failed" and not self.status.since
        return bool(self.problem) and not has_refused


class Injectors(Value):
    """The injector pods that have this ``name`` as their ``FAULT_LABEL``."""

    port: KubernetesInjectorPort
    namespace: str
    name: str

    def read(self) -> Mapping[str, Injector]:
        """Return each injector by the UID of the pod that it affects."""
        return {pod["metadata"]["labels"][POD_LABEL]: self._read_one(pod) for pod in self._list()}

    def delete(self) -> int:
        """Delete the injectors, and return how many have yet to stop."""
        for pod in self._list():
            if not is_terminating(pod):
                with suppress(Conflict, Gone):
                    self.port.delete(self._as_target(pod))
        return len(self._list())

    def _list(self) -> list[Json]:
        return list(self.port.list_namespace("pod", self.namespace, f"{FAULT_LABEL}={self.name}"))

    def _read_one(self, pod: Json) -> Injector:
        node = pod["spec"]["nodeName"]
        phase = value_at(pod, ("status", "phase"))
        if phase == "Failed":
            return Injector(node, problem=value_at(pod, ("status", "message")) or "it was killed")
        if phase not in ("Running", "Succeeded"):
            return Injector(node, waits_for=waiting_reason(pod))

        line = self.port.last_log_line(self._as_target(pod), CONTAINER)
        if not line:
            return Injector(node)
        try:
            status = decode(line, InjectorStatus)
        except DecodeError:
            return Injector(node, problem=f"it logged {line[:200]!r}")
        return Injector(node, status, self._problem(status))

    def _problem(self, status: InjectorStatus) -> str:
        age = self.port.clock.now().timestamp() - status.at
        if status.state == "active" and age > SILENT_SECONDS:
            return f"its last report is {age:.0f} s old"
        if age < -SILENT_SECONDS:  # it would end the fault early
            return f"the node's clock is {-age:.0f} s ahead"
        return "it was stopped" if status.state == "stopped" else status.problem

    def _as_target(self, pod: Json) -> Target:
        metadata = pod["metadata"]
        return Target("kubernetes", "pod", metadata["uid"], metadata["name"], self.namespace, "", None, {})
