"""An owner annotates a failed workload, and its monkey retests it. No operator takes part."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from itertools import islice

import pytest

from simian_army.agent import agent
from simian_army.agent.announcements import announced_runs
from simian_army.agent.retest import plan_retest
from simian_army.app.retests import read_retest_statuses
from simian_army.core.events.approvals import APPROVE
from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.model.owner_retests import ANALYSED, RETEST
from simian_army.platforms.kubernetes.workloads import health
from simian_army.results.explain.retest_status import RetestStage, retest_advice
from simian_army.results.runs.run_results import result_of
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.announcing import announcing
from tests.stories.failures import DELETE_WEB, run_that_fails, simian
from tests.stories.owners import WEB, Leader, leading
from tests.stories.shop import OPT_IN, OPT_OUT, Shop, events, finish, monkey, result, running_agent, skip_time, workload
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

API = "shop/Deployment/api"
RARELY = "{mean: 100d}"
NO_LIMITS = "cooldown: 0s, max_percent: 100"


@pytest.fixture
def chat() -> Iterator[Receiver]:
    with receiver() as web_hook:
        yield web_hook


def configure(shop: Shop, budget: str = "cooldown: 0s", **settings: str) -> None:
    """Let the monkey ``pods`` delete a pod of ``web``, or of a new Deployment ``api``."""
    if not any(each["metadata"]["name"] == "api" for each in shop.server.objects("Deployment")):
        shop.create(workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=3))
        assert shop.server.settle(BUSY)
    settings = {"select": "{names: [web-*, api-*]}", **settings}
    shop.configure(monkey("pods", "pod-delete", **settings), budget=f"{budget}, max_percent: 100")


def request(leader: Leader, name: str = "web", **about: str) -> str:
    """Let a workload fail, and its owner request the retest. The failed run is named after the workload."""
    leader.annotate(f"{leader.record_failure(f'{name}-run', name, **about)}: fixed", name)
    return f"{name}-run"


def add_workloads(shop: Shop, *names: str) -> None:
    shop.create(*(workload("Deployment", name, {OPT_IN: "enabled"}, replicas=3) for name in names))


@contextmanager
def opted_out(shop: Shop, *names: str) -> Iterator[None]:
    for name in names:
        shop.label("Deployment", name, OPT_OUT, "true")
    yield
    for name in names:
        shop.label("Deployment", name, OPT_OUT, None)


def denying_guards(leader: Leader, run: str) -> set[str]:
    return {guard for event in events(leader.app, Phase.DENIED, run=run) for guard in SummaryData.of(event).denied_by}


@pytest.mark.slow
def test_annotation_leads_to_a_closed_failure(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FAILURES_INTERVAL", 0.05)
    monkeypatch.setattr(agent, "RETESTS_INTERVAL", 0.05)
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)
    with shop.app() as app, running_agent(app) as running:
        leader = Leader(shop, app, running)
        shop.annotate("Deployment", "web", RETEST, f"{run}: the node was full")
        (analysis,) = until("the analysis", leader.analyses, BUSY)
        assert analysis.author == "an unnamed editor"
        assert analysis.causes[0].why == "the node was full"
        assert leader.blocked() == set()
        assert leader.open_runs() == [run]

        assert shop.server.settle(BUSY)
        assert leader.status().earliest == leader.next_run()
        running.retests.follow(app.engine.new_run(app.monkeys_by_name["pods"], leader.next_run()))
        until("the failure to close", lambda: not leader.open_runs(), BUSY)
        assert leader.status().ignored == {RETEST: "closed"}
    assert shop.get("Deployment", "web")["metadata"]["annotations"][RETEST] == f"{run}: the node was full"


@pytest.mark.slow
def test_retests_follow_the_random_fault_one_by_one_and_the_oldest_first(shop: Shop) -> None:
    add_workloads(shop, "other")
    configure(shop, select="{names: [web-*, api-*, other-*]}")
    with leading(shop) as leader:
        leader.record_failure("api-run", "api")
        request(leader, "web")
        leader.annotate("api-run: fixed", "api")
        assert leader.status("api").earliest == leader.next_run()

        with opted_out(shop, "web", "api"):  # or the random fault might close a failure
            scheduled = leader.start_next()
        assert leader.injected(scheduled) == ["shop/Deployment/other"]
        assert leader.continue_series() == ""
        finish(leader.app)
        assert leader.retested_by(leader.continue_series()) == "web-run"
        assert leader.continue_series() == ""
        assert leader.finish_series() == ["api-run"]
        assert leader.open_runs() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "minutes"),
    [("{every: 2h}", 60), ("{every: 20m}", 20), ("{cron: '0 14 * * *', between: '09:00-14:10'}", 10)],
)
def test_no_retest_starts_late(shop: Shop, schedule: str, minutes: int) -> None:
    configure(shop, schedule=schedule)
    with leading(shop) as leader:
        request(leader, "web")
        request(leader, "api")
        leader.agent.retests.follow(leader.wait_for_next())
        skip_time(shop, leader.app, (minutes - 5) * 60)
        assert leader.retested_by(leader.continue_series()) == "web-run"
        finish(leader.app)
        skip_time(shop, leader.app, 5 * 60)
        assert leader.continue_series() == ""


@pytest.mark.slow
def test_new_leader_continues_the_series(shop: Shop) -> None:
    configure(shop, each_group=RARELY)
    with leading(shop) as first:
        request(first)
        first.start_next()
    with leading(shop) as second:
        second.agent.retests.resume()
        assert second.finish_series() == ["web-run"]


@pytest.mark.slow
@pytest.mark.parametrize("budgets", [{"budget": "cooldown: 0s, per_day: 5"}, {"own": "{per_day: 5}"}])
def test_retests_take_half_of_per_day_as_predicted(shop: Shop, budgets: dict[str, str]) -> None:
    names = ["one", "two", "three", "four"]
    pods = monkey("pods", "pod-delete", budget=budgets.get("own", "{}"))
    add_workloads(shop, *names)
    shop.configure(pods, budget=f"{budgets.get('budget', 'cooldown: 0s')}, max_percent: 100")
    with leading(shop) as leader:
        for name in names:
            leader.record_failure(f"{name}-run", name)
        skip_time(shop, leader.app, 86400)
        for name in names:
            leader.annotate(f"{name}-run: fixed", name)
        earliest = leader.status("four").earliest
        assert earliest - leader.next_run() >= timedelta(days=1)

        assert leader.run_retests() == ["one-run", "two-run", "three-run"]
        assert leader.run_retests() == []
        assert leader.injected(leader.start_next())  # the other half is left
        finish(leader.app)


@pytest.mark.slow
def test_twenty_fixes_close_within_three_working_days(shop: Shop) -> None:
    names = [f"app{number}" for number in range(20)]
    add_workloads(shop, *names)
    pods = monkey("pods", "pod-delete", select="{names: [app*]}", schedule="{cron: '0 10,11 * * mon-fri'}")
    shop.configure(pods, budget="per_day: 20, cooldown: 1h")
    with leading(shop) as leader:
        for name in names:
            leader.record_failure(f"{name}-run", name)
        skip_time(shop, leader.app, 86400)
        for name in names:
            shop.annotate("Deployment", name, RETEST, f"{name}-run: fixed")
        leader.agent.failures.run_once()
        times = list(islice(leader.app.monkeys.upcoming("pods", shop.clock.now()), 6))
        assert {status.earliest for status in read_retest_statuses(leader.app).values()} <= set(times)

        for _ in times:
            leader.start_next()
            leader.finish_series()
        assert leader.open_runs() == []


@pytest.mark.slow
def test_retest_replaces_the_random_fault_that_would_use_the_budget_up(shop: Shop) -> None:
    configure(shop, "cooldown: 0s, per_day: 2")
    with leading(shop) as leader:
        request(leader)  # its failure was the first fault of the day
        assert leader.retested_by(leader.start_next()) == "web-run"


@pytest.mark.slow
def test_retest_replaces_a_random_fault_if_runs_come_faster_than_verdicts(shop: Shop) -> None:
    configure(shop, schedule="{every: 10s}", select="{names: [web-*, api-*]}")
    with leading(shop) as leader:
        leader.record_failure("web-run")
        assert leader.injected(leader.start_next()) == [API]
        leader.annotate("web-run: fixed")
        assert leader.retested_by(leader.start_next()) == "web-run"


@pytest.mark.slow
def test_dry_run_shows_one_retest_after_each_run(shop: Shop) -> None:
    configure(shop, dry_run="true")
    with leading(shop) as leader:
        request(leader, "web")
        request(leader, "api")
        assert [leader.run_retests() for _ in range(3)] == [["web-run"], ["api-run"], ["web-run"]]
        assert len(events(leader.app, Phase.INTENDED)) == 2  # the two failures
        assert leader.status().stage is RetestStage.DRY_RUN


@pytest.mark.slow
def test_denied_request_waits_and_lets_the_next_one_go_first(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as leader:
        request(leader, "web")
        request(leader, "api")
        with opted_out(shop, "web"):
            assert leader.status().stage is RetestStage.DENIED
            assert leader.status().guard == "opt-in"
            assert leader.run_retests() == ["api-run"]
        assert leader.run_retests() == ["web-run"]


@pytest.mark.slow
def test_retest_waits_for_the_cooldown_as_predicted(shop: Shop) -> None:
    configure(shop, "cooldown: 5h", select="{names: [web-*]}")
    with leading(shop) as leader:
        cooldown_ends = shop.clock.now() + timedelta(hours=5)
        request(leader)
        earliest = leader.status().earliest
        assert cooldown_ends - timedelta(minutes=1) <= earliest < cooldown_ends + timedelta(hours=2)
        while leader.next_run() < earliest:
            assert leader.run_retests() == []
        assert leader.run_retests() == ["web-run"]


@pytest.mark.slow
def test_blackout_does_not_hide_the_denial_that_lasts(shop: Shop) -> None:
    shop.configure(DELETE_WEB, safety="blackouts: [{daily: '13:00-11:00'}]")
    with leading(shop) as leader, opted_out(shop, "web"):
        request(leader)
        assert leader.status().guard == "opt-in"


def test_earliest_time_assumes_quick_verdicts(shop: Shop) -> None:
    configure(shop, schedule="{every: 1m}")
    with leading(shop) as leader:
        request(leader, "web")
        request(leader, "api")
        statuses = read_retest_statuses(leader.app)
        assert statuses[API].earliest == statuses[WEB].earliest


def test_rare_schedule_still_gives_a_time(shop: Shop) -> None:
    month = (shop.clock.now().month + 5) % 12 + 1
    configure(shop, schedule=f"{{cron: '0 10 1 {month} *'}}")
    with leading(shop) as leader:
        request(leader)
        assert leader.status().earliest == leader.next_run()


@pytest.mark.slow
def test_first_live_monkey_that_can_close_the_failure_replaces_a_removed_one(shop: Shop) -> None:
    configure(shop)
    shop.configure(
        monkey("dry", "pod-delete", dry_run="true"),
        monkey("other-fault", "pod-evict"),
        monkey("elsewhere", "pod-delete", select="{names: [api-*]}"),
        monkey("renamed", "pod-delete"),
        monkey("last", "pod-delete"),
        budget="cooldown: 0s, max_percent: 100",
    )
    with leading(shop) as leader:
        request(leader, monkey="removed")
        assert leader.status().monkey == "renamed"
        assert plan_retest(leader.app.engine.context, leader.app.monkeys, "web-run").monkey.name == "renamed"
        assert leader.run_retests("last") == []
        assert leader.run_retests("renamed") == ["web-run"]
        assert leader.open_runs() == []


@pytest.mark.slow
def test_workload_is_spared_while_its_unused_request_is_gone(shop: Shop) -> None:
    configure(shop, select="{names: [web-*]}")
    with leading(shop) as leader:
        request(leader)
        leader.annotate(None)
        assert leader.status().stage is RetestStage.WITHDRAWN
        why = " ".join(simian(shop, "why", "shop/web").stdout.split())
        assert "spare the workload" in why
        assert "next run: allowed" not in why
        run = leader.start_next()
        assert "retest-wait" in denying_guards(leader, run)
        assert leader.finish_series() == []

        leader.annotate("web-run: fixed")
        assert leader.run_retests() == ["web-run"]


@pytest.mark.slow
def test_new_cause_ends_the_sparing_without_a_retest(shop: Shop) -> None:
    configure(shop, select="{names: [web-*]}")
    with leading(shop) as leader:
        request(leader)
        leader.annotate(None)
        leader.annotate("web-run: we accept the risk", key=ANALYSED)
        assert leader.status().stage is RetestStage.NOT_REQUESTED
        assert leader.run_retests() == []
        assert leader.injected(leader.start_next()) == [WEB]


@pytest.mark.slow
def test_unreadable_request_is_neither_used_nor_withdrawn(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as leader:
        request(leader)
        with shop.refusing("GET", "/deployments"):
            assert (leader.status().stage, leader.status().guard) == (RetestStage.DENIED, "platform")
            assert leader.run_retests() == []


@pytest.mark.slow
@pytest.mark.parametrize("interruption", ["halt", "restart"])
def test_our_own_interruption_does_not_use_the_request_up(shop: Shop, interruption: str) -> None:
    shop.configure(monkey("pods", "scale-down, params: {to: 3}", select="{names: [web]}", hold="5m"))
    with leading(shop) as leader:
        failed = fail_scale_down(leader)
        leader.annotate(f"{failed}: fixed")
        retest = leader.start_retest()
        assert leader.injected(retest) == [WEB]
        if interruption == "halt":
            simian(shop, "halt", "--reason", "an incident")
            leader.app.engine.context.halts.read_now()
            result(leader.app, retest)
            assert simian(shop, "resume", "--reason", "it is over").returncode == 0
        else:
            leader.app.fault_holder.start()
            leader.app.fault_holder.stop(agent.GRACE, "the agent was stopped", has_successor=True)
    with leading(shop) as leader:
        leader.app.recovery.recover()
        assert result(leader.app, retest)["outcome"] == "inconclusive"
        assert shop.server.settle(BUSY)
        assert leader.status().stage is RetestStage.SCHEDULED


def fail_scale_down(leader: Leader) -> str:
    """Let the pod that a scale-down has removed find no node, until the run has failed."""
    shop = leader.shop
    run = leader.start_next()
    assert leader.injected(run) == [WEB]
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
    assert shop.server.settle(BUSY)
    skip_time(shop, leader.app, 301)
    until("the revert", lambda: leader.app.fault_holder.tick() or events(leader.app, Phase.REVERTED, run=run), BUSY)
    assert shop.server.settle(BUSY)
    skip_time(shop, leader.app, 301)
    assert result(leader.app, run)["outcome"] == "bad"
    shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
    finish(leader.app)
    assert shop.server.settle(BUSY)
    return run


@pytest.mark.slow
def test_dependency_is_spared_the_fault_that_failed_its_caller_until_the_fix_has_rolled_out(shop: Shop) -> None:
    configure(shop)
    others = monkey("others", "pod-evict", select="{names: [web-*]}")
    shop.configure(DELETE_WEB, others, budget=NO_LIMITS)
    with leading(shop) as leader:
        leader.record_failure("failed", "web", callers=("api",))
        shop.change("Deployment", "api", {"spec": {"template": {"spec": {"nodeSelector": {"pool": "none"}}}}})
        leader.annotate("failed: fixed", "api")
        assert denying_guards(leader, leader.start_next()) == {"retest-wait"}
        assert leader.injected(leader.start_next("others")) == [WEB]


@pytest.mark.slow
def test_monkeys_present_select_applies(shop: Shop) -> None:
    configure(shop, select="{names: [api-*]}")
    with leading(shop) as leader:
        request(leader)
        assert leader.status().stage is RetestStage.NEEDS_OPERATOR
        assert leader.injected(leader.start_next()) == [API]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "callers", "retested"),
    [
        ({"each_group": "{mean: 9 days, min: 5 days}"}, (), "failed"),
        ({"each_group": "{mean: 9 days, min: 5 days}"}, ("api",), ""),
        ({"budget": "{cooldown: 2 working days}"}, (), ""),
    ],
)
def test_each_group_min_applies_only_to_another_workload(shop: Shop, settings, callers, retested: str) -> None:
    configure(shop)
    shop.configure(monkey("pods", "pod-delete", **settings))
    with leading(shop) as leader:
        leader.record_failure("failed", "web", callers=callers)
        leader.annotate("failed: fixed", *callers)
        assert leader.retested_by(leader.start_retest()) == retested


@pytest.mark.slow
def test_retest_needs_its_monkeys_approval(shop: Shop) -> None:
    configure(shop, approval="{expires: 30m}", each_group="{mean: 9 days, min: 5 days}")
    with leading(shop) as leader:
        request(leader)
        request(leader, "api")
        unapproved = leader.start_retest()
        assert leader.status().stage is RetestStage.RUNNING
        assert leader.continue_series() == ""  # the pending approval has ended the series
        leader.annotate(None, "api")
        leader.wait_for_next()
        leader.app.approval_watcher().run_once()
        assert leader.injected(unapproved) == []
        assert leader.status().guard == "approval"

        approved = leader.start_retest()  # the denial has not used the request up
        shop.annotate("Namespace", "shop", APPROVE, approved)
        leader.app.approval_watcher().run_once()
        finish(leader.app)
        assert leader.open_runs() == ["api-run"]


@pytest.mark.slow
def test_approved_retest_is_denied_if_another_rollout_has_begun(shop: Shop) -> None:
    approved_pods = monkey("pods", "pod-delete", select="{names: [web-*]}", approval="{expires: 30m}")
    shop.configure(approved_pods, budget="cooldown: 0s, max_percent: 100", safety="quorum: {whole: false}")
    with leading(shop) as leader:
        request(leader)
        run = leader.start_retest()
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
        shop.change("Deployment", "web", {"spec": {"replicas": 5}})
        shop.annotate("Namespace", "shop", APPROVE, run)
        assert shop.server.settle(BUSY)
        leader.app.approval_watcher().run_once()

        assert leader.injected(run) == []
        assert "awaits a retest" in str(events(leader.app, Phase.DENIED, run=run)[-1].data)
        assert leader.status().stage is RetestStage.WAITS_FOR_ROLLOUT


@pytest.mark.slow
def test_approved_retest_is_denied_if_its_request_was_removed(shop: Shop) -> None:
    configure(shop, approval="{expires: 30m}")
    with leading(shop) as leader:
        request(leader)
        run = leader.start_retest()
        leader.annotate(None)
        shop.annotate("Namespace", "shop", APPROVE, run)
        leader.app.approval_watcher().run_once()
        assert leader.injected(run) == []
        assert leader.status().stage is RetestStage.WITHDRAWN


@pytest.mark.slow
def test_workload_is_spared_until_its_fix_has_rolled_out(shop: Shop) -> None:
    others = monkey("others", "pod-evict", select="{names: [web-*]}")
    shop.configure(DELETE_WEB, others, safety="quorum: {whole: false}")
    with leading(shop) as leader:
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
        leader.record_failure("web-run")
        shop.change("Deployment", "web", {"spec": {"replicas": 5}})
        leader.annotate("web-run: fixed")
        assert leader.status().stage is RetestStage.WAITS_FOR_ROLLOUT
        for name in ("pods", "others"):
            run = leader.start_next(name)
            assert leader.injected(run) == []
            assert "retest-wait" in denying_guards(leader, run)

        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        until("the rollout", lambda: leader.status().stage is RetestStage.SCHEDULED, BUSY)
        assert leader.run_retests() == ["web-run"]


@pytest.mark.slow
def test_workload_is_spared_as_a_caller_too(shop: Shop) -> None:
    front = workload("Deployment", "front", {}, replicas=2)
    front["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web:80"]
    shop.create(front)
    assert shop.server.settle(BUSY)
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    slow = monkey("slow", "service-latency, latency: 1s", use="latency", select="{names: [web]}")
    shop.configure(DELETE_WEB, slow, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    with leading(shop) as leader:
        request(leader, "front")
        shop.change("Deployment", "front", {"spec": {"template": {"spec": {"nodeSelector": {"pool": "none"}}}}})
        assert shop.server.settle(BUSY)
        assert "retest-wait" in denying_guards(leader, leader.start_next("slow"))


def test_retest_waits_for_a_rollout_even_if_all_pods_are_ready(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.configure(DELETE_WEB)
    with leading(shop) as leader:
        request(leader)
        monkeypatch.setattr(health, "motion", lambda *_: "a rollout is in progress")  # the embedded ones are instant
        assert leader.status().stage is RetestStage.WAITS_FOR_ROLLOUT


@pytest.mark.slow
def test_request_waits_for_the_other_failed_workloads_analysis(shop: Shop) -> None:
    configure(shop, select="{names: [web-*]}")
    with leading(shop) as leader:
        leader.record_failure("failed", "web", callers=("api", "cart"))
        leader.annotate("failed: fixed", "api")
        assert leader.status("api").stage is RetestStage.WAITS_FOR_OTHERS
        assert leader.injected(leader.start_next()) == []

        leader.annotate("failed: no timeout", "cart", ANALYSED)
        run = leader.start_retest()
        assert leader.retested_by(run) == "failed"
        assert leader.injected(run) == [WEB]


@pytest.mark.slow
def test_judged_retest_uses_the_request_up_and_a_changed_value_asks_again(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as leader:
        leader.record_failure("earlier", "web", callers=("cart",))
        leader.record_failure("failed", "web", callers=("cart",))  # in fact, cart does not call web
        leader.annotate("failed: fixed", "cart")
        retest = leader.start_retest()
        assert leader.status("cart").stage is RetestStage.RUNNING
        finish(leader.app)

        assert result_of(events(leader.app, run=retest)).kind == "inconclusive"

        status = leader.status("cart")
        assert (status.stage, status.retest_run, status.left_open) == (RetestStage.LEFT_OPEN, retest, "not reached")
        assert "failed: TEXT" in retest_advice("shop/Deployment/cart", status).command
        assert leader.run_retests() == []

        leader.annotate("failed: fixed again", "cart")
        assert leader.retested_by(leader.start_retest()) == "failed"


@pytest.mark.slow
def test_retest_that_cannot_measure_the_failed_route_injects_nothing(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with leading(shop) as leader:
        request(leader, route="GET /gone")
        run = leader.start_retest()
        assert leader.retested_by(run) == "web-run"
        assert leader.injected(run) == []
        assert "write it off" in retest_advice(WEB, leader.status()).text
        assert leader.continue_series() == ""


@pytest.mark.slow
def test_retest_that_fails_blocks_the_workload_until_a_value_names_it(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with leading(shop) as leader:
        request(leader)
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
        retest = leader.start_retest()
        leader.app.fault_holder.tick()
        skip_time(shop, leader.app, 301)
        result(leader.app, retest)
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        finish(leader.app)

        leader.agent.failures.run_once()
        assert leader.blocked() == {WEB}
        assert (leader.status().stage, leader.status().run) == (RetestStage.NOT_REQUESTED, retest)

        leader.annotate(f"{retest}: the node was full")
        assert leader.injected(leader.start_retest()) == [WEB]
        finish(leader.app)
        assert leader.open_runs() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("about", "stage"),
    [
        ({"monkey": "gameday", "only_in": "shop"}, RetestStage.NEEDS_GAME_DAY),
        ({"monkey": BY_INJECT}, RetestStage.NEEDS_OPERATOR),
        ({"monkey": "manual"}, RetestStage.NEEDS_OPERATOR),
    ],
)
def test_request_that_no_scheduled_run_can_serve_only_unblocks(shop: Shop, about, stage: RetestStage) -> None:
    shop.configure(DELETE_WEB, monkey("manual", "pod-delete", schedule="{manual: true}"))
    with leading(shop) as leader:
        request(leader, **about)
        assert leader.blocked() == set()
        assert leader.status().stage is stage
        assert leader.run_retests() == []


@pytest.mark.slow
def test_run_after_a_rollout_retests_only_its_own_workload(shop: Shop) -> None:
    configure(shop, schedule="{after: rollout}")
    with leading(shop) as leader:

        def run_after_rollout(group: str) -> str:
            at = shop.clock.now()
            leader.agent.fire("pods", at, group)
            finish(leader.app)
            return leader.retested_by(events(leader.app, Phase.FIRED)[-1].run)

        request(leader, "web")
        assert leader.status().stage is RetestStage.AFTER_ROLLOUT
        assert run_after_rollout(API) == ""

        leader.record_failure("api-run", "api")
        shop.annotate("Deployment", "api", RETEST, "api-run: committed with the fix")
        assert shop.server.settle(BUSY)
        assert run_after_rollout(API) == "api-run"

        leader.record_failure("caller-run", "api", callers=("cart",))
        leader.annotate("caller-run: the monkey does not select this workload", "cart")
        assert leader.status("cart").stage is RetestStage.NEEDS_OPERATOR


@pytest.mark.slow
def test_announced_run_never_changes(shop: Shop, chat: Receiver) -> None:
    pods = monkey("pods", "pod-delete", select="{names: [web-*]}", announce="15m")
    with announcing(shop, chat, pods) as fleet:
        leader = Leader(shop, fleet.app, fleet.agent)
        fleet.announce()
        request(leader, route="GET /")  # no fault here can measure that route, so the failure stays open
        assert leader.retested_by(leader.start_next()) == ""
        assert leader.finish_series() == []

        fleet.announce()
        assert leader.retested_by(leader.start_next()) == "web-run"


@pytest.mark.slow
def test_retest_is_announced_even_if_earlier_runs_already_are(shop: Shop, chat: Receiver) -> None:
    pods = monkey("pods", "pod-delete", select="{names: [web-*]}", schedule="{every: 10m}", announce="15m")
    with announcing(shop, chat, pods) as fleet:
        leader = Leader(shop, fleet.app, fleet.agent)
        first = fleet.announce()
        request(leader)
        for minutes in (5, -5):
            fleet.wait_until(first - timedelta(minutes=minutes))
            fleet.announcer.run_once()
        announced = announced_runs(fleet.app.context.ledger, first - timedelta(minutes=1))
        assert [bool(announcement.retest) for announcement in announced] == [False, True, False]


@pytest.mark.slow
def test_plan_predicts_the_retest(shop: Shop) -> None:
    configure(shop, each_group=RARELY)
    with leading(shop) as leader:
        request(leader)
        first, second, *others = json.loads(simian(shop, "plan", "--days", "1", "--json").stdout)["fires"]
        assert first["retest"] is None
        assert second["retest"] == {"run": "web-run", "workload": WEB}
        assert [run["retest"] for run in others if run["retest"]] == []
        assert "retests  shop/web on " in simian(shop, "plan").stdout
        assert "retest of run web-run" in simian(shop, "plan", "--verbose").stdout

        assert leader.start_next() == first["run"]
        intents = events(leader.app, Phase.INTENDED, run=leader.continue_series())
        assert [event.target for event in intents] == [fault["id"] for fault in second["faults"]]
