"""The same fault on the same target gets the same decision, whoever requests it, and with or without an agent."""

import json
from dataclasses import dataclass, field
from datetime import timedelta

import pytest

from simian_army.actions.inject import find_unmeasured
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.temporary_monkeys import monkey_for_injection, monkey_for_request
from simian_army.app.context import open_context, read_config
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.model.entities import Fault
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.features.gameday.build import known_names
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.denials import refusals
from tests.console.visitor import visiting
from tests.stories.failures import find_targets, record_failure, simian
from tests.stories.game_days import write_steps
from tests.stories.shop import ALWAYS_BLACKOUT, OPT_OUT, agent_if, disruption_budget, monkey
from tools.cluster.waiting import BUSY, until

WEB = "shop/Deployment/web"
INJECTED = "injected"
PROXY_PODS = "proxy_pods: {sidecar: 'simian-army:1'}"


@dataclass(frozen=True)
class Request:
    """A fault on shop/web, whose target is of the kind ``target_kind``."""

    fault: str
    target_kind: str
    params: dict = field(default_factory=dict)
    hold: str = ""


DELETE = Request("pod-delete", "pod")
EVICT = Request("pod-evict", "pod")
SCALE_DOWN = Request("scale-down", "deployment", {"to": 3}, "1s")
DELAY = Request("service-latency", "service", {"latency": "300ms"}, "1m")


def by_retest(shop, _request):
    return simian(shop, "inject", "--retest", "failed")


def by_monkey(shop, _request):
    return simian(shop, "once", "monkey", "--target", "shop/web")


def by_inject(shop, request):
    options = [f"--set={name}={value}" for name, value in request.params.items()]
    hold = [f"--hold={request.hold}"] if request.hold else []
    return simian(shop, "inject", request.fault, "shop/web", *options, *hold)


def by_console(shop, request):
    params = {f"set-{name}": str(value) for name, value in request.params.items()}
    with visiting(shop) as visitor:
        reply = visitor.post("/inject", target=WEB, fault=request.fault, hold=request.hold, **params)
        until("the result", lambda: all(fault.over for fault in runs(shop)[-1].injected), BUSY)
    return reply.text


def by_game_day(shop, request):
    return simian(shop, "gameday", str(write_step(shop, request)))


ENTRY_POINTS = (by_retest, by_monkey, by_inject, by_console, by_game_day)  # a pass would leave nothing to retest


def write_step(shop, request):
    step = {"fault": request.fault, "target": "shop/web", "params": request.params, "hold": request.hold or None}
    return write_steps(shop, json.dumps(step))


def configure(shop, request):
    """Allow the fault at every entry point, and record a failure of it to retest."""
    fault = f"{request.fault}, params: {json.dumps(request.params)}"
    console = f"console: {{start: true, faults: [{request.fault}]}}"
    hold = {"hold": request.hold} if request.hold else {}
    shop.configure(monkey("monkey", fault, **hold), cluster=PROXY_PODS, more=console)
    with shop.app() as app:
        target = find_targets(app, request.target_kind, "web*")[0]
        seconds = {"": 0, "1s": 1, "1m": 60}[request.hold]
        failed = Fault(request.fault, target, request.params, hold=timedelta(seconds=seconds))
        record_failure(app, BY_INJECT, failed)


def runs(shop):
    with open_context(read_config(shop.config)) as context:
        started = list(context.ledger.query(phase=Phase.FIRED))
        return [read_record(context.ledger.query(run=event.run), all_injected=True) for event in started]


def decision_of(run):
    """Return ``injected``, or the first guard that denied the run's fault."""
    guards = [*(row.guard for row in run.summary.not_eligible), *(refusal.guard for refusal in refusals(run.summary))]
    return INJECTED if run.injected else guards[0]


def opt_out(shop):
    shop.label("Deployment", "web", OPT_OUT, "true")


def disable_latency(shop):
    shop.change("Service", "web", {"spec": {"clusterIP": "127.0.0.1"}})  # a headless Service cannot be delayed
    shop.label("Service", "web", "simian-army/latency", "disabled")


def keep_every_pod(shop):
    shop.create(disruption_budget("web", 4))


def start_blackout(shop):
    shop.config.write_text(shop.config.read_text().replace("safety:\n", f"safety:\n  {ALWAYS_BLACKOUT}\n"))


def halt(shop):
    simian(shop, "halt", "--reason", "an incident")


@pytest.fixture(autouse=True)
def headless_service(shop):
    """The embedded cluster's addresses are invented, so they must get no requests."""
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})


@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
@pytest.mark.parametrize(
    ("requested", "change", "decision"),
    [
        pytest.param(DELETE, None, INJECTED, id="deletion"),
        pytest.param(SCALE_DOWN, None, INJECTED, id="scale-down"),
        pytest.param(EVICT, opt_out, "opt-in", id="opted out"),
        pytest.param(DELAY, disable_latency, "opt-in", id="latency disabled"),
        pytest.param(EVICT, keep_every_pod, "quorum", id="quorum"),
        pytest.param(SCALE_DOWN, start_blackout, "blackout", id="blackout"),
        pytest.param(DELETE, halt, "halt", id="halt"),
    ],
)
@pytest.mark.slow
def test_same_decision(shop, agent, requested, change, decision):
    configure(shop, requested)
    if change:
        change(shop)
    with agent_if(shop, agent):
        for earlier, send in enumerate(ENTRY_POINTS):
            done = send(shop, requested)
            assert [decision_of(run) for run in runs(shop)[earlier:]] == [decision], (send.__name__, done)


@pytest.mark.parametrize(
    ("requested", "measures_target"), [(EVICT, True), (Request("scale-down", "deployment", {"to": 0}), False)]
)
def test_step_measures_what_inject_does(shop, requested, measures_target):
    (step,) = load_gameday(write_step(shop, requested), known_names(read_config(shop.config))).steps
    with shop.app() as app:
        stepping = monkey_for_request(app.monkeys, step.json())
        injecting = monkey_for_injection(app.monkeys, FaultRequest(requested.fault, "shop/web", requested.params))
        (target,) = find_targets(app, "deployment", "web")
        fault = Fault(requested.fault, target, requested.params)
        assert list(find_unmeasured(app, stepping, fault)) == list(find_unmeasured(app, injecting, fault))
    assert stepping.measures == injecting.measures == MeasureOptions(traffic=measures_target, callers=True)
