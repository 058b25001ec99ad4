"""Hide the values of literal request headers, and the bodies and queries of writes, which may be credentials."""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import SimianError

MASK = "***"
PAYLOADS = "payloads"
"""The parameter that holds the result of ``routes.pack_payloads``."""

CREDENTIAL_EXPOSED = "usually carries a credential, which the test pod's spec and the ledger would store unencrypted"
"""Why a test in a cluster refuses a literal header. The header's name precedes it."""

_SHORTEST = 4

_CREDENTIALS = re.compile(
    r"auth(?!or\b)|cookie|credential|jwt|passw|secret|session|token|(api|access|functions|subscription)[-_]?key",
    re.IGNORECASE,
)


def carries_credential(header: str) -> bool:
    """Return True if a header usually carries a credential. ``Idempotency-Key`` and ``X-Author`` do not."""
    return bool(_CREDENTIALS.search(header))


def without_request_values(data: Json) -> Json:
    """Return an event's data, with a mask for each value in the parameters ``headers`` and ``payloads``."""
    params = data.get("params")
    if not isinstance(params, Mapping):
        return data
    secret = (name for name in ("headers", PAYLOADS) if isinstance(params.get(name), Mapping))
    return {**data, "params": {**params, **{name: dict.fromkeys(params[name], MASK) for name in secret}}}


@contextmanager
def masked_errors(headers: Mapping[str, str], payloads: Mapping[str, str] | None = None) -> Iterator[None]:
    """Mask these headers and payloads in an error from the block. An admission policy may quote the whole pod."""
    try:
        yield
    except SimianError as error:
        message = str(error)
        for payload in (payloads or {}).values():
            message = _without_payload(message, payload)
        maskable = [value for value in headers.values() if len(value) >= _SHORTEST]
        for value in sorted(maskable, key=len, reverse=True):  # a longer value may contain a shorter one
            for spelling in (json.dumps(value)[1:-1].replace("$", "\\u0024"), value):
                message = message.replace(json.dumps(spelling)[1:-1], MASK).replace(spelling, MASK)
        error.args = (message, *error.args[1:])
        raise


def _without_payload(message: str, payload: str) -> str:
    """Mask a query and a body by how they begin, because the message may have escaped or truncated them."""
    target, _, body = payload.partition(" ")
    if "?" in target:
        message = re.sub(r"\?\S+", f"?{MASK}", message)
    if body:
        message = re.sub(rf"{re.escape(body[:_SHORTEST])}[\w+/=]*", MASK, message)
    return message
