"""Follow every pod of a cluster with two watches. Polling dozens of pods would load the machine that we observe."""

import json
import ssl
import threading
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from http.client import HTTPException

from tools.cluster.api import Obj
from tools.cluster.node import Node
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK
from tools.weaknesses.reference.facts import Restart


@dataclass
class Pod:
    """The history of a pod, with the monotonic times at which the API server reported each change."""

    name: str
    namespace: str
    app: str
    created: float
    address: str = ""
    container: str = ""
    """The id of its first container."""
    readiness: list[tuple[float, bool]] = field(default_factory=list)
    exits: dict[str, tuple[float, int]] = field(default_factory=dict)
    """The time and exit code by container id, except for init containers that succeeded."""
    probe_kills: list[float] = field(default_factory=list)
    deleted: float | None = None
    is_gone: bool = False
    hook_failed: bool = False
    did_not_fit: bool = False
    delays: list[tuple[float, float]] = field(default_factory=list)
    """When the kubelet reported that a container started or exited, and how many seconds ago (up to one too many)."""

    @property
    def is_ready(self) -> bool:
        """True if it is ready now."""
        return bool(self.readiness) and self.readiness[-1][1]

    def first_restart(self, since: float) -> Restart | None:
        """Return the first time after ``since`` that a probe began to stop a container, or that one exited."""
        killed = min((time for time in self.probe_kills if time >= since), default=None)
        exited = min((time for time, _ in list(self.exits.values()) if time >= since), default=None)
        if killed is not None and (exited is None or killed < exited + 1):  # the two watches are not in step
            return Restart("probe", round(killed - since, 1))
        return None if exited is None else Restart("exit", round(exited - since, 1))

    def unready_after(self, since: float) -> float | None:
        """Return how long after ``since`` the pod first became unready, unless a restart explains that."""
        seconds = next((time - since for time, is_ready in self.readiness if time > since and not is_ready), None)
        restart = self.first_restart(since)
        if seconds is None or (restart and seconds >= restart.after - 1):
            return None
        return round(seconds, 1)

    def update(self, pod: Obj, now: float) -> None:
        """Record the changes in a new version of the pod."""
        status = pod["status"]
        self.address = status.get("podIP", self.address)
        if self.deleted is None and "deletionTimestamp" in pod["metadata"]:
            self.deleted = now
        containers = status.get("containerStatuses", ())
        for is_init, statuses in ((True, status.get("initContainerStatuses", ())), (False, containers)):
            for ended in (each[key].get("terminated") for each in statuses for key in ("lastState", "state")):
                if ended and "containerID" in ended and (ended["exitCode"] or not is_init):
                    self._record_exit(ended, now)
        if containers:
            self._record_container(containers[0], now)
        is_ready = any(each["type"] == "Ready" and each["status"] == "True" for each in status.get("conditions", ()))
        if is_ready != self.is_ready:
            self.readiness.append((now, is_ready))

    def _record_exit(self, ended: Obj, now: float) -> None:
        if ended["containerID"] not in self.exits:
            self._record_delay(ended.get("finishedAt"), now)
            self.exits[ended["containerID"]] = now, ended["exitCode"]

    def _record_container(self, status: Obj, now: float) -> None:
        container = status.get("containerID", "").removeprefix("containerd://")
        if container != self.container:
            self._record_delay(status["state"].get("running", {}).get("startedAt"), now)
        self.container = container

    def _record_delay(self, happened: str | None, now: float) -> None:
        if happened:
            self.delays.append((now, (CLOCK.now() - datetime.fromisoformat(happened)).total_seconds()))


class PodWatch:
    """The histories of all pods. It follows them until the cluster stops."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._pods: dict[str, Pod] = {}
        for path, record in (
            ("pods?", self._record_pod),
            ("events?fieldSelector=reason!=Unhealthy&", self._record_event),
        ):
            threading.Thread(target=self._follow, args=(path, record), daemon=True).start()

    def running(self, namespace: str, app: str) -> list[Pod]:
        """Return the pods with the label ``app`` that are not being deleted, oldest first."""
        pods = list(self._pods.values())
        return [pod for pod in pods if pod.app == app and pod.namespace == namespace and pod.deleted is None]

    def count_creating(self) -> int:
        """Return the number of pods for which the kubelet has yet to report an address."""
        return sum(not pod.address and pod.deleted is None for pod in list(self._pods.values()))

    def longest_delay(self, namespace: str, since: float) -> float:
        """Return the longest delay of the kubelet's reports about a namespace, among those that came after a time."""
        pods = [pod for pod in list(self._pods.values()) if pod.namespace == namespace]
        return max((delay for pod in pods for reported, delay in pod.delays if reported > since), default=0)

    def _follow(self, path: str, record: Callable[[str, Obj], None]) -> None:
        admin = self._node.admin
        version = ""
        trust = ssl.create_default_context(cafile=str(self._node.ca))
        with suppress(OSError, HTTPException):  # the cluster has stopped
            while True:
                url = f"{admin.server}{CORE}/{path}watch=true&timeoutSeconds=86400&resourceVersion={version}"
                request = urllib.request.Request(url, headers={"Authorization": f"Bearer {admin.token}"})
                with urllib.request.urlopen(request, context=trust) as stream:
                    for change in map(json.loads, stream):
                        version = change["object"]["metadata"].get("resourceVersion", "")
                        if change["type"] != "ERROR":
                            record(change["type"], change["object"])

    def _record_pod(self, change: str, pod: Obj) -> None:
        metadata = pod["metadata"]
        now = CLOCK.monotonic()
        new = Pod(metadata["name"], metadata["namespace"], metadata.get("labels", {}).get("app", ""), now)
        history = self._pods.setdefault(metadata["uid"], new)
        history.update(pod, now)
        if change == "DELETED":
            history.deleted = history.deleted or now
            history.is_gone = True

    def _record_event(self, change: str, event: Obj) -> None:
        pod = self._pods.get(event["involvedObject"].get("uid"))
        if pod is None or change == "DELETED":
            return
        if event["reason"] == "FailedPreStopHook":
            pod.hook_failed = True
        elif event["reason"] == "FailedScheduling":
            pod.did_not_fit = True
        elif event["reason"] == "Killing" and pod.deleted is None:
            pod.probe_kills.append(CLOCK.monotonic())
