"""The ``cpu-hog`` and ``memory-hog`` faults: use up CPU or memory on the target's node with a self-terminating pod."""

import math
from collections.abc import Mapping, Sequence

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import NOBODY
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.model.kubernetes.containers import restricted_context
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesHogPort
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.created_object import CreatedObject
from simian_army.faults.kubernetes.common.objects import read_pod
from simian_army.faults.kubernetes.common.pods import USER, is_ready, pod_user, pods_on_nodes
from simian_army.faults.pass_criteria import pressure
from simian_army.platforms.kubernetes.objects.pod_states import waiting_reason

SHELL = ("/bin/sh", "-c")

SPARE_SECONDS = 5
"""How many seconds the hog pod may keep running after the fault's planned end.

Kubernetes then stops the pod, even if the agent is down. The margin lets a running agent remove the pod first.
"""

SHELL_MEMORY = 32
"""Extra memory, in MiB, that is added to the hog pod's limit to leave room for the shell that runs its script."""


class Hog(Value):
    """The settings for a hog pod, which consumes CPU or memory by running the shell script ``script``.

    ``limits`` is used for both the pod's resource limits and its requests. ``is_full`` is a shell command that succeeds
    once the script has reached its full load. The command is empty if the script reaches full load immediately.
    """

    script: str
    limits: Mapping[str, str]
    is_full: str = ""
    volumes: Sequence[Json] = ()
    mounts: Sequence[Json] = ()


class HogFault(KubernetesFault):
    """Base class for faults that start a pod on the target's node to consume CPU or memory.

    A subclass implements ``hog`` to define which resource the pod consumes, and how much.
    """

    port: KubernetesHogPort
    target_kind = "pod"
    degrades = True
    without_agent = (
        f"`activeDeadlineSeconds` stops the pod {SPARE_SECONDS} s after the fault's scheduled end; "
        "the stopped pod remains until deleted"
    )
    params = {
        "image": Param(
            str, "container image with sh, dd and sleep; defaults to `platforms.kubernetes.hog_image`", runs_code=True
        )
    }
    undo = {
        "struck": "the target's identifier, used to verify the signature of the fault's annotation",
        "bearers": "the pod created by the fault, as `KIND/NAMESPACE/NAME`",
    }
    permissions = allow("get,list,create,delete", "pods")
    revert_permissions = allow("get,delete", "pods")
    cluster_permissions = allow("list", "pods")
    unfelt_advice: str

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        del fault
        return pressure(self.unfelt_advice)

    @staticmethod
    def hog(params: Json) -> Hog:
        """Return the script and resource limits for the pod that generates the load."""
        raise NotImplementedError

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod on the target's node, because they all share the node's CPU and memory."""
        node = fault.target.facts.get("node")
        return pods_on_nodes([str(node)]) if node else None

    def prepare(self, fault: Fault) -> Json | None:
        pod = CreatedObject(self.port, "pod", fault)
        manifest = self._manifest(fault)
        undo = pod.undo()
        pod.try_create(manifest)
        return undo

    def inject(self, fault: Fault, mark: Mark) -> None:
        pod = CreatedObject(self.port, "pod", fault)
        pod.create({**self._manifest(fault), "metadata": pod.metadata(mark)})

    def observe(self, fault: Fault) -> Evidence:
        """Check whether the hog pod is ready, meaning that it is consuming the requested CPU or memory."""
        pod = CreatedObject(self.port, "pod", fault).read()
        if pod is None:
            return Evidence(holds=False, detail="the load-generating pod does not exist")
        phase = str((pod.get("status") or {}).get("phase", "Unknown"))
        ready = is_ready(pod)
        state = "Running and ready" if ready else "Running, not ready yet" if phase == "Running" else phase
        reason = waiting_reason(pod)
        detail = f"the pod {pod['metadata']['name']} is {state} on {pod['spec'].get('nodeName')}"
        under_way = phase in ("Pending", "Running") and not ready
        return Evidence(ready, f"{detail}: {reason}" if reason else detail, under_way=under_way)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return CreatedObject(self.port, "pod", fault).delete(mark)

    def _manifest(self, fault: Fault) -> Json:
        """Return the manifest of the hog pod, without its metadata."""
        params = read_params(fault, self.params)
        user = pod_user(self.port, fault.target.scope)
        image = params["image"] or self.port.hog_image()
        spec = _pod_spec(fault, self.hog(params), self._node(fault), image, user)
        return {"apiVersion": "v1", "kind": "Pod", "spec": spec}

    def _node(self, fault: Fault) -> str:
        node = read_pod(self.port, fault)["spec"].get("nodeName")
        if not node or node != fault.target.facts.get("node"):
            raise Refused(
                f"{fault.target}: the pod is not scheduled, or its node has changed since the safety checks ran"
            )
        return str(node)


class CpuHog(HogFault):
    """Consume CPU on the target's node, from a separate pod.

    - The pod's CPU request equals its limit, so it does not start on a node with too little unreserved CPU.
    """

    name = "cpu-hog"
    unfelt_advice = "send test requests, and raise `millicores` to all of the node's unreserved CPU"
    unavailable = NOBODY
    params = {
        "millicores": Param(
            int, "CPU to use", default=1000, least=10, most=64_000, unit="millicores", harsher="higher"
        ),
        **HogFault.params,
    }

    @staticmethod
    def hog(params: Json) -> Hog:
        millicores = params["millicores"]
        loops = math.ceil(millicores / 1000)
        return Hog("while :; do :; done & " * loops + "wait", {"cpu": f"{millicores}m", "memory": "32Mi"})


class MemoryHog(HogFault):
    """Consume memory on the target's node, from a separate pod.

    - The pod's memory request equals its limit, so it does not start on a node with too little unreserved memory.
    - Pods that use more memory than they requested may be evicted, so the guards count the target as unavailable.
    """

    name = "memory-hog"
    unfelt_advice = "use `pod-evict` to test the eviction that a lack of memory would cause"
    params = {
        "megabytes": Param(int, "memory to use", default=256, least=1, most=1_048_576, unit="MiB", harsher="higher"),
        **HogFault.params,
    }

    @staticmethod
    def warnings(fault: Fault) -> Sequence[str]:
        """Return a warning that pods on the target's node may be evicted."""
        del fault
        return ("pods on the target's node may be evicted if they use more memory than they requested",)

    @staticmethod
    def hog(params: Json) -> Hog:
        size = params["megabytes"]
        # dd succeeds only once everything is written; busybox's head takes ten times as long
        fill = f"dd if=/dev/zero of=/hog/held bs=1048576 count={size}"
        script = f"{fill} && : > /hog/full && while :; do sleep 3600; done"
        limits = {"cpu": f"{_millicores(size)}m", "memory": f"{size + SHELL_MEMORY}Mi"}
        volume = {"name": "held", "emptyDir": {"medium": "Memory", "sizeLimit": f"{size + 1}Mi"}}
        mount = {"name": "held", "mountPath": "/hog"}
        return Hog(script, limits, "[ -f /hog/full ]", [volume], [mount])


def _millicores(size: int) -> int:
    """Return the pod's CPU limit in millicores.

    The pod needs enough CPU to fill ``size`` MiB of memory quickly, or we would time out waiting for the fault to
    take effect.
    """
    return min(1000, max(100, size // 10))


def _pod_spec(fault: Fault, hog: Hog, node: str, image: str, user: int) -> Json:
    # the kubelet runs the probe inside the pod, so we need no permission to run commands
    probe = {"exec": {"command": [*SHELL, hog.is_full]}, "periodSeconds": 1, "timeoutSeconds": 2}
    container = {
        "name": "hog",
        "image": image,
        "command": [*SHELL, hog.script],
        **({"readinessProbe": probe} if hog.is_full else {}),
        "resources": {"limits": dict(hog.limits), "requests": dict(hog.limits)},
        "volumeMounts": list(hog.mounts),
        "securityContext": restricted_context(),
    }
    return {
        "nodeName": node,
        "restartPolicy": "Never",
        "activeDeadlineSeconds": math.ceil(fault.hold.total_seconds()) + SPARE_SECONDS,
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "tolerations": [{"operator": "Exists"}],
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": user,
            "runAsGroup": USER,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [container],
        "volumes": list(hog.volumes),
    }
