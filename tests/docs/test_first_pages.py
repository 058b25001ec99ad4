"""The `simian inject` command in the migration guide works as written."""

from pathlib import Path

import pytest

from tests.docs import guides
from tests.stories.shop import open_shop
from tools.command import run_simian


@pytest.mark.slow
def test_the_example_picks_a_pod_in_a_dry_run(tmp_path: Path) -> None:
    page = "getting-started/migrating.md"
    (command,) = (words[1:] for words in guides.commands(page) if words[:2] == ["simian", "inject"])
    with open_shop(tmp_path) as shop:
        shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
        shop.configure()
        done = run_simian(*command, "--dry-run", cwd=shop.folder)
        assert done.returncode == 0, done.stdout + done.stderr
        assert "pod shop/web-" in done.stdout
        assert "pod-failure" in done.stdout
        assert shop.writes() == []
