"""What a test pod concludes from its Events, some of which the kubelet drops."""

from unittest.mock import Mock

import pytest

from simian_army.core.model.resilience.names import SIDECAR
from simian_army.features.resilience.replica import POLL_RARELY, NotTested
from simian_army.features.resilience.replicas.kubernetes.events import unverified_hook
from simian_army.features.resilience.replicas.kubernetes.pod import EVENTS_EVERY, RunningPod
from tests.features.resilience.objects import obj
from tests.features.resilience.statuses import DELETED, SLEEPS, ended, stamp

PROBED = {"livenessProbe": {"periodSeconds": 10}}
RESTARTED = {"restartCount": 1, "lastState": ended(0, reason="Completed")}


def event(reason, after, count=1):
    about = {"fieldPath": "spec.containers{app}"}
    return {"reason": reason, "lastTimestamp": stamp(after), "count": count, "involvedObject": about}


FLOOD = event("Unhealthy", -100, count=25)


class Kubelet:
    """The API server and the clock of one pod, whose Events appear when their time has come."""

    def __init__(self, *events, app=PROBED, status=RESTARTED, sidecar=None):
        statuses = {
            "containerStatuses": [{"name": "app", **status}],
            "initContainerStatuses": [{"name": SIDECAR, **(sidecar or {})}],
        }
        self.obj = obj("Pod", "test", spec={"containers": [{"name": "app", **app}]}, status=statuses)
        self.all_events = events
        self.clock = self
        self.seconds = self.reads = 0
        self.pod = RunningPod(self, self, self.obj)

    def monotonic(self):
        return DELETED + self.seconds

    def wait(self, seconds):
        self.seconds += seconds

    def get(self, _target):
        return self.obj

    def pod_reads(self):
        return self

    def events(self, _target):
        self.reads += 1
        return [each for each in self.all_events if each["lastTimestamp"] <= stamp(int(self.seconds))]


@pytest.mark.parametrize(
    ("events", "cause"),
    [
        ([event("Started", 1)], "exit"),
        ([event("BackOff", 1)], "exit"),
        ([FLOOD, event("Started", 10)], "exit"),
        ([event("Killing", 10), event("Started", 10)], "probe"),
        ([event("Started", -200), FLOOD], "unknown"),
        ([FLOOD, event("BackOff", 1)], "unknown"),
        ([], "unknown"),
    ],
    ids=["restarted", "backing off", "separate allowance", "late", "dropped", "one refilled", "none"],
)
def test_exit_is_a_crash_only_if_the_events_rule_out_a_probe(events, cause):
    assert Kubelet(*events).pod.last_restart().cause == cause


@pytest.mark.parametrize("changes", [{"app": {}}, {"status": {"state": ended(137, reason="OOMKilled")}}])
def test_exit_that_no_probe_can_cause_needs_no_events(changes):
    kubelet = Kubelet(FLOOD, **changes)
    assert (kubelet.pod.last_restart().cause, kubelet.seconds) == ("exit", 0)


@pytest.mark.parametrize(
    ("app", "events", "unverified"),
    [
        (SLEEPS, [event("Killing", 0)], ""),
        (SLEEPS, [FLOOD, event("Killing", 0)], "app"),
        (SLEEPS, [], "app"),
        ({"lifecycle": {"preStop": {"sleep": {"seconds": 5}}}}, [FLOOD], ""),
        ({}, [FLOOD], ""),
    ],
)
def test_hook_is_unverified_if_its_failure_could_be_missing(app, events, unverified):
    assert unverified_hook(Kubelet(app=app).obj, events, DELETED + 0.5) == unverified


def test_stop_reports_an_unverified_hook():
    kubelet = Kubelet(FLOOD, app=SLEEPS, status={"state": ended(0)})
    kubelet.obj["metadata"]["resourceVersion"] = "1"
    kubelet.watch = Mock(return_value=[])
    kubelet.delete = Mock()
    assert kubelet.pod.stop(30).unverified_hook == "app"


def test_deletion_is_not_a_restart():
    kubelet = Kubelet(event("Killing", 0), status={"state": ended(0)})
    kubelet.delete = Mock()
    kubelet.pod.delete(10)
    assert (kubelet.pod.timeline.exits, kubelet.reads) == (0, 0)


def test_events_of_a_healthy_pod_are_read_rarely():
    kubelet = Kubelet(status={})
    kubelet.pod.ready = DELETED
    assert not kubelet.pod.wait_until(kubelet.pod.restarts, 300)
    assert kubelet.reads <= 20


@pytest.mark.parametrize("first", [41, 46, 51])
@pytest.mark.parametrize("is_flooded", [False, True])
def test_kill_is_noticed_promptly(first, is_flooded):
    failures = [FLOOD] if is_flooded else [event("Unhealthy", first + after) for after in (0, 10, 20)]
    kubelet = Kubelet(*failures, event("Killing", first + 20), status={})
    kubelet.pod.ready = DELETED
    assert kubelet.pod.wait_until(kubelet.pod.restarts, 300)
    assert kubelet.seconds <= first + 20 + max(EVENTS_EVERY, POLL_RARELY)


@pytest.mark.parametrize("state", ["state", "lastState"])
@pytest.mark.parametrize(("reason", "advice"), [("OOMKilled", "sidecar_limits"), ("StartError", "python3")])
def test_advice_fits_the_sidecars_exit(state, reason, advice):
    with pytest.raises(NotTested, match=advice):
        Kubelet(sidecar={state: ended(137, reason=reason)}).pod.wait_until(lambda: False, 1)
