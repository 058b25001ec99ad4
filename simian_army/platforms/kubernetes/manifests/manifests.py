"""Find targets in manifest files instead of a cluster, by serving list requests from the objects in those files."""

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Protocol

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.workload_facts import SCALED_OBJECT, SERVICES
from simian_army.core.model.targets import FILE, LINE
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.kinds import CREATED, KINDS, READ, SERVICE, group_of
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.manifests.manifest_client import BORN, KEDA, PAGE, ManifestClient
from simian_army.platforms.kubernetes.objects.facts import at, items_at, pod_template
from simian_army.platforms.kubernetes.objects.other_owners import is_unchecked_owner
from simian_army.platforms.kubernetes.services.service_backends import Backend, match_services
from simian_army.platforms.kubernetes.workloads.finder import Finder

DEFAULT_NAMESPACE = "default"
_NAMESPACED = {
    (SCALED_OBJECT, KEDA),
    *((kind.name, kind.group) for kind in (*KINDS.values(), *CREATED.values(), *READ.values()) if kind.namespaced),
}


class Manifest(Protocol):
    """A Kubernetes object read from a manifest file, with the file name and the line on which the object starts."""

    @property
    def file(self) -> str: ...

    @property
    def line(self) -> int: ...

    @property
    def content(self) -> Json: ...

    def line_of(self, part: str) -> int: ...


def find_in_manifests(
    manifests: Sequence[Manifest], selectors: Sequence[Selector], namespace: str | None = None
) -> list[Target]:
    """Find targets in manifest files instead of a live cluster.

    Each target's ID is its index in ``manifests``. Its file name and line number are stored in ``Target.facts``.
    Objects without a namespace are placed in ``namespace``, or else in ``default``.

    The files may cover several clusters, such as staging and production (see ``split_into_clusters``). Each cluster is
    searched separately, so a shared object is returned once per cluster. If the files define no Services for a cluster,
    its Services are treated as unknown rather than missing, because they may be defined elsewhere.
    """
    stored = [_with_metadata(number, manifest.content, namespace) for number, manifest in enumerate(manifests)]
    places = [(manifest.file, _identity(obj)) for manifest, obj in zip(manifests, stored, strict=True)]
    found: list[Target] = []
    for cluster in split_into_clusters(places):
        client = ManifestClient.of(list(_with_injected_ports([stored[number] for number in cluster])))
        finder = Finder(ObjectLists(client, PAGE), Catalog(client), ("*",))
        targets = [target for selector in selectors for target in finder.find(selector)]
        has_services = any(stored[number].get("kind") == SERVICE.name for number in cluster)
        found += targets if has_services else map(_without_services, targets)
    # A namespace that no file defines is not a target.
    return [_with_place(target, manifests[int(target.id)]) for target in found if target.id.isdecimal()]


def find_unchecked_owners(manifests: Sequence[Manifest], namespace: str | None = None) -> list[str]:
    """Return the objects that appear to create pods but are not checked, with names such as ``shop/Cluster/db``."""
    owners = []
    for number, manifest in enumerate(manifests):
        if is_unchecked_owner(manifest.content):
            metadata = _with_metadata(number, manifest.content, namespace)["metadata"]
            scope = metadata.get("namespace") or namespace or DEFAULT_NAMESPACE
            owners.append(f"{scope}/{manifest.content.get('kind')}/{metadata['name']}")
    return owners


def _with_injected_ports(objects: Sequence[Json]) -> Iterator[Json]:
    """Yield the objects, without the target ports of each Service that would otherwise reach no pod.

    Such a port's name probably belongs to a sidecar that a webhook injects, so every selected pod may have it.
    """
    services = [obj for obj in objects if obj.get("kind") == SERVICE.name]
    templates = ((obj, pod_template(str(obj.get("kind")).lower(), obj)) for obj in objects)
    backends = [Backend.of(at(obj, "metadata.namespace"), "", template) for obj, template in templates if template]
    served = {id(service) for own in match_services(services, backends, lambda _: {}) for service in own}
    for obj in objects:
        ports = [{**port, "targetPort": None} for port in items_at(obj, "spec.ports")]
        is_unserved = obj.get("kind") == SERVICE.name and id(obj) not in served
        yield {**obj, "spec": {**obj["spec"], "ports": ports}} if is_unserved and ports else obj


def _without_services(target: Target) -> Target:
    return replace(target, facts={**target.facts, SERVICES: None}) if SERVICES in target.facts else target


def _with_place(target: Target, manifest: Manifest) -> Target:
    return replace(target, facts={**target.facts, FILE: manifest.file, LINE: manifest.line})


def _identity(obj: Json) -> tuple[object, ...]:
    metadata = obj["metadata"]
    is_generated = metadata["name"] == metadata.get("generateName")
    return group_of(obj), obj.get("kind"), metadata.get("namespace"), metadata["uid" if is_generated else "name"]


def _with_metadata(number: int, obj: Json, namespace: str | None) -> Json:
    """Return an object with the metadata that an API server would add, such as its UID and default namespace."""
    given = obj.get("metadata")
    metadata = given if isinstance(given, dict) else {}
    name = metadata.get("name") or metadata.get("generateName")  # the server appends a random suffix
    stored = {**metadata, "name": name, "uid": str(number), "creationTimestamp": BORN}
    for words in ("labels", "annotations"):
        if isinstance(found := metadata.get(words), dict):
            stored[words] = {key: "" if value is None else value for key, value in found.items()}
    if metadata.get("namespace") or (obj.get("kind"), group_of(obj)) in _NAMESPACED:
        stored["namespace"] = metadata.get("namespace") or namespace or DEFAULT_NAMESPACE
    return {**obj, "metadata": stored}


class Placed(Value):
    """The location of an object among the manifest files.

    ``number`` is its index in the list of manifests, and ``place`` is its file's path, split into components.
    ``identity`` is its API group, kind, namespace and name.
    """

    number: int
    place: tuple[str, ...]
    identity: Hashable


def split_into_clusters(objects: Sequence[tuple[str, Hashable]]) -> list[list[int]]:
    """Group manifest objects by the cluster that they seem intended for, and return the indexes in each group.

    ``objects`` has one ``(file, identity)`` pair per object.

    If two folders or files define the same object, as ``staging/`` and ``prod/`` might, they are assumed to describe
    different clusters. An object that is defined once belongs to all clusters. Within a file, the last definition wins.
    """
    last = {(file, identity): number for number, (file, identity) in enumerate(objects)}
    placed = [Placed(number, Path(file).parts, identity) for (file, identity), number in last.items()]
    return [sorted(each.number for each in cluster) for cluster in _clusters(placed, 0)] if placed else []


def _clusters(objects: Sequence[Placed], depth: int) -> list[list[Placed]]:
    """Split the manifest objects in a folder into one list for each cluster that they appear to describe.

    Subfolders are handled recursively. ``depth`` is the number of components in the folder's path.
    """
    children = group_by(objects, lambda each: each.place[depth])
    copies = Counter(identity for found in children.values() for identity in _identities(found))
    parts: list[list[list[Placed]]] = []
    folders: list[list[Placed]] = []
    files: list[list[Placed]] = []
    for found in children.values():
        is_file = len(found[0].place) == depth + 1
        inner = [found] if is_file else _clusters(found, depth + 1)
        if all(copies[identity] == 1 for identity in _identities(found)):
            parts.append(inner)
        elif not is_file:
            folders += inner
        elif fitting := next((group for group in files if _identities(group).isdisjoint(_identities(found))), None):
            fitting += found
        else:
            files.append(list(found))
    parts += [folders + files] if folders or files else []
    # The nth cluster combines the nth alternative of each part. Parts with fewer alternatives wrap around.
    return [[each for part in parts for each in part[number % len(part)]] for number in range(max(map(len, parts)))]


def _identities(objects: Sequence[Placed]) -> set[Hashable]:
    return {each.identity for each in objects}
