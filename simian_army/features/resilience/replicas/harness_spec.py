"""Build the sidecar's configuration, which is the same for every kind of replica."""

import json
from base64 import b64encode
from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import NOTHING
from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.features.resilience.harness.messages import Forward, Spec
from simian_army.features.resilience.harness.outgoing import with_uuid
from simian_army.features.resilience.planning.plan import Endpoint


def harness_spec(  # noqa: PLR0913 - only a test pod needs the keyword arguments
    endpoint: Endpoint,
    settings: ResilienceSettings,
    host: str,
    headers: Mapping[str, str],
    forwards: Sequence[Forward] = (),
    *,
    tls: bool = False,
    probe_headers: Mapping[str, Mapping[str, str]] = NOTHING,
    secret_headers: Sequence[str] = (),
) -> Spec:
    """Return the configuration of a sidecar that sends the endpoint's requests, with ``host`` as their Host header.

    The user's ``headers`` override the defaults and the ``probe_headers``, which are keyed by path. The sidecar itself
    adds the ``secret_headers``.
    """
    requests = endpoint.possible_requests
    heads = [
        _head(request, {"Host": host, **probe_headers.get(request.name, {}), **headers}, secret_headers)
        for request in requests
    ]
    return Spec(
        port=endpoint.port,
        requests=heads,
        tls=tls,
        timeout=settings.request_timeout,
        forwards=forwards,
        secret_headers=secret_headers,
        bodies=[b64encode(request.body).decode() for request in requests],
        writes=[index for index, request in enumerate(requests) if request.is_write],
    )


def _head(request: HttpRequest, overrides: Mapping[str, str], omitted: Sequence[str]) -> str:
    headers = {"Host": "", "User-Agent": "simian-army", "Accept": "*/*"}
    if _is_json(request.body):
        headers["Content-Type"] = "application/json"
    headers |= {name.title(): value for name, value in overrides.items()}
    if request.body or request.is_write:
        # With any other framing, the server could read the body as further, uncounted requests.
        headers["Content-Length"] = str(len(with_uuid(request.body)))
        headers.pop("Transfer-Encoding", None)
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items() if name not in omitted)
    return f"{request.method} {request.target} HTTP/1.1\r\n{lines}\r\n"


def _is_json(body: bytes) -> bool:
    try:
        json.loads(body.decode())
    except ValueError, RecursionError:
        return False
    return True
