"""With kubectl, an on-call engineer can see that a fault is a test, who is running it, and how to stop it."""

import shlex
import threading
from collections.abc import Callable
from contextlib import ExitStack

import pytest
from structlog.testing import capture_logs

from simian_army.cli import revert as revert_command
from simian_army.core.events.event import Phase
from simian_army.core.model.marks import ABOUT
from simian_army.monitoring.kubernetes_events.writer import EventWriter
from simian_army.report.runs import read_run
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    OPT_IN,
    Shop,
    denials,
    events,
    finish,
    monkey,
    revert_all,
    run_monkey,
    running_agent,
    workload,
)
from tools.cluster.waiting import BUSY, until

KINDS = {"deployment": "Deployment", "node": "Node"}


def told(shop: Shop, kind: str = "", name: str = "") -> dict[str, str]:
    """Return what `kubectl describe` shows of our Events about an object, or all: message by reason."""
    found: dict[str, str] = {}
    for event in shop.server.objects("Event"):
        about = event["involvedObject"]
        if kind in ("", about["kind"]) and name in ("", about["name"]):
            if kind:
                assert about["uid"] == shop.get(kind, name)["metadata"]["uid"], "kubectl compares it"
            found[event["reason"]] = event["message"]
    return found


def follow(shop: Shop, text: str) -> None:
    """Run the command of kubectl at the end of a text, as whoever reads it does."""
    words = shlex.split(text[text.index("kubectl annotate ") :].splitlines()[0])
    key, _, value = words[-2].partition("=")
    kind = words[2]
    name = words[3]
    assert words[-1] == "--overwrite"
    shop.annotate(KINDS[kind], name, key, value)


def test_an_evicted_pod_was_a_test_and_the_printed_command_spares_its_workload(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        outcome = run_monkey(app, "pods")
        finish(app)
        pod = outcome.taken[0].fault.target
        run = outcome.run.id
        until("the workload to tell of it", lambda: len(told(shop, "Deployment", "web")) == 2, 20)
        began = told(shop, "Deployment", "web")["FaultInjected"]
        assert began.startswith(f"Simian Army is running a test: pod-evict on {pod} (fleet test, run {run}, by ")
        assert told(shop, name=pod.name)["FaultInjected"] == began, (
            "`kubectl get events` still lists the pod that is gone"
        )
        assert "4 of 4 pods of shop/Deployment/web are ready" in told(shop, "Deployment", "web")["FaultEnded"]

        follow(shop, began)
        assert "spare-on" in denials(run_monkey(app, "pods", 2))


@pytest.mark.slow
def test_the_command_on_a_cordoned_node_gives_it_back(shop: Shop) -> None:
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        about = shop.get("Node", "node-a")["metadata"]["annotations"][ABOUT]
        assert f"by fleet test, run {run}" in about
        follow(shop, about)
        until("the node to be given back", lambda: app.fault_holder.tick() or not shop.cordoned(), 20)
        until("the end to be told", lambda: "FaultStopped" in told(shop, "Node", "node-a"), 20)
        assert "simian-army/spare-on" in told(shop, "Node", "node-a")["FaultStopped"]
        assert ABOUT not in shop.get("Node", "node-a")["metadata"]["annotations"]
    assert {event["metadata"]["namespace"] for event in shop.server.objects("Event")} == {"default"}


@pytest.mark.slow
def test_a_run_on_thirty_pods_tells_each_workload_once(shop: Shop) -> None:
    shop.create(*(workload("Deployment", name, {OPT_IN: "enabled"}, replicas=15) for name in ("till", "stock")))
    unlimited = "cooldown: 0s, max_percent: 100, per_group: 100, concurrent: 100, per_day: 1000"
    selected = monkey("pods", "pod-evict, mode: all", select="{names: ['till-*', 'stock-*']}")
    shop.configure(selected, safety="quorum: {keep: 0}", budget=unlimited)
    with shop.app() as app:
        assert len(run_monkey(app, "pods").taken) == 30
        finish(app)
    requests = [write for write in shop.server.writes if write.path.endswith("/events")]
    assert len(requests) == 4, "a beginning and an end for each of the two"
    for name in ("till", "stock"):
        assert "and 12 more" in told(shop, "Deployment", name)["FaultEnded"]


@pytest.mark.slow
def test_revert_does_not_wait_for_an_event(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.configure(CORDON_NODES)
    is_writing = threading.Event()
    may_finish = threading.Event()

    def hang(*_: object) -> None:
        is_writing.set()
        may_finish.wait()

    monkeypatch.setattr(EventWriter, "_write", hang)
    with shop.app() as app, ExitStack() as cleanup:
        cleanup.callback(may_finish.set)
        run_monkey(app, "nodes")
        assert is_writing.wait(BUSY)
        assert shop.cordoned() == ["node-a"]
        revert_all(app)
        assert shop.cordoned() == []


@pytest.mark.slow
def test_forbidden_events_are_logged_and_stop_no_fault(shop: Shop) -> None:
    shop.configure(CORDON_NODES)
    with shop.refusing("/events"), capture_logs() as logs, shop.app() as app:
        run_monkey(app, "nodes")
        assert shop.cordoned() == ["node-a"]
        revert_all(app)
        assert shop.cordoned() == []
        until("the warning", lambda: any(log["event"] == "cannot write Kubernetes Events" for log in logs), BUSY)
    assert told(shop) == {}


@pytest.mark.slow
def test_events_are_written_only_in_configured_namespaces_and_not_in_dry_runs(shop: Shop) -> None:
    shop.configure(CORDON_NODES, EVICT_PODS, cluster="namespaces: [shop]")
    with shop.app(dry_run=True) as app:
        assert run_monkey(app, "pods").taken
    assert told(shop) == {}
    with shop.app() as app:
        run_monkey(app, "nodes", 2)
        run_monkey(app, "pods", 2)
        revert_all(app)
    assert {event["metadata"]["namespace"] for event in shop.server.objects("Event")} == {"shop"}


def watchdog_reverts(shop: Shop) -> None:
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
        app.fault_holder.watchdog.stop()
    shop.clock.passed += 3601
    until("the watchdog to revert it", lambda: not shop.cordoned(), 60)


def command_reverts(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "nodes")
    shop.lose_ledger()
    shop.config.write_text(shop.config.read_text() + "ledger: postgresql://127.0.0.1:1/none\n")
    assert revert_command.revert("", config=shop.config, reason="pager", every=True, force=False, as_json=False) == 0


@pytest.mark.slow
@pytest.mark.parametrize(("revert", "said"), [(watchdog_reverts, "the watchdog"), (command_reverts, "pager")])
def test_a_process_without_a_ledger_tells_it_too(shop: Shop, revert: Callable[[Shop], None], said: str) -> None:
    shop.configure(CORDON_NODES)
    revert(shop)
    ends = until("the end to be told", lambda: told(shop, "Node", "node-a").keys() & {"FaultEnded", "FaultStopped"}, 20)
    assert said in told(shop, "Node", "node-a")[ends.pop()]
    assert ABOUT not in (shop.get("Node", "node-a")["metadata"].get("annotations") or {})


@pytest.mark.slow
def test_scheduled_run_is_not_attributed_to_a_person(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app, running_agent(app) as agent:
        agent.fire("pods", shop.clock.now())
        until("the Event", lambda: "FaultInjected" in told(shop, "Deployment", "web"), 20)
        assert ", scheduled)" in told(shop, "Deployment", "web")["FaultInjected"]
        ledger = app.context.ledger
        run = list(ledger.query(run=events(app, Phase.INJECTED)[0].run))
        assert read_run(ledger, run, "test").by.startswith("the schedule")
