"""Faults that are judged by users' requests at Traefik, by workers' progress, and by their owners' annotations."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.report import Criterion
from tests.real.latency.scenarios import python_caller
from tests.real.monkeys.model import ANNOTATED, CPU_REQUEST, FRONTEND, INJECTOR, TIMED_OUT, Case, Scenario, chaos
from tests.real.monkeys.monitoring import METRICS_PORT
from tests.real.monkeys.workloads import (
    PRIMARY,
    allow_blackholes,
    ask_redis,
    pooled_caller,
    promote_replica,
    replicated_redis,
    role_labels,
)
from tools.cluster.waiting import pause
from tools.weaknesses.services import REDIS, SERVERS, Dependency, Service
from tools.weaknesses.testbed import Testbed

FAILOVER_SECONDS = 12
"""A Patroni failover made requests wait for 8 s. This one must slow a tenth of a run that also awaits hung requests."""
TIMEOUT_SECONDS = 20
TOLERANCE_SECONDS = 15
BACKLOG = 50
"""Ten seconds of jobs. Working consumers keep the queue nearly empty."""

_ORDERS = "POST /orders"
_SCRIPT = ("python3", "/config/orders.py")
_COUNTED = {"web": ["real requests to Service web"]}


def _shop(address: str, *dependencies: Dependency, **variables: str) -> Service:
    """Return Gunicorn with ``orders.py``. It keeps idle connections for longer than Traefik does, so none is cut."""
    options = ("--bind=:8080", "--threads=200", "--keep-alive=120", "--chdir=/config")
    return replace(
        python_caller("", *dependencies),
        command=("python3", "-m", "gunicorn", *options, "orders"),
        files={"orders.py": Path(__file__).parents[1].joinpath("orders.py").read_text()},
        env={"REDIS_URL": f"redis://{address}", **variables},
        replicas=2,
    )


# A service without annotations, whose new pods migrate its data before they start.


def _writes(name: str, case: Case, **variables: str) -> Scenario:
    web = replace(_shop(REDIS.address, REDIS, **variables), init=(*_SCRIPT, "migrate"))
    return Scenario(name, {"web": web}, [case], needs="history", request=_ORDERS, annotations={})


_EVICT_WEB = chaos("pod-evict", "web-*")
_LOCKED = Case("evict", "weak", _EVICT_WEB, ["failed"], "errors", failed=["web"], measured=_COUNTED, is_counted=True)
_ONLINE = Case("evict", "sound", _EVICT_WEB, ["passed"], "nothing", passed=["web"], is_counted=True)
# Traefik counts no request for a Service without ready pods, so only the pods' readiness shows this outage.
_UNROUTED = Case("evict", "weak", _EVICT_WEB, ["failed"], "errors", failed=["web"], mentions=["had no ready pod"])


# Workers whose broker restarts. The frontend holds its jobs meanwhile, so no request fails.


@contextmanager
def _workers(testbed: Testbed, **variables: str) -> Iterator[None]:
    """Provide two workers, which have a counter and no Service."""
    ports = [{"name": METRICS_PORT, "containerPort": 8080}]
    worker = replace(_shop(PRIMARY, **variables), command=(*_SCRIPT, "work"), pre_stop=False, grace_period=1)
    testbed.deploy("worker", replace(worker, container={**CPU_REQUEST, "ports": ports}))
    testbed.node.admin.delete(f"{testbed.objects}/services/worker")
    yield


def _judge_queue(testbed: Testbed, *, is_stalled: bool) -> Criterion:
    jobs = int(ask_redis(testbed, "redis-0", "LLEN jobs").split()[0].removeprefix(":"))
    name = "jobs pile up" if is_stalled else "the jobs get done"
    return Criterion(name, (jobs >= BACKLOG) == is_stalled, f"{jobs} are in the queue")


def _queue(name: str, case: Case, **variables: str) -> Scenario:
    return Scenario(
        name,
        {"web": replace(_shop(PRIMARY, QUEUE="1", PATIENT="1"), replicas=1)},
        [replace(case, confirm=partial(_judge_queue, is_stalled=case.kind == "weak"))],
        fixtures=[replicated_redis, partial(_workers, **variables)],
        needs="history",
        request=_ORDERS,
        annotations={"worker": {"simian-army/progress": "jobs_done_total"}},
    )


_EVICT_BROKER = chaos("pod-evict", "redis-0")
_STALLS = Case(
    "broker",
    "weak",
    _EVICT_BROKER,
    ["failed"],
    "nothing",
    failed=["worker"],
    causes=[CauseCode.STALLED_WORKER],
    mentions=["jobs_done_total", "empty"],
    measured=_COUNTED | {"worker": ["progress in jobs_done_total"]},
)
_RESUMES = Case(
    "broker",
    "sound",
    _EVICT_BROKER,
    ["passed"],
    "nothing",
    passed=["redis"],
    only_measured=["web", "worker"],
    mentions=["jobs_done_total"],
)


# A failover that only makes requests wait. It fails by default, and its retest passes with the owner's timeout.


def _fail_over_to(pod: str) -> Callable[[Testbed], None]:
    def fail_over(testbed: Testbed) -> None:
        pause(FAILOVER_SECONDS)
        promote_replica(testbed, pod)

    return fail_over


def _allow_waiting(testbed: Testbed) -> None:
    annotations = {"simian-army/timeout": f"{TIMEOUT_SECONDS}s"}
    testbed.node.admin.patch(f"{testbed.deployments}/{FRONTEND}", {"metadata": {"annotations": annotations}})


_EVICT_PRIMARY = {**chaos("pod-evict", "redis-*", callers=True), "select": {"labels": "role=master"}}
_TOO_SLOW = Case(
    "default",
    "weak",
    _EVICT_PRIMARY,
    ["failed"],
    "errors",
    failed=["web"],
    causes=[CauseCode.FAILOVER],
    during=_fail_over_to("redis-1"),
    is_testable=False,  # it finds that requests wait without a limit, which would stay in the retest's coverage
)
_WITHIN_TIMEOUT = Case(
    "timeout",
    "sound",
    _EVICT_PRIMARY,
    ["passed", "passed (partly measured)"],  # the proxy counts nothing while the requests wait, which can be a gap
    "slower",
    passed=["redis"],
    only_measured=["web"],
    before=_allow_waiting,
    during=_fail_over_to("redis-2"),
    patience=TIMEOUT_SECONDS,
    mentions=[f"timeout of {TIMEOUT_SECONDS} s"],
)


# Five callers with one connection each to three caches. Without a tolerance, a blackhole allows a minority of errors.


def _choose_victim(testbed: Testbed) -> None:
    """Label the cache that has the fewest callers, but at least one."""
    callers = {}
    for pod in testbed.node.pods(testbed.namespace, "app=cache"):
        name = pod["metadata"]["name"]
        callers[name] = ask_redis(testbed, name, "CLIENT LIST").count("cmd=ping")
    victim = min((name for name in callers if callers[name]), key=callers.__getitem__)
    testbed.node.admin.patch(f"{testbed.objects}/pods/{victim}", {"metadata": {"labels": {"role": "victim"}}})


def _dead_pod(name: str, case: Case, **variables: str) -> Scenario:
    tolerance = {"simian-army/tolerance": f"{TOLERANCE_SECONDS}s"}
    return Scenario(
        name,
        {
            "cache": replace(SERVERS["redis"], replicas=3),
            "web": replace(pooled_caller("cache:6379", **variables), replicas=5),
        },
        [replace(case, before=_choose_victim, mentions=[f"tolerance of {TOLERANCE_SECONDS} s"])],
        fixtures=[allow_blackholes],
        needs="history",
        rate=10,
        chart_values=INJECTOR,
        annotations={"web": ANNOTATED["web"] | tolerance},
    )


_BLACKHOLE = {**chaos("pod-blackhole", "cache-*", callers=True), "select": {"labels": "role=victim"}}
_STAYS = Case(
    "blackhole",
    "weak",
    _BLACKHOLE,
    ["failed"],
    "errors",
    failed=["web"],
    causes=TIMED_OUT,
    measured={"web": ["test requests to /products", f"tolerance is {TOLERANCE_SECONDS} s"]},
)
_LEAVES = Case(
    "blackhole",
    "sound",
    _BLACKHOLE,
    ["passed (lost requests)"],
    ("errors", "nothing"),  # a caller loses about one request as it leaves, which may be a test request
    passed=["web", "cache"],
    allowance=TOLERANCE_SECONDS,
)

SCENARIOS = (
    _writes("writes-unrouted", _UNROUTED, FLAW="unready-during-migration", MIGRATION_SECONDS="20"),
    Scenario(
        "waiting",
        {"web": _shop(PRIMARY, PATIENT="1")},
        [_TOO_SLOW, _WITHIN_TIMEOUT],
        fixtures=[replicated_redis, role_labels],
        needs="history",
    ),
    _queue("worker-weak", _STALLS),
    _queue("worker-sound", _RESUMES, PATIENT="1"),
    _dead_pod("tolerance-weak", _STAYS, FLAW="keeps-silent-connection"),
    _dead_pod("tolerance-sound", _LEAVES),
    _writes("writes-weak", _LOCKED, FLAW="locks-orders"),
    _writes("writes-sound", _ONLINE),
)
