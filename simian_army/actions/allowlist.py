"""The commands and parameters that operators may use, in a terminal or the console. The rest is for administrators."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from simian_army.core.model.restricted_operators import for_administrators

_RUN = ("reason", "waive", "dry_run", "report", "fail_on", "verbose", "as_json")

ALLOWED: Mapping[str, tuple[str, ...]] = {
    "analyse": ("run", "target", "cause", "file", "template", "done", "route", "reason", "as_json"),
    "approve": ("run", "reason"),
    "audit": ("run", "monkey", "target", "namespace", "phase", "since", "last", "as_json"),
    "audit verify": ("hashes", "as_json"),
    "check": ("every", "as_json"),
    "conform": ("target", "namespace", "rule", "owner", "verbose", "fail_on", "form", "file", "as_json"),
    "coverage": ("owner", "namespace", "dependency", "journey", "fail_under", "measured", "file", "verbose", "as_json"),
    "day": ("order", "day_id", "step", "reason", "as_json"),
    "gameday": ("file", "from_step", "patience", "restart", *_RUN),
    "halt": ("reason", "as_json"),
    "inject": (
        "fault",
        "target",
        "retest",
        "workload",
        "namespace",
        "params",
        "hold",
        "no_measure",
        "restart_callers",
        *_RUN,
    ),
    "once": ("monkey", "target", "namespace", "fault", "hold", "wait", *_RUN),
    "plan": ("days", "ical", "verbose", "as_json"),
    "plugins": ("name", "as_json"),
    "ready": ("workloads", "namespace", "wait", "allow_new", "as_json"),
    "report": ("run", "since", "form", "file"),
    "resume": ("reason", "as_json"),
    "revert": ("run", "every", "reason", "as_json"),
    "status": ("verbose", "as_json"),
    "suggest": ("target", "journey", "namespace", "file"),
    "why": ("target", "namespace", "verbose", "as_json"),
}
"""The permitted parameters of each command, by their names in the command's function.

Every listed file is on the user's machine: it must be read with ``read_input``, or written with ``output.save``.
"""

VARIABLES = ("TERM", "NO_COLOR", "FORCE_COLOR", "COLUMNS")
"""The only environment variables that an operator may set. They control the output's width and colours."""


def require_allowed(command: str) -> None:
    """Raise ``Refused`` unless operators may run the command."""
    if command not in ALLOWED:
        raise for_administrators(f"run `{command}`")


def restrict(command: Any, name: str) -> None:
    """Make a command and its subcommands refuse all that is not listed.

    The check is part of the parsing that precedes the command, so no spelling can mean one thing to the check and
    another to the command.
    """
    for parameter in command.params:
        if parameter.name not in ALLOWED.get(name, ()):
            parameter.is_eager = True
            parameter.callback = partial(_refuse_if_typed, name, parameter.callback)
    if name not in ALLOWED:
        command.callback = lambda **_: require_allowed(name)
    for word, subcommand in getattr(command, "commands", {}).items():
        restrict(subcommand, f"{name} {word}")


def _refuse_if_typed(name: str, callback: Callable[..., Any] | None, context: Any, parameter: Any, value: Any) -> Any:
    if context.get_parameter_source(parameter.name).name == "COMMANDLINE":
        raise for_administrators(f"use `{name} {max(parameter.opts, key=len)}`")
    return callback(context, parameter, value) if callback else value
