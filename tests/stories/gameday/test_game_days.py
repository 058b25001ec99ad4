"""A game day runs its steps in order, reverts everything if one goes wrong, and resumes after a crash."""

import json
import os
import re
import signal
import sys
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from simian_army.app.context import actor, read_config
from simian_army.cli.revert import revert
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import Phase
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.report import read_report
from simian_army.measuring import sampling
from simian_army.terminal import output
from tests.stories.game_days import (
    CORDON,
    CORDON_FOR_LONG,
    EVICT,
    REFUSED,
    GameDays,
    in_second_terminal,
    kill_in_step_two,
    states,
    write_steps,
)
from tests.stories.holds import end_holds
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    EVICT_PODS,
    Shop,
    agent_if,
    approved_meanwhile,
    events,
    monkey,
    requests,
    running_agent,
    when_cordoned,
)
from tools.cluster.waiting import until
from tools.command import run_simian


@pytest.fixture
def game_days(shop: Shop) -> GameDays:
    shop.configure(EVICT_PODS)
    return GameDays(shop)


@pytest.mark.slow
def test_steps_run_in_order_each_to_its_end(shop: Shop, game_days: GameDays, monkeypatch: pytest.MonkeyPatch) -> None:
    end_holds(monkeypatch, denied_runs=2)
    overlapping = CORDON_FOR_LONG.replace("}", ", overlap: true}")
    code, report = game_days.run(EVICT, REFUSED.replace("}", ", pause: 1s}"), overlapping, REFUSED)
    assert (code, report["result"], states(report)) == (0, "done", ["done"] * 4), report["why"]
    first, second, third, fourth = report["steps"]
    assert first["ended"] <= second["begun"] <= second["ended"] < third["begun"] <= fourth["begun"]
    assert fourth["begun"] < third["injected"][0]["ended"], "the last step overlaps the one before"
    assert first["injected"][0]["outcome"] == third["injected"][0]["outcome"] == "clean"
    assert {denial["guard"] for denial in second["refused"]} == {"quorum"}
    assert shop.evictions() == 1
    assert shop.cordoned() == []


def test_the_report_of_an_expected_refusal_says_what_the_game_day_says(shop: Shop, game_days: GameDays) -> None:
    game_days.run(REFUSED)
    with shop.app() as app:
        (denied,) = events(app, Phase.DENIED)
        report = read_report(app.context, list(app.context.ledger.query(run=denied.run)))
    assert (report.status, report.advice) == ("passed", ())
    assert report.summary.startswith("As expected, no fault was injected into pod shop/checkout-")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("step", "safety", "result"),
    [
        (EVICT, ALWAYS_BLACKOUT, (3, "refused", "blackout")),
        ("{monkey: pods, target: shop/web, expect: denied}", "", (1, "injected", "pod shop/web-")),
        (EVICT, "recovery_limit: 1s", (1, "bad", "found no node with room")),
    ],
    ids=["denied", "not denied", "group does not recover"],
)
def test_a_step_that_goes_wrong_ends_the_day(
    shop: Shop, game_days: GameDays, step: str, safety: str, result: tuple[int, str, str]
) -> None:
    code, state, why = result
    shop.configure(EVICT_PODS, safety=safety)
    if state == "bad":
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node for new pods of web
    ended, report = game_days.run(step, REFUSED)
    assert (ended, report["result"], states(report)) == (code, state, [state, "not begun"])
    assert why in report["why"]


@pytest.mark.slow
@pytest.mark.parametrize("agent", [False, True])
@pytest.mark.parametrize("what", ["monkey: pods", "fault: pod-evict"])
def test_step_that_expects_a_denial_never_injects(shop: Shop, game_days: GameDays, what: str, agent: bool) -> None:
    shop.configure(EVICT_PODS)
    with agent_if(shop, agent):
        code, report = game_days.run(f"{{{what}, target: shop/web, expect: denied}}")
    assert (code, states(report)) == (1, ["injected"])
    assert shop.evictions() == 0


@pytest.mark.slow
def test_what_is_held_is_reverted_when_a_later_step_goes_wrong(shop: Shop, game_days: GameDays) -> None:
    code, report = game_days.run(CORDON_FOR_LONG.replace("}", ", overlap: true}"), "{monkey: pods, target: shop/cart}")
    assert (code, states(report)) == (3, ["interrupted", "refused"])
    assert shop.cordoned() == []


@pytest.mark.slow
@pytest.mark.parametrize("output_is_read", [True, False])
def test_ctrl_c_reverts_everything_even_if_nobody_reads_the_output_any_more(
    shop: Shop, game_days: GameDays, monkeypatch: pytest.MonkeyPatch, output_is_read: bool
) -> None:
    def write_to_closed_pipe(*_: object, **__: object) -> None:
        if shop.writes():
            raise BrokenPipeError

    ctrl_c = when_cordoned(shop, lambda: os.kill(os.getpid(), signal.SIGINT))
    if output_is_read:
        with ctrl_c:
            code, report = game_days.run(CORDON_FOR_LONG, EVICT)
        assert (code, report["result"], states(report)) == (130, "interrupted", ["interrupted", "not begun"])
        assert report["why"].startswith(actor())
    else:
        monkeypatch.setattr(output, "say", write_to_closed_pipe)
        with ctrl_c, pytest.raises(BrokenPipeError):
            game_days.run(CORDON_FOR_LONG, EVICT)
    assert shop.cordoned() == []
    assert shop.evictions() == 0


@pytest.mark.slow
def test_simian_revert_ends_the_day(shop: Shop, game_days: GameDays) -> None:
    codes: list[int] = []
    with when_cordoned(shop, lambda: codes.append(revert("", every=True, config=shop.config, reason="enough"))):
        code, report = game_days.run(CORDON_FOR_LONG, EVICT)
    assert (codes, code, report["result"]) == ([0], 4, "cut short")
    assert "reverted by" in report["verdict"]["reason"]
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_dry_run_says_what_each_step_would_hit(shop: Shop, game_days: GameDays) -> None:
    code, report = game_days.run(EVICT, REFUSED, CORDON, dry_run=True)
    assert (code, report["result"]) == (0, "done"), report["why"]
    assert [len(step["would_be_injected"]) for step in report["steps"]] == [1, 0, 1]
    assert shop.writes() == []


@pytest.mark.slow
def test_a_dry_run_checks_all_steps_at_once_and_does_not_pause(shop: Shop, game_days: GameDays) -> None:
    refused = "{monkey: pods, target: shop/checkout, pause: 2h}"
    code, report = game_days.run(refused, EVICT, refused, dry_run=True)
    assert (code, report["result"], states(report)) == (3, "refused", ["refused", "done", "refused"])
    assert report["why"].startswith("step 1 did not go as expected. No fault was injected into pod shop/checkout")


@pytest.mark.slow
def test_dry_run_advises_a_pause_for_a_cooldown_that_an_earlier_step_starts(shop: Shop) -> None:
    shop.configure(EVICT_PODS, budget="cooldown: 1h, max_percent: 100")

    def dry_run(first: str) -> tuple[int, str]:
        done = run_simian("gameday", str(write_steps(shop, first, EVICT)), "--dry-run", cwd=shop.folder)
        return done.returncode, " ".join(done.stdout.split())

    code, printed = dry_run(EVICT)
    assert (code, "`pause`" in printed, "wait until" in printed) == (3, True, False)
    assert dry_run("{monkey: pods, target: shop/web, pause: 1h}")[0] == 0


@pytest.mark.slow
def test_each_step_is_printed_as_it_goes(
    shop: Shop, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "200")
    file = write_steps(shop, EVICT, REFUSED, "{monkey: pods, target: shop/checkout}")
    assert gameday(file, config=shop.configure(EVICT_PODS)) == 3
    text = re.sub(r"(web|checkout)-\w+-\w+|day-\w+", "ID", capsys.readouterr().out)
    text = re.sub(r"recovered (in [0-9.]+ s|immediately)", "recovered", text)
    details = (" ", "waiting for ", "users ", "next ")  # the countdown needs a slow machine
    *lines, last = [line for line in text.splitlines() if not line.startswith(details)]
    assert lines == [
        "game day ID: a day",
        "Ctrl-C reverts everything",
        "step 1 of 3: monkey pods on shop/web",
        "step 1: PASSED (unmeasured)  shop/web lost a pod, and recovered.",
        "step 2 of 3: monkey pods on shop/checkout",
        "step 2: PASSED  As expected, no fault was injected into pod shop/ID.",
        "step 3 of 3: monkey pods on shop/checkout",
        "step 3: NOT TESTED  No fault was injected, for the reasons above.",
        "NOT TESTED  Step 3 did not go as expected.",
    ]
    assert last.startswith("`simian report ID")


@pytest.mark.slow
def test_if_stdout_is_a_file_it_gets_the_report_and_stderr_what_happens(shop: Shop) -> None:
    write_steps(shop, EVICT)
    shop.configure(EVICT_PODS)
    done = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("# Game day: a day\n\n**Passed (unmeasured).**")
    assert "step 1: PASSED (unmeasured)" in done.stderr
    assert "step 1: PASSED" not in done.stdout


@pytest.mark.slow
def test_a_step_waits_for_the_approval_that_its_monkey_needs_and_keeps_its_own_hold(
    shop: Shop, game_days: GameDays
) -> None:
    shop.configure(monkey("pods", "scale-down, params: {to: 3}", approval="{}"))
    with approved_meanwhile(shop):
        code, report = game_days.run(
            "{monkey: pods, target: deployment shop/web, hold: 3s}",
            "{monkey: pods, target: deployment shop/checkout, hold: 1s, expect: denied}",
        )
    assert (code, states(report)) == (0, ["done", "done"]), report["why"]
    (hit,) = report["steps"][0]["injected"]
    assert datetime.fromisoformat(hit["ended"]) - datetime.fromisoformat(hit["begun"]) >= timedelta(seconds=3)


@pytest.mark.slow
def test_a_step_lists_the_targets_of_its_monkey_once(game_days: GameDays, monkeypatch: pytest.MonkeyPatch) -> None:
    listed: list[str] = []
    search = ConfiguredMonkey.search

    def search_and_count(monkey: ConfiguredMonkey) -> Any:
        listed.append(monkey.name)
        return search(monkey)

    monkeypatch.setattr(ConfiguredMonkey, "search", search_and_count)
    game_days.run(EVICT, REFUSED)
    assert listed.count("pods") == 3, "once before the day, to check the names, and once in each step"


# Before the first step


@pytest.mark.slow
def test_a_target_that_does_not_exist_is_a_mistake_at_its_line_and_nothing_starts(shop: Shop) -> None:
    file = write_steps(shop, EVICT, "{monkey: pods, target: shop/chekout}", "{fault: node-cordon, target: node node-z}")
    with pytest.raises(ConfigError) as caught:
        gameday(file, config=shop.config)
    first, second = str(caught.value).splitlines()
    assert "day.yaml:4 steps[1].target" in first
    assert "did you mean shop/checkout" in first
    assert "whether monkey pods selects" in first
    assert "day.yaml:5 steps[2].target" in second
    assert shop.writes() == []


@pytest.mark.slow
def test_the_report_has_the_format_of_its_file_and_must_be_writable(shop: Shop) -> None:
    steps = write_steps(shop, REFUSED, CORDON)
    report = shop.folder / "report.md"
    assert gameday(steps, config=shop.config, report=report, dry_run=True) == 0
    assert report.read_text().startswith("# Game day: a day\n\n**Not tested.** Both steps would go as expected.")
    assert gameday(write_steps(shop, REFUSED, EVICT), config=shop.config, report=report.with_suffix(".json")) == 0
    found = json.loads(report.with_suffix(".json").read_text())
    assert (found["result"], found["status"]) == ("done", "passed"), "the fields of version 0.1.0, and those of today"
    again = run_simian("report", found["id"], "--format", "junit", "-c", str(shop.config), cwd=shop.folder)
    suites = ElementTree.fromstring(again.stdout).findall("testsuite")
    assert [(suite.get("name"), suite.get("skipped")) for suite in suites] == [
        ("Step 1: monkey pods on shop/checkout", "0"),
        ("Step 2: monkey pods on shop/web", "0"),
    ]
    with pytest.raises(UsageError, match="nothing was started"):
        gameday(steps, config=shop.config, report=shop.folder)


# After a crash


@pytest.mark.slow
def test_the_same_command_goes_on_where_a_crash_ended_the_day(shop: Shop, game_days: GameDays) -> None:
    steps = (EVICT, CORDON, REFUSED)
    day = kill_in_step_two(shop, *steps)
    code, report = game_days.run(*steps)
    assert (code, report["gameday"], report["resumed"]) == (0, day, 1), report["why"]
    assert states(report) == ["done"] * 3
    assert len(report["steps"][1]["runs"]) == 1, "its fault was held to its end"
    assert shop.evictions() == 1, "the first step was done"


def test_new_agent_reverts_the_step_of_a_killed_game_day(shop: Shop, game_days: GameDays) -> None:
    kill_in_step_two(shop, REFUSED, CORDON_FOR_LONG)

    with shop.app() as app, running_agent(app):
        until("the revert", lambda: events(app, Phase.REVERTED))

        assert shop.cordoned() == []


@pytest.mark.slow
def test_a_step_whose_fault_was_reverted_after_the_crash_runs_again(shop: Shop, game_days: GameDays) -> None:
    steps = (EVICT, CORDON.replace("2s", "6s"), REFUSED)
    kill_in_step_two(shop, *steps)
    assert revert("", every=True, config=shop.config, reason="after the crash") == 0
    code, report = game_days.run(*steps)
    assert (code, len(report["steps"][1]["runs"])) == (0, 2), report["why"]


@pytest.mark.slow
def test_a_step_during_which_nothing_measured_the_day_runs_again(
    shop: Shop, game_days: GameDays, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    steps = (REFUSED, CORDON)
    probes = "[{workload: shop/web}]"
    kill_in_step_two(shop, *steps, steady_state=probes)
    code, report = game_days.run(*steps, steady_state=probes)
    assert (code, len(report["steps"][1]["runs"])) == (0, 2), report["why"]


@pytest.mark.slow
def test_a_step_that_failed_before_the_crash_is_not_run_again(
    shop: Shop, game_days: GameDays, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    steps = (REFUSED, CORDON)
    probes = "[{workload: shop/web}]"
    day = kill_in_step_two(shop, *steps, steady_state=probes)
    with shop.app() as app:
        log = GameDayLog(app.context.ledger, app.context.event_factory)
        log.end_step(log.read(day), 2, "broken", "The shop did not answer.")
    code, report = game_days.run(*steps, steady_state=probes)
    assert (code, states(report), len(report["steps"][1]["runs"])) == (1, ["done", "broken"], 1), report["why"]
    assert shop.cordoned() == []


@pytest.mark.slow
@pytest.mark.real_date
def test_an_interrupted_dry_run_is_not_answered_with_the_command_for_a_real_day(shop: Shop) -> None:
    plan = load_gameday(write_steps(shop, CORDON), known_names(read_config(shop.configure(EVICT_PODS))))
    with shop.app() as app, app.context.day_locks.keep("day-killed") as lock:
        GameDayLog(app.context.ledger, app.context.event_factory, dry_run=True).start(plan, lock=lock)
    for words in (["status"], ["day", "stop"]):
        printed = in_second_terminal(shop, *words)
        assert ("interrupted" in printed, "day.yaml" in printed.partition(" gameday ")[2]) == (True, False), printed


@pytest.mark.slow
def test_restart_reverts_what_the_old_day_held_and_begins_anew(shop: Shop, game_days: GameDays) -> None:
    steps = (EVICT, CORDON.replace("2s", "4s"))
    old = kill_in_step_two(shop, *steps)
    code, report = game_days.run(*steps, restart=True)
    assert (code, report["resumed"], report["gameday"] != old) == (0, 0, True), report["why"]
    assert shop.evictions() == 2


# With a running agent


@pytest.mark.slow
def test_a_running_agent_carries_out_the_steps(shop: Shop, game_days: GameDays) -> None:
    with shop.app() as app, running_agent(app):
        code, report = game_days.run(EVICT, REFUSED, CORDON)
        assert (code, states(report)) == (0, ["done"] * 3), report["why"]
        assert [event.data["number"] for event in requests(app)] == [1, 2, 3]
        code, _ = game_days.run(CORDON_FOR_LONG.replace("}", ", overlap: true}"), "{monkey: pods, target: shop/cart}")
        assert code == 3
        assert shop.cordoned() == []


@pytest.mark.slow
def test_the_example_runs_to_its_end(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    example = (Path(__file__).parents[3] / "examples/gameday.yaml").read_text()
    file = shop.folder / "day.yaml"
    file.write_text(re.sub("pause: [0-9]+s", "pause: 1s", example).replace("hold: 2m", "hold: 3s"))
    config = shop.configure(EVICT_PODS)
    config.write_text(config.read_text().replace("  budget: {cooldown: 0s, max_percent: 100}\n", "  min_age: 0s\n"))
    assert gameday(file, config=config, as_json=True) == 0
    report = json.loads(capsys.readouterr().out)
    assert "cooldown" in report["steps"][-1]["refused"][0]["reason"]


@pytest.mark.slow
def test_excluded_target_is_not_reported_as_missing(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}"))
    with pytest.raises(ConfigError, match=r"shop/checkout exists, but .* monkey pods excludes it"):
        gameday(write_steps(shop, "{monkey: pods, target: shop/checkout}"), config=shop.config)
