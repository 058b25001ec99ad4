"""The requests that a user chooses for a test, and the route names under which results refer to them.

The name of a GET route is its path. Any other name has the form ``POST /orders?key=***``, without the body and the
query values, so names can be shown and stored anywhere.
"""

import re
from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping, Sequence
from http import HTTPMethod

from simian_army.core.model.resilience.masking import MASK
from simian_army.core.util.values import Value

GET = "GET"

REQUESTS = "simian-army/requests"
"""The annotation that lists further paths to test, with a value such as ``/products /cart``."""

MAX_ROUTES = 10
"""Each further route adds minutes to a test."""

BODY = "BODY"
"""The placeholder for an inline body in a printed command."""

MAX_BODY_BYTES = 64 * 1024
"""For all bodies together. The sidecar gets them as base64 in one variable, which Linux limits to 128 KiB."""

_SAFE_METHODS = (GET, "HEAD", "OPTIONS", "TRACE")
"""The read-only methods of RFC 9110, section 9.2.1."""

_METHOD = re.compile(r"[A-Z][A-Z-]{0,29}")
PATH = re.compile(r"/[!-~]{0,2000}")


class HttpRequest(Value):
    """A request to repeat during the tests. ``target`` is the path with its query."""

    method: str
    target: str
    body: bytes = b""

    def __repr__(self) -> str:
        return f"<HttpRequest {self.name}>"

    @classmethod
    def parse(cls, text: str) -> HttpRequest:
        """Split a route name, or text of the form ``[METHOD] PATH [BODY]``. The result may not be valid."""
        words = text.split(maxsplit=2)
        if len(words) < 2 or text.startswith("/"):
            return cls(GET, text)
        method, target, *body = words
        if method.upper() in HTTPMethod.__members__:
            method = method.upper()
        return cls(method, target, "".join(body).encode(errors="surrogateescape"))

    @property
    def is_valid(self) -> bool:
        """True if the method and the target make a valid request line."""
        return bool(_METHOD.fullmatch(self.method) and PATH.fullmatch(self.target))

    @property
    def is_garbled(self) -> bool:
        """True if a missing method, path or space may have moved the body into the name, which must not be shown."""
        if self.method == GET:
            return len(self.target.split()) > 1 or self.target[:1].isupper()
        return not _METHOD.fullmatch(self.method) or '"' in self.path or "/" not in self.path

    @property
    def is_write(self) -> bool:
        """True unless the method is known to be read-only."""
        return self.method not in _SAFE_METHODS

    @property
    def path(self) -> str:
        """The target without its query."""
        return self.target.partition("?")[0]

    @property
    def query(self) -> str:
        """The target's query, without the question mark."""
        return self.target.partition("?")[2]

    @property
    def name(self) -> str:
        """The name of its route."""
        if self.method == GET:
            return self.target
        query = "?" + "&".join(map(_mask_value, self.query.split("&"))) if self.query else ""
        return f"{self.method} {self.path}{query}"


def names_of(requests: Iterable[HttpRequest]) -> tuple[str, ...]:
    """Return the requests' route names."""
    return tuple(request.name for request in requests)


def is_route_name(text: str) -> bool:
    """Return whether text is the name of a valid request."""
    request = HttpRequest.parse(text)
    return request.is_valid and request.name == text


def route_json(name: str) -> dict[str, str]:
    """Return the keys that identify a route in JSON output."""
    request = HttpRequest.parse(name)
    return {"method": request.method, "path": request.target}


def typed_requests(names: Iterable[str], typed: Sequence[str]) -> list[str]:
    """Return the ``--request`` value for each route. A write that is not among ``typed`` gets a placeholder body."""
    by_name = {HttpRequest.parse(text).name: text for text in typed}
    return [by_name.get(name, f"{name} {BODY}" if HttpRequest.parse(name).is_write else name) for name in names]


def mask_request(text: str) -> str:
    """Return a ``--request`` value for a printed command, with placeholders for an inline body and query values."""
    request = HttpRequest.parse(text)
    if request.is_garbled:
        return "REQUEST"
    if not request.body:
        return request.name
    is_file = request.body.startswith(b"@")
    return f"{request.name} {request.body.decode(errors='replace') if is_file else BODY}"


def pack_payloads(requests: Iterable[HttpRequest]) -> dict[str, str]:
    """Return the target and body of each request other than a GET, as text, keyed by route name."""
    payloads = {}
    for request in requests:
        if request.method != GET:
            body = b64encode(request.body).decode()
            payloads[request.name] = f"{request.target} {body}"
    return payloads


def unpack_requests(names: Iterable[str], payloads: Mapping[str, str]) -> tuple[HttpRequest, ...]:
    """Return the requests of these routes, given the result of ``pack_payloads``.

    Raises:
        ValueError: a body is not valid base64.
    """
    requests = []
    for name in names:
        named = HttpRequest.parse(name)
        target, _, body = payloads.get(name, named.target).partition(" ")
        requests.append(HttpRequest(named.method, target, b64decode(body, validate=True)))
    return tuple(requests)


def _mask_value(parameter: str) -> str:
    name, _, value = parameter.partition("=")
    # A parameter without a value may itself be a token, perhaps with base64 padding.
    return f"{name}={MASK}" if value.strip("=") else MASK
