"""Messages about another installation's mark name its run, fault and fleet, and never its undo data."""

from datetime import UTC, datetime

import pytest

from simian_army.core.model import marks
from simian_army.core.model.entities import Mark
from tests.stories.shop import OPT_IN, agent_if, monkey
from tools.command import run_simian

PASSWORD = "made-up-password"


@pytest.fixture
def marked(shop):
    """A shop with a ConfigMap that a fleet of the same name, but with another key, has changed."""
    mark = Mark("test", "theirs", "config-fault", datetime(2030, 1, 1, tzinfo=UTC), {"before": PASSWORD}, "0" * 64)
    labels = {OPT_IN: "enabled", marks.LABEL: "true"}
    metadata = {"name": "settings", "namespace": "shop", "labels": labels, "annotations": marks.annotations_of(mark)}
    shop.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"DB": "broken"}})
    shop.configure(monkey("settings", "config-fault, params: {key: DB}"))
    return shop


def test_denial_hides_the_replaced_value(marked):
    done = run_simian("once", "settings", "--dry-run", cwd=marked.folder)
    assert "run theirs (config-fault) of fleet test" in " ".join(done.stdout.split())
    assert PASSWORD not in done.stdout + done.stderr + run_simian("audit", "--json", cwd=marked.folder).stdout


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_revert_all_names_the_mark(marked, has_agent):
    with agent_if(marked, has_agent):
        done = run_simian("revert", "--all", cwd=marked.folder)
    printed = " ".join((done.stdout + done.stderr).split())
    assert done.returncode == 1
    assert "shop/settings" in printed
    assert "run theirs (config-fault)" in printed
    assert PASSWORD not in printed
