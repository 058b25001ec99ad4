"""A build hook that turns the README into the package's description, where relative links would be broken."""

import re
from pathlib import Path
from typing import Any

_RELATIVE_PICTURE = re.compile(r"!\[([^]]*)\]\((?!https?:)([^)]+)\)")
_RELATIVE_LINK = re.compile(r"\[([^]]+)\]\((?!https?:|#)([^)]+)\)")


def describe(readme: str, repository: str, version: str) -> str:
    """Point the README's links and pictures at the version's tag. Without a repository URL, keep only their text."""
    if not repository:
        return _RELATIVE_LINK.sub(r"\1", _RELATIVE_PICTURE.sub(r"> \1", readme))
    with_pictures = _RELATIVE_PICTURE.sub(rf"![\1]({repository}/raw/v{version}/\2)", readme)
    return _RELATIVE_LINK.sub(rf"[\1]({repository}/blob/v{version}/\2)", with_pictures)


def get_metadata_hook() -> type:
    """Return the hook. Hatchling calls this function, and is installed only during a build."""
    from hatchling.metadata.plugin.interface import MetadataHookInterface

    class DescriptionHook(MetadataHookInterface):  # type: ignore[misc]
        def update(self, metadata: dict[str, Any]) -> None:
            readme = Path(self.root, "README.md").read_text(encoding="utf-8")
            repository = metadata.get("urls", {}).get("Repository", "")
            text = describe(readme, repository, metadata["version"])
            metadata["readme"] = {"content-type": "text/markdown", "text": text}

    return DescriptionHook
