"""A failed run reads its workload's Events, without letting that delay a revert or change the result."""

import threading
from datetime import timedelta

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Forbidden
from simian_army.platforms.kubernetes.pods import warning_events
from simian_army.results.explain.outcome_explanations import NO_EVENTS, explain_outcome
from tests.stories.shop import OPT_IN, events, monkey, result, run_monkey, skip_time, workload
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

QUOTA = 'Error creating: pods "x" is forbidden: exceeded quota: compute, requested: pods=1'


@pytest.fixture(autouse=True)
def api(shop):
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["labels"] = {OPT_IN: "enabled"}
    shop.clock.off = timedelta(seconds=-2)  # the pods must be older than the fault
    shop.create(deployment)
    shop.clock.off = timedelta(0)
    shop.configure(monkey("held", "scale-down, params: {to: 3}", select="{names: [api]}", hold="1h"))


def crash_a_pod(shop, app):
    """Inject the fault, let a pod run out of memory, and return the run's ID."""
    run = run_monkey(app, "held").run.id
    last = {"reason": "OOMKilled", "exitCode": 137, "finishedAt": f"{shop.clock.now():%Y-%m-%dT%H:%M:%SZ}"}
    status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": last}}
    assert shop.server.settle(60)
    pods = [pod["metadata"] for pod in shop.server.objects("Pod") if pod["metadata"]["name"].startswith("api-")]
    name = next(pod["name"] for pod in pods if not pod.get("deletionTimestamp"))
    shop.change("Pod", name, {"status": {"containerStatuses": [status]}}, "/status")
    return run


def report_quota(shop, deployment, **reference):
    (owner,) = [each for each in shop.server.objects("ReplicaSet") if each["metadata"]["name"].startswith(deployment)]
    involved = {"kind": "ReplicaSet", "namespace": "shop", **{key: owner["metadata"][key] for key in ("name", "uid")}}
    event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "quota", "namespace": "shop"}}
    details = {"type": "Warning", "reason": "FailedCreate", "message": QUOTA, "involvedObject": involved | reference}
    shop.create(event | details | {"lastTimestamp": f"{shop.clock.now():%Y-%m-%dT%H:%M:%SZ}"})


@pytest.mark.parametrize(
    ("deployment", "reference", "is_stored"),
    [("api", {}, True), ("web", {}, False), ("api", {"uid": "a-deleted-namesake"}, False)],
)
def test_only_the_workloads_own_events_count(shop, deployment, reference, is_stored):
    with shop.app() as app:
        run = crash_a_pod(shop, app)
        report_quota(shop, deployment, **reference)

        judged = OutcomeData.from_json(result(app, run))

    assert bool(judged.evidence.workloads[0].problems.failed_create) is is_stored
    assert not judged.pods.gaps


def test_replacement_without_a_node(shop):
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}"))
    for node in shop.server.objects("Node"):
        shop.change("Node", node["metadata"]["name"], {"spec": {"unschedulable": True}})
    with shop.app() as app:
        run = run_monkey(app, "evict").run.id

        def is_unschedulable():
            app.fault_holder.tick()
            histories = list(app.fault_holder.evidence.pods._histories.values())
            return any(pod.unschedulable for history in histories for pod in list(history.pods.values()))

        until("the replacement to be unschedulable", is_unschedulable)
        skip_time(shop, app, 301)

        (cause,) = OutcomeData.from_json(result(app, run)).causes

    assert (cause.workload, cause.code) == ("shop/Deployment/api", CauseCode.NO_ROOM)


@pytest.mark.parametrize("error", [Forbidden("may not list events"), KeyError("unexpected")])
def test_pod_status_names_the_cause_without_events(shop, monkeypatch, error):
    def fail(*_):
        raise error

    monkeypatch.setattr(warning_events, "_list", fail)
    with shop.app() as app:
        judged = OutcomeData.from_json(result(app, crash_a_pod(shop, app)))
        explanation = explain_outcome(events(app, Phase.JUDGED)[-1])

    is_forbidden = isinstance(error, Forbidden)
    assert (explanation.notes, len(judged.pods.gaps)) == (((NO_EVENTS,), 0) if is_forbidden else ((), 1))
    assert judged.coded_detail.code is Code.POD_CRASHED
    assert [cause.code for cause in judged.causes] == [CauseCode.OUT_OF_MEMORY]


def test_blocked_reader_delays_no_revert(shop, monkeypatch):
    release = threading.Event()
    reverts_before_reading = []

    def hang(*_):
        if not release.is_set():  # afterwards, the ledger is closed
            reverts_before_reading.extend(events(app, Phase.REVERTED))
        release.wait()
        return []

    monkeypatch.setattr(warning_events, "_list", hang)
    monkeypatch.setattr("simian_army.engine.evidence.pod_watch.TIME_LIMIT", 1.0)
    try:
        with shop.app() as app:
            judged = OutcomeData.from_json(result(app, crash_a_pod(shop, app)))
            until("the reader to start after the revert", lambda: reverts_before_reading)
    finally:
        release.set()

    assert len(judged.pods.gaps) == 1
    assert [cause.code for cause in judged.causes] == [CauseCode.OUT_OF_MEMORY]
