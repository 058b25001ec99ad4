"""The real Deployment of a service, with one replica that can be replaced, restarted or deleted."""

from collections.abc import Iterator
from contextlib import contextmanager

from tools.cluster.api import Obj
from tools.cluster.waiting import CLOCK, until
from tools.weaknesses.reference.client import Target
from tools.weaknesses.reference.machine import Machine, UnreliableError
from tools.weaknesses.reference.pods import Pod
from tools.weaknesses.reference.replica import Replica
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed


class Workload(Replica):
    """A service that is deployed on the node."""

    def __init__(self, machine: Machine, testbed: Testbed, name: str, service: Service) -> None:
        self.machine = machine
        self.testbed = testbed
        self._admin = machine.node.admin
        self._path = f"{testbed.deployments}/{name}"
        super().__init__(name, service, self._admin.get(self._path)["spec"]["template"])
        self.pod = self._next_pod()

    def target(self, pod: Pod | None = None) -> Target:
        """Return the current pod, or another one, as a server."""
        return self.machine.target((pod or self.pod).address, self.service.port, https=self.service.https)

    def service_target(self) -> Target:
        """Return the Service as a server."""
        address = self._admin.get(f"{self.testbed.objects}/services/{self.name}")["spec"]["clusterIP"]
        return self.machine.target(address, self.service.port, https=self.service.https)

    def replace_pod(self, template: Obj | None = None) -> Pod:
        """Delete the pod, and return its successor as soon as that exists. By default, it has the same template."""
        self.machine.wait_for_capacity()
        self._running = template or self._running
        old = self.machine.pods.running(self.testbed.namespace, self.name)
        self._set(replicas=0, template=self._running, paused=False)
        for pod in old:
            self._admin.delete(f"{self.testbed.objects}/pods/{pod.name}?gracePeriodSeconds=1")
        until(f"{self.name} to scale down", self._is_scaled_down, every=0.5)
        self._set(replicas=1)
        self.pod = self._next_pod(*old)
        return self.pod

    def begin_rolling_restart(self) -> None:
        """Do what ``kubectl rollout restart`` does, and make the new pod the current one."""
        annotations = {"kubectl.kubernetes.io/restartedAt": CLOCK.now().isoformat()}
        self._admin.patch(self._path, {"spec": {"template": {"metadata": {"annotations": annotations}}}})
        self.pod = self._next_pod(self.pod)

    def delete_pod(self, grace_period: int) -> None:
        """Delete the pod with this grace period, and make its successor the current one."""
        self._admin.delete(f"{self.testbed.objects}/pods/{self.pod.name}?gracePeriodSeconds={grace_period}")
        self.pod = self._next_pod(self.pod)

    @contextmanager
    def _undisturbed(self) -> Iterator[None]:
        with self.machine.undisturbed(self.testbed.namespace):
            yield
        if self.pod.did_not_fit:
            raise UnreliableError(f"the node had no room for {self.pod.name}; lower --parallel")

    def _set(self, **fields: object) -> None:
        self._admin.patch(self._path, [{"op": "add", "path": f"/spec/{key}", "value": fields[key]} for key in fields])

    def _is_scaled_down(self) -> bool:
        deployment = self._admin.get(self._path)
        is_current = deployment["status"]["observedGeneration"] == deployment["metadata"]["generation"]
        pods = self.machine.pods.running(self.testbed.namespace, self.name)
        return is_current and not deployment["status"].get("replicas") and not pods

    def _next_pod(self, *old: Pod) -> Pod:
        def new() -> list[Pod]:
            return [pod for pod in self.machine.pods.running(self.testbed.namespace, self.name) if pod not in old]

        return until(f"a new pod of {self.name}", new)[-1]
