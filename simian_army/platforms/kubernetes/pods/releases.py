"""Find out afterwards whether a workload that was not watched has been released."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from simian_army.core.model.kubernetes.pods import template_of
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import KINDS, READ
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import items_at
from simian_army.platforms.kubernetes.objects.pod_states import STATE_FIELDS
from simian_army.platforms.kubernetes.workloads.finder import Finder


def read_release_start(finder: Finder, group: str, list_pods: Call, since: datetime) -> datetime | None:
    """Return when a workload got a new pod template, if that was not before ``since``. Both are the cluster's times.

    Raises:
        Forbidden, PlatformError: the workload's pods or ReplicaSets cannot be listed.
    """
    return read_releases(finder, list_pods, since, workload_kind=group.split("/")[1]).get(group)


def read_releases(finder: Finder, list_pods: Call, since: datetime, workload_kind: str = "") -> dict[str, datetime]:
    """Return the ``read_release_start`` of each workload that has one, among those of the listed pods.

    Raises:
        Forbidden, PlatformError: the pods or ReplicaSets cannot be listed.
    """
    pods = finder.lists.collect(list_pods, lambda entry: entry, STATE_FIELDS)
    revisions = _list_revisions(finder, workload_kind, list_pods)

    owners = finder.owners()
    owners.learn([*revisions, *(pod.metadata for pod in pods)])
    revisions_of = group_by(revisions, lambda meta: owners.family(meta).group)
    pods_of = group_by(pods, lambda pod: owners.family(pod.metadata).group)
    releases = dict[str, datetime]()
    for group in {*revisions_of, *pods_of} - {""}:
        if start := _release_start(revisions_of.get(group, ()), pods_of.get(group, ()), since):
            releases[group] = start
    return releases


def _list_revisions(finder: Finder, workload_kind: str, list_pods: Call) -> list[Meta]:
    """List the objects that controllers create for each pod template. They have the labels of its pods."""
    call = replace(list_pods, partial=True)
    revisions = list[Entry]()
    if workload_kind not in ("StatefulSet", "DaemonSet"):
        revisions += finder.lists.all(replace(call, kind=KINDS["replicaset"]))
    if workload_kind not in ("Deployment", "Rollout"):
        with suppress(Forbidden):  # the permission is optional
            revisions += finder.lists.all(replace(call, kind=READ["controllerrevision"]))
    return [revision.metadata for revision in revisions]


def _release_start(revisions: Sequence[Meta], pods: Sequence[Entry], since: datetime) -> datetime | None:
    metas = [pod.metadata for pod in pods]
    # Timestamps have whole seconds. A workload whose history begins in that second was created then, not released.
    if since == min((meta.creation_timestamp for meta in (*revisions, *metas)), default=None):
        since += timedelta(seconds=1)
    changes = [meta.creation_timestamp for meta in revisions if meta.creation_timestamp >= since]

    # A rollback reuses an old revision, so it shows only in the pods, and only while an earlier pod remains.
    earlier_templates = {template_of(meta.labels or {}) for meta in metas if meta.creation_timestamp < since}
    released = [pod for pod in pods if template_of(pod.metadata.labels or {}) not in earlier_templates]
    if earlier_templates:
        changes += [pod.metadata.creation_timestamp for pod in released]

    if released and not any(map(_has_started, released)):  # it cannot have answered a request
        return None
    return min(changes, default=None)


def _has_started(pod: Entry) -> bool:
    statuses = items_at(pod.whole or {}, "status.containerStatuses")
    return any(status.get("restartCount") or "waiting" not in (status.get("state") or {}) for status in statuses)
