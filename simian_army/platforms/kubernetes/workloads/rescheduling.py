"""Determine whether the scheduler could replace a pod on another node.

Free capacity, pod affinity and pods in other namespaces are ignored, so a stranded pod may be missed.
"""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.capacity import CONTROL_PLANE_TAINTS
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.model.kubernetes.workload_facts import Obstacle, StrandedPod
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.kinds import AUTOSCALER_STATUS, CONFIGMAP, VOLUME
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.nodes import HOSTNAME, Node, NodeNeeds, Nodes
from simian_army.platforms.kubernetes.objects.ready_pods import ReadyPod

_ANTI_AFFINITY = "spec.template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"
_KARPENTER = "karpenter.sh/nodepool"
_NFS_DRIVERS = ("nfs.csi.k8s.io", "efs.csi.aws.com")


class Volume(Value):
    """A bound PersistentVolume. ``needs`` is its node affinity. ``is_exclusive`` limits it to one node at a time."""

    scope: str
    claim: str
    needs: NodeNeeds
    is_exclusive: bool

    @property
    def is_local(self) -> bool:
        """True unless the affinity names only zones or regions. Each storage driver has its own label for those."""
        keys = [str(each.get("key")) for term in self.needs.terms or () for each in items_at(term, "matchExpressions")]
        return not keys or not all("zone" in key or "region" in key for key in keys)


type Volumes = Mapping[tuple[str, str], Volume]
"""Volumes by the namespace and name of their claim."""


class PodConstraints(Value):
    """The claims that a workload's pods share, the claim templates of a StatefulSet, and required anti-affinity."""

    claims: Sequence[str] = ()
    claim_templates: Sequence[str] = ()
    anti_affinity: Sequence[Json] = ()

    @classmethod
    def of(cls, workload: Json) -> PodConstraints:
        """Extract the constraints from a workload's manifest."""
        templates = [str(at(each, "metadata.name")) for each in items_at(workload, "spec.volumeClaimTemplates")]
        claims = []
        for volume in items_at(workload, "spec.template.spec.volumes"):
            claim = at(volume, "persistentVolumeClaim.claimName")
            if claim and volume.get("name") not in templates:  # a template overrides the volume of the same name
                claims.append(str(claim))
        return cls(claims, templates, items_at(workload, _ANTI_AFFINITY))

    @property
    def has_claims(self) -> bool:
        """True if the pods use PersistentVolumes."""
        return bool(self.claims or self.claim_templates)

    def claims_of(self, pod: str) -> list[str]:
        """Return the names of one pod's claims."""
        return [*self.claims, *(f"{template}-{pod}" for template in self.claim_templates)]


class Rescheduling(Value):
    """Looks for other nodes for the pods of one workload. ``neighbours`` are all ready pods in its namespace."""

    needs: NodeNeeds
    constraints: PodConstraints
    nodes: Nodes
    volumes: Volumes
    neighbours: Sequence[ReadyPod]
    has_cluster_autoscaler: bool

    def find_stranded(self, pods: Sequence[ReadyPod]) -> Iterator[StrandedPod]:
        """Yield the pods that no other node could run. A cluster with a single worker has none."""
        for pod in pods:
            node = self.nodes.by_name.get(pod.node)
            has_other_worker = any(other is not node and _is_worker(other) for other in self.nodes.every)
            if node and has_other_worker and (stranded := self._check(pod, node)):
                yield stranded

    def _check(self, pod: ReadyPod, node: Node) -> StrandedPod | None:
        can_grow = self.has_cluster_autoscaler or _KARPENTER in node.labels
        # Admission may add tolerations that the template lacks, such as those for GPU nodes.
        tolerations = (*self.needs.tolerations, *node.taints)
        needs = replace(self.needs, tolerations=tolerations, shares_volumes=False, has_volumes=False)
        candidates, _ = self.nodes.open_to(needs, ())
        if candidates <= {node.name}:
            is_pinned = bool(needs.node_name) or needs.selects_one(HOSTNAME) or needs.selects_one("metadata.name")
            return StrandedPod(pod.name, node.name, Obstacle.SELECTOR, can_grow and not is_pinned)

        for claim in self.constraints.claims_of(pod.name):
            if volume := self.volumes.get((pod.scope, claim)):
                reachable, _ = self.nodes.open_to(volume.needs, ())
                candidates &= reachable
                if candidates <= {node.name} and volume.is_local:
                    return StrandedPod(pod.name, node.name, Obstacle.LOCAL_VOLUME, may_get_node=False, claim=claim)
                if candidates <= {node.name}:
                    return StrandedPod(pod.name, node.name, Obstacle.VOLUME, can_grow, claim)

        occupied = set(self._occupied_domains(pod))
        others = (self.nodes.by_name[name] for name in candidates if name != node.name)
        if any(occupied.isdisjoint(other.labels.items()) for other in others):
            return None
        return StrandedPod(pod.name, node.name, Obstacle.ANTI_AFFINITY, can_grow)

    def _occupied_domains(self, pod: ReadyPod) -> Iterator[tuple[str, str]]:
        """Yield the node labels that the pod's anti-affinity rules out once its own node is lost."""
        for term in self.constraints.anti_affinity:
            if not _covers_namespace(term, pod.scope) or term.get("mismatchLabelKeys"):
                continue
            matches = compile_selector(term.get("labelSelector"))
            shared = {key: pod.labels[key] for key in term.get("matchLabelKeys") or () if key in pod.labels}
            key = str(term.get("topologyKey"))
            for other in self.neighbours:
                is_rival = other.node != pod.node and matches(other.labels) and shared.items() <= other.labels.items()
                node = self.nodes.by_name.get(other.node)
                if is_rival and node and key in node.labels:
                    yield key, node.labels[key]


def list_volumes(lists: ObjectLists) -> Volumes:
    """Return the bound PersistentVolumes.

    Raises:
        PlatformError: the volumes cannot be listed.
    """
    try:
        volumes = lists.collect(Call("list", VOLUME), _bound_volume)
    except Gone:
        return {}  # the embedded cluster has no storage
    return {(volume.scope, volume.claim): volume for volume in volumes}


def has_cluster_autoscaler(lists: ObjectLists) -> bool:
    """Return True if the Cluster Autoscaler's status can be read. Managed clusters hide its pod, but not its status."""
    try:
        return lists.client.read_object(Call("get", CONFIGMAP, "kube-system", AUTOSCALER_STATUS)) is not None
    except PlatformError:
        return False  # `simian check` reports the missing permission


def _bound_volume(entry: Entry) -> Volume | None:
    volume = entry.whole or {}
    claim = at(volume, "spec.claimRef")
    if not claim or at(volume, "status.phase") != "Bound":  # a released volume still names its former claim
        return None
    terms = at(volume, "spec.nodeAffinity.required.nodeSelectorTerms")
    modes = at(volume, "spec.accessModes") or ()
    is_nfs = bool(at(volume, "spec.nfs")) or at(volume, "spec.csi.driver") in _NFS_DRIVERS
    # Kubernetes enforces ReadWriteOnce when it attaches a volume to a node, and NFS needs no attachment.
    exclusive_modes = ("ReadWriteOncePod",) if is_nfs else ("ReadWriteOnce", "ReadWriteOncePod")
    is_exclusive = bool(modes) and all(mode in exclusive_modes for mode in modes)
    needs = NodeNeeds(terms=terms, tolerations=({"operator": "Exists"},))
    return Volume(str(claim.get("namespace")), str(claim.get("name")), needs, is_exclusive)


def _is_worker(node: Node) -> bool:
    return not node.unschedulable and not any(taint.get("key") in CONTROL_PLANE_TAINTS for taint in node.taints)


def _covers_namespace(term: Json, namespace: str) -> bool:
    names = term.get("namespaces") or ()
    selector = term.get("namespaceSelector")
    return namespace in names or selector == {} or (not names and selector is None)
