"""The source files of the product."""

import os
from pathlib import Path

HOME = Path(__file__).parents[1]


def source_files() -> list[Path]:
    """Return every module as a path from the folder of the project: those behind links too, which `rglob` passes by."""
    found = os.walk(HOME / "simian_army", followlinks=True)
    return sorted(
        Path(folder, name).relative_to(HOME) for folder, _, names in found for name in names if name.endswith(".py")
    )
