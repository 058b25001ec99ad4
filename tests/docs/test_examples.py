"""The configuration examples in the manual load without changes."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from simian_army.config.load import load
from simian_army.config.plugin_checks import check_use
from simian_army.config.reading import allow_any_plugin
from simian_army.config.yaml_text import parse
from tests.capabilities import needs_cel
from tools.docs.tables import DOCS

OTHER_FILES = ("ci.md", "game-days.md")
"""Pages whose examples are pipelines or game days. Other tests run those."""

PAGES = sorted(page for page in DOCS.rglob("*.md") if page.name not in OTHER_FILES)
BASE: dict[str, Any] = {
    "fleet": "shop",
    "key": "0123456789abcdef0123456789abcdef",
    "calendars": {"audit": [{"weekdays": ["sat"]}]},
    "platforms": {
        "kubernetes": {"context": "shop-eu"},
        "aws": {"regions": ["eu-west-1"]},
        "toxiproxy": {"endpoints": ["http://127.0.0.1:8474"]},
    },
    "monkeys": [
        {"name": name, "use": "chaos", "on": "kubernetes", "schedule": {"every": "2h"}} for name in ("pods", "late")
    ],
}
"""What an example that shows one section leaves out."""


def examples() -> Iterator[Any]:
    for page in PAGES:
        for number, text in enumerate(re.findall(r"```yaml\n(.*?)```", page.read_text(), re.DOTALL), 1):
            if not text.lstrip().startswith(("apiVersion:", "#", "name:")):  # a manifest, another file, or a game day
                marks = [needs_cel] if "validations:" in text else []
                yield pytest.param(text, id=f"{page.stem} {number}", marks=marks)


@pytest.mark.parametrize("example", list(examples()))
def test_an_example_loads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, example: str) -> None:
    for name in ("SIMIAN_DB_PASSWORD", "SLACK_URL", "SHOP_SLACK_URL", "HOOK_TOKEN"):
        monkeypatch.setenv(name, "json://127.0.0.1")
    for name in ("SERVE_TOKEN", "TICKETS_TOKEN", "WEB_SECRET", "SIMIAN_KEY", "TEST_CARD"):
        monkeypatch.setenv(name, "0123456789abcdef")
    for name in ("simian.key", "simian.token", "db-password"):
        (tmp_path / name).write_text("0123456789abcdef0123456789abcdef")
    shown, _ = parse(tmp_path, example)
    given = shown.get("config", shown)  # in the values of the chart
    if "config" in shown and shown.get("operators", {}).get("restricted"):  # the chart copies this value
        given |= {"operators": {"restricted": True}}
    platforms = BASE["platforms"] | given.get("platforms", {})
    file = tmp_path / "simian.yaml"
    file.write_text(yaml.safe_dump(BASE | given | {"platforms": platforms}))
    load(file, allow_any_plugin if "pay-day" in example else check_use)
