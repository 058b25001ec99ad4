"""Translate the API server's error responses into Simian Army exceptions."""

import re
from collections.abc import Callable
from typing import Any

import msgspec

from simian_army.core.util.conversion import Decoder, create_decoder, decode
from simian_army.core.util.errors import (
    Conflict,
    EvictionRefused,
    Forbidden,
    Gone,
    PlatformError,
    Refused,
    SimianError,
    Unknown,
)
from simian_army.core.util.text import one_line
from simian_army.platforms.kubernetes.api.request import Call

_SHOWN = 200
_DENIED = re.compile(r"is forbidden: (?!User |$)|denied (the )?request")
"""Matches the error message when admission control (a quota, limit, policy or webhook) rejects an object.

Such a response has status 400, 403 or 422. RBAC denials do not match, because in those messages ``is forbidden:`` is
followed by ``User`` or, for an exec request, ends the message.
"""

_DENIED_BY_WEBHOOK = re.compile(r'admission webhook "[^"]*" denied the request')
"""Matches the API server's prefix for a webhook's refusal. The webhook chooses the status code, even 429 or 500."""

_UNKNOWN_PATH = "404 page not found"
_ANONYMOUS = 'User "system:anonymous"'


_objects = create_decoder(dict[str, Any])


class NotSentError(OSError):
    """A request failed before it was sent, so the server has received nothing."""


class Expired(PlatformError):
    """A paginated list cannot continue, because its continue token has expired (410). It must be restarted."""


def decode_object(host: str, call: Call, body: bytes) -> dict[str, Any]:
    """Decode a response body as a JSON object.

    Raises:
        PlatformError: the body is not a JSON object.
    """
    return decode_response(host, call, body, _objects)


def decode_response[T](host: str, call: Call, body: bytes | msgspec.Raw, decoder: Decoder[T]) -> T:
    """Decode a response body as the decoder's type.

    Raises:
        PlatformError: the body is not JSON of that type.
    """
    try:
        return decoder.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise strange(host, call, bytes(body), str(error)) from error


def strange(host: str, call: Call, body: bytes, why: str) -> PlatformError:
    """Return the error for a response that is not a valid Kubernetes API response."""
    shown = body[:80].decode(errors="replace")
    return PlatformError(f"{host}: {call}: not a Kubernetes API response ({why}): {shown!r}; is the URL correct?")


def error_for_status(host: str, call: Call, code: int, body: bytes) -> SimianError:
    """Return the error for a response with this HTTP status code."""
    status = _ErrorStatus(body)
    if call.sub == "eviction" and _DENIED_BY_WEBHOOK.search(status.message):
        return EvictionRefused.of(f"pod {call.scope}/{call.name}", one_line(status.message, _SHOWN))
    message = f"{host}: {call}: {code} {status.message}"
    make_error = _BY_STATUS.get(code)
    if make_error is not None:
        return make_error(call, message, status)
    if code < 400 or call.method == "GET":
        return PlatformError(message)
    return _server_error(message, status) if code >= 500 else Refused(message)  # below 500 nothing was changed


class ForbiddenByRbac(Forbidden):
    """The credentials were accepted, but no RBAC rule allows the request."""


class _ErrorStatus:
    """The Kubernetes Status object parsed from an error response.

    If the body is not a JSON object, as with a proxy's error page, the start of the body is used as the message.
    """

    def __init__(self, body: bytes) -> None:
        try:
            status = decode(body, dict[str, Any])
        except msgspec.DecodeError, UnicodeDecodeError:
            status = {"message": body[:_SHOWN].decode(errors="replace")}
        self.from_api = status.get("kind") == "Status"
        self.message = str(status.get("message") or status.get("reason") or "no reason given")
        details = status.get("details")
        causes = details.get("causes") if isinstance(details, dict) else None
        self.causes = [c for c in causes if isinstance(c, dict)] if isinstance(causes, list) else []
        self.is_denied = self.from_api and _DENIED.search(self.message) is not None


def _unauthorized(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    del call, status
    return Forbidden(f"{message}: the credentials were not accepted; log in again, or renew this context's token")


def _forbidden(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    if status.is_denied and call.method != "GET":
        return Refused(message)
    if _ANONYMOUS in status.message:  # suggest no grant: it would apply to every anonymous client
        return Forbidden(
            f"{message}; the request was anonymous, because this context has no credentials that the server accepts"
        )
    return ForbiddenByRbac(f"{message}; {grant(call)}")


def grant(call: Call, only: str = "") -> str:
    """Return advice that names the RBAC rule for this call and where to add it. ``only`` limits it to one object."""
    group = call.kind.group if call.kind else ""
    where = f"a Role in namespace {call.scope}" if call.scope else "a ClusterRole"
    # Exec needs both verbs; see EXEC_PERMISSIONS in simian_army/faults/kubernetes/common/containers.py.
    verbs = '"get", "create"' if call.sub == "exec" else f'"{call.verb}"'
    names = f' resourceNames: ["{only}"],' if only else ""
    rule = f'{{apiGroups: ["{group}"], resources: ["{call.resource}"],{names} verbs: [{verbs}]}}'
    return f"add to {where}: {rule}"


def _gone(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    # A proxy can return 404 too, and that must not count as proof that the object and its fault are gone.
    # Neither must an API version that is not served, for which Kubernetes 1.38 and later return a Status.
    if call.verb == "get" and call.kind and (not status.from_api or status.message == _UNKNOWN_PATH):
        return PlatformError(f"{message}: not a Kubernetes API response; is the URL correct?")
    return Gone(message)


def _conflict(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    del call
    # the message says which precondition failed; another uid means another object
    return Gone(message) if "UID in" in status.message else Conflict(message)


def _expired(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    del status
    if call.verb == "get":  # for a missing object the API server returns 404, so 410 proves nothing
        return PlatformError(message)
    return Expired(message) if call.verb == "list" else Gone(message)


def _unprocessable(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    # A 422 without causes means that a JSON Patch `test` failed. Validation errors list their fields as causes.
    if call.verb == "patch" and not status.causes and not status.is_denied:
        return Conflict(f"{message} (a precondition of the patch failed)")
    return PlatformError(message) if call.method == "GET" else Refused(message)


def _throttled(call: Call, message: str, status: _ErrorStatus) -> SimianError:
    if call.method == "GET":
        return PlatformError(f"{message}: the API server is overloaded")
    causes = "; ".join(str(cause.get("message")) for cause in status.causes if cause.get("message"))
    if call.sub == "eviction" and causes:
        return Refused(f"a PodDisruptionBudget does not allow the eviction (429): {causes}")
    return Refused(f"{message} ({causes})" if causes else message)


def _server_error(message: str, status: _ErrorStatus) -> SimianError:
    if "more than one PodDisruptionBudget" in status.message:
        return Refused(message)
    return Unknown.after(message)


_BY_STATUS: dict[int, Callable[[Call, str, _ErrorStatus], SimianError]] = {
    401: _unauthorized,
    403: _forbidden,
    404: _gone,
    409: _conflict,
    410: _expired,
    422: _unprocessable,
    429: _throttled,
}
