"""The embedded Kubernetes API's errors, returned as Status objects with a real API server's wording."""

from typing import TYPE_CHECKING, Any

from simian_army.core.util.errors import SimianError

if TYPE_CHECKING:
    from simian_army.embedded.kube.resources import Resource

type Json = dict[str, Any]

# These messages copy the real API server's wording.
REJECTED = "the server rejected our request due to an error in our request"
NOT_FOUND = "the server could not find the requested resource"


class ApiError(SimianError):
    """An error that is returned as a Status object. ``code`` is the HTTP status."""

    def __init__(self, code: int, reason: str, message: str, details: Json | None = None, token: str = "") -> None:
        self.code = code
        self.reason = reason
        self.details = details
        self.token = token
        super().__init__(message)

    def status(self) -> Json:
        """Return this error as a Kubernetes ``Status`` object."""
        body: Json = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "message": str(self)}
        body["reason"] = self.reason
        if self.token:
            body["metadata"] = {"continue": self.token}
        if self.details is not None:
            body["details"] = self.details
        return {**body, "code": self.code}


def _details(resource: Resource, name: str) -> Json:
    details = {"name": name, "kind": resource.plural}
    return {**details, "group": resource.group} if resource.group else details


def bad_request(message: str) -> ApiError:
    """Return a 400 error: the request is invalid, or this server does not support it."""
    return ApiError(400, "BadRequest", message)


def unknown_path() -> ApiError:
    """Return a 404 error for a path that matches no resource type."""
    return ApiError(404, "NotFound", NOT_FOUND, {})


def not_found(resource: Resource, name: str) -> ApiError:
    """Return a 404 error for an object that does not exist."""
    return ApiError(404, "NotFound", f'{resource.id} "{name}" not found', _details(resource, name))


def already_exists(resource: Resource, name: str) -> ApiError:
    """Return a 409 error for an object whose name is already taken."""
    return ApiError(409, "AlreadyExists", f'{resource.id} "{name}" already exists', _details(resource, name))


def conflict(resource: Resource, name: str, why: str = "") -> ApiError:
    """Return a 409 error for an object whose UID or resource version is not the expected one."""
    why = why or "the object has been modified; please apply your changes to the latest version and try again"
    message = f'Operation cannot be fulfilled on {resource.id} "{name}": {why}'
    return ApiError(409, "Conflict", message, _details(resource, name))


def invalid(resource: Resource, name: str, field: str, why: str) -> ApiError:
    """Return a 422 error for an invalid object. ``field`` is the path of the invalid field."""
    kind = f"{resource.kind}.{resource.group}" if resource.group else resource.kind
    reason = "FieldValueRequired" if why.startswith("Required") else "FieldValueInvalid"
    cause = {"reason": reason, "message": why, "field": field}
    details: Json = {"name": name, "kind": resource.kind, "causes": [cause]}
    if resource.group:
        details["group"] = resource.group
    return ApiError(422, "Invalid", f'{kind} "{name}" is invalid: {field}: {why}', details)


def rejected() -> ApiError:
    """Return a 422 error for a JSON patch that cannot be applied, or whose ``test`` operation fails."""
    return ApiError(422, "Invalid", REJECTED, {})


def forbidden(resource: Resource, name: str, why: str) -> ApiError:
    """Return a 403 error for a request that is not allowed in the current state."""
    return ApiError(403, "Forbidden", f'{resource.id} "{name}" is forbidden: {why}', _details(resource, name))


def expired(message: str, token: str = "") -> ApiError:
    """Return a 410 error for a resource version that is too old.

    ``token`` is a continue token with which the client can resume the list at the latest resource version.
    """
    return ApiError(410, "Expired", message, None, token)


def method_not_allowed() -> ApiError:
    """Return a 405 error: the resource does not support this HTTP method."""
    return ApiError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource", {})


def unsupported_media(message: str) -> ApiError:
    """Return a 415 error: the request body has an unsupported media type."""
    return ApiError(415, "UnsupportedMediaType", message, {})


def not_acceptable(message: str) -> ApiError:
    """Return a 406 error: the requested response format is not supported."""
    return ApiError(406, "NotAcceptable", message, {})


def success(resource: Resource, name: str, uid: str) -> Json:
    """Return the Kubernetes ``Status`` response that confirms an object's deletion."""
    details = {**_details(resource, name), "uid": uid}
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}
