"""Serve an agent's metrics and health checks.

Nearly every agent serves these routes, so they use a bare ASGI application to save the memory that Starlette's router
and thread pool would need.
"""

import asyncio
import logging
import socket
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from http import HTTPStatus

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.types import Receive, Scope, Send

from simian_army.agent.web.server import Limits, require_token, serving_on
from simian_army.core.util.threads import in_background
from simian_army.monitoring.health import Reply

LIMITS = Limits(connections=32, seconds=6.0)
"""The server's limits, which suffice for scrapes and probes, and keep slow clients from holding its threads."""

type Routes = Mapping[str, Callable[[], Reply]]
"""Maps each URL path to the function that builds its response."""


def serving_monitoring(listening: socket.socket, routes: Routes, token: str = "") -> AbstractContextManager[str]:
    """Serve GET and HEAD requests for the routes, and yield the server's URL.

    If ``token`` is set, every request must authenticate with it.
    """

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        try:
            response = await _respond(Request(scope), routes, token)
        except HTTPException as error:
            response = PlainTextResponse(f"{HTTPStatus(error.status_code).phrase}\n", error.status_code, error.headers)
        await response(scope, receive, send)

    return serving_on(listening, app, LIMITS)


async def _respond(request: Request, routes: Routes, token: str) -> Response:
    require_token(request, token)
    path = request.scope["path"]
    if path not in routes:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    if request.method not in ("GET", "HEAD"):
        raise HTTPException(HTTPStatus.METHOD_NOT_ALLOWED, headers={"Allow": "GET, HEAD"})
    try:  # in a thread, so that a slow scrape cannot delay a liveness probe
        reply = await asyncio.wrap_future(in_background(routes[path]))
    except Exception as error:  # the log gets the details, and the client must not see them
        logging.getLogger(__name__).exception("request for %s failed", path)
        raise HTTPException(HTTPStatus.INTERNAL_SERVER_ERROR) from error
    return Response(reply.body, reply.status, {"Content-Type": reply.content_type})
