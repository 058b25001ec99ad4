"""With ``restart_callers: true``, a latency fault moves its callers' connections to the proxy pods, and back."""

import json
from datetime import timedelta
from functools import partial

import pytest

from simian_army.actions.revert import revert_faults
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.game_day_steps import Step
from simian_army.agent.requested_fault import find_monkey
from simian_army.agent.temporary_monkeys import monkey_for_request
from simian_army.app.context import read_config
from simian_army.app.queries.coverage import read_coverage
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.kubernetes.pods import Preemption
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.proxy_faults import Errors
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.pods.pod_feeds import PodFeeds
from simian_army.results.base.run_record import read_record
from simian_army.results.fleet.summary_codes import CALLER_PASSED, NOT_EXPOSED
from tests.stories.game_days import GameDays, states
from tests.stories.namespace_summaries import SUMMARIES, entry, publish
from tests.stories.pooled_caller import (
    FRONT,
    LATENCY,
    PROXY_PODS,
    add_caller,
    caller_objects,
    configure,
    halt,
    hold_to_the_end,
    inject,
    pooled_caller,
    verdict_of,
    wait_for,
    wait_for_delay,
    wait_for_sample,
)
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    INCONCLUSIVE,
    NOON,
    OPT_IN,
    denials,
    disruption_budget,
    events,
    finish,
    monkey,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tools.cluster.waiting import PATIENT, until
from tools.command import run_simian

pytestmark = pytest.mark.slow

EVICT_FRONT = monkey("evict", "pod-evict", select="{labels: app=front}")


@pytest.fixture(autouse=True)
def front(shop, monkeypatch):
    with pooled_caller(shop, monkeypatch) as caller:
        yield caller


def steps_of(app, run):
    """Return the run's steps in order. Each eviction appears as ``evict``."""
    steps = []
    for event in events(app, Phase.INTENDED, Phase.INJECTED, Phase.DELAYED, Phase.RESTORED, Phase.REVERTED, run=run):
        if IntentData.of(event).is_restart:
            steps.append("evict")
        elif IntentData.of(event).fault != "pod-evict":
            steps.append(str(event.phase))
    return steps


def stranded(verdict):
    return [note for note in verdict.explanation.notes if "lose their connections" in note]


def coverage_of_front(app):
    cell = next(row for row in read_coverage(app).workloads if row.name == "shop/front").cells["service-latency"]
    return cell.state


def test_caller_that_is_measured_through_its_own_caller_is_restarted(shop, front):
    port = shop.get("Service", "front")["spec"]["ports"][0]["port"]
    edge, service = caller_objects("edge", "shop", "/products", port)
    edge["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://front:80"]
    shop.create(edge, service)
    shop.annotate("Deployment", "front", "simian-army/request", None)
    with shop.app() as app:
        run = inject(app)
        hold_to_the_end(app, run, front)
        assert steps_of(app, run).count("evict") == 6


def test_callers_are_moved_to_the_proxy_and_back(shop, front):
    with shop.app() as app:
        run = inject(app)
        verdict = hold_to_the_end(app, run, front)
        assert steps_of(app, run) == [
            "intended",
            "injected",
            *["evict"] * 3,
            "delayed",
            "restored",
            *["evict"] * 3,
            "reverted",
        ]
        (fault,) = read_record(events(app, run=run)).injected
        assert coverage_of_front(app) == "passed"
        assert app.context.ledger.verify() == []
    (caller,) = verdict.callers
    assert (verdict.kind, caller.name, caller.exposed, caller.errors) == ("passed", FRONT, True, Errors())
    assert caller.during_ms - caller.before_ms > 300
    assert fault.hold == 60
    assert (front.connected(), front.proxy_pods(), stranded(verdict)) == ([], [], [])


def test_two_replicas_are_restarted_with_at_least_one(shop, front):
    shop.change("Deployment", "front", {"spec": {"replicas": 2}})
    assert shop.server.settle(60)
    configure(shop, budget="at_least_one: true")
    with shop.app() as app:
        assert hold_to_the_end(app, inject(app), front).kind == "passed"
    assert shop.evictions() == 4


def test_pooled_caller_is_not_exposed_without_the_setting(shop, front):
    configure(shop, budget="cooldown: 0s", callers="true")
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
        assert coverage_of_front(app) != "passed"
        inject(app, hour=2)  # the result blocks no later fault
    assert (verdict.kind, verdict.callers[0].exposed, shop.evictions()) == ("inconclusive", False, 0)
    assert "restart_callers: true" in verdict.explanation.next[0].text


def test_run_without_any_client_is_inconclusive(shop, front):
    front.has_other_clients = False
    configure(shop, callers="false")
    with shop.app() as app:
        run = inject(app)
        skip_time(shop, app, 60)
        assert verdict_of(app, run).kind == "inconclusive"


def test_delayed_connections_do_not_pass_a_route_that_never_failed(shop, front):
    front.delayed_seconds = 0
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
    assert (verdict.kind, verdict.callers[0].exposed, verdict.callers[0].used_proxy) == ("inconclusive", False, True)


def test_one_connected_pod_is_not_exposure_but_reveals_an_unknown_caller(shop, front):
    shop.change("Deployment", "front", {"spec": {"template": workload("Deployment", "front", {})["spec"]["template"]}})
    assert shop.server.settle(60)
    configure(shop, callers="false")
    with shop.app() as app:
        run = inject(app)
        shop.change("Deployment", "front", {"spec": {"replicas": 4}})
        assert shop.server.settle(60)
        wait_for(app, "the new pod to connect", lambda: front.addresses)
        wait_for_sample(app, front)
        skip_time(shop, app, 60)
        (caller,) = verdict_of(app, run).callers
    assert (caller.name, caller.used_proxy, caller.exposed) == (FRONT, True, False)


def test_failing_caller_fails_the_run_and_is_still_moved_back(shop, front):
    front.delayed_status = 503
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
    assert (verdict.kind, verdict.callers[0].exposed) == ("failed", True)
    assert (shop.evictions(), front.connected()) == (6, [])


def test_no_delay_is_added_to_a_caller_that_fails_through_the_proxy(shop, front):
    with shop.app() as app:
        run = inject(app)
        front.is_broken = front.is_redirected
        verdict = verdict_of(app, run)
        assert "delayed" not in steps_of(app, run)
    assert (verdict.kind, shop.evictions()) == ("inconclusive", 0)


@pytest.mark.parametrize(
    ("protect", "guard"),
    [
        pytest.param(lambda shop: shop.label("Deployment", "front", OPT_IN, None), "opt-in", id="latency label only"),
        pytest.param(lambda shop: shop.create(disruption_budget("front", 3)), "quorum", id="disruption budget"),
        pytest.param(lambda shop: shop.label("Pod", shop.pods("front")[-1], OPT_IN, "no"), "opt-in", id="one pod"),
    ],
)
def test_protected_caller_is_left_alone_and_named(shop, front, protect, guard):
    protect(shop)
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
    assert (verdict.kind, shop.evictions()) == ("inconclusive", 0)
    assert any(FRONT in note and f"{guard}:" in note for note in verdict.pods)


def test_run_counts_once_and_does_not_block_itself(shop, front):
    evict_web = monkey("web", "pod-evict", select="{labels: app=web}")
    configure(shop, EVICT_FRONT, evict_web, budget="per_day: 2, concurrent: 1", safety="min_age: 1h")
    shop.clock.passed += 3601
    with shop.app() as app:
        assert hold_to_the_end(app, inject(app), front).kind == "passed"
        assert shop.evictions() == 6
        skip_time(shop, app, 3601)
        assert run_monkey(app, "evict").taken, "the second of two faults today"
        wait_for(app, "the eviction to end", lambda: not app.fault_holder.active.open())
        assert "per_day" in denials(run_monkey(app, "web"))["budget"]


def test_restarted_caller_has_a_cooldown(shop, front):
    configure(shop, EVICT_FRONT)
    with shop.app() as app:
        hold_to_the_end(app, inject(app), front)
        assert "cooldown" in denials(run_monkey(app, "evict"))["budget"]


def test_waiver_covers_the_proxy_pods_and_the_restarts(shop, front):
    configure(shop, EVICT_FRONT, safety=f"{ALWAYS_BLACKOUT}\nwaivable: [cooldown, hours]")
    waiver = Waiver(("cooldown", "hours"), "ann", "retest")
    with shop.app() as app:
        assert app.engine.fire(replace(app.monkeys_by_name["evict"], waiver=waiver), NOON).taken
        finish(app)
        fired = app.engine.fire(replace(app.monkeys_by_name["slow"], waiver=waiver), NOON)
        assert fired.taken, denials(fired)
        verdict = hold_to_the_end(app, fired.run.id, front)
    assert (verdict.kind, shop.evictions()) == ("passed", 7)


@pytest.mark.parametrize(
    "stop",
    [
        pytest.param(lambda _shop, app: halt(app), id="halt"),
        pytest.param(lambda shop, _app: shop.label("Service", "web", LATENCY, None), id="lost consent"),
    ],
)
def test_nothing_is_restarted_after(shop, front, stop):
    with shop.app() as app:
        run = inject(app)
        wait_for_delay(app, run, front)
        stop(shop, app)
        verdict = verdict_of(app, run)
    assert (verdict.kind, shop.evictions(), front.is_redirected()) == ("inconclusive", 3, False)
    assert FRONT in stranded(verdict)[0]


@pytest.mark.parametrize(
    ("stop", "result"),
    [
        pytest.param(lambda _shop, app: halt(app), "inconclusive", id="halt"),  # it also ends the measuring
        pytest.param(lambda shop, _app: shop.label("Service", "web", LATENCY, None), "passed", id="lost consent"),
    ],
)
def test_second_restart_is_cancelled_by(shop, front, stop, result):
    with shop.app() as app:
        run = inject(app)
        wait_for_delay(app, run, front)
        shop.create(disruption_budget("front", 3))  # holds back the evictions until the stop is in place
        skip_time(shop, app, 60)
        wait_for(app, "the Service to be restored", lambda: events(app, Phase.RESTORED, run=run))
        stop(shop, app)
        shop.change("PodDisruptionBudget", "front", {"spec": {"minAvailable": 1}})
        verdict = verdict_of(app, run)
    assert (verdict.kind, shop.evictions()) == (result, 3), verdict
    assert FRONT in stranded(verdict)[0]


def test_proxy_pods_are_deleted_if_they_cannot_be_told_to_remove_the_delay(shop, front):
    with shop.app() as app:
        run = inject(app)
        wait_for_delay(app, run, front)
        with shop.refusing("PATCH", "/pods/"):
            skip_time(shop, app, 60)
            verdict_of(app, run)
        assert not events(app, Phase.RESTORED, run=run)
    assert (shop.evictions(), front.is_redirected(), front.proxy_pods()) == (3, False, [])


def test_revert_does_not_wait_for_the_second_restart(shop, front):
    with shop.app() as app, running_agent(app):
        run = inject(app)
        until("the delay", lambda: events(app, Phase.OBSERVED, run=run), PATIENT)
        reverted = revert_faults(app.context, run, "enough", by_agent=True)
        assert (reverted.held, front.is_redirected()) == (0, False)
        until("the proxy pods to be deleted", lambda: events(app, Phase.REVERTED, run=run), PATIENT)
    assert (shop.evictions(), front.connected()) == (6, [])


def test_why_and_a_dry_run_show_who_would_be_restarted(shop, capsys):
    why(["service", "shop/web"], config=shop.config, as_json=True)
    warnings = json.loads(capsys.readouterr().out)["warnings"]
    with shop.app(dry_run=True) as app:
        (checked,) = run_monkey(app, "slow").taken
    assert checked.plan.pod_counts == {FRONT: 3}
    assert set(checked.plan.warnings) <= set(warnings) & set(checked.warnings)
    assert shop.evictions() == 0


def test_game_day_step_can_restart_callers(shop, front):
    shop.configure(cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    measures = MeasureOptions(restart_callers=True)
    step = Step(fault="service-latency", use="latency", params={"latency": 600}, measures=measures)
    with shop.app() as app:
        step_monkey = monkey_for_request(app.monkeys, step.json() | {"hold": 60})
        run = app.engine.fire_at("service shop/web", step_monkey, NOON).run.id
        verdict = hold_to_the_end(app, run, front)
    assert (verdict.kind, verdict.callers[0].measured, shop.evictions()) == ("passed", True, 6)


def test_game_day_whose_probe_feels_no_delay_is_inconclusive(shop, page):
    step = "{fault: service-latency, use: latency, target: service shop/web, params: {latency: 600}, hold: 12s}"
    code, report = GameDays(shop).run(step, steady_state=f"[{{http: '{page.url}'}}]")
    assert (code, states(report)) == (INCONCLUSIVE, ["inconclusive"])
    assert "restart_callers: true" in str(report["steps"][0]["verdict"]["explanation"]["next"])


def test_delay_that_nothing_feels_is_not_tested_under_expect_any(shop, page):
    step = "{fault: service-latency, target: service shop/web, params: {latency: 600}, hold: 12s, expect: any}"
    code, report = GameDays(shop).run(step, steady_state=f"[{{http: '{page.url}'}}]")
    assert code == 0
    assert states(report) == ["done"]
    assert report["verdict"]["result"] == "not tested"


@pytest.mark.parametrize(
    ("setting", "outcome"),
    [("restart_callers", ("passed", CALLER_PASSED)), ("callers", ("not tested", NOT_EXPOSED))],
)
def test_summary_shows_the_callers_own_result_and_no_restarts(shop, front, setting, outcome):
    configure(shop, **{setting: "true"})
    shop.config.write_text(f"{shop.config.read_text()}{SUMMARIES}\n")
    with shop.app() as app:
        hold_to_the_end(app, inject(app), front)
    publish(shop)
    assert [(fault.result, fault.code) for fault in entry(shop, "front").faults] == [outcome]


def test_game_day_object_keeps_to_its_namespace(shop, front):
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}})
    add_caller(shop, "billing", "bank")
    with shop.app(dry_run=True) as app:
        (unrestricted,) = run_monkey(app, "slow").taken
        (restricted,) = app.engine.fire(replace(app.monkeys_by_name["slow"], only_in="shop"), shop.clock.now()).taken
    assert set(unrestricted.plan.pod_counts) == {FRONT, "bank/Deployment/billing"}
    assert set(restricted.plan.pod_counts) == {FRONT}
    assert "billing" not in str(restricted.warnings)


def test_step_needs_a_fault_with_proxy_pods(shop):
    with pytest.raises(ConfigError, match=r"steps\[0\].restart_callers"):
        GameDays(shop).run("{fault: pod-evict, target: shop/web, restart_callers: true}")


def test_setting_needs_a_fault_with_proxy_pods(shop):
    shop.configure(monkey("pods", "pod-evict", restart_callers="true"))
    with pytest.raises(ConfigError, match=r"monkeys\[0\].restart_callers"):
        read_config(shop.config)


def test_retest_closes_a_callers_failure_after_inject_with_restarts(shop, front):
    def start(app, request):
        chosen, name = find_monkey(app.engine_context, app.monkeys, request)
        fire = partial(app.engine.fire_at, name) if name else app.engine.fire
        fired = fire(chosen, shop.clock.now())
        assert fired.taken, denials(fired)
        return fired.run.id

    shop.configure(cluster=PROXY_PODS, budget="", safety=f"waivable: [cooldown, hours]\n{ALWAYS_BLACKOUT}")
    waiver = Waiver(("cooldown", "hours"), "ann", "drill")
    hold = timedelta(minutes=1)
    request = FaultRequest(
        "service-latency",
        "shop/web",
        {"latency": 600},
        hold,
        measures=MeasureOptions(restart_callers=True),
        waiver=waiver,
    )
    shop.change(
        "Service", "web", {"spec": {"clusterIP": "127.0.0.1", "ports": shop.get("Service", "front")["spec"]["ports"]}}
    )
    shop.annotate("Service", "web", "simian-army/request", "/healthy")
    front.delayed_status = 503
    with shop.app() as app:
        failed = start(app, request)
        assert verdict_of(app, failed).kind == "failed"
        finish(app)
        assert run_simian("analyse", failed, "--cause", "no timeout", cwd=shop.folder).returncode == 0

        front.delayed_status = 200
        retest = start(app, FaultRequest("", "", retest=failed, waiver=waiver))
        verdict = hold_to_the_end(app, retest, front)
        assert verdict.kind == "passed", verdict
        assert coverage_of_front(app) == "passed"
    assert shop.evictions() == 12


def test_webhooks_refusal_ends_the_restarts_of_a_caller(shop, front):
    refusal = 'admission webhook "pods.example.com" denied the request: the operator restarts it'
    with shop.app() as app, shop.refusing("/eviction", message=refusal):
        run = inject(app)
        verdict = hold_to_the_end(app, run, front)
        assert steps_of(app, run).count("evict") == 1
    assert any("may still restart" in note for note in verdict.explanation.notes)


def test_preemption_by_a_restarted_caller_ends_the_fault(shop, front, monkeypatch):
    shop.change("Deployment", "front", {"spec": {"template": {"spec": {"priority": 1000}}}})
    assert shop.server.settle(60)
    preemption = Preemption("shop/front-1", "batch/report-1")
    monkeypatch.setattr(PodFeeds, "preemptions", lambda _, groups, *_rest: [preemption] if FRONT in groups else [])
    configure(shop, safety="min_age: 0s")
    with shop.app() as app:
        run = inject(app)
        verdict = verdict_of(app, run)
        assert steps_of(app, run).count("evict") <= 3, "nothing is restarted again"
    assert verdict.kind == "inconclusive"
    assert "preempted pod batch/report-1" in verdict.explanation.cause
