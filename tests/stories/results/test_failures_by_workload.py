"""One run fails two teams' workloads. Each is listed, analysed, retested and reported separately."""

import json
import re
import shlex

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.results import AnalysisData
from simian_army.embedded.kube.request import Request
from simian_army.monitoring.open_faults import OpenFaultCounts
from simian_army.results.runs.failures import WorkloadFailure, read_failures
from tests.console.visitor import visiting
from tests.stories.failures import drain_that_fails_two, repair, run_that_fails_two, simian
from tests.stories.shop import EVICT_PODS, Json, Shop, events, finish, result, run_monkey
from tools.cluster.waiting import BUSY
from tools.command import run_in_terminal, run_simian

pytestmark = pytest.mark.slow

ONE = "shop/Deployment/one"
TWO = "shop/Deployment/two"


@pytest.fixture
def run(shop: Shop) -> str:
    return run_that_fails_two(shop)


def failures(shop: Shop) -> dict[str, WorkloadFailure]:
    with open_context(read_config(shop.config)) as context:
        found = read_failures(context.ledger, context.clock.now(), "", embedded=False)
    return {failure.name: failure for failure in found}


def period(shop: Shop) -> Json:
    return json.loads(simian(shop, "report", "--since", "1d", "--format", "json").stdout)


def problems(shop: Shop) -> dict[str, Json]:
    return {workload["name"]: workload["problems"][0] for workload in period(shop)["workloads"]}


def newest_row(shop: Shop) -> int:
    with open_context(read_config(shop.config)) as context:
        return context.ledger.last_seq()


def test_each_failure_has_only_its_own_explanation_and_commands(shop: Shop, run: str) -> None:
    one = failures(shop)["shop/one"]

    assert one.cause == "no room"
    assert "shop/two" not in str(one.explanation)
    assert f"analyse {run} --target shop/one " in one.analyse_command
    assert f"--retest {run} --target shop/one " in one.retest_command
    assert "--target shop/two " in simian(shop, "report", run).stdout
    assert "--target shop/two " in simian(shop, "ready", "shop/two").stdout
    assert "--target shop/one" not in simian(shop, "ready", "shop/two").stdout


def test_analysis_unblocks_only_its_target(shop: Shop, run: str) -> None:
    repair(shop)

    simian(shop, "analyse", run, "--target", "shop/one", "--cause", "quota")

    assert simian(shop, "ready", "shop/one").returncode == 0
    assert simian(shop, "ready", "shop/two").returncode == 3
    assert "simian analyse" not in simian(shop, "why", "shop/one").stdout
    assert "--target shop/two" in simian(shop, "why", "shop/two").stdout
    assert {name: each.is_analysed for name, each in failures(shop).items()} == {"shop/one": True, "shop/two": False}
    assert failures(shop)["shop/one"].is_open
    assert [cause["why"] for cause in problems(shop)[ONE]["causes"]] == ["quota"]
    assert problems(shop)[TWO]["causes"] == []


def test_only_the_last_analysis_covers_the_run(shop: Shop, run: str) -> None:
    counts = OpenFaultCounts()
    phases = []
    blocked = []
    for name in ("shop/one", "shop/one", "deployment/two"):
        analysed = simian(shop, "analyse", run, "--target", name, "--cause", name, "--json")
        phases.append(json.loads(analysed.stdout)["event"])
        with open_context(read_config(shop.config)) as context:
            counts.correct(context.ledger.attempts(context.clock.now()))
        blocked.append(counts.stopped_groups())

    assert phases == ["found", "found", "analysed"]
    assert blocked == [1, 1, 0]
    assert [cause["why"] for cause in problems(shop)[TWO]["causes"]] == ["deployment/two"]
    with shop.app() as app:
        assert AnalysisData.of(events(app, Phase.ANALYSED)[0]).owners == ("bob",)


def test_audit_lists_every_workloads_analysis_as_analysed(shop: Shop, run: str) -> None:
    simian(shop, "analyse", run, "--target", "shop/one", "--cause", "quota")
    simian(shop, "analyse", run, "--target", "shop/two", "--cause", "no room")

    for options in ((), ("--run", run)):
        _heading, first, last = simian(shop, "audit", "--phase", "analysed", *options).stdout.splitlines()
        assert re.search("analysed .* shop/one.*quota", first)
        assert re.search("analysed .* shop/two.*no room", last)
    assert "quota" not in simian(shop, "audit", "--phase", "found").stdout
    assert "quota" in simian(shop, "audit", "--phase", "found", "--json").stdout


def test_analysis_without_a_target_covers_and_names_all(shop: Shop, run: str) -> None:
    analysed = simian(shop, "analyse", run, "--cause", "no room")

    assert "shop/one is no longer blocked" in analysed.stdout
    assert "shop/two is no longer blocked" in analysed.stdout
    assert all(failure.is_analysed for failure in failures(shop).values())


def test_drained_node_is_unblocked_with_the_last_workload_that_it_failed(shop: Shop) -> None:
    run = drain_that_fails_two(shop)
    assert list(failures(shop)) == ["shop/one", "shop/two"]
    assert "shop/two" not in str(failures(shop)["shop/one"].explanation)

    simian(shop, "analyse", run, "--target", "shop/one", "--cause", "quota")
    assert simian(shop, "ready", "shop/one").returncode == 0
    assert "shop/one" not in simian(shop, "ready", "shop/two").stdout
    assert "--target shop/two" in simian(shop, "why", "node/own", "--json").stdout
    assert problems(shop)[TWO]["causes"] == []
    assert "shop/one" not in problems(shop)[TWO]["reason"]

    simian(shop, "analyse", run, "--target", "shop/two", "--cause", "no room")
    with shop.app() as app:
        assert not app.context.ledger.stopped_groups()


def test_wrong_target_records_nothing(shop: Shop, run: str) -> None:
    before = newest_row(shop)

    for name in ("shop/web", "", " ", "shop"):
        refused = simian(shop, "analyse", run, "--target", name, "--cause", "quota")
        assert refused.returncode == 2
        assert "shop/one, shop/two" in " ".join(refused.stderr.split())
    assert simian(shop, "inject", "--retest", run, "--target", "shop/web").returncode == 2
    assert simian(shop, "inject", "--retest", run, "--target", "").returncode == 2
    assert simian(shop, "inject", "pod-evict", "--target", "shop/one").returncode == 2
    assert newest_row(shop) == before


def test_printed_retest_closes_only_its_own_failure(shop: Shop, run: str) -> None:
    repair(shop)
    simian(shop, "analyse", run, "--target", "shop/two", "--cause", "no room")
    analysed = run_simian("analyse", run, "--target", "shop/one", "--cause", "no room", cwd=shop.folder, COLUMNS="500")
    (retest,) = re.findall(r"simian (inject --retest .*)", analysed.stdout)

    retested = run_simian(*shlex.split(retest), cwd=shop.folder)

    assert retested.returncode == 0, retested
    assert list(failures(shop)) == ["shop/two"]
    assert "The failure of shop/one is closed" in simian(shop, "report", run).stdout
    report = period(shop)
    assert report["fixed"] == [ONE]
    assert report["failing"] == [TWO]
    totals = report["coverage"]
    assert f"**{totals['tested']} of {totals['opted_in']} workloads" in simian(shop, "report", "--since", "1d").stdout
    assert f"--retest {run} --target shop/two" in report["advice"][-1]["command"]


def test_period_report_counts_every_failure_that_one_retest_closed(shop: Shop, run: str) -> None:
    repair(shop)
    simian(shop, "analyse", run, "--cause", "no room")

    simian(shop, "inject", "--retest", run)

    assert period(shop)["fixed"] == [ONE, TWO]
    assert all("passed" in problem["retest"] for problem in problems(shop).values())


def test_deleted_workload_is_not_counted_as_failing(shop: Shop, run: str) -> None:
    shop.server.answer(Request("DELETE", "/apis/apps/v1/namespaces/shop/deployments/two", b"", {}))

    report = period(shop)

    assert report["failing"] == [ONE]
    assert f"analyse {run} --target shop/one" in report["advice"][-1]["command"]


def test_console_analyses_only_the_workload_on_its_page(shop: Shop, run: str) -> None:
    shop.config.write_text(shop.config.read_text() + "\nconsole: {start: true}\n")
    with visiting(shop) as visitor:
        visitor.post(f"/analyse?run={run}&target={ONE}", why1="quota")

    assert {name: each.is_analysed for name, each in failures(shop).items()} == {"shop/one": True, "shop/two": False}


def test_report_in_a_terminal_is_plain_text(shop: Shop, run: str) -> None:
    shown = run_in_terminal("report", run, cwd=shop.folder).stdout

    assert shown.count("simian analyse") == 2
    assert "**" not in shown
    assert " -c " not in shown
    assert max(map(len, shown.splitlines())) <= 100
    assert " -c " not in run_simian("report", run, cwd=shop.folder).stdout


def test_readers_see_a_late_recovery_without_writing(shop: Shop, run: str) -> None:
    simian(shop, "analyse", run, "--target", "shop/one", "--cause", "no room")
    repair(shop)
    before = newest_row(shop)

    status = json.loads(simian(shop, "status", "--json").stdout)
    report = json.loads(simian(shop, "report", run, "--format", "json").stdout)
    why = simian(shop, "why", "shop/one")
    with visiting(shop) as visitor:
        page = visitor.get("/report", run=run).text

    assert status["open"] == [], "the check also covers shop/two, which has not been analysed"
    assert "shop/one was healthy when checked at" in report["summary"]
    assert "shop/one was healthy when checked at" in page
    assert report["evidence"]["last"] == before
    assert "quorum" not in why.stdout
    assert newest_row(shop) == before


@pytest.mark.parametrize("closer", ["analyse", "leader"])
def test_end_that_nobody_watched_has_no_duration(shop: Shop, run: str, closer: str) -> None:
    repair(shop)

    if closer == "analyse":
        simian(shop, "analyse", run, "--cause", "no room")
    with shop.app() as app:
        if closer == "leader":
            app.recovery.recover()
            finish(app)
        ends = [EndData.of(event) for event in events(app, Phase.CLOSED) if event.target]

    assert [end.recovered for end in ends] == [None, None]
    report = simian(shop, "report", run).stdout
    assert "was healthy when checked at" in report
    assert "recovered at" not in report


def test_eviction_that_a_new_leader_finds_recovered_in_time_passes_without_a_duration(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    assert shop.server.settle(BUSY)

    with shop.app() as app:
        app.recovery.recover()
        outcome = result(app, run)

    assert outcome["outcome"] == "clean"
    assert outcome["recovered"] is None


def test_pause_does_not_stop_resilience_tests(shop: Shop, run: str) -> None:
    tests = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 2h}}"
    shop.configure(EVICT_PODS, tests, budget="concurrent: 2")

    of_pods, of_tests = simian(shop, "plan").stdout.split("\ntests: ")

    assert "is paused" in of_pods
    assert "next on" not in of_pods
    assert "next on" in of_tests


def test_shared_period_report_has_causes_and_teams_but_no_local_path(shop, run):
    page = simian(shop, "report", "--since", "1d", "--format", "html").stdout

    assert "2 workloads: 1 ann, 1 bob" in page
    assert f"simian analyse {run}" in page
    assert str(shop.folder) not in page


def test_history_of_one_workload_has_only_its_row(shop, run):
    with visiting(shop) as visitor:
        assert "shop/two" in visitor.get("/history", workload="shop").text
        assert "shop/two" not in visitor.get("/history", workload="shop/one").text
