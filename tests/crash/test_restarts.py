"""If an agent is killed while it restarts callers, the Service is restored and no more pods are evicted."""

import os
import signal
import sys
import threading

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.extensions.restarts import health, workload
from simian_army.faults.kubernetes.latency import service_latency
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.measuring import sampling
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.run_results import run_result
from simian_army.testing.kubernetes_objects import target_objects
from tests.cheap import take_shortcuts
from tests.crash.dying_agent import KEPT, PROCESSES, TIME_LIMIT, Killer
from tests.crash.fleet import FIRE_TIME, MONKEY, Fleet, records
from tests.crash.points import ALL, Case
from tests.crash.sites import open_site
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until

pytestmark = [pytest.mark.crash, pytest.mark.slow, pytest.mark.real]

FRONT = "shop/Deployment/front"
EVICTIONS_AT = {
    "before-wait_for_switch": 0,
    "before-evict": 0,  # its intent is recorded
    "after-evict": 1,
    "before-start_delay": 3,
    "after-start_delay": 3,
    "before-restore": 3,
    "mid-restore": 3,  # the Service is restored, and the proxy pods do not know yet
    "after-restore": 3,
    "before-evict-back": 3,
    "after-evict-back": 4,
    "before-revert": 6,
    "after-revert": 6,
}
"""The steps at which the agent is killed, and the number of evictions until then."""

FEW = ("after-evict", "after-start_delay", "after-evict-back")


def run_restarting_agent(config, point, environment):
    """Run a latency fault that restarts its callers. The process dies at ``point``."""
    take_shortcuts()
    os.environ.update(environment)
    os.dup2(os.open(config.parent / "agent.log", os.O_WRONLY | os.O_CREAT), 2)
    service_latency.KUBE_PROXY_SECONDS = health.BASELINE = health.POLL_INTERVAL = workload.RETRY_INTERVAL = 0.05
    sampling.EVERY = 0.1
    killer = Killer(point)
    killer.watch_fault(service_latency.ServiceLatency)
    for method in ("wait_for_switch", "start_delay", "restore"):
        killer._around(service_latency.ServiceLatency, method, method, is_act=method == "restore")
    evict = PodEvict.inject
    is_returning = threading.Event()

    def watched_evict(*arguments):
        step = "evict-back" if is_returning.is_set() else "evict"
        killer.step(f"before-{step}")
        evict(*arguments)
        killer.step(f"after-{step}")

    PodEvict.inject = watched_evict
    with open_context(read_config(config)) as context, build_app(context, start_watchdog=lambda: None) as app:
        context.lease.acquire()
        app.fault_holder.start()
        outcome = app.engine.fire(app.monkeys_by_name[MONKEY], FIRE_TIME)
        until("the delay", lambda: list(context.ledger.query(phase=Phase.DELAYED)), TIME_LIMIT)
        is_returning.set()
        app.fault_holder.end("", "the test ends it")
        threading.Event().wait(TIME_LIMIT)
        sys.exit(f"it never came to {point}: {outcome.summary()}")


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.devnull)  # the site sets it to its own
    with open_site("kubernetes", tmp_path) as site, serving(lambda _: Reply(200)) as page:
        (front,) = target_objects("deployment", "front")
        front["spec"]["replicas"] = 3
        front["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web:80"]
        site.world._server.apply(front)
        site.settle()
        fleet = Fleet(site, Case("service-latency", select={"names": ["web"]}), tmp_path)
        fleet.write_config(restart_callers=True, steady_state=[{"http": page.url}])
        yield fleet


def kill_agent(fleet, point):
    environment = {name: os.environ[name] for name in KEPT}
    process = PROCESSES.Process(target=run_restarting_agent, args=(fleet.config, point, environment))
    process.start()
    process.join()
    assert process.exitcode == -signal.SIGKILL, (fleet.folder / "agent.log").read_text()[-3000:]


def evictions(fleet):
    return sum("eviction" in write for write in fleet.site.writes())


def is_clean(fleet):
    """Return True if the Service has its selector, and neither a mark nor a proxy pod is left."""
    server = fleet.site.world._server
    (service,) = [obj for obj in server.objects("Service") if obj["metadata"]["name"] == "web"]
    proxy_pods = [pod for pod in server.objects("Pod") if pod["metadata"]["name"].startswith("simian-army-")]
    return service["spec"]["selector"] == {"app": "web"} and not proxy_pods and not fleet.site.world.marks()


@pytest.mark.parametrize("point", EVICTIONS_AT if ALL else FEW)
def test_next_agent_reverts_and_restarts_nothing(fleet, point):
    with fleet.watchdog():
        kill_agent(fleet, point)
        assert evictions(fleet) == EVICTIONS_AT[point]
        with fleet.agent() as app:
            app.fault_holder.start()
            app.recovery.recover()
            until("the faults to end", lambda: not app.fault_holder.active.open() and is_clean(fleet), 60)
            assert (app.context.ledger.verify(), app.context.ledger.open_faults(), records(app)) == ([], [], [])
            verdict = run_result(read_record(app.context.ledger.query(), all_injected=True))
    assert (verdict.kind, evictions(fleet)) == ("inconclusive", EVICTIONS_AT[point])
    is_named = any(FRONT in note and "lose their connections" in note for note in verdict.explanation.notes)
    assert is_named is (point not in ("before-wait_for_switch", "before-revert", "after-revert"))


@pytest.mark.parametrize("point", ["after-evict", "after-start_delay", "after-restore"] if ALL else ["after-restore"])
def test_watchdog_reverts_if_no_agent_comes_back(fleet, point):
    with fleet.watchdog(silence=8):
        kill_agent(fleet, point)
        until("the watchdog to revert it", lambda: is_clean(fleet), 60)
    assert evictions(fleet) == EVICTIONS_AT[point]
