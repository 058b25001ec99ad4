"""A proxy pod delays connections until the fault ends, even if any of its components restarts."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from simian_army.core.util.conversion import decode
from simian_army.core.util.values import replace
from simian_army.sidecar.proxy_pod import controller as controller_module
from simian_army.sidecar.proxy_pod.messages import Greeting, OutsideHost, ProxiedPort, ProxySpec
from tests.refusing import refusing_port
from tests.sidecar.proxy_pod.pod import LATENCY, Pod, proxy_pod
from tools.cluster.waiting import until


@pytest.fixture
def pod(tmp_path: Path, long_timeouts: None) -> Iterator[Pod]:
    with proxy_pod(tmp_path) as running:
        yield running


def test_it_slows_connections_down_and_reports_what_it_measures(pod: Pod) -> None:
    controller = pod.start()
    status = pod.run(controller)
    assert (status.state, status.why) == ("slow", "")
    assert status.before and status.before.requests == 20
    assert pod.locations.ready.exists() and pod.is_slow()

    until("the probe to measure", lambda: pod.run(controller, 5).during)
    pod.connect(clients=2, total=8)
    status = pod.run(controller, 5)
    assert (status.open, status.total) == (2, 7), "one was the controller's own connection to toxiproxy"

    pod.annotate(ending="now")
    status = until("the measurement after the fault", lambda: pod.run(controller).after and pod.reports[-1])
    assert (status.state, status.why) == ("ended", "the agent has ended the fault")
    assert status.after.requests == 10
    assert pod.locations.ready.exists() and not pod.is_slow(), (
        "its traffic passes until the Service has its selector back"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("spec", "lasts", "why"),
    [
        ({"seconds": 30}, 30, "the fault reached its maximum duration of 30 s"),
        ({"until": timedelta(seconds=40)}, 40, "the fault reached its deadline at 12:00:40 UTC"),
        ({}, 60, "the agent has sent no heartbeat for 60 s"),
    ],
)
def test_the_fault_ends_without_the_agent_and_stays_over(
    pod: Pod, spec: dict[str, Any], lasts: float, why: str
) -> None:
    if "until" in spec:
        spec["until"] += pod.clock.now()
    controller = pod.start(**spec)
    pod.connect(clients=1, total=5)
    assert pod.run(controller, lasts - 1).state == "slow"
    assert pod.run(controller, 1).why == why
    assert not pod.is_slow(), "clients were promised normal traffic by now"

    pod.clock.wall -= timedelta(minutes=5)
    pod.annotate(confirmed="once more")
    status = pod.run(pod.start())
    assert (status.state, status.why) == ("ended", why), "a new process knows that it is over"


def test_a_damaged_memory_does_not_start_a_fault_again(pod: Pod) -> None:
    pod.run(pod.start())
    pod.locations.progress.write_text("{")
    assert pod.run(pod.start()).state == "ended"
    assert pod.locations.ready.exists() and not pod.is_slow()


def test_a_sidecar_understands_a_newer_agent(pod: Pod) -> None:
    newer = {**msgspec.to_builtins(pod.spec), "added": 1}
    assert decode(msgspec.json.encode(newer), ProxySpec) == pod.spec


@pytest.mark.slow
def test_a_fault_that_is_confirmed_goes_on_also_in_a_new_process(pod: Pod) -> None:
    controller = pod.start()
    pod.connect(clients=1, total=5)
    for number in range(4):
        pod.annotate(confirmed=str(number))
        assert pod.run(controller, 50).state == "slow"
    before = pod.reports[-1].before
    writes = len(pod.toxiproxy.writes)
    status = pod.run(pod.start())
    assert (status.state, status.before) == ("slow", before), "what is slow now is not measured as before"
    assert len(pod.toxiproxy.writes) == writes, "open connections are left alone"


@pytest.mark.parametrize("over", [False, True])
def test_the_proxies_of_a_restarted_toxiproxy_are_created_again(pod: Pod, over: bool) -> None:
    controller = pod.start()
    pod.run(controller)
    if over:
        pod.annotate(ending="now")
        pod.run(controller, 3)
    pod.toxiproxy.stop()
    assert pod.run(controller).state == "starting"
    assert not pod.locations.ready.exists(), "without toxiproxy the pod must not get connections"
    pod.toxiproxy.start()
    assert pod.run(controller).state == ("ended" if over else "slow")
    assert pod.locations.ready.exists()
    assert pod.is_slow() is not over


@pytest.mark.slow
def test_a_service_that_cannot_be_reached_is_never_led_through_the_pod(pod: Pod) -> None:
    right = pod.spec.ports
    with refusing_port() as port:
        controller = pod.start(ports=(ProxiedPort("http", pod.port, f"127.0.0.1:{port}"),))
        status = pod.run(controller)
        assert status.state == "starting"
        assert status.why.startswith(f"127.0.0.1:{port} cannot be reached from the proxy pod: ")
        assert not pod.toxiproxy.writes and not pod.locations.ready.exists()
    assert pod.run(pod.start(ports=right)).state == "slow"


def test_a_pod_that_replaces_another_one_measures_past_the_slow_service(pod: Pod) -> None:
    assert pod.spec.request
    status = pod.run(pod.start(request=replace(pod.spec.request, host="127.0.0.2")))  # nothing listens there
    assert status.before and status.before.failed == 0


@pytest.mark.parametrize(
    ("toxics", "closes"),
    [
        ([LATENCY], False),
        ([LATENCY, {**LATENCY, "stream": "upstream"}], False),
        ([{**LATENCY, "attributes": {"latency": 5000, "jitter": 1}}], True),
        ([LATENCY, {"type": "bandwidth", "attributes": {"rate": 1}}], True),
    ],
    ids=["a delay", "two delays", "a long delay", "another toxic"],
)
def test_clients_that_have_left_do_not_stop_those_that_still_come_to_an_outside_host(
    pod: Pod, monkeypatch: pytest.MonkeyPatch, toxics, closes
) -> None:
    monkeypatch.setattr(controller_module, "check_upstreams", lambda _: None)  # it would resolve the name
    controller = pod.start(outside=OutsideHost("db.example.com", ()), request=None, toxics=toxics)
    assert pod.run(controller).state == "slow"

    pod.connect(clients=1, total=4, left=True)
    pod.annotate(ending="now")
    assert pod.run(controller).state == "ended"
    assert deleted(pod) == ["/proxies/http"] * closes, "removing a toxic could hang on the client that has left"
    assert not pod.is_slow()


def test_a_delay_is_removed_if_toxiproxy_does_not_set_it_to_zero(pod: Pod, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.embedded.toxiproxy.api.change", lambda *_: None)  # as another version might
    assert pod.run(pod.start(seconds=5), 6).state == "ended"
    assert deleted(pod) == ["/proxies/http/toxics/latency-1"]


def deleted(pod: Pod) -> list[str]:
    return [write.path for write in pod.toxiproxy.writes if write.method == "DELETE"]


def test_an_outside_host_is_greeted_seldom_and_that_counts_as_no_client(
    pod: Pod, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(controller_module, "check_upstreams", lambda _: None)  # it would resolve the name
    greeting = Greeting(pod.port, b"GET / HTTP/1.1\r\nHost: db\r\n\r\n")
    controller = pod.start(outside=OutsideHost("db.example.com", ()), request=None, greeting=greeting)
    began = pod.clock.monotonic()
    until("two greetings through toxiproxy", lambda: (during := pod.run(controller, 3).during) and during.requests >= 2)
    before = pod.reports[-1].before
    during = pod.reports[-1].during
    assert before and (before.requests, before.failed) == (5, 0)
    assert during and during.requests <= 1 + (pod.clock.monotonic() - began) / 5
    pod.connect(clients=0, total=4)
    assert pod.run(controller, 3).total == 0

    pod.annotate(ending="now")
    status = until("the last greetings", lambda: pod.run(controller).after and pod.reports[-1])
    assert status.after.requests == 5


def test_a_deleted_pod_waits_for_its_open_connections_but_not_for_ever(pod: Pod) -> None:
    controller = pod.start(drain=30)
    pod.connect(clients=1, total=5)
    pod.run(controller)
    assert pod.run(controller, 10, deleted=True).state == "draining"
    assert not pod.is_slow()
    assert controller.step(deleted=True)
    pod.connect(clients=0, total=5)
    pod.run(controller, deleted=True)
    until("all connections to have ended", lambda: not controller.step(deleted=True))
    pod.connect(clients=1, total=5)
    pod.run(controller, 25, deleted=True)
    assert not controller.step(deleted=True), "30 seconds are over"
