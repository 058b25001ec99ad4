"""What the sidecar sends for a method and a body, as the standard library's server reads it."""

import asyncio
import json
import ssl
import subprocess
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from uuid import UUID

import pytest

from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.conversion import decode
from simian_army.features.resilience.harness.client import Client
from simian_army.features.resilience.harness.messages import CLOSED, Step, Tick, encode
from simian_army.features.resilience.harness.proxy import Proxy
from simian_army.features.resilience.planning.plan import Endpoint
from simian_army.features.resilience.replicas.harness_command import harness_command
from simian_army.features.resilience.replicas.harness_spec import harness_spec
from tests.real.cluster.policy import needs
from tools.cluster.trust import Authority

HOST = "127.0.0.1"


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.received.append(self)
        if self.path != "/crash":
            self.wfile.write(b"HTTP/1.0 303 See Other\r\nLocation: /users/ann\r\n\r\n")

    def do_HEAD(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 100\r\n\r\n")


@contextmanager
def serving(tls=None):
    with HTTPServer((HOST, 0), Handler) as server:
        server.received = []
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture
def server():
    with serving() as server:
        yield server


def spec_for(server, text, headers=None):
    endpoint = Endpoint(server.server_port, requests=(HttpRequest.parse(text),))
    return harness_spec(endpoint, ResilienceSettings(), "web", headers or {})


def send(spec, times=1):
    async def run():
        client = Client(HOST, spec, Proxy([]))
        client.outgoing.allow(10)
        for _ in range(times):
            await client.start(0)
        return client.finished

    return asyncio.run(run())


def test_uuid_is_shared_within_a_request_and_new_in_the_next(server):
    send(spec_for(server, 'POST /{{uuid}} {"name": "Zoë", "id": "{{uuid}}"}', {"Key": "{{uuid}}"}), times=2)
    (first,), (second,) = (
        {each.path[1:], each.headers["Key"], json.loads(each.body)["id"]} for each in server.received
    )
    assert UUID(first) != UUID(second)


@pytest.mark.parametrize(
    ("body", "headers", "types"),
    [
        ("[1]", {}, ["application/json"]),
        ("[1]", {"content-type": "text/plain", "content-length": "1"}, ["text/plain"]),
        ("a=1", {}, None),
        ("", {}, None),
    ],
)
def test_json_sets_its_content_type_unless_a_header_does(server, body, headers, types):
    send(spec_for(server, f"POST / {body}", headers))
    (request,) = server.received
    assert (request.body.decode(), request.headers.get_all("Content-Type")) == (body, types)


def test_response_to_head_has_no_body(server):
    assert not send(spec_for(server, "HEAD /"))[0].has_failed


def test_redirect_after_a_write_is_not_reported(server):
    (request,) = send(spec_for(server, "POST /users ann"))
    assert (request.status, request.location) == (303, "")


def test_unanswered_write_is_not_retried(server):
    (request,) = send(spec_for(server, "POST /crash"))
    assert (request.error, len(server.received)) == (CLOSED, 1)


def test_https_is_detected_without_resending_the_write(tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(tmp_path).issue("web", hosts=["web.example"]))
    with serving(context) as server:
        (second,) = send(spec_for(server, "POST /"), times=2)
    assert (second.status, len(server.received)) == (303, 1)


@pytest.mark.slow
def test_restarted_sidecar_gets_no_second_allowance(server, tmp_path):
    if sys.platform != "linux":
        needs("the sidecar container runs only on Linux")
    (tmp_path / "step").write_text(encode(Step(rate=100, limits=[1], max_writes=3)))
    env = {
        "POD_IP": HOST,
        "STEP_FILE": "step",
        "START_MARKER": "mark",
        "SPEC": encode(spec_for(server, "POST /{{uuid}}")),
    }
    # Other tests run the program too, so this copy binds a socket of its own.
    words = [word.replace(r"\0simian-test", rf"\0simian-{server.server_port}") for word in harness_command()[1:]]

    def run_until(condition):
        with subprocess.Popen([sys.executable, *words], env=env, cwd=tmp_path, stdout=subprocess.PIPE) as program:
            try:
                return next(filter(condition, (decode(line, Tick) for line in program.stdout)))
            finally:
                program.kill()

    assert run_until(lambda tick: tick.writes.is_exhausted).writes.sent == 3
    assert not run_until(lambda tick: tick.number == 3).writes.is_final
    assert len(server.received) == 3
