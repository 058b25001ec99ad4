"""Handle writes in the embedded API server: create, update, patch, delete, deletecollection, evict and scale."""

from collections.abc import Callable
from typing import Any

from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.embedded.kube.apply import APPLICABLE, apply_to, release_changed_fields
from simian_army.embedded.kube.cluster import Cluster, WriteOptions
from simian_army.embedded.kube.errors import ApiError, bad_request, conflict, invalid, success, unsupported_media
from simian_army.embedded.kube.eviction import evict
from simian_army.embedded.kube.objects import Json, dig, meta, name_of, put, spec_of, uid_of
from simian_army.embedded.kube.patches import json_patch, merge
from simian_army.embedded.kube.read import listed, page
from simian_army.embedded.kube.request import DELETES, LISTS, WRITES, Request, Route, deletion, is_dry
from simian_army.embedded.kube.resources import RETURNED_WHEN_DELETED, RULES_REVIEW, Resource
from simian_army.embedded.kube.store import Key, version_of

JSON_TYPES = ("application/json", "")
VERSIONED = frozenset({"leases.coordination.k8s.io", "poddisruptionbudgets.policy"})
"""The resources for which a PUT request must include ``metadata.resourceVersion``."""

PATCHES = ("application/json-patch+json", "application/merge-patch+json")
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"


def media_of(request: Request) -> str:
    """Return the media type of the body, without parameters."""
    return request.headers.get("content-type", "").partition(";")[0].strip().lower()


def _body(request: Request, resource: Resource) -> Json:
    _must_be_json(request)
    body = request.object()
    api_version = body.get("apiVersion", resource.api_version)
    kind = body.get("kind", resource.kind)
    if (api_version, kind) != (resource.api_version, resource.kind):
        raise bad_request(f'{kind} in version "{api_version}" cannot be handled as a {resource.kind}')
    return body


def _must_be_json(request: Request) -> None:
    if "protobuf" in media_of(request):
        raise unsupported_media("the embedded API server does not support protobuf: send the request as JSON")
    if media_of(request) not in JSON_TYPES:
        known = "accepted media types include: application/json"
        raise unsupported_media(f"the body of the request was in an unknown format - {known}")


def create(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a POST to a collection.

    Raises:
        ApiError: the request is invalid (400, 415 or 422) or forbidden (403), the namespace does not exist (404), or
            the object already exists (409).
    """
    body = _body(request, route.resource)
    options = WriteOptions(dry=is_dry(request.query(WRITES)))
    return 201, cluster.create(route.resource, route.namespace, body, options)


def replace(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a PUT request for an object, or for its ``status`` or ``scale`` subresource.

    Raises:
        ApiError: the request is malformed (400), the object does not exist (404), there is a conflict (409), the
            content type is unsupported (415), or the new object is invalid (422).
    """
    options = WriteOptions(dry=is_dry(request.query(WRITES)))
    if route.sub == "scale":
        _must_be_json(request)
        return _rescale(cluster, route, options, lambda _: request.object())
    body = _body(request, route.resource)

    def change(old: Json) -> Json:
        uid = uid_of(body)
        if uid and uid != uid_of(old):
            why = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {uid_of(old)}"
            raise conflict(route.resource, route.name, why)
        if route.resource.id in VERSIONED and not version_of(body):
            raise invalid(
                route.resource,
                route.name,
                "metadata.resourceVersion",
                "Invalid value: 0: must be specified for an update",
            )
        return body if meta(body).get("name") else put(body, ("metadata", "name"), "")

    return 200, _update(cluster, route, change, options)


def patch(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a PATCH request for an object, or for its ``status`` or ``scale`` subresource.

    Raises:
        ApiError: 400, 404, 409, 415 (server-side apply of anything but a ConfigMap, or a strategic merge patch with a
            list), 422 (the patch cannot be applied).
    """
    if media_of(request) == APPLY and route.resource.id == APPLICABLE and not route.sub:
        return _apply(cluster, route, request)
    options = WriteOptions(dry=is_dry(request.query(WRITES)))
    change = _patching(request)
    if route.sub == "scale":
        return _rescale(cluster, route, options, change)
    return 200, _update(cluster, route, change, options)


def _update(cluster: Cluster, route: Route, change: Callable[[Json], Json], options: WriteOptions) -> Json:
    """Change an object by any means other than server-side apply."""

    def change_and_release(old: Json) -> Json:
        new = change(old)
        return release_changed_fields(old, new) if route.resource.id == APPLICABLE else new

    return cluster.update(route.resource, _key(route), change_and_release, options, route.sub)


def _apply(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a server-side apply, which creates the object if it does not exist."""
    resource = route.resource
    query = request.query(WRITES | {"force"})
    manager = query.get("fieldManager")
    if not manager:
        raise ApiError(422, "Invalid", "fieldManager: Required value: is required for apply patch", {})
    body = request.object()
    if (body.get("apiVersion"), body.get("kind")) != (resource.api_version, resource.kind):
        raise bad_request(f"invalid object type: expected {resource.api_version}, Kind={resource.kind}")
    if name_of(body) != route.name or meta(body).get("namespace", route.namespace) != route.namespace:
        raise bad_request("the name and namespace of the object do not match those in the URL")
    if meta(body).get("managedFields"):
        raise bad_request("metadata.managedFields must be nil")
    options = WriteOptions(dry=is_dry(query))

    def change(old: Json) -> Json:
        if version_of(body) not in ("", version_of(old)):
            raise conflict(resource, route.name)
        return apply_to(old, body, manager, cluster.now(), force=query.get("force") == "true")

    with cluster.lock:
        if cluster.store.get(_key(route)) is None:
            created = apply_to({"metadata": {"name": route.name}}, body, manager, cluster.now(), force=False)
            return 201, cluster.create(resource, route.namespace, created, options)
        return 200, cluster.update(resource, _key(route), change, options)


def _patching(request: Request) -> Any:
    media = media_of(request)
    body = None
    if media not in (*PATCHES, STRATEGIC):
        raise unsupported_media(f"415: Unsupported Media Type: {media}; this server accepts {' and '.join(PATCHES)}")
    body = request.json()
    if media == PATCHES[0]:
        if not isinstance(body, list) or not all(isinstance(operation, dict) for operation in body):
            raise bad_request("error decoding patch: expected a list of operations")
        return lambda old: json_patch(old, body)
    if not isinstance(body, dict):
        raise bad_request("error decoding patch: expected a JSON object")
    if media == STRATEGIC and not _is_plain(body):
        raise unsupported_media("the embedded API server cannot merge lists: send a JSON patch (--type=json)")
    return lambda old: merge(old, body)


def _is_plain(value: Any) -> bool:
    """Return True if a strategic merge patch has no lists or directives, so that it is also a JSON merge patch."""
    if isinstance(value, dict):
        return all(not key.startswith("$") and _is_plain(inner) for key, inner in value.items())
    return not isinstance(value, list)


def delete(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a DELETE request for a single object.

    Raises:
        ApiError: the request is invalid (400, 415 or 422), the object does not exist (404), or there is a conflict
            (409).
    """
    _must_be_json(request)
    options = deletion(request.query(DELETES), request.object())
    obj, gone = cluster.delete(route.resource, _key(route), options)
    if gone and route.resource.id not in RETURNED_WHEN_DELETED:
        return 200, success(route.resource, route.name, uid_of(obj))
    return 200, obj


def delete_all(cluster: Cluster, route: Route, request: Request, wanted: str) -> tuple[int, Json]:
    """Handle a DELETE request for a collection, and return the objects that the collection contained.

    Raises:
        ApiError: 400 or 422 if the request is invalid; 409 if a precondition fails; 410 if the requested resource
            version is too old; 415 if the content type is not JSON.
    """
    _must_be_json(request)
    query = request.query(DELETES | LISTS)
    options = deletion(query, request.object())
    items, head = page(cluster, route, query)
    for item in items:
        key = Key(route.resource.id, meta(item).get("namespace", ""), name_of(item))
        if cluster.store.get(key) is not None:
            cluster.delete(route.resource, key, options)
    return 200, listed(cluster, items, wanted, route.resource, head)


def evicted(cluster: Cluster, route: Route, request: Request) -> tuple[int, Json]:
    """Handle a POST to a pod's ``eviction`` subresource.

    Raises:
        ApiError: 400 if the request is invalid; 404 if the pod does not exist; 409 if a precondition fails; 415 if the
            content type is not JSON; 429 if a PodDisruptionBudget blocks the eviction.
    """
    _must_be_json(request)
    query = request.query(WRITES)
    body = request.object()
    if body.get("kind", "Eviction") != "Eviction" or body.get("apiVersion", "policy/v1") != "policy/v1":
        raise bad_request("the request body must be a policy/v1 Eviction")
    if meta(body).get("name", route.name) != route.name:
        raise bad_request("name in URL does not match name in Eviction object")
    options = body.get("deleteOptions") or {}
    if is_dry(query):
        options = {**options, "dryRun": ["All"]}
    evict(cluster, _key(route), deletion({}, options))
    return 201, {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}


def review(request: Request, resource: Resource) -> tuple[int, Json]:
    """Handle a permission check, such as ``kubectl auth can-i``. This server allows everything.

    Raises:
        ApiError: 400 if the request is malformed, or 415 if its content type is not JSON.
    """
    request.query(WRITES)
    _must_be_json(request)
    everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}
    rules: Json = {"resourceRules": [everything], "nonResourceRules": [], "incomplete": False}
    status: Json = rules if resource == RULES_REVIEW else {"allowed": True}
    head = {"kind": resource.kind, "apiVersion": f"{resource.group}/{resource.version}", "metadata": {}}
    return 201, {**head, "spec": spec_of(request.object()), "status": status}


def scale_of(resource: Resource, obj: Json) -> Json:
    """Return the Scale subresource of a scalable object."""
    spec, status, selector = resource.scale or ("", "", "")
    kept_metadata = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    found = dig(obj, _path(selector)) if selector else ""
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {key: value for key, value in meta(obj).items() if key in kept_metadata},
        "spec": {"replicas": dig(obj, _path(spec), 0)},
        "status": {
            "replicas": dig(obj, _path(status), 0),
            "selector": selector_to_query(found) if isinstance(found, dict) else str(found or ""),
        },
    }


def _rescale(cluster: Cluster, route: Route, options: WriteOptions, step: Any) -> tuple[int, Json]:
    resource = route.resource

    def change(old: Json) -> Json:
        before = scale_of(resource, old)
        after = step(before)
        if version_of(after) not in ("", version_of(old)) or uid_of(after) not in ("", uid_of(old)):
            raise conflict(resource, route.name)
        replicas = dig(after, ("spec", "replicas"), 0)
        if not isinstance(replicas, int) or replicas < 0:
            raise invalid(
                resource, route.name, "spec.replicas", f"Invalid value: {replicas}: must be a non-negative integer"
            )
        return put(old, _path((resource.scale or ("",))[0]), replicas)

    return 200, scale_of(resource, cluster.update(resource, _key(route), change, options))


def _path(dotted: str) -> tuple[str, ...]:
    return tuple(dotted.strip(".").split("."))


def _key(route: Route) -> Key:
    return Key(route.resource.id, route.namespace, route.name)
