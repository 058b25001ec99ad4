"""The verdict includes the status that a real kubelet reports for evicted and crashed pods."""

from datetime import timedelta

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.kubernetes.pods import KILLED, PodChange
from simian_army.core.model.reasons import Code
from tools.cluster.fleet import KEY
from tools.cluster.node import RESTRICTED, container, pod_spec
from tools.cluster.waiting import until

SPACE = "pod-status"

# as process 1, the shell ignores SIGTERM
APP = "until rm /tmp/eat 2>/dev/null; do sleep 0.2; done; exec dd if=/dev/zero of=/dev/null bs=512M"
SIDECAR = "trap 'exit 0' TERM; while true; do sleep 0.2; done"


@pytest.fixture
def app(real_node, tmp_path, monkeypatch):
    """The application, and two pods that run out of memory as soon as /tmp/eat exists."""
    monkeypatch.setenv("KUBECONFIG", str(real_node.kubeconfig))
    real_node.namespace(SPACE, RESTRICTED)
    spec = {
        **pod_spec({**container("app", "sh", "-c", APP), "resources": {"limits": {"memory": "32Mi"}}}),
        "initContainers": [{**container("proxy", "sh", "-c", SIDECAR), "restartPolicy": "Always"}],
        "terminationGracePeriodSeconds": 4,
    }
    template = {"metadata": {"labels": {"app": "web"}}, "spec": spec}
    deployment = {
        "metadata": {"name": "web", "labels": {"simian-army/chaos": "enabled"}},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template},
    }
    real_node.admin.create(f"/apis/apps/v1/namespaces/{SPACE}/deployments", deployment)
    real_node.settle(SPACE)
    monkey = "use: chaos, on: kubernetes, schedule: {every: 2h}, hold: 10m"
    (tmp_path / "simian.yaml").write_text(f"""\
fleet: pod-status
dry_run: false
key: {KEY}
platforms: {{kubernetes: {{context: {real_node.context}, cluster_uid: {real_node.uid}, namespaces: [{SPACE}]}}}}
safety: {{budget: {{cooldown: 0s, max_percent: 100}}}}
monkeys:
  - {{name: evict, {monkey}, with: {{fault: pod-evict}}}}
  - {{name: scale, {monkey}, with: {{fault: scale-down, params: {{to: 1}}}}}}
""")
    with open_context(read_config(tmp_path / "simian.yaml")) as context, build_app(context) as app:
        app.fault_holder.start()
        yield app
        app.fault_holder.stop(30)
    real_node.remove_namespace(SPACE)


def inject(app, name):
    app.context.lease.acquire()
    fired = app.engine.fire(app.monkeys_by_name[name], app.context.clock.now())
    assert fired.taken, fired.denied
    return fired.run.id


def outcome(app, run):
    (judged,) = until("the verdict", lambda: list(app.context.ledger.query(run=run, phase=Phase.JUDGED)), 120)
    return OutcomeData.of(judged)


def staying(node):
    return [pod["metadata"]["name"] for pod in node.pods(SPACE) if not pod["metadata"].get("deletionTimestamp")]


def test_killed_pod_passes_and_crashed_survivor_fails(real_node, app):
    evicted = outcome(app, inject(app, "evict"))

    assert (evicted.outcome, evicted.pods.gaps) == ("clean", ())
    (end,) = [event for event in evicted.pods.events if event.change is PodChange.TERMINATED]
    assert (end.container, end.exit_code) == ("app", KILLED)

    # timestamps have whole seconds, and the replacement must have been ready before the next fault
    stable = app.context.clock.now() + timedelta(seconds=2)
    until("the replacement to be stable", lambda: app.context.clock.now() > stable)
    run = inject(app, "scale")
    until("one pod to stay", lambda: len(staying(real_node)) == 1)
    (survivor,) = staying(real_node)
    real_node.exec(SPACE, survivor, "sh", "-c", "(sleep 1; touch /tmp/eat) >/dev/null 2>&1 &")
    held = outcome(app, run)

    assert (held.outcome, held.coded_detail.code) == ("bad", Code.POD_CRASHED)
    (crash,) = [event for event in held.pods.events if event.fails]
    assert (crash.pod, crash.container, crash.exit_code) == (f"{SPACE}/{survivor}", "app", KILLED)
    # containerd sometimes sees the exit before the OOM event, and then reports "Error"
    assert crash.reason in ("OOMKilled", "Error")
