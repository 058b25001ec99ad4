"""Evictions. A workload always feels the loss of its pod, so there is no unfelt set-up."""

from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import Case, Scenario, chaos
from tests.real.monkeys.workloads import PLAIN_GO, PRIMARY, redis_py, replicated_redis
from tools.weaknesses.services import Service

# Eight requests of each client are in flight, so the evicted pod almost certainly has one.
_GRACEFUL = Service(PLAIN_GO.name, replicas=2, env={"WAIT": "800ms"})
_ABRUPT = replace(_GRACEFUL, pre_stop=False)

_UNMEASURED = chaos("pod-evict", "web-*")
_MEASURED = chaos("pod-evict", "web-*", traffic=True)
_PRIMARY = chaos("pod-evict", "redis-0", traffic=True, callers=True)
_REPLICA = chaos("pod-evict", "redis-2", traffic=True, callers=True)
_PRIMARY_GONE = (CauseCode.CUT_AT_SHUTDOWN, CauseCode.UNKNOWN)
"""Requests fail from the moment that the pod stops, but also after it has stopped. There is no failover."""

SCENARIOS = (
    Scenario(
        "redis",
        {"web": redis_py(PRIMARY)},
        [
            Case("primary", "weak", _PRIMARY, ["failed"], "errors", failed=["web", "redis"], causes=_PRIMARY_GONE),
            # No Service selects a replica, so no requests are measured.
            Case(
                "replica",
                "weak",
                _REPLICA,
                ["passed (unmeasured)"],
                "nothing",
                passed=["redis"],
                still_failed=["web", "redis"],
            ),
        ],
        fixtures=[replicated_redis],
    ),
    Scenario(
        "evict-weak",
        {"web": _ABRUPT},
        [
            Case("unmeasured", "weak", _UNMEASURED, ["passed (unmeasured)"], "errors", passed=["web"]),
            Case(
                "traffic",
                "weak",
                _MEASURED,
                ["failed", "passed (lost requests)"],
                "errors",
                passed=["web"],
                failed=["web"],
                causes=[CauseCode.CUT_AT_SHUTDOWN],
            ),
        ],
        images=[PLAIN_GO],
        rate=10,
    ),
    Scenario(
        "evict-sound",
        {"web": _GRACEFUL},
        [Case("traffic", "sound", _MEASURED, ["passed"], "nothing", passed=["web"], proved=["web"])],
        images=[PLAIN_GO],
    ),
)
