"""``simian once`` injects immediately, under the same guards as the agent, and reverts its held faults on exit."""

import json
import os
import re
import signal

import pytest

from simian_army.agent.client import AgentClient
from simian_army.app.context import open_context, read_config
from simian_army.cli.once import once
from simian_army.cli.revert import revert
from simian_army.cli.runs import local_progress
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Evidence
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from tests.stories.holds import end_holds
from tests.stories.shop import (
    DONE,
    EVICT_PODS,
    FAILED,
    INCONCLUSIVE,
    REFUSED,
    Shop,
    agent_if,
    events,
    monkey,
    when_cordoned,
)
from tools.cluster.waiting import until
from tools.command import run_simian

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])


@with_and_without_agent
def test_one_named_target_is_hit_and_a_refusal_is_explained(
    shop: Shop, capsys: pytest.CaptureFixture[str], agent: bool
) -> None:
    pod = shop.pods("web")[2]
    with agent_if(shop, agent):
        for target, words in (("shop/cart", "simian-army/opt-out=true"), ("shop/checkout", "PDB shop/checkout")):
            assert once("pods", config=shop.config, target=target) == REFUSED
            assert words in capsys.readouterr().out
        for name, target, suggestion in (("podz", "shop/web", "pods"), ("pods", "shop/chekout", "shop/checkout")):
            refused = run_simian("once", name, "--target", target, "-c", str(shop.config), cwd=shop.folder)
            assert refused.returncode == UsageError.exit_code
            assert suggestion in refused.stdout + refused.stderr
        assert once("pods", config=shop.config, target=f"shop/{pod}") == DONE
    assert pod in capsys.readouterr().out
    assert [line for line in shop.writes() if "/pods/" in line] == [
        f"POST /api/v1/namespaces/shop/pods/{pod}/eviction 201"
    ]


def test_a_reason_that_holds_for_several_pods_is_printed_once(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(monkey("pods", "pod-evict", select="{names: [web-*]}"), budget="per_node: 0")
    assert once("pods", config=shop.config) == REFUSED
    (line,) = (line for line in capsys.readouterr().out.splitlines() if "by budget" in line)
    assert "and 3 more by budget" in line


@pytest.mark.slow
@with_and_without_agent
def test_the_report_of_a_run_is_written_when_it_is_over(shop: Shop, agent: bool) -> None:
    file = shop.folder / "report.xml"
    with agent_if(shop, agent):
        assert once("pods", config=shop.config, target="shop/checkout", report=file) == REFUSED
        assert "denied by quorum: PDB shop/checkout" in file.read_text()
        assert once("pods", config=shop.config, target="shop/web", report=file) == DONE
    with open_context(read_config(shop.config)) as context:
        run = next(event.run for event in context.ledger.query(phase=Phase.JUDGED))
    again = run_simian("report", run, "-o", "again.xml", "-c", str(shop.config), cwd=shop.folder)
    assert (again.returncode, again.stderr) == (0, "")
    assert (shop.folder / "again.xml").read_text() == file.read_text()
    assert f"did you mean {run}" in run_simian("report", run[:-1], "-c", str(shop.config), cwd=shop.folder).stderr
    period = run_simian("report", "--since", "1d", "-c", str(shop.config), cwd=shop.folder)
    assert "| shop/web | pod-evict: passed (unmeasured). shop/web lost a pod" in period.stdout


@pytest.mark.slow
@with_and_without_agent
def test_the_effect_of_a_held_fault_is_shown_before_it_is_reverted(
    shop: Shop, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, agent: bool
) -> None:
    end_holds(monkeypatch)
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h"))
    with agent_if(shop, agent):
        assert once("nodes", config=shop.config) == DONE
    words = re.findall(r"^ +(\w+) +node node-a", capsys.readouterr().out, re.MULTILINE)
    assert words == ["injected", "observed", "reverted"]


@pytest.mark.slow
@with_and_without_agent
def test_a_fault_that_the_platform_refuses_is_printed_once(
    shop: Shop, capsys: pytest.CaptureFixture[str], agent: bool
) -> None:
    with agent_if(shop, agent), shop.refusing("/eviction", code=403, message="a webhook denied the request"):
        assert once("pods", config=shop.config, target="shop/web") == REFUSED
    assert re.sub(r"\s+", " ", capsys.readouterr().out).count("a webhook denied the request") == 1


@pytest.mark.slow
@with_and_without_agent
def test_a_measurement_without_effect_is_printed_once(
    shop: Shop, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, agent: bool
) -> None:
    monkeypatch.setattr(NodeCordon, "observe", lambda *_: Evidence(holds=False, detail="new pods are still placed"))
    end_holds(monkeypatch)
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h"))
    with agent_if(shop, agent):
        assert once("nodes", config=shop.config) == INCONCLUSIVE
    assert capsys.readouterr().out.count("new pods are still placed") == 1


@pytest.mark.slow
@with_and_without_agent
def test_a_group_that_does_not_recover_in_time_fails_the_command(shop: Shop, agent: bool) -> None:
    shop.configure(EVICT_PODS, safety="recovery_limit: 1s")
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node for new pods of web
    with agent_if(shop, agent):
        assert once("pods", config=shop.config, target="shop/web") == FAILED


def test_an_empty_option_never_means_any_target(shop: Shop) -> None:
    for option in ("--target", "--fault", "--namespace"):
        refused = run_simian("once", "pods", option, "", "-c", str(shop.config), cwd=shop.folder)
        assert (refused.returncode, f"{option} is empty" in refused.stderr) == (2, True)
    assert shop.writes() == []


@pytest.mark.slow
def test_a_named_target_is_hit_though_chance_or_a_percentage_would_select_none(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(monkey("pods", "pod-evict", each_group="{mean: 5 working days}"))
    assert once("pods", config=shop.config, target="shop/web") == DONE
    capsys.readouterr()
    shop.configure(monkey("pods", "pod-evict, mode: {fixed-percent: 10}"))
    assert once("pods", config=shop.config) == REFUSED
    assert "0 of 6" in capsys.readouterr().out
    assert once("pods", config=shop.config, target="shop/web") == DONE


@pytest.mark.slow
def test_a_dry_run_changes_nothing_and_cannot_be_undone_by_an_option(shop: Shop) -> None:
    done = run_simian("once", "pods", "--dry-run", "-c", str(shop.config), cwd=shop.folder)
    assert (done.returncode, "would be injected" in done.stdout) == (DONE, True)
    shop.configure(EVICT_PODS, dry_run=True)
    assert once("pods", config=shop.config, dry_run=False) == DONE
    assert shop.writes() == []


@pytest.mark.slow
def test_one_fault_of_several_is_chosen_by_name(shop: Shop) -> None:
    both = monkey("pods", "ONE").replace("{fault: ONE}", "{faults: [{fault: pod-evict}, {fault: pod-delete}]}")
    shop.configure(both)
    assert once("pods", config=shop.config, target="shop/web", fault="pod-delete") == DONE
    assert shop.evictions() == 0
    with pytest.raises(UsageError, match="did you mean pod-evict"):
        once("pods", config=shop.config, fault="pod-evikt")


# A fault that is held


@pytest.mark.slow
def test_ctrl_c_reverts_what_the_command_holds(shop: Shop) -> None:
    with when_cordoned(shop, lambda: os.kill(os.getpid(), signal.SIGINT)):
        assert once("nodes", config=shop.config) == INCONCLUSIVE
    assert shop.cordoned() == []
    with shop.app() as app:
        assert len(events(app, Phase.REVERTED)) == 1


@pytest.mark.slow
def test_while_it_holds_a_fault_it_answers_simian_revert_and_refuses_everything_else(shop: Shop) -> None:
    answers: list[object] = []

    def use_other_commands() -> None:
        with open_context(read_config(shop.config)) as context:
            client = AgentClient(context.ledger, context.event_factory, context.clock)
            request = client.request("once", "pods")
            answers.append(until("an answer", lambda: client.answers(request), 60)[0].phase)
        answers.append(revert("", every=True, config=shop.config, reason="enough"))

    with when_cordoned(shop, use_other_commands):
        assert once("nodes", config=shop.config) == INCONCLUSIVE
    assert answers == [Phase.SKIPPED, 0]
    assert shop.cordoned() == []
    assert shop.evictions() == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "taken", "result"),
    [("shop/web", 1, "passed"), ("shop/web --dry-run", 1, "not tested"), ("shop/checkout", 0, "not tested")],
)
def test_json_is_one_document(shop, arguments, taken, result):
    done = run_simian("once", "pods", "--json", "--target", *arguments.split(), cwd=shop.folder)
    document = json.loads(done.stdout)
    assert (document["taken"], document["verdict"]["result"]) == (taken, result)
    assert document["verdict"]["exit_code"] == done.returncode


@pytest.mark.slow
def test_json_of_a_refused_request_has_a_verdict(shop):
    with agent_if(shop, runs=True):
        done = run_simian("once", "pods", "--json", "--target", "shop/nothing", cwd=shop.folder)
    verdict = json.loads(done.stdout)["verdict"]
    assert (verdict["result"], verdict["exit_code"], done.returncode) == ("not tested", 2, 2)


@pytest.mark.slow
def test_json_names_the_run_after_an_error(shop, monkeypatch):
    def fail(*_arguments):
        raise LedgerError("the ledger is gone")

    monkeypatch.setattr(local_progress, "wait_until_settled", fail)
    done = run_simian("once", "pods", "--json", "--target", "shop/web", cwd=shop.folder)
    assert (done.returncode, json.loads(done.stdout)["taken"]) == (INCONCLUSIVE, 1)


@pytest.mark.slow
@with_and_without_agent
def test_hint_for_an_ineligible_target_can_be_pasted(
    shop: Shop, capsys: pytest.CaptureFixture[str], agent: bool
) -> None:
    shop.configure(EVICT_PODS)
    with agent_if(shop, agent):
        assert once("pods", target="shop/cart", config=shop.config) == REFUSED
    printed = capsys.readouterr().out
    assert "TARGET" not in printed
    (target,) = set(re.findall(r"simian why '(.*?)'", printed))
    why([target], config=shop.config)
    assert "opt-out=true" in capsys.readouterr().out
