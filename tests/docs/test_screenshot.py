"""The README's images are small SVG files that any site can display."""

from pathlib import Path
from xml.etree import ElementTree

import pytest


@pytest.mark.parametrize(
    ("name", "most"),
    [("failure.svg", 250_000), ("game-day.svg", 250_000), ("period.svg", 250_000), ("report.svg", 300_000)],
)
def test_it_has_only_shapes_and_loads_nothing(name: str, most: int) -> None:
    file = Path(__file__).parents[2] / "docs" / name
    shapes = list(ElementTree.parse(file).iter())
    assert {shape.tag.partition("}")[2] for shape in shapes} <= {
        "svg",
        "defs",
        "g",
        "symbol",
        "path",
        "use",
        "clipPath",
        "rect",
    }
    links = [value for shape in shapes for name, value in shape.items() if name.endswith("href")]
    assert {link[0] for link in links} == {"#"}
    assert file.stat().st_size < most
