"""An embedded API server for the conformance suite.

It records which permissions are used and which writes succeed, and it runs the simulated controllers faster than real
time.
"""

import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from simian_army.core.model.kubernetes.crash_program import COMMAND, KILLED
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.objects import controller_of, name_of, uid_of
from simian_army.embedded.kube.request import Request, Route, route
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.kube.store import Key
from simian_army.testing.injector_kubelet import INJECTOR_NAMESPACE, INJECTORS, InjectorKubelet

SPEED = 50.0
"""How many times faster than real time the simulated controllers run.

This shortens waits such as pod termination, which takes a third of a simulated second.
"""

SETTLE_TIME = 10 * SPEED
"""How long to wait for the simulated controllers to settle, in simulated seconds. This is ten real seconds."""

_VERBS = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


class RecordingServer(KubeServer):
    """The embedded API server, with a record of its requests.

    ``asked`` holds the verb, group, resource and subresource of every request, and ``done`` holds the same for each
    successful write.
    """

    def __init__(self, seed: Sequence[dict[str, Any]]) -> None:
        self.asked: list[tuple[str, ...]] = []
        self.done: list[tuple[str, ...]] = []
        super().__init__([*seed, INJECTOR_NAMESPACE], startup=0, clock=_FastClock())
        self.manager.kubelet = InjectorKubelet(self.cluster, SystemClock())

    def answer(self, request: Request) -> tuple[int, dict[str, Any] | str]:
        """Handle a request and record the permission that it needs. Discovery requests need none."""
        code, body = super().answer(request)
        with suppress(ApiError):
            target = route(request.path, self.cluster.kinds)
            verb = _VERBS.get(request.method, "get" if target.name else "list")
            permission = (verb, target.resource.group, target.resource.plural, target.sub)
            if target.namespace != INJECTORS:  # those permissions come with the setting, not with a fault
                self.asked.append(permission)
            is_write = verb in _VERBS.values() and "dryRun=" not in request.target
            if is_write and code < 300 and "reviews" not in target.resource.plural:
                self.done.append(permission)
                self._simulate_side_effects(target)
        return code, body

    def _simulate_side_effects(self, route: Route) -> None:
        """Simulate how a real kubelet and Deployment controller react to a write."""
        key = Key(route.resource.id, route.namespace, route.name)
        if route.sub == "" and route.resource.plural == "pods":
            self.cluster.write(key, _restart_changed_images)
        if route.sub == "ephemeralcontainers":
            self.cluster.write(key, _crash_container)
        if route.sub == "" and route.resource.plural == "deployments":
            self._copy_annotations(key)

    def _copy_annotations(self, key: Key) -> None:
        """Copy a Deployment's annotations to its ReplicaSets. Like the real controller, never remove an annotation."""
        deployment = self.cluster.store.get(key) or {}
        annotations = (deployment.get("metadata") or {}).get("annotations") or {}
        if not annotations:
            return
        for replicaset in self.objects("ReplicaSet", key.namespace):
            if _is_controlled_by(replicaset, deployment):
                replicaset_key = Key("replicasets.apps", key.namespace, name_of(replicaset))
                self.cluster.write(replicaset_key, lambda obj: _add_annotations(obj, annotations))


def restart_containers(pod: dict[str, Any], names: Sequence[str] = ()) -> dict[str, Any]:
    """Simulate a restart of the named containers (all of them by default), and return the updated pod.

    In each container's status, ``restartCount`` is incremented and the image is updated to match the pod's spec.
    """
    status = pod.get("status") or {}
    images = _images(pod)
    statuses = [
        {
            **container,
            "restartCount": container.get("restartCount", 0) + 1,
            "image": images.get(container["name"], container.get("image")),
        }
        if not names or container["name"] in names
        else container
        for container in status.get("containerStatuses") or ()
    ]
    return {**pod, "status": {**status, "containerStatuses": statuses}}


def _crash_container(pod: dict[str, Any]) -> dict[str, Any]:
    """Simulate the crash program, if the pod's latest ephemeral container runs it."""
    program = pod["spec"]["ephemeralContainers"][-1]
    if tuple(program.get("command", ())) != COMMAND:
        return pod
    status = restart_containers(pod, [program["targetContainerName"]])["status"]
    killed = {"name": program["name"], "state": {"terminated": {"exitCode": KILLED}}}
    status["ephemeralContainerStatuses"] = [*status.get("ephemeralContainerStatuses", ()), killed]
    return {**pod, "status": status}


def _is_controlled_by(obj: dict[str, Any], owner: dict[str, Any]) -> bool:
    controller = controller_of(obj)
    return controller is not None and bool(owner) and controller["uid"] == uid_of(owner)


def _add_annotations(obj: dict[str, Any], annotations: dict[str, str]) -> dict[str, Any]:
    metadata = obj["metadata"]
    return {**obj, "metadata": {**metadata, "annotations": {**(metadata.get("annotations") or {}), **annotations}}}


def _restart_changed_images(pod: dict[str, Any]) -> dict[str, Any]:
    images = _images(pod)
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    changed = [status["name"] for status in statuses if images.get(status["name"]) != status.get("image")]
    return restart_containers(pod, changed) if changed else pod


def _images(pod: dict[str, Any]) -> dict[str, Any]:
    return {container["name"]: container.get("image") for container in (pod.get("spec") or {}).get("containers") or ()}


class _FastClock(SystemClock):
    """A clock on which ``SPEED`` seconds pass in each real second."""

    def monotonic(self) -> float:
        """Return the accelerated monotonic time in seconds."""
        return super().monotonic() * SPEED

    def wait(self, event: threading.Event, seconds: float) -> bool:
        """Wait for ``seconds`` of accelerated time, or until ``event`` is set."""
        return super().wait(event, seconds / SPEED)
