"""Node faults need the opt-in of every pod on the node, and restore the node's original state."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from simian_army.core.util.errors import PlatformError
from simian_army.embedded.kube.request import Request
from simian_army.engine.revert import STUCK_AFTER
from simian_army.platforms.kubernetes.api.batch import AT_ONCE
from simian_army.results.runs.run_results import result_of
from tests.stories.shop import (
    OPT_IN,
    OPT_OUT,
    Shop,
    denials,
    disruption_budget,
    events,
    finish,
    monkey,
    open_shop,
    result,
    revert_all,
    run_monkey,
    skip_time,
    workload,
)
from tools.command import run_simian

ZONE = "topology.kubernetes.io/zone"
ZONES = {"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c", "n6": "c"}


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    """Six nodes in three zones. Each has a pod of web and of cart, which opted in, and of a DaemonSet that did not."""
    objects = [
        *({"apiVersion": "v1", "kind": "Node", "metadata": {"name": n, "labels": {ZONE: z}}} for n, z in ZONES.items()),
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
        *(workload("Deployment", name, {OPT_IN: "enabled"}, replicas=6) for name in ("web", "cart")),
        workload("DaemonSet", "log-agent", {}),
    ]
    with open_shop(tmp_path, objects) as shop:
        yield shop


def on_n1(fault: str) -> str:
    return monkey("nodes", fault, select="{names: [n1]}", hold="1h")


def pods_on(shop: Shop, *nodes: str) -> list[str]:
    """Return which workloads have pods on these nodes."""
    pods = [pod for pod in shop.server.objects("Pod", "shop") if "deletionTimestamp" not in pod["metadata"]]
    return sorted(pod["metadata"]["labels"]["app"] for pod in pods if pod["spec"].get("nodeName") in nodes)


def observed(app: App) -> str:
    return str(events(app, Phase.OBSERVED)[-1].data["detail"])


def is_marked(shop: Shop) -> bool:
    return any("simian-army" in str(node) for node in shop.server.objects("Node"))


def reasons_against(shop: Shop, fault: str) -> dict[str, str]:
    """Return the denials of a fault on n1."""
    shop.lose_ledger()  # it has had this fire time already
    shop.configure(on_n1(fault))
    with shop.app(dry_run=True) as app:
        return denials(run_monkey(app, "nodes"))


def test_a_node_is_drained_but_for_its_daemons_and_its_groups_recover(shop: Shop) -> None:
    shop.configure(on_n1("node-drain"))
    with shop.app() as app:
        outcome = run_monkey(app, "nodes")
        assert outcome.taken, denials(outcome)
        assert "2 of 2 pods evicted" in observed(app)
        assert pods_on(shop, "n1") == ["log-agent"]
        revert_all(app)
        report = result(app, outcome.run.id)
        assert report["outcome"] == "inconclusive", "it did not last as long as it should"
        assert set(report["groups"]) == {"shop/Deployment/cart", "shop/Deployment/web"}
    assert shop.cordoned() == []


@pytest.mark.slow
def test_a_group_that_does_not_recover_from_a_drain_is_stopped_by_itself(shop: Shop) -> None:
    shop.configure(
        on_n1("node-drain"), monkey("pods", "pod-evict"), safety="recovery_limit: 1s\nquorum: {whole: false}"
    )
    with shop.app() as app:
        shop.server.manager.startup = 60.0  # no new pod becomes ready
        outcome = run_monkey(app, "nodes")
        app.fault_holder.end(outcome.run.id, "the test is over")
        report = result(app, outcome.run.id)
        assert (report["outcome"], report["lost"]) == ("bad", ["shop/Deployment/cart", "shop/Deployment/web"])
        assert "recovery" in denials(run_monkey(app, "pods", 2))


@pytest.mark.slow
def test_anybody_on_the_node_can_keep_it(shop: Shop) -> None:
    taint = "node-taint, params: {effect: NoExecute}"
    assert "log-agent" in reasons_against(shop, taint)["blast-radius"], "a daemon that must leave too"
    shop.create(disruption_budget("web", 6))
    for fault in ("node-drain", taint):
        assert "PDB shop/web" in reasons_against(shop, fault)["quorum"]
    shop.create(workload("Deployment", "search", {}, replicas=6))
    assert "search" in reasons_against(shop, "node-drain")["blast-radius"], "a neighbour that did not opt in"


@pytest.mark.slow
def test_a_pod_that_opts_out_after_the_check_is_not_evicted(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.configure(on_n1("node-drain"))
    web = next(pod for pod in shop.pods("web") if shop.get("Pod", pod)["spec"]["nodeName"] == "n1")
    with shop.app() as app:
        drain: Any = type(app.kinds["node-drain"])
        inject = drain.inject

        def opt_out_and_inject(*args: Any) -> None:
            shop.label("Pod", web, OPT_OUT, "true")
            inject(*args)

        monkeypatch.setattr(drain, "inject", opt_out_and_inject)
        run_monkey(app, "nodes")
        assert "1 of 2 pods evicted" in observed(app)
        assert web in shop.pods("web")
        revert_all(app)


@pytest.mark.slow
def test_a_halt_stops_a_drain_that_is_under_way(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.create(workload("Deployment", "many", {OPT_IN: "enabled"}, replicas=90))
    shop.configure(on_n1("node-drain"))
    answer = shop.server.answer
    evictions = list[str]()
    with shop.app() as app:

        def halt_and_answer(request: Request) -> Any:
            if request.path.endswith("/eviction"):
                evictions.append(request.path)
                (shop.folder / "simian.halt").write_text("incident 7")
                app.engine.context.halts.read_now()
            return answer(request)

        monkeypatch.setattr(shop.server, "answer", halt_and_answer)
        assert run_monkey(app, "nodes").taken
        assert 0 < len(evictions) <= AT_ONCE, "only those that were already on their way"
        revert_all(app)
    assert shop.cordoned() == []


def create_crowded(shop: Shop, name: str, on_n1: int, elsewhere: int) -> None:
    """Create a Deployment with this many pods on n1 and on the other nodes."""

    def cordon(*nodes: str) -> None:
        for node in ZONES:
            shop.change("Node", node, {"spec": {"unschedulable": node in nodes or None}})

    cordon(*(node for node in ZONES if node != "n1"))
    shop.create(workload("Deployment", name, {OPT_IN: "enabled"}, replicas=on_n1))
    cordon("n1")
    shop.change("Deployment", name, {"spec": {"replicas": on_n1 + elsewhere}})
    assert shop.server.settle(60)
    cordon()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "stopped"), [("node-drain", 4), ("node-taint, params: {effect: NoExecute}", 4), ("zone-outage", 5)]
)
def test_a_node_is_kept_if_too_many_pods_of_one_workload_run_there(shop: Shop, fault: str, stopped: int) -> None:
    create_crowded(shop, "till", on_n1=4, elsewhere=5)
    shop.configure(monkey("nodes", fault, hold="1h"), budget="cooldown: 0s, max_percent: 34")
    with shop.app() as app:
        denied = denials(run_monkey(app, "nodes", only=shop.get("Node", "n1")["metadata"]["uid"]))
        reason = (
            f"this fault would stop {stopped} of 9 pods in shop/Deployment/till, "
            "but the 34% limit allows only 3 (max_percent)"
        )
        assert denied["budget"].startswith(reason)
    assert shop.cordoned() == []


@pytest.mark.slow
def test_a_node_with_one_pod_of_each_workload_can_be_drained(shop: Shop) -> None:
    create_crowded(shop, "till", on_n1=1, elsewhere=1)
    shop.configure(monkey("nodes", "node-drain", hold="1h"), budget="cooldown: 0s, max_percent: 34")
    with shop.app() as app:
        assert run_monkey(app, "nodes", only=shop.get("Node", "n1")["metadata"]["uid"]).taken
        assert "3 of 3 pods evicted" in observed(app)
        revert_all(app)


@pytest.mark.slow
def test_a_workload_gets_no_other_fault_until_its_drained_pods_are_back(shop: Shop) -> None:
    budget = "cooldown: 0s, max_percent: 34"
    shop.configure(monkey("nodes", "node-drain", hold="1h"), monkey("pods", "pod-evict"), budget=budget)
    with shop.app() as app:
        shop.server.manager.startup = 60.0  # no new pod becomes ready
        assert run_monkey(app, "nodes").taken
        assert (
            "1 is missing for reasons unrelated to fault injection (safety.quorum.whole)"
            in denials(run_monkey(app, "pods"))["quorum"]
        )


# The outage of a zone


@pytest.mark.slow
def test_a_zone_goes_out_and_each_of_its_nodes_comes_back_as_it_was(shop: Shop) -> None:
    shop.configure(on_n1("zone-outage"))
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
        assert shop.cordoned() == ["n1", "n2"]
        assert set(pods_on(shop, "n1", "n2")) == {"log-agent"}
        shop.label("Node", "n2", OPT_OUT, "true")
        (held,) = app.fault_holder.active.open()
        assert "node n2" in app.fault_holder.objection(held).text
        shop.label("Node", "n2", OPT_OUT, None)
    shop.lose_ledger()
    shop.label("Node", "n1", marks.LABEL, None)
    with shop.app() as app:
        assert app.recovery.recover() == 1, "the mark on the other node tells of both"
        finish(app)
    assert shop.cordoned() == []
    assert not is_marked(shop)
    shop.change("Node", "n2", {"spec": {"unschedulable": True}})
    with shop.app() as app:
        assert run_monkey(app, "nodes", 2).taken
        revert_all(app)
    assert shop.cordoned() == ["n2"], "it was cordoned before"


@pytest.mark.slow
def test_an_outage_that_may_not_be_is_denied(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def reasons_if(node: str, label: str, value: str | None) -> dict[str, str]:
        before = shop.get("Node", node)["metadata"]["labels"].get(label)
        shop.label("Node", node, label, value)
        reasons = reasons_against(shop, "zone-outage")
        shop.label("Node", node, label, before)
        return reasons

    assert "33%" in reasons_against(shop, "zone-outage, params: {max_percent: 33}")["zone-outage"]
    assert f"no {ZONE} label" in reasons_if("n1", ZONE, None)["zone-outage"]
    assert "n2" in reasons_if("n2", marks.LABEL, "true")["zone-outage"], "another fault holds that node"
    assert "n2" in reasons_if("n2", OPT_OUT, "true")["blast-radius"]
    monkeypatch.setenv("SIMIAN_NODE", "n2")
    assert "n2" in reasons_against(shop, "zone-outage")["myself"]


# Somebody removes the mark


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["node-cordon", "node-drain", "zone-outage", "node-taint"])
def test_a_node_comes_back_although_somebody_removed_the_annotation(shop: Shop, fault: str) -> None:
    shop.configure(on_n1(fault))
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
        shop.annotate("Node", "n1", marks.ANNOTATION, None)
        revert_all(app)
    assert shop.cordoned() == []
    assert not is_marked(shop)


@pytest.mark.slow
def test_a_node_that_lost_its_mark_stays_stuck_until_people_decide_and_status_says_how(shop: Shop) -> None:
    shop.configure(on_n1("node-cordon"))
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        shop.annotate("Node", "n1", marks.ANNOTATION, None)
        shop.label("Node", "n1", marks.LABEL, None)
        app.fault_holder.end(run, "a test")
        for _ in range(STUCK_AFTER):
            app.fault_holder.tick()
            skip_time(shop, app, 120)
        app.context.lease.release()
        status = run_simian("status", cwd=shop.folder)
        assert result_of(app.context.ledger.query(run=run)).kind == "failed"
        assert "kubectl --context here label node n1 simian-army/held=true" in status.stdout
        shop.label("Node", "n1", marks.LABEL, "true")  # as that command does
        app.context.lease.acquire()
        finish(app)
    assert shop.cordoned() == []


@pytest.mark.slow
def test_zone_outage_is_inconclusive_if_pods_cannot_be_listed(shop: Shop) -> None:
    shop.configure(on_n1("zone-outage"))
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        holder = app.fault_holder

        def time_out(*_: object) -> NoReturn:
            shop.clock.passed += 400
            raise PlatformError("list pods: timed out")

        holder.evidence.recovery.groups_health = time_out
        revert_all(app)
        assert result_of(holder.context.ledger.query(run=run)).kind == "inconclusive"
