"""A restricted session trusts no input. The client here speaks the protocol without the plug-in's own checks."""

import base64
import json
import subprocess
import sys
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from simian_army.cli.kubectl.server import LARGEST_MESSAGE
from simian_army.core.model.protocol_version import PROTOCOL
from tests.cli.kubectl.laptop import AGENT_WITH_POLICY
from tests.stories.operators.fleet import policy, restrict
from tests.stories.shop import EVICT_PODS, Shop, agent_if
from tools.command import run_simian

pytestmark = [pytest.mark.slow, pytest.mark.real_date]

SECRET = "dummy-secret-value"
OPERATOR = ["--operator=ada"]
ADMINISTRATOR = []


@dataclass
class Session:
    code: int
    text: str


def session(shop: Shop, options, command, *arguments, day=None, variables=None, then=()):
    """Send a command and the messages ``then``, and return all that the user gets."""
    files = {"day.yaml": base64.b64encode(json.dumps(day).encode()).decode()}
    terminal = {"stdout_is_tty": False, "stderr_is_tty": False, "has_keyboard": False, "environment": variables or {}}
    start = {"arguments": arguments, "files": files, "user": "root", "cluster_options": [], "terminal": terminal}
    words = [sys.executable, "-c", AGENT_WITH_POLICY, "kubectl-session", command, *options]
    environment = {"KUBECONFIG": str(shop.folder / "kubeconfig"), "SIMIAN_NAMESPACE": "simian-army", "DUMMY": SECRET}
    text = ""
    pipe = subprocess.PIPE
    with subprocess.Popen(words, stdin=pipe, stdout=pipe, bufsize=0, cwd=shop.folder, env=environment) as process:

        def send(message):
            try:
                process.stdin.write(json.dumps(message).encode() + b"\n")
            except BrokenPipeError:  # the session has refused the message
                return

        for message in ({"type": "Start", "protocol": PROTOCOL, **start}, *then):
            send(message)
        for message in map(json.loads, process.stdout):
            if message["type"] == "Exit":
                return Session(message["code"], text)
            if message["type"] == "Heartbeat":
                send(message)
            text += base64.b64decode(message.get("data", "")).decode() + message.get("text", "")
    raise AssertionError(f"the session ended without an exit code: {text}")


@pytest.fixture
def shop(shop):
    restrict(shop, EVICT_PODS)
    (shop.folder / "secret.txt").write_text(f"{SECRET}: 1\n")
    with policy(shop):
        yield shop


@pytest.fixture
def server():
    """A web server that stores what it receives."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            server.received.append(f"{self.path} {self.headers}")
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.received = []
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize(
    ("words", "variables"),
    [
        (["status"], {"SIMIAN_CONFIG": "secret.txt"}),
        (["status", "-csecret.txt"], {}),
        (["--config=secret.txt", "status"], {}),
    ],
    ids=["variable", "option", "option as the command"],
)
def test_only_an_administrator_can_read_a_file_as_the_configuration(shop, words, variables):
    assert SECRET not in session(shop, OPERATOR, *words, variables=variables).text
    assert SECRET in session(shop, ADMINISTRATOR, *words, variables=variables).text


@pytest.mark.parametrize("reference", ["${env:DUMMY}", "${file:secret.txt}"])
def test_only_an_administrator_can_send_a_secret_to_a_host(shop, server, reference):
    probe = {"http": f"http://127.0.0.1:{server.server_port}/", "headers": {"X-Test": reference}}
    day = {"name": "a day", "steady_state": [probe | {"status": 500}], "steps": [{"monkey": "pods"}]}  # ends quickly
    assert session(shop, OPERATOR, "gameday", "day.yaml", day=day).code == 2
    assert server.received == []
    session(shop, ADMINISTRATOR, "gameday", "day.yaml", day=day)
    assert SECRET in server.received[0]


def test_only_an_administrator_can_run_a_program(shop):
    words = ("test", "--", sys.executable, "-c", "open('ran', 'w')")
    assert "administrator" in session(shop, OPERATOR, *words).text
    assert not (shop.folder / "ran").exists()
    session(shop, ADMINISTRATOR, *words)
    assert (shop.folder / "ran").exists()


def test_only_an_administrator_can_choose_an_image(shop):
    inject = ("inject", "pod-failure", "shop/web", "--set", "image=example.invalid/own:1", "--dry-run")
    assert [session(shop, who, *inject).code for who in (OPERATOR, ADMINISTRATOR)] == [3, 0]

    step = {"fault": "pod-failure", "target": "shop/web", "params": {"image": "example.invalid/own:1"}}
    day = {"name": "a day", "steps": [step]}
    codes = [session(shop, who, "gameday", "day.yaml", "--dry-run", day=day).code for who in (OPERATOR, ADMINISTRATOR)]
    assert codes == [2, 0]


def test_only_an_administrator_can_read_a_replaced_value(shop):
    labels = {"simian-army/chaos": "enabled"}
    metadata = {"name": "settings", "namespace": "shop", "labels": labels}
    shop.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"password": SECRET}})
    inject = ("inject", "config-fault", "configmap shop/settings", "--set", "key=password", "--hold", "1s", "--json")
    with agent_if(shop, runs=True):  # the command then prints each event
        injected = session(shop, OPERATOR, *inject, "--no-measure", "--report", "run.html")
    assert '"intended"' in injected.text
    assert SECRET not in injected.text
    assert not (shop.folder / "run.html").exists()
    assert SECRET not in session(shop, OPERATOR, "audit", "--json").text
    assert SECRET in session(shop, ADMINISTRATOR, "audit", "--json").text


def test_only_an_administrator_can_declare_a_name(shop):
    for who in (OPERATOR, ADMINISTRATOR):
        assert session(shop, who, "halt", "--reason", "check").code == 0
    halts = map(json.loads, run_simian("audit", "--phase", "halted", "--json", cwd=shop.folder).stdout.splitlines())
    assert [halt["actor"] for halt in halts] == ["ada (kubectl, verified)", "root (kubectl, self-declared)"]


def test_file_that_was_not_sent_is_not_read_in_the_pod(shop):
    done = session(shop, OPERATOR, "gameday", "secret.txt")
    assert done.code == 2
    assert SECRET not in done.text


def test_oversized_message_is_refused(shop):
    assert session(shop, OPERATOR, "halt", "--reason", "x" * 2 * LARGEST_MESSAGE).code == 2


def test_input_after_its_end_reaches_no_other_file(shop):
    typed = [{"type": "Input", "data": data} for data in ("", "", base64.b64encode(b"more").decode())]
    assert session(shop, OPERATOR, "audit", "verify", then=typed).code == 0
