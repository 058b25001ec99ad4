"""Suggest the faults that this fleet can run, for a name that no fault has."""

from collections.abc import Mapping
from contextlib import suppress

from simian_army.actions.inject import find_obstacles
from simian_army.app.context import open_context
from simian_army.app.fleet import build_fleet
from simian_army.config.load import LoadedConfig
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import maybe_quoted, similar_faults


def check_fault_name(loaded: LoadedConfig, name: str) -> None:
    """Raise ``UsageError`` unless a fault with this name is installed."""
    faults = installed("fault")
    if name in faults:
        return

    platforms = loaded.settings.platforms.given
    similar = similar_faults(name, [each for each in faults if faults[each].options.platform in platforms])
    obstacles: Mapping[str, str] = {}
    if similar:
        with suppress(SimianError), open_context(loaded) as context, build_fleet(context, dry_run=True) as fleet:
            obstacles = find_obstacles(fleet)

    hint = f"`{simian('inject')}` lists the faults that this fleet can run"
    if runnable := [each for each in similar if not obstacles.get(each)]:
        hint = f"did you mean {' or '.join(runnable)}?"
    elif similar:
        hint = f"this fleet cannot run {' or '.join(similar)} yet; `{simian('inject')}` shows what is missing"
    raise UsageError(f"there is no fault named {maybe_quoted(name)}; {hint}")
