"""A client for commands that only read, which lists a kind once instead of fetching its objects one by one."""

import threading
import zlib
from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping
from copy import copy
from functools import partial
from typing import Any, cast

import msgspec

from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import convert, create_decoder
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.auth import login
from simian_army.platforms.kubernetes.api.client import KubernetesClient, Started
from simian_army.platforms.kubernetes.api.errors import Expired, decode_response
from simian_army.platforms.kubernetes.api.kinds import CONFIGMAP, SECRET, Kind
from simian_army.platforms.kubernetes.api.metadata import Cursor, expect_list
from simian_army.platforms.kubernetes.api.request import FEW, Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings

_READ_AS_REQUESTED = (SECRET, CONFIGMAP)
"""The kinds of which no more is read than was requested, because their objects may be confidential or very large."""

_compress = partial(zlib.compress, level=1)  # the objects of a large cluster would not fit into the agent's container


class _Metadata(Value):
    name: str
    namespace: str = ""
    labels: dict[str, str] | None = None


class _Page(Value):
    kind: str
    metadata: Cursor
    items: list[dict[str, Any]] | None = None


_PAGE = create_decoder(_Page)


class _Object(Value):
    """An object's labels, and its compressed JSON."""

    labels: Mapping[str, str]
    content: bytes


class Snapshot(KubernetesClient):
    """A thread-safe client that sends each read only once. Create one for each command, because nothing expires.

    After ``FEW`` different reads of a kind in one namespace, it lists the kind there. After reads in ``FEW``
    namespaces, it lists the kind in all, unless the configuration names its namespaces. If a list fails or is
    forbidden, the reads are sent as they are.

    Its responses are too old to justify a fault, so it refuses to change anything.
    """

    def __init__(self, settings: ClusterSettings, clock: Clock) -> None:
        super().__init__(partial(login, settings), settings.timeout, clock, settings.own_defaults)
        self._page_size = settings.page_size
        self._is_confined = Scopes((settings.namespaces,)).exact() is not None
        self._results: dict[Hashable, object] = {}
        self._locks: dict[Hashable, threading.Lock] = {}
        self._reads = defaultdict[Call, dict[str, set[Call]]](dict)  # by the list that covers them, and by namespace

    def read(self, call: Call, started: Started | None = None) -> bytes:
        """Return the response body for ``call``, from an earlier response or list if possible."""
        if call.method != "GET":
            return super().read(call, started)
        objects = self._listed_objects(call)
        if objects is not None and call.verb == "list":
            return _list_response(call, objects)
        if objects is not None and call.name in objects:
            return zlib.decompress(objects[call.name].content)
        return self._response(call, started)  # for a missing object, the server words the error

    def act(self, call: Call) -> bytes:
        """Send a request that changes nothing, bypassing the snapshot.

        Raises:
            Refused: the request would change the cluster.
        """
        if call.method != "GET" and "dryRun" not in dict(call.query):
            raise Refused(f"{self.host}: {call}: this command only reads, so it cannot change the cluster")
        return super().act(call)

    def shared[T](self, key: Hashable, read: Callable[[], T]) -> T:
        """Return the result of the first ``read`` for this key, or raise its error."""
        results = self._results
        with self._locks.setdefault(key, threading.Lock()):
            if key not in results:
                try:
                    results[key] = read()
                except PlatformError as error:
                    results[key] = copy(error)
        result = results[key]
        if isinstance(result, PlatformError):
            raise copy(result)  # the stored error would accumulate tracebacks
        return cast("T", result)

    def _response(self, call: Call, started: Started | None = None) -> bytes:
        send = super().read
        try:
            return zlib.decompress(self.shared(call, lambda: _compress(send(call, started))))
        except Expired:
            self._results = {}  # the list restarts, and must not get the same continue token again
            raise

    def _listed_objects(self, call: Call) -> Mapping[str, _Object] | None:
        """Return the objects of the call's kind and namespace by name, or None if the call must be sent as it is."""
        query = dict(call.query)
        is_plain = not (call.sub or call.table) and query.keys() <= {"labelSelector", "fieldSelector", "limit"}
        is_narrow = call.verb == "get" or bool(call.scope)
        if not (call.kind and is_plain and is_narrow) or call.kind in _READ_AS_REQUESTED:
            return None

        fields = tuple(pair for pair in call.query if pair[0] == "fieldSelector")
        everywhere = Call("list", call.kind, query=fields, partial=call.partial)
        with self._lock:
            reads = self._reads[everywhere]
            reads.setdefault(call.scope, set()).add(call)
            lists = [everywhere] if len(reads) > FEW and not self._is_confined else []
            if len(reads[call.scope]) > FEW and (call.scope or not self._is_confined):
                lists.append(replace(everywhere, scope=call.scope))

        for each in lists:
            by_namespace = self.shared(("objects", each), partial(self._list, each, call.kind))
            if by_namespace is not None:
                return by_namespace.get(call.scope, {})
        return None

    def _list(self, call: Call, kind: Kind) -> dict[str, dict[str, _Object]] | None:
        """Return the listed objects by namespace and name, or None if the list could not be read completely."""
        found = defaultdict[str, dict[str, _Object]](dict)
        # Unlike the response to a get request, the items of a list do not name their kind.
        type_fields = {"apiVersion": kind.api_version, "kind": kind.name}
        first_page = replace(call, query=(*call.query, ("limit", str(self._page_size))))
        page_call = first_page
        while True:
            try:
                body = self._response(page_call)
                page = decode_response(self.host, call, body, _PAGE)
                expect_list(self.host, call, body, page.kind)
                for item in page.items or ():
                    meta = convert(item.get("metadata"), _Metadata)
                    content = _compress(msgspec.json.encode(type_fields | item))
                    found[meta.namespace][meta.name] = _Object(meta.labels or {}, content)
            except PlatformError, msgspec.ValidationError:
                return None
            if not page.metadata.next:
                return found
            previous = page_call
            page_call = replace(call, query=(*first_page.query, ("continue", page.metadata.next)))
            if page_call == previous:
                return None


def _list_response(call: Call, objects: Mapping[str, _Object]) -> bytes:
    matches = compile_query(dict(call.query).get("labelSelector", ""))
    items = [msgspec.Raw(zlib.decompress(each.content)) for each in objects.values() if matches(each.labels)]
    kind = "PartialObjectMetadataList" if call.partial else "List"
    return msgspec.json.encode({"kind": kind, "metadata": {}, "items": items})
