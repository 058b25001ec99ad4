"""Read from a target's opt-in labels which faults its owner expects, even if no monkey uses them."""

from simian_army.core.model.entities import Target
from simian_army.core.plugins.discovery import DEFAULT_FAULT

USUAL_FAULTS = {"chaos": DEFAULT_FAULT, "latency": "service-latency"}
"""The fault that each monkey's own label stands for."""


def labelled_faults(target: Target) -> list[tuple[str, str]]:
    """Return the ``(use, fault kind)`` that each opt-in label on a target or its parents names or stands for."""
    keys = [*target.labels, *(key for level in target.levels for key in level.labels or ())]
    names = (key.removeprefix("simian-army/").partition(".") for key in keys if key.startswith("simian-army/"))
    return [(use, kind or USUAL_FAULTS[use]) for use, _, kind in names if use in USUAL_FAULTS]
