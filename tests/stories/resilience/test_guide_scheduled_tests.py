"""The guide's section "Test on a schedule", followed on an embedded cluster."""

import pytest
import yaml

from tests.docs import guides
from tests.stories.resilience_results import DROPS, DROPS_REQUESTS, replace_measurement
from tools.command import run_simian

pytestmark = pytest.mark.slow

PAGE = "guides/test-a-service.md"


def test_guide_leads_from_an_empty_folder_to_coverage(shop, monkeypatch):
    commands = guides.commands(PAGE)
    (label,) = (command for command in commands if "label" in command)
    (annotate,) = (command for command in commands if "annotate" in command)
    init, check, preview, run, coverage = commands[-5:]
    guides.name_contexts(shop.folder, {"my-context": shop})
    shop.config.unlink()
    guides.simian(init, shop.folder)
    config = yaml.safe_load(shop.config.read_text()) | yaml.safe_load(guides.blocks(PAGE, "yaml")[-1])
    del config["safety"]["blackouts"]  # pass at any hour
    shop.config.write_text(yaml.safe_dump(config))
    guides.label(shop, label)
    shop.annotate("Deployment", "web", *annotate[-1].split("="))
    guides.simian(check, shop.folder)
    assert "Would test shop/web" in guides.simian(preview, shop.folder).stdout

    replace_measurement(monkeypatch, lambda _progress: DROPS_REQUESTS)
    assert run == ["simian", "run"]  # `once` stands in for the agent's next run
    assert run_simian("once", "tests", cwd=shop.folder).returncode == 1
    assert DROPS in guides.simian([*coverage, "--json"], shop.folder).stdout
