"""If a group does not recover in time, further faults on it are blocked until the run is analysed."""

import json
from contextlib import nullcontext
from datetime import timedelta

import pytest

from simian_army.actions.recovered_faults import check_recoveries
from simian_army.app.context import open_context, read_config
from simian_army.app.notices import sending_notices
from simian_army.forecast.one_run import forecast
from tests.monitoring.notifications.receiver import receiver
from tests.stories.failures import DELETE_WEB, run_that_fails, simian
from tests.stories.notifications import notices
from tests.stories.shop import NOON, Shop, denials, finish, monkey, result, run_monkey, skip_time


@pytest.mark.slow
def test_a_failed_run_stops_its_group_for_months_until_it_is_explained(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)
        reason = denials(run_monkey(app, "pods", 2))["recovery"]
        assert run in reason
        assert "3 of 4 pods of shop/Deployment/web" in reason
    shop.clock.passed += timedelta(days=40).total_seconds()
    with shop.app() as app:
        app.recovery.recover()
        assert denials(run_monkey(app, "pods", 4))["recovery"] == reason
    assert run in simian(shop, "status").stdout
    assert f"simian analyse {run}" in simian(shop, "why", "shop/web").stdout
    explained = simian(shop, "analyse", run, typed="the node was cordoned\nwatch cordons\nann\n\n")
    assert "shop/web is no longer blocked" in explained.stdout
    assert "the node was cordoned" in simian(shop, "audit", "--run", run).stdout
    with shop.app() as app:
        assert run_monkey(app, "pods", 6).taken


def test_a_cause_alone_opens_no_remedy(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    assert "--cause" in simian(shop, "analyse", run, "--reason", "bad image tag").stderr
    for mistake in (["--cause", " "], ["--cause", "bad image tag", "--done", "1"]):
        assert simian(shop, "analyse", run, *mistake).returncode == 2

    recorded = simian(shop, "analyse", run, "--cause", "bad image tag")

    assert (recorded.returncode, "--done" in recorded.stdout) == (0, False)
    assert json.loads(simian(shop, "report", "--since", "1d", "--format", "json").stdout)["open_remedies"] == []
    assert "| bad image tag | none |" in simian(shop, "report", run).stdout
    assert "owner:" not in simian(shop, "audit", "--run", run).stdout
    assert simian(shop, "analyse", run, "--done", "1").returncode == 2


def test_the_explanation_may_come_from_a_file(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    interrupted = simian(shop, "analyse", run, typed="the node was cordoned\nwatch cordons\nann\nnobody knew\n")
    assert interrupted.returncode == 130
    file = shop.folder / f"analysis-{run}.yaml"
    assert f"simian analyse {run} --file {file.name}" in interrupted.stderr
    template = shop.folder / "template.yaml"
    template.write_text(simian(shop, "analyse", run, "--template").stdout)
    for incomplete, missing in ((file, "whys[1].remedy"), (template, "whys[0].remedy")):
        refused = simian(shop, "analyse", run, "--file", incomplete.name)
        assert (refused.returncode, missing in refused.stderr) == (2, True)
        incomplete.write_text(incomplete.read_text().replace('""', '"watch nodes"'))
        assert simian(shop, "analyse", run, "--file", incomplete.name).returncode == 0
    assert f"did you mean {run}" in simian(shop, "analyse", run[:-1], "--file", file.name).stderr


@pytest.mark.slow
def test_a_monkey_with_stages_widens_after_clean_runs_and_goes_back_after_a_failed_one(shop: Shop) -> None:
    shop.configure(
        monkey(
            "pods",
            "pod-delete, mode: {fixed: 4}",
            select="{labels: app=web}",
            stages="{steps: [1, 50%, 100%], widen_after: 2}",
        ),
        safety="quorum: {keep: 0, whole: false}",
        budget="cooldown: 0s, max_percent: 100, per_group: 9, concurrent: 9",
    )
    deleted = []
    for hour in range(4):  # each time in a new process: the ledger knows the stage
        with shop.app() as app:
            outcome = run_monkey(app, "pods", hour)
            deleted.append(len(outcome.taken))
            result(app, outcome.run.id)
            finish(app)
    assert deleted == [1, 1, 2, 2]
    with shop.app() as app:
        run_that_fails(shop, app, 5)
        entry = app.monkeys_by_name["pods"]
        coming = forecast(app.engine.context, entry, NOON + timedelta(hours=6), entry.find())
        assert coming.exposure.limit == 2
    report = json.loads(simian(shop, "status", "--json").stdout)
    assert report["stages"]["pods"]["stage"] == 2
    assert report["stopped"][0]["group"] == "shop/Deployment/web"


@pytest.mark.slow
def test_remedies_are_open_until_somebody_closes_them(shop: Shop) -> None:
    def open_remedies() -> list[str]:
        report = json.loads(simian(shop, "report", "--since", "1d", "--format", "json").stdout)
        return [cause["remedy"] for cause in report["open_remedies"]]

    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    assert "has not been analysed yet" in simian(shop, "analyse", run, "--done", "1").stderr
    recorded = simian(shop, "analyse", run, typed="no room\nadd a node\nann\nno alert\nadd an alert\nbob\n\n")
    assert f"simian analyse {run} --done NUMBER" in recorded.stdout
    for mistake in (["--done", "1", "--done", "3"], ["--done", "1", "--template"], ["--reason", "merged"]):
        assert simian(shop, "analyse", run, *mistake).returncode == 2
    assert open_remedies() == ["add a node", "add an alert"]
    for closed in (1, 0):
        assert f"closed {closed} remed" in simian(shop, "analyse", run, "--done", "1", "--reason", "merged").stdout
    assert open_remedies() == ["add an alert"]
    assert simian(shop, "audit", "--run", run).stdout.count("(merged): add a node") == 1


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
@pytest.mark.parametrize("is_led", [False, True])
def test_an_analysis_is_told_by_the_command_unless_a_leader_does(shop: Shop, is_led: bool) -> None:
    shop.label("Namespace", "shop", "simian-army/owner", "team-shop")
    with receiver() as web_hook:
        shop.configure(DELETE_WEB, more=notices(web_hook.url(), "on: [analysed], owners: [team-shop], "))
        with shop.app() as app:
            run = run_that_fails(shop, app)
            if not is_led:
                app.context.lease.release()
            with sending_notices(app.context) if is_led else nullcontext():
                simian(shop, "analyse", run, typed="no room\nadd a node\nann\n\n")
    (notice,) = web_hook.got
    assert "What: no room (remedy: add a node; owner: ann)" in notice["message"]


@pytest.mark.slow
def test_repaired_workload_is_seen_to_recover_without_a_leader_or_an_analysis(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node where web may run
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        app.fault_holder.tick()
        skip_time(shop, app, 301)
        assert result(app, run)["outcome"] == "bad"

    with open_context(read_config(shop.config), clock=shop.clock) as context:
        assert check_recoveries(context) == []
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        assert shop.server.settle(60)
        assert [end.run for end in check_recoveries(context)] == [run]
