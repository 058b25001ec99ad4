"""Once a state has ended, no page or command still claims it, or gives its advice."""

import re
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import NamedTuple

import pytest

from simian_army.console import coverage, fleet_state, now, workload_state
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault, Selector
from simian_army.results.explain.outcomes import outcome_data
from tests.console.visitor import Visitor, visiting
from tests.results.evidence import WEB, evidence, route, workload
from tests.stories.failures import DELETE_WEB, repair, run_that_fails, run_that_fails_two, simian, stuck_cordon
from tests.stories.resilience_results import DRAINS, DROPS_REQUESTS, record_test
from tests.stories.shop import CORDON_NODES, EVICT_PODS, NOON, OPT_IN, Shop, finish, monkey, revert_all, run_monkey
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.slow


class State(NamedTuple):
    """``story`` begins the state, yields its run if it has one, and ends it. Each of the ``claims`` is a pattern."""

    story: Callable[[Shop], Iterator[str]]
    workload: str
    claims: tuple[str, ...]


def stuck_fault(shop):
    shop.configure(CORDON_NODES)
    with stuck_cordon(shop) as (_, run):
        yield run
    assert simian(shop, "revert", run).returncode == 0


def active_fault(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        yield run_monkey(app, "nodes").run.id
        revert_all(app)


def missing_pods(shop):
    yield run_that_fails_two(shop)
    repair(shop)


def outage(shop):
    shop.configure(EVICT_PODS)
    found = evidence(workload(pod_signs=("pod evicted",)), probes=(route(state="broken", is_still_failing=True),))
    with shop.app() as app:
        pod = next(pod for pod in app.platforms["kubernetes"].find(Selector("pod")) if pod.group == WEB)
        run = Run("outage", "pods", NOON, "")
        create = app.context.event_factory.create
        app.context.ledger.append(
            create(Phase.FIRED, run),
            create(Phase.INTENDED, run, pod, intent_data(Fault("pod-evict", pod), NOON)),
            create(Phase.CLOSED, run, pod, kind="pod-evict"),
            create(Phase.JUDGED, run, pod, OutcomeData(fault="pod-evict", group=WEB) | outcome_data(found)),
        )
    yield run.id
    simian(shop, "analyse", run.id, "--cause", "a bad release")


def failure(shop):
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)
    yield run
    simian(shop, "analyse", run, "--cause", "a full node")
    with shop.app() as app:
        run_monkey(app, "pods", 1)
        finish(app)


def weakness(shop):
    shop.configure(EVICT_PODS)
    record_test(shop, DROPS_REQUESTS)
    yield ""
    record_test(shop, DRAINS)


def disruption_budget(shop):
    shop.configure(EVICT_PODS, safety="min_age: 0s")
    shop.clock.off = -timedelta(minutes=10)
    with shop.app() as app:
        run_monkey(app, "pods", only="shop/Deployment/checkout")
    shop.clock.off = timedelta(0)
    yield ""
    shop.change("PodDisruptionBudget", "checkout", {"spec": {"minAvailable": 1}})
    assert shop.server.settle(BUSY)


def missing_consent(shop):
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=search}"))
    yield ""
    shop.label("Deployment", "search", OPT_IN, "enabled")


def halt(shop):
    shop.configure(EVICT_PODS)
    simian(shop, "halt", "--reason", "an incident")
    yield ""
    simian(shop, "resume", "--reason", "it is over")


STATES = (
    State(stuck_fault, "shop/web", ("which change remains", "keeps failing", "still active")),
    State(active_fault, "shop/web", ("Fault active", "Stop this", "still active")),
    State(missing_pods, "shop/one", ("Add nodes", "has not recovered\\.", "next: repair")),
    State(outage, "shop/web", ("End the outage",)),
    State(
        failure,
        "shop/web",
        ("record the cause", "✗ Failing", "1 failing", "not analysed\\b(?! yet)", "no fix recorded"),
    ),
    State(weakness, "shop/web", ("open weakness", "✗ Failing", "1 failing")),
    State(disruption_budget, "shop/checkout", ("- Denied", "patch poddisruptionbudget", "not eligible")),
    State(missing_consent, "shop/search", ("- Not opted in", "kubectl [^:]*label deployment search")),
    State(halt, "shop/web", ("is halted", "simian resume")),
)

NEVER = "are still failing|is still failing|fits on no node|last check[,:] [^.]* are ready"
"""The claims about the present that stored texts used to make."""


@pytest.fixture(autouse=True)
def patient_pages(monkeypatch):
    monkeypatch.setattr(fleet_state, "FRESH", 0.0)
    for module in (coverage, fleet_state, now, workload_state):
        monkeypatch.setattr(module, "PATIENCE", BUSY)


def outputs(shop: Shop, visitor: Visitor, name: str, run: str) -> dict[str, str]:
    commands = [("status", "--verbose"), ("why", name), ("coverage",), ("report", "--since", "1d")]
    pages = ["/", "/history", "/period", f"/workload?id={name}", f"/was-it-us?workload={name}"]
    if run:
        commands.append(("report", run))
        pages.append(f"/report?run={run}")
    printed = {" ".join(words): simian(shop, *words).stdout.replace("\\\n", "") for words in commands}
    return {where: " ".join(text.split()) for where, text in printed.items()} | {
        path: visitor.get(path).text for path in pages
    }


def mentions(pattern: str, texts: dict[str, str]) -> dict[str, str]:
    matches = {where: re.search(f".{{0,60}}(?:{pattern}).{{0,60}}", text) for where, text in texts.items()}
    return {where: match[0] for where, match in matches.items() if match}


@pytest.mark.parametrize("state", STATES, ids=lambda state: state.story.__name__)
def test_ended_state_is_no_longer_claimed(shop, state):
    story = state.story(shop)
    run = next(story)
    with visiting(shop) as visitor:  # one console, so that its caches have seen the state
        during = outputs(shop, visitor, state.workload, run)
        next(story, None)
        after = outputs(shop, visitor, state.workload, run)

    assert [claim for claim in state.claims if not mentions(claim, during)] == []
    assert mentions("|".join(state.claims), after) == {}
    assert mentions(NEVER, during) == {}
    assert mentions(NEVER, after) == {}
