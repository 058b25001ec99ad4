"""``simian ready`` blocks a release while its workload has an active fault or an unanalysed failure."""

import json
import shlex
from typing import Any

import pytest

from simian_army.cli import ready as ready_command
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.ledger import SqlLedger
from tests.released.crashed_agent import SAVED, put_ledger
from tests.stories.failures import DELETE_WEB, run_that_fails, simian, stuck_cordon
from tests.stories.shop import EVICT_PODS, Shop, events, monkey, result, run_monkey, running_agent, skip_time
from tools.cluster.waiting import until

SCALE_WEB = monkey("some", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h")
ANALYSIS = "the node was cordoned\nwatch cordons\nann\n\n"


def ask(shop: Shop, *words: str) -> dict[str, Any]:
    done = simian(shop, "ready", *words, "--json")
    answer: dict[str, Any] = json.loads(done.stdout)
    assert answer["exit_code"] == done.returncode
    return answer


def states(shop: Shop, name: str = "shop/web") -> list[str]:
    return [wait["state"] for wait in ask(shop, name)["waits"]]


def follow_advice(shop: Shop, typed: str = "") -> None:
    """Type the first command that is printed for web."""
    lines = simian(shop, "ready", "shop/web").stdout.splitlines()
    command = next(line for line in lines if line.lstrip().startswith("simian "))
    done = simian(shop, *shlex.split(command.replace("TEXT", "'it is restored'"))[1:], typed=typed)
    assert done.returncode == 0, done.stderr


def with_one_good_run(shop: Shop) -> None:
    with shop.app() as app:
        result(app, run_monkey(app, "pods").run.id)


def test_a_failed_run_holds_back_its_workload_until_it_is_analysed(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)
    refused = simian(shop, "ready", "shop/web")
    assert refused.returncode == 3
    assert refused.stdout.startswith("shop/web is not ready: ")
    assert all(
        fact in refused.stdout.splitlines()[0]
        for fact in (f"run {run}", "pod-delete", "not been reviewed with `simian analyse`")
    )
    assert f"Checked: the ledger sqlite:///{shop.folder}/simian.db up to row" in refused.stdout
    for words in (["deployment/web", "-n", "shop"], ["deploy/web"], ["shop/Deployment/web"], ["-n", "shop"], ["shop"]):
        assert ask(shop, *words)["exit_code"] == 3, words
    follow_advice(shop, ANALYSIS)
    assert (
        ask(shop, "shop/web")["reason"]
        == "shop/web is ready: it has no active faults and no failed runs awaiting analysis."
    )


@pytest.mark.slow
def test_a_miswritten_name_of_a_workload_that_waits_does_not_pass_as_new(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run_that_fails(shop, app)
    assert ask(shop, "shop/web", "-n", "shop", "--allow-new")["exit_code"] == 3
    for words in (["shop/deployment/web"], ["shop/web/"], ["shop/"]):
        answer = ask(shop, *words, "--allow-new")
        assert (answer["exit_code"], "did you mean shop/web, which is currently not ready?" in answer["reason"]) == (
            4,
            True,
        )
    for name in ("shop/new", "till/web"):
        assert ask(shop, name, "--allow-new")["exit_code"] == 0


@pytest.mark.slow
def test_the_fix_for_a_pod_that_never_comes_back_can_be_released(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        assert states(shop) == ["recovering"]
        skip_time(shop, app, 301)
        result(app, run)
        assert states(shop) == ["failed"]
        follow_advice(shop, ANALYSIS)
        assert app.context.ledger.open_faults()
        assert ask(shop, "shop/web")["result"] == "ready"


@pytest.mark.slow
def test_a_fault_on_a_node_holds_back_the_workloads_on_it(shop: Shop) -> None:
    with_one_good_run(shop)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        assert (states(shop), states(shop, "node/node-a"), states(shop, "shop/checkout")) == (["held"], ["held"], [])
        several = simian(shop, "ready", "shop/checkout", "shop/web", "--json")
        assert [json.loads(line)["exit_code"] for line in several.stdout.splitlines()] == [0, 3]
        assert several.returncode == 3
        with running_agent(app):
            follow_advice(shop)
            until("the outcome", lambda: events(app, Phase.JUDGED, run=run), 60, 0.02)
    assert ask(shop, "shop/web")["result"] == "ready"


@pytest.mark.slow
def test_a_fault_on_a_service_holds_back_the_workload_behind_it(shop: Shop) -> None:
    shop.label("Service", "web", "simian-army/chaos", "enabled")
    shop.configure(
        monkey("slow", "service-latency", select="{names: [web]}", hold="1h"),
        cluster="proxy_pods: {sidecar: 'simian-army:1'}",
    )
    with shop.app() as app:
        outcome = run_monkey(app, "slow")
        assert outcome.taken, outcome.summary()
        (wait,) = ask(shop, "deployment/web", "-n", "shop")["waits"]
        assert (wait["fault"], wait["target"]) == ("service-latency", "service shop/web")


@pytest.mark.slow
def test_a_recovery_that_no_agent_sees_needs_an_analysis(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ready_command, "SystemClock", lambda: shop.clock)
    shop.configure(SCALE_WEB)
    with shop.app() as app:
        run_monkey(app, "some")
    shop.server.manager.startup = 60.0  # `revert` ends before the pod is ready
    follow_advice(shop)
    assert states(shop) == ["recovering"]
    follow_advice(shop)
    shop.clock.passed += 301
    assert states(shop) == ["unchecked"]
    follow_advice(shop, ANALYSIS)
    assert ask(shop, "shop/web")["result"] == "ready"


@pytest.mark.slow
def test_a_stuck_fault_holds_back_until_it_is_closed(shop: Shop) -> None:
    with stuck_cordon(shop) as (app, _):
        assert states(shop) == ["stuck"]
        both = simian(shop, "ready", "node/node-a").stdout
        assert both.count("\n  - ") == both.count("\n      simian ") == 2, "a reason and a command for each wait"
        app.context.lease.release()
        follow_advice(shop)
    assert (states(shop), states(shop, "node/node-a")) == ([], ["failed"])


@pytest.mark.slow
def test_a_fault_counts_that_only_the_watchdog_knows(shop: Shop) -> None:
    shop.configure(SCALE_WEB)
    with shop.app(watchdog=True) as app:
        run_monkey(app, "some")
    shop.lose_ledger()
    simian(shop, "status")  # it leaves a new ledger
    assert states(shop) == ["recorded"]
    follow_advice(shop)
    assert states(shop) == []
    assert shop.get("Deployment", "web")["spec"]["replicas"] == 4


@pytest.mark.slow
def test_records_that_cannot_be_read_are_not_taken_for_none(shop: Shop) -> None:
    with_one_good_run(shop)
    (shop.folder / "simian.records").touch()
    answer = ask(shop, "shop/web")
    assert (answer["exit_code"], "the watchdog's records cannot be read" in answer["reason"]) == (4, True)


@pytest.mark.slow
def test_a_dry_run_holds_back_nothing(shop: Shop) -> None:
    with_one_good_run(shop)
    with shop.app(dry_run=True) as app:
        assert run_monkey(app, "nodes").taken
        assert ask(shop, "shop/web")["result"] == "ready"


@pytest.mark.slow
def test_a_missing_or_new_ledger_tells_nothing(shop: Shop) -> None:
    shop.configure(EVICT_PODS, dry_run=True)
    assert "simian.db does not exist" in ask(shop, "shop/web", "--allow-new")["reason"]
    assert simian(shop, "once", "pods").returncode == 0
    answer = ask(shop, "shop/web", "--allow-new")
    assert (answer["exit_code"], "no agent has used the ledger" in answer["reason"]) == (4, True)
    (shop.folder / "simian.db").write_text("not a database, but long enough to be taken for one")
    assert ask(shop, "shop/web")["exit_code"] == 4


@pytest.mark.slow
def test_nothing_is_created_or_changed(shop: Shop) -> None:
    def files() -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in shop.folder.iterdir()}

    before = files()
    assert (ask(shop, "shop/web")["exit_code"], files()) == (4, before)
    with_one_good_run(shop)
    before = files()
    assert (ask(shop, "shop/web")["exit_code"], files()) == (0, before)


@pytest.mark.slow
def test_an_unknown_name_passes_only_as_new(shop: Shop) -> None:
    with_one_good_run(shop)
    misspelled = ask(shop, "shop/wbe", "--wait", "1h")
    assert (misspelled["exit_code"], misspelled["known"]) == (4, False)
    assert (
        "did you mean shop/web? If the workload is new or is not tested with fault injection, pass --allow-new"
        in misspelled["reason"]
    )
    new = ask(shop, "shop/wishlist", "--allow-new")
    assert (new["exit_code"], new["known"]) == (0, False)
    assert new["reason"].startswith("shop/wishlist is reported as ready only because you passed --allow-new")
    assert simian(shop, "ready", "shop/web", "shop/wbe").returncode == 4


@pytest.mark.slow
def test_wait_outlasts_a_ledger_that_is_away_and_a_fault(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ready_command, "EVERY", 0.01)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        assert ask(shop, "shop/web", "--wait", "1s")["exit_code"] == 3
        open_ledger = SqlLedger.open_earlier
        tries = list[None]()

        def open_later(*arguments: Any) -> SqlLedger:
            tries.append(None)
            if len(tries) == 1:
                raise LedgerError("no answer")
            if len(tries) == 4:
                app.fault_holder.end(run, "the test is over")
                result(app, run)
            return open_ledger(*arguments)

        monkeypatch.setattr(SqlLedger, "open_earlier", open_later)
        waited = simian(shop, "ready", "shop/web", "--wait", "1h")
    assert (waited.returncode, len(tries)) == (0, 5), "the last one reads the weaknesses"
    away, held = waited.stderr.splitlines()
    assert ("no answer" in away, "node-cordon on node node-a (run" in held) == (True, True)


@pytest.mark.parametrize("words", [[], [""], ["", "-n", "shop"], ["shop/web", "--wait", "soon"]])
def test_a_mistake_is_no_answer(shop: Shop, words: list[str]) -> None:
    refused = simian(shop, "ready", *words)
    assert (refused.returncode, refused.stdout) == (2, "")


@pytest.mark.slow
def test_ledgers_of_earlier_versions_are_read(shop: Shop) -> None:
    shop.config.write_text((SAVED / "simian.yaml").read_text())
    put_ledger(shop.folder)
    assert {"held", "failed"} <= {wait["state"] for wait in ask(shop, "shop")["waits"]}
    shop.lose_ledger()
    put_ledger(shop.folder, "older-ledger.sql")
    assert "`simian status -c" in ask(shop, "shop/web")["reason"]
    simian(shop, "status")
    assert states(shop, "node/node-g") == ["held"]
