"""Read, set and remove the halt annotation, which acts as an emergency stop for a fleet's faults."""

from collections.abc import Collection, Mapping
from datetime import datetime
from functools import partial
from typing import Literal

from msgspec import Struct, field

from simian_army.core.model.entities import Halt
from simian_army.core.model.targets import HALT
from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import Conflict, Forbidden, Gone
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.auth import login
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import decode_response
from simian_army.platforms.kubernetes.api.kinds import CONFIGMAP, NAMESPACE
from simian_army.platforms.kubernetes.api.metadata import Cursor
from simian_army.platforms.kubernetes.api.request import FEW, Call
from simian_army.platforms.kubernetes.api.settings import KUBE_SYSTEM, ClusterSettings
from simian_army.platforms.kubernetes.records.annotations import AnnotatedObject, last_writer, read_metadata, text_under

_NO_REASON = "no reason given"
_MAX_REASON = 2000


class _Item(Struct):
    metadata: AnnotatedObject


class _List(Struct):
    kind: Literal["PartialObjectMetadataList"]
    metadata: Cursor
    items: list[_Item] | None = None


_lists = create_decoder(_List)


class HaltAnnotations(Value):
    """Reads and writes the annotations that halt the fleet. Reads are not retried, because callers poll.

    A halt's author and time come from the object's ``managedFields``, which name a client and not a user. Without
    those, its time is when it was first read. If ``confined`` lists namespaces, only those are read, with one request
    each.

    Any method that calls the API server may raise ``Forbidden`` or ``PlatformError``. Methods that write may also raise
    ``Refused``.
    """

    client: KubernetesClient
    page_size: int = 500
    confined: tuple[str, ...] | None = None
    _first_seen: dict[str, datetime] = field(default_factory=dict)

    @classmethod
    def connect(
        cls, settings: ClusterSettings, clock: Clock, confined: tuple[str, ...] | None = None
    ) -> HaltAnnotations:
        """Load the credentials named in the settings. The connection is opened by the first request.

        Raises:
            ConfigError: the context or URL is missing or unusable.
        """
        return cls(KubernetesClient(partial(login, settings), settings.timeout, clock), settings.page_size, confined)

    def close(self) -> None:
        """Close the idle connections."""
        self.client.close()

    def on_configmap(self, namespace: str, name: str) -> Halt | None:
        """Read a ConfigMap's halt annotation. Return None if the annotation or the ConfigMap does not exist."""
        return self._read_halt(Call("get", CONFIGMAP, namespace, name, partial=True))

    def on_namespaces(self, names: Collection[str] | None) -> Mapping[str, Halt]:
        """Return the halt annotations of these namespaces, keyed by namespace. If ``names`` is None, read all."""
        names = self.confined if names is None else names
        if names is not None and (len(names) <= FEW or self.confined is not None):
            return self._read_each(names)
        try:
            found = self._list_all()
        except Forbidden:
            if names is None:
                raise
            return self._read_each(names)  # without permission to list namespaces, those in use may still be readable
        return found if names is None else {name: halt for name, halt in found.items() if name in names}

    def cluster_uid(self) -> str:
        """Return the kube-system namespace's UID, which identifies the cluster; empty if that namespace is missing."""
        return self.namespace_uid(KUBE_SYSTEM)

    def namespace_uid(self, name: str) -> str:
        """Return a namespace's UID; empty if the namespace does not exist."""
        metadata = read_metadata(self.client, Call("get", NAMESPACE, name=name, partial=True))
        return metadata.uid if metadata else ""

    def set(self, namespace: str, name: str, reason: str) -> None:
        """Set the halt annotation on a ConfigMap, which is created if necessary."""
        labels = {"app.kubernetes.io/managed-by": "simian-army"}
        metadata = {"name": name, "labels": labels, "annotations": {HALT: reason}}
        configmap = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        try:
            self.client.act(Call("create", CONFIGMAP, namespace, body=configmap))
        except (Conflict, Forbidden) as refusal:  # it exists, or the user may only patch it
            change = {"metadata": {"annotations": {HALT: reason}}}
            try:
                self.client.act(Call("patch", CONFIGMAP, namespace, name, body=change, merge=True))
            except Gone:
                raise refusal from None

    def clear(self, namespace: str, name: str, halt: Halt) -> None:
        """Remove the halt annotation from a ConfigMap, unless it has changed since ``halt`` was read.

        Raises:
            Conflict: the annotation holds a different halt.
            Unknown: there was no response.
        """
        call = Call("get", CONFIGMAP, namespace, name, partial=True)
        metadata = read_metadata(self.client, call)
        annotated = metadata is not None and HALT in (metadata.annotations or {})
        value = text_under(metadata, HALT) if metadata else None
        if value is None:
            return
        path = f"/metadata/{'annotations' if annotated else 'labels'}/{HALT.replace('/', '~1')}"
        unchanged = {"op": "test", "path": path, "value": value if _reason(value) == halt.reason else halt.reason}
        patch = [unchanged, {"op": "remove", "path": path}]
        self.client.act(Call("patch", CONFIGMAP, namespace, name, body=patch))

    def _read_each(self, names: Collection[str]) -> dict[str, Halt]:
        found = {name: self._read_halt(Call("get", NAMESPACE, name=name, partial=True)) for name in sorted(names)}
        return {name: halt for name, halt in found.items() if halt}

    def _list_all(self) -> dict[str, Halt]:
        found: dict[str, Halt] = {}
        token = ""
        limit = ("limit", str(self.page_size))
        while True:
            query = (limit, ("continue", token)) if token else (limit,)
            call = Call("list", NAMESPACE, query=query, partial=True)
            body = self.client.act(call)
            page = decode_response(self.client.host, call, body, _lists)
            halts = ((item.metadata.name, self._parse_halt(item.metadata)) for item in page.items or ())
            found |= {name: halt for name, halt in halts if halt}
            if not page.metadata.next:
                return found
            token = page.metadata.next

    def _read_halt(self, call: Call) -> Halt | None:
        meta = read_metadata(self.client, call)
        return self._parse_halt(meta) if meta else None

    def _parse_halt(self, metadata: AnnotatedObject) -> Halt | None:
        reason = text_under(metadata, HALT)
        if reason is None:
            self._first_seen.pop(metadata.name, None)
            return None

        writer = last_writer(metadata, HALT)
        first_seen = self._first_seen.setdefault(metadata.name, self.client.clock.now())
        return Halt(writer.manager, _reason(reason), writer.time or first_seen)


def _reason(text: str) -> str:
    return " ".join(text[:_MAX_REASON].split()) or _NO_REASON
