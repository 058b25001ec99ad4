"""The parsed command line of the `kubectl simian` plug-in."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from simian_army.core.util.printed_commands import FLEET_NAMESPACE
from simian_army.core.util.values import Value


class Invocation(Value):
    """One call of the plug-in.

    ``words`` is the ``simian`` command line, without the plug-in's own options, kubectl's global ``flags`` and the
    ``namespaces`` from ``-n``.
    """

    words: tuple[str, ...]
    context: str = ""
    flags: tuple[str, ...] = ()
    fleet_namespace: str = FLEET_NAMESPACE
    namespaces: tuple[str, ...] = ()


class FleetCommand(Value):
    """A command that can run in the agent's pod.

    - ``values``: the arguments and options that the user typed, unconverted, by the name of the command's parameter.
    - ``inputs`` and ``outputs``: the files on the user's machine that the command reads and writes.
    """

    name: str
    arguments: tuple[str, ...]
    values: Mapping[str, Any]
    inputs: tuple[Path, ...] = ()
    outputs: tuple[Path, ...] = ()

    @property
    def words(self) -> tuple[str, ...]:
        """The command line, without the program's name."""
        return (self.name, *self.arguments)
