"""Run a fault on ``web`` with an HTTP probe whose page fails at a chosen stage.

The page moves each story along: pods start, and containers come back, only after it has failed often enough.
"""

import json
import threading
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar

import msgspec

from simian_army.cli.once import once
from simian_army.core.events.backends import Ledger
from simian_army.core.events.payloads.faults import EffectData
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.sidecar.proxy_pod.messages import ENDING, ProxyStatus
from simian_army.testing.injector_kubelet import INJECTOR_NAMESPACE, INJECTORS, InjectorKubelet
from tests.stories.shop import monkey
from tests.stub_server import Reply

WEB = "shop/Deployment/web"
CLUSTER = (
    f"exec: true, injector: {{namespace: {INJECTORS}}}, proxy_pods: {{sidecar: 'simian-army:1', hosts: [pay.invalid]}}"
)
OUTAGE = 20
"""The failed requests of a brief outage. They take two seconds, which outlasts the faults' allowance."""


class Kubelet(InjectorKubelet):
    """Also writes the proxy pods' logs."""

    def log(self, pod, query):
        if pod["metadata"]["namespace"] == INJECTORS:
            return super().log(pod, query)
        state = "ended" if ENDING in pod["metadata"].get("annotations", {}) else "slow"
        return msgspec.json.encode(ProxyStatus(state, total=9, has_clients=True)).decode()


class ProbedFault:
    """``blamed`` are the workloads that a failing probe counts against, and ``bystanders`` the others in reach."""

    fault = ""
    settings: ClassVar = {"select": "{labels: app=web}"}
    target = WEB
    blamed = (WEB,)
    bystanders = ()

    def __init__(self, shop):
        self.shop = shop
        self.kubelet = shop.server.manager.kubelet = Kubelet(shop.server.cluster, shop.clock)
        shop.create(INJECTOR_NAMESPACE)
        shop.label("Namespace", "shop", "simian-army/latency", "enabled")
        for number, pod in enumerate(shop.pods("web"), 1):
            shop.change("Pod", pod, {"status": {"podIP": f"127.99.0.{number}"}}, "/status")

    @property
    def results_of_failure(self):
        return dict.fromkeys(self.blamed, "failed") | dict.fromkeys(self.bystanders, "inconclusive")

    @property
    def is_held(self):
        return "hold" in self.settings

    def play_kubelet(self):
        """Report what the embedded cluster does not simulate."""

    def hold_back_pods(self):
        self.shop.server.manager.startup = 3600.0

    def start_pods(self):
        self.shop.server.manager.startup = 0.0
        for pod in self.shop.server.objects("Pod", "shop"):
            self.shop.annotate("Pod", pod["metadata"]["name"], "test/started", "true")  # wakes its controller


class Eviction(ProbedFault):
    fault = "pod-evict"


class Crash(ProbedFault):
    fault = "container-crash, params: {allowance: 1}"
    is_ready = True

    def play_kubelet(self):
        killed = {"terminated": {"exitCode": 137, "reason": "Error"}}
        restarted = {"restartCount": 1, "lastState": killed, "state": {"running": {}}, "ready": self.is_ready}
        for pod in self.shop.server.objects("Pod", "shop"):
            for program in pod["spec"].get("ephemeralContainers", ()):
                status = {
                    "ephemeralContainerStatuses": [{"name": program["name"], "state": killed}],
                    "containerStatuses": [pod["status"]["containerStatuses"][0] | restarted],
                }
                self.shop.change("Pod", pod["metadata"]["name"], {"status": status}, "/status")

    def hold_back_pods(self):
        self.is_ready = False

    def start_pods(self):
        self.is_ready = True
        self.play_kubelet()


class ServiceLatency(ProbedFault):
    fault = "service-latency"
    settings: ClassVar = {"use": "latency", "select": "{names: [web]}", "hold": "10m"}
    target = "shop/Service/web"
    blamed = (target, WEB)


class DependencyLatency(ProbedFault):
    fault = "dependency-latency"
    settings: ClassVar = {"use": "latency", "select": "{names: [pay]}", "hold": "10m"}
    target = "shop/Service/pay"
    blamed = (target,)
    bystanders = (WEB, "shop/Deployment/checkout", "shop/Deployment/search", "shop/DaemonSet/log-agent")

    def __init__(self, shop):
        super().__init__(shop)
        shop.change("Deployment", "cart", {"spec": {"replicas": 0}})  # it has opted out, and might call the host
        metadata = {"name": "pay", "namespace": "shop"}
        spec = {"type": "ExternalName", "externalName": "pay.invalid", "ports": [{"port": 443}]}
        shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})


class PacketFault(ProbedFault):
    def hold_back_pods(self):
        self.kubelet.status = None

    def start_pods(self):
        """Do nothing, because a run does not wait for its injectors before it ends."""


class PacketLatency(PacketFault, ServiceLatency):
    fault = "packet-latency"


class Blackhole(PacketFault):
    fault = "pod-blackhole, params: {allowance: 1}"
    settings: ClassVar = {"select": "{labels: app=web}", "hold": "2m"}

    def __init__(self, shop):
        super().__init__(shop)
        for pod in shop.pods("web"):
            shop.label("Pod", pod, "simian-army/chaos.pod-blackhole", "enabled")


@dataclass
class Page:
    """Responds with 502 while ``fails(page)`` is true, and calls ``after_outage`` after ``OUTAGE`` such responses."""

    fault: ProbedFault
    ledger: Ledger
    fails: object = lambda _page: False
    after_outage: object = lambda: None
    failures: int = 0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def respond(self, _request):
        with self._lock:
            is_failing = self.fails(self)
            self.failures += is_failing
            if is_failing and self.failures == OUTAGE:
                self.after_outage()
            self.fault.play_kubelet()
        return Reply(502 if is_failing else 200)

    def has_seen(self, phase):
        """Return True if the ledger has an event of this phase, other than an injector's first report."""
        return any(not EffectData.of(event).since for event in list(self.ledger.query(phase=phase)))


def command_with_probe(fault, url, place):
    """Put the probe on the ``monkey``, the ``step`` or the ``day``, and return the command that runs the fault."""
    shop = fault.shop
    probes = {"monkey": [], "step": [], "day": []} | {place: [{"http": url, "within": "10s"}]}
    trial = monkey("trial", fault.fault, steady_state=json.dumps(probes["monkey"]), **fault.settings)
    shop.configure(trial, safety="min_age: 0s", cluster=CLUSTER)
    step = {"monkey": "trial", "steady_state": probes["step"]}
    day = shop.folder / "day.yaml"
    day.write_text(json.dumps({"name": "day", "steps": [step], "steady_state": probes["day"]}))
    return (
        partial(once, "trial", config=shop.config) if place == "monkey" else partial(gameday, day, config=shop.config)
    )
