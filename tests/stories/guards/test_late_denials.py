"""A fault that has passed the screening is still denied if something changes before its injection."""

from collections.abc import Iterator

import pytest

from simian_army import Fault, Refused, Selector
from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision
from simian_army.core.util.values import replace
from simian_army.engine.check import check_fault
from simian_army.engine.record import recheck_limits
from simian_army.engine.screen import combined_denial
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, denials, events, run_monkey

pytestmark = pytest.mark.slow


@pytest.fixture
def app(shop: Shop) -> Iterator[App]:
    shop.configure(EVICT_PODS, CORDON_NODES)
    with shop.app() as running:
        yield running


def web_pod(app: App):
    return next(
        pod for pod in app.monkeys.by_name["pods"].platform.find(Selector("pod", ("shop",))) if "web" in pod.name
    )


def check(app: App, fault: Fault):
    return check_fault(app.engine_context, app.monkeys.by_name["pods"], fault)


def denying_guards(checked) -> list[str]:
    return [decision.guard for decision in checked.decisions if not decision.allowed]


def test_deleted_target_is_denied(app: App) -> None:
    gone = replace(web_pod(app), name="web-gone")
    assert denying_guards(check(app, Fault("pod-evict", gone))) == ["present"]


def test_unreadable_target_is_denied(shop: Shop, app: App) -> None:
    pod = web_pod(app)
    with shop.refusing("GET", pod.name):
        assert denying_guards(check(app, Fault("pod-evict", pod))) == ["platform"]


def test_limits_cannot_be_rechecked_without_the_first_check(app: App) -> None:
    checked = check(app, Fault("pod-evict", web_pod(app)))
    (decision,) = recheck_limits(app.engine_context, replace(checked, scene=None), (), None)
    assert (decision.guard, decision.allowed) == ("limits", False)


def test_fault_is_denied_if_none_of_its_alternatives_applies(app: App) -> None:
    pod = web_pod(app)
    assert check(app, Fault("node-cordon", pod, instead=(Fault("pod-evict", pod),))).fault.kind == "pod-evict"
    checked = check(app, Fault("node-cordon", pod, instead=(Fault("node-taint", pod),)))
    (decision,) = checked.decisions
    assert not decision.allowed


def refuse(_clock) -> None:
    raise Refused("the watchdog did not acknowledge the fault")


def stall(clock) -> None:
    clock.passed += 2 * 3600


@pytest.mark.parametrize("mishap", [refuse, stall])
def test_nothing_is_injected_if_the_watchdog_refuses_or_the_hold_has_passed(shop: Shop, app: App, mishap) -> None:
    app.fault_holder.watchdog.entrust = lambda _held: mishap(shop.clock)
    run_monkey(app, "nodes")
    assert events(app, Phase.INTENDED)
    assert not events(app, Phase.INJECTED)
    assert shop.cordoned() == []


def test_run_that_is_stopped_during_the_baseline_injects_nothing(shop: Shop, app: App, monkeypatch) -> None:
    measurements = type(app.fault_holder.evidence.measurements)
    begin = measurements.begin

    def stop_and_begin(*arguments):
        app.engine.context.stopping.set()
        return begin(*arguments)

    monkeypatch.setattr(measurements, "begin", stop_and_begin)
    run_monkey(app, "nodes")
    assert not events(app, Phase.INTENDED)
    assert shop.cordoned() == []


def test_outage_that_begins_after_the_baseline_denies_the_fault(shop: Shop, app: App, monkeypatch) -> None:
    measurements = type(app.fault_holder.evidence.measurements)
    monkeypatch.setattr(measurements, "find_outage", lambda *_, has_waited: "" if has_waited else "shop/web is down")
    assert "shop/web is down" in denials(run_monkey(app, "nodes"))["probes"]
    assert shop.cordoned() == []


def test_denials_of_several_faults_name_each_guard() -> None:
    by_fault = [
        ("pod-evict", Decision("opt-in", allowed=False, reason="no label")),
        ("pod-delete", Decision("min-age", allowed=False, reason="too young")),
    ]
    decision = combined_denial(by_fault)
    assert not decision.allowed
    assert all(denial.guard in decision.reason for _, denial in by_fault)
