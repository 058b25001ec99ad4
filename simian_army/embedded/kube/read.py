"""Handle get and list requests in the embedded Kubernetes API server.

Objects are returned in full, as metadata only, or as a table. All pages of a list come from the same snapshot.
"""

import base64
import binascii
import json
from collections.abc import Mapping

from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.errors import ApiError, bad_request, expired, not_acceptable
from simian_army.embedded.kube.objects import Json, meta
from simian_army.embedded.kube.request import Route, number
from simian_army.embedded.kube.resources import Resource
from simian_army.embedded.kube.selectors import selects
from simian_army.embedded.kube.store import RowKey, TooOld
from simian_army.embedded.kube.tables import TABLE, table

type Query = Mapping[str, str]

TOO_OLD = (
    "The provided continue parameter is too old to display a consistent list result. You can start a new list without "
    "the continue parameter, or use the continue token in this response to retrieve the remainder of the results."
)


def token(version: int, row: RowKey) -> str:
    """Return the continue token for the next page.

    It encodes the list's resourceVersion (-1 for the latest), and the namespace and name of the last object returned.
    """
    text = json.dumps({"v": "meta.k8s.io/v1", "rv": version, "start": f"{row[0]}/{row[1]}"})
    return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")


def _parse_token(text: str) -> tuple[int, RowKey]:
    try:
        content = json.loads(base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)))
        space, _, name = content["start"].partition("/")
        return int(content["rv"]), (space, name)
    except (binascii.Error, ValueError, KeyError, TypeError, AttributeError) as error:
        raise bad_request("invalid continue token: it was not issued by this server") from error


def _start_of(query: Query) -> tuple[int, RowKey]:
    version = query.get("resourceVersion", "")
    match = query.get("resourceVersionMatch", "")
    if query.get("sendInitialEvents"):
        raise _invalid_options("sendInitialEvents is only allowed in watch requests")
    if query.get("continue"):
        if version not in ("", "0"):
            raise bad_request("specifying resource version is not allowed when using continue")
        return _parse_token(query["continue"])
    if match not in ("", "Exact", "NotOlderThan") or (match and not version) or (match == "Exact" and version == "0"):
        raise _invalid_options("resourceVersionMatch must be Exact or NotOlderThan, and requires a resourceVersion")
    exact = version_asked(query) if match == "Exact" else 0
    return exact, ("", "")


def _invalid_options(why: str) -> ApiError:
    return ApiError(422, "Invalid", f'ListOptions.meta.k8s.io "" is invalid: {why}', {})


def version_asked(query: Query) -> int:
    """Return the requested resourceVersion, or 0 if there is none.

    Raises:
        ApiError: 400 if the ``resourceVersion`` parameter is not a number.
    """
    version = query.get("resourceVersion", "")
    if version and not version.isdigit():
        raise bad_request(f'resourceVersion: Invalid value: "{version}": must be a non-negative integer')
    return int(version or 0)


def must_be_reached(cluster: Cluster, version: int) -> None:
    """Raise an error if the requested resource version is newer than the server's.

    Raises:
        ApiError: 504 if the version is too large.
    """
    current = cluster.store.version
    if version > current:  # the message copies the real API server's wording
        raise ApiError(504, "Timeout", f"Too large resource version: {version}, current: {current}", {})


def page(cluster: Cluster, route: Route, query: Query) -> tuple[list[Json], Json]:
    """Return one page of objects for a list request, along with the list's metadata.

    Raises:
        ApiError: 400 if the query is invalid; 410 if the requested resource version is too old.
    """
    match = selects(route.resource, query.get("labelSelector", ""), query.get("fieldSelector", ""))
    limit = max(number(query, "limit") or 0, 0)
    version, after = _start_of(query)
    with cluster.lock:
        current = cluster.store.version
        must_be_reached(cluster, max(version, 0 if query.get("continue") else version_asked(query)))
        try:
            rows = cluster.store.rows(route.resource.id, route.namespace, after, max(version, 0))
        except TooOld as error:
            raise expired(TOO_OLD, token(-1, after)) from error
    head: Json = {"resourceVersion": str(version if version > 0 else current)}
    if query.get("labelSelector") or query.get("fieldSelector"):
        rows = [obj for obj in rows if match(obj)]
    if not limit or len(rows) <= limit:
        return rows, head
    last = rows[limit - 1]["metadata"]
    head["continue"] = token(
        version if version < 0 else int(head["resourceVersion"]), (last.get("namespace", ""), last["name"])
    )
    if not query.get("labelSelector") and not query.get("fieldSelector"):
        head["remainingItemCount"] = len(rows) - limit
    return rows[:limit], head


def listing(cluster: Cluster, route: Route, query: Query, wanted: str) -> Json:
    """Return the response to a list request.

    Raises:
        ApiError: the query is invalid (400 or 422), the requested format is not valid for a list (406), or the resource
            version is too old (410) or newer than the server's (504).
    """
    items, head = page(cluster, route, query)
    return listed(cluster, items, wanted, route.resource, head)


PARTIAL = "PartialObjectMetadata"
PARTIAL_LIST = "PartialObjectMetadataList"
ANY = frozenset({"", "*/*", "application/*", "application/json"})


def form(accept: str) -> str:
    """Return the first response format in an Accept header that this server supports.

    The result is ``whole`` (full objects), ``Table``, ``PartialObjectMetadata`` or ``PartialObjectMetadataList``.

    Raises:
        ApiError: 406 if none of the formats is supported.
    """
    for choice in accept.split(","):
        media, *rest = (part.strip() for part in choice.split(";"))
        wanted = dict(part.partition("=")[::2] for part in rest)
        if media not in ANY:
            continue
        kind = wanted.get("as", "")
        if not kind and "g" not in wanted:
            return "whole"
        if kind in (PARTIAL, PARTIAL_LIST, TABLE) and wanted.get("g") == "meta.k8s.io" and wanted.get("v") == "v1":
            return kind
    raise not_acceptable("supported media types: application/json, as=Table and as=PartialObjectMetadata(List);v=v1")


def shaped(cluster: Cluster, obj: Json, wanted: str, resource: Resource) -> Json:
    """Return an object in the response format ``wanted``: in full, as a table, or as metadata only.

    Raises:
        ApiError: 406 if the format applies only to lists.
    """
    if wanted == TABLE:
        return listed(cluster, [obj], wanted, resource, {"resourceVersion": meta(obj).get("resourceVersion", "")})
    if wanted == PARTIAL:
        return {"kind": PARTIAL, "apiVersion": "meta.k8s.io/v1", "metadata": meta(obj)}
    if wanted == PARTIAL_LIST:
        raise not_acceptable(f"you requested {PARTIAL_LIST}, but the requested object is not a list")
    return versioned(obj, resource)


def versioned(obj: Json, resource: Resource) -> Json:
    """Return a custom object with ``apiVersion`` set to the requested version. No other fields are converted."""
    return obj if obj.get("apiVersion") == resource.api_version else {**obj, "apiVersion": resource.api_version}


def listed(cluster: Cluster, items: list[Json], wanted: str, resource: Resource, head: Json) -> Json:
    """Build the response to a list request, in the format named by ``wanted``. ``head`` is the list's metadata.

    Raises:
        ApiError: 406 if the format applies only to single objects.
    """
    if wanted == TABLE:
        return table(items, resource, head, cluster.clock.now())
    if wanted == PARTIAL:
        raise not_acceptable(f"you requested {PARTIAL}, but the requested object is a list")
    if wanted == PARTIAL_LIST:
        parts = [{"kind": PARTIAL, "apiVersion": "meta.k8s.io/v1", "metadata": item["metadata"]} for item in items]
        return {"kind": PARTIAL_LIST, "apiVersion": "meta.k8s.io/v1", "metadata": head, "items": parts}
    # As in the real server, built-in list items omit these fields.
    hidden = () if resource.custom else ("kind", "apiVersion")
    items = [{k: v for k, v in versioned(item, resource).items() if k not in hidden} for item in items]
    return {"kind": f"{resource.kind}List", "apiVersion": resource.api_version, "metadata": head, "items": items}
