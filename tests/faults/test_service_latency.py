"""``service-latency`` waits for its proxy pods to be ready, and for their measurements before it reverts."""

import threading
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from simian_army.core.model.entities import Fault, Json, Mark, Selector, Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.ports.toxiproxy import toxics_from_params
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.service_ports import named_ports, proxied_ports
from simian_army.faults.kubernetes.latency.probes import find_request
from simian_army.faults.kubernetes.latency.proxy_manifests import spec_of
from simian_army.faults.kubernetes.latency.proxy_pods import LAST_MEASUREMENT, Reports
from simian_army.faults.kubernetes.latency.proxy_report import describe_effect
from simian_army.faults.kubernetes.latency.service_latency import ServiceLatency
from simian_army.sidecar.proxy_pod.messages import Measurement, ProxiedPort, ProxySpec, ProxyStatus, ServiceRequest
from simian_army.testing import FakeClock, FaultHarness, KubernetesWorld
from simian_army.testing.fakes import NOW
from simian_army.testing.recording_server import SETTLE_TIME
from tests.faults.suites import world_with_service

HOUR = timedelta(hours=1)
BEFORE = Measurement(20, 0, 1, 2)
SLOW = ProxyStatus("slow", total=40, before=BEFORE, during=Measurement(9, 0, 302, 340))


class Cluster(FakeClock):
    """A port to an embedded cluster, and its clock. The proxy pods log ``status``; pods start while others wait."""

    def __init__(self, world: KubernetesWorld) -> None:
        super().__init__()
        self.world = world
        self.clock = self
        self.status = SLOW
        self.reason_to_stop: Callable[[], str] = lambda: ""
        self.harness = FaultHarness(ServiceLatency, world, {"latency": 300})
        self.kind = ServiceLatency(self)  # type: ignore[arg-type]  # the embedded port has the other methods

    def __getattr__(self, name: str) -> Any:
        return getattr(self.world.port(), name)

    def wait(self, event: threading.Event, seconds: float) -> bool:
        self.world._server.settle(SETTLE_TIME)
        return super().wait(event, seconds)

    def last_log_line(self, pod: Target, container: str) -> str:
        assert (pod.kind, container) == ("pod", "sidecar")
        return msgspec.json.encode(self.status).decode()

    def inject(self) -> tuple[Fault, Mark]:
        fault = self.harness.prepared()
        mark = self.harness.mark(fault)
        self.kind.inject(fault, mark)
        return fault, mark

    def pods(self) -> list[Target]:
        """Return the pods of the namespace as a fault on their nodes reaches them."""
        nodes = tuple(("spec.nodeName", node.name) for node in self.find(Selector("node")))
        return [pod for pod in self.find(Selector("pod", fields=nodes)) if pod.scope == "shop"]


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    world = world_with_service()
    yield Cluster(world)
    world.close()


@pytest.mark.slow
@pytest.mark.parametrize(("hold", "waited"), [(600, 60), (20, 13)])  # no longer than the fault may last
def test_a_service_stays_as_it_is_if_its_proxy_pods_do_not_start(cluster: Cluster, hold: int, waited: int) -> None:
    for node in cluster.find(Selector("node")):
        cluster.patch(node, [{"op": "add", "path": "/spec/unschedulable", "value": True}])
    fault = cluster.harness.prepared()
    mark = replace(cluster.harness.mark(fault), deadline=cluster.now() + timedelta(seconds=hold))
    before = cluster.world.look()
    with pytest.raises(Refused, match=f"0 of 2 proxy pods were ready after {waited} s: Unschedulable"):
        cluster.kind.inject(fault, mark)
    assert cluster.world.look() == before


@pytest.mark.slow
def test_a_hold_in_which_proxy_pods_cannot_start_is_refused_before_it_begins(cluster: Cluster) -> None:
    short = replace(cluster.harness.prepared(), hold=timedelta(seconds=5), undo=None)
    with pytest.raises(Refused, match="`hold` is 5 s, .* at least 30s"):
        cluster.kind.prepare(short)


@pytest.mark.slow
def test_proxy_pods_need_different_nodes_and_let_nobody_else_control_toxiproxy(cluster: Cluster) -> None:
    cluster.inject()
    (pod, other) = cluster.list_namespace("pod", "shop", "app.kubernetes.io/managed-by=simian-army")
    (spread,) = pod["spec"]["topologySpreadConstraints"]
    assert (spread["topologyKey"], spread["whenUnsatisfiable"]) == ("kubernetes.io/hostname", "DoNotSchedule")
    assert spread["labelSelector"]["matchLabels"].items() <= other["metadata"]["labels"].items()
    arguments = {container["name"]: container.get("args") for container in pod["spec"]["initContainers"]}
    assert arguments["toxiproxy"] == ["-host=127.0.0.1"], "its API needs no login, and the image would open it"


@pytest.mark.slow
def test_proxy_pods_tolerate_the_backends_taints_but_no_cordon(cluster: Cluster) -> None:
    dedicated = {"key": "team", "operator": "Equal", "value": "shop", "effect": "NoSchedule"}
    cordon = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}
    for backend in cluster.pods():
        cluster.patch(backend, [{"op": "add", "path": "/spec/tolerations", "value": [dedicated, cordon]}])
    cluster.inject()
    (proxies,) = cluster.list_namespace("deployment", "shop", "app.kubernetes.io/managed-by=simian-army")
    assert proxies["spec"]["template"]["spec"]["tolerations"] == [dedicated]


@pytest.mark.slow
def test_a_halt_while_its_proxy_pods_start_keeps_a_service_as_it_is(cluster: Cluster) -> None:
    fault = cluster.harness.prepared()
    before = cluster.world.look()
    cluster.reason_to_stop = lambda: "a blackout is active"
    with pytest.raises(Refused, match="proxy pod startup was cancelled: a blackout is active$"):
        cluster.kind.inject(fault, cluster.harness.mark(fault))
    assert cluster.world.look() == before


@pytest.mark.slow
def test_proxy_pods_are_told_that_the_fault_may_go_on_and_harm_nobody(cluster: Cluster) -> None:
    fault, _ = cluster.inject()
    proxies = [pod for pod in cluster.pods() if pod.name.startswith("simian-army-")]
    assert len(proxies) == 2
    assert not any(map(is_harmed, proxies)), "a drain of their node needs no consent for them"
    assert {pod.labels["simian-army/opt-out"] for pod in proxies} == {"true"}, "no monkey selects them"
    told = [cluster.get(pod)["metadata"]["annotations"]["simian-army/confirmed"] for pod in proxies]
    cluster.advance(10)
    cluster.kind.confirm(fault)
    assert all(cluster.get(pod)["metadata"]["annotations"]["simian-army/confirmed"] > told[0] for pod in proxies)
    read_anew = replace(fault, target=cluster.read(fault.target))
    selector = cluster.kind.blast_radius(read_anew)
    assert selector
    assert {pod.name.split("-")[0] for pod in cluster.find(selector)} == {"search"}, "its pods must still consent"


@pytest.mark.slow
def test_a_revert_restores_the_selector_first_and_then_waits_for_the_last_measurement(cluster: Cluster) -> None:
    fault, mark = cluster.inject()
    waiting = cluster.kind.revert(fault, mark)
    assert (waiting.holds, waiting.under_way) == (False, True)
    assert cluster.get(fault.target)["spec"]["selector"] == {"app": "search"}
    during = Measurement(9, 0, 302, 340)
    cluster.status = replace(SLOW, state="ended", during=during, after=Measurement(10, 0, 1.2, 2))
    assert cluster.kind.revert(fault, mark).detail == (
        "spec.selector restored, proxy pods deleted; requested 300 ms; measured p50 1 ms before, 302 ms during (p99 340 "
        "ms), 1.2 ms after; 80 connections went through the proxy pods; "
        "connections opened before the fault were not affected"
    )


@pytest.mark.slow
def test_a_service_does_not_lead_to_the_proxy_pods_of_an_earlier_fault(cluster: Cluster) -> None:
    _, mark = cluster.inject()
    cluster.advance(60)
    later = cluster.harness.prepared()
    assert later.undo
    assert later.undo["proxies"] != mark.undo["proxies"], "Kubernetes may delete them late"


@pytest.mark.slow
def test_a_release_that_merges_its_selector_during_the_fault_restores_it(cluster: Cluster) -> None:
    """As `kubectl apply`, Helm 3 and Argo CD do."""
    fault, mark = cluster.inject()
    assert cluster.get(fault.target)["spec"]["selector"] == mark.undo["proxies"]
    cluster.patch(fault.target, [{"op": "add", "path": "/spec/selector/app", "value": "search"}])
    assert cluster.get(fault.target)["spec"]["selector"] == {"app": "search"}
    cluster.kind.revert(fault, mark)
    assert cluster.get(fault.target)["spec"]["selector"] == {"app": "search"}


@pytest.mark.slow
def test_a_service_without_our_mark_never_leads_to_deleted_proxy_pods(cluster: Cluster) -> None:
    fault, mark = cluster.inject()
    cluster.patch(fault.target, cluster.unmark(cluster.get(fault.target), mark))
    cluster.kind.revert(fault, mark)
    assert cluster.get(fault.target)["spec"]["selector"] == {"app": "search"}


@pytest.mark.slow
def test_undo_data_without_a_selector_of_proxy_pods_select_no_pod(cluster: Cluster) -> None:
    fault, mark = cluster.inject()
    before = [cluster.get(pod) for pod in cluster.pods()]
    damaged = replace(fault, undo={**mark.undo, "proxies": {}})
    cluster.advance(1)
    cluster.kind.confirm(damaged)
    assert [cluster.get(pod) for pod in cluster.pods()] == before


@pytest.mark.slow
def test_a_last_measurement_that_never_comes_is_not_waited_for(cluster: Cluster) -> None:
    fault, mark = cluster.inject()
    assert cluster.kind.revert(fault, mark).under_way
    cluster.advance(LAST_MEASUREMENT)
    watchdog = ServiceLatency(cluster)  # type: ignore[arg-type]  # as above
    assert watchdog.revert(replace(fault, params={}), mark).holds


# What is asked and what is measured

REQUEST = ServiceRequest("10.96.0.9", 80)


def reports(params: Json, status: ProxyStatus, request: ServiceRequest | None = REQUEST, ready: int = 2) -> Reports:
    """Return what proxy pods say that slow down connections for another hour."""
    toxics = toxics_from_params(Fault("service-latency", Target("", "", "", "", "", "", None, {}), params))
    return Reports(ready, ProxySpec((), toxics, NOW + HOUR, 3600, request=request), (status,))


def seen(params: Json, status: ProxyStatus = SLOW, request: ServiceRequest | None = REQUEST) -> tuple[bool, str]:
    """Return whether there is an effect, and the sentence about it."""
    evidence = describe_effect(reports(params, status, request), NOW)
    return evidence.holds, evidence.detail


def during(requests: int, failed: int, p50: float, p99: float) -> ProxyStatus:
    return replace(SLOW, during=Measurement(requests, failed, p50, p99))


FEW = "measured p50 1 ms before, 1 ms now (p99 2 ms), but there were too few requests to detect an effect"
COUNTED = "; 40 connections went through the proxy pods; connections opened before the fault were not affected"


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (
            seen({"latency": 300, "jitter": 50, "toxicity": 0.5}, during(60, 0, 1, 340)),
            (
                True,
                "requested 300 ms ± 50 for half of the connections; measured p50 1 ms before, 1 ms now (p99 340 ms)",
            ),
        ),
        (
            seen({"latency": 300}, during(9, 0, 1, 400)),
            (False, "requested 300 ms; measured p50 1 ms before, 1 ms now (p99 400 ms), so no effect was observed"),
        ),
        (
            seen({"latency": 300, "toxicity": 0.1}, during(9, 0, 1, 2)),  # nine requests may all be fast by chance
            (
                True,
                f"requested 300 ms for 10% of connections; {FEW}",
            ),
        ),
        (
            seen({"reset": 0, "bandwidth": 50}, during(9, 9, 0, 0)),
            (
                True,
                "requested at most 50 KB/s, a connection reset after 0 ms; measured p50 1 ms before, all 9 requests failed now",
            ),
        ),
        (
            seen({"latency": 5, "stream": "both"}, request=None),
            (
                True,
                "requested 5 ms in each direction; not measured: the Service's pods have no HTTP readiness probe; if they speak HTTP, set `probe` to a path",
            ),
        ),
    ],
)
def test_asked_and_measured_values_stand_side_by_side(found: tuple[bool, str], expected: tuple[bool, str]) -> None:
    holds, detail = expected
    assert found == (holds, detail + COUNTED)


FAST = during(9, 0, 1, 2)
FAILED = during(9, 9, 0, 0)
HALF_FAILED = during(40, 20, 1, 2)
NONE = "so no effect was observed"
OTHER = "all 9 requests failed now, so the effect cannot be confirmed"


@pytest.mark.parametrize(
    ("params", "status", "holds", "detail"),
    [
        ({"timeout": 0}, FAST, False, NONE),
        ({"timeout": 0}, FAILED, True, "all 9 requests failed now"),
        ({"timeout": 0, "toxicity": 0.5}, FAST, True, "too few requests to detect an effect"),
        ({"timeout": 0, "toxicity": 0.5}, HALF_FAILED, True, "20 of 40 requests failed"),
        ({"timeout": 0, "toxicity": 0.5}, during(40, 0, 1, 2), False, NONE),
        ({"reset": 0, "latency": 300}, during(9, 0, 302, 340), False, NONE),
        ({"data_limit": 0}, FAST, False, NONE),
        ({"data_limit": 500}, FAILED, True, "all 9 requests failed now"),
        (
            {"data_limit": 500},
            FAST,
            True,
            "not measured: the probe transfers too little data to measure the fault's effect",
        ),
        ({"jitter": 300, "latency": 0}, FAST, False, NONE),
        ({"jitter": 300, "latency": 0}, during(9, 0, 1, 250), True, "1 ms now (p99 250 ms)"),
        ({"latency": 300}, FAILED, False, OTHER),
        ({"latency": 300, "toxicity": 0.5}, FAILED, False, OTHER),
        (
            {"bandwidth": 1},
            FAST,
            True,
            "not measured: the probe transfers too little data to measure the fault's effect",
        ),
        (
            {"bandwidth": 1},
            during(9, 1, 1, 2),
            True,
            "not measured: the probe transfers too little data to measure the fault's effect",
        ),
        ({"bandwidth": 1, "latency": 300}, FAST, False, NONE),
        ({"slice_size": 10}, FAILED, False, OTHER),
        ({"slow_close": 500}, FAST, True, "not measured: the probe does not wait for the connection to close"),
    ],
)
def test_only_what_the_toxics_do_to_requests_is_an_effect(
    params: Json, status: ProxyStatus, holds: bool, detail: str
) -> None:
    found = seen(params, status)
    assert found[0] == holds
    assert detail in found[1]
    assert holds == (NONE not in found[1] and OTHER not in found[1])


def test_fast_requests_end_no_fault_because_the_first_ones_may_be_fast_and_a_busy_node_is_slow_before() -> None:
    for params, requests in (({"latency": 300}, 1), ({"latency": 300}, 99), ({"toxicity": 0.5}, 4)):
        evidence = describe_effect(reports(params, during(requests, 0, 1, 1)), NOW)
        assert (evidence.holds, evidence.under_way) == (False, True)


def test_the_fault_ends_early_if_no_proxy_pod_is_ready_or_slows_down() -> None:
    gone = describe_effect(reports({}, SLOW, ready=0), NOW)
    assert (gone.detail, gone.under_way) == ("none of the proxy pods is ready", False)
    ended = reports({}, ProxyStatus("ended", "the agent is silent"))
    early = describe_effect(ended, NOW)
    due = describe_effect(ended, NOW + HOUR)
    assert (early.detail, early.under_way) == (
        "the proxy pods have stopped applying the fault: the agent is silent",
        False,
    )
    assert due.under_way, "the clock of their node may be ahead of ours"


# Ports and probes


def service(*ports: Json) -> Json:
    return {"metadata": {"name": "search"}, "spec": {"clusterIP": "10.96.0.9", "ports": list(ports)}}


def test_proxy_pods_listen_on_the_target_ports_of_the_service() -> None:
    ports = service({"port": 80, "targetPort": "http"}, {"port": 81, "targetPort": 8080}, {"port": 443})
    named = named_ports(ports, [pod()])
    assert named == {"http": 8080}, "NetworkPolicies may name this number"
    assert proxied_ports(ports, named, "fd00::7") == (
        ProxiedPort("port-80", 8080, "[fd00::7]:80"),
        ProxiedPort("port-443", 443, "[fd00::7]:443"),
    )


def pod(**request: Any) -> Json:
    """Return a ready pod whose readiness probe sends this request."""
    container = {"ports": [{"name": "http", "containerPort": 8080}], "readinessProbe": {"httpGet": request}}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return {"spec": {"containers": [container]}, "status": status}


HOST = [{"name": "host", "value": "search.example"}]


@pytest.mark.parametrize(
    ("pods", "path", "expected"),
    [
        (
            [pod(port="http", path="/ok", httpHeaders=HOST)],
            "",
            ServiceRequest("10.96.0.9", 80, "/ok", "search.example"),
        ),
        ([pod(port=8080, scheme="HTTPS")], "/other", ServiceRequest("10.96.0.9", 80, "/other", tls=True)),
        ([pod(port=9000)], "", None),  # the Service does not offer that port
        ([pod(port=8080, path="/ HTTP/1.1\r\nX: y")], "", None),  # tenants write it
        ([], "/ok", ServiceRequest("10.96.0.9", 80, "/ok")),
    ],
)
def test_the_service_is_measured_with_the_request_of_its_readiness_probe(
    pods: list[Json], path: str, expected: ServiceRequest | None
) -> None:
    assert find_request(service({"port": 80, "targetPort": "http"}), pods, path) == expected


@pytest.mark.slow
def test_the_sidecar_is_told_everything_literally(cluster: Cluster) -> None:
    cluster.harness = FaultHarness(ServiceLatency, cluster.world, {"probe": "/$(HOME)$$"})
    cluster.inject()
    (pod, _) = cluster.list_namespace("pod", "shop", "app.kubernetes.io/managed-by=simian-army")
    (variable,) = pod["spec"]["containers"][0]["env"]
    assert "$" not in variable["value"], "Kubernetes replaces $(NAME), and $$"
    spec = spec_of(pod)
    assert spec
    assert spec.request
    assert spec.request.path == "/$(HOME)$$"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("connections", "has_clients", "code"),
    [
        pytest.param(0, None, Code.NO_TRAFFIC, id="idle"),
        pytest.param(40, False, Code.NO_TRAFFIC, id="only their own probes"),
        pytest.param(40, None, Code.TRAFFIC_UNKNOWN, id="older sidecar"),
        pytest.param(3, True, Code.OTHER, id="clients"),
    ],
)
def test_revert_reports_idle_proxy_pods(cluster, connections, has_clients, code):
    fault, mark = cluster.inject()
    cluster.status = ProxyStatus("ended", total=connections, has_clients=has_clients)
    assert cluster.kind.revert(fault, mark).code is code
