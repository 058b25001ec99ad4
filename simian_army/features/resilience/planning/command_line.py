"""Print a test's options as the command that runs it, without credentials."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from os.path import isfile

from msgspec import structs

from simian_army.core.model.resilience.routes import mask_request
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.options import TestOptions

LOGIN = "LOGIN_COMMAND"
"""The placeholder for a login command, whose arguments are likely to contain a password in some form."""

_NOT_OPTIONS = frozenset({"workload", "command", "routes", "schemes", "attended"})
_OPTION_NAMES = {"kube_context": "--context", "as_json": "--json"}

_SECRET_NAME = r"(?:password|passwd|pwd|secret|token|api[_-]?key|secret[_-]?key)"  # noqa: S105 - names, not values
_SECRET_OPTION = re.compile(rf"--?[\w.-]{{0,100}}{_SECRET_NAME}", re.IGNORECASE)
_SECRET_VALUE = re.compile(rf"({_SECRET_NAME}=)(?!\*\*\*(?:[\s&]|$))[^\s&;]+", re.IGNORECASE)
"""A write's masked query value is left alone: `--request` refuses that placeholder, but would send any other."""

_URL_PASSWORD = re.compile(r"(://[^\s:/@]*:|^\w+:(?!//))\S+(?=@)")


def format_command(options: TestOptions, *, with_outputs: bool = False, for_fleet: bool = False) -> str:
    """Return the command that runs these tests, with placeholders for headers, bodies and recognisable passwords.

    The arguments of the user's command may contain other credentials, so show it only to the user who typed it.

    Args:
        options: the options to print.
        with_outputs: also repeat ``--dry-run`` and the options for reports and exit codes.
        for_fleet: name the current fleet or cluster, and treat the values as untrusted, as ``simian`` does. A GET
            route is then printed as results name it, because no other route can close its weaknesses.
    """
    shown = replace(options, request=tuple(map(mask_request, options.request)))
    with suppress(ValueError):  # an unclosed quote is reported later
        shown = replace(shown, job=shlex.join(without_passwords(shlex.split(options.job))))
    if options.login and not _names_only_files(options.login):
        shown = replace(shown, login=LOGIN)
    if not with_outputs:
        shown = replace(shown, report=(), as_json=False, verbose=False, dry_run=False, fail_on=None)

    if for_fleet:
        return _fleet_command(shown)

    words = ["simian", "test"]
    if options.workload:
        words.append(options.workload)
    for argument in _arguments(shown):
        words += argument
    if options.command:
        words += ["--", *options.command]
    return shlex.join(without_passwords(words))


def without_passwords(words: Sequence[str]) -> Iterator[str]:
    """Yield a command's words, with a placeholder for each recognisable password."""
    previous = ""
    for word in words:
        is_secret_value = _SECRET_OPTION.fullmatch(previous) and not word.startswith("-")
        if is_secret_value:
            yield "PASSWORD"
        else:
            without_url_password = _URL_PASSWORD.sub(r"\1PASSWORD", word)
            yield _SECRET_VALUE.sub(r"\1PASSWORD", without_url_password)
        previous = word


def _fleet_command(options: TestOptions) -> str:
    """Return the `simian test` command for the current fleet or cluster.

    The user's ``--config``, context and namespace options are dropped, because ``simian()`` names the fleet or cluster
    itself. It also quotes each value, and substitutes it for a ``{}`` in the template.
    """
    without_place = replace(options, config=None, kube_context=None, namespace=None)
    template = "test {}"
    option_values = []
    for option, *values in _arguments(without_place):
        template += f" {option}"
        if values:  # a flag has none
            template += " {}"
            option_values.append(values)
    return simian(template, options.workload, *option_values)


def _names_only_files(command: str) -> bool:
    """Return whether every argument of a command is a file, as in ``python login.py``."""
    try:
        return all(map(isfile, shlex.split(command)[1:]))
    except ValueError:  # an unclosed quote is reported later
        return False


def _arguments(options: TestOptions) -> Iterator[list[str]]:
    """Yield each option that differs from its default, followed by its value unless it is a flag."""
    defaults = structs.asdict(TestOptions())
    for name, value in structs.asdict(options).items():
        if name in _NOT_OPTIONS or value == defaults[name]:
            continue
        option = _OPTION_NAMES.get(name, f"--{name.replace('_', '-')}")
        if value is True:
            yield [option]
        else:
            yield from ([option, text] for text in _as_texts(value))


def _as_texts(value: object) -> list[str]:
    if isinstance(value, Mapping):  # headers
        return [f"{name}: VALUE" for name in value]
    if isinstance(value, list | tuple):
        return list(map(str, value))
    if isinstance(value, float):
        return [str(value).removesuffix(".0")]  # rounding could make a retest easier
    return [str(value)]
