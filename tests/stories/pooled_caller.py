"""The caller ``front`` of the Service ``web``, whose pods each keep the connection that they opened at startup.

The embedded cluster runs no containers. So a loopback server responds for ``front``, and the proxy pods' logs are
derived from their annotations. `make latency` runs the same steps with real clients.
"""

import threading
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass, field

import msgspec

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.util.values import replace
from simian_army.extensions import proxy_clients
from simian_army.extensions.restarts import health
from simian_army.extensions.restarts import workload as workload_restart
from simian_army.extensions.restarts.state import RestartState
from simian_army.faults.kubernetes.common.pods import is_ready
from simian_army.faults.kubernetes.latency import service_latency
from simian_army.measuring import run_measurements, sampling
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.run_results import run_result
from simian_army.safety.probes import traffic
from simian_army.sidecar.proxy_pod.messages import DELAY_UNTIL, ENDING, ProxyStatus
from tests.stories.shop import OPT_IN, Shop, denials, events, monkey, result, run_monkey, skip_time, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import PATIENT, until

FRONT = "shop/Deployment/front"
LATENCY = "simian-army/latency"
DELAY = 0.6
"""The fault's delay in seconds."""

PROXY_PODS = "proxy_pods: {sidecar: 'simian-army:1'}"


def configure(shop, *others, budget="", safety="", **settings):
    """Configure the monkey ``slow``. The guards have their defaults."""
    settings = {"use": "latency", "select": "{names: [web]}", "hold": "1m"} | (settings or {"restart_callers": "true"})
    slow = monkey("slow", f"service-latency, latency: {DELAY}s", **settings)
    shop.configure(slow, *others, cluster=PROXY_PODS, budget=budget, safety=safety)


def shorten_waits(monkeypatch):
    monkeypatch.setattr(
        traffic, "DEFAULT_TIMEOUT", 100
    )  # requests are in flight when a test skips the rest of the hold
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    monkeypatch.setattr(run_measurements, "AFTER_PROXY_PODS", 0.2)
    monkeypatch.setattr(proxy_clients, "SAMPLE_EVERY", 0.2)
    monkeypatch.setattr(service_latency, "KUBE_PROXY_SECONDS", 1.0)  # creation times are in whole seconds
    monkeypatch.setattr(health, "BASELINE", 0.3)
    monkeypatch.setattr(health, "POLL_INTERVAL", 0.05)
    monkeypatch.setattr(workload_restart, "RETRY_INTERVAL", 0.05)
    monkeypatch.setattr(workload_restart, "PATIENCE", 2.0)


def script_response_times(monkeypatch, delay_of):
    """Report that each test request took 1 ms, plus ``delay_of(path)`` seconds.

    On a busy machine, or across a skip of the clock, any request can be slow enough to look delayed.
    """
    send = traffic.ServiceClient.send

    def send_with_delay(client):
        took = 1 + 1000 * delay_of(client.address.path)
        response = send(client)
        return response if response.took is None else replace(response, took=took)

    monkeypatch.setattr(traffic.ServiceClient, "send", send_with_delay)


def lengthen_baseline(monkeypatch):
    """Add responses to the shortened baseline, so that the requests in flight when the delay begins are a minority."""
    begin_delay = RestartState.begin_delay

    def wait_and_begin_delay(state):
        since = state.context.clock.now().timestamp()

        def is_ready():
            has_responses = all(len(route.sent_since(since)) >= 4 for route in state.routes())
            return has_responses or state.fault.end_reason or state.why_finished()

        until("the baseline", is_ready, PATIENT, 0.02)
        return begin_delay(state)

    monkeypatch.setattr(RestartState, "begin_delay", wait_and_begin_delay)


@dataclass
class PooledCaller:
    """Without a delay, ``front`` fails while ``is_broken()``. ``delayed_status`` and ``delayed_seconds`` apply under it."""

    shop: Shop
    is_broken: Callable[[], object] = lambda: False
    broken_status: int = 503
    delayed_status: int = 200
    delayed_seconds: float = DELAY
    has_other_clients: bool = True
    delayed_requests: int = 0
    uses_proxy: dict[str, bool] = field(default_factory=dict)
    addresses: dict[str, str] = field(default_factory=dict)
    samples: int = 0
    assigning: threading.Lock = field(default_factory=threading.Lock)

    def is_redirected(self):
        return self.shop.get("Service", "web")["spec"]["selector"] != {"app": "web"}

    def proxy_pods(self):
        pods = self.shop.server.objects("Pod")
        return [pod for pod in pods if pod["metadata"]["labels"].get("app.kubernetes.io/managed-by") == "simian-army"]

    def connected(self):
        """Return the pods of ``front`` whose connection goes through the proxy."""
        is_redirected = self.is_redirected()
        return [pod for pod in self.shop.pods("front") if self.uses_proxy.setdefault(pod, is_redirected)]

    def state(self):
        pods = self.proxy_pods()
        if not pods or ENDING in pods[0]["metadata"]["annotations"]:
            return "ended"
        is_deferred = '"deferred":{' in pods[0]["spec"]["containers"][0]["env"][0]["value"]
        return "waiting" if is_deferred and DELAY_UNTIL not in pods[0]["metadata"]["annotations"] else "slow"

    def delay_of(self, path):
        is_delayed = path != "/healthy" and self.state() == "slow" and self.connected()
        return self.delayed_seconds if is_delayed else 0

    def respond(self, request):
        if request.path == "/healthy":
            return Reply(200)
        if self.state() != "slow":
            return Reply(self.broken_status if self.is_broken() else 200)
        status = 200
        if self.connected():
            threading.Event().wait(self.delayed_seconds)
            status = self.delayed_status
        self.delayed_requests += 1
        return Reply(status)

    def assign_address(self, pod):
        """Give a pod its address once it is ready. Until then, it has opened no connection."""
        with self.assigning:  # several threads read the log
            if pod not in self.addresses and is_ready(self.shop.get("Pod", pod)):
                address = f"10.244.0.{len(self.addresses) + 1}"
                self.shop.change("Pod", pod, {"status": {"podIP": address}}, "/status")
                self.addresses[pod] = address

    def log_line(self, _pod, _container):
        state = self.state()
        for pod in self.connected() if state == "slow" else ():
            self.assign_address(pod)
        has_clients = self.has_other_clients or any(self.uses_proxy.values())
        status = ProxyStatus(state, total=9, has_clients=has_clients, sources=tuple(self.addresses.values()))
        return msgspec.json.encode(status).decode()


@contextmanager
def pooled_caller(shop, monkeypatch):
    shorten_waits(monkeypatch)
    shop.label("Service", "web", LATENCY, "enabled")
    shop.label("Deployment", "web", LATENCY, "enabled")
    configure(shop)
    caller = PooledCaller(shop)
    script_response_times(monkeypatch, caller.delay_of)
    lengthen_baseline(monkeypatch)
    with serving(caller.respond) as server:
        shop.create(*caller_objects("front", "shop", "/products", int(server.url.rpartition(":")[2])))
        answer = shop.server.answer

        def note_new_pods_and_answer(request):
            caller.connected()
            return answer(request)

        sample = proxy_clients.ProxyClients._sample

        def sample_and_count(clients):
            sample(clients)
            if clients.context.clock is shop.clock:  # an earlier test may have left its fault held, and still sampled
                caller.samples += 1

        monkeypatch.setattr(proxy_clients.ProxyClients, "_sample", sample_and_count)
        monkeypatch.setattr(shop.server, "answer", note_new_pods_and_answer)
        monkeypatch.setattr(Kubernetes, "last_log_line", caller.log_line)
        yield caller


def caller_objects(name, namespace, route, port):
    """Return an opted-in Deployment that calls ``web``, and its Service, which points to a port on loopback."""
    metadata = {"name": name, "namespace": namespace}
    deployment = workload("Deployment", name, {}, replicas=3)
    deployment["metadata"] |= metadata
    deployment["metadata"]["labels"] = {LATENCY: "enabled", OPT_IN: "enabled"}
    deployment["metadata"]["annotations"] = {"simian-army/request": route}
    deployment["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web.shop:80"]
    spec = {"clusterIP": "127.0.0.1", "selector": {"app": name}, "ports": [{"port": port}]}
    return deployment, {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def add_caller(shop, name, namespace="shop"):
    """Add a caller whose route always succeeds, and return its group."""
    port = shop.get("Service", "front")["spec"]["ports"][0]["port"]
    shop.create(*caller_objects(name, namespace, "/healthy", port))
    return f"{namespace}/Deployment/{name}"


def halt(app):
    app.context.ledger.append(app.context.event_factory.create(Phase.HALTED, payload=HaltData(reason="incident")))


def inject(app, hour=0):
    fired = run_monkey(app, "slow", hour)
    assert fired.taken, denials(fired)
    return fired.run.id


def wait_for(app, what, condition):
    return until(what, lambda: app.fault_holder.tick() or condition(), PATIENT, 0.02)


def record_of(app, run):
    """Return the measurements of a run that is still being measured."""
    return app.fault_holder.evidence.measurements._runs[run].record


def wait_for_delay(app, run, caller):
    """Wait until the delay has been added, and a few requests have met it."""
    wait_for(app, "the delay", lambda: events(app, Phase.OBSERVED, run=run))
    requests = caller.delayed_requests
    wait_for(
        app,
        "requests during the delay",
        lambda: app.fault_holder.evidence.measurements.speed_up(run) or caller.delayed_requests >= requests + 12,
    )


def wait_for_exposure(app, run):
    """Wait until nine in ten of ``front``'s requests during the fault are slow. The first ones miss the delay."""
    record = record_of(app, run)

    def is_mostly_slow(stream):
        (timeline,) = record.timelines.values()
        _, during = timeline.split(list(stream.history))
        slow = [request for request in during if (request.took or 0) >= 1000 * DELAY]
        return len(slow) >= max(10, 0.9 * len(during))

    def is_exposed():
        record.speed_up()
        streams = [stream for stream in list(record.streams.values()) if stream.source.group == FRONT]
        return any(timeline.revert for timeline in record.timelines.values()) or all(map(is_mostly_slow, streams))

    wait_for(app, "mostly slow requests", is_exposed)


def wait_for_sample(app, caller):
    """Wait until the agent has seen the current connections. The sample that is in progress may have missed some."""
    samples = caller.samples
    wait_for(app, "a sample of the connections", lambda: caller.samples >= samples + 2 or caller.state() != "slow")


def hold_to_the_end(app, run, caller):
    wait_for_delay(app, run, caller)
    if caller.delay_of("/products"):
        wait_for_exposure(app, run)
    wait_for_sample(app, caller)
    skip_time(caller.shop, app, 60)
    return verdict_of(app, run)


def verdict_of(app, run):
    result(app, run)
    return run_result(read_record(events(app, run=run), all_injected=True))
