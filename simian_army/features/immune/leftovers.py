"""Find the problems that rolling back a pod template could leave behind.

A rollback does not restore the ConfigMaps and Secrets that the template uses. It can also bring back fields that a
later `kubectl apply` or `helm upgrade` will not remove.
"""

from collections.abc import Iterator

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import join_first, one_line
from simian_army.faults.kubernetes.common.objects import value_at
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"

MAX_NAMED = 5
"""The maximum number of objects or fields that a warning lists."""

MAX_CHECKED = 20
"""Look up at most this many ConfigMaps and Secrets, so that a huge pod template cannot delay the rollback."""

_REFERENCES = {
    "ConfigMap": ("configMap.name", "configMapRef.name", "valueFrom.configMapKeyRef.name"),
    "Secret": ("secret.secretName", "secret.name", "secretRef.name", "valueFrom.secretKeyRef.name"),
}
"""The fields through which a pod template can refer to a ConfigMap or a Secret.

Each path is relative to a volume, a projected volume source, an ``envFrom`` item or an environment variable.
"""


def check_rollback(cluster: Kubernetes, namespace: str, workload: Json, template: Json) -> tuple[str, ...]:
    """Return warnings about replacing the workload's pod template with an earlier ``template``.

    Raises:
        Refused: the earlier template requires a ConfigMap or Secret that has been deleted.
    """
    current = at(workload, "spec.template")
    required = set(_required_objects(template))
    in_use = set(_required_objects(current))
    # An object that both templates require cannot make the rollback worse than the current release.
    unchecked = [
        f"{kind} {name}"
        for number, (kind, name) in enumerate(sorted(required - in_use))
        if number >= MAX_CHECKED or not _confirm_exists(cluster, kind, namespace, name)
    ]
    shared = [f"{kind} {name}" for kind, name in sorted(required & in_use)]
    kept = sorted(_removed_fields(template, current, "")) if _is_merged_by_client(workload) else []
    warnings = (
        ("could not check whether the objects needed for the rollback still exist", unchecked),
        ("`kubectl apply` and `helm upgrade` will keep these restored fields even if the manifest omits them", kept),
        ("a rollback does not undo changes to these objects", shared),
    )
    return tuple(one_line(f"{text}: {join_first(items, MAX_NAMED)}", 400) for text, items in warnings if items)


def _confirm_exists(cluster: Kubernetes, kind: str, namespace: str, name: str) -> bool:
    try:
        exists = cluster.exists(kind.lower(), namespace, name)
    except PlatformError:  # the permission is optional
        return False
    if not exists:
        raise Refused(f"the previous revision requires {kind} {namespace}/{name}, which no longer exists")
    return True


def _required_objects(template: Json) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each ConfigMap and Secret that the pods need in order to start."""
    volumes = items_at(template, "spec.volumes")
    containers = items_at(template, "spec.containers") + items_at(template, "spec.initContainers")
    holders = [
        *volumes,
        *(source for volume in volumes for source in items_at(volume, "projected.sources")),
        *(item for container in containers for key in ("env", "envFrom") for item in items_at(container, key)),
    ]
    for kind, paths in _REFERENCES.items():
        for holder, path in ((holder, path) for holder in holders for path in paths):
            if (name := at(holder, path)) and not at(holder, f"{path.rpartition('.')[0]}.optional"):
                yield kind, str(name)


def _is_merged_by_client(workload: Json) -> bool:
    """Return True if client-side apply or Helm 3 manages the workload.

    Both remove a field only if it was in the last manifest that they applied.
    """
    managers = ((each.get("manager"), each.get("operation")) for each in items_at(workload, "metadata.managedFields"))
    return bool(value_at(workload, ("metadata", "annotations", LAST_APPLIED))) or ("helm", "Update") in managers


def _removed_fields(old: object, new: object, path: str) -> Iterator[str]:
    """Yield the paths of the fields that are set in ``old`` but missing from ``new``."""
    before = _children(old)
    after = _children(new)
    for key, value in before.items():
        if key in after:
            yield from _removed_fields(value, after[key], path + key)
        elif value not in (None, {}, []):
            yield (path + key).removeprefix(".")


def _children(value: object) -> dict[str, object]:
    """Return the children of a JSON object or list, keyed by path segment (``.key`` or ``[name]``).

    List items without a ``name`` are skipped, because an update usually replaces such lists instead of merging them.
    """
    if isinstance(value, list):
        return {f"[{item['name']}]": item for item in value if isinstance(item, dict) and "name" in item}
    return {f".{key}": item for key, item in value.items()} if isinstance(value, dict) else {}
