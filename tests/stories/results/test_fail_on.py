"""With ``--fail-on``, rerunning a failed test does not pass until the failure is analysed."""

import json

import pytest

from simian_army.actions.runs import client
from simian_army.core.util.errors import Refused
from simian_army.engine.revert import STUCK_AFTER
from tests.stories.failing import breaking_steady_state
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    DONE,
    EVICT_PODS,
    FAILED,
    OPT_IN,
    REFUSED,
    agent_if,
    monkey,
    run_monkey,
    skip_time,
    workload,
)
from tools.command import run_simian

DAY = "name: web\nsteps: [{monkey: pods, target: shop/web}]\n"


def exit_code(shop, line):
    return run_simian(*line.split(), cwd=shop.folder).returncode


@pytest.fixture
def failed_run(shop):
    """The id of a failed run of the monkey ``pods`` on shop/web."""
    with breaking_steady_state(shop) as steady_state:
        shop.configure(monkey("pods", "pod-evict", steady_state=steady_state))
        done = run_simian("once", "pods", "--target", "shop/web", "--json", cwd=shop.folder)
    assert done.returncode == FAILED
    shop.configure(EVICT_PODS)
    return json.loads(done.stdout.splitlines()[0])["run"]


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_rerun_fails_until_the_analysis(shop, failed_run, agent):
    with agent_if(shop, agent):
        assert exit_code(shop, "once pods --target shop/web") == REFUSED
        rerun = run_simian("once", "pods", "--target", "shop/web", "--fail-on", "unanalysed", cwd=shop.folder)
        assert (rerun.returncode, f"simian analyse {failed_run}" in rerun.stderr) == (FAILED, True)
        run_simian("analyse", failed_run, cwd=shop.folder, typed="no room\nadd a node\nteam-shop\n\n")
        assert exit_code(shop, "once pods --target shop/web --fail-on unanalysed") == DONE


@pytest.mark.usefixtures("failed_run")
def test_rerun_fails_whichever_guard_denies_it(shop):
    shop.configure(EVICT_PODS, safety=ALWAYS_BLACKOUT)
    assert exit_code(shop, "once pods --target deployment/web -n shop --fail-on unanalysed") == FAILED


@pytest.mark.slow
@pytest.mark.usefixtures("failed_run")
def test_rerun_fails_if_the_command_is_refused(shop, monkeypatch):
    def refuse(_access):
        raise Refused("another command leads the fleet")

    monkeypatch.setattr(client, "agent_for_run", refuse)
    assert exit_code(shop, "once pods --target shop/web --fail-on unanalysed") == FAILED
    assert exit_code(shop, "once pods --target shop/search --fail-on unanalysed") == REFUSED


@pytest.mark.slow
@pytest.mark.usefixtures("failed_run")
def test_pass_on_another_workload_does_not_hide_the_failure(shop):
    shop.create(workload("Deployment", "mail", {OPT_IN: "enabled"}, replicas=4))
    shop.configure(*(monkey(name, "pod-evict", select="{labels: app=mail}") for name in ("pods", "others")))
    assert (exit_code(shop, "once pods --fail-on unanalysed"), shop.evictions()) == (FAILED, 2)
    assert exit_code(shop, "once pods --target shop/mail --fail-on unanalysed") == DONE
    assert exit_code(shop, "once others --fail-on unanalysed") == DONE


@pytest.mark.slow
def test_rerun_of_a_failed_game_day_fails(shop):
    with breaking_steady_state(shop) as steady_state:
        (shop.folder / "day.yaml").write_text(f"{DAY}steady_state: {steady_state}")
        assert exit_code(shop, "gameday day.yaml") == FAILED
    (shop.folder / "day.yaml").write_text(DAY)
    assert exit_code(shop, "gameday day.yaml") == REFUSED
    assert exit_code(shop, "gameday day.yaml --fail-on unanalysed") == FAILED


@pytest.mark.slow
def test_rerun_fails_while_the_fault_is_stuck(shop):
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        with shop.refusing("PATCH", "/nodes/"):
            app.fault_holder.end(run, "a test")
            for _ in range(STUCK_AFTER):
                app.fault_holder.tick()
                skip_time(shop, app, 120)
    assert exit_code(shop, "once nodes --dry-run --fail-on unanalysed") == FAILED


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "usual", "strict"),
    [
        ("once pods --target shop/web", DONE, DONE),
        ("once pods --target shop/search", REFUSED, FAILED),
        ("once pods --target shop/web --dry-run", DONE, FAILED),
        ("gameday day.yaml --dry-run", DONE, FAILED),
    ],
)
def test_not_tested_fails_on_request(shop, line, usual, strict):
    (shop.folder / "day.yaml").write_text(DAY)
    assert exit_code(shop, f"{line} --fail-on unanalysed") == usual
    assert exit_code(shop, f"{line} --fail-on not-tested") == strict


@pytest.mark.slow
def test_unfelt_fault_is_not_tested_but_lets_a_game_day_continue(shop):
    shop.configure(EVICT_PODS, monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1s"))
    (shop.folder / "day.yaml").write_text("name: two\nsteps: [{monkey: nodes}, {monkey: pods, target: shop/web}]\n")

    assert exit_code(shop, "once nodes --report run.json --report run.xml") == DONE
    assert json.loads((shop.folder / "run.json").read_text())["verdict"]["result"] == "not tested"
    assert "<skipped" in (shop.folder / "run.xml").read_text()
    assert exit_code(shop, "once nodes --fail-on not-tested") == FAILED

    day = json.loads(run_simian("gameday", "day.yaml", "--json", cwd=shop.folder).stdout)
    assert [step["verdict"]["result"] for step in day["steps"]] == ["not tested", "passed"]
    assert (day["verdict"]["result"], day["verdict"]["exit_code"]) == ("passed", DONE)
