"""Faults that stop a single pod or its containers."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.containers import DEFAULT_CONTAINER
from simian_army.core.plugins.ports.kubernetes import CommandResult
from simian_army.core.util.errors import Conflict, Refused, Unknown
from simian_army.faults.kubernetes.pod_failure import MISSING_IMAGE
from simian_army.faults.kubernetes.run_command import RunCommand
from simian_army.platforms.kubernetes.objects.pod_states import containers_of
from simian_army.testing import KubernetesWorld
from tests.faults.fake_port import FakePort

SYNC = {"argv": ["sync", "-f", "/"]}
SIGTERM = ("/bin/sh", "-c", "kill -TERM 1")  # SIGKILL does not reach process 1 from inside its container
SUCCESS = CommandResult(0, "exit code 0")


class Pod(FakePort):
    """A pod with two running containers, where commands end with ``result``. ``commands`` are those that were run."""

    def __init__(self, result: CommandResult = SUCCESS, **spec: Any) -> None:
        containers = [{"name": "app", "image": "app:1"}, {"name": "side", "image": "side:1"}]
        super().__init__("pod", spec={"containers": containers, "terminationGracePeriodSeconds": 40, **spec})
        statuses = [{"name": name, "restartCount": 2, "state": {"running": {}}} for name in ("app", "side")]
        self.obj["status"] = {"containerStatuses": statuses}
        self.result = result
        self.exec_enabled = True
        self.commands: list[tuple[str, Sequence[str], float]] = []

    def check_exec_enabled(self) -> None:
        if not self.exec_enabled:
            raise Refused("commands are off")

    def run(self, target: Target, container: str, argv: Sequence[str], seconds: float) -> CommandResult:
        self.commands.append((container, argv, seconds))
        return self.result

    def set_status(self, name: str, **status: Any) -> None:
        """Change the status of a container."""
        statuses = self.obj["status"]["containerStatuses"] + self.obj["status"].get("initContainerStatuses", [])
        next(one for one in statuses if one["name"] == name).update(status)


def running(*names: str, default: str = "") -> Pod:
    """Return a pod with these containers, the init container ``setup`` and the native sidecar ``logs``."""
    init_containers = [{"name": "setup", "image": "a:1"}, {"name": "logs", "image": "a:1", "restartPolicy": "Always"}]
    port = Pod(containers=[{"name": name, "image": "a:1"} for name in names], initContainers=init_containers)
    status = {"restartCount": 2, "state": {"running": {}}}
    port.obj["metadata"]["annotations"] = {DEFAULT_CONTAINER: default} if default else {}
    port.obj["status"] = {
        "containerStatuses": [{"name": name, **status} for name in names],
        "initContainerStatuses": [{"name": "logs", **status}],
    }
    return port


def test_only_the_version_of_a_pod_that_was_checked_is_deleted_with_a_second_to_shut_down_at_least() -> None:
    port = FakePort("pod", {"resourceVersion": "7"})
    port.inject("pod-delete", {"grace": 0})
    assert port.acts == [("delete", "u1", 1, "7")]
    port = FakePort("pod")
    port.inject("pod-evict", {"grace": 5})
    assert port.acts == [("evict", "u1", 5)]


def test_a_pod_that_has_changed_is_not_evicted_and_uses_up_no_budget() -> None:
    world = KubernetesWorld()
    try:
        pod = world.target("pod")
        world.port().patch(pod, [{"op": "add", "path": "/metadata/annotations", "value": {"seen": "yes"}}])
        writes = world.writes()
        with pytest.raises(Conflict, match="has changed since the safety checks ran"):
            world.port().evict(pod)
        assert world.writes() == writes, "the server counts an eviction before it compares the version"
    finally:
        world.close()


def test_pod_failure_breaks_every_container_and_restores_those_that_nobody_else_changed() -> None:
    port = Pod()
    kind, fault, mark = port.inject("pod-failure")
    assert [container["image"] for container in port.obj["spec"]["containers"]] == [MISSING_IMAGE] * 2
    assert (kind.effect_delay(fault), FaultOptions.of(kind).stopped_by(fault)) == (40, "target")

    assert kind.observe(fault).under_way
    port.set_status("app", state={"waiting": {"reason": "ImagePullBackOff"}})
    assert kind.observe(fault).detail == "the kubelet has not stopped side yet"
    port.set_status("side", restartCount=3)
    result = kind.observe(fault)
    assert (result.holds, result.detail) == (True, "app is waiting (ImagePullBackOff); side has restarted (3 restarts)")

    port.obj["spec"]["containers"][1]["image"] = "side:2"
    assert (
        "1 of 2 images restored; another user or controller changed the image of side"
        in kind.revert(fault, mark).detail
    )
    assert [container["image"] for container in port.obj["spec"]["containers"]] == ["app:1", "side:2"]


@pytest.mark.parametrize(("name", "params"), [("container-kill", {}), ("exec", SYNC)])
def test_only_a_running_container_gets_a_command_and_only_while_commands_are_on(name: str, params: Json) -> None:
    port = Pod()
    with pytest.raises(Refused, match="has no container 'other'; available: app, side"):
        port.prepare(name, {**params, "container": "other"})
    kind, fault, mark = port.prepare(name, params)
    port.set_status("app", state={"waiting": {"reason": "CrashLoopBackOff"}})
    with pytest.raises(Refused, match="container app is not running"):
        kind.inject(fault, mark)
    port.exec_enabled = False
    with pytest.raises(Refused, match="commands are off"):
        kind.inject(fault, mark)
    assert port.commands == []


def test_container_kill_takes_effect_once_its_container_has_restarted() -> None:
    port = Pod()
    kind, fault, _ = port.inject("container-kill", {"container": "side"})
    assert port.commands == [("side", SIGTERM, 10)]
    assert kind.effect_delay(fault) == 40
    port.set_status("app", restartCount=9)
    assert kind.observe(fault).under_way
    port.set_status("side", restartCount=3)
    result = kind.observe(fault)
    assert (result.holds, result.detail) == (
        True,
        "container side has now restarted 3 times, compared with 2 before the fault",
    )


@pytest.mark.parametrize(
    ("names", "default", "chosen"),
    [
        (["linkerd-proxy", "app", "side"], "", "app"),
        (["side", "app"], "app", "app"),
        (["istio-proxy", "app"], "missing", "app"),
        (["app"], "logs", "app"),
        (["istio-proxy"], "", "istio-proxy"),
    ],
)
def test_the_application_container_is_chosen(names: list[str], default: str, chosen: str) -> None:
    port = running(*names, default=default)
    _, fault, _ = port.inject("container-kill")
    assert port.commands == [(chosen, SIGTERM, 10)]
    assert (fault.undo or {})["container"] == chosen


def test_a_changed_annotation_does_not_move_a_prepared_kill() -> None:
    port = running("app", "side")
    kind, fault, mark = port.prepare("container-kill")
    port.obj["metadata"]["annotations"][DEFAULT_CONTAINER] = "side"
    kind.inject(fault, mark)
    assert port.commands == [("app", SIGTERM, 10)]


@pytest.mark.parametrize(("first", "default"), [("istio-proxy", ""), ("side", "app")])
def test_exec_needs_a_name_unless_the_application_comes_first(first: str, default: str) -> None:
    port = running(first, "app", default=default)
    with pytest.raises(Refused, match="setting `container`"):
        port.prepare("exec", SYNC)
    for name in (first, "app", "logs"):
        port.inject("exec", {**SYNC, "container": name})
    assert [container for container, _, _ in port.commands] == [first, "app", "logs"]


@pytest.mark.parametrize("name", ["container-kill", "pod-failure"])
def test_a_native_sidecar_can_be_named_but_no_other_init_container(name: str) -> None:
    port = running("app")
    with pytest.raises(Refused, match="setup is an init container"):
        port.prepare(name, {"container": "setup"})
    kind, fault, _ = port.inject(name, {"container": "logs"})
    assert kind.observe(fault).under_way
    port.set_status("logs", restartCount=3)
    assert kind.observe(fault).holds


def test_pod_failure_takes_effect_once_a_native_sidecar_has_exited() -> None:
    port = running("app")
    kind, fault, _ = port.inject("pod-failure", {"container": "logs"})
    port.set_status("logs", state={"terminated": {"exitCode": 0}})
    assert kind.observe(fault).holds


@pytest.mark.parametrize(("params", "broken"), [({}, ["app"]), ({"container": "logs"}, ["logs"])])
def test_pod_failure_breaks_a_native_sidecar_only_if_it_is_named(params: Json, broken: list[str]) -> None:
    port = running("app")
    kind, fault, mark = port.inject("pod-failure", params)
    assert [each["name"] for each in containers_of(port.obj) if each["image"] == MISSING_IMAGE] == broken
    assert kind.revert(fault, mark).holds
    assert {each["image"] for each in containers_of(port.obj)} == {"a:1"}


def test_the_exit_code_tells_whether_the_signal_was_sent() -> None:
    """The shell may end together with its container."""
    for code in (0, None, 137, 143):
        Pod(CommandResult(code, "")).inject("container-kill")
    for code in (1, 127):
        with pytest.raises(Refused, match="no signal was sent"):
            Pod(CommandResult(code, f"exit code {code}")).inject("container-kill")


NOT_RESTARTED = r"app might not restart after the fault \(restartPolicy: OnFailure\)"


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        ({"shareProcessNamespace": True}, "uses a shared process namespace"),
        ({"hostPID": True}, "uses a shared process namespace"),
        ({"restartPolicy": "OnFailure"}, NOT_RESTARTED),
        ({"containers": [{"name": "app", "restartPolicy": "OnFailure"}]}, NOT_RESTARTED),
        ({"restartPolicy": "Never", "containers": [{"name": "app", "restartPolicy": "Always"}]}, ""),
        ({"containers": [{"name": "app", "restartPolicyRules": [{"action": "RestartAllContainers"}]}]}, "restart rule"),
        ({"containers": [{"name": "app"}, {"name": "side", "restartPolicy": "Never"}]}, ""),
    ],
)
def test_container_kill_refuses_a_container_that_would_stay_dead(spec: Json, reason: str) -> None:
    if not reason:
        assert Pod(**spec).prepare("container-kill")
        return
    with pytest.raises(Refused, match=reason):
        Pod(**spec).prepare("container-kill")


def test_exec_runs_the_configured_command_and_ignores_labels() -> None:
    port = Pod()
    port.obj["metadata"]["labels"] = {"simian-army/argv": "rm", "argv": "rm"}
    kind, fault, mark = port.inject("exec", SYNC)
    assert port.commands == [("app", SYNC["argv"], 10)]
    assert kind.observe(fault).holds
    assert not RunCommand(port).observe(fault).holds, "another process does not know how it ended"
    for number in range(120):
        port.obj["metadata"]["uid"] = f"u{number}"
        kind.inject(replace(fault, target=port.target()), mark)
    assert len(kind._results) == 100, "the results of older commands are forgotten"


def test_exec_does_not_know_what_a_failed_command_did_and_nothing_undoes_it() -> None:
    assert not RunCommand.replaces, "so it needs safety.allow_irreversible"
    with pytest.raises(Unknown, match="effect is unknown"):
        Pod(CommandResult(3, "it failed")).inject("exec", SYNC)


@pytest.mark.parametrize(
    ("params", "reason"),
    [
        ({}, "the parameter argv is missing"),
        ({"argv": "rm -rf /"}, "use a list of strings, such as"),
        ({"argv": ["a", 1]}, "use a list"),
        ({"argv": ["a"], "seconds": 31}, "from 1 to 30"),
    ],
)
def test_exec_refuses_invalid_parameters(params: Json, reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        Pod().prepare("exec", params)
