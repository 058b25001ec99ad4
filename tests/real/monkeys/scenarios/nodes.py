"""Cordons, taints, drains and hogs. Each unfelt fault is followed by the remedy that its result names."""

import os
from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.monkeys.model import RECOVERY_SECONDS, SPARE_NODE, SPARE_TAINT, Case, Scenario, chaos
from tests.real.monkeys.workloads import PLAIN_GO
from tools.cluster.api import Obj
from tools.weaknesses.services import Service

_HOSTNAME = "kubernetes.io/hostname"
_EACH_NODE = {"topologyKey": _HOSTNAME, "labelSelector": {"matchLabels": {"app": "web"}}}
_TOLERATION = {"tolerations": [SPARE_TAINT]}

# With `Honor`, the spread ignores a node that is cordoned or tainted, so both pods may then share the other.
_SPREAD = {**_EACH_NODE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor"}
_MOVABLE = Service("go", replicas=2, pod={**_TOLERATION, "topologySpreadConstraints": [_SPREAD]})
_ANTI_AFFINITY = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [_EACH_NODE]}}
_ONE_PER_NODE = replace(_MOVABLE, pod={**_TOLERATION, "affinity": _ANTI_AFFINITY})

_ON_SPARE_NODE = {**_TOLERATION, "nodeSelector": {_HOSTNAME: SPARE_NODE}}
_REQUESTED_MILLICORES = 200
_COMPUTING = Service(
    PLAIN_GO.name,
    env={"WORK": "30ms"},  # about twice the CPU that it requests
    container={"resources": {"requests": {"cpu": f"{_REQUESTED_MILLICORES}m"}}},
    pod=_ON_SPARE_NODE,
)
_WITH_DEADLINE = replace(_COMPUTING, env={**_COMPUTING.env, "DEADLINE": "300ms"})
_ALL_CPU = {"millicores": 1000 * (os.cpu_count() or 1) - _REQUESTED_MILLICORES}


def _on_node(fault: str, seconds: int, **params: object) -> Obj:
    return chaos(fault, SPARE_NODE, params, traffic=True, hold=f"{seconds}s")


def _hog(fault: str, seconds: int, **params: object) -> Obj:
    return chaos(fault, "web-*", params, traffic=True, hold=f"{seconds}s")


SCENARIOS = (
    Scenario(
        "drain-sound",
        {"web": _MOVABLE},
        [
            Case("cordon", "unfelt", _on_node("node-cordon", 10), ["not tested"], "nothing"),
            Case("drain", "sound", _on_node("node-drain", 20), ["passed"], "nothing", passed=["web"], proved=["web"]),
        ],
        needs="spare node",
    ),
    Scenario(
        "drain-weak",
        {"web": _ONE_PER_NODE},
        [
            Case("short", "weak", _on_node("node-drain", 20), ["inconclusive"], "nothing"),
            Case(
                "long",
                "weak",
                _on_node("node-drain", RECOVERY_SECONDS),
                ["failed"],
                "nothing",
                failed=["web"],
                causes=[CauseCode.NO_ROOM],
            ),
        ],
        needs="spare node",
    ),
    Scenario(
        "taint",
        {"web": _MOVABLE},
        [
            Case("no-schedule", "unfelt", _on_node("node-taint", 10), ["not tested"], "nothing"),
            Case(
                "no-execute",
                "sound",
                _on_node("node-taint", 20, effect="NoExecute"),
                ["passed"],
                "nothing",
                passed=["web"],
            ),
        ],
        needs="spare node",
    ),
    Scenario(
        "small-hogs",
        {"web": replace(_MOVABLE, pod=_ON_SPARE_NODE)},
        [
            Case("cpu", "unfelt", _hog("cpu-hog", 20, millicores=100), ["not tested"], "nothing"),
            Case("memory", "unfelt", _hog("memory-hog", 20, megabytes=64), ["not tested"], "nothing"),
            Case("evict", "sound", chaos("pod-evict", "web-*", traffic=True), ["passed"], "nothing", passed=["web"]),
        ],
        needs="spare node",
    ),
    Scenario(
        "hog-sound",
        {"web": _WITH_DEADLINE},
        [Case("all-cpu", "sound", _hog("cpu-hog", 25, **_ALL_CPU), ["passed"], "slower", passed=["web"])],
        images=[PLAIN_GO],
        needs="machine",
    ),
    Scenario(
        "hog-weak",
        {"web": _COMPUTING},
        [Case("all-cpu", "weak", _hog("cpu-hog", 25, **_ALL_CPU), ["failed"], "errors", failed=["web"])],
        images=[PLAIN_GO],
        needs="machine",
    ),
)
