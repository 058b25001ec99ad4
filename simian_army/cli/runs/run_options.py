"""The arguments of `simian once` and `simian inject`.

They are in a separate module so that the output code does not have to be imported at start-up.
"""

from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.core.model.waivers import Waiver
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.agent.fault_request import FaultRequest


class RunOptions(Value):
    """The arguments of `simian once` or `simian inject`. Only the latter has an ``injection``.

    ``target`` and ``fault`` are empty if the monkey chooses them. ``hold`` is None if the monkey's own applies.
    ``command`` repeats the run, and is printed with ``--waive`` if that would lift a denial.
    """

    monkey: str
    target: str
    fault: str
    reason: str
    approval_wait: timedelta
    reports: Sequence[Path]
    as_json: bool
    hold: timedelta | None = None
    verbose: bool = False
    waiver: Waiver | None = None
    injection: FaultRequest | None = None
    command: str = ""


def command_line(command: str, arguments: Sequence[str], options: Sequence[tuple[str, str | bool | None]]) -> str:
    """Return a ``simian`` command with those of the ``(option, value)`` pairs that are set. True stands for a flag."""
    template = command + " {}" * len(arguments)
    values = list(arguments)
    for option, value in options:
        if value is True:
            template += f" {option}"
        elif value:
            template += f" {option} {{}}"
            values.append(value)
    return simian(template, *values)
