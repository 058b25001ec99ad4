"""Simulate the injector program in an embedded cluster, which runs no containers."""

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any

from msgspec import Struct, field, json, structs

from simian_army.core.util.clock import Clock
from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.objects import put, space_of, status_of
from simian_army.embedded.kube.store import Key
from simian_army.injector.messages import InjectorStatus

INJECTORS = "simian-injectors"
INJECTOR_NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": INJECTORS}}


class InjectorKubelet(Struct):
    """A ``Kubelet`` that gives each pod a loopback address, and makes each injector pod log ``status``."""

    cluster: Cluster
    clock: Clock
    status: InjectorStatus | None = InjectorStatus("active", at=0, packets=1)
    _pod_count: int = 0
    _started: dict[str, float] = field(default_factory=dict)

    def take(self, key: Key, pod: dict[str, Any]) -> bool:
        """Assign an address, and leave the pod's lifecycle to the embedded cluster."""
        self._started.setdefault(pod["metadata"]["uid"], self.clock.now().timestamp())
        if "podIP" not in status_of(pod):
            self._pod_count += 1
            address = str(ip_address("127.100.0.0") + self._pod_count)
            self.cluster.write(key, lambda old: put(old, ("status", "podIP"), address))
        return False

    def log(self, pod: dict[str, Any], query: Mapping[str, str]) -> str | None:
        """Return an injector's last line, which is current unless ``status`` has a time, and empty if that is None.

        Like the real program, it reports when the fault began. By default, that is when its pod was started.
        """
        del query
        if space_of(pod) != INJECTORS:
            return None
        if self.status is None:
            return ""
        at = self.status.at or self.clock.now().timestamp()
        since = self.status.since or min(at, self._started.get(pod["metadata"]["uid"], at))
        status = structs.replace(self.status, at=at, since=since)
        return json.encode(status).decode()

    def stop(self) -> None:
        """Do nothing, since no program runs."""
