"""The causes and remedies that a local test names."""

from types import SimpleNamespace

import pytest

from simian_army.core.model.resilience.experiments import STOP
from simian_army.features.resilience.harness.messages import CLOSED, Request
from simian_army.features.resilience.harness.prober import Prober
from simian_army.features.resilience.judging import judge
from simian_army.features.resilience.observations.lifecycle import Launcher, Termination
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.procedures.rejections import rejection_remedy
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.addresses import Address, Command, redirect
from simian_army.features.resilience.replicas.local.launchers import direct_test, is_docker
from simian_army.features.resilience.replicas.local.ports import with_port
from simian_army.features.resilience.replicas.local.sockets import ProcessSocket, Sockets
from simian_army.features.resilience.replicas.local.watcher import Watcher

ORDERS = Route(0, "/orders", usual_latency=2)
PROCESS = SimpleNamespace(last_lines=lambda: ["ConnectionError"])


def verdicts(requests, **ending):
    termination = Termination(30, ended=11, **ending)
    return judge(STOP, Shutdown(routes=[ORDERS], deleted=10, drain=0.1, requests=requests, termination=termination))


@pytest.mark.parametrize(
    ("requests", "weakness"), [([Request(9, 10.1, error=CLOSED)], "cuts-requests-in-flight"), ([], "ignores-sigterm")]
)
def test_a_launcher_gets_one_finding_with_its_own_advice(requests, weakness):
    judged = verdicts(requests, launcher=Launcher("npm", "node", "run node server.js"))
    found = {name: verdict for name, verdict in judged.items() if verdict.result == "failed" or verdict.needs_repeat}
    assert list(found) == [weakness]
    assert "npm" in found[weakness].evidence
    assert "run node server.js" in found[weakness].advice


@pytest.mark.parametrize(("requests", "result"), [([Request(9, 11, status=200)], "passed"), ([], "not tested")])
def test_draining_proves_a_signal_handler(requests, result):
    assert verdicts(requests, may_lack_handler=True)["ignores-sigterm"].result == result


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("node server.js", "`-- node server.js`"),
        ("node server.js --key hunter2", "`-- node server.js --key VALUE`"),
        ("/v/bin/python3 /v/bin/gunicorn -w 4 -b :80 shop:app", "`-- /v/bin/gunicorn -w 4 -b :80 shop:app`"),
        ("/cache/go-build12/exe/shop", "go build"),
    ],
)
def test_the_servers_command_is_shown_without_credentials(tmp_path, command, shown):
    (tmp_path / "server.js").touch()
    assert shown in direct_test(command.split(), str(tmp_path))


def test_docker_commands_are_recognised():
    assert is_docker(["sudo", "/usr/bin/docker", "compose", "-f", "dev.yaml", "up"])
    assert not is_docker(["./docker/serve", "run"])


@pytest.mark.parametrize(("status", "remedy"), [(401, "--header"), (404, "--request"), (405, "'POST /orders'")])
def test_a_constant_rejection_has_a_remedy(status, remedy):
    assert remedy in rejection_remedy(ORDERS, [Request(0, 1, status=status)])


def test_another_port_is_only_a_hint():
    hints = []
    watcher = Watcher(hints.append, sockets=Sockets([ProcessSocket(None, Peer("::", 3000))]))
    watcher.check_start(Prober(8000, {}), started=0, now=2)
    assert not hints
    watcher.check_start(Prober(8000, {}), started=0, now=12)
    assert "--port 3000" in hints[0]


def test_a_stopped_dependency_ends_the_test_only_if_requests_fail():
    watcher = Watcher(pytest.fail, stopped="Redis is down")
    watcher.check_responses([Request(0, 1, status=500), Request(1, 2, status=200)], PROCESS, now=12)
    with pytest.raises(NotTested, match="Redis is down"):
        watcher.check_responses([Request(0, 1, status=500)], PROCESS, now=12)


def test_constant_server_errors_show_the_output():
    hints = []
    Watcher(hints.append).check_responses([Request(0, 1, status=500)], PROCESS, now=12)
    assert "ConnectionError" in hints[0]


def test_only_our_placeholder_gets_the_port():
    command = with_port(Command(["-b:{port}", "${port}"], {"PORT": "{port}", "URI": "{{port}}"}), 80)
    assert command == Command(["-b:80", "${port}"], {"PORT": "80", "URI": "{{port}}"})


def test_only_settings_that_name_a_port_are_redirected():
    variables = dict.fromkeys(["PGPORT", "redisPort", "REPORT_TIMEOUT_MS", "MAX_EXPORT"], "5000")
    found = redirect(Command(["serve"], variables), Address("localhost", 5000), Address("127.0.0.1", 1))
    assert found.places == ["PGPORT", "redisPort"]
