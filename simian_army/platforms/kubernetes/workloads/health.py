"""Assess a workload's health: its ready pods, any rollout in progress, and the lower limits on its pod count."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from simian_army.core.model.entities import NOTHING, Fix, Health, Json, Target
from simian_army.core.model.kubernetes.label_selectors import Labels, compile_selector, selector_to_query
from simian_army.core.model.targets import workloads_in
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, KINDS, PDB, POD, SERVICE
from simian_army.platforms.kubernetes.api.listing import MetadataLists
from simian_army.platforms.kubernetes.api.metadata import Entry, OwnerRef
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import WANTED, at, pod_labels, ready
from simian_army.platforms.kubernetes.objects.ready_pods import find_ready_pods
from simian_army.platforms.kubernetes.objects.subjects import subject_facts
from simian_army.platforms.kubernetes.workloads.disruption_budgets import Limit, LimitedWorkload, floors, list_limits
from simian_army.platforms.kubernetes.workloads.finder import Finder

AT_REST = frozenset({"NewReplicaSetAvailable", "DeploymentPaused"})
"""The reasons in a Deployment's ``Progressing`` condition that indicate that no rollout is in progress."""


def motion(kind: str, workload: Json) -> str:
    """Describe any change in progress on a workload, such as a rollout; empty if there is none."""
    if at(workload, "metadata.deletionTimestamp"):
        return "the workload is being deleted"
    generation = at(workload, "metadata.generation")
    observed = _number(workload, "status.observedGeneration")
    if isinstance(generation, int) and observed < generation:
        return f"the controller has not observed the latest change (generation {generation}, observed {observed})"
    return _MOTIONS[kind](workload) if kind in _MOTIONS else ""


def _deployment(workload: Json) -> str:
    # Do not compare with the desired count: a killed pod also leaves a shortfall, and that is not a rollout.
    total = _number(workload, "status.replicas")
    new = _number(workload, "status.updatedReplicas")
    if new < total:
        return f"a rollout is in progress: {new} of {total} pods are updated"
    conditions = at(workload, "status.conditions")
    found = conditions if isinstance(conditions, list) else []
    reasons = [str(c.get("reason")) for c in found if isinstance(c, dict) and c.get("type") == "Progressing"]
    moving = [reason for reason in reasons if reason not in AT_REST]
    return f"a rollout is in progress: the Progressing condition reports {moving[0]}" if moving else ""


def _statefulset(workload: Json) -> str:
    before = at(workload, "status.currentRevision")
    after = at(workload, "status.updateRevision")
    if before == after:
        return ""
    new = _number(workload, "status.updatedReplicas")
    wanted = _number(workload, "spec.replicas")
    if at(workload, "spec.updateStrategy.type") == "OnDelete":
        if new >= wanted:
            return ""  # with this strategy, the controller does not advance currentRevision
        return (
            f"an update is pending, so a deleted pod would be recreated with the new revision {after} (the update "
            f"strategy is OnDelete, and {new} of {wanted} pods are updated)"
        )
    partition = _number(workload, "spec.updateStrategy.rollingUpdate.partition")
    if partition and new >= wanted - partition:
        return ""  # the rollout ends at the partition: a killed pod comes back with the old revision
    return f"revision {after} is rolling out: {new} of {wanted} pods are updated"


def _daemonset(workload: Json) -> str:
    total, new = (_number(workload, f"status.{field}NumberScheduled") for field in ("current", "updated"))
    return f"a rollout is in progress: {new} of {total} pods are updated" if new < total else ""


_MOTIONS: Mapping[str, Callable[[Json], str]] = {
    "Deployment": _deployment,
    "StatefulSet": _statefulset,
    "DaemonSet": _daemonset,
}


def _number(workload: Json, path: str) -> int:
    """Return the number at a path, or 0 if it is missing, because the API server omits zero values."""
    value = at(workload, path)
    return value if isinstance(value, int) else 0


class Group(Value):
    """A workload's identifier: ``namespace/Kind/name``."""

    scope: str
    kind: str
    name: str

    @classmethod
    def of(cls, target: Target) -> Group:
        """Return the workload to which a target belongs."""
        scope, _, rest = target.group.partition("/")
        kind, _, name = rest.partition("/")
        return cls(scope, kind, name)

    def __str__(self) -> str:
        return f"{self.scope}/{self.kind}/{self.name}"


class CustomHealth(Value):
    """The health of a custom resource that runs pods, such as an Argo Rollout.

    ``counted_by`` is the object that sets the replica count: either the custom resource itself, or a workload that it
    owns. An autoscaler is taken into account only if it scales that object.

    If nothing sets the count, ``own_labels`` has the labels of each pod, and ``other_labels`` those of the namespace's
    other pods.
    """

    health: Health
    counted_by: Group
    workload: Json = NOTHING
    own_labels: Sequence[Labels] = ()
    other_labels: Sequence[Labels] = ()

    def with_floors(self, limits: Sequence[Limit], target: Target) -> Health:
        """Return the workload's health, including the lower limits on its pod count (``floors``).

        Each floor states how many pods the workload can lose without violating a PodDisruptionBudget or an autoscaler's
        minimum.
        """
        health = replace(self.health, has_own_budget=_has_own_budget(limits, self.own_labels, self.other_labels))
        return add_floors(health, limits, self.counted_by, target, self.workload)


class _OwnedPod(Value):
    """A pod and its chain of owners, starting with its direct owner."""

    entry: Entry
    owners: tuple[OwnerRef, ...]

    @property
    def is_ready(self) -> bool:
        return bool(self.entry.whole and ready(self.entry.whole)) and not self.entry.metadata.deletion_timestamp

    @property
    def has_finished(self) -> bool:
        return at(self.entry.whole or NOTHING, "status.phase") in ("Succeeded", "Failed")

    @property
    def workload(self) -> Group | None:
        """The Deployment, StatefulSet or DaemonSet that owns the pod, directly or through a ReplicaSet."""
        owners = (owner for owner in self.owners if owner.kind in _MOTIONS and owner.api_version.startswith("apps/"))
        return next((Group(self.entry.metadata.namespace, owner.kind, owner.name) for owner in owners), None)


def is_custom(target: Target) -> bool:
    """Return whether the target's workload is a custom resource."""
    group = Group.of(target)
    # Knative has a kind named Service too. A target without a kind stands for the pods of a recovering workload.
    if group.kind == SERVICE.name and target.kind in ("pod", ""):
        return not any(owner.api_version == "v1" for owner in workloads_in(target.facts))
    return bool(group.kind) and group.kind.lower() not in KINDS


def read_health(finder: Finder, target: Target, kinds: Sequence[str] = ()) -> Health:
    """Return the health of the workload that the target belongs to.

    The result also shows how many pods the workload can lose under each kind of limit in ``kinds``: ``pdb`` for
    PodDisruptionBudgets, and ``hpa`` for autoscaler minimums.

    Raises:
        PlatformError: the workload or its pods could not be read.
    """
    group = Group.of(target)
    if target.kind == "job":
        return job_health(group, _read(finder, group))
    if is_custom(target):
        custom = custom_workloads_health(finder, group.scope, [group])[group]
        return custom.with_floors(list_limits(finder.lists, target.scope, kinds), target)
    if not kinds:
        return _health(finder, group, _workload(finder, group))
    with ThreadPoolExecutor(1, "floors") as pool:
        limits = pool.submit(list_limits, finder.lists, target.scope, kinds)
        workload = _workload(finder, group)
        health = _health(finder, group, workload)
    return add_floors(health, limits.result(), group, target, workload)


def add_floors(health: Health, limits: Sequence[Limit], group: Group, target: Target, workload: Json) -> Health:
    """Return a copy of ``health`` with ``floors`` filled in.

    Each floor states how many pods the workload can lose without violating a PodDisruptionBudget or an autoscaler's
    minimum.
    """
    labels = target.labels if target.kind == "pod" else pod_labels(target.kind, workload) or {}
    is_up = target.facts.get("ready") is not False
    limited = LimitedWorkload(target.scope, group.kind, group.name, labels, is_up, health.wanted or health.pod_count)
    ready = None if health.whole is None else health.ready
    return replace(health, floors=floors(limits, limited, ready))


def _workload(finder: Finder, group: Group) -> Json:
    """Fetch the workload object. Return an empty mapping if it was deleted, or if its kind has no desired pod count."""
    return _read(finder, group) if group.kind in WANTED else NOTHING


def _read(finder: Finder, group: Group) -> Json:
    call = Call("get", KINDS[group.kind.lower()], group.scope, group.name)
    return finder.lists.client.read_object(call) or NOTHING


def _health(finder: Finder, group: Group, workload: Json) -> Health:
    return count_ready(group, workload, lambda uid, query: _ready_pods(finder, group, uid, query))


def count_ready(group: Group, workload: Json, find_ready: Callable[[str, str], frozenset[str]]) -> Health:
    """Determine a workload's health by comparing its ready pods with its desired count.

    ``find_ready`` takes the workload's UID and label selector, and returns the UIDs of its ready pods.
    """
    if group.kind not in WANTED:
        return _unknown(
            f"cannot determine the desired pod count for kind {group.kind}"
            if group.kind
            else "the target does not belong to a workload"
        )
    if not workload:
        return Health.of_deleted(group)
    wanted = at(workload, WANTED[group.kind])
    uid = at(workload, "metadata.uid")
    if not isinstance(wanted, int) or not isinstance(uid, str):
        return _uncounted(f"cannot determine the desired pod count for {group}")
    try:
        query = selector_to_query(at(workload, "spec.selector"))
    except ValueError as error:
        return _uncounted(f"the selector of {group} cannot be read: {error}")
    ready_pods = find_ready(uid, query)
    detail = f"{len(ready_pods)} of {wanted} pods of {group} are ready"
    health = Health(
        len(ready_pods) >= wanted,
        len(ready_pods),
        wanted,
        detail,
        moving=motion(group.kind, workload),
        up=ready_pods,
        first=_number(workload, "spec.ordinals.start"),
        **subject_facts(group.kind.lower(), workload),
    )
    return _paused(group, health) if health.moving and at(workload, "spec.paused") is True else health


def _paused(group: Group, health: Health) -> Health:
    """Describe a Deployment that is paused in the middle of a change, which waiting does not end."""
    resume = kubectl("rollout resume deployment {} --namespace {}", group.name, group.scope)
    fix = Fix("command", "if the pause is no longer needed, resume the rollout", value=resume)
    return replace(health, moving="the Deployment is paused, and a change has not been rolled out", moving_fix=fix)


def job_health(group: Group, job: Json) -> Health:
    """Return the health of a Job that a fault targets directly.

    A Job serves no requests, so it counts as healthy if it has completed, or is running with at least one ready pod.
    """
    status = job.get("status") or {}
    conditions = {
        condition.get("type"): condition
        for condition in status.get("conditions") or []
        if condition.get("status") == "True"
    }
    if failure := conditions.get("Failed") or conditions.get("FailureTarget"):
        return Health(
            whole=False, ready=0, wanted=1, detail=f"{group} failed: {failure.get('message') or failure.get('reason')}"
        )
    if "Complete" in conditions or "SuccessCriteriaMet" in conditions:
        return Health(whole=True, ready=0, wanted=0, detail=f"{group} is done")
    if "Suspended" not in conditions and not status.get("startTime"):
        return _unknown(f"{group} is gone" if not job else f"{group} has not started yet")
    ready = status.get("ready") or 0
    return Health(ready > 0, ready, 1, f"{group} {'is running' if ready else 'is not running'}: {ready} pods are ready")


def _unknown(why: str) -> Health:
    return Health(None, 0, 0, f"health unknown: {why}")


def _uncounted(why: str) -> Health:
    return replace(_unknown(why), is_uncounted=True)


def _ready_pods(finder: Finder, group: Group, uid: str, query: str) -> frozenset[str]:
    pods = find_ready_pods(finder.lists, group.scope, query)
    # the selectors of two workloads may overlap, so the owners decide to which one a pod belongs
    owners = {pod.owner.uid: pod.owner for pod in pods}
    replicasets = [owner for owner in owners.values() if owner.kind == "ReplicaSet" and owner.uid != uid]
    sets = (
        MetadataLists(finder.lists).metas(KINDS["replicaset"], {group.scope: replicasets}, wide=False)
        if replicasets
        else {}
    )
    controllers = {uid, *(name for name, meta in sets.items() if (ref := meta.controller()) and ref.uid == uid)}
    return frozenset(pod.uid for pod in pods if pod.owner.uid in controllers)


def custom_workloads_health(finder: Finder, namespace: str, groups: Collection[Group]) -> dict[Group, CustomHealth]:
    """Return the health of custom resources, such as Argo Rollouts and Flagger Canaries.

    The desired pod count comes from the resource's scale subresource. Failing that, if the resource owns a single
    workload, that workload's count is used. The resource's pods are found through their owner references, because a
    label selector could also match unrelated pods.
    """
    pods = finder.lists.all(Call("list", POD, namespace))
    owners = finder.owners()
    owners.learn(pod.metadata for pod in pods)
    owned: defaultdict[Group, list[_OwnedPod]] = defaultdict(list)
    for pod in pods:
        if chain := owners.family(pod.metadata).owners:
            owned[Group(namespace, chain[-1].kind, chain[-1].name)].append(_OwnedPod(pod, chain))
    return {group: _custom_health(finder, group, owned[group], pods) for group in groups}


def _custom_health(
    finder: Finder, group: Group, pods: Sequence[_OwnedPod], in_namespace: Sequence[Entry]
) -> CustomHealth:
    if not pods:
        return CustomHealth(_uncounted(f"{group} has no pods"), group)
    ready_pods = frozenset(pod.entry.metadata.uid for pod in pods if pod.is_ready)
    owner = pods[0].owners[-1]
    try:
        scale = _read_owner(finder, group, owner, "scale")
    except PlatformError as error:  # RBAC returns 403 even if the subresource does not exist
        scale = None
        lacks_scale = False
        problem = f"the scale subresource cannot be read ({error})"
    else:
        lacks_scale = scale is None
        problem = "the workload has no scale subresource"
    if scale is not None:
        wanted = at(scale, "spec.replicas") or 0
        present = at(scale, "status.replicas") or 0
        moving = _read_argo_motion(finder, group, owner)
        if not moving and present > wanted:
            moving = f"the workload has more pods ({present}) than desired ({wanted})"
        detail = f"{len(ready_pods)} of {wanted} pods of {group} are ready"
        health = Health(len(ready_pods) >= wanted, len(ready_pods), wanted, detail, moving=moving, up=ready_pods)
        return CustomHealth(health, group)
    # Adding up several workloads would let the replicas of one hide the loss of another's only pod.
    below, *others = {pod.workload for pod in pods if not pod.has_finished} or {None}
    if below is None or others:
        why = f"{problem}, and its pods do not belong to a single Deployment, StatefulSet or DaemonSet"
        health = _uncounted(f"cannot determine the desired pod count of {group}: {why}")
        uncounted = CustomHealth(replace(health, ready=len(ready_pods), up=ready_pods), group)
        return _with_pods(uncounted, pods, in_namespace) if lacks_scale else uncounted
    workload = _read(finder, below)
    return CustomHealth(count_ready(below, workload, lambda _uid, _query: ready_pods), below, workload)


def _has_own_budget(limits: Sequence[Limit], own: Sequence[Labels], others: Sequence[Labels]) -> bool:
    """Return whether a PodDisruptionBudget selects all of a workload's pods and no others, given each pod's labels."""
    if not own:
        return False
    for budget in next((limit.found for limit in limits if limit.kind == PDB), ()):
        try:
            selects = compile_selector(at(budget, "spec.selector"))
        except ValueError:
            continue
        if all(map(selects, own)) and not any(map(selects, others)):
            return True
    return False


def _with_pods(uncounted: CustomHealth, pods: Sequence[_OwnedPod], in_namespace: Sequence[Entry]) -> CustomHealth:
    """Add the existing pods to the health of an owner without a scale subresource, if they are replicas."""
    running = [pod for pod in pods if not pod.has_finished]
    per_controller = Counter(pod.owners[0].uid for pod in running)
    hides_only_pod = len(per_controller) > 1 and 1 in per_controller.values()
    if hides_only_pod or any(pod.owners[0].kind == "Job" for pod in running):
        return uncounted

    own = {pod.entry.metadata.uid for pod in pods}
    return replace(
        uncounted,
        health=replace(uncounted.health, pod_count=len(running)),
        own_labels=[pod.entry.metadata.labels or {} for pod in running],
        other_labels=[pod.metadata.labels or {} for pod in in_namespace if pod.metadata.uid not in own],
    )


def _read_argo_motion(finder: Finder, group: Group, owner: OwnerRef) -> str:
    """Describe an Argo Rollout's unfinished update; empty if there is none, or if the owner is of another kind."""
    if owner.kind != ARGO_ROLLOUT.name or not owner.api_version.startswith(f"{ARGO_ROLLOUT.group}/"):
        return ""
    try:
        rollout = _read_owner(finder, group, owner) or NOTHING
    except PlatformError as error:
        return f"a rollout may be in progress, because the Rollout cannot be read ({error})"

    if at(rollout, "status.abort") is True:
        return "the latest rollout was aborted, and has been neither retried nor rolled back"
    total = _number(rollout, "status.replicas")
    new = _number(rollout, "status.updatedReplicas")
    if new < total:
        return f"a rollout is in progress: {new} of {total} pods are updated"
    # At a weight of 100, every pod is updated, but a pause or an analysis may still follow.
    if at(rollout, "status.stableRS") != at(rollout, "status.currentPodHash"):
        return "a rollout is in progress: the new revision has not been promoted"
    return ""


def _read_owner(finder: Finder, group: Group, owner: OwnerRef, subresource: str = "") -> Json | None:
    kind = finder.catalog.find(owner.api_version, owner.kind)
    return finder.lists.client.read_object(Call("get", kind, group.scope, group.name, subresource)) if kind else None
