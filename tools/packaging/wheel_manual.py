"""A build hook that replaces the manual's links to files that the wheel does not include."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

MANUAL = "simian_army/manual"
_PICTURE = re.compile(r"^!\[.*\]\(.*\)\n\n?", re.MULTILINE)
_REPOSITORY_LINK = re.compile(r"\[([^]]+)\]\(\.\./\.\./([^#)]+)[^)]*\)")


class ManualHook(BuildHookInterface):  # type: ignore[misc]
    """Packages copies of the pages that omit the pictures, and name repository files instead of linking to them."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write the copies, unless this is an editable installation, which reads the repository's own pages."""
        self._copies = TemporaryDirectory()
        if version == "editable":
            return

        for page in sorted(Path(self.root, MANUAL).rglob("*.md")):
            text = _PICTURE.sub("", page.read_text(encoding="utf-8"))
            text = _REPOSITORY_LINK.sub(r"\1 (`\2` in the repository)", text)
            name = page.relative_to(self.root)
            copy = Path(self._copies.name, name)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text, encoding="utf-8")
            build_data["force_include"][str(copy)] = str(name)

    def finalize(self, *_build: object) -> None:
        """Delete the copies."""
        self._copies.cleanup()
