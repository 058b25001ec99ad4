"""Weaknesses that only the timing of failed requests distinguishes: under a delay, and after a pod is lost."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import ANNOTATED, CPU_REQUEST, FRONTEND, ROUTE, Case, Scenario, chaos
from tests.real.monkeys.workloads import PLAIN_GO, nginx, nginx_proxy
from tools.cluster.api import Obj
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.services import BACKEND, Service
from tools.weaknesses.testbed import Testbed


def _delay(milliseconds: int) -> Obj:
    """Return a monkey that the failure ends. Its hold includes the proxy's start, which is slow on a busy machine."""
    select = {"names": [BACKEND.host]}
    return {"use": "latency", "select": select, "hold": "3m", "callers": True, "with": {"latency": milliseconds}}


def _readiness(path: str, **settings: int) -> Obj:
    return {"readinessProbe": {"httpGet": {"path": path, "port": 8080}, "periodSeconds": 1, **settings}}


def _gateway(settings: str = "") -> Service:
    return replace(nginx_proxy(BACKEND.address, ROUTE, settings), dependencies=(BACKEND,))


_DEEP_READINESS = replace(_gateway(), container=_readiness(ROUTE, timeoutSeconds=1))
_RETRYING = _gateway("proxy_read_timeout 300ms; proxy_next_upstream_tries 4;")
_SMALL_POOL = Service(
    PLAIN_GO.name, env={"UPSTREAM": f"http://{BACKEND.address}{ROUTE}", "POOL": "1"}, dependencies=(BACKEND,)
)

# The users and the agent send 19 requests a second, which takes both pods.
_AT_CAPACITY = replace(
    nginx(
        "limit_req zone=pod burst=15 nodelay; proxy_pass http://127.0.0.1:8080/ready;",  # `return` would skip the limit
        "limit_req_zone $server_port zone=pod:1m rate=13r/s;",
    ),
    replicas=2,
    pre_stop=True,
    container=_readiness("/ready", initialDelaySeconds=15, timeoutSeconds=3),
)


@contextmanager
def _proxy_to_pods(testbed: Testbed) -> Iterator[None]:
    """Provide nginx with the addresses of its backend's pods, as if it had resolved a headless Service at startup."""
    testbed.deploy("api", Service("go", replicas=2, container=CPU_REQUEST))
    pods = testbed.node.pods(testbed.namespace, "app=api")
    servers = " ".join(f"server {pod['status']['podIP']}:8080 max_fails=0;" for pod in pods)
    settings = f"proxy_next_upstream off; proxy_connect_timeout 1s; upstream api {{ {servers} }}"
    proxy = nginx("proxy_pass http://api;", settings)
    testbed.deploy(FRONTEND, replace(proxy, env={"URL": "http://api:8080"}, container=CPU_REQUEST))
    yield


def _failure(monkey: Obj, cause: CauseCode) -> list[Case]:
    """Return a scenario's only case. Other scenarios run the advised `simian test`, which takes minutes."""
    return [Case("run", "weak", monkey, ["failed"], "errors", failed=["web"], causes=[cause], is_testable=False)]


# The delays do not join the large group of scenarios that need nothing, which leaves no room for their proxy pods.
SCENARIOS = (
    Scenario("deep-readiness", {"web": _DEEP_READINESS}, _failure(_delay(1300), CauseCode.READINESS_DEPENDENCY)),
    Scenario("retries", {"web": _RETRYING}, _failure(_delay(400), CauseCode.SERIAL_CALLS)),
    Scenario("small-pool", {"web": _SMALL_POOL}, _failure(_delay(200), CauseCode.QUEUEING), images=[PLAIN_GO]),
    Scenario(
        "overload",
        {"web": _AT_CAPACITY},
        _failure(chaos("pod-evict", "web-*", traffic=True), CauseCode.OVERLOAD),
        needs="nothing",
        rate=9,  # at the agent's own rate, whichever client is slightly ahead would get all the capacity
    ),
    Scenario(
        "stale-address",
        {},
        _failure(chaos("pod-evict", "api-*", traffic=True, callers=True), CauseCode.STALE_ADDRESS),
        fixtures=[_proxy_to_pods],
        images=[IMAGES["go"], IMAGES["nginx"]],
        needs="nothing",
        annotations={**ANNOTATED, "api": ANNOTATED[FRONTEND]},
    ),
)
