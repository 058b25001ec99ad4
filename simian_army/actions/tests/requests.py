"""Read the values of ``--request``, and the files that they name. No error quotes a body or a write's query values."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path

from simian_army.actions.tests.options import TestOptions, check_params
from simian_army.core.errors import UsageError
from simian_army.core.masking import MASK
from simian_army.core.routes import BODY, GET, MAX_BODY_BYTES, HttpRequest, pack_payloads
from simian_army.core.text import quoted
from simian_army.core.values import replace

_FORM = "use a path such as /products, or 'METHOD PATH [BODY]', such as 'POST /orders @order.json'"


def read_requests(options: TestOptions) -> tuple[HttpRequest, ...]:
    """Return the distinct requests to send.

    Raises:
        UsageError: a request or a header is invalid, or a body cannot be read.
    """
    headers = options.parse_headers()
    by_name: dict[str, HttpRequest] = {}
    for text in options.request:
        request = _with_body(_parse(text), headers)
        if by_name.setdefault(request.name, request) != request:
            raise UsageError(
                f"two different requests would both be reported as {request.name}; test them separately, or add a "
                "query parameter such as second=1 to one of them"
            )
    requests = tuple(by_name.values())
    check_params(attended=True, requests=list(by_name), payloads=pack_payloads(requests), headers=headers)
    return requests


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
    encoding = json.detect_encoding(body)
    try:
        text = body.decode(encoding)
        json.loads(text)
        return replace(request, body=text.encode())
    except json.JSONDecodeError as error:
        problem = f"has a syntax error at line {error.lineno}, column {error.colno}"
    except UnicodeError:
        problem = "is not encoded as UTF-8"
    except (ValueError, RecursionError):
        problem = "cannot be parsed"
    is_json_file = is_file and request.body.strip().lower().endswith(b".json")
    starts_like_json = body.decode(encoding, "replace").lstrip().startswith(("{", "["))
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
