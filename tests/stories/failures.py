"""Runs that fail, and faults that cannot be reverted."""

import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path

from simian_army.app.build import App
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, WorkloadEvidence, WorkloadResult
from simian_army.core.model.entities import Fault, Selector, Target
from simian_army.core.model.kubernetes.pods import members_of
from simian_army.engine.revert import STUCK_AFTER
from tests.stories.shop import (
    NOON,
    OPT_IN,
    Shop,
    events,
    finish,
    monkey,
    phases,
    result,
    run_monkey,
    skip_time,
    workload,
)
from tools.cluster.waiting import BUSY, until
from tools.command import Done, run_simian

NO_IMAGE = "The image does not exist."
NO_COOLDOWN = "cooldown: 0s, max_percent: 50"
DELETE_WEB = monkey("pods", "pod-delete", select="{labels: app=web}")


def simian(shop: Shop, *words: str, typed: str = "") -> Done:
    return run_simian(*words, "-c", str(shop.config), cwd=shop.folder, typed=typed)


def run_that_fails(shop: Shop, app: App, hour: float = 0) -> str:
    """Delete a pod that is not replaced within the recovery limit of 5 minutes; returns the run."""
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node where web may run
    run = run_monkey(app, "pods", hour).run.id
    app.fault_holder.tick()
    skip_time(shop, app, 301)
    assert result(app, run)["outcome"] == "bad"
    shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
    finish(app)
    return run


def find_targets(app: App, kind: str, name: str) -> list[Target]:
    return app.platforms["kubernetes"].find(Selector(kind, names=(name,)))


def record_failure(app: App, entry: str, *faults: Fault, route: str = "", run_id: str = "failed") -> str:
    """Record a run in which each fault's workload failed, and return its ID."""
    run = Run(run_id, entry, NOON, "")
    create = app.context.event_factory.create
    for fault in faults:
        target = fault.target
        name, role = (target.group, "target") if target.group else (fault.groups[0], "affected")
        probes = (ProbeEvidence(route, name, "broken", requests=10),) if route else ()
        outcome = OutcomeData(
            outcome="bad",
            fault=fault.kind,
            group=target.group,
            evidence=FaultEvidence((WorkloadEvidence(name, role, "late"),), probes=probes),
            causes=(FailureCause(name, CauseCode.MISSING_IMAGE, NO_IMAGE),),
            results={name: WorkloadResult("failed", role, members=members_of([target]), failure=target.id)},
        )
        app.context.ledger.append(
            create(Phase.INTENDED, run, target, intent_data(fault, NOON)),
            create(Phase.CLOSED, run, target, kind=fault.kind),
            create(Phase.JUDGED, run, target, outcome),
        )
    app.context.ledger.append(create(Phase.ANALYSED, run))
    return run.id


@contextmanager
def stuck_cordon(shop: Shop) -> Iterator[tuple[App, str]]:
    """Cordon node-a in a cluster whose webhook then refuses to change any node; yields the app and the run."""
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        with shop.refusing("PATCH", "/nodes/", message="denied by a webhook"):
            app.fault_holder.end(run, "a test")
            for _ in range(STUCK_AFTER):
                app.fault_holder.tick()
                skip_time(shop, app, 120)
            assert "stuck" in phases(app, run)
            yield app, run


def run_printed_retest(folder: Path, run: str) -> Done:
    """Analyse a failed run, and then run the retest that `simian analyse` prints."""
    analysed = run_simian("analyse", run, "--cause", "bad image tag", cwd=folder, COLUMNS="500")
    (retest,) = re.findall(r"simian (inject --retest .*)", analysed.stdout.replace("\\\n", ""))
    return run_simian(*shlex.split(retest), cwd=folder, COLUMNS="500")


def run_that_fails_two(shop: Shop) -> str:
    """Fail shop/one and shop/two in one run, and return its ID. Neither recovers until ``repair`` is called."""
    shop.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "own", "labels": {"pool": "own"}}})
    for name, owner in (("one", "ann"), ("two", "bob")):
        deployment = workload("Deployment", name, {OPT_IN: "enabled"}, replicas=2)
        deployment["metadata"]["labels"] = {"simian-army/owner": owner}
        deployment["spec"]["template"]["metadata"]["labels"]["pair"] = "yes"
        deployment["spec"]["template"]["spec"]["nodeSelector"] = {"pool": "own"}
        shop.create(deployment)
    shop.configure(monkey("pods", "pod-evict, mode: {fixed: 2}", select="{labels: pair=yes}"), budget=NO_COOLDOWN)
    shop.change("Node", "own", {"spec": {"unschedulable": True}})
    shop.clock.off = -timedelta(minutes=10)
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        assert shop.server.settle(BUSY)
        app.fault_holder.tick()
        skip_time(shop, app, 60)
        until("both causes", lambda: app.fault_holder.tick() or count_obstacles(app) == 2, BUSY)
        skip_time(shop, app, 241)
        until("both outcomes", lambda: app.fault_holder.tick() or len(events(app, Phase.JUDGED)) == 2, BUSY)
    shop.clock.off = -timedelta(seconds=shop.clock.passed)
    return run


def count_obstacles(app: App) -> int:
    return len({event.target for event in events(app, Phase.OBSERVED) if EffectData.of(event).is_obstacle})


def drain_that_fails_two(shop: Shop) -> str:
    """Fail shop/one and shop/two with one drain of a node, and return the run's ID."""
    for name in ("own", "other"):
        labels = {"pool": "own", OPT_IN: "enabled"}
        shop.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}})
    for name in ("one", "two"):
        deployment = workload("Deployment", name, {OPT_IN: "enabled"}, replicas=4)
        deployment["spec"]["template"]["spec"]["nodeSelector"] = {"pool": "own"}
        shop.create(deployment)
    shop.label("Node", "other", "pool", None)
    shop.configure(monkey("nodes", "node-drain", select="{names: [own]}", hold="5m"), budget="max_percent: 100")
    shop.clock.off = -timedelta(hours=1)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        shop.label("Node", "own", "pool", None)
        for _ in range(4):
            assert shop.server.settle(BUSY)
            app.fault_holder.tick()
            skip_time(shop, app, 200)
        assert result(app, run)["outcome"] == "bad"
    shop.clock.off = -timedelta(seconds=shop.clock.passed)
    return run


def repair(shop: Shop) -> None:
    """Let the workloads of ``run_that_fails_two`` recover."""
    shop.change("Node", "own", {"spec": {"unschedulable": False}})
    for name in ("one", "two"):
        until(name, lambda name=name: shop.get("Deployment", name)["status"].get("readyReplicas") == 2, BUSY)
