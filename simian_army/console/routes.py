"""The console's HTTP routes, for pages, live updates, button presses and static files.

Handlers do their reads and writes in background threads. Shutdown does not wait for those threads, so a slow request
never keeps the agent from stopping.
"""

import asyncio
import json
import secrets
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from itertools import islice
from pathlib import Path
from typing import cast
from urllib.parse import urlencode

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response, StreamingResponse
from starlette.routing import Route
from starlette.types import ASGIApp

from simian_army.actions.report import events_of
from simian_army.app.actors import console_actor
from simian_army.console.access import only_from_here, read_form
from simian_army.console.model import Action, Answer, Console, View, Visit
from simian_army.console.pages import STATIC, Pages, policy
from simian_army.console.secret import SECRET, add_secret, is_valid_secret
from simian_army.console.tickets import read_ticket
from simian_army.core.util.errors import Refused, SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import MAX_NAME
from simian_army.core.util.threads import in_background
from simian_army.features.gameday.report import read_report
from simian_army.features.resilience.actions.workload import patch_yaml
from simian_army.features.resilience.report import page as resilience_page
from simian_army.platforms.kubernetes.rights.operator_policy import find_policy_problem
from simian_army.report import web_page
from simian_army.report.templating import render

EVERY = 1.0
"""Seconds between updates of a live view. console.js reports a lost connection if the updates stop."""

MAX_LINKS = 5
"""The maximum number of workload links on a report page."""

MEDIA_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}


class _Locked(HTTPException):
    """The request has no valid secret."""


def console_app(console: Console, views: Sequence[View]) -> ASGIApp:
    """Return the ASGI application that serves these views."""
    pages = Pages(console, views, secrets.token_urlsafe())
    routes = [route for view in views for route in _routes_of(pages, view)]
    routes += [Route(f"/static/{file.name}", partial(_send_file, file)) for file in STATIC.iterdir()]
    routes.append(Route("/static/copy.js", _send_copy_script))
    routes.append(Route("/report", partial(_show_report, pages)))
    refuse = partial(_refuse, pages)
    app = Starlette(routes=routes, exception_handlers={HTTPException: refuse, SimianError: refuse})
    return only_from_here(app, policy())


def _routes_of(pages: Pages, view: View) -> Iterator[Route]:
    yield Route(view.path, partial(_show, pages, view))
    if view.is_live:
        yield Route(f"/live{view.path}", partial(_stream, pages, view))
    for action in view.actions:
        yield Route(action.path, partial(_act, pages, action), methods=["POST"])


async def _show(pages: Pages, view: View, request: Request) -> Response:
    secret = _require_secret(pages.console, request)
    return HTMLResponse(add_secret(await _in_thread(partial(pages.page, view, _query(request))), secret))


async def _stream(pages: Pages, view: View, request: Request) -> Response:
    return StreamingResponse(_changes(pages, view, request), media_type="text/event-stream")


async def _changes(pages: Pages, view: View, request: Request) -> AsyncIterator[str]:
    """Poll a view and yield server-sent events: the new HTML if the view changed, or an empty keep-alive if not.

    The console may have restarted since the page was loaded. So the first event includes the current CSRF token, which
    the page's buttons need. If the secret has expired, or this address now serves a different fleet, the last event
    makes the page reload.
    """
    shown = ""
    first = {"token": pages.token}
    while secret := _valid_secret(pages.console, request):
        content = await _in_thread(partial(pages.content, view, _query(request)))
        # Compare before adding the secret, which takes longer than rendering if the map has thousands of links.
        change = {} if content == shown else {**first, "html": add_secret(content, secret)}
        yield f"retry: 1000\ndata: {json.dumps(change)}\n\n"
        shown = content
        first = {}
        await asyncio.sleep(EVERY)
    yield f"data: {json.dumps({'isLocked': True})}\n\n"


async def _act(pages: Pages, action: Action, request: Request) -> Response:
    console = pages.console
    secret = _require_secret(console, request) if action.needs_secret else _valid_secret(console, request)
    values = await read_form(request, pages.token)
    answer = await _in_thread(partial(_do, console, action, values, has_secret=bool(secret)))
    return HTMLResponse(add_secret(pages.answer(answer, is_locked=not secret), secret))


def _do(console: Console, action: Action, form: Mapping[str, str], *, has_secret: bool) -> Answer:
    values = {name: value for name, value in form.items() if name != SECRET}
    ticket = values.pop("ticket", "")  # so that no page repeats it in a button's address
    name = read_ticket(console.context.key, ticket, console.context.clock.now())
    # A ticket can outlive the policy, and without the policy any operator could have signed it.
    is_verified = bool(name) and not find_policy_problem(is_stopping=not action.starts)
    actor = console_actor(name or values.get("name", ""), is_verified=is_verified)
    visit = Visit(console, actor, values, is_verified, action.command, has_secret)
    if action.starts:
        visit.require_start()
    return action.do(visit)


async def _show_report(pages: Pages, request: Request) -> Response:
    secret = _require_secret(pages.console, request)
    run = request.query_params.get("run", "").strip()[:MAX_NAME]
    if not run or not run.isprintable():
        raise UsageError("specify a run or a game day: /report?run=ID")
    return HTMLResponse(add_secret(await _in_thread(partial(_report_page, pages, run)), secret))


def _report_page(pages: Pages, run: str) -> str:
    """Return a run's HTML report inside the console's layout, with links to the tested workloads."""
    console = pages.console
    console.readings.recoveries.begin()()
    report = read_report(console.context, events_of(console.context, run))
    workloads = dict.fromkeys(subject.name for subject in report.tested if subject.name.count("/") > 1)
    links = {name: f"/workload?{urlencode({'id': name})}" for name in islice(workloads, MAX_LINKS)}
    if report.resilience is None:
        return pages.report(report.title, web_page.write_report(report, links))
    return pages.report(report.title, resilience_page.write_report(report, patch_yaml, links))


async def _send_file(file: Path, _request: Request) -> Response:
    return Response(file.read_bytes(), media_type=MEDIA_TYPES.get(file.suffix))  # noqa: ASYNC240 - a few kB


async def _send_copy_script(_request: Request) -> Response:
    return Response(render("copy.js"), media_type=MEDIA_TYPES[".js"])


async def _refuse(pages: Pages, request: Request, error: Exception) -> Response:
    if isinstance(error, SimianError):
        known = {UsageError: HTTPStatus.BAD_REQUEST, Refused: HTTPStatus.FORBIDDEN}
        status = int(known.get(type(error), HTTPStatus.SERVICE_UNAVAILABLE))
        text = str(error)
    else:
        refusal = cast("HTTPException", error)
        status = refusal.status_code
        text = refusal.detail
    word = "Failed:" if status == HTTPStatus.SERVICE_UNAVAILABLE else "Not done:"
    answer = Answer("Locked:", text, "skipped") if isinstance(error, _Locked) else Answer(word, text, "failed")
    secret = _valid_secret(pages.console, request)
    return HTMLResponse(add_secret(pages.answer(answer, is_locked=not secret), secret), status)


def _valid_secret(console: Console, request: Request) -> str:
    """Return the request's secret, or an empty string if it is not valid."""
    secret = request.query_params.get(SECRET, "")
    return secret if is_valid_secret(console.context.loaded, secret, console.context.clock.now()) else ""


def _require_secret(console: Console, request: Request) -> str:
    if secret := _valid_secret(console, request):
        return secret
    problem = f"this link has expired, or lacks its secret. To get a new link, run `{simian('console')}`"
    raise _Locked(HTTPStatus.FORBIDDEN, problem)


def _query(request: Request) -> Mapping[str, str]:
    return {name: value for name, value in request.query_params.items() if name != SECRET}


async def _in_thread[T](work: Callable[[], T]) -> T:
    return await asyncio.wrap_future(in_background(work))
