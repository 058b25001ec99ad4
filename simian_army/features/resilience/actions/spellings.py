"""Accept the other ways in which people write the options of ``simian test``, or show them the corrected command."""

import re
import shlex
from itertools import takewhile
from shutil import which
from typing import NoReturn
from urllib.parse import urlsplit

from simian_army.core.model.resilience.addresses import SCHEME, parse_dependency
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import as_called
from simian_army.core.util.text import quoted
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.command_line import format_command, without_passwords
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK, Address

_REQUEST = re.compile(r"(?P<method>[A-Za-z]+ +)?(?P<target>\S*)(?P<body>.*)", re.DOTALL)
_RELATIVE_PATH = re.compile(r"(?![A-Z]+/)\w[^=?]*(\?|$)")  # neither "POST/orders" nor a form's body
_WEB_URL = re.compile(r"https?://|(?=(localhost|127\.0\.0\.1):[0-9])", re.IGNORECASE)
_ASSIGNMENT = re.compile(r"^[A-Za-z_]\w*=")
_SHELL_SYNTAX = re.compile(r"[&|;<>$`*]")


def normalise(options: TestOptions) -> TestOptions:
    """Return the options with a path in each request, and a host with an optional port in each dependency.

    Raises:
        UsageError: an option is written in a form that is not accepted. The message has the corrected command.
    """
    if _WEB_URL.match(options.workload):
        local = replace(options, workload="", request=(options.workload, *options.request), command=["COMMAND"])
        _suggest(
            "the tests start their own copy of the service, so they need the command that starts it", normalise(local)
        )
    options = _with_paths(_with_addresses(options))
    _check_paths(options)
    _check_command(options)
    return options


def _with_addresses(options: TestOptions) -> TestOptions:
    schemes = {}

    def address_of(text: str) -> str:
        scheme, address = parse_dependency(text, is_in_cluster=bool(options.workload))
        if scheme is not None:
            schemes[address] = scheme
        return address

    dependency, optional, required = (tuple(map(address_of, texts)) for texts in options.dependencies.values())
    return replace(options, dependency=dependency, optional=optional, required=required, schemes=schemes)


def _with_paths(options: TestOptions) -> TestOptions:
    ports = dict.fromkeys(filter(None, [options.port]))

    def path_of(text: str) -> str:
        method, target, body = _split(text)
        if not _WEB_URL.match(target):
            return text
        port, path = _parse_loopback_url(target)
        if port and not options.workload:  # a port that is forwarded to a cluster need not be the pod's
            ports[str(port)] = None
        return f"{method}{path}{body}"

    request = tuple(map(path_of, options.request))
    liveness, readiness = map(path_of, (options.liveness, options.readiness))
    if len(ports) > 1:
        raise UsageError(f"the options name the ports {' and '.join(ports)}, but a run tests only one; choose one")
    return replace(options, request=request, liveness=liveness, readiness=readiness, port=next(iter(ports), ""))


def _parse_loopback_url(text: str) -> tuple[int | None, str]:
    advice = "give only its path, as in --request /products"
    try:
        url = urlsplit(text if SCHEME.match(text) else f"//{text}")
        port = url.port
    except ValueError:
        raise UsageError(f"a request's URL is not valid; {advice}") from None
    if url.username is not None:
        raise UsageError("a request's URL contains credentials; pass them with --header or --secret-header")
    if Address(url.hostname or "", 0).canonical.host not in (LOOPBACK, "0.0.0.0"):  # noqa: S104 - servers print it
        raise UsageError(f"requests go only to the test's own replica, not to {quoted(url.hostname or '')}; {advice}")
    return port, (url.path or "/") + (f"?{url.query}" if url.query else "")


def _check_paths(options: TestOptions) -> None:
    def with_slash(text: str) -> str:
        method, target, body = _split(text)
        lacks_only_slash = _RELATIVE_PATH.match(target) and (method or not body)
        return f"{method}/{target}{body}" if lacks_only_slash else text

    corrected = replace(
        options,
        request=tuple(map(with_slash, options.request)),
        liveness=with_slash(options.liveness),
        readiness=with_slash(options.readiness),
    )
    if corrected != options:
        _suggest("a URL path must begin with a slash", corrected)


def _check_command(options: TestOptions) -> None:
    if not options.command or which(options.command[0]):
        return
    words = _unquote(options.command[0]) if len(options.command) == 1 else list(options.command)
    assignments = list(takewhile(_ASSIGNMENT.match, words[:-1]))
    corrected = replace(options, command=words[len(assignments) :])
    if assignments:
        pairs = (each.split("=", 1) for each in without_passwords(assignments))
        prefix = "".join(f"{name}={shlex.quote(value)} " for name, value in pairs)
        _suggest("the command does not run in a shell, so set its variables first", corrected, prefix)
    if len(words) > len(options.command):
        _suggest("the command does not run in a shell, so it cannot be one quoted string", corrected)


def _unquote(line: str) -> list[str]:
    try:
        return ["sh", "-c", line] if _SHELL_SYNTAX.search(line) else shlex.split(line)
    except ValueError:  # unbalanced quotes
        return [line]


def _split(request: str) -> tuple[str, ...]:
    """Return the method, the path or URL, and the body, with the spaces between them."""
    return next(_REQUEST.finditer(request)).groups("")


def _suggest(problem: str, corrected: TestOptions, prefix: str = "") -> NoReturn:
    command = as_called(format_command(corrected, with_outputs=True))
    raise UsageError(f"{problem}; run `{prefix}{command}`")
