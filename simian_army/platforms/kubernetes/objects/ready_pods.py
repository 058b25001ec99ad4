"""List the ready pods of many workloads at once."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import KINDS, POD
from simian_army.platforms.kubernetes.api.listing import MetadataLists, ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry, OwnerRef
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at, ready


class _Spec(TypedDict, total=False):
    nodeName: Any


class _Status(TypedDict, total=False):
    conditions: Any


class _Pod(TypedDict, total=False):
    spec: _Spec | None
    status: _Status | None


_NEEDED: Decoder[Any] = create_decoder(_Pod)


class ReadyPod(Value):
    """A ready pod, its node and its controller."""

    uid: str
    name: str
    node: str
    owner: OwnerRef
    scope: str
    labels: Mapping[str, str]


def find_ready_pods(lists: ObjectLists, scope: str, labels: str = "") -> list[ReadyPod]:
    """Return the ready pods that have a controller and match ``labels``. An empty ``scope`` means all namespaces.

    Raises:
        PlatformError: the pods cannot be listed.
    """
    query = (("labelSelector", labels),) if labels else ()
    return lists.collect(Call("list", POD, scope, query=query), _ready_pod, _NEEDED)


def list_ready_pods(lists: ObjectLists, scope: str) -> Mapping[str, Sequence[ReadyPod]]:
    """Return the ready pods, grouped by owner UID.

    A Deployment's pods appear twice: under their ReplicaSet's UID and under the Deployment's UID.

    An empty ``scope`` means all namespaces.

    Raises:
        PlatformError: the pods cannot be listed.
    """
    pods = find_ready_pods(lists, scope)
    found: defaultdict[str, list[ReadyPod]] = defaultdict(list)
    above = _replicaset_owners(lists, scope) if any(pod.owner.kind == "ReplicaSet" for pod in pods) else {}
    for pod in pods:
        found[pod.owner.uid].append(pod)
        if pod.owner.uid in above:
            found[above[pod.owner.uid]].append(pod)
    return found


def _ready_pod(entry: Entry) -> ReadyPod | None:
    meta = entry.metadata
    owner = meta.controller()
    if owner is None or meta.deletion_timestamp or not entry.whole or not ready(entry.whole):
        return None
    node = str(at(entry.whole, "spec.nodeName") or "")
    return ReadyPod(meta.uid, meta.name, node, owner, meta.namespace, meta.labels or {})


def _replicaset_owners(lists: ObjectLists, scope: str) -> dict[str, str]:
    metas = MetadataLists(lists).listed(KINDS["replicaset"], scope)
    return {meta.uid: ref.uid for meta in metas if (ref := meta.controller())}
