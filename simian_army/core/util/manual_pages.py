"""Locate pages of the manual, which is installed with the package."""

from pathlib import Path


def manual_page(name: str) -> str:
    """Return the absolute path of a documentation page, such as ``guides/cluster.md``, to show in a message."""
    return str((Path(__file__).parents[2] / "manual").resolve() / name)
