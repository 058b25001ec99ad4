"""The plug-ins that ship with Simian Army, as opposed to others that happen to be installed."""

from simian_army.core.plugins.discovery import Plugin, installed


def built_in_faults() -> dict[str, Plugin]:
    """Return the built-in faults, sorted by name."""
    faults = sorted(installed("fault").items())
    return {name: plugin for name, plugin in faults if plugin.origin.startswith("simian-army ")}
