"""A fault gets the same consent however it is requested, and `safety.by_hand` limits those without a monkey."""

import json
import re

import pytest

from simian_army.actions.check.by_hand import bypassed_limits
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.game_day_steps import Step, step_of
from simian_army.agent.temporary_monkeys import monkey_for_injection, monkey_for_step
from simian_army.app.context import read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.values import replace
from simian_army.engine.early_end import objection_to
from tests.stories.game_days import GameDays
from tests.stories.shop import DONE, REFUSED, agent_if, approved_meanwhile, denials, events, monkey, revert_all
from tools.command import run_simian

PROXY_PODS = "proxy_pods: {sidecar: 'simian-army:1'}"
FREEZE = "blackouts: [{{days: 01-01..12-31, monkeys: [{}]}}]"


@pytest.fixture(autouse=True)
def headless_service(shop):
    """The embedded cluster's addresses are invented, so they must get no requests."""
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    shop.server.writes.clear()


def label_web(shop, labels):
    """Give the workload and its Service these labels, such as ``chaos=enabled``, and nothing to inherit."""
    wanted = {"simian-army/chaos": None}
    shop.change("Namespace", "shop", {"metadata": {"labels": wanted}})
    for kind in ("ReplicaSet", "Pod"):
        for name in [each["metadata"]["name"] for each in shop.server.objects(kind)]:
            if name.startswith("web-"):
                shop.change(kind, name, {"metadata": {"labels": wanted}})
    wanted = wanted | {f"simian-army/{key}": value for key, value in re.findall(r"(\S+)=(\S+)", labels)}
    for kind in ("Deployment", "Service"):
        shop.change(kind, "web", {"metadata": {"labels": wanted}})


def fire(app, runner, target="shop/web"):
    return app.engine.fire_at(target, runner, app.context.clock.now())


def consenting(shop, fault, uses):
    """Return the entry points through which the labels allow a fault."""
    with shop.app(dry_run=True) as app:
        runners = {
            "inject": monkey_for_injection(app.monkeys, FaultRequest(fault, "shop/web")),
            "step": monkey_for_step(app.monkeys, step_of(Step(fault=fault).json())),
            **{use: monkey_for_step(app.monkeys, step_of(Step(fault=fault, use=use).json())) for use in uses},
            **app.monkeys_by_name,
        }
        denied = {name: denials(fire(app, runner)) for name, runner in runners.items()}
    return {name for name, guards in denied.items() if not guards.keys() & {"opt-in", "blast-radius"}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("labels", "allowed"),
    [
        ("chaos=enabled latency=disabled custom=enabled", set()),
        ("chaos=enabled latency.service-latency=disabled", set()),
        ("latency=enabled", {"inject", "step", "latency"}),
        ("latency=enabled chaos=disabled", {"inject", "step", "latency"}),
        ("chaos=enabled", {"chaos", "monkey"}),
        ("custom=enabled", {"custom"}),
    ],
)
def test_consent_to_latency(shop, labels, allowed):
    shop.configure(monkey("monkey", "service-latency"), cluster=PROXY_PODS)
    label_web(shop, labels)
    assert consenting(shop, "service-latency", ["chaos", "latency", "custom"]) == allowed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("labels", "allowed"),
    [
        ("chaos=disabled latency=enabled custom=enabled", set()),
        ("latency=enabled resilience=enabled", set()),
        ("chaos=enabled latency=disabled", {"inject", "step"}),
        ("custom=enabled", {"custom"}),
    ],
)
def test_consent_to_evictions(shop, labels, allowed):
    shop.configure()
    label_web(shop, labels)
    assert consenting(shop, "pod-evict", ["latency", "resilience", "custom"]) == allowed


@pytest.mark.slow
def test_disabling_chaos_ends_a_plug_ins_fault(shop):
    shop.configure()
    label_web(shop, "custom=enabled")
    with shop.app() as app:
        runner = monkey_for_step(app.monkeys, Step(fault="scale-down", use="custom", params={"to": 3}))
        fire(app, runner)
        (held,) = app.fault_holder.active.held()
        assert not objection_to(app.engine_context, lambda *_: runner, held)
        shop.label("Namespace", "shop", "simian-army/chaos", "disabled")
        assert objection_to(app.engine_context, lambda *_: runner, held)
        revert_all(app)


@pytest.mark.slow
def test_printed_blackhole_label_keeps_the_monkeys_faults(shop):
    elsewhere = monkey("other", "pod-delete", select="{namespaces: [other]}")
    shop.configure(monkey("pods", "pod-evict"), elsewhere, cluster=f"{PROXY_PODS}, injector: {{namespace: injectors}}")
    label_web(shop, "chaos=enabled")
    with shop.app(dry_run=True) as app:
        fired = fire(app, monkey_for_injection(app.monkeys, FaultRequest("pod-blackhole", "shop/web")))
    explanation, _, command = fired.summary().denied[0].change_for("opt-in").partition("kubectl")
    assert "own" in explanation
    assert re.findall(r"chaos\.(\S+)=enabled", command) == ["pod-evict", "pod-blackhole"]


@pytest.mark.slow
def test_limits_apply_only_to_faults_by_hand(shop):
    shop.configure(monkey("pods", "pod-evict"), safety="by_hand: {faults: [scale-down], max_hold: 2m}")
    with shop.app(dry_run=True) as app:
        scale_down = monkey_for_step(app.monkeys, Step(fault="scale-down", params={"to": 3}))
        assert fire(app, scale_down).taken[0].fault.hold.total_seconds() == 120
        assert set(denials(fire(app, replace(scale_down, hold=scale_down.hold * 2)))) == {"by-hand"}
        assert set(denials(fire(app, monkey_for_step(app.monkeys, Step(fault="pod-evict"))))) == {"by-hand"}
        assert fire(app, monkey_for_step(app.monkeys, Step(monkey="pods"))).taken


@pytest.mark.slow
@pytest.mark.parametrize(("named", "by_hand", "by_monkey"), [("by_hand", REFUSED, DONE), ("pods", DONE, REFUSED)])
def test_blackout_can_name_faults_by_hand(shop, named, by_hand, by_monkey):
    shop.configure(monkey("pods", "pod-evict"), safety=FREEZE.format(named))
    assert run_simian("inject", "pod-evict", "shop/web", "--dry-run", cwd=shop.folder).returncode == by_hand
    assert run_simian("once", "pods", "--dry-run", cwd=shop.folder).returncode == by_monkey


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_inject_waits_for_approval(shop, agent):
    shop.configure(safety="by_hand: {approval: {}}")
    with agent_if(shop, agent), approved_meanwhile(shop):
        done = run_simian("inject", "pod-evict", "shop/web", "--no-measure", "--json", cwd=shop.folder)
    assert (done.returncode, shop.evictions()) == (DONE, 1), done.stdout
    with shop.app() as app:
        assert IntentData.of(events(app, Phase.INTENDED)[0]).approved


@pytest.mark.slow
def test_step_waits_for_approval_and_keeps_its_hold(shop):
    shop.configure(safety="by_hand: {approval: {}}")
    with approved_meanwhile(shop):
        code, _ = GameDays(shop).run("{fault: scale-down, target: shop/web, params: {to: 3}, hold: 1s}")
    assert code == DONE
    with shop.app() as app:
        intent = IntentData.of(events(app, Phase.INTENDED)[0])
    assert (bool(intent.approved), intent.hold) == (True, 1)


@pytest.mark.parametrize(
    ("safety", "keys"),
    [
        (FREEZE.format("pods"), ["monkeys[0].approval", "safety.blackouts[0].monkeys"]),
        (FREEZE.format("pods, by_hand"), ["monkeys[0].approval"]),
        (FREEZE.format("pods") + "\nby_hand: {max_hold: 1h}", ["monkeys[0].approval"]),
        ("by_hand: {approval: {}}", []),
        ("by_hand: {faults: [scale-down]}", []),
    ],
)
def test_check_warns_of_bypassed_limits(shop, safety, keys):
    config = shop.configure(monkey("pods", "pod-evict", approval="{}"), safety=safety)
    assert [key for key, _, _ in bypassed_limits(read_config(config).settings)] == keys


@pytest.mark.parametrize("value", ["", "{faults: [pod-evcit]}", "{faults: }", "{approval: }", "{max_hold: 0s}"])
def test_invalid_limits_are_rejected(shop, value):
    with pytest.raises(ConfigError, match=r"safety\.by_hand"):
        read_config(shop.configure(safety=f"by_hand: {value}"))


@pytest.mark.slow
@pytest.mark.parametrize("monkeys", [(), (monkey("pods", "pod-evict", select="{names: [other]}"),)])
def test_why_covers_faults_by_hand(shop, monkeys):
    shop.configure(*monkeys, safety="by_hand: {faults: [pod-evict, scale-down, node-drain], approval: {}}")
    rows = map(json.loads, run_simian("why", "shop/web", "--json", cwd=shop.folder).stdout.splitlines())
    by_hand = {row["fault"]: (row["allowed"], row["approval"]) for row in rows if row["monkey"] == "simian inject"}
    assert by_hand == {"pod-evict": (True, True), "scale-down": (False, True)}
    assert "only by hand" in run_simian("why", "shop/web", cwd=shop.folder).stdout
