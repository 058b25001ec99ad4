"""The pass criteria that several faults share."""

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault
from simian_army.core.plugins.ports.toxiproxy import toxic_params, toxics_from_params
from simian_army.core.util.values import replace

LONGEST_MEASURED_DELAY = 600
"""The longest delay in milliseconds that a direct test request survives: it has 2 s for up to three round trips."""

POD_LOSS = PassCriteria(target=("effect",), callers=("measured",))
"""For a fault whose effect is that a pod of the target's workload stops."""

NODE_LOSS = PassCriteria(
    affected=("pod removed",),
    callers=("measured",),
    advice="choose a node with a pod that can be evicted",
    removes_nodes=True,
)

PARTIAL_NODE_LOSS = replace(NODE_LOSS, advice="choose a node or zone that all pods of a workload can leave")


def pod_loss(fault: Fault) -> PassCriteria:
    """Return ``POD_LOSS``, whatever the fault's parameters are."""
    del fault
    return POD_LOSS


def pressure(advice: str, *, removes_nodes: bool = False) -> PassCriteria:
    """Return the criteria of a fault that leaves a node's pods running, and that they may well not notice."""
    return PassCriteria(
        target=("pod evicted", "pod unready", "route", "probe"),
        affected=("pod evicted", "pod unready", "route"),
        callers=("route",),
        advice=advice,
        removes_nodes=removes_nodes,
    )


def latency(delay_ms: int, share: float, advice: str) -> PassCriteria:
    """Return the criteria of a delay. Direct requests to the slowed backend say nothing about its clients."""
    return PassCriteria(
        target=("caller's route", "probe"),
        affected=("caller's route", "probe"),
        callers=("route", "delayed connections"),
        if_unfelt="inconclusive if measured",
        advice=advice,
        delay_ms=delay_ms,
        share=share,
    )


def toxic_latency(fault: Fault, advice: str) -> PassCriteria:
    """Return ``latency`` for a fault whose parameters describe toxics."""
    toxics = toxics_from_params(toxic_params(fault))
    delays = [toxic["attributes"]["latency"] for toxic in toxics if toxic["type"] == "latency"]
    return latency(sum(delays), toxics[0]["toxicity"], advice)
