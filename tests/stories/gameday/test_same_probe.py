"""A probe gives the same result on a monkey, on a step and on a whole game day, whichever process injects the fault.

Each test runs each fault through one of these six entry points. ``make soak`` runs it through all of them.
"""

import os
import threading
from contextlib import suppress
from itertools import product

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import ENDS, Phase
from simian_army.core.util.errors import LedgerError
from simian_army.engine.engine import Engine
from simian_army.engine.hold import FaultHolder
from simian_army.faults.kubernetes.latency import service_latency
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.ledger.database import Database
from simian_army.measuring import baseline, partial_outage, route_rules, sampling
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.user_impact import NOT_MEASURED
from tests.stories.holds import end_holds
from tests.stories.probed_faults import (
    OUTAGE,
    Blackhole,
    Crash,
    DependencyLatency,
    Eviction,
    PacketLatency,
    Page,
    ServiceLatency,
    command_with_probe,
)
from tests.stories.shop import FAILED, INCONCLUSIVE, REFUSED, agent_if, meanwhile
from tests.stub_server import serving
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

FAULTS = (Eviction, Crash, ServiceLatency, DependencyLatency, PacketLatency, Blackhole)
ENTRY_POINTS = list(product(("monkey", "step", "day"), ("alone", "agent")))
RUNS_ALL = os.environ.get("SIMIAN_ENTRY_POINTS") == "all"


def matrix(*kinds, shift):
    """Parametrize a test. A different ``shift`` gives each fault a different entry point."""
    cases = []
    for kind in kinds:
        chosen = ENTRY_POINTS[(FAULTS.index(kind) + shift) % len(ENTRY_POINTS)]
        cases += [(kind, *entry_point) for entry_point in (ENTRY_POINTS if RUNS_ALL else [chosen])]
    return pytest.mark.parametrize(("kind", "place", "process"), cases)


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.2)
    monkeypatch.setattr(sampling, "AFTER", 1.0)
    monkeypatch.setattr(route_rules, "REPORTED_WITHIN", 5.0)
    monkeypatch.setattr(partial_outage, "HANG", 1.0)
    monkeypatch.setattr(service_latency, "KUBE_PROXY_SECONDS", 0.1)


@pytest.fixture
def fault(shop, kind):
    return kind(shop)


@pytest.fixture
def page(shop, fault):
    with open_context(read_config(shop.config)) as context:
        yield Page(fault, context.ledger)


@pytest.fixture
def run(fault, page, place, process):
    def run():
        """Return the exit code, each workload's result, and the blocked workloads."""
        with serving(page.respond) as server:
            command = command_with_probe(fault, server.url, place)
            with agent_if(fault.shop, process == "agent"):
                code = command()
        outcomes = list(page.ledger.query(phase=Phase.JUDGED))
        results = workload_results(outcomes[-1]) if outcomes else {}
        return code, {name: each.result for name, each in results.items()}, set(page.ledger.stopped_groups())

    return run


def after_each_call(monkeypatch, owner, name, act):
    original = getattr(owner, name)

    def call_and_act(*arguments, **options):
        result = original(*arguments, **options)
        act()
        return result

    monkeypatch.setattr(owner, name, call_and_act)


@matrix(*FAULTS, shift=2)
def test_outage_in_the_baseline_prevents_the_fault(page, run, monkeypatch):
    measure_baselines = baseline.measure_baselines

    def measure_an_outage(*arguments):
        page.fails = lambda _: True
        measure_baselines(*arguments)

    monkeypatch.setattr(baseline, "measure_baselines", measure_an_outage)
    assert run() == (REFUSED, {}, set())
    assert page.failures, "no other guard may have denied the fault"


@matrix(ServiceLatency, DependencyLatency, shift=5)
def test_outage_while_proxy_pods_start_prevents_the_redirection(fault, page, run, place, monkeypatch):
    fault.hold_back_pods()
    page.fails = lambda page: page.has_seen(Phase.INTENDED)
    if place == "monkey":
        monkeypatch.setattr(sampling, "AFTER", 30.0)  # so that requests continue until the pods start
        page.after_outage = fault.start_pods
    else:
        after_each_call(monkeypatch, FaultHolder, "end", fault.start_pods)
    # A game day's own result also covers its steady state, which is unknown.
    assert run() == (REFUSED if place == "monkey" else INCONCLUSIVE, {}, set())


@matrix(PacketLatency, Blackhole, shift=1)
def test_outage_while_injectors_start_blames_no_workload(fault, page, run):
    fault.hold_back_pods()
    page.fails = lambda page: page.has_seen(Phase.INJECTED)
    assert run() == (INCONCLUSIVE, dict.fromkeys(fault.blamed, "inconclusive"), set())


@matrix(*FAULTS, shift=0)
def test_outage_during_the_fault_fails_and_blocks_the_workload(fault, page, run, capsys, monkeypatch):
    if fault.is_held:
        page.fails = lambda page: page.has_seen(Phase.OBSERVED) and not page.has_seen(Phase.REVERTED)
    else:
        fault.hold_back_pods()
        page.fails = lambda page: page.has_seen(Phase.OBSERVED) and page.failures < OUTAGE
        page.after_outage = fault.start_pods
        after_each_call(monkeypatch, SteadyStateMonitor, "finish", fault.start_pods)  # it may send fewer requests
    assert run() == (FAILED, fault.results_of_failure, {fault.target})
    assert NOT_MEASURED not in "".join(capsys.readouterr())


@matrix(*FAULTS, shift=4)
def test_outage_after_the_fault_fails_and_blocks_the_workload(fault, page, run, monkeypatch):
    end_holds(monkeypatch)
    page.fails = lambda page: any(map(page.has_seen, ENDS))
    assert run() == (FAILED, fault.results_of_failure, {fault.target})


@matrix(ServiceLatency, shift=1)
@pytest.mark.parametrize("is_readable", [True, False], ids=["full", "unreachable"])
def test_outage_ends_the_fault_while_the_ledger_is_down(shop, fault, page, monkeypatch, *, place, process, is_readable):
    transaction = Database._transaction
    is_down = threading.Event()

    def fail(database, *, write=False):
        if write or not is_readable:
            raise LedgerError("the ledger is down")
        return transaction(database)

    def break_ledger_and_page():
        monkeypatch.setattr(Database, "_transaction", fail)
        page.fails = lambda _: True
        is_down.set()

    def restore_ledger_after_revert():
        until("the ledger to go down", is_down.is_set)
        until("the revert", lambda: shop.get("Service", "web")["spec"]["selector"] == {"app": "web"})
        monkeypatch.setattr(Database, "_transaction", transaction)

    after_each_call(monkeypatch, Engine, "fire_among", break_ledger_and_page)  # before an agent can respond
    with serving(page.respond) as server:
        command = command_with_probe(fault, server.url, place)
        with agent_if(shop, process == "agent"), meanwhile(restore_ledger_after_revert), suppress(LedgerError):
            command()
