"""Read the objects around a workload that the test pod's precautions need. Each of these permissions is optional."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import Detail
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.kubernetes.mesh import find_proxy, read_mesh_policies
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at, items_at, ready

AUTOSCALERS = "horizontalpodautoscalers.autoscaling"
SECURITY_GROUPS = "securitygrouppolicies.vpcresources.k8s.aws"
PRECAUTIONS = {
    "pods": "which image, SCC and resources the real replicas have, and whether they can be scheduled",
    "nodes": "whether the test pod's node is being drained",
    AUTOSCALERS: "whether an autoscaler counts the test pod",
    "resourcequotas": "whether the quota leaves room for the next rollout",
    "limitranges": "whether the sidecar's resources are within the LimitRange",
    SECURITY_GROUPS: "whether a SecurityGroupPolicy needs one of the pod's labels",
}
"""The precaution that cannot be checked without permission to list a resource, by the resource's name in RBAC."""


class Surroundings(Value):
    """The objects that a test pod must respect in its namespace.

    - ``replica``: a running pod of the workload's current revision, if there is one.
    - ``unchecked``: the keys of ``PRECAUTIONS`` that may not be listed. Those resources appear to be empty.
    - ``mesh_proxy``: the name of the proxy that intercepts the replicas' traffic; empty outside a service mesh.
    - ``mesh_policies``: the mesh's policies, or the error from listing them, by resource.
    """

    replica: Json | None
    autoscalers: Sequence[Json]
    quotas: Sequence[Json]
    limit_ranges: Sequence[Json]
    security_groups: Sequence[Json]
    unchecked: Sequence[str]
    mesh_proxy: str
    mesh_policies: Mapping[str, Sequence[Json] | PlatformError]

    @property
    def may_have_quota(self) -> bool:
        """False if the namespace is known to have no ResourceQuota."""
        return bool(self.quotas) or "resourcequotas" in self.unchecked

    def notes(self) -> Iterator[str]:
        """Yield a note for each precaution that could not be checked."""
        for resource in self.unchecked:
            yield Detail(f"Not checked: {PRECAUTIONS[resource]}. That needs permission to list {resource}.")


def read_surroundings(
    port: KubernetesResiliencePort, workload: Workload, mesh_proxies: Collection[str]
) -> Surroundings:
    """Read whatever the permissions allow. ``mesh_proxies`` names the containers that service meshes inject.

    Raises:
        PlatformError: a request failed for another reason than a missing permission.
    """
    namespace = workload.namespace
    unchecked = list[str]()

    def read(resource: str, request: Callable[[], Iterable[Json] | PlatformError]) -> Sequence[Json]:
        try:
            found = request()
        except Forbidden as error:
            found = error
        if isinstance(found, Forbidden):
            unchecked.append(resource)
            return ()
        if isinstance(found, PlatformError):
            raise PlatformError(str(found))  # not the cached error itself, which would keep its traceback
        return list(found)

    replica = _model_replica(read("pods", lambda: port.list_namespace("pod", namespace, workload.query)), workload)
    read("nodes", lambda: find_cordoned(port, at(replica or {}, "spec.nodeName") or "none"))  # tries the permission
    proxy = find_proxy(port, workload, replica, mesh_proxies)
    return Surroundings(
        replica,
        read(AUTOSCALERS, lambda: port.list_namespace("horizontalpodautoscaler", namespace)),
        read("resourcequotas", lambda: port.list_namespace("resourcequota", namespace)),
        read("limitranges", lambda: port.list_namespace("limitrange", namespace)),
        read(SECURITY_GROUPS, lambda: port.list_each([SECURITY_GROUPS], namespace)[SECURITY_GROUPS]),
        unchecked,
        proxy,
        read_mesh_policies(port, namespace, proxy, has_replica=replica is not None),
    )


def find_cordoned(port: KubernetesResiliencePort, node: str) -> Sequence[Json]:
    """Return the named node if it is cordoned, or else nothing. Every agent may list nodes, but not get one."""
    return list(port.listed("node", fields=(("metadata.name", node), ("spec.unschedulable", "true"))).values())


def _model_replica(pods: Sequence[Json], workload: Workload) -> Json | None:
    """Return the oldest running replica, preferably a ready one. A newer one may have pulled a tag that has moved."""
    uid = at(workload.current, "metadata.uid")
    running = [
        pod
        for pod in pods
        if at(pod, "status.phase") == "Running"
        and not at(pod, "metadata.deletionTimestamp")
        and any(owner.get("uid") == uid for owner in items_at(pod, "metadata.ownerReferences"))
    ]
    return min(running, key=lambda pod: (not ready(pod), str(at(pod, "metadata.creationTimestamp"))), default=None)
