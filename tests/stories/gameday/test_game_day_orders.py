"""A game day waits for its participants' commands, including after a halt, and its result records them."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from simian_army.core.util.errors import Refused, UsageError
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.features.gameday.control import offers, state_text
from simian_army.measuring import sampling
from simian_army.results.explain.user_impact import NOT_MEASURED
from simian_army.results.runs.game_day_progress import FOR_RESUME, FOR_TIME, GameDayProgress, PlannedStep
from tests.stories.game_days import (
    ASKING,
    CORDON,
    CORDON_FOR_LONG,
    EVICT,
    REFUSED,
    GameDays,
    kill_in_step_two,
    states,
    then,
    write_steps,
)
from tests.stories.holds import end_holds
from tests.stories.shop import Shop, agent_if, monkey
from tests.stories.team import Team, leading_day
from tools.cluster.waiting import until
from tools.command import run_simian

pytestmark = pytest.mark.slow

STOP = "Stop and revert everything"

UNMEASURED_EVICTION = monkey("pods", "pod-evict", traffic="false", callers="false")


@pytest.fixture(autouse=True)
def _configured(shop: Shop) -> None:
    shop.configure(UNMEASURED_EVICTION)


def sections(team: Team) -> list[tuple[str, str, str]]:
    """Return what the report says of each try of a step: its name without the step's, status, and summary."""
    report = json.loads(run_simian("report", team.id, "--format", "json", cwd=team.shop.folder).stdout)
    return [(each["name"].partition(":")[0], each["status"], each["summary"]) for each in report["runs"]]


# Orders


def test_a_day_waits_for_a_person_and_status_has_the_command_that_goes_on(shop: Shop) -> None:
    with leading_day(shop, ASKING, EVICT) as team:
        team.waits(2, "pause: ask")
        assert team.buttons() == ["Continue with step 2", "Skip step 2", "Repeat step 1", STOP]
        _, status = team.run("status")
        assert re.search(rf"game day {team.id}, waiting since .* step 2 of 2 .* started by ann\. To continue", status)
        (found,) = json.loads(team.run("status", "--json")[1])["game_days"]
        assert (found["waits"]["for"], found["leader"], found["step"]) == ("person", "ann", 2)
        assert shop.evictions() == 0
        command = re.findall(r"simian (day continue \S+ --step 2)", status)[0].split()
        assert team.run(*command)[0] == 0
        assert team.result() == (0, "done", f"Both steps went as expected. {NOT_MEASURED}")
        assert team.run(*command) == (3, f"simian: {team.id} cannot continue now: the game day has ended")
    assert shop.evictions() == 1


@pytest.mark.parametrize("agent", [False, True])
def test_the_result_and_the_report_say_who_skipped_and_repeated(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), leading_day(shop, then(EVICT, "pause: ask"), CORDON_FOR_LONG, REFUSED) as team:
        team.waits(2)
        team.give("repeat", "bob")
        team.waits(2, "bob repeated step 1")
        team.give("skip", "eve")
        team.waits(3, "eve skipped step 2")
        team.give("go-on")
        reason = f"2 of 3 steps went as expected. {NOT_MEASURED} Bob repeated step 1; eve skipped step 2."
        assert team.result() == (0, "partly done", reason)
        assert [(name, status) for name, status, _ in sections(team)] == [
            ("Step 1, try 1", "passed"),
            ("Step 1, try 2 (repeated by bob)", "passed"),
            ("Step 2", "skipped"),
            ("Step 3", "passed"),
        ]
        assert sections(team)[2][2] == "Skipped by eve."
        assert len({each.run for each in team.day.step(1).tries}) == 2
    assert shop.evictions() == 2
    assert not any("nodes" in write for write in shop.writes())


def test_who_has_seen_a_skip_can_go_on(shop: Shop) -> None:
    with leading_day(shop, ASKING, EVICT, REFUSED) as team:
        team.waits(2)
        team.give("skip")
        skip = team.waits(3, "bob skipped").orders[-1]
        team.give("go-on", seen=skip.row)
        assert team.result()[:2] == (0, "partly done")


def test_two_who_skip_together_skip_one_step(shop: Shop) -> None:
    with leading_day(shop, ASKING, EVICT, EVICT, EVICT) as team, ThreadPoolExecutor() as people:
        seen = team.waits(2).turn
        given = [people.submit(team.give, "skip", name, seen=seen) for name in ("bob", "eve", "joe")]
        errors = [str(each.exception()) for each in given if each.exception()]
        assert ["has changed state, so the command was not applied" in error for error in errors] == [True, True]
        assert team.day.next_step == 3
        code, text = team.run("day", "skip", "--step", "2")
        assert (code, text.split(": ")[1]) == (
            3,
            "the `skip` command was not applied, because it was meant for step 2 and would now affect step 3",
        )


def test_a_pause_can_be_ordered_and_a_timed_one_ended(shop: Shop) -> None:
    pausing = then(REFUSED, "pause: 1h")
    with leading_day(shop, pausing, pausing, REFUSED, patience=None) as team:
        team.waits(2, what=FOR_TIME)
        team.give("go-on")
        team.waits(3, what=FOR_TIME)
        team.give("pause", "eve")
        team.waits(3, "paused by eve")
        assert team.run("day", "stop", "--reason", "lunch")[0] == 0
        code, state, reason = team.result()
    assert (code, state) == (130, "interrupted")
    assert re.fullmatch(r"\S+ stopped the game day before step 3: lunch\.", reason)


def test_the_rest_of_a_step_is_skipped_by_a_revert_and_stop_reverts_too(shop: Shop) -> None:
    with leading_day(shop, CORDON_FOR_LONG, CORDON_FOR_LONG) as team:
        until("the cordon", shop.cordoned)
        assert team.buttons() == ["Pause before step 2", "Skip the rest of step 1", STOP]
        with pytest.raises(Refused, match="cannot repeat now: step 1 is running"):
            team.give("repeat")
        team.give("skip")
        assert team.waits(2).step(1).why.startswith("Skipped by bob. Node node-c was cordoned, but")
        assert shop.cordoned() == []
        team.give("go-on")
        until("the second cordon", shop.cordoned)
        team.give("stop", "eve")
        assert team.result()[:2] == (130, "interrupted")
    assert shop.cordoned() == []


def test_to_skip_a_step_does_not_hide_its_harm(shop: Shop) -> None:
    shop.configure(UNMEASURED_EVICTION, safety="recovery_limit: 3s")
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node for new pods of web
    with leading_day(shop, EVICT, REFUSED) as team:
        until("the eviction", shop.evictions, every=0.02)
        team.give("skip")
        assert team.result()[:2] == (1, "bad")


def test_a_repetition_that_is_denied_does_not_end_the_day_nor_undo_the_pass(shop: Shop) -> None:
    shop.configure(UNMEASURED_EVICTION, budget="cooldown: 1h, max_percent: 100")
    with leading_day(shop, then(EVICT, "pause: ask"), REFUSED) as team:
        team.waits(2)
        team.give("repeat")
        team.waits(2, "the rerun of step 1 ended without a result")
        team.give("go-on")
        assert team.result() == (
            0,
            "done",
            f"Both steps went as expected. {NOT_MEASURED} Bob repeated step 1, but the rerun produced no result.",
        )
        assert "cooldown" in sections(team)[1][2]


def test_a_day_of_which_everything_was_skipped_tested_nothing(shop: Shop) -> None:
    with leading_day(shop, REFUSED, CORDON_FOR_LONG, from_step=2) as team:
        until("the cordon", shop.cordoned)
        team.give("skip")
        reason = "No step ran to completion: ann started at step 2; bob skipped step 2."
        assert team.result() == (3, "refused", reason)


def test_orders_that_cannot_be_given_are_explained(shop: Shop) -> None:
    for words, code, text in (
        (["contine"], 2, "did you mean continue?"),
        (["pause"], 3, "no game day is running"),
        (["pause", "day-x"], 2, "game day 'day-x' was not found in the ledger"),
    ):
        done = run_simian("day", *words, cwd=shop.folder)
        assert (done.returncode, text in done.stderr) == (code, True), done.stderr


# Where nobody answers


def test_a_wait_for_a_person_has_an_end(shop: Shop) -> None:
    overlapping = then(CORDON_FOR_LONG, "overlap: true, pause: ask")
    with leading_day(shop, overlapping, EVICT, patience=timedelta(seconds=1)) as team:
        why = "Step 1 was still running, and step 2 was not confirmed within 1 s (step 1 has `pause: ask`)."
        assert team.result() == (4, "unanswered", why)
    assert (shop.cordoned(), shop.evictions()) == ([], 0)


def test_without_a_terminal_a_day_that_asks_needs_wait_but_its_dry_run_does_not(shop: Shop) -> None:
    file = write_steps(shop, then(EVICT, "pause: ask"), REFUSED)
    with pytest.raises(UsageError, match="step 1 of .* has `pause: ask`, which requires a terminal .* --wait 10m"):
        gameday(file, config=shop.config)
    with pytest.raises(UsageError, match="--wait: 'soon' is not a valid duration"):
        gameday(file, config=shop.config, patience="soon")
    assert gameday(file, config=shop.config, dry_run=True) == 0
    assert gameday(file, config=shop.config, dry_run=True, patience="1h") == 0
    assert shop.writes() == []


def test_a_day_from_a_later_step_does_not_claim_those_before(shop: Shop) -> None:
    steps = ("{fault: pod-delete, target: pod shop/gone, pause: ask}", REFUSED)
    code, report = GameDays(shop).run(*steps, from_step=2)
    assert (code, report["result"], states(report)) == (0, "partly done", ["skipped", "done"])
    assert re.fullmatch(
        rf"Steps: 1 skipped, 1 passed. 1 of 2 steps went as expected. {NOT_MEASURED} \S+ started at step 2\.",
        report["summary"],
    )
    with pytest.raises(UsageError, match="has no step 3: --from must be between 1 and 2"):
        GameDays(shop).run(*steps, from_step=3)


def test_a_dry_run_of_a_monkey_does_not_pass(shop: Shop) -> None:
    shop.configure(UNMEASURED_EVICTION, monkey("trial", "pod-evict", dry_run="true"))
    trial = "{monkey: trial, target: shop/web}"
    code, report = GameDays(shop).run(trial)
    assert (code, report["verdict"]["result"]) == (0, "not tested")
    _, report = GameDays(shop).run(trial, REFUSED)
    assert report["why"] == "1 of 2 steps went as expected. Step 1 ran in dry-run mode."


# Halts


def halt(team: Team) -> None:
    assert team.run("halt", "--reason", "shop is down")[0] == 0


def resume(team: Team) -> None:
    assert team.run("resume", "--reason", "it is up")[0] == 0


@pytest.mark.parametrize("agent", [False, True])
def test_after_a_halt_a_person_lets_the_day_go_on_where_it_stood(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), leading_day(shop, EVICT, CORDON.replace("2s", "10s"), REFUSED) as team:
        until("the cordon", shop.cordoned, every=0.02)
        halt(team)
        team.waits(2, "shop is down", FOR_RESUME)
        assert (shop.cordoned(), team.buttons()) == ([], ["Skip step 2", STOP])
        with pytest.raises(Refused, match="cannot continue now: the game day is waiting before step 2 .*halted by"):
            team.give("go-on")
        resume(team)
        team.waits(2, "was lifted")
        assert team.buttons()[0] == "Retry step 2"
        team.give("go-on")
        assert team.result() == (
            0,
            "done",
            (
                f"2 of 3 steps were tested, and went as expected. {NOT_MEASURED} "
                "No workload felt step 2; step 2 was interrupted by a halt."
            ),
        )
        _, halted, again, _ = sections(team)
        assert "<error" not in team.run("report", team.id, "--format", "junit")[1]
        next_steps = team.run("report", team.id)[1].partition("What to do next")[2].partition("## ")[0]
        assert "simian " not in next_steps  # nothing is left to resume or repeat
    assert (halted[1], again[:2]) == ("inconclusive", ("Step 2, try 2 (requested by bob)", "skipped"))
    assert "shop is down." in halted[2]
    assert shop.evictions() == 1


def test_a_halt_of_a_namespace_also_ends_what_overlaps_elsewhere(shop: Shop) -> None:
    scaling = "{fault: scale-down, target: deployment shop/web, params: {to: 3}, hold: 1h, traffic: false}"
    with leading_day(shop, then(CORDON_FOR_LONG, "overlap: true"), scaling) as team:
        until("both faults", lambda: shop.get("Deployment", "web")["spec"]["replicas"] == 3)
        shop.annotate("Namespace", "shop", "simian-army/halt", "stop")
        assert [step.state for step in team.waits(1, "halted in shop", FOR_RESUME).steps.values()] == ["halted"] * 2
        assert shop.cordoned() == []
        shop.annotate("Namespace", "shop", "simian-army/halt", None)
        team.waits(1, "was lifted")
        team.give("go-on")
        until("both faults again", lambda: shop.cordoned() and shop.get("Deployment", "web")["spec"]["replicas"] == 3)


def test_a_halt_ends_a_day_without_people(shop: Shop) -> None:
    with leading_day(shop, CORDON_FOR_LONG, EVICT, patience=None) as team:
        until("the cordon", shop.cordoned)
        halt(team)
        assert team.result()[:2] == (4, "cut short")
    code, report = GameDays(shop).run(EVICT)
    assert (code, report["result"], shop.cordoned(), shop.evictions()) == (3, "refused", [], 0)


@pytest.mark.parametrize("patience", [None, timedelta(hours=1)])
def test_no_day_goes_on_by_itself_after_a_halt_in_a_pause(shop: Shop, patience: timedelta | None) -> None:
    with leading_day(shop, then(REFUSED, "pause: 3s"), EVICT, patience=patience) as team:
        team.waits(2, what=FOR_TIME)
        halt(team)
        resume(team)
        if patience:
            team.waits(2, "was lifted")
        else:
            assert team.result()[:2] == (4, "cut short")
    assert shop.evictions() == 0


def test_a_step_that_a_crash_cut_short_waits_for_a_person_if_a_halt_came_since(shop: Shop) -> None:
    day = kill_in_step_two(shop, REFUSED, CORDON_FOR_LONG)
    for words in (["halt"], ["revert", "--all"], ["resume", "--reason", "it is up"]):
        assert run_simian(*words, cwd=shop.folder).returncode == 0
    refused = run_simian("day", "go-on", cwd=shop.folder)
    assert (refused.returncode, "is no longer running" in " ".join(refused.stderr.split())) == (3, True)
    with leading_day(shop, REFUSED, CORDON_FOR_LONG) as team:
        assert (team.waits(2, "was lifted").id, shop.cordoned()) == (day, [])
        team.give("go-on")
        until("the cordon", shop.cordoned)


def test_each_try_has_its_own_steady_state(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampling, "AFTER", 0.3)
    cordon = CORDON.replace("2s", "1h")
    with leading_day(shop, then(cordon, "steady_state: [{workload: shop/web}]")) as team:
        until("the cordon", shop.cordoned, every=0.02)
        halt(team)
        team.waits(1, what=FOR_RESUME)
        end_holds(monkeypatch, until_measured=True)
        resume(team)
        team.waits(1)
        team.give("go-on")
        assert team.result()[:2] == (0, "done")
        first, second = json.loads(team.run("report", team.id, "--format", "json")[1])["runs"]
    times = [[str(measured) for measured in each["probes"][0]["measured"]] for each in (first, second)]
    assert all(times) and not set(times[0]) & set(times[1])


def test_day_with_a_failed_step_offers_no_pause() -> None:
    day = GameDayProgress("day", "", planned=[PlannedStep(), PlannedStep()], current=1)
    day.step(1).state = "done"
    assert [offer.label for offer in offers(day)] == ["Pause before step 2", STOP]
    day.step(1).state = "bad"
    assert [offer.label for offer in offers(day)] == [STOP]
    assert "step 1 has stopped" in state_text(day)
