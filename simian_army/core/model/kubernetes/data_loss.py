"""Recognise the pods whose removal would erase data: those of a StatefulSet with an emptyDir and no volume claim."""

from __future__ import annotations

from simian_army.core.model.entities import Target

ERASED_VOLUMES = "erasedVolumes"
"""The key in ``Target.facts`` for the emptyDir volumes of a StatefulSet, or of its pod, that has no volume claim.

Targets have it if they come from ``Platform.read`` or from a node's blast radius, but not from a metadata listing.
"""


def would_erase_data(target: Target) -> bool:
    """Return True if removing this pod, or a pod of this StatefulSet, would erase its data."""
    return bool(target.facts.get(ERASED_VOLUMES))
