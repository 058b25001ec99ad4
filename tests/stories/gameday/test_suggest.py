"""``simian suggest`` writes a ready-to-run game day for one workload."""

import json
import re
import shlex

import pytest

from simian_army.core.events.event import Phase
from tests.stories.game_days import steps
from tests.stories.rollouts import HealthPage
from tests.stories.shop import ALWAYS_BLACKOUT, OPT_IN, Shop, disruption_budget, events, monkey, workload
from tools.command import run_simian


@pytest.fixture(autouse=True)
def headless_service(shop: Shop) -> None:
    """The embedded cluster's addresses are invented, so they must get no requests."""
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})


@pytest.fixture(autouse=True)
def short_measurements(page: HealthPage) -> None:
    """The health page's fixture shortens the time for which probes continue after each step."""


def suggest(shop: Shop) -> tuple[str, list[str]]:
    """Return the game day that is suggested for shop/web, and the arguments of the command that runs it."""
    done = run_simian("suggest", "shop/web", "-o", "day.yaml", cwd=shop.folder, COLUMNS="500")
    return (shop.folder / "day.yaml").read_text(), shlex.split(done.stdout.splitlines()[-1])[1:]


@pytest.mark.slow
def test_the_suggested_day_runs_to_its_end(shop: Shop) -> None:
    shop.configure()
    done = run_simian("suggest", "shop/web", "--output", "day.yaml", cwd=shop.folder)
    assert done.returncode == 0, done.stderr
    file = shop.folder / "day.yaml"
    text = file.read_text()
    assert steps(text) == ["pod-evict", "rollout-restart", "pod-delete", "scale-down", "node-drain=denied"]
    assert "Never tested." in text
    assert "no PodDisruptionBudget selects the workload's pods" in " ".join(text.replace("#", "").split())
    assert "headless" in text, "why nothing slows down its Service"

    file.write_text(text.replace("hold: 2m", "hold: 1s"))
    day = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert day.returncode == 0, day.stdout

    assert run_simian("suggest", "shop/web", "--output", "day.yaml", cwd=shop.folder).returncode == 2, "it is kept"
    assert re.search(
        r"The last test passed \(unmeasured\) \d+ (s|min) ago",
        run_simian("suggest", "shop/web", cwd=shop.folder).stdout,
    )


def test_a_workload_of_which_no_pod_may_be_missing_gets_three_steps_too(shop: Shop) -> None:
    till = workload("Deployment", "till", {OPT_IN: "enabled"}, replicas=2)
    till["spec"]["template"]["spec"]["nodeSelector"] = {
        "kubernetes.io/hostname": "node-b"
    }  # beside pods without opt-in
    shop.configure()
    shop.create(till, disruption_budget("till", 2))
    text = run_simian("suggest", "shop/till", cwd=shop.folder).stdout
    assert steps(text) == ["pod-evict=denied", "rollout-restart", "scale-down=denied"]


@pytest.mark.slow
def test_steps_wait_for_a_short_cooldown(shop: Shop) -> None:
    shop.configure(budget="cooldown: 2m")
    text = run_simian("suggest", "shop/web", cwd=shop.folder).stdout
    assert text.count("pause: 2m") == 3, "four steps inject a fault, and the fifth is denied anyway"


@pytest.mark.parametrize("cooldown", ["1h", "2 working days"])
@pytest.mark.slow
def test_without_a_waiver_only_the_steps_that_can_run_are_written(shop: Shop, cooldown: str) -> None:
    shop.configure(budget=f"cooldown: {cooldown}")
    text, command = suggest(shop)
    assert (steps(text), "pause:" in text) == (["pod-evict", "node-drain=denied"], False)
    assert "safety.waivable" in text
    assert run_simian(*command, "--dry-run", cwd=shop.folder).returncode == 0


@pytest.mark.slow
def test_printed_command_has_the_waivers_that_every_step_needs(shop: Shop) -> None:
    shop.configure(
        budget="cooldown: 1h", safety=f"waivable: [cooldown, hours]\n{ALWAYS_BLACKOUT}\nby_hand: {{max_hold: 1s}}"
    )
    text, command = suggest(shop)
    assert "cannot run at the moment" not in text
    done = run_simian(*command, "--json", cwd=shop.folder)
    results = [step["verdict"]["result"] for step in json.loads(done.stdout)["steps"]]
    assert (done.returncode, results) == (0, ["passed"] * 5)


@pytest.mark.slow
def test_steps_fit_into_the_daily_budget(shop: Shop) -> None:
    shop.configure(budget="cooldown: 0s, per_day: 2", safety="waivable: [cooldown]")
    text, command = suggest(shop)
    assert (steps(text), "--waive" in command) == (["pod-evict", "scale-down", "node-drain=denied"], False)
    assert "safety.budget.per_day" in text


@pytest.mark.slow
def test_restart_comes_last_if_pods_need_a_minimum_age(shop: Shop) -> None:
    shop.configure(safety="min_age: 10m")
    assert steps(suggest(shop)[0])[-1] == "rollout-restart"


@pytest.mark.slow
def test_what_may_not_be_read_gets_no_step(shop: Shop) -> None:
    shop.configure()
    with shop.refusing("GET", "/services"), shop.refusing("GET", "/configmaps"):
        done = run_simian("suggest", "shop/web", cwd=shop.folder)
    assert len(steps(done.stdout)) == 5, done.stderr
    assert "services" in done.stderr
    assert "service-latency" not in done.stdout


@pytest.mark.slow
def test_a_monkey_that_measures_a_steady_state_runs_its_step(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", steady_state="[{workload: shop/web, within: 1m}]"))
    assert steps(run_simian("suggest", "shop/web", cwd=shop.folder).stdout)[0] == '"pods"'


@pytest.mark.slow
def test_it_says_what_keeps_the_day_from_running_now(shop: Shop) -> None:
    shop.configure(safety=ALWAYS_BLACKOUT)
    done = run_simian("suggest", "shop/web", cwd=shop.folder)
    assert "At least one step cannot run at the moment: " in done.stdout
    assert len(steps(done.stdout)) == 5
    shop.change("Deployment", "web", {"spec": {"replicas": 0}})
    assert shop.server.settle(60)
    assert "has no ready pods" in run_simian("suggest", "shop/web", cwd=shop.folder).stderr


@pytest.mark.slow
def test_it_says_why_nothing_can_be_tested(shop: Shop) -> None:
    shop.configure()
    done = run_simian("suggest", "shop/search", cwd=shop.folder)
    assert done.returncode == 3
    assert "no simian-army/chaos label on the pod" in " ".join(done.stderr.split())
    assert "`simian why shop/search" in done.stderr
    with shop.app() as app:
        assert events(app, Phase.INTENDED) == []
