"""Find the workloads that a monkey may reach through their nodes, without listing the pods of each node in turn."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from simian_army.core.model.entities import Fault, Selector, Target
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import replace
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import ask_guard
from simian_army.safety.blast_radius import BlastRadiusGuard


class ReachedPod(NamedTuple):
    """A pod, a ``node`` whose faults would reach it, and the ``faults`` to which it has opted in.

    The pod ``is_shielded`` if all pods of its workload share their nodes with pods that have not opted in.
    """

    pod: Target
    node: Target
    faults: tuple[str, ...]
    is_shielded: bool


def find_reached_pods(
    context: CheckContext, monkey: ConfiguredMonkey, faults: Sequence[Fault], only: str = ""
) -> Iterator[ReachedPod]:
    """Yield one pod of each workload, or of ``only``, that has opted in to some of these faults on nodes.

    Raises:
        PlatformError: the pods or a zone's nodes could not be read.
    """
    if not faults or (only and "/" not in only):
        return
    by_node = _faults_by_node(context, faults)
    pods = monkey.platform.find(Selector("pod", ("*",), facts=("node", "phase", "mirror")))
    exposed = [pod for pod in pods if pod.facts.get("node") in by_node and is_harmed(pod)]
    exposed.sort(key=lambda pod: (pod.facts["node"], pod.name))
    pods_by_node = group_by(exposed, lambda pod: pod.facts["node"])

    @cache
    def unopposed_faults(node: str) -> list[Fault]:
        return [fault for fault in by_node[node] if _has_consent(context, monkey, fault, pods_by_node[node])]

    for group, members in group_by(exposed, lambda pod: pod.group).items():
        if not group or only not in ("", group):
            continue
        pod = next((pod for pod in members if unopposed_faults(pod.facts["node"])), members[0])
        unopposed = unopposed_faults(pod.facts["node"])
        allowed = unopposed or [
            fault for fault in by_node[pod.facts["node"]] if _has_consent(context, monkey, fault, [pod])
        ]
        if allowed:
            yield ReachedPod(pod, allowed[0].target, tuple(each.kind for each in allowed), is_shielded=not unopposed)


def _faults_by_node(context: CheckContext, faults: Sequence[Fault]) -> Mapping[str, Sequence[Fault]]:
    """Return one fault of each kind that reaches the pods on each node. A zone outage covers several nodes."""
    by_node: dict[str, list[Fault]] = {}
    for fault in sorted(faults, key=lambda fault: fault.target.name):
        if any(other.kind == fault.kind for other in by_node.get(fault.target.name, ())):
            continue
        reach = context.kinds[fault.kind].blast_radius(fault)
        selectors = (reach,) if isinstance(reach, Selector) else reach or ()
        for node in {value for each in selectors for key, value in each.fields if key == "spec.nodeName"}:
            by_node.setdefault(node, []).append(fault)
    return by_node


def _has_consent(context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, pods: Sequence[Target]) -> bool:
    scene = Scene(context.clock.now(), context.fleet, monkey.use, monkey.name, context.kinds.classify(fault))
    scene = replace(scene, blast_radius=tuple(pods))
    return all(ask_guard(guard, scene).allowed for guard in context.guards if guard.name == BlastRadiusGuard.name)
