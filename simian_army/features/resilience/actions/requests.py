"""Read the values of ``--request`` and ``--successor``, and the files that they name.

No error quotes a body or a write's query values.
"""

import json
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from simian_army.core.model.resilience.masking import MASK
from simian_army.core.model.resilience.routes import BODY, GET, MAX_BODY_BYTES, HttpRequest, names_of, pack_payloads
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import decode, quoted
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.options import check_options
from simian_army.features.resilience.planning.options import Routes, TestOptions

_FORM = "use a path such as /products, or 'METHOD PATH [BODY]', such as 'POST /orders @order.json'"


def read_routes(options: TestOptions) -> Routes:
    """Return the distinct routes to request. A successor is one of them.

    Raises:
        UsageError: a request, a successor or a header is invalid, or a body cannot be read.
    """
    by_name: dict[str, HttpRequest] = {}
    for text in filter(None, options.request):
        request = _with_body(_parse(text), options.header)
        if by_name.setdefault(request.name, request) != request:
            raise UsageError(
                f"two different requests would both be reported as {request.name}; test them separately, or add a "
                "query parameter such as second=1 to one of them"
            )
    successors = parse_successors(options.successor, options.request)
    names = tuple(dict.fromkeys((*by_name, *successors.values())))
    routes = Routes(names, pack_payloads(by_name.values()), successors)
    check_options(TestOptions(routes=routes, header=options.header, attended=True))
    return routes


def parse_successors(values: Sequence[str], requested: Sequence[str]) -> dict[str, str]:
    """Return the new path for each old one. If a path itself contains ``=/``, the new one must be ``requested``.

    Raises:
        UsageError: a value is malformed or ambiguous, or a path has two successors.
    """
    names = names_of(map(HttpRequest.parse, requested))
    successors: dict[str, str] = {}
    for value in values:
        pairs = [(value[: match.start()], value[match.end() :]) for match in re.finditer("=(?=(?:[A-Z-]+ )?/)", value)]
        option = "a --successor" if " " in value else f"--successor {quoted(value)}"  # a write may have a body
        if not pairs:
            raise UsageError(f"{option} is not valid; use OLD=NEW, such as /cart=/basket")
        if len(pairs) > 1:
            pairs = [(old, new) for old, new in pairs if HttpRequest.parse(new).name in names]
        if len(pairs) != 1:
            raise UsageError(f"{option} is ambiguous; also name the new path with --request")
        old, new = map(_route_name, pairs[0])
        if not new.startswith("/") and new not in names:
            raise UsageError(f"--successor takes only the route {quoted(new)}; give its whole request with --request")
        if successors.setdefault(old, new) != new:
            raise UsageError(f"--successor names two successors for {quoted(old)}; choose one")
    return successors


def _route_name(text: str) -> str:
    request = HttpRequest.parse(text)
    if request.is_garbled or request.body or (request.method != GET and request.name != text):
        raise UsageError("--successor takes routes as results name them, such as /cart or 'POST /orders?key=***'")
    return request.name


def _parse(text: str) -> HttpRequest:
    request = HttpRequest.parse(text)
    is_bare_path = request.target == text  # a later check quotes an invalid one
    if request.is_garbled or not (request.is_valid or is_bare_path):
        raise UsageError(f"a --request is not valid; {_FORM}")
    if request.body and request.method in (GET, "HEAD"):
        raise UsageError(f"{request.method} {request.path} cannot have a body; remove it, or use a method such as POST")
    if request.body == BODY.encode():
        raise UsageError(f"{BODY} is a placeholder; replace it with the body of {request.name}, if it has one")
    if request.method != GET and MASK in request.query:
        raise UsageError(f"{MASK} is a placeholder; fill in the query of {request.name}")
    return request


def _with_body(request: HttpRequest, headers: Mapping[str, str]) -> HttpRequest:
    """Return the request with its file's content. JSON is sent as plain UTF-8, and anything else unchanged."""
    is_file = request.body.startswith(b"@")
    body = _read_file(request) if is_file else request.body
    content_type = {name.lower(): value.lower() for name, value in headers.items()}.get("content-type")
    if content_type is not None and "json" not in content_type:
        return replace(request, body=body)
    try:
        text = decode(body)
        json.loads(text)
        return replace(request, body=text.encode())
    except json.JSONDecodeError as error:
        problem = f"has a syntax error at line {error.lineno}, column {error.colno}"
    except UnicodeError:
        problem = "is not encoded as UTF-8"
    except ValueError, RecursionError:
        problem = "cannot be parsed"
    is_json_file = is_file and request.body.strip().lower().endswith(b".json")
    starts_like_json = decode(body, errors="replace").lstrip().startswith(("{", "["))
    if content_type is None and (is_json_file or starts_like_json):
        raise UsageError(
            f"the JSON body of {request.name} {problem}; correct it, or send it unchanged with "
            "--header 'Content-Type: TYPE'"
        )
    return replace(request, body=body)


def _read_file(request: HttpRequest) -> bytes:
    name = os.fsdecode(request.body[1:].strip())
    subject = f"the body file {quoted(name)} of {request.name}"
    # The shell does not expand ~ inside quotes. Unlike Path's method, this function accepts an unknown user.
    path = Path(os.path.expanduser(name))  # noqa: PTH111
    try:
        if path.exists() and not path.is_file():  # reading a pipe could block
            raise UsageError(f"{subject} is not a regular file; save the body in one")
        with path.open("rb") as file:
            body = file.read(MAX_BODY_BYTES + 1)
    except OSError as error:
        raise UsageError(f"{subject} cannot be read: {error.strerror}; check its path") from error
    if len(body) > MAX_BODY_BYTES:
        raise UsageError(f"{subject} exceeds the limit of {MAX_BODY_BYTES // 1024} KiB; use a smaller body")
    return body
