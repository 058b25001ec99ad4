"""Faults whose harm has a cause of its own: a caller that crashes, a cold or broken replacement, and a slow failover."""

from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import FRONTEND, ROUTE, Case, Scenario, chaos
from tests.real.monkeys.workloads import (
    BUFFERING,
    GATEWAY,
    PLAIN_GO,
    PRIMARY,
    SLOW_BACKEND,
    pooled_caller,
    promote_replica,
    replicated_redis,
    role_labels,
)
from tools.cluster.api import Obj
from tools.cluster.waiting import pause
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed

DETECTION_SECONDS = 5
"""How long the stand-in for a Redis operator waits before it promotes a replica."""

_DEEP_LIVENESS = replace(GATEWAY, liveness_path="/products", pre_stop=False)
_SHALLOW_READINESS = Service("go", replicas=2, warm_up=15, readiness_path="/healthz")

_EVICT_PRIMARY = {**chaos("pod-evict", "redis-*", traffic=True, callers=True), "select": {"labels": "role=master"}}


def _fail_over(testbed: Testbed) -> None:
    pause(DETECTION_SECONDS)
    promote_replica(testbed, "redis-1")


def _break_new_pods(testbed: Testbed) -> None:
    testbed.node.admin.patch(f"{testbed.objects}/configmaps/{FRONTEND}", {"data": {"WARM_UP": "3600"}})


def _failure(name: str, monkey: Obj, cause: CauseCode) -> Case:
    return Case(name, "weak", monkey, ["failed"], "errors", failed=["web"], causes=[cause])


SCENARIOS = (
    Scenario(
        "out-of-memory",
        {"web": BUFFERING},
        [_failure("latency", SLOW_BACKEND, CauseCode.OUT_OF_MEMORY)],
        images=[PLAIN_GO],
        needs="nothing",
    ),
    Scenario(
        "liveness",
        {"web": _DEEP_LIVENESS},
        [_failure("latency", SLOW_BACKEND, CauseCode.LIVENESS_PROBE)],
        images=[PLAIN_GO],
        needs="nothing",
    ),
    Scenario(
        "cold-start",
        {"web": _SHALLOW_READINESS},
        [_failure("evict", chaos("pod-evict", "web-*", traffic=True), CauseCode.READY_TOO_EARLY)],
        needs="nothing",
    ),
    Scenario(
        "endless-outage",
        {"web": replace(_SHALLOW_READINESS, warm_up=0)},
        [
            replace(
                _failure("evict", chaos("pod-evict", "web-*", traffic=True), CauseCode.BROKEN_REPLACEMENT),
                before=_break_new_pods,
                mentions=["were still failing"],
                is_testable=False,  # a test pod would wait for an hour, too
            )
        ],
        needs="nothing",
        annotations={FRONTEND: {"simian-army/request": ROUTE, "simian-army/tolerance": "20s"}},
    ),
    Scenario(
        "failover",
        {"web": pooled_caller(PRIMARY)},
        [
            replace(
                _failure("primary", _EVICT_PRIMARY, CauseCode.FAILOVER),
                failed=["web", "redis"],
                during=_fail_over,
            )
        ],
        fixtures=[replicated_redis, role_labels],
        needs="nothing",
    ),
)
