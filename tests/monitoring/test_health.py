"""Health checks name the problem, and ``simian health`` reports it in its exit code. Standby agents are healthy."""

import json
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from http import HTTPStatus
from pathlib import Path
from typing import Any

import pytest

from simian_army.agent.web.monitoring import serving_monitoring
from simian_army.cli import health as module
from simian_army.cli.health import health
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.monitoring.health import MAX_FILE_AGE, AgentStatus, HeartbeatFile, Reply, alive, ready
from simian_army.testing import FakeClock
from tests.refusing import refusing_port
from tools.cluster.fleet import SIMIAN
from tools.cluster.waiting import until

LEADER = AgentStatus(lambda: 12.5, lambda: 0.4, lambda: False, dict[str, datetime])
STANDBY = replace(LEADER, lease_left=lambda: 0.0, heartbeat_age=lambda: None)


@pytest.mark.parametrize(
    ("status", "is_alive", "is_ready", "name", "value"),
    [
        (LEADER, True, True, "lease", "leading, 12.5 s left"),
        (STANDBY, True, True, "lease", "standing by"),
        (replace(LEADER, heartbeat_age=lambda: 9.9), True, True, "heartbeat", "9.9 s ago"),
        (replace(LEADER, heartbeat_age=lambda: 10.0), False, False, "heartbeat", "10.0 s ago"),
        (replace(LEADER, ledger_trouble=lambda: "connection refused"), True, False, "ledger", "connection refused"),
        (replace(LEADER, lease_trouble=lambda: "one renewal failed"), True, True, "lease", "leading, 12.5 s left"),
        (replace(STANDBY, lease_trouble=lambda: "it cannot be read"), True, False, "lease", "it cannot be read"),
    ],
    ids=["leader", "standby", "heartbeat", "late heartbeat", "ledger", "leader with a failed renewal", "lease"],
)
def test_an_agent_is_alive_and_ready(
    status: AgentStatus, name: str, value: str, *, is_alive: bool, is_ready: bool
) -> None:
    """A ledger that is away is no reason to restart an agent."""
    assert (alive(status).status == 200) is is_alive
    assert (ready(status).status == 200) is is_ready
    content: dict[str, Any] = json.loads(ready(status).body)
    assert content["ok"] is is_ready
    assert value in next(check["value"] for check in content["checks"] if check["name"] == name)


def test_a_process_without_a_server_writes_a_heartbeat_file(tmp_path: Path) -> None:
    clock = FakeClock()
    heartbeat = HeartbeatFile(tmp_path / "beat", clock)
    assert "cannot be read: No such file" in heartbeat.trouble()
    heartbeat()
    clock.advance(MAX_FILE_AGE - 1)
    assert heartbeat.trouble() == ""
    clock.advance(2)
    assert "61 s old" in heartbeat.trouble()
    heartbeat.file.write_text("soon")
    assert heartbeat.trouble().endswith("is not a heartbeat file")
    heartbeat.file.write_text(f"{clock.monotonic() + 100}")
    assert "-100 s old" in heartbeat.trouble()
    HeartbeatFile(tmp_path / "missing" / "beat", clock)()  # one that cannot be written stops nobody


# simian health

TOKEN = "a-token-that-nobody-guesses"
HEALTHY = json.dumps({"ok": True, "checks": [{"name": "ledger", "ok": True, "value": "answers"}]}).encode()
UNHEALTHY = json.dumps({"ok": False, "checks": [{"name": "ledger", "ok": False, "value": "away"}]}).encode()


def configure(folder: Path, observe: str) -> Path:
    file = folder / "simian.yaml"
    key = "0123456789abcdef0123456789abcdef"
    file.write_text(f"fleet: t\nkey: {key}\nplatforms: {{kubernetes: {{embedded: true}}}}\nobserve: {observe}\n")
    return file


@contextmanager
def agent_that_answers(status: int, body: bytes) -> Iterator[str]:
    """Yield the address of a server that wants the token."""
    reply = Reply(HTTPStatus(status), "application/json", body)
    routes = dict.fromkeys(("/healthz", "/readyz"), lambda: reply)
    with socket.create_server(("127.0.0.1", 0)) as listening, serving_monitoring(listening, routes, TOKEN) as url:
        yield url.removeprefix("http://")


@pytest.mark.parametrize(
    ("status", "body", "exit_code"),
    [(200, HEALTHY, 0), (503, UNHEALTHY, 1), (200, UNHEALTHY, 1), (503, HEALTHY, 1), (200, b"<html>", 1)],
)
def test_only_a_complete_good_answer_is_healthy(tmp_path: Path, status: int, body: bytes, exit_code: int) -> None:
    with agent_that_answers(status, body) as address:
        everywhere = address.replace("127.0.0.1", "0.0.0.0")
        config = configure(tmp_path, f'{{listen: "{everywhere}", token: {TOKEN}}}')
        assert health(config=config, ready=True) == health(config=config, ready=False) == exit_code
        assert health(config=configure(tmp_path, f'{{listen: "{address}", token: another-{TOKEN}}}')) == 1


def test_an_agent_that_does_not_answer_is_unhealthy(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "TIMEOUT", 0.3)
    with refusing_port() as port:
        assert health(config=configure(tmp_path, f'{{listen: "127.0.0.1:{port}"}}'), as_json=True) == 1
    assert json.loads(capsys.readouterr().out)["checks"][0]["value"].startswith(f"no response from 127.0.0.1:{port}")
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        assert health(config=configure(tmp_path, f'{{listen: "127.0.0.1:{hanging.getsockname()[1]}"}}')) == 1
    with pytest.raises(UsageError, match="`observe.listen` is not set"):
        health(config=configure(tmp_path, '{listen: ""}'))


@pytest.mark.real
@pytest.mark.real_date
def test_a_watchdog_writes_its_heartbeat_until_it_ends(tmp_path: Path) -> None:
    config = configure(tmp_path, "{}")
    file = tmp_path / "beat"
    assert health(config=tmp_path / "none.yaml", beat=file) == 1, "it needs no configuration"
    with (tmp_path / "log").open("w") as log:
        watchdog = subprocess.Popen([str(SIMIAN), "watchdog", "-c", str(config), "--beat", str(file)], stderr=log)
    try:
        until("a heartbeat", file.exists, 60)
        assert health(config=tmp_path / "none.yaml", beat=file) == 0
        first = file.read_text()
        until("another one", lambda: file.read_text() != first, 60)
    finally:
        watchdog.send_signal(signal.SIGTERM)
        assert watchdog.wait(60) == 0, (tmp_path / "log").read_text()
