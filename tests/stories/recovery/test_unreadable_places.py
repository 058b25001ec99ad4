"""A namespace that cannot be read does not stop the others, and every result names it."""

import json

import pytest

from tests.stories.shop import DONE, EVICT_PODS, REFUSED, agent_if
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.fixture
def simian(shop):
    """Run a command line in a fleet that may not read its second namespace, ``payments``."""
    shop.configure(EVICT_PODS, cluster="namespaces: [shop, payments]")
    with shop.refusing("GET", "/namespaces/payments/"):
        yield lambda line: run_simian(*line.split(), cwd=shop.folder)


@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_once_names_it(shop, simian, agent):
    with agent_if(shop, agent):
        for target, code in (("web", DONE), ("checkout", REFUSED), ("payments/api", 2)):
            done = simian(f"once pods --target {target}")
            assert (done.returncode, "payments: " in done.stdout + done.stderr) == (code, True), target
        (gap,) = json.loads(simian("once pods --json").stdout.splitlines()[-1])["gaps"]
    assert gap.startswith("payments: ")


def test_a_target_in_another_namespace_does_not_need_it(simian):
    done = simian("once pods --target shop/checkout")
    assert done.returncode == REFUSED
    assert "payments" not in done.stdout + done.stderr


def test_reports_name_it(shop, simian):
    files = [f"run.{ending}" for ending in ("md", "json", "xml", "html")]
    assert simian("once pods --target web " + " ".join(f"--report {file}" for file in files)).returncode == DONE
    assert [file for file in files if "payments: " not in (shop.folder / file).read_text()] == []
    assert "payments: " in simian("report --since 1d").stdout


@pytest.mark.parametrize("step", ["{monkey: pods, target: web}", "{monkey: pods}"])
def test_game_day_report_names_it(shop, simian, step):
    (shop.folder / "day.yaml").write_text(f"name: web\nsteps: [{step}]")
    simian("gameday day.yaml --report day.md")
    assert "payments: " in (shop.folder / "day.md").read_text()


def test_status_json_names_it_for_a_monkey_that_this_file_lacks(shop, simian):
    simian("once pods --target checkout")
    simian("once pods --target shop/checkout")  # reads only its namespace, so the gap remains
    shop.configure(EVICT_PODS.replace("name: pods", "name: other"))
    assert list(json.loads(simian("status --json").stdout)["gaps"]) == ["pods"]
