"""Read the nodes and their loads for the guards. The loads take a list of all pods, so most faults go without them."""

from collections.abc import Callable, Sequence

from simian_army.core.fault_options import BLAST_RADIUS, FaultOptions
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.capacity import (
    ALL_NODES,
    DEMAND,
    PREEMPTS,
    SCHEDULED_PODS,
    TEMPLATE_REQUESTS,
    PodDemand,
    Replacements,
    node_loads,
)
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.values import replace

_TEMPLATE = "spec.template"
_TEMPLATED = ("ReplicaSet", "StatefulSet", "DaemonSet", "Job")


def with_capacity(
    monkey: ConfiguredMonkey, scene: Scene, options: FaultOptions, has_opted_in: Callable[[Target], bool]
) -> Scene:
    """Add the nodes for a fault on a node, and their loads if the replacement of an opted-in pod could preempt others.

    Raises:
        PlatformError: the cluster could not be read.
    """
    target = scene.fault.target
    reach = scene.blast_radius or ()

    def could_preempt(pods: Sequence[Target]) -> bool:
        return any(pod.facts.get(PREEMPTS) and is_harmed(pod) and has_opted_in(pod) for pod in pods)

    if (target.platform, target.kind) == ("kubernetes", "node"):
        scene = replace(scene, nodes=monkey.platform.find(ALL_NODES))
        evicts = options.stopped_by(scene.fault) == BLAST_RADIUS
        return _with_loads(monkey, scene) if evicts and could_preempt(reach) else scene

    pods = [target] if target.kind == "pod" else reach
    if not (options.replaces_pods and could_preempt(pods)):
        return scene
    replacements = Replacements.of(target, pods, monkey.only_in)
    try:
        scene = _with_loads(monkey, replace(scene, nodes=monkey.platform.find(ALL_NODES)))
    except Forbidden as error:  # an agent that is confined to its namespaces may not list all pods
        replacements = replace(replacements, gap=str(error))
    return replace(scene, replacements=replacements)


def _with_loads(monkey: ConfiguredMonkey, scene: Scene) -> Scene:
    reached = {pod.id for pod in (scene.fault.target, *(scene.blast_radius or ())) if pod.facts.get(PREEMPTS)}
    pods = [
        _with_template(monkey, pod) if pod.id in reached and pod.facts[DEMAND].may_be_resized else pod
        for pod in monkey.platform.find(SCHEDULED_PODS)
    ]
    return replace(scene, node_loads=node_loads(scene.nodes, pods))


def _with_template(monkey: ConfiguredMonkey, pod: Target) -> Target:
    """Add the requests with which a pod's controller would create it again. A resize changes only the pod itself."""
    owner = next((level for level in pod.levels if level.kind in _TEMPLATED), None)
    if owner is None:
        return pod
    selector = Selector(owner.kind.lower(), (pod.scope,), names=(owner.name,), facts=(_TEMPLATE,))
    for workload in monkey.platform.find(selector):
        requests = PodDemand.of(workload.facts[_TEMPLATE]).requests
        return replace(pod, facts={**pod.facts, TEMPLATE_REQUESTS: requests})
    return pod
