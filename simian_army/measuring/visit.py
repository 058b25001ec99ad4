"""Make one visit of a journey, as a new user with its own cookies.

A result has no text from a response, and no secret. It uses ``HttpClient``, because the sessions of ``requests`` can
limit neither a response's total time nor its size.
"""

import html
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import closing
from email.message import Message
from functools import partial
from http import HTTPStatus
from http.cookiejar import CookieJar, DefaultCookiePolicy
from types import SimpleNamespace
from typing import Any, cast
from urllib.parse import quote, urlencode, urljoin, urlsplit
from urllib.request import Request
from uuid import uuid4

import jmespath
import regex
from urllib3.util import parse_url

from simian_army.core.model.journeys import UUID, Capture, JourneyStep, Template
from simian_army.core.util.clock import Clock
from simian_army.core.util.http_client import MAX_REDIRECTS, REDIRECTS, HttpClient, HttpError, HttpResponse
from simian_army.core.util.text import DEFAULT_PORTS
from simian_army.core.util.values import Value, replace
from simian_army.measuring.request_stream import Response, error_of
from simian_army.platforms.probe_server import FORM

LIMIT = 8 << 20
"""The most bytes of a response. Pages are larger than a probe's data, but each open visit holds one in memory."""

SEARCH_SECONDS = 2.0
"""The CPU time for a capture's search. A pattern that backtracks could take hours on a large error page."""

_PATH_CHARACTERS = "/?:@!$&'()*+,;=%~[]"
_KEEP_METHOD = (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)


class StepResult(Value):
    """The result of one step. ``status`` is 0 without a response, and ``problem`` is empty if the step succeeded."""

    number: int
    step: JourneyStep
    milliseconds: float
    status: int = 0
    problem: str = ""
    failure: Response | None = None

    def __str__(self) -> str:
        return f"step {self.number} ({self.step}) {self.problem or f'returned {self.status}'}"


class Visit:
    """One user, who sends requests only to ``url``."""

    def __init__(self, url: str, clock: Clock) -> None:
        self._url = url
        self._clock = clock
        self._values: dict[str, Any] = {UUID: str(uuid4())}
        # TLS often ends at a gateway, so the Service behind it sets Secure cookies over plain HTTP.
        self._cookies = CookieJar(DefaultCookiePolicy(secure_protocols=("http", "https")))

    def run(self, steps: tuple[JourneyStep, ...]) -> Iterator[StepResult]:
        """Send the steps in order, and yield their results. The first failure ends the visit."""
        for number, step in enumerate(steps, 1):
            started = self._clock.monotonic()
            result = StepResult(number, step, 0.0)
            try:
                response = self._follow(step, started + step.within)
                result = replace(result, status=response.status)
                self._check(step, response)
            except HttpError as error:
                failure = Response(fine=False, error=error_of(error))
                result = replace(result, problem=_describe(error, failure, step), failure=failure)
            except _StepError as error:
                result = replace(result, status=error.status, problem=str(error), failure=error.failure)
            yield replace(result, milliseconds=round((self._clock.monotonic() - started) * 1000, 1))
            if result.problem:
                return

    def _follow(self, step: JourneyStep, deadline: float) -> HttpResponse:
        """Send a step's request, follow its redirects, and return the last response."""
        try:
            request = self._build(step)
        except ValueError:  # its text could quote a secret
            raise _StepError("was not sent, because it would have an invalid host or character") from None
        for _ in range(MAX_REDIRECTS + 1):
            response = self._send(request, deadline)
            status = response.status
            if status not in REDIRECTS or status in step.statuses or "Location" not in response.headers:
                return response
            request = _redirected(request, response)
        raise _StepError(f"redirected more than {MAX_REDIRECTS} times", status)

    def _build(self, step: JourneyStep) -> Request:
        """Return a step's request. Its URL has the host that the server sees, to which cookies and redirects refer."""
        headers = {name.title(): self._fill(value) for name, value in step.headers.items()}
        if name := next((name for name, text in headers.items() if not (text.isascii() and text.isprintable())), ""):
            raise _StepError(f"was not sent, because its header {name} would have invalid characters")

        server = urlsplit(self._url)
        origin = f"{server.scheme}://{headers.pop('Host', server.netloc)}"
        body = None
        if step.form is not None:
            body = urlencode({name: self._fill(value) for name, value in step.form.items()}).encode()
            headers.setdefault("Content-Type", FORM)
            headers.setdefault("Origin", origin)  # as a browser does; over HTTPS, Django rejects a form without it
        elif step.json is not None:
            body = json.dumps(self._fill_json(step.json)).encode()
            headers.setdefault("Content-Type", "application/json")

        path = quote(step.path.fill(self._texts(), partial(quote, safe="")), safe=_PATH_CHARACTERS)
        return Request(origin + path, body, headers, method=step.method)  # noqa: S310 - never opened

    def _send(self, request: Request, deadline: float) -> HttpResponse:
        self._cookies.add_cookie_header(request)
        # A new connection can reach any pod, as a test request does.
        headers = {name.title(): value for name, value in request.header_items()}
        headers = {"Accept": "*/*", **headers, "Host": request.host, "Connection": "close"}
        timeout = max(deadline - self._clock.monotonic(), 0.001)
        with closing(HttpClient(self._url)) as client:
            body = cast("bytes | None", request.data)
            path = request.selector or "/"
            response = client.request(request.get_method(), path, body, headers, timeout=timeout, limit=LIMIT)
        self._cookies.extract_cookies(cast("Any", SimpleNamespace(info=lambda: response.headers)), request)
        return response

    def _check(self, step: JourneyStep, response: HttpResponse) -> None:
        """Check a step's last response, and store its captures."""
        status = response.status
        is_expected = (
            status in step.statuses if step.statuses else HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES
        )
        if not is_expected:
            raise _StepError(f"returned {status}", status, Response.of_error_status(status, "", 0.0))

        text, is_html = _decode(response)
        if step.contains:
            expected = self._fill(step.contains)
            if expected not in text and not (is_html and expected in _unescape(text)):
                raise _StepError(f"returned {status} without the expected text", status)
        for name, capture in step.captures.items():
            try:
                value = _find(capture, text, is_html=is_html)
            except TimeoutError:
                raise _StepError(f"returned {status}, but the search for `{name}` took too long", status) from None
            if value is None:
                raise _StepError(f"returned {status} without a match for `{name}`", status)
            self._values[name] = value

    def _texts(self) -> dict[str, str]:
        return {name: value if isinstance(value, str) else json.dumps(value) for name, value in self._values.items()}

    def _fill(self, template: Template) -> str:
        return template.fill(self._texts())

    def _fill_json(self, value: Any) -> Any:
        """Fill in a JSON body. A string that is only a variable gets the captured value's type, such as a number."""
        if isinstance(value, Template):
            return self._values[value.only_variable] if value.only_variable else self._fill(value)
        if isinstance(value, Mapping):
            return {key: self._fill_json(item) for key, item in value.items()}
        return list(map(self._fill_json, value)) if isinstance(value, list) else value


def visit_once(name: str, url: str, steps: tuple[JourneyStep, ...], clock: Clock) -> Response:
    """Make one visit, and return its result as that of a single request. ``name`` starts the description."""
    results = list(Visit(url, clock).run(steps))
    last = results[-1]
    took = round(sum(result.milliseconds for result in results), 1)
    if last.failure is None:
        return Response(fine=True, detail=f"{name}: all steps succeeded", took=took)
    return replace(last.failure, detail=f"{name}: {last}", took=took if last.status else None)


class _StepError(Exception):
    def __init__(self, problem: str, status: int = 0, failure: Response | None = None) -> None:
        super().__init__(problem)
        self.status = status
        self.failure = failure or Response(fine=False)


def _redirected(request: Request, response: HttpResponse) -> Request:
    """Return the request that a browser would send after a redirect."""
    try:
        url = urljoin(request.full_url, response.headers["Location"])
        is_same_origin = _origin(url) == _origin(request.full_url)
    except ValueError:
        is_same_origin = False
    if not is_same_origin:
        raise _StepError(f"returned {response.status}, a redirect to another origin", response.status)

    parts = urlsplit(url)._replace(netloc=request.host, fragment="")
    url = quote(parts.geturl(), safe=_PATH_CHARACTERS, encoding="latin-1")  # as which headers are decoded
    method = request.get_method()
    is_repeated = response.status in _KEEP_METHOD or (method != "POST" and response.status != HTTPStatus.SEE_OTHER)
    if is_repeated:
        return Request(url, request.data, request.headers, method=method)  # noqa: S310 - never opened
    headers = {name: value for name, value in request.headers.items() if name.lower() != "content-type"}
    return Request(url, None, headers, method="HEAD" if method == "HEAD" else "GET")  # noqa: S310 - never opened


def _origin(url: str) -> tuple[str | None, str | None, int | None]:
    parts = parse_url(url)
    return parts.scheme, parts.host, parts.port or DEFAULT_PORTS.get(parts.scheme or "")


def _decode(response: HttpResponse) -> tuple[str, bool]:
    """Return a response's text, and whether it is HTML."""
    content_type = Message()
    content_type["Content-Type"] = response.headers.get("Content-Type", "text/html")
    try:
        text = response.body.decode(content_type.get_content_charset("utf-8"), errors="replace")
    except LookupError, ValueError:
        text = response.body.decode(errors="replace")
    return text, "html" in content_type.get_content_subtype()


def _unescape(text: str) -> str:
    """Decode HTML's character references. Without a semicolon, as in ``?a=1&copy=2``, they are plain text."""
    return re.sub(r"&#?\w{1,32};", lambda match: html.unescape(match[0]), text)


def _find(capture: Capture, text: str, *, is_html: bool) -> Any:
    """Return the captured value, or None if there is none."""
    if capture.json:
        try:
            value = jmespath.search(capture.json, json.loads(text))
        except ValueError, TypeError, RecursionError:
            return None
        return None if value == [] else value  # a filter without a match

    match = regex.search(capture.regex, text, timeout=SEARCH_SECONDS, concurrent=True)
    value = match and match[1 if match.re.groups else 0]
    return _unescape(value) if value and is_html else value


def _describe(error: HttpError, failure: Response, step: JourneyStep) -> str:
    by_code = {
        "timeout": f"got no complete response within {step.within:g} s",
        "refused": "could not connect",
        "untrusted": "failed, because the server's certificate is not trusted",
        "too large": f"got a response of more than {LIMIT >> 20} MiB",
    }
    if failure.error == "cut":
        return "lost its connection"
    return by_code.get(error.code, "got no valid response" if error.sent else "could not connect")
