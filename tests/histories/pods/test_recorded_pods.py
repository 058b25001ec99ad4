"""The generator and the rules agree with what a real kubelet reported. `record.py` makes the recording."""

import json
import threading
from datetime import datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import Excuse
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import WorkloadPods
from simian_army.engine.evidence.pod_rules import Circumstances, judge_pods
from simian_army.engine.evidence.pod_signs import Period
from simian_army.platforms.kubernetes.objects.pod_states import pod_state
from tests.histories.pods.api_server import StoredPod
from tests.histories.pods.truth import OLD, Change, Container, Exit, Pod

RECORDED = [json.loads(line) for line in Path(__file__).with_name("recorded.jsonl").read_text().splitlines()]
WEB = "shop/Deployment/web"

EVENTS = {
    "crash": {"exits": [Exit(5, "crash")]},
    "oom": {"exits": [Exit(5, "OOM kill", 137)]},
    "liveness": {"exits": [Exit(5, "liveness kill", 0)]},
    "image": {"changes": [Change(5, "image")]},
    "crash-loop": {"exits": [Exit(5, "crash loop")], "loop": Exit(5, "crash loop"), "lifetime": 0.1},
    "delete": {},
}


def recorded(name):
    return [pod for pod in RECORDED if pod["metadata"]["name"] == name]


def generated(name, lag):
    container = Container("app", OLD + 2, startup=2, stop_takes=1, stop_code=0, **EVENTS[name])
    pod = Pod(name, "web", OLD, [container], skew=0, lag=lag, pre_stop=0)
    if name == "delete":
        pod.deleted = 5
    container.simulate(pod.deleted, pod.pre_stop)
    stored = StoredPod(pod)
    return [stored.render(version) for version in stored.versions]


def shapes(pods):
    """Return a pod's successive states, without their timestamps."""
    found = []
    for pod in pods:
        status = pod["status"]
        shape = [pod["metadata"]["generation"], "deletionTimestamp" in pod["metadata"], status["phase"]]
        shape += [(condition["status"], condition.get("reason")) for condition in status["conditions"]]
        for container in status["containerStatuses"]:
            states = [*container["state"].items(), *container["lastState"].items()]
            shape += [container["ready"], container["restartCount"]]
            shape += [(kind, state.get("reason"), state.get("exitCode")) for kind, state in states]
        if shape not in found[-1:]:
            found.append(shape)
    return found


@pytest.mark.parametrize("name", EVENTS)
def test_generator_shows_the_same_states_as_a_real_kubelet(name):
    real = shapes(recorded(name))

    # The generator's lag decides which changes are merged into one update, as timing does on a real node.
    assert any(shapes(generated(name, lag))[: len(real)] == real for lag in (0.2, 0.7, 1.2))


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("crash", [(None, 1)]),
        ("oom", [(None, 1)]),
        ("crash-loop", [(None, 3)]),
        ("liveness", [(Excuse.NO_ERROR, 1)]),  # only its Events reveal the kill
        ("image", [(Excuse.NO_ERROR, 1)]),
        ("missing-image", [(Excuse.NO_ERROR, 1)]),
        ("delete", []),
    ],
)
def test_rules_count_a_real_kubelets_exits(name, expected):
    created = datetime.fromisoformat(recorded(name)[0]["metadata"]["creationTimestamp"])
    injected = created + timedelta(seconds=5)
    target = Target("kubernetes", "pod", name, name, "shop", WEB, created, {})
    states = [pod_state(target, pod) for pod in recorded(name)]
    first_ready = next(index for index, state in enumerate(states) if state.is_ready)
    history = WorkloadPods(SimpleNamespace(now=lambda: injected), threading.RLock())
    history.replace([states[first_ready]])
    for state in states[first_ready:]:
        history.update(state)

    fault = Circumstances(Injection(injected), Period(injected, injected), injected, {WEB})
    verdict = judge_pods(WEB, history, fault)

    assert [(event.excuse, event.count) for event in verdict.restarts] == expected
