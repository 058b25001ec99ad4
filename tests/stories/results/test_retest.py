"""From a failed run, `simian analyse` and `simian inject --retest` lead to a pass that closes the failure."""

import os
import re
import shlex
import signal
from datetime import timedelta

import pytest

from simian_army.actions.retest import check_retest
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.retest import plan_retest
from simian_army.agent.temporary_monkeys import monkey_for_injection
from simian_army.app.build import App
from simian_army.core.events.approvals import still_pending
from simian_army.core.events.event import BY_INJECT, Phase, Run
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.report.periods import read_period
from simian_army.report.remedies import causes_in
from simian_army.results.runs.run_results import result_of
from simian_army.results.verdict import retests
from tests.stories.failures import (
    DELETE_WEB,
    NO_IMAGE,
    find_targets,
    record_failure,
    run_printed_retest,
    run_that_fails,
    simian,
)
from tests.stories.shop import (
    INCONCLUSIVE,
    NOON,
    OPT_IN,
    REFUSED,
    Shop,
    agent_if,
    approved_meanwhile,
    events,
    finish,
    meanwhile,
    monkey,
    pending_run,
    result,
    run_monkey,
    skip_time,
    workload,
)
from tools.cluster.waiting import until
from tools.command import run_simian

WEB = "shop/Deployment/web"
COOLDOWN = "cooldown: 1h, max_percent: 100"


def planned_targets(app: App, run: str) -> list[Target]:
    return [fault.target for fault in plan_retest(app.engine.context, app.monkeys, run).faults.values()]


@pytest.mark.slow
@pytest.mark.parametrize("tried_to_measure", [True, False])
def test_retest_tries_to_measure_only_if_the_failed_run_did(shop: Shop, tried_to_measure: bool) -> None:
    with shop.app() as app:
        run = record_failure(app, BY_INJECT, Fault("pod-evict", find_targets(app, "pod", "web-*")[0]))
        if tried_to_measure:
            gap = SteadyStateData(unmeasured=Reason(Code.OTHER, "web has no Service"))
            event = app.context.event_factory.create(Phase.MEASURED, Run(run, BY_INJECT, NOON, ""), payload=gap)
            app.context.ledger.append(event)
        assert plan_retest(app.engine.context, app.monkeys, run).monkey.measures.traffic is tried_to_measure


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_two_printed_commands_close_a_failure(shop: Shop, has_agent: bool) -> None:
    shop.configure(DELETE_WEB, budget=COOLDOWN, safety="waivable: [cooldown]")
    with shop.app() as app:
        run = run_that_fails(shop, app)
        analyse = result_of(events(app, run=run)).explanation.next[-1].command
    shop.clock.passed = 0  # the commands use the machine's clock

    with agent_if(shop, has_agent):
        analysed = run_simian(*shlex.split(analyse)[1:], cwd=shop.folder)
        (retest,) = re.findall(r"simian (inject --retest .*)", analysed.stdout.replace("\\\n", ""))
        retested = run_simian(*shlex.split(retest), cwd=shop.folder)

    assert ("--cause" in analyse, "--waive cooldown" in retest) == (True, True), analysed
    assert retested.returncode == 0, retested
    with shop.app() as app:
        outcome = events(app, Phase.JUDGED)[-1]
        assert outcome.entry == "pods"
        assert [retest.state for retest in OutcomeData.of(outcome).results[WEB].retests] == ["closed"]
        retest_began = events(app, Phase.INTENDED)[-1].at
        period = read_period(app.context.ledger, retest_began, outcome.at, "test")
        assert [(each.name, each.tests) for each in period.workloads] == [(WEB, 1)]
        assert period.fixed == (WEB,)
    for nothing_to_retest in (run, outcome.run, "unknown"):
        assert simian(shop, "inject", "--retest", nothing_to_retest).returncode == 2


@pytest.mark.slow
def test_retest_waits_for_its_monkeys_approval(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-delete", select="{labels: app=web}", approval="{}"))
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
    with approved_meanwhile(shop):
        retested = simian(shop, "inject", "--retest", run)
    assert "This run closes the failure" in retested.stdout, retested


def test_retest_keeps_the_hold_within_the_monkeys_limit(shop: Shop) -> None:
    shop.configure(monkey("nodes", "node-cordon", hold="1h"))
    with shop.app() as app:
        cordon = Fault("node-cordon", find_targets(app, "node", "node-a")[0], hold=timedelta(minutes=30), groups=(WEB,))
        run = record_failure(app, "nodes", cordon)
        assert plan_retest(app.engine.context, app.monkeys, run).monkey.hold == cordon.hold
    shop.configure(monkey("nodes", "node-cordon", hold="5m"))
    with shop.app() as app, pytest.raises(Refused, match="hold"):
        planned_targets(app, run)


def test_prompt_starts_from_the_observed_cause(shop: Shop) -> None:
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
    simian(shop, "analyse", run, typed="\nfix the tag\nann\n\n")
    with shop.app() as app:
        assert [cause.why for cause in causes_in(events(app, run=run))] == [NO_IMAGE]


def test_without_waivers_the_analysis_names_the_end_of_the_cooldown(shop: Shop) -> None:
    shop.configure(DELETE_WEB, budget=COOLDOWN)
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
    printed = " ".join(simian(shop, "analyse", run, "--cause", "bad image tag").stdout.split())
    assert ("wait until" in printed, "--waive" in printed, "eligible" in printed) == (True, False, False)


@pytest.mark.parametrize(("waivable", "remedy"), [("[cooldown]", "--waive cooldown"), ("[]", "the cooldown is 1 h")])
def test_analysis_before_the_fix_names_only_the_limits_that_outlast_it(shop: Shop, waivable: str, remedy: str) -> None:
    shop.configure(DELETE_WEB, budget=COOLDOWN, safety=f"waivable: {waivable}")
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        app.fault_holder.tick()
        skip_time(shop, app, 301)
        assert result(app, run)["outcome"] == "bad"
        assert app.context.ledger.open_faults()
        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "pods", NOON, "")))
        retest = check_retest(app.context, run)
    assert remedy in str(retest)
    assert [denial.guard for denial in retest.denials] == ([] if "--waive" in remedy else ["budget"])


@pytest.mark.slow
def test_route_that_cannot_be_measured_stops_the_retest(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = record_failure(
            app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]), route="Service shop/old"
        )
    pods = shop.pods("web")
    refused = simian(shop, "inject", "--retest", run)
    assert (refused.returncode, shop.pods("web")) == (REFUSED, pods)
    assert "Service shop/old" in " ".join(refused.stdout.split())


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        (monkey("other", "pod-evict"), "pods no longer exists"),
        (monkey("pods", "pod-evict"), "not configured to inject pod-delete"),
        (monkey("pods", "pod-delete", select="{labels: app=checkout}"), "no longer finds"),
    ],
)
def test_changed_monkey_cannot_retest(shop: Shop, changed: str, reason: str) -> None:
    shop.configure(changed)
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
        with pytest.raises(Refused, match=reason):
            planned_targets(app, run)


def test_retest_repeats_every_failed_fault_with_its_parameters(shop: Shop) -> None:
    with shop.app() as app:
        pods = [*find_targets(app, "pod", "web-*")[:2], find_targets(app, "pod", "checkout-*")[0]]
        run = record_failure(app, BY_INJECT, *(Fault("container-kill", pod, undo={"container": "b"}) for pod in pods))
        retest = plan_retest(app.engine.context, app.monkeys, run)
    assert retest.monkey.name == BY_INJECT
    assert sorted(fault.target.group for fault in retest.faults.values()) == ["shop/Deployment/checkout", WEB, WEB]
    assert [fault.params for fault in retest.faults.values()] == [{"container": "b"}] * 3


def test_retest_follows_the_role(shop: Shop) -> None:
    shop.create(workload("StatefulSet", "db", {OPT_IN: "enabled"}, replicas=3))
    shop.label("Pod", "db-0", "role", "primary")
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-evict", find_targets(app, "pod", "db-0")[0]))
        shop.label("Pod", "db-0", "role", "replica")
        with pytest.raises(Refused, match="role=primary"):
            planned_targets(app, run)
        shop.label("Pod", "db-1", "role", "primary")
        assert [pod.name for pod in planned_targets(app, run)] == ["db-1"]


def test_retest_of_a_drain_follows_the_pods(shop: Shop) -> None:
    with shop.app() as app:
        run = record_failure(app, "gameday", Fault("node-drain", find_targets(app, "node", "node-b")[0], groups=(WEB,)))
        assert [node.name for node in planned_targets(app, run)] == ["node-a"]


@pytest.mark.slow
def test_loop_closes_with_the_configuration_of_init(shop: Shop) -> None:
    shop.config.unlink()
    assert run_simian("init", "--context", "here", "--live", cwd=shop.folder).returncode == 0
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    with shop.app() as app:
        pods = replace(app.monkeys_by_name["pods"], waiver=Waiver(("hours",), "ann", "tests run at any hour"))
        run = run_that_fails(shop, replace(app, monkeys=replace(app.monkeys, by_name={"pods": pods})))
    shop.clock.passed = 0
    assert "This run closes the failure" in run_printed_retest(shop.folder, run).stdout


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_failure_that_is_left_out_is_named_beforehand(shop: Shop, has_agent: bool) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        pods = [find_targets(app, "pod", name)[0] for name in ("web-*", "checkout-*")]
        run = record_failure(app, "pods", *(Fault("pod-delete", pod) for pod in pods))
    left_out = "cannot close the failure of shop/Deployment/checkout"
    assert left_out in " ".join(simian(shop, "analyse", run, "--cause", "typo").stdout.split())
    with agent_if(shop, has_agent):
        printed = run_printed_retest(shop.folder, run).stdout
    assert printed.index(left_out) < printed.index("injected"), printed


def test_monkey_in_dry_run_says_that_it_closes_nothing(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-delete", dry_run="true"))
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
    assert "closes no failure" in run_printed_retest(shop.folder, run).stdout
    assert shop.writes() == []


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_ctrl_c_withdraws_a_retest_that_waits_for_approval(shop: Shop, has_agent: bool) -> None:
    shop.configure(monkey("pods", "pod-delete", select="{labels: app=web}", approval="{}"))
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))

    def interrupt() -> None:
        until("the wait for approval", lambda: pending_run(shop))
        os.kill(os.getpid(), signal.SIGINT)

    with agent_if(shop, has_agent), meanwhile(interrupt):
        retested = simian(shop, "inject", "--retest", run)
    with shop.app() as app:
        assert still_pending(app.context.ledger, events(app, Phase.PENDING)) == []
    assert (retested.returncode, shop.writes()) == (REFUSED, []), retested


def test_approval_keeps_the_measurement_of_callers(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-delete", select="{labels: app=web}", approval="{}"))
    with shop.app() as app:
        app.engine.fire(replace(app.monkeys_by_name["pods"], measures=MeasureOptions(callers=True)), shop.clock.now())
        (pending,) = still_pending(app.context.ledger, events(app, Phase.PENDING))
    assert pending.run.measures.callers


@pytest.mark.slow
def test_retest_of_a_scale_down_closes_its_failure(shop: Shop) -> None:
    shop.configure()
    request = FaultRequest("scale-down", "shop/web", {"to": 3}, timedelta(seconds=3), is_measured=False)
    with shop.app() as app:
        run = app.engine.fire_at("shop/web", monkey_for_injection(app.monkeys, request), shop.clock.now()).run.id
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
        until("the revert", lambda: app.fault_holder.tick() or events(app, Phase.REVERTED))
        skip_time(shop, app, 301)
        assert result(app, run)["outcome"] == "bad"
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        until("four ready pods", lambda: shop.get("Deployment", "web")["status"].get("readyReplicas") == 4)
        finish(app)
    shop.clock.passed = 0
    retested = run_printed_retest(shop.folder, run)
    assert "This run closes the failure" in retested.stdout, retested


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_retest_that_leaves_its_failure_open_is_inconclusive(shop: Shop, has_agent: bool, monkeypatch) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
    monkeypatch.setattr(retests, "_describe_gap", lambda *_: "its pods failed then, and were not watched")
    with agent_if(shop, has_agent):
        retested = simian(shop, "inject", "--retest", run)
    assert retested.returncode == INCONCLUSIVE
    assert "INCONCLUSIVE  The failure of shop/web stays open." in retested.stdout
    assert "were not watched" in " ".join(retested.stdout.split())
