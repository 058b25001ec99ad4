"""Access control for the console: requests must use a loopback host name, and changes must be same-origin.

These checks stop other websites in the same browser from using the console. ``secret.py`` keeps other users out.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from ipaddress import ip_address
from urllib.parse import parse_qsl

from starlette.datastructures import Headers, MutableHeaders
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from simian_army.agent.web.server import has_secret, read_body
from simian_army.core.util.text import one_line, split_url

LONGEST_REASON = 200  # characters

LARGEST_FORM = 48 << 10
"""The most bytes in a form. An analysis has 15 fields of 300 characters, and encoding one can take 9 bytes."""


def only_from_here(app: ASGIApp, policy: str) -> ASGIApp:
    """Wrap an ASGI app so that it rejects non-local and cross-site requests, and sends security headers.

    ``policy`` is the Content-Security-Policy.
    """
    protecting = {
        "Content-Security-Policy": f"{policy}; frame-ancestors 'none'",
        "X-Frame-Options": "DENY",
        "Cross-Origin-Opener-Policy": "same-origin",
        "Cross-Origin-Resource-Policy": "same-origin",
        "Referrer-Policy": "same-origin",  # with no-referrer, a form sends no origin
    }

    async def checked(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_protected(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(protecting)
            await send(message)

        refusal = _refusal(scope["method"], Headers(scope=scope))
        answering = PlainTextResponse(f"{refusal}\n", HTTPStatus.FORBIDDEN) if refusal else app
        with suppress(asyncio.CancelledError):  # on shutdown, uvicorn would log a traceback for each open page
            await answering(scope, receive, send_protected)

    return checked


def _refusal(method: str, headers: Headers) -> str:
    """Return the reason for rejecting a request, or an empty string if it is allowed."""
    host = headers.get("host", "")
    if not _is_loopback(host):  # DNS rebinding: another site may have pointed its own name at 127.0.0.1
        return "the console can be accessed only at localhost, 127.0.0.1 or [::1]"
    if method not in ("GET", "HEAD"):
        return "" if headers.get("origin") == f"http://{host}" else "cross-origin requests cannot make changes"
    is_foreign = headers.get("sec-fetch-site") in ("cross-site", "same-site")
    if is_foreign and headers.get("sec-fetch-dest") != "document":
        return "other sites can link to the console, but are not allowed to embed it"
    return ""


def _is_loopback(host: str) -> bool:
    """Return whether a Host header names a loopback address. Any port is accepted, to allow port forwarding."""
    parts = split_url(f"//{host}")
    if parts.netloc != host or "@" in host:
        return False
    try:
        return parts.hostname == "localhost" or ip_address(parts.hostname or "").is_loopback
    except ValueError:
        return False


async def read_form(request: Request, token: str) -> Mapping[str, str]:
    """Check the CSRF token of a POST request, and return its form fields merged with its query parameters.

    Raises:
        HTTPException: the token is missing or invalid.
    """
    fields = dict(parse_qsl((await read_body(request, LARGEST_FORM)).decode(errors="replace")))
    if not has_secret(fields.pop("token", ""), token):
        raise HTTPException(HTTPStatus.FORBIDDEN, "the console has restarted since this page loaded; reload the page")
    values = {**fields, **request.query_params}
    return {**values, "reason": one_line(values.get("reason", ""), LONGEST_REASON)}
