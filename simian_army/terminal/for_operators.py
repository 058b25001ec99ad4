"""Remove from an event's data the values that only administrators may read."""

from collections.abc import Mapping

from simian_army.core.model.entities import Json
from simian_army.core.model.params import admin_params
from simian_army.core.model.resilience.masking import MASK

_REPLACED_VALUES = ("undo", "before", "left")
"""The keys that store or quote what a fault replaced, such as a password in a ConfigMap."""


def for_operator(data: Json) -> Json:
    """Return an event's data without replaced values, and with a mask for each parameter that is for administrators.

    Such a parameter may be the value for a Secret, or a command line with a token.
    """
    from simian_army.core.plugins.discovery import installed  # only an operator's output needs the plug-ins

    shown = {key: value for key, value in data.items() if key not in _REPLACED_VALUES}
    if isinstance(step := data.get("step"), Mapping):
        shown["step"] = for_operator(step)
    if isinstance(params := data.get("params"), Mapping):
        plugin = installed("fault").get(data.get("kind") or data.get("fault") or "")
        hidden = admin_params(plugin.options.params) if plugin and plugin.make else params
        shown["params"] = {name: MASK if name in hidden else value for name, value in params.items()}
    return shown
