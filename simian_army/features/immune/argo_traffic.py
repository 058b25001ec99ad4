"""Determine whether an Argo Rollout's new release has had any traffic. In doubt, it has."""

from simian_army.agent.revisions import kept_revisions, pod_hash_of
from simian_army.core.model.entities import Json
from simian_army.core.util.errors import SimianError
from simian_army.features.immune.argo import check_is_newest, is_under_way
from simian_army.features.immune.rollouts import Rollout
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.platform import Kubernetes

_WITHOUT_TRAFFIC = frozenset({"pause", "analysis", "setCanaryScale"})
"""The canary steps that route nothing. Header routes, mirrors, experiments and plug-ins do so without a weight."""


def is_untouched(cluster: Kubernetes, rollout: Rollout, *, had_ready_pod: bool) -> bool:
    """Return True if the Rollout's stable pods are all ready, and have had all traffic since the rollout began.

    ``had_ready_pod`` is True if a pod of the new release was ready at any time.
    """
    try:
        found = cluster.get(rollout.workload) or {}
        check_is_newest(rollout, found, None)
        replica_sets = kept_revisions(cluster, rollout.workload).values()
    except SimianError:
        return False
    ready = {pod_hash_of(each): at(each, "status.readyReplicas") or 0 for each in replica_sets}
    stable = at(found, "status.stableRS")
    wanted = at(found, "spec.replicas")
    are_stable_pods_ready = ready.get(stable, 0) >= (1 if wanted is None else wanted)
    if not (is_under_way(found) and are_stable_pods_ready) or at(found, "status.promoteFull"):
        return False

    if at(found, "spec.strategy.blueGreen"):
        return bool(at(found, "status.blueGreen.activeSelector") == stable)
    return _is_canary_idle(found, had_ready_pod=had_ready_pod or ready.get(rollout.new.pod_hash, 0) > 0)


def _is_canary_idle(found: Json, *, had_ready_pod: bool) -> bool:
    steps = items_at(found, "spec.strategy.canary.steps")
    position = at(found, "status.currentStepIndex") or 0
    if at(found, "status.canary.weights.canary.weight") or any(map(_routes_traffic, steps[:position])):
        return False
    if not had_ready_pod:  # Argo sets a step's weight only once the step's pods are available
        return all("setWeight" in step or not _routes_traffic(step) for step in steps[position : position + 1])

    # Without a traffic router, every ready pod gets its share.
    has_router = at(found, "spec.strategy.canary.trafficRouting") and at(found, "status.canary.weights")
    return bool(has_router) and position < len(steps) and not _routes_traffic(steps[position])


def _routes_traffic(step: Json) -> bool:
    return step != {"setWeight": 0} and not _WITHOUT_TRAFFIC.issuperset(step)
