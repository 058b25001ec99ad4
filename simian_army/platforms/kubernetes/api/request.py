"""Describe one request to the API server: as a ``Call`` in Kubernetes terms, and as a ``Message`` in HTTP terms."""

from collections.abc import Sequence
from typing import Any
from urllib.parse import urlencode

from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import Kind

type Header = tuple[str, str]

_METHODS = {"create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE"}
"""Maps each Kubernetes write verb to its HTTP method. All other verbs use GET."""


class Call(Value):
    """A Kubernetes API request. ``verb`` is the RBAC verb.

    Set ``partial`` to fetch only metadata, and ``protobuf`` to fetch that metadata as protobuf where supported. Set
    ``table`` to fetch the columns that kubectl prints. ``merge`` sends a merge patch instead of a JSON patch, and
    ``apply`` a server-side apply. ``path`` is the URL path of a non-resource request, such as ``/version``.
    """

    verb: str
    kind: Kind | None = None
    scope: str = ""
    name: str = ""
    sub: str = ""
    query: tuple[tuple[str, str], ...] = ()
    body: Any = None
    partial: bool = False
    protobuf: bool = False
    table: bool = False
    merge: bool = False
    apply: bool = False
    path: str = ""

    @property
    def method(self) -> str:
        """The HTTP method."""
        return _METHODS.get(self.verb, "GET")

    @property
    def resource(self) -> str:
        """The resource name as used in RBAC rules, such as ``pods/eviction``."""
        plural = self.kind.plural if self.kind else self.path
        return f"{plural}/{self.sub}" if self.sub else plural

    @property
    def location(self) -> str:
        """The request's URL path and query string."""
        path = self.path or (self.kind.path(self.scope, self.name, self.sub) if self.kind else "/")
        return f"{path}?{urlencode(self.query)}" if self.query else path

    @property
    def headers(self) -> dict[str, str]:
        """The headers that select the format of the request and its response."""
        accept = "application/json;as=Table;v=v1;g=meta.k8s.io" if self.table else "application/json"
        if self.partial:
            suffix = "List" if self.verb == "list" else ""
            form = f"as=PartialObjectMetadata{suffix};v=v1;g=meta.k8s.io"
            accept = f"application/json;{form}"
            if self.protobuf:
                accept = f"application/vnd.kubernetes.protobuf;{form},{accept}"
        content = "application/json"
        if self.apply:
            content = "application/apply-patch+yaml"  # JSON is valid YAML
        elif self.verb == "patch":
            content = "application/merge-patch+json" if self.merge else "application/json-patch+json"
        headers = {"Accept": accept}
        if self.body is not None:
            headers["Content-Type"] = content
        if self.verb == "list" and not self.partial:  # full objects are large and repetitive
            headers["Accept-Encoding"] = "gzip"
        return headers

    def __str__(self) -> str:
        """Return a short description of the request, such as ``get pods shop/web-1``."""
        place = "/".join(part for part in (self.scope, self.name) if part)
        return f"{self.verb} {self.resource} {place}".rstrip()


class Message(Value):
    """An HTTP request. ``body`` is sent as JSON. ``timeout`` is in seconds, and includes the entire response."""

    method: str
    location: str
    headers: Sequence[Header]
    body: Any
    timeout: float


FEW = 3
"""The maximum number of objects to fetch individually, per kind and namespace.

If more are needed, a list request is used instead.
"""
