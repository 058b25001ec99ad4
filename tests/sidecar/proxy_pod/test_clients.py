"""A proxy pod distinguishes clients from its own probes, and can defer the delay until the callers have restarted."""

import ssl
from contextlib import closing, suppress
from datetime import timedelta
from http.client import HTTPConnection

import pytest

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.service_address import ServiceAddress
from simian_army.safety.probes.traffic import ServiceClient
from simian_army.sidecar.proxy_pod.connections import source_addresses
from simian_army.sidecar.proxy_pod.measuring_requests import send_request
from simian_army.sidecar.proxy_pod.messages import DeferredToxics, ProxiedPort, ServiceRequest
from tests.sidecar.proxy_pod.pod import LATENCY, proxy_pod

CLIENT = "0503F40A"  # 10.244.3.5


@pytest.fixture
def pod(tmp_path, long_timeouts):
    with proxy_pod(tmp_path) as running:
        yield running


def start_waiting(pod):
    controller = pod.start(toxics=(), deferred=DeferredToxics((LATENCY,), seconds=30))
    assert pod.run(controller).state == "waiting"
    return controller


def request_delay(pod, seconds=30):
    pod.annotate(**{"delay-until": (pod.clock.now() + timedelta(seconds=seconds)).isoformat()})


def seconds_for_request(connection):
    started = SystemClock().monotonic()
    connection.request("GET", "/")
    connection.getresponse().read()
    return SystemClock().monotonic() - started


def test_waiting_pod_is_ready_and_adds_no_delay(pod):
    start_waiting(pod)
    assert pod.locations.ready.exists()
    assert pod.toxics() == []


def test_deferred_delay_reaches_an_open_connection(pod):
    controller = start_waiting(pod)
    with closing(HTTPConnection("127.0.0.1", pod.port, timeout=30)) as pooled:
        pooled.connect()
        request_delay(pod)
        assert pod.run(controller).state == "slow"
        assert seconds_for_request(pooled) >= 0.2


@pytest.mark.slow
@pytest.mark.parametrize("requested_seconds", [30, 300], ids=["same clock", "node's clock is behind"])
def test_deferred_delay_never_outlasts_its_hold(pod, requested_seconds):
    controller = start_waiting(pod)
    request_delay(pod, requested_seconds)
    assert pod.run(controller, 29).state == "slow"
    assert pod.run(pod.start(), 1.5).state == "ended", "a restart of the container does not start it over"


def test_own_probes_are_not_clients(pod):
    controller = pod.start()
    pod.run(controller)
    through_proxy = ServiceRequest("127.0.0.1", pod.port)
    send_request(through_proxy, 30)
    with suppress(ssl.SSLError, OSError):  # the backend speaks no TLS, but the ClientHello is relayed
        send_request(replace(through_proxy, tls=True), 1)
    test_traffic = ServiceClient(ServiceAddress("shop/web", "127.0.0.1", pod.port, "/"), SystemClock())
    assert test_traffic.send().fine
    assert pod.run(controller).has_clients is False

    pod.is_slow()
    assert pod.run(controller).has_clients is True


def test_clients_are_unknown_if_a_toxic_hides_their_requests(pod):
    stall = {"type": "timeout", "stream": "upstream", "toxicity": 1.0, "attributes": {"timeout": 0}}
    assert pod.run(pod.start(toxics=(stall,))).has_clients is None


def test_sources_are_sampled_only_during_the_delay(pod):
    controller = start_waiting(pod)
    pod.connect(clients=1, total=1, source="0603F40A")  # its pod is evicted, and the address may be reused
    pod.run(controller, 3)
    pod.connect(clients=1, total=2, source=CLIENT)
    request_delay(pod)
    pod.run(controller)
    pod.connect(clients=0, total=2)
    assert pod.run(controller, 3).sources == ("10.244.3.5",)


def test_ipv4_client_of_an_ipv6_socket_has_its_own_address(tmp_path):
    mapped = f"0000000000000000FFFF0000{CLIENT}"
    row = f"0: {mapped}:1F90 {mapped}:D431 01 00000000:00000000 00:00000000 00000000 0 0 1"
    (tmp_path / "tcp6").write_text(f"header\n{row}\n")
    assert source_addresses(tmp_path, [ProxiedPort("http", 8080, "")]) == {"10.244.3.5"}
