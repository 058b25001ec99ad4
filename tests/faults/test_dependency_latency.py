"""``dependency-latency`` puts a proxy between a namespace's pods and an external host."""

import ssl
from collections.abc import Iterator
from datetime import timedelta

import pytest

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.latency.dependency_latency import DependencyLatency
from simian_army.faults.kubernetes.latency.probes import find_greeting
from simian_army.faults.kubernetes.latency.proxy_manifests import spec_of
from simian_army.faults.kubernetes.latency.proxy_pods import Reports
from simian_army.faults.kubernetes.latency.proxy_report import describe_effect, describe_end
from simian_army.sidecar.proxy_pod.messages import Measurement, OutsideHost, ProxiedPort, ProxySpec, ProxyStatus
from simian_army.testing import FaultHarness, KubernetesWorld
from simian_army.testing.fakes import NOW
from tests.faults.fake_port import FakePort
from tests.faults.services import policy

HOUR = timedelta(hours=1)
PROXIES = {"matchLabels": {"app.kubernetes.io/managed-by": "simian-army"}}


@pytest.fixture
def world() -> Iterator[KubernetesWorld]:
    """Its Services name the host db.example."""
    opened = KubernetesWorld()
    yield opened
    opened.close()


def test_the_service_names_its_proxy_pods_and_they_lead_to_the_host(world: KubernetesWorld) -> None:
    harness = FaultHarness(DependencyLatency, world, {"ports": [5432]})
    port = world.port()
    fault, mark = harness.struck()
    (second,) = [
        service
        for service in port.list_namespace("service", "shop")
        if service["metadata"]["name"] != fault.target.name
    ]
    name = port.get(fault.target)["spec"]["externalName"]
    assert name == f"{second['metadata']['name']}.shop.svc.cluster.local"
    assert second["spec"]["clusterIP"] == "None", "pods can still be reached for a while after they are deleted"

    (pod, _) = port.list_namespace("pod", "shop", "simian-army/proxies")
    spec = spec_of(pod)
    assert spec
    assert spec.ports == (ProxiedPort("port-5432", 5432, "db.example:5432"),)
    assert spec.outside
    assert spec.outside.name == "db.example"
    assert spec.greeting and spec.greeting.port == 5432
    assert pod["spec"]["terminationGracePeriodSeconds"] > spec.drain > spec.linger == 60

    assert harness.revert(fault, mark).holds
    assert port.get(fault.target)["spec"]["externalName"] == "db.example"


INTERNET = {"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}], "ports": [{"port": 443}]}


@pytest.mark.parametrize(
    ("policies", "problem"),
    [
        (
            [policy("closed", {}, ingress=[])],
            "closed prevents clients from connecting to the proxy pods: allow ingress",
        ),
        (
            [policy("out", {"matchLabels": {"app": "a"}}, egress=[INTERNET])],
            "out in shop allows egress to the external host, but not to the",
        ),
    ],
)
def test_network_policies_must_let_clients_call_the_proxy_pods(policies: list[Json], problem: str) -> None:
    port = FakePort(
        "service", None, {"networkpolicy": policies}, spec={"type": "ExternalName", "externalName": "db.example"}
    )
    with pytest.raises(Refused, match=problem):
        port.prepare("dependency-latency", {"ports": [443]})
    port.nearby["networkpolicy"] += [
        policy("to-proxies", PROXIES, ingress=[{"from": [{"podSelector": {}}]}]),
        policy("from-all", {}, egress=[{"to": [{"podSelector": PROXIES}]}]),
    ]
    port.prepare("dependency-latency", {"ports": [443]})


LATENCY = {"type": "latency", "stream": "downstream", "toxicity": 1, "attributes": {"latency": 300}}
MEASURED = ProxyStatus("slow", total=3, before=Measurement(5, 0, 12, 14), during=Measurement(9, 0, 313, 320))


def reports(port: int, status: ProxyStatus, protocol: str = "") -> Reports:
    """Return what a proxy pod says that slows down a host with this port."""
    ports = (ProxiedPort("db", port, f"db.example:{port}"),)
    greeting = find_greeting("db.example", [port], protocol)
    spec = ProxySpec(ports, (LATENCY,), NOW + HOUR, 600, outside=OutsideHost("db.example", ()), greeting=greeting)
    return Reports(2, spec, (status,))


def test_there_is_an_effect_once_a_client_has_connected() -> None:
    waiting = describe_effect(reports(5432, replace(MEASURED, total=0)), NOW)
    assert (waiting.holds, waiting.under_way) == (False, True)
    measured = "requested 300 ms; measured p50 12 ms before, 313 ms now (p99 320 ms)"
    assert (
        waiting.detail == f"{measured}; no client has connected yet; clients are affected once their DNS caches expire"
    )
    there = describe_effect(reports(5432, MEASURED), NOW)
    counted = "3 connections went through the proxy pods; connections opened before the fault were not affected"
    assert (there.holds, there.detail) == (True, f"{measured}; {counted}")


def test_a_host_that_is_as_fast_as_before_is_no_effect() -> None:
    evidence = describe_effect(reports(5432, replace(MEASURED, during=Measurement(9, 0, 12, 14))), NOW)
    assert not evidence.holds
    assert "12 ms now (p99 14 ms), so no effect was observed" in evidence.detail


@pytest.mark.parametrize(
    ("port", "why"),
    [
        (3306, "the probe is skipped because MySQL may block clients that connect without logging in"),
        (9999, "cannot determine the protocol used on port 9999; specify the protocol in the `probe` parameter"),
        (6379, "the host did not respond to the probe; set `probe` to the host's protocol"),
    ],
)
def test_what_cannot_be_measured_says_so(port: int, why: str) -> None:
    unmeasured = reports(port, ProxyStatus("slow", total=3))
    evidence = describe_effect(unmeasured, NOW)
    assert evidence.holds
    assert f"; not measured: {why}" in evidence.detail
    assert f"; not measured: {why}" in describe_end(unmeasured)


def test_a_tls_server_understands_the_greeting() -> None:
    greeting = find_greeting("db.example.com", [9999], "tls")
    names = list[str | None]()
    assert greeting
    received = ssl.MemoryBIO()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.sni_callback = lambda _socket, name, _context: names.append(name)
    received.write(greeting.data)
    with pytest.raises(ssl.SSLError):  # it has no certificate
        context.wrap_bio(received, ssl.MemoryBIO(), server_side=True).do_handshake()
    assert names == ["db.example.com"]
