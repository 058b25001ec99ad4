"""Turn the options of ``simian test NAMESPACE/NAME`` into a request for a test pod."""

from __future__ import annotations

import re
from collections.abc import Sequence

from simian_army.actions.retests import Invocation
from simian_army.actions.tests.options import TestOptions, check_params, parse_outage
from simian_army.actions.tests.requests import read_requests
from simian_army.app.personal import PersonalOptions
from simian_army.core.errors import UsageError
from simian_army.core.masking import PAYLOADS
from simian_army.core.model import Json
from simian_army.core.routes import GET, HttpRequest, names_of, pack_payloads
from simian_army.core.text import quoted


def fault_params(options: TestOptions) -> Json:
    """Return the parameters of the ``test-pod`` fault, or raise ``UsageError``."""
    requests = read_requests(options)
    paths = _paths(options)
    given = {
        "attended": True,
        "only": options.tests,
        "experiments": options.events,
        "request": next(iter(paths), ""),
        "requests": paths[1:],
        "successors": parse_successors(options.successor, options.request),
        PAYLOADS: pack_payloads(requests),
        "max_writes": options.max_writes,
        "port": options.port,
        "headers": options.parse_headers(),
        "secret_headers": list(options.secret_header),
        "dependencies": list(options.dependency),
        "optional": list(options.optional),
        "required": list(options.required),
        "outage": parse_outage(options.outage),
    }
    params = {name: value for name, value in given.items() if value}
    if options.drain is not None:
        params["drain"] = options.drain
    check_params(**params)
    return params


def personal_options(options: TestOptions) -> PersonalOptions:
    """Return the options that replace a configuration."""
    return PersonalOptions(
        options.image, tuple(options.external_host), options.halt_namespace, tuple(options.allow_env)
    )


def invocation_of(options: TestOptions) -> Invocation:
    """Return the parts of the command that a retest repeats."""
    repeated = {
        "--max-writes": [str(options.max_writes or "")],
        "--port": [options.port],
        "--secret-header": options.secret_header,
        "--image": [options.image],
        "--external-host": options.external_host,
        "--allow-env": options.allow_env,
        "--halt-namespace": [options.halt_namespace],
    }
    return Invocation(
        options.workload,
        [(option, value) for option, values in repeated.items() for value in values if value],
        _paths(options),
        [*options.dependency, *options.optional, *options.required],
        requests=options.request,
        has_headers=bool(options.header),
        publishes=not options.no_publish,
    )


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


def _paths(options: TestOptions) -> list[str]:
    names = names_of(map(HttpRequest.parse, options.request))
    return list(dict.fromkeys((*names, *parse_successors(options.successor, options.request).values())))
