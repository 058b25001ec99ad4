"""Parse requests to the embedded Kubernetes API server. Unsupported features are rejected, never silently ignored."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, unquote

from simian_army.core.util.values import Value
from simian_army.embedded.kube.cluster import WriteOptions
from simian_army.embedded.kube.errors import ApiError, bad_request, unknown_path
from simian_army.embedded.kube.resources import Catalogue, Resource

type Json = dict[str, Any]

DISCOVERY: frozenset[str] = frozenset({"timeout"})
READS = frozenset({"pretty", "timeout", "includeObject"})
LISTS = READS | {
    "labelSelector",
    "fieldSelector",
    "limit",
    "continue",
    "resourceVersion",
    "resourceVersionMatch",
    "timeoutSeconds",
    "watch",
    "allowWatchBookmarks",
    "sendInitialEvents",
}
WRITES = READS | {"dryRun", "fieldManager", "fieldValidation"}
DELETES = READS | {"dryRun", "gracePeriodSeconds", "propagationPolicy", "orphanDependents"}
"""The query parameters that a delete request accepts."""

PROPAGATIONS = ("", "Background")


@dataclass(frozen=True, slots=True)
class Request:
    """One HTTP request."""

    method: str
    target: str
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def path(self) -> str:
        """The decoded path, without the query."""
        return unquote(self.target.partition("?")[0])

    def query(self, allowed: Iterable[str]) -> dict[str, str]:
        """Return the query parameters.

        Raises:
            ApiError: 400 if a parameter is not in ``allowed``, or is repeated.
        """
        pairs = parse_qsl(self.target.partition("?")[2], keep_blank_values=True)
        for name, _ in pairs:
            if name not in allowed:
                raise bad_request(f"the embedded API server does not support query parameter {name!r} for this request")
        if len(dict(pairs)) != len(pairs):
            raise bad_request("a query parameter is specified more than once")
        return dict(pairs)

    def json(self) -> Any:
        """Return the JSON value in the body.

        Raises:
            ApiError: 400 if the body is not JSON.
        """
        try:
            return json.loads(self.body)
        except ValueError as error:
            raise bad_request(f"the object provided is unrecognized: json parse error: {error}") from error

    def object(self) -> Json:
        """Return the JSON object in the request body, or an empty dictionary if there is no body.

        Raises:
            ApiError: 400 if the body is not a JSON object.
        """
        found = self.json() if self.body else {}
        if not isinstance(found, dict) or not isinstance(found.get("metadata") or {}, dict):
            raise bad_request("the object provided is unrecognized: the body and its metadata must be JSON objects")
        return found


class Route(Value):
    """A parsed request path: the resource, and optionally a namespace, a name and a subresource."""

    resource: Resource
    namespace: str = ""
    name: str = ""
    sub: str = ""


def route(path: str, kinds: Catalogue) -> Route:
    """Parse a request path into its resource, namespace, name and subresource.

    Raises:
        ApiError: 404 if there is no such resource.
    """
    steps = path.strip("/").split("/")
    if steps[0] == "api":
        group = ""
        version = steps[1:2]
        rest = steps[2:]
    else:
        group = "".join(steps[1:2])
        version = steps[2:3]
        rest = steps[3:]
    if not version or not rest or not all(rest) or steps[0] not in ("api", "apis"):
        raise unknown_path()
    namespace = ""
    if rest[0] == "namespaces" and len(rest) > 2 and rest[2] not in ("status", "finalize"):
        namespace = rest[1]
        rest = rest[2:]
    resource = kinds.at(group, version[0], rest[0])
    if resource is None or len(rest) > 3 or bool(namespace) > resource.namespaced:
        raise unknown_path()
    if len(rest) > 1 and resource.namespaced and not namespace:
        raise unknown_path()
    return Route(resource, namespace, *rest[1:])


def number(query: Mapping[str, str], name: str) -> int | None:
    """Return a query parameter as a number, or None if it is missing.

    Raises:
        ApiError: 400 if it is not a number.
    """
    if not query.get(name):
        return None
    try:
        return int(query[name])
    except ValueError as error:
        raise bad_request(f'{name}: strconv.ParseInt: parsing "{query[name]}": invalid syntax') from error


def is_dry(query: Mapping[str, str], body: Json | None = None) -> bool:
    """Return True if the request is a dry run.

    Raises:
        ApiError: 400 if the request sets ``fieldValidation=Strict``, which is not supported; 422 if ``dryRun`` is set
            to anything other than ``All``.
    """
    value = query.get("dryRun", "") or ",".join((body or {}).get("dryRun") or ())
    if value not in ("", "All"):
        raise ApiError(422, "Invalid", f'dryRun: Unsupported value: ["{value}"]: supported values: "All"', {})
    if query.get("fieldValidation", "") not in ("", "Ignore", "Warn"):
        raise bad_request("the embedded API server does not support fieldValidation=Strict: use --validate=false")
    return bool(value)


def deletion(query: Mapping[str, str], body: Json) -> WriteOptions:
    """Parse a delete request's options from its query string and its ``DeleteOptions`` body.

    If an option is set in both, the query string takes precedence.

    Raises:
        ApiError: 400 or 422 if the options are invalid.
    """
    preconditions = body.get("preconditions") or {}
    policy = query.get("propagationPolicy") or body.get("propagationPolicy") or ""
    if policy not in PROPAGATIONS:
        raise bad_request(f"propagationPolicy: {policy!r} is not supported: use Background")
    if "orphanDependents" in query or body.get("orphanDependents") is not None:
        raise bad_request("orphanDependents is not supported: use propagationPolicy")
    grace = number(query, "gracePeriodSeconds")
    grace = body.get("gracePeriodSeconds") if grace is None else grace
    if grace is not None and (not isinstance(grace, int) or grace < 0):
        raise bad_request("gracePeriodSeconds must be a non-negative integer")
    return WriteOptions(
        dry=is_dry(query, body),
        uid=preconditions.get("uid") or "",
        version=preconditions.get("resourceVersion") or "",
        grace=grace,
    )
