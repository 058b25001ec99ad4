"""Shell tab completion for the names of monkeys, faults and plug-ins.

Completion never reads secrets or contacts servers. If the configuration is invalid, no names from it are suggested.
"""

from pathlib import Path
from typing import Annotated

import typer

from simian_army.core.plugins.discovery import KINDS, installed
from simian_army.core.util.errors import SimianError
from simian_army.terminal.options import DEFAULT_CONFIG


def monkey_names(context: typer.Context) -> list[str]:
    """Return the monkey names for tab completion, from the file given with ``-c`` or the default configuration."""
    from simian_army.config.load import load_monkeys

    before_command = context.find_root().params.get("config")  # its callback does not run during completion
    file = Path(before_command[0]) if before_command else context.params.get("config") or DEFAULT_CONFIG
    try:
        return [monkey.name for monkey in load_monkeys(file)]
    except SimianError:
        return []


def fault_names() -> list[str]:
    """Return the names of the installed faults."""
    return sorted(installed("fault"))


def injectable_faults() -> list[str]:
    """Return the names of the faults that `simian inject` accepts."""
    return [name for name, plugin in sorted(installed("fault").items()) if plugin.make and not plugin.options.run_tests]


def parameter_names(context: typer.Context) -> list[str]:
    """Return ``NAME=`` for each parameter of the fault on the command line."""
    # While an option lacks its value, the parser leaves the arguments unassigned.
    plugin = installed("fault").get(context.params.get("fault") or next(iter(context.args), ""))
    return [f"{name}=" for name in plugin.options.params] if plugin and plugin.make else []


def plugin_names() -> list[str]:
    """Return the names of all installed plug-ins."""
    return sorted({name for kind in KINDS for name in installed(kind)})


ExtraFaults = Annotated[
    list[str] | None,
    typer.Option(
        "--fault",
        metavar="NAME",
        help="Also grant the permissions for this fault, for game days and `simian inject`.",
        autocompletion=fault_names,
    ),
]
"""The ``--fault`` option of `simian rbac` and `simian iam`, which completes the names of faults."""
