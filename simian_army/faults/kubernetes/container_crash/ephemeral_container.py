"""Build the ephemeral container that runs the crash program."""

from datetime import datetime

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import long_running_containers, restricted_context
from simian_army.core.model.kubernetes.crash_program import COMMAND
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.containers import container_status
from simian_army.faults.kubernetes.common.objects import items_at, value_at

START_WITHIN = 30
"""Seconds after which the program does nothing. Its container cannot be removed, and a slow pull may start it late."""


class CrashPlan(Value):
    """The fault's undo data, which ``ContainerCrash.undo`` describes."""

    container: str
    container_id: str
    restarts: int
    name: str
    erases_data: bool

    @property
    def retry_name(self) -> str:
        """The name of the second attempt's container."""
        return f"{self.name}-retry"


class RunAs(Value):
    """A user ID and a group ID. None leaves the choice to our image."""

    user: int | None
    group: int | None


def next_name(pod: Json) -> str:
    """Return a container name that no earlier crash has used. A pod's list of ephemeral containers only grows."""
    return f"simian-army-crash-{len(items_at(pod, ('spec', 'ephemeralContainers'))) + 1}"


def crash_container(pod: Json, plan: CrashPlan, image: str, now: datetime, retry_as: RunAs | None = None) -> Json:
    """Return the container of the first attempt, or with ``retry_as``, of the second."""
    target = next(spec for spec in long_running_containers(pod) if spec["name"] == plan.container)
    declared = {**(pod["spec"].get("securityContext") or {}), **(target.get("securityContext") or {})}
    # Only newer runtimes report the IDs, which include an image's USER.
    reported = value_at(container_status(pod, plan.container), ("user", "linux")) or {}
    likely = RunAs(reported.get("uid", declared.get("runAsUser")), reported.get("gid", declared.get("runAsGroup")))
    run_as = retry_as or likely

    security = {
        "runAsUser": run_as.user,
        "runAsGroup": run_as.group,
        "runAsNonRoot": run_as.user != 0,
        **restricted_context(),
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    return {
        "name": plan.retry_name if retry_as else plan.name,
        "image": image,
        "command": list(COMMAND),
        "args": [plan.container_id.rpartition("/")[2], str(int(now.timestamp()) + START_WITHIN)],
        "targetContainerName": plan.container,
        "terminationMessagePolicy": "FallbackToLogsOnError",  # so that we need no access to the pod's logs
        "securityContext": {key: value for key, value in security.items() if value is not None},
    }


def deadline_of(container: Json) -> int:
    """Return the Unix time after which a container's crash program does nothing."""
    return int(container["args"][-1])
