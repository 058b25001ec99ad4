"""The ``myself`` guard: Simian Army never injects a fault into itself."""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import ClassVar

from msgspec import Struct

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.targets import HOSTS, is_harmed
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import ProbeServer

APP = "app.kubernetes.io/name"
OURS = "simian-army"
OTHER = Decision("myself", allowed=True, reason="the target is not part of Simian Army")
FIX = Fix("other", "choose another target: Simian Army never injects a fault into itself")
NAME_TASK = Fix("other", "set the environment variable SIMIAN_TASK to the ARN or ID of the agent's own task")

TASK_ID_LENGTH = 32  # hexadecimal digits

ASK_AGAIN = 60.0
"""Seconds to wait after a failure before querying the ECS metadata endpoint again.

Otherwise the check of every candidate task would wait for its own failing request.
"""


class OwnTask(Struct):
    """Finds out which ECS task the agent is running in, so that the agent never injects a fault into that task.

    The lookup is deferred until the guard first checks a target that is an ECS task.
    """

    environment: Mapping[str, str]
    clock: Clock
    _id: str | None = None
    _failure: tuple[float, str] | None = None

    def id(self) -> str:
        """Return the task ID, or an empty string outside ECS.

        Raises:
            PlatformError: the agent runs in ECS, but its task cannot be determined.
        """
        if self._id is not None:
            return self._id

        if self._failure:
            retry_at, message = self._failure
            if self.clock.monotonic() < retry_at:
                raise PlatformError(message)
        try:
            self._id = self._find().rpartition("/")[2]  # an ARN ends with the ID
        except PlatformError as error:
            self._failure = (self.clock.monotonic() + ASK_AGAIN, str(error))
            raise
        return self._id

    def _find(self) -> str:
        """Return the task's ARN or ID, trying the environment and the metadata file before making a request."""
        environment = self.environment
        file = environment.get("ECS_CONTAINER_METADATA_FILE")
        url = environment.get("ECS_CONTAINER_METADATA_URI_V4") or environment.get("ECS_CONTAINER_METADATA_URI") or ""
        task = environment.get("SIMIAN_TASK", "").strip() or _task_in_url(url) or _task_in_file(file)
        if task:
            return task
        if url:
            return self._request_arn(url)

        runs_in_ecs = file or environment.get("AWS_EXECUTION_ENV", "").startswith("AWS_ECS")
        if runs_in_ecs:
            raise PlatformError("the ECS task metadata cannot be read")
        return ""

    def _request_arn(self, url: str) -> str:
        try:
            response = ProbeServer(url, self.clock).get("/task")
        except (PlatformError, ValueError) as error:
            raise PlatformError(f"the request to the task metadata endpoint failed: {error}") from error
        if arn := _task_in(response.body):
            return arn
        raise PlatformError(f"the task metadata endpoint's response (HTTP {response.status}) has no TaskARN")


def _task_in_url(url: str) -> str:
    """Extract the task ID from a Fargate metadata URL, which ends with the container ID, ``<task ID>-<number>``."""
    task, _, number = url.rpartition("/")[2].partition("-")
    return task if len(task) == TASK_ID_LENGTH and number.isdigit() else ""


def _task_in_file(file: str | None) -> str:
    try:
        return _task_in(Path(file).read_bytes()) if file else ""
    except OSError:
        return ""


def _task_in(metadata: bytes) -> str:
    try:
        arn = json.loads(metadata)["TaskARN"]
    except ValueError, KeyError, TypeError:
        return ""
    return arn if isinstance(arn, str) and ":task/" in arn else ""


class MyselfGuard(Value):
    """Deny faults that harm Simian Army itself.

    This covers the agent's own pod, namespace, node, EC2 instance and ECS task, its ledger database, and anything
    labelled as Simian Army. The attributes identify these resources, and are empty if unknown.
    """

    name: ClassVar[str] = "myself"
    tenant_text: ClassVar[str] = "the fault would harm Simian Army itself"
    early: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    uid: str = ""
    namespace: str = ""
    node: str = ""
    instance: str = ""
    ledger_hosts: frozenset[str] = frozenset()
    task: OwnTask | None = None

    def __call__(self, scene: Scene) -> Decision:
        """Deny faults that would harm a Simian Army component, naming the component in the denial."""
        target = scene.fault.target
        others = scene.blast_radius or ()
        if scene.partial:  # outside the cluster, only the agent's pod shows which node is its own
            agents = [pod for pod in scene.partial.staying if pod.id == self.uid or pod.labels.get(APP) == OURS]
            others = (*others, *agents)
        try:
            reason = self._own_part(target) or self._harmed_part(target, others) or self._own_service(scene)
        except PlatformError as error:
            reason = f"the agent runs in ECS but cannot identify its own task: {error}"
            return Decision(self.name, allowed=False, reason=reason, fix=NAME_TASK)
        return Decision(self.name, allowed=False, reason=reason, fix=FIX) if reason else OTHER

    def differs(self, target: Target, now: datetime) -> bool:
        """Return True if the target is part of Simian Army, and so must be checked individually.

        For all other targets, this guard's decision can be reused within a group.
        """
        del now
        try:
            return bool(self._own_part(target))
        except PlatformError:
            return False  # every task gets the same denial

    def _own_service(self, scene: Scene) -> str:
        """Return a denial reason if the target is a task in the agent's own ECS service, or else an empty string.

        The other tasks in that service are also agents, and one of them may need to take over as leader.
        """
        target = scene.fault.target
        if target.kind == "task" and target.group and any(map(self._is_own_task, scene.peers)):
            return f"{target.group} is the agent's own ECS service"
        return ""

    def _is_own_task(self, target: Target) -> bool:
        return self.task is not None and target.kind == "task" and target.id.rpartition("/")[2] == self.task.id()

    def _harmed_part(self, target: Target, blast_radius: Sequence[Target]) -> str:
        """Return a denial reason if the fault indirectly harms a part of Simian Army, or else an empty string."""
        for other in filter(is_harmed, blast_radius):
            if reason := self._own_part(other):
                return f"a fault on {target} affects {other}: {reason}"
        return ""

    def _own_part(self, target: Target) -> str:
        """Return a denial reason if the target is or hosts a part of Simian Army, or else an empty string."""
        if self.uid and target.id == self.uid:
            return f"{target} is the agent's own pod"
        if target.labels.get(APP) == OURS:
            return f"{target} is part of Simian Army: it has the label {APP}={OURS}"
        namespace = target.name if target.kind == "namespace" else target.scope
        if self.namespace and self.namespace == namespace:
            return f"{self.namespace} is the agent's own namespace"
        if self.instance and target.kind == "instance" and target.id.endswith(f"/{self.instance}"):
            return f"the agent runs on instance {self.instance}"
        if self.node and self.node in _node_names(target):
            return f"the agent runs on node {self.node}"
        return self._own_task(target) if target.kind == "task" else self._own_database(target)

    def _own_database(self, target: Target) -> str:
        is_own = self.ledger_hosts and not self.ledger_hosts.isdisjoint(target.facts.get(HOSTS, ()))
        return f"{target} hosts the agent's own ledger database" if is_own else ""

    def _own_task(self, task: Target) -> str:
        if any(level.kind == "Service" and (level.labels or {}).get(APP) == OURS for level in task.levels):
            return f"{task} is part of Simian Army: its service has the tag {APP}={OURS}"
        return f"{task} is the agent's own task" if self._is_own_task(task) else ""


def _node_names(target: Target) -> tuple[str, ...]:
    """Return the Kubernetes node names that may refer to the target.

    For a node, this is its name. For an EC2 instance, these are its name and host name. For any other target, the
    result is empty.
    """
    if target.kind == "instance":
        return target.name, str(target.facts.get("host", ""))
    return (target.name,) if target.kind == "node" else ()
