"""Add, remove and find fault marks: the signed records that active faults leave on Kubernetes objects."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Mark
from simian_army.core.model.marks import signed_target_id
from simian_army.core.util.errors import Refused
from simian_army.core.util.patterns import Scopes
from simian_army.platforms.kubernetes.api.kinds import NODE, POD, Kind
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call

_LABEL = "/metadata/labels/" + marks.LABEL.replace("/", "~1")


def add_mark(obj: Json, mark: Mark) -> list[Json]:
    """Return the JSON Patch operations that add a fault mark (a label and annotations) to an object.

    The patch fails if the object has changed since it was read.

    Raises:
        Refused: the object is already marked.
    """
    if marks.is_marked(obj):
        raise Refused(f"another fault is already active: {marks.describe_mark_on(obj)}")
    metadata = obj["metadata"]
    operations: list[Json] = [same_version(obj)]
    if metadata.get("labels") is None:
        operations.append({"op": "add", "path": "/metadata/labels", "value": {}})
    operations.append({"op": "add", "path": _LABEL, "value": "true"})
    if metadata.get("annotations") is None:
        operations.append({"op": "add", "path": "/metadata/annotations", "value": {}})
    for key, text in marks.annotations_of(mark).items():
        operations.append({"op": "add", "path": marks.annotation_path(key), "value": text})
    return operations


def remove_mark(obj: Json, mark: Mark, genuine: Callable[[Mark], bool] = lambda _: True) -> list[Json]:
    """Return the JSON Patch operations that remove a fault's mark (its label and annotations) from an object.

    The list is empty if the object is unmarked, or if its mark belongs to another fleet or another run. Two kinds of
    invalid mark are removed regardless: one that cannot be parsed, and one that names this fleet but has an invalid
    signature according to the ``genuine`` callback.
    """
    text = marks.mark_text(obj)
    present = marks.from_text(text) if text is not None else None
    if present is not None and (present.fleet != mark.fleet or (not _is_same_run(present, mark) and genuine(present))):
        return []
    removals: list[Json] = []
    if text is not None:
        removals.append({"op": "remove", "path": marks.annotation_path(marks.ANNOTATION)})
    if marks.has_mark_label(obj):
        removals.append({"op": "remove", "path": _LABEL})
    return [same_version(obj), *removals, *marks.remove_about(obj)] if removals else []


def same_version(obj: Json) -> dict[str, Any]:
    """Return a JSON Patch ``test`` operation that fails if the object has changed since it was read."""
    return {"op": "test", "path": "/metadata/resourceVersion", "value": obj["metadata"]["resourceVersion"]}


def is_created_by_us(key: bytes, fleet: str, meta: Meta) -> bool:
    """Return whether the pod was created by one of this fleet's faults.

    Such pods are recognised by a signed annotation. The fault either sets the annotation on the pod directly, or
    creates a controller that passes it on to the pod.
    """
    if meta.annotations is None or not (meta.annotations.fault or meta.annotations.created_for):
        return False
    place = object_place("pod", meta.namespace, meta.name)
    mark = marks.from_text(meta.annotations.fault or "")
    if mark is not None:
        target_id = signed_target_id(mark, "", place)
        return target_id != "" and marks.verify_for_id(key, mark, target_id, fleet)
    mark = marks.from_text(meta.annotations.created_for or "")
    target = marks.signed_target(mark) if mark and marks.is_created_for(mark, place) else None
    return mark is not None and target is not None and marks.verify(key, mark, target, fleet)


def object_place(kind: str, scope: str, name: str) -> str:
    """Return ``kind/namespace/name`` for an object created by a fault, so that it can be found during cleanup."""
    return f"{kind}/{scope}/{name}"


def place_of(obj: Json) -> str:
    """Return ``kind/namespace/name``, the form in which a fault's undo data refers to an object."""
    metadata = obj["metadata"]
    return object_place(
        str(obj.get("kind", "")).lower(), str(metadata.get("namespace", "")), str(metadata.get("name", ""))
    )


def marked_lists(namespaces: tuple[str, ...], extra: Collection[str], kinds: Sequence[Kind] = ()) -> list[Call]:
    """Build the list requests that find objects labelled as having an active fault.

    The requests cover nodes, pods and any other ``kinds``, in the configured ``namespaces`` and in the ``extra``
    namespaces.
    """
    exact = Scopes((namespaces,)).exact()
    scopes = ("",) if exact is None else sorted({*exact, *extra})
    query = (("labelSelector", marks.LABEL),)
    return [
        Call("list", kind, namespace, query=query, partial=True)
        for kind, namespace in _kinds_and_namespaces(scopes, kinds)
    ]


def in_namespaces(
    call: Call, entries: Sequence[Entry], namespaces: tuple[str, ...], extra: Collection[str]
) -> list[Entry]:
    """Return the list entries that are in the configured namespaces or in ``extra``. Nodes are not filtered."""
    scopes = Scopes((namespaces,))
    present = {entry.metadata.namespace for entry in entries}
    allowed = scopes.among(present) | set(extra)
    return [entry for entry in entries if call.kind is NODE or entry.metadata.namespace in allowed]


def _kinds_and_namespaces(namespaces: Iterable[str], kinds: Sequence[Kind]) -> Iterator[tuple[Kind, str]]:
    yield NODE, ""
    for namespace in namespaces:
        yield POD, namespace
        yield from ((kind, namespace) for kind in kinds if kind not in (NODE, POD))


def _is_same_run(present: Mark, mark: Mark) -> bool:
    return (present.run, present.kind) == (mark.run, mark.kind)
