"""What clients see while ``service-latency`` slows a Service down, on two real nodes."""

import re
import shlex

import pytest

from simian_army.core.model.spared_days import SPARE_ON
from tests.real.harness.traffic import errors
from tests.real.latency.world import ADDRESS, SERVICE, SPACE, Shop, median
from tools.cluster.fleet import stop_command_in
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, pause, until

pytestmark = [pytest.mark.slow, pytest.mark.alone]
FOLLOWS = 2.0
"""Seconds that kube-proxy needs to apply a change to the Service."""

END_STEP = 1.5
"""Seconds that a proxy pod on a busy node needs to detect that the deadline has passed and remove the latency."""

MEASURED = 6.0
"""The measurement window in seconds. The fault's duration is unsuitable, because it includes proxy pod startup."""


@pytest.fixture(scope="module", autouse=True)
def clients(shop: Shop):
    shop.start_clients()
    yield
    shop.stop("new", "kept", "stream")


@pytest.mark.parametrize(("asked", "share"), [(50, 1.0), (300, 0.5), (2000, 1.0)])
def test_new_connections_are_as_slow_as_asked_and_no_request_fails(shop: Shop, asked: int, share: float) -> None:
    before = shop.service()
    start = CLOCK.now().timestamp()

    command = shop.slow_down("2m", latency=asked, toxicity=share)
    begin = command.since + 2 * FOLLOWS
    pause(2 * FOLLOWS + MEASURED + asked / 1000)
    command.fleet.simian("halt", "--reason", "measured")
    said = " ".join(command.wait().split())
    pause(FOLLOWS)

    during = shop.results("new", begin, begin + MEASURED)
    slow = [result for result in during if result.ms >= asked]
    assert min(result.ms for result in slow) <= asked + 5, (
        "a busy machine delays the other requests further; `make latency` reports the p50"
    )
    assert abs(len(slow) / len(during) - share) <= 4 * (share * (1 - share) / len(during)) ** 0.5, "flakes 1 in 15,000"
    assert median(shop.results("new", CLOCK.now().timestamp() - FOLLOWS)) < asked
    for client in ("new", "kept", "stream"):
        assert errors(shop.results(client, start)) == []
    assert "spec.selector restored, proxy pods deleted" in said
    measured = re.search(
        r"measured p50 (\S+) ms before, .* during \(p99 (\S+) ms.*, \S+ ms after; \d+ connections",
        said,
    )
    assert f"requested {asked} ms" in said and measured, said
    assert float(measured[1]) < asked
    assert share < 1 or float(measured[2]) >= asked
    assert shop.service() == before


def test_who_is_on_call_reads_how_to_stop_it(shop: Shop) -> None:
    shop.node.kubectl("delete", "--raw", f"{CORE}/namespaces/{SPACE}/events")  # earlier tests' faults left their own
    before = shop.service()
    command = shop.slow_down("10m", latency=300)
    described = {
        name: until("the fault's event", lambda name=name: told(shop, name), 30)
        for name in (f"service/{SERVICE}", f"deployment/{SERVICE}")
    }
    typed = [stop_command_in(text) for text in described.values()]
    assert typed[0] == typed[1]
    shop.node.kubectl(*shlex.split(typed[0])[1:])
    command.wait()
    shop.node.kubectl("annotate", "-n", SPACE, f"service/{SERVICE}", f"{SPARE_ON}-")
    assert shop.service() == before


def told(shop: Shop, name: str) -> str:
    """Return an object's `kubectl describe` output if it reports a fault, or an empty string."""
    text = shop.node.kubectl("describe", "-n", SPACE, name)
    return text if "FaultInjected" in text else ""


def test_traffic_goes_on_when_proxy_pods_are_killed_and_is_normal_in_time(shop: Shop) -> None:
    before = shop.service()
    command = shop.slow_down("50s", latency=300)
    first, second = shop.proxy_pods()

    def has_recovered() -> bool:
        (pod,) = (pod for pod in shop.proxy_pods() if pod["metadata"]["uid"] == second["metadata"]["uid"])
        containers = [*pod["status"]["containerStatuses"], *pod["status"].get("initContainerStatuses", ())]
        return all(container["ready"] and container["restartCount"] for container in containers)

    # One pod at a time, because the fault is aborted as soon as neither is ready.
    shop.kill_containers(second, "sidecar", "forwarder", "toxiproxy")
    killed = CLOCK.now().timestamp()
    until("the killed pod to be ready again", has_recovered)
    shop.kill_containers(first, "sidecar")
    command.wait()
    pause(FOLLOWS)

    # the other pod serves requests until kube-proxy detects that one is gone
    assert {result.at for result in errors(shop.results("new", command.since)) if result.at > killed + 5} == set()
    assert median(shop.results("new", killed + 5, command.reverts)) >= 300
    assert median(shop.results("new", CLOCK.now().timestamp() - FOLLOWS)) < 300
    assert shop.service() == before


def test_traffic_is_normal_in_time_although_agent_watchdog_and_api_server_were_killed(shop: Shop) -> None:
    before = shop.service()
    command = shop.slow_down("30s", latency=1000)

    shop.kill_agents(command)
    shop.node.kill("apiserver")
    until("the deadline", lambda: CLOCK.now().timestamp() > command.deadline + 5)
    restarted = CLOCK.now().timestamp()
    shop.node.restart_api_server()
    left = shop.service()
    done = command.fleet.simian("revert", "--all")  # before anything can fail: the next tests need the Service

    after = shop.results("new", command.deadline + END_STEP, restarted)  # the restart then loads the machine
    assert errors(after) == []
    assert max(result.ms for result in after) < 1000, "no request is delayed"
    assert min(result.ms for result in shop.results("new", command.since + FOLLOWS, command.reverts)) >= 1000
    assert left != before, "no process was able to restore the Service"
    assert done.returncode == 0, done.stderr
    assert shop.service() == before


def test_a_release_is_upgraded_while_it_is_held_and_that_ends_the_fault(shop: Shop) -> None:
    before = shop.service()
    command = shop.slow_down("2m", latency=100)
    until("the fault's effect to be observed", lambda: "observed" in command.part.log.read_text())

    shop.node.kubectl("rollout", "restart", f"deployment/{SERVICE}", "-n", SPACE)
    shop.node.settle(SPACE)
    assert shop.service() != before, "a rollout does not end the fault"

    shop.release("upgrade")
    assert "another user or controller undid the fault" in " ".join(command.wait().lower().split())


def test_clients_fail_only_while_the_service_has_no_pod(shop: Shop) -> None:
    command = shop.slow_down("2m", latency=100)
    until("the fault's effect to be observed", lambda: "observed" in command.part.log.read_text())
    shop.expose("direct", "10.96.0.51")
    shop.ask("direct", "new", "10.96.0.51", "20")

    shop.scale(0)
    pause(8)  # the pods exit four seconds after SIGTERM
    shop.scale(3)
    pause(2 * FOLLOWS)
    now = CLOCK.now().timestamp()

    latest = shop.results("new", now - FOLLOWS, now)
    proxied = sorted(errors(shop.results("new", command.since, now)), key=lambda result: result.at)
    direct = [result.at for result in errors(shop.results("direct", before=now))]
    shop.stop("direct")
    command.fleet.simian("revert", "--all")  # before any assertion, because the next tests need the Service
    command.wait()

    assert median(latest) >= 100, "the fault outlasts the outage"
    assert min(direct) - 1 < proxied[0].at, proxied[0]
    assert proxied[-1].at < max(direct) + 1, proxied[-1]


def test_a_pod_that_vanishes_without_a_word_delays_only_those_that_are_led_to_it(shop: Shop) -> None:
    command = shop.slow_down("40s", latency=100)
    until("the fault's effect to be observed", lambda: "observed" in command.part.log.read_text())
    address = shop.node.pods(SPACE, f"app={SERVICE}")[0]["status"]["podIP"]

    # only the kubelet still receives the pod's responses, so the pod stays ready
    rule = ("PREROUTING", "-s", address, "-m", "addrtype", "!", "--dst-type", "LOCAL", "-j", "DROP")
    shop.node.run("iptables", "-t", "raw", "-I", *rule)
    vanished = CLOCK.now().timestamp()
    pause(8)
    shop.node.run("iptables", "-t", "raw", "-D", *rule)
    command.wait()

    times = sorted(result.ms for result in shop.results("new", vanished + 1, vanished + 7))
    assert errors(shop.results("new", vanished, vanished + 7)) == []
    assert 0.2 < sum(time >= 1000 for time in times) / len(times) < 0.5, "one of three pods"
    assert times[len(times) * 9 // 10] < 3000


def test_clients_that_connect_during_the_fault_and_stay_are_slow_and_survive_its_end(shop: Shop) -> None:
    command = shop.slow_down("50s", latency=300)  # includes the startup of the proxy pods and both clients
    pause(FOLLOWS)
    shop.ask("kept-slow", "kept", ADDRESS, "10")
    shop.ask("stream-slow", "stream", ADDRESS)
    command.wait()
    pause(10)

    kept = shop.results("kept-slow")
    stream = shop.results("stream-slow")
    shop.stop("kept-slow", "stream-slow")
    assert errors(kept) == errors(stream) == []
    assert median([result for result in kept if result.at < command.reverts - 1]) >= 300
    assert median([result for result in kept if result.at > command.deadline]) < 300
    assert stream[0].ms >= 300
    assert max(result.ms for result in stream[1:]) < 5000, "lines are delayed, but arrive at the same rate"


def test_nothing_is_left_of_a_service_that_is_deleted_while_it_is_held(shop: Shop) -> None:
    command = shop.slow_down("2m", latency=100)
    shop.node.kubectl("delete", "service", SERVICE, "-n", SPACE)
    assert "the Service no longer exists" in command.wait()
    until("the proxy pods to be deleted", lambda: not shop.proxy_pods())
    shop.release("upgrade")
