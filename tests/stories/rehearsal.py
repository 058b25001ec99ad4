"""A dry-run copy of the shop's configuration."""

from pathlib import Path

from tests.stories.shop import Shop


def rehearsal(shop: Shop, old: str, new: str) -> Path:
    """Write a copy of the configuration that differs in one place."""
    file = shop.folder / "rehearse.yaml"
    text = shop.config.read_text()
    assert old in text
    file.write_text(text.replace(old, new, 1))
    return file
