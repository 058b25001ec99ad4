"""An offline Kubernetes client that reads from manifests instead of a cluster.

Objects appear as they would after being applied to a cluster and reconciled by its controllers.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.hooks import is_deleted_on_success
from simian_army.core.model.kubernetes.workload_facts import SCALED_OBJECT
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Gone
from simian_army.platforms.kubernetes.api.client import KubernetesClient, Started
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, AUTOSCALER, BUDGET, NAMESPACE, VOLUME, group_of
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.manifests.server_defaults import fill_defaults
from simian_army.platforms.kubernetes.objects.argo_rollouts import REPLICA_FIELDS, with_pod_template
from simian_army.platforms.kubernetes.objects.facts import at, pod_labels
from simian_army.platforms.kubernetes.workloads.blocked_budgets import JOB_LABEL, JOBS, SYNC_FAILED
from simian_army.platforms.kubernetes.workloads.disruption_budgets import (
    Budgets,
    has_number,
    healthy_status,
    list_budgets,
    scaled_by,
)

BORN = "1970-01-01T00:00:00Z"
PAGE = 500
KEDA = "keda.sh"

_WITHOUT_REPLICAS = {"Job": JOBS, "CronJob": JOBS, "DaemonSet": "daemonsets.apps"}
"""The kinds whose pods a disruption budget cannot count, and the resource that its controller then names."""


class ManifestClient(KubernetesClient):
    """An offline client that serves reads from an in-memory list of objects with their defaults filled in."""

    __slots__ = ("objects",)

    def __init__(self, objects: Sequence[Json]) -> None:
        self.objects = objects
        self.clock = SystemClock()

    @classmethod
    def of(cls, objects: Sequence[Json]) -> ManifestClient:
        """Create an offline client that responds as if these objects had been applied to a cluster."""
        objects = [_with_declared_replicas(obj) for obj in objects]
        applied = cls([_made_by_keda(obj) if _is_keda(obj) else fill_defaults(obj) for obj in objects])
        stored = _scaled([with_pod_template(applied, obj) if _is_rollout(obj) else obj for obj in applied.objects])
        return cls([*_with_budget_status(stored), *_missing_namespaces(stored), *_provisioned_volumes(stored)])

    @property
    def host(self) -> str:
        """The text that error messages show in place of an API server's URL."""
        return "the manifests"

    def read(self, call: Call, started: Started | None = None) -> bytes:
        """Return the response body that an API server would send.

        Raises:
            Gone: there is no such object.
        """
        del started
        found = [stored for stored in self.objects if _answers(stored, call)]
        if call.verb == "list" and call.kind:
            name = "PartialObjectMetadataList" if call.partial else f"{call.kind.name}List"
            return msgspec.json.encode({"kind": name, "metadata": {}, "items": found})
        if not found:
            raise Gone(f"{call}: not found in the manifests")
        return msgspec.json.encode(found[0])


def _answers(stored: Json, call: Call) -> bool:
    """Return whether a get or list request matches this stored object."""
    kind = call.kind
    metadata = stored["metadata"]
    return (
        kind is not None
        and (stored.get("kind"), group_of(stored)) == (kind.name, kind.group)
        and call.scope in ("", metadata.get("namespace"))
        and call.name in ("", metadata.get("name"))
    )


def _is_rollout(obj: Json) -> bool:
    return (obj.get("kind"), obj.get("apiVersion")) == (ARGO_ROLLOUT.name, ARGO_ROLLOUT.api_version)


def _is_keda(obj: Json) -> bool:
    return (obj.get("kind"), group_of(obj)) == (SCALED_OBJECT, KEDA)


def _with_declared_replicas(obj: Json) -> Json:
    """Record a workload's replicas for the fact ``DECLARED_REPLICAS``, before defaults and autoscalers change them."""
    replicas = at(obj, "spec.replicas")
    if replicas is None or obj.get("kind") not in REPLICA_FIELDS:
        return obj
    return {**obj, "status": {**(obj.get("status") or {}), "declaredReplicas": replicas}}


def _made_by_keda(scaled: Json) -> Json:
    """Return the HorizontalPodAutoscaler that KEDA would create for a ScaledObject, using KEDA's defaults."""
    metadata = scaled["metadata"]
    target = at(scaled, "spec.scaleTargetRef")
    least = at(scaled, "spec.minReplicaCount")
    most = at(scaled, "spec.maxReplicaCount")
    owner = {
        "apiVersion": scaled["apiVersion"],
        "kind": SCALED_OBJECT,
        "name": str(metadata.get("name")),
        "uid": "keda",
    }
    return {
        "apiVersion": AUTOSCALER.api_version,
        "kind": AUTOSCALER.name,
        "metadata": {**metadata, "name": f"keda-hpa-{metadata.get('name')}", "ownerReferences": [owner]},
        "spec": {
            "scaleTargetRef": {"kind": "Deployment", **(target if isinstance(target, dict) else {})},
            "minReplicas": least if isinstance(least, int) else 0,
            "maxReplicas": most if isinstance(most, int) else 100,
        },
    }


def _scaled(objects: Sequence[Json]) -> list[Json]:
    """Return the objects, with each autoscaled workload's replicas set to its autoscaler's minimum.

    Workloads with zero replicas are left unchanged, because autoscalers ignore them.
    """
    least = {scaled_by(obj): at(obj, "spec.minReplicas") for obj in objects if obj.get("kind") == AUTOSCALER.name}
    keys = [(str(at(obj, "metadata.namespace")), str(obj.get("kind")), at(obj, "metadata.name")) for obj in objects]
    return [
        {**obj, "spec": {**obj["spec"], "replicas": least[key]}} if key in least and at(obj, "spec.replicas") else obj
        for key, obj in zip(keys, objects, strict=True)
    ]


def _with_budget_status(objects: Sequence[Json]) -> Iterator[Json]:
    """Yield the objects, giving each PodDisruptionBudget the status that it would have if all pods were healthy."""
    scopes = {at(obj, "metadata.namespace") for obj in objects if obj.get("kind") == BUDGET.name}
    budgets = list_budgets(ObjectLists(ManifestClient(objects), PAGE), scopes, wide=True)
    pods: Counter[tuple[object, str]] = Counter()
    for obj in objects:
        scope = at(obj, "metadata.namespace")
        wanted = at(obj, REPLICA_FIELDS.get(str(obj.get("kind")), ""))
        selecting = budgets.over(scope, pod_labels(str(obj.get("kind")).lower(), obj)) if scope in scopes else ()
        pods.update({(scope, budget.name): wanted for budget in selecting or () if isinstance(wanted, int)})
    failures = dict(_find_sync_failures(objects, budgets))
    for obj in objects:
        if obj.get("kind") != BUDGET.name or not isinstance(obj.get("spec") or {}, Mapping):
            yield obj
            continue
        key = (at(obj, "metadata.namespace"), str(at(obj, "metadata.name")))
        seen = {"observedGeneration": at(obj, "metadata.generation")}  # set in manifests exported from a cluster
        status = {**healthy_status(obj.get("spec") or {}, pods[key]), **seen, **failures.get(key, {})}
        yield {**obj, "status": status}


def _find_sync_failures(objects: Sequence[Json], budgets: Budgets) -> Iterator[tuple[tuple[object, str], Json]]:
    """Yield the namespace, name and status of each budget that selects pods which its controller could not count."""
    for obj in objects:
        kind = str(obj.get("kind"))
        labels = pod_labels(kind.lower(), obj)
        # A drain can wait for a hook that is deleted afterwards.
        if kind not in _WITHOUT_REPLICAS or labels is None or is_deleted_on_success(at(obj, "metadata.annotations")):
            continue
        name = str(at(obj, "metadata.name"))
        resource = _WITHOUT_REPLICAS[kind]
        if resource == JOBS:
            labels = {**labels, JOB_LABEL: name, "job-name": name}

        message = f"{resource} does not implement the scale subresource, and the selector matches {kind} {name}"
        status = {"disruptionsAllowed": 0, "conditions": [{"reason": SYNC_FAILED, "message": message}]}
        for budget in budgets.over(at(obj, "metadata.namespace"), labels) or ():
            spec = budget.whole["spec"]
            if has_number(spec) and not isinstance(spec.get("minAvailable"), int):
                yield (budget.scope, budget.name), status


def _missing_namespaces(objects: Sequence[Json]) -> Iterator[Json]:
    """Yield a Namespace object for each namespace that the manifests use but do not define."""
    known = {at(obj, "metadata.name") for obj in objects if obj.get("kind") == NAMESPACE.name}
    for name in sorted({str(at(obj, "metadata.namespace") or "") for obj in objects} - known - {""}):
        metadata = {"name": name, "uid": f"namespace/{name}", "creationTimestamp": BORN}
        yield {"apiVersion": NAMESPACE.api_version, "kind": NAMESPACE.name, "metadata": metadata}


def _provisioned_volumes(objects: Sequence[Json]) -> Iterator[Json]:
    """Yield a bound PersistentVolume for each claim, with the storage driver of the volume that the claim names."""
    declared = {at(obj, "metadata.name"): obj for obj in objects if obj.get("kind") == VOLUME.name}
    for claim in objects:
        if claim.get("kind") == "PersistentVolumeClaim":
            name = f"pvc-{at(claim, 'metadata.uid')}"
            named = declared.get(str(at(claim, "spec.volumeName")), {})
            source = {key: at(named, f"spec.{key}") for key in ("nfs", "csi")}
            yield {
                "apiVersion": VOLUME.api_version,
                "kind": VOLUME.name,
                "metadata": {"name": name, "uid": name, "creationTimestamp": BORN},
                "spec": {"claimRef": claim["metadata"], "accessModes": at(claim, "spec.accessModes"), **source},
                "status": {"phase": "Bound"},
            }
