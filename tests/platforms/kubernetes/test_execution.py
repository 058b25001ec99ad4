"""Running a command in a container, over a WebSocket whose frames start with a channel number."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.plugins.ports.kubernetes import CommandResult
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, Gone, PlatformError, Refused, Unknown
from tests.platforms.kubernetes.exec_stub import ERROR, STDERR, STDOUT, SUCCESS, websocket
from tests.platforms.kubernetes.grounds import Ground
from tests.platforms.kubernetes.stub import connected, status
from tests.real.cluster.rights import account, forget, rule
from tests.refusing import refusing_port
from tests.stub_server import Answer, Request, StubServer, serving
from tools.cluster.plane import Cluster

POD = Target("kubernetes", "pod", "u1", "web-1", "shop", "", None, {})


def run(
    answer: Callable[[Request], Answer], command: Sequence[str] = ("sync",), *, seconds: float = 30
) -> tuple[CommandResult, StubServer]:
    """Run a command in the container ``app`` of POD."""
    with serving(answer) as server, connected(server.url, exec=True, clock=SystemClock()) as cluster:
        return cluster.run(POD, "app", command, seconds), server


def exit_code(code: str) -> dict[str, Any]:
    causes = [{"reason": "ExitCode", "message": code}]
    return {"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": causes}}


def test_a_command_is_run_and_its_end_is_reported() -> None:
    answer = websocket((STDOUT, b"hello"), (STDERR, b""), (ERROR, SUCCESS))
    result, server = run(answer, ["/bin/sh", "-c", "kill -TERM 1 && echo a b"])
    assert result == CommandResult(0, "exit code 0")
    (request,) = server.requests
    assert request.path == "/api/v1/namespaces/shop/pods/web-1/exec"
    command = [("command", "/bin/sh"), ("command", "-c"), ("command", "kill -TERM 1 && echo a b")]
    expected = [*command, ("container", "app"), ("stdout", "true"), ("stderr", "true")]
    assert parse_qsl(urlsplit(request.url).query) == expected
    assert request.headers["sec-websocket-protocol"] == "v5.channel.k8s.io,v4.channel.k8s.io"
    assert request.headers["user-agent"].startswith("simian-army/")
    assert "origin" not in request.headers
    assert run(websocket((ERROR, exit_code("137"))))[0].code == 137
    assert run(websocket((STDOUT, b"hello")))[0].code is None, "the connection ended without a status"


NOT_STARTED = {"status": "Failure", "message": 'exec: "sh": executable file not found in $PATH'}


@pytest.mark.parametrize(
    ("answer", "error", "words"),
    [
        (websocket((ERROR, NOT_STARTED)), Refused, "could not start: .*executable file not found"),
        (websocket((ERROR, exit_code("x"))), Refused, "could not start"),
        (websocket((ERROR, exit_code("\u00b2"))), Refused, "could not start"),
        (websocket((ERROR, b"{")), Unknown, "cannot parse the exit status"),
        (websocket((STDOUT, b"."), hangs=True), Unknown, "timed out"),
        (lambda _: status(403, "no"), Forbidden, r'resources: \["pods/exec"\], verbs: \["get", "create"\]'),
        (lambda _: status(404, "no such pod"), Gone, "no such pod"),
        (lambda _: status(400, "no such pod"), Refused, "400 no such pod"),
        (lambda _: status(500, "broken"), Unknown, "the change may have been applied"),
    ],
)
def test_a_command_that_failed_says_whether_it_may_have_run(
    answer: Callable[[Request], Answer], error: type[Exception], words: str
) -> None:
    with pytest.raises(error, match=words):
        run(answer, seconds=0.5 if "timed out" in words else 30)


def test_without_a_connection_or_the_setting_nothing_is_run() -> None:
    with refusing_port() as port, connected(f"http://127.0.0.1:{port}", exec=True) as cluster:
        with pytest.raises(
            PlatformError, match=r"create pods/exec shop/web-1: the API server cannot be reached"
        ) as raised:
            cluster.run(POD, "app", ["sync"], 1)
        assert not isinstance(raised.value, Unknown)
    with serving(websocket()) as server, connected(server.url) as cluster:
        with pytest.raises(Refused, match=r"set platforms\.kubernetes\.exec: true"):
            cluster.run(POD, "app", ["sync"], 1)
        assert server.requests == []


def test_real_server_authorizes_and_logs_exec_as_get(
    real_cluster: Cluster, real_ground: Ground, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A websocket is opened by GET, which needs `get`. Since 1.35 `create` is needed as well, and its check is not in
    the audit log (the feature gate AuthorizePodWebsocketUpgradeCreatePermission)."""
    real_ground.deploy("app", 1)  # on a node without kubelet: the API server accepts commands, and none is run
    (pod,) = real_ground.pods()
    target = replace(POD, id=pod["metadata"]["uid"], name=pod["metadata"]["name"], scope=real_ground.scope)
    mark = real_cluster.audit_mark()
    forbidden = []
    for verbs in ("get", "create", "get create"):
        name = f"may-{verbs.replace(' ', '-')}"
        kubeconfig = account(real_cluster, real_ground.scope, name, [rule("", "pods/exec", verbs)], [])
        monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
        with real_ground.connected(exec=True) as cluster, pytest.raises(PlatformError) as raised:
            cluster.run(target, "app", ["sync"], 5)
        forbidden.append(isinstance(raised.value, Forbidden))
        forget(real_cluster, real_ground.scope, name)
    needs_create = int(real_cluster.admin.get("/version")["minor"]) >= 35
    assert forbidden == [needs_create, True, False]
    calls = [call for call in real_cluster.calls(mark) if call.resource == "pods/exec"]
    assert [(call.verb, call.code == 403) for call in calls] == [("get", refused) for refused in forbidden]
