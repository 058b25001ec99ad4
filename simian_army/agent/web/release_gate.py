"""The HTTP equivalent of `simian ready`, which pipelines and Argo CD hooks call before a release."""

import threading
from collections.abc import Callable
from http import HTTPStatus

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from simian_army.agent.web.server import json_response, require_token
from simian_army.results.fleet.readiness import Readiness

AT_ONCE = 4
"""The maximum number of requests that read the ledger concurrently."""

STATUS = {"ready": HTTPStatus.OK, "not ready": HTTPStatus.CONFLICT, "unknown": HTTPStatus.SERVICE_UNAVAILABLE}


def ready_route(check: Callable[[str, bool], Readiness], token: str) -> Route:
    """Return the ``/v1/ready`` route.

    The route calls ``check(name, allow_new)``. If ``allow_new`` is true, a workload that does not appear in the ledger
    yet can be reported as ready.
    """
    reading = threading.BoundedSemaphore(AT_ONCE)

    def answer(request: Request) -> Response:  # Starlette calls it in a thread
        require_token(request, token)
        name = request.path_params["name"].strip()
        allow_new = request.query_params.get("allow_new", "false")
        if not name or allow_new not in ("true", "false"):
            raise HTTPException(HTTPStatus.BAD_REQUEST, "expected /v1/ready/NAMESPACE/NAME[?allow_new=true|false]")
        if not reading.acquire(blocking=False):
            raise HTTPException(
                HTTPStatus.TOO_MANY_REQUESTS, "too many concurrent requests: retry later", {"Retry-After": "10"}
            )
        try:
            readiness = check(name, allow_new == "true")
        finally:
            reading.release()
        return json_response(readiness.as_json(), STATUS[readiness.result])

    return Route("/v1/ready/{name:path}", answer)
