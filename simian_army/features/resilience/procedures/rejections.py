"""Suggest what to change if a service rejects every test request in the same way."""

import shlex
from collections.abc import Sequence
from http import HTTPStatus

from simian_army.features.resilience.harness.messages import Request
from simian_army.features.resilience.observations.traffic import Route


def rejection_remedy(route: Route, requests: Sequence[Request]) -> str:
    """Return the next step for a constant 401, 403, 404, 405 or server error; empty for any other responses."""
    is_get = route.path.startswith("/")
    match sorted({request.status for request in requests}):
        case [HTTPStatus.UNAUTHORIZED | HTTPStatus.FORBIDDEN]:
            return (
                "the route needs valid credentials, and perhaps a CSRF token; pass them with --secret-header in a "
                "cluster, and otherwise with --login COMMAND or as in --header 'Authorization: Bearer TOKEN'"
            )
        case [HTTPStatus.NOT_FOUND]:
            return "the service has no such route; check --request and --port"
        case [HTTPStatus.METHOD_NOT_ALLOWED] if is_get:
            example = shlex.quote(f"POST {route.path}")
            return f"the route does not accept GET; name its method, as in --request {example}, which sends real writes"
        case [HTTPStatus.METHOD_NOT_ALLOWED]:
            return "the route does not accept this method; check --request"
        case [lowest, *_] if lowest >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return "check the service's log, and that its dependencies are running"
    return ""
