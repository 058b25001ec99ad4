"""Find the container that a fault affects, and check that it is suitable."""

from typing import Any

from simian_army.core.model.entities import Fault, Json
from simian_army.core.model.kubernetes.containers import default_container, long_running_containers
from simian_army.core.model.params import Param
from simian_army.core.plugins.ports.kubernetes import KubernetesExecPort
from simian_army.core.util.errors import NotYet, Refused
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.base import MomentaryFault, allow
from simian_army.faults.kubernetes.common.objects import items_at, read_pod

EXEC_PERMISSIONS = (*allow("get", "pods"), *allow("get,create", "pods/exec"))
"""The RBAC permissions needed to run a command in a container.

Opening the WebSocket needs ``get`` on ``pods/exec``. Since Kubernetes 1.35, it also needs ``create``.
"""

CONTAINER = Param(
    str, "name of the container or native sidecar; defaults to the pod's application container", narrows=True
)


class Container(Value):
    """A running container: its name, restart count, spec and pod spec."""

    name: str
    restarts: int
    spec: dict[str, Any]
    pod_spec: dict[str, Any]


class ExecFault(MomentaryFault):
    """Base class for one-time faults that run a command in a container."""

    port: KubernetesExecPort
    target_kind = "pod"
    permissions = EXEC_PERMISSIONS

    def unsuitable_because(self, fault: Fault) -> str:
        """Return an error message if running commands in containers (exec) is disabled, or else an empty string."""
        del fault
        return exec_refusal(self.port)


def find_container(port: KubernetesExecPort, fault: Fault, name: str = "") -> Container:
    """Return the container with this name, or else the one in the ``container`` parameter, or else the default one.

    Raises:
        Refused: exec is disabled, the pod is gone or terminating, or the container is not running.
    """
    port.check_exec_enabled()
    pod = read_pod(port, fault)
    name = name or fault.params.get("container") or default_container(pod)
    spec = container_spec(fault, pod, name)
    status = container_status(pod, name)
    if "running" not in (status.get("state") or {}):
        raise NotYet(f"{fault.target}: container {name} is not running")
    return Container(name, int(status.get("restartCount") or 0), spec, pod["spec"])


def container_spec(fault: Fault, pod: Json, name: str) -> dict[str, Any]:
    """Return the spec of a regular container or native sidecar.

    Raises:
        Refused: the pod has no such container.
    """
    containers = {str(container.get("name")): container for container in long_running_containers(pod)}
    if name in containers:
        return containers[name]
    available = f"available: {', '.join(containers) or 'none'}"
    if any(container.get("name") == name for container in items_at(pod, ("spec", "initContainers"))):
        raise Refused(f"{fault.target}: {name} is an init container, which runs only while the pod starts; {available}")
    raise Refused(f"{fault.target} has no container {name!r}; {available}")


def container_status(pod: Json, name: str) -> dict[str, Any]:
    """Return a container's status, or an empty dict if the pod does not report one."""
    statuses = items_at(pod, ("status", "containerStatuses")) + items_at(pod, ("status", "initContainerStatuses"))
    return next((status for status in statuses if status.get("name") == name), {})


def exec_refusal(port: KubernetesExecPort) -> str:
    """Return an error message if running commands in containers (exec) is disabled, or else an empty string."""
    try:
        port.check_exec_enabled()
    except Refused as refusal:
        return str(refusal)
    return ""


def find_killable_container(port: KubernetesExecPort, fault: Fault) -> Container:
    """Return the fault's container, after checking that its main process is PID 1 and will be restarted.

    Raises:
        Refused: ``find_container`` refuses, the container might not restart, or the pod shares its process namespace
            between its containers or with the node.
    """
    container = find_container(port, fault)
    if container.pod_spec.get("shareProcessNamespace") or container.pod_spec.get("hostPID"):
        raise Refused(
            f"{fault.target}: cannot signal container {container.name}: "
            "the pod uses a shared process namespace, so the container's main process is not PID 1"
        )
    expect_restarted(fault, container.pod_spec, container.spec)
    return container


def expect_restarted(fault: Fault, pod_spec: Json, container: Json) -> None:
    """Check that the kubelet restarts a container regardless of its exit code.

    Raises:
        Refused: the container's restart policy is not ``Always``, so it might stay stopped. Or its exit
            may restart the whole pod, which looks like a crash of every container.
    """
    name = container.get("name")
    if any(rule.get("action") == "RestartAllContainers" for rule in items_at(container, ("restartPolicyRules",))):
        raise Refused(
            f"{fault.target}: container {name} has the restart rule RestartAllContainers, whose restarts cannot be "
            "told from crashes; use pod-delete instead"
        )
    policy = container.get("restartPolicy") or pod_spec.get("restartPolicy") or "Always"
    if policy != "Always":  # with OnFailure, a container that exits with 0 on SIGTERM is not restarted
        raise Refused(f"{fault.target}: container {name} might not restart after the fault (restartPolicy: {policy})")
