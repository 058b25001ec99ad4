"""Store the embedded cluster's objects and their recent changes, and notify listeners of each change."""

import threading
from bisect import bisect_left, bisect_right, insort
from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple

from simian_army.core.util.values import Value
from simian_army.embedded.kube.objects import Json, labels_of, meta, put, spec_of

type Term = tuple[str, ...]
"""An index key, such as ``("node", "node-a")``."""


class Index:
    """An index of object keys by owner, label and node, maintained by the store."""

    def __init__(self) -> None:
        self._keys: dict[Term, dict[Key, None]] = {}

    def owned(self, uid: str) -> list[Key]:
        """Return the keys of the objects that are owned by the object with this UID."""
        return list(self._keys.get(("owner", uid), ()))

    def labelled(self, resource: str, namespace: str, label: tuple[str, str]) -> list[Key]:
        """Return the keys of the objects that have this label, within one resource type and namespace."""
        return list(self._keys.get(("label", resource, namespace, *label), ()))

    def on_node(self, node: str) -> list[Key]:
        """Return the keys of the pods on a node."""
        return list(self._keys.get(("node", node), ()))

    def count_on_node(self, node: str) -> int:
        """Return how many pods are on a node."""
        return len(self._keys.get(("node", node), ()))

    def follow(self, key: Key, old: Json | None, new: Json | None) -> None:
        """Update the index after an object changes. ``old`` is None on creation, and ``new`` is None on deletion."""
        before = set(_terms(key, old)) if old else set()
        after = set(_terms(key, new)) if new else set()
        for term in before - after:
            members = self._keys[term]
            del members[key]
            if not members:
                del self._keys[term]
        for term in after - before:
            self._keys.setdefault(term, {})[key] = None


def _terms(key: Key, obj: Json) -> Iterable[Term]:
    for reference in meta(obj).get("ownerReferences") or ():
        yield "owner", reference["uid"]
    for label in labels_of(obj).items():
        yield "label", key.resource, key.namespace, *label
    if key.resource == "pods" and spec_of(obj).get("nodeName"):
        yield "node", spec_of(obj)["nodeName"]


type RowKey = tuple[str, str]
"""An object's namespace and name, which identify it within its resource's table."""

HISTORY = 20_000  # the number of recent changes that are retained


class Key(NamedTuple):
    """The key of an object: resource ID, namespace (empty if it has none), name."""

    resource: str
    namespace: str
    name: str


class StoreEvent(Value):
    """A change to an object.

    ``type`` is ``ADDED``, ``MODIFIED`` or ``DELETED``, and ``old`` is the object's previous state, if any.
    """

    version: int
    type: str
    key: Key
    obj: Json
    old: Json | None


class TooOld(Exception):
    """The requested resource version is older than the retained change history."""


class Store:
    """Stores all objects, which are never modified in place. Hold ``lock`` during a read-modify-write sequence."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.version = 1
        self.index = Index()
        self._tables: dict[str, dict[RowKey, Json]] = {}
        self._order: dict[str, list[RowKey]] = {}
        self._history: deque[StoreEvent] = deque()
        self._floor = 1
        self._listeners: list[Callable[[StoreEvent], None]] = []

    def get(self, key: Key) -> Json | None:
        """Return the object with this key, or None if it does not exist."""
        return self._tables.get(key.resource, {}).get((key.namespace, key.name))

    def put(self, key: Key, obj: Json) -> Json:
        """Store an object with a new resourceVersion, and return it."""
        with self.lock:
            table = self._tables.setdefault(key.resource, {})
            row = (key.namespace, key.name)
            old = table.get(row)
            self.version += 1
            stored = put(obj, ("metadata", "resourceVersion"), str(self.version))
            if old is None:
                insort(self._order.setdefault(key.resource, []), row)
            table[row] = stored
            self._notify(StoreEvent(self.version, "MODIFIED" if old else "ADDED", key, stored, old))
            return stored

    def remove(self, key: Key) -> Json | None:
        """Remove an object and return its last state. Return None if the object does not exist."""
        with self.lock:
            row = (key.namespace, key.name)
            old = self._tables.get(key.resource, {}).pop(row, None)
            if old is None:
                return None
            order = self._order[key.resource]
            del order[bisect_left(order, row)]
            self.version += 1
            last = put(old, ("metadata", "resourceVersion"), str(self.version))
            self._notify(StoreEvent(self.version, "DELETED", key, last, old))
            return last

    def rows(self, resource: str, namespace: str = "", after: RowKey = ("", ""), version: int = 0) -> list[Json]:
        """List the objects of one resource type, sorted by namespace and name.

        For pagination, ``after`` is the key of the last object on the previous page. ``version`` is the resourceVersion
        to read at, or 0 for the latest.

        Raises:
            TooOld: the history does not reach back to ``version``.
        """
        with self.lock:
            past = {} if version in (0, self.version) else self._changed_since(resource, version)
            order = self._order.get(resource, [])
            if past:
                order = sorted({*order, *past})
            low = bisect_right(order, max(after, (namespace, "")))
            # The namespace followed by NUL sorts directly after all of that namespace's keys.
            high = bisect_left(order, (namespace + "\0", "")) if namespace else len(order)
            table: dict[RowKey, Json | None] = {**self._tables.get(resource, {}), **past} if past else {}
            source = table or self._tables.get(resource, {})
            found = (source.get(row) for row in order[low:high])
            return [obj for obj in found if obj is not None]

    def since(self, version: int) -> list[StoreEvent]:
        """Return every change after ``version``, oldest first.

        Raises:
            TooOld: the history does not reach back to ``version``.
        """
        with self.lock:
            if version < self._floor:
                raise TooOld
            found: list[StoreEvent] = []
            for change in reversed(self._history):
                if change.version <= version:
                    break
                found.append(change)
            return found[::-1]

    def listen(self, listener: Callable[[StoreEvent], None]) -> None:
        """Call ``listener`` for every change. The listener runs under the store's lock, so it must be quick."""
        with self.lock:
            self._listeners.append(listener)

    def forget(self, listener: Callable[[StoreEvent], None]) -> None:
        """Stop calling ``listener``."""
        with self.lock:
            self._listeners.remove(listener)

    def compact(self) -> None:
        """Drop the change history, so that a request for any earlier resource version raises ``TooOld``."""
        with self.lock:
            self.version += 1
            self._floor = self.version
            self._history.clear()

    def _changed_since(self, resource: str, version: int) -> dict[RowKey, Json | None]:
        changed = [c for c in self.since(version) if c.key.resource == resource]
        return {(c.key.namespace, c.key.name): c.old for c in reversed(changed)}

    def _notify(self, change: StoreEvent) -> None:
        self._history.append(change)
        if len(self._history) > HISTORY:
            self._floor = self._history.popleft().version
        self.index.follow(change.key, change.old, None if change.type == "DELETED" else change.obj)
        for listener in tuple(self._listeners):
            listener(change)


def version_of(obj: Json) -> str:
    """Return an object's resourceVersion."""
    return str(meta(obj).get("resourceVersion", ""))
