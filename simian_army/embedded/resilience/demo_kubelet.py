"""A simulated kubelet for the demo's test pods.

It never executes a pod's command or hooks. Every test pod runs ``DemoServer`` and the real harness in one thread,
connected by loopback sockets. The only parts of the pod spec that are simulated are the termination grace period and a
preStop ``sleep`` action. The kubelet also fails to start any new pod whose image is missing from the registry.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from simian_army.core.model.resilience.names import SIDECAR, STEP, TEST_POD
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.threads import start_thread
from simian_army.embedded.kube.cluster import AT_ONCE, Cluster
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.objects import Json, condition, leaving, put, spec_of, uid_of
from simian_army.embedded.kube.resources import POD
from simian_army.embedded.kube.store import Key
from simian_army.embedded.resilience.demo_server import DemoServer
from simian_army.platforms.kubernetes.objects.facts import at, items_at

SYNC_EVERY = 0.02  # seconds
LOG_LINES = 1000
_GRACE = "metadata.deletionGracePeriodSeconds"


class DemoKubelet:
    """A simulated kubelet that runs an embedded cluster's test pods.

    It implements ``Kubelet``, which is defined in ``kube/controllers/manager.py``. ``missing_images`` are the images
    that have been deleted from the simulated registry.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.is_stopped = False
        self.missing_images = set[str]()
        self._logs: dict[str, deque[str]] = {}

    def take(self, key: Key, pod: Json) -> bool:
        """Start ``pod`` if it is a newly scheduled test pod. Return True if this kubelet manages the pod.

        A test pod is the extra replica that ``simian test`` creates. All other pods are left to the caller, unless
        their image cannot be pulled.
        """
        if self._fail_pull(key, pod):
            return True
        if uid_of(pod) not in self._logs and spec_of(pod).get("nodeName") and _sidecar_of(pod):
            self._logs[uid_of(pod)] = deque(maxlen=LOG_LINES)
            start_thread(lambda: asyncio.run(self._run(key, pod)))
        return uid_of(pod) in self._logs

    def log(self, pod: Json, query: Mapping[str, str]) -> str | None:
        """Return the log of a test pod's sidecar; None for any other container."""
        lines = self._logs.get(uid_of(pod))
        tail = query.get("tailLines", "")
        if lines is None or query.get("container") != SIDECAR:
            return None
        return "".join(f"{line}\n" for line in list(lines)[-int(tail) if tail.isdecimal() else 0 :])

    def stop(self) -> None:
        """Stop all pods without updating their status."""
        self.is_stopped = True

    def _fail_pull(self, key: Key, pod: Json) -> bool:
        """If a starting pod's image is missing, report that as a kubelet with containerd does, and return True."""
        is_starting = spec_of(pod).get("nodeName") and at(pod, "status.phase") == "Pending" and not leaving(pod)
        missing = [each for each in items_at(pod, "spec.containers") if each.get("image") in self.missing_images]
        if not is_starting or not missing:
            return False

        if not at(pod, "status.containerStatuses"):
            image = missing[0]["image"]
            message = (
                f'Back-off pulling image "{image}": ErrImagePull: rpc error: code = NotFound desc = failed to pull and '
                f'unpack image "{image}": failed to resolve reference "{image}": {image}: not found'
            )
            self._set_status(key, pod, "Pending", {"waiting": {"reason": "ImagePullBackOff", "message": message}})
        return True

    async def _run(self, key: Key, pod: Json) -> None:
        def current() -> Json:
            found = self.cluster.store.get(key)
            return found if found and uid_of(found) == uid_of(pod) and not self.is_stopped else {}

        def read_step() -> str:
            return str((at(current(), "metadata.annotations") or {}).get(STEP))

        server = DemoServer()
        clock = self.cluster.clock
        fault: Any = pick("fault", TEST_POD).make
        port = await server.start()
        harness = fault.simulated_sidecar(_sidecar_spec(pod), port, read_step, self._logs[uid_of(pod)].append)
        measuring = asyncio.create_task(harness.run())
        self._set_status(key, pod, "Running", {"running": {"startedAt": self.cluster.now()}})
        await _until(lambda: not (latest := current()) or leaving(latest))

        deleted = clock.monotonic()
        sleep = min(int(at(each, "lifecycle.preStop.sleep.seconds") or 0) for each in items_at(pod, "spec.containers"))
        await _until(lambda: clock.monotonic() - deleted >= min(sleep, at(current(), _GRACE) or 0))
        server.terminate()
        ended = {"exitCode": 0, "reason": "Completed", "finishedAt": self.cluster.now()}
        harness.stop()
        await measuring
        with self.cluster.lock, suppress(ApiError):
            if current():
                self._set_status(key, pod, "Succeeded", {"terminated": ended})
                self.cluster.delete(POD, key, AT_ONCE)
            del self._logs[uid_of(pod)]

    def _set_status(self, key: Key, pod: Json, phase: str, state: Json) -> None:
        def statuses(part: str) -> list[Json]:
            about = {"ready": phase == "Running", "restartCount": 0, "state": state}
            containers = spec_of(pod).get(part, ())
            return [{"name": each["name"], "image": each.get("image", ""), **about} for each in containers]

        is_ready = not spec_of(pod).get("readinessGates")
        names = ("PodScheduled", "Initialized", "ContainersReady", *(["Ready"] if is_ready else []))
        status = {
            "phase": phase,
            "conditions": [condition(name, self.cluster.now()) for name in names if phase == "Running"],
            "initContainerStatuses": statuses("initContainers"),
            "containerStatuses": statuses("containers"),
        }
        self.cluster.write(key, lambda old: put(old, ("status",), status) if uid_of(old) == uid_of(pod) else old)


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110 - the store has no asynchronous events
        await asyncio.sleep(SYNC_EVERY)


def _sidecar_of(pod: Json) -> Json:
    return next((each for each in items_at(pod, "spec.initContainers") if each.get("name") == SIDECAR), {})


def _sidecar_spec(pod: Json) -> str:
    variables = items_at(_sidecar_of(pod), "env")
    return next((str(each.get("value")) for each in variables if each.get("name") == "SPEC"), "")
