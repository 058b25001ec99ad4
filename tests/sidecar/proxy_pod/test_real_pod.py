"""Traffic through the real toxiproxy returns to normal after a fault, despite killed processes and stalled clients."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from simian_army.sidecar.proxy_pod.messages import listening_probe
from simian_army.sidecar.proxy_pod.upstreams import SERVICE_SECONDS
from tests.real.cluster import machine
from tests.sidecar.proxy_pod.pod import LATENCY
from tests.sidecar.proxy_pod.real_pod import PORTS, RealPod
from tools.cluster.namespaces import Namespaces
from tools.cluster.waiting import until

pytestmark = [pytest.mark.real, pytest.mark.node]

STOPS_READING = """
import socket, time
client = socket.create_connection(("127.0.0.1", 8080))
client.sendall(b"GET /big HTTP/1.0\\r\\n\\r\\n")
client.recv(1000)
print("began", flush=True)
time.sleep(600)
"""
GIVES_UP = """
import socket, time
print("began", flush=True)
while True:
    with socket.create_connection(("127.0.0.1", 8080)) as client:
        client.sendall(b"GET /medium HTTP/1.0\\r\\n\\r\\n")
        time.sleep(0.05)
"""
ASKS_AGAIN_AND_AGAIN = """
import threading, time, urllib.request
def ask():
    while True:
        urllib.request.urlopen("http://127.0.0.1:8080/small").read()
        time.sleep(0.05)
print("began", flush=True)
for _ in range(4):  # a fixed number, so that requests do not pile up on a busy machine
    threading.Thread(target=ask).start()
    time.sleep(0.05)
"""
ASKS_SLOWLY = """
import socket, time
client = socket.create_connection(("127.0.0.1", 8080))
client.sendall(b"GET /small HTTP/1.0\\r\\n")
print("connected", flush=True)
time.sleep(8)
print("asks", flush=True)
client.sendall(b"\\r\\n")
print(client.makefile("rb").readline().decode(), flush=True)
"""

ONE_POD_OF_FIVE_HAS_VANISHED = """
iptables -t nat -A OUTPUT -p tcp --dport 9000 -m statistic --mode nth --every 5 --packet 0 -j DNAT --to 127.0.0.1:9001
iptables -A INPUT -p tcp --dport 9001 -j DROP
"""


@pytest.fixture
def pod() -> Iterator[RealPod]:
    machine.ready()
    with closing(Namespaces()) as namespaces, closing(RealPod(namespaces)) as running:
        running.start_web_server()
        running.start_forwarder()
        yield running


def test_killed_processes_take_up_where_things_are_until_the_time_is_over(pod: RealPod) -> None:
    pod.start_toxiproxy()
    pod.start_controller(seconds=20)
    pod.wait_for("slow")
    assert pod.seconds() >= 0.2

    pod.send("KILL", "toxiproxy")
    until("the pod to get no connections", lambda: pod.status().state == "starting")
    pod.start_toxiproxy()
    pod.wait_for("slow")
    assert pod.seconds() >= 0.2

    pod.send("KILL", "sidecar")
    assert pod.seconds() >= 0.2
    pod.start_controller(seconds=20)
    assert pod.wait_for("ended").why == "the fault reached its maximum duration of 20 s"
    assert not pod.delays()


@pytest.mark.parametrize("program", [STOPS_READING, GIVES_UP], ids=["stops reading", "gives up"])
def test_a_client_that_does_not_take_its_answer_harms_nobody_else_at_the_end_of_a_delay(pod: RealPod, program) -> None:
    pod.start_toxiproxy()
    controller = pod.start_controller(seconds=8)
    pod.wait_for("slow")
    client = pod.python("client", "-c", program)
    other = pod.python("other", "-c", ASKS_AGAIN_AND_AGAIN)
    until("the clients to begin", lambda: all("began" in part.log.read_text() for part in (client, other)))
    pod.wait_for("ended")
    assert "toxiproxy is unresponsive" not in controller.log.read_text()
    assert not pod.delays()
    assert "Traceback" not in other.log.read_text()


def test_a_client_that_stops_reading_keeps_nobody_else_waiting_at_the_end_of_another_toxic(pod: RealPod) -> None:
    pod.start_toxiproxy()
    controller = pod.start_controller(
        seconds=8, toxics=(LATENCY, {"type": "bandwidth", "attributes": {"rate": 100_000}})
    )
    pod.wait_for("slow")
    client = pod.python("client", "-c", STOPS_READING)
    until("the client to begin", lambda: "began" in client.log.read_text())
    pod.wait_for("ended")
    assert "toxiproxy is unresponsive" not in controller.log.read_text()
    assert not pod.delays()


def test_only_clients_that_are_led_to_a_vanished_pod_wait_and_they_get_another_one(pod: RealPod) -> None:
    pod.start_toxiproxy()
    pod.start_controller(request=None)
    pod.wait_for("slow")
    pod.namespaces.run("sh", "-ec", ONE_POD_OF_FIVE_HAS_VANISHED)  # as kube-proxy does it
    with ThreadPoolExecutor(8) as clients:
        times = sorted(clients.map(lambda _: pod.seconds(), range(8)))
    assert times[5] < SERVICE_SECONDS < times[6]
    assert times[7] < 2 * SERVICE_SECONDS


def test_the_pod_is_not_ready_until_a_killed_forwarder_listens_again(pod: RealPod) -> None:
    pod.start_toxiproxy()
    pod.start_controller()
    pod.wait_for("slow")
    pod.send("KILL", "forwarder")
    until("the forwarder to be gone", lambda: not pod.succeeds(*listening_probe(PORTS)))
    pod.start_forwarder()
    assert pod.seconds() >= 0.2


def test_a_deleted_pod_answers_the_requests_that_are_under_way(pod: RealPod) -> None:
    pod.start_toxiproxy()
    controller = pod.start_controller()
    pod.wait_for("slow")
    client = pod.python("client", "-c", ASKS_SLOWLY)
    until("the client to connect", lambda: "connected" in client.log.read_text())
    pod.send("TERM", "sidecar")
    until("the client to ask", lambda: "asks" in client.log.read_text())
    assert controller.code is None, "toxiproxy would end with it"
    until("the client to have its answer", lambda: "200 OK" in client.log.read_text())
    until("the controller to end", lambda: controller.code is not None)
    assert controller.code == 0
    assert pod.status().after
