"""The ``quorum`` guard: a fault must leave enough pods or instances ready in every workload that it affects."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from math import ceil
from typing import ClassVar, Self

from msgspec import field

from simian_army.core.events.event import Phase
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY, TARGET
from simian_army.core.model.entities import Decision, Fault, Fix, Floor, Health, Target
from simian_army.core.model.fixes import AT_LEAST_ONE, join_fixes, more_members
from simian_army.core.model.kubernetes.label_selectors import LabelMatcher, compile_query
from simian_army.core.model.kubernetes.workload_facts import MemberCount
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import STAYS_UP, is_harmed, is_job, is_whole_group
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.amounts import Amount
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value, replace

INDEX = "apps.kubernetes.io/pod-index"
"""The label that holds a StatefulSet pod's ordinal."""

STATEFUL = "StatefulSet"
LISTED = 10
"""The maximum number of reasons listed in a denial. The rest appear as a count."""


class Refusal(Value):
    """One reason why the ``quorum`` guard denies a fault, together with advice on how to resolve it."""

    reason: str
    fix: Fix
    code: Code = Code.DENIED


SPARED = Fix("setting", "choose a target that is not protected by safety.quorum.spare", "safety.quorum.spare")
KEEPS_ALL = Fix(
    "setting",
    "set safety.quorum.keep below 100%; otherwise no replica can ever be stopped",
    "safety.quorum.keep",
)
SMALLER = Fix("other", "stop fewer or smaller instances, or add capacity to the group")
MISSING = Fix("wait", "wait until all replicas are ready")
CHANGING = Fix("wait", "wait until the rollout is complete")
OTHERS_OPEN = Fix("wait", "wait until the other faults on the workload have ended")
WAIT = Fix("wait", "wait until the workload's health can be determined")
SHIFTING = Fix("wait", "wait until the zonal shift has ended")


def _matches_nothing(_: object) -> bool:
    return False


class SparedMembers(Value):
    """Identifies the pods or instances that faults must never stop, such as a database's primary.

    - ``query``: a label selector that matches the protected pods or instances. An empty selector matches nothing.
    - ``ordinal_zero``: if true, the first pod of a StatefulSet is protected too.
    - ``leads``: the compiled form of ``query``.
    """

    query: str = ""
    ordinal_zero: bool = False
    leads: LabelMatcher = _matches_nothing

    @classmethod
    def of(cls, query: str, *, ordinal_zero: bool) -> Self:
        """Build the filter from ``query``, a label selector for the pods or instances that faults must never stop.

        Raises:
            ValueError: the query is not a valid label selector.
        """
        return cls(query, ordinal_zero, compile_query(query) if query.strip() else _matches_nothing)

    def why(self, target: Target, health: Health | None = None) -> str:
        """Return the reason this target is protected from being stopped, or an empty string if it is not.

        ``health`` is needed only to identify a StatefulSet's first pod, because ordinals do not always start at 0.
        """
        if self.leads(target.labels):
            return f"{target} matches {self.query} (spare.labels)"
        if self.ordinal_zero and _is_first(target, health.first if health else 0):
            return f"{target} is the first pod of its StatefulSet (spare.ordinal_zero)"
        return ""


def _is_first(target: Target, first: int) -> bool:
    """Return whether the target is the first pod of its StatefulSet, whose ordinals start at ``first``.

    The pod counts as the first if either its name or its ``pod-index`` label has that ordinal. The label alone is
    unreliable, because users can edit it.
    """
    owner = next((level for level in target.levels if level.kind == STATEFUL), None)
    if target.kind != "pod" or owner is None:
        return False
    return target.labels.get(INDEX) == str(first) or target.name == f"{owner.name}-{first}"


class _Group(Value):
    """Describes a group, such as a Deployment, for use in the advice that accompanies a denial.

    ``noun`` is the word for its members, such as ``pods``. ``is_target`` is true if the fault targets the whole group.
    """

    name: str
    noun: str
    is_target: bool

    @classmethod
    def of(cls, target: Target, name: str) -> Self:
        """Create a ``_Group`` for the workload ``name``, which is affected by a fault on ``target``."""
        if target.platform == "kubernetes":
            noun = "pods"
        elif target.kind == "task":
            noun = "tasks"
        else:
            noun = "instances"
        is_target = is_whole_group(target) and target.group == name
        return cls(name, noun, is_target)

    def fewer_at_once(self, count: int) -> Fix:
        """Suggest a fix for a fault that would stop too many pods or instances (``count``) at the same time."""
        if self.is_target or self.noun != "pods":
            return Fix("other", f"configure the fault to stop fewer than {count} {self.noun} at a time in {self.name}")
        return Fix(
            "other",
            f"spread the {self.noun} in {self.name} across more nodes: this fault would stop {count} of them at "
            "the same time",
        )


class QuorumGuard(Value):
    """Deny faults that affect a degraded group, or that would leave a group with too few ready replicas.

    Args:
        stops: what each fault kind makes unavailable: its target (``TARGET``), the pods or instances that it affects
            indirectly (``BLAST_RADIUS``), or nothing (``NOBODY``).
        keep: how many replicas (pods or instances) must stay ready.
        spare_lone: deny faults on the only replica in a group.
        whole: deny faults during a rollout, or while replicas are missing for a reason other than our faults.
        spared: the replicas that faults must never stop, such as a database's primary.
        stops_by: overrides ``stops`` for kinds whose effect depends on their parameters.
        at_least_one: let an owner without a scale subresource lose one pod, if its own disruption budget allows it.

    The guard also enforces the group's own availability requirements (``Health.floors``), such as a
    PodDisruptionBudget, counting both the new fault and any active faults. A fault that stops replicas in several
    groups, such as a node drain, is checked against each group.
    """

    name: ClassVar[str] = "quorum"
    setting: ClassVar[str] = "safety.quorum"
    tenant_text: ClassVar[str] = (
        "too few replicas would have stayed ready, or a disruption budget did not allow it (safety.quorum)"
    )
    tenants_see_reason: ClassVar[bool] = True
    faults_only: ClassVar[bool] = True
    when_recorded: ClassVar[bool] = True
    stops: Mapping[str, str] = field(default_factory=dict)
    keep: Amount = Amount(1)
    spare_lone: bool = True
    whole: bool = True
    spared: SparedMembers = SparedMembers()
    stops_by: Mapping[str, Callable[[Fault], str]] = field(default_factory=dict)
    at_least_one: bool = False

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if it would break a ``safety.quorum`` rule, for example by leaving too few pods ready.

        The denial lists each violated rule, with the actual count and the limit.
        """
        kind = scene.fault.kind
        # What a fault makes unavailable is fixed for most kinds. Others have a function that decides for each fault.
        stops_by = self.stops_by.get(kind)
        unavailable = stops_by(scene.fault) if stops_by else self.stops.get(kind)
        if unavailable == NOBODY:
            return self._decision(f"not applicable: {kind} does not reduce the number of ready replicas")
        if scene.is_outage:  # the `outage` guard requires the consent that lifts the workload's minimums
            return replace(self, keep=Amount(0), spare_lone=False)._check_reach(_without_floors(scene))  # noqa: SLF001
        if unavailable == BLAST_RADIUS:
            return self._check_reach(scene)
        if unavailable == TARGET:
            return self._check_target(scene)

        reason = (
            f"cannot determine what the {kind} fault would make unavailable "
            f"(its `unavailable` option is {unavailable or 'not set'})"
        )
        fix = Fix("other", f"set `unavailable` in the {kind} plug-in")
        return self._decision("", [Refusal(reason, fix)])

    def denial_by_size(self, fault: Fault, replicas: int) -> Decision | None:
        """Return the denial that a fault would get even if all ``replicas`` of its target's group were ready."""
        if self.stops.get(fault.kind) != TARGET:
            return None
        group = _Group.of(fault.target, fault.target.group)
        detail = f"the workload has {counted(replicas, group.noun.removesuffix('s'))}"
        health = Health(whole=True, ready=replicas, wanted=replicas, detail=detail, up=_numbered(replicas))
        refusals = list(self._count_refusals(group, MemberCount(health, ours=frozenset(), going=_numbered(1))))
        return self._decision("", refusals[-1:]) if refusals else None  # two rules may say the same about one pod

    def _check_target(self, scene: Scene) -> Decision:
        """Check a fault that stops only its target, such as a pod eviction."""
        target = scene.fault.target
        refusals = []
        if why_spared := self.spared.why(target, scene.health):
            refusals.append(Refusal(why_spared, SPARED))
        if not target.group:
            return self._decision("not applicable: the target is not part of a group of replicas", refusals)
        if scene.health is None:
            refusals.append(Refusal(f"the state of {target.group} is unknown", WAIT))
            return self._decision("", refusals)

        refusals += self._just_begun(scene)
        refusals += _foreign_shift(scene, target.group, scene.health)
        ours = self._open_faults(scene, target.group) | shifted_by_us(scene, scene.health)
        count = MemberCount(scene.health, ours, going=frozenset({target.id}))
        if not scene.fault.restart_for:  # a restart replaces every pod, not just one
            count = self._with_apparent_size(target.group, count)
        allowed_reason = self._describe(count)
        group_refusals = self._refusals(_Group.of(target, target.group), count)
        decision = self._decision(allowed_reason, refusals + group_refusals)
        return replace(decision, covers_group=True) if group_refusals and self._refuses_all(scene, count) else decision

    def _refuses_all(self, scene: Scene, count: MemberCount) -> bool:
        """Return whether the group could not lose any member: not even one that is already down, if there is one."""
        if count.health.weights:  # a lighter instance may still be allowed
            return False
        target = scene.fault.target
        serving = count.health.up - count.ours
        easiest = next((peer.id for peer in scene.peers if peer.id not in serving), target.id)
        return bool(self._refusals(_Group.of(target, target.group), replace(count, going=frozenset({easiest}))))

    def _check_reach(self, scene: Scene) -> Decision:
        """Check a fault that stops pods or instances indirectly, such as a node drain.

        Every affected workload must be left with enough ready replicas, according to ``scene.group_health``.
        """
        if scene.blast_radius is None or scene.group_health is None:
            return self._decision("", [Refusal("the state of the affected workloads is unknown", WAIT)])

        refusals = self._just_begun(scene)
        stopped_by_group: dict[str, set[str]] = {}
        for other in filter(goes, scene.blast_radius):
            stopped_by_group.setdefault(other.group, set()).add(other.id)
            if why_spared := self.spared.why(other, scene.group_health.get(other.group)):
                refusals.append(Refusal(why_spared, SPARED))
        counts = dict[str, MemberCount]()
        for group, members in sorted(stopped_by_group.items()):
            if health := scene.group_health.get(group):
                refusals += _foreign_shift(scene, group, health)
                counts[group] = self._count(scene, group, health, frozenset(members))
                refusals += self._refusals(_Group.of(scene.fault.target, group), counts[group])
            else:
                refusals.append(Refusal(f"the state of {group} is unknown", WAIT))
        if scene.fault.target.platform == "kubernetes":  # elsewhere, limits of the same name are not the same object
            refusals += _shared_budget_refusals(counts)

        allowed_reason = (
            f"every affected workload ({len(stopped_by_group)} in total) would still have enough ready replicas"
        )
        return self._decision(allowed_reason, refusals)

    def _count(self, scene: Scene, group: str, health: Health, members: frozenset[str]) -> MemberCount:
        count = MemberCount(health, self._open_faults(scene, group) | shifted_by_us(scene, health), members)
        # ``most_unavailable`` caps how many members of each group the fault stops; None means all that it reaches.
        if scene.most_unavailable is not None:
            count = _worst_case(scene.most_unavailable, count)
        return self._with_apparent_size(group, count)

    def _with_apparent_size(self, group: str, count: MemberCount) -> MemberCount:
        """Use a group's pod count in place of its unknown desired size, if the group would lose only one pod."""
        if not self.at_least_one or len(count.going | count.ours) > 1:
            return count
        return replace(count, health=count.health.assuming(group, {group: count.health.apparent_size}))

    def _open_faults(self, scene: Scene, group: str) -> frozenset[str]:
        """Return the IDs of the pods or instances in ``group`` that an active fault has stopped or will stop.

        A fault of an unknown kind is assumed to stop its target. Faults that stop pods only indirectly, such as a node
        drain, are ignored.
        """
        stopped = set()
        for attempt in scene.recent:
            is_active_in_group = attempt.open and attempt.group == group and not attempt.is_test
            if is_active_in_group and self.stops.get(attempt.kind, TARGET) not in (NOBODY, BLAST_RADIUS):
                stopped.add(attempt.target)
        return frozenset(stopped)

    def _just_begun(self, scene: Scene) -> list[Refusal]:
        """Return a refusal for each wide-reaching fault, such as a node drain, that is still being injected.

        Such a fault stops pods or instances indirectly. The workloads' ready counts do not reflect this yet, so they
        cannot show whether another fault is safe.
        """
        refusals = []
        for fault in scene.recent:
            is_being_injected = fault.open and fault.phase is Phase.INTENDED
            if is_being_injected and self.stops.get(fault.kind) == BLAST_RADIUS:
                target = fault.name or fault.target
                reason = f"{fault.kind} on {target} is still being injected, so more replicas may go down"
                refusals.append(Refusal(reason, WAIT, Code.FAULT_BEGINNING))
        return refusals

    def _refusals(self, group: _Group, count: MemberCount) -> list[Refusal]:
        """Return the violations of ``safety.quorum`` and of the group's own limits, such as a disruption budget."""
        refusals = list(self._count_refusals(group, count))
        for floor in count.health.floors:
            if not count.has_room(floor):
                fix = _room_fix(group, floor, count)
                refusals.append(Refusal(_lack_of_room(floor, count), fix))
        return refusals

    def _describe(self, count: MemberCount) -> str:
        health = count.health
        must_stay = f" and {self._describe_keep(health)} must stay ready" if health.whole is not None else ""
        return "; ".join([f"{health.detail}{must_stay}", *(floor.detail for floor in health.floors)])

    def _counts_units(self, health: Health) -> bool:
        return self.keep.percent and bool(health.weights)

    def _describe_keep(self, health: Health) -> str:
        if self._counts_units(health):
            return f"{self.keep.of(health.capacity)} of {health.capacity} capacity units"
        return str(self.keep.of(health.wanted))

    def _count_refusals(self, group: _Group, count: MemberCount) -> Iterator[Refusal]:
        """Yield a refusal for each of the rules ``spare_lone``, ``keep`` and ``whole`` that the fault would violate."""
        health = count.health
        if health.whole is None:  # the group's desired size is unknown
            needs_size = self.keep.number or self.spare_lone or self.whole
            if needs_size:
                yield self._unknown_size(group, count)
            return

        if self.spare_lone and health.wanted <= 1:
            member = group.noun.removesuffix("s")
            reason = f"{health.detail}, and the group has no other {member} (safety.quorum.spare_lone)"
            yield Refusal(reason, self._size_fix(group, count))

        yield from self._keep_refusals(group, count)
        if self.whole and count.missing > 0:
            verb = "is" if count.missing == 1 else "are"
            missing = f"{count.missing} {verb} missing for reasons unrelated to fault injection"
            yield Refusal(f"{health.detail}, and {missing} (safety.quorum.whole)", MISSING)
        if self.whole and health.moving:
            reason = f"the workload is not stable: {health.moving} (safety.quorum.whole)"
            yield Refusal(reason, health.moving_fix or CHANGING)

    def _keep_refusals(self, group: _Group, count: MemberCount) -> Iterator[Refusal]:
        health = count.health
        must_stay = self._describe_keep(health)
        if self._counts_units(health):
            left = health.units(health.up - count.ours - count.going)
            if left < self.keep.of(health.capacity):
                yield Refusal(f"{must_stay} in {group.name} must stay ready, but only {left} would", SMALLER)
        elif not count.leaves(self.keep.of(health.wanted)):
            reason = f"{health.detail}{_already_stopped(count)} and {must_stay} must stay ready"
            yield Refusal(reason, self._size_fix(group, count))

    def _unknown_size(self, group: _Group, count: MemberCount) -> Refusal:
        """Explain what a group of unknown desired size needs before it may lose a pod."""
        health = count.health
        if is_job(group.name):
            reason = f"{group.name} would lose a pod, and a Job's pods are never evicted or stopped"
            return Refusal(reason, Fix("other", "choose a target without the pods of a Job"))
        if not health.pod_count:
            hint = f"`{simian('rbac --owner GROUP/RESOURCE')}` prints the RBAC rule"
            advice = f"grant the agent permission to read the desired replica count of the pod's owner ({hint})"
            return Refusal(health.detail, Fix("other", advice))

        if not self.at_least_one:
            problem = f"{AT_LEAST_ONE} is off"
            fix = Fix("setting", f"set {AT_LEAST_ONE}: true, so that its disruption budget decides", AT_LEAST_ONE)
        elif not health.has_own_budget:
            problem = "no PodDisruptionBudget was found for just its pods"
            fix = Fix("other", f"give {group.name} its own PodDisruptionBudget, and leave safety.quorum.pdb on")
        elif health.ready < health.pod_count:
            problem = f"only {health.ready} of its {health.pod_count} pods are ready"
            fix = MISSING
        else:
            problem = "it may lose only one pod"
            fix = OTHERS_OPEN if count.ours else Fix("other", "choose a fault that stops only one of its pods")
        return Refusal(f"the desired size of {group.name} is unknown, and {problem}", fix)

    def _size_fix(self, group: _Group, count: MemberCount) -> Fix:
        """Suggest a fix, such as adding replicas, when a fault would leave too few pods or instances ready."""
        stopped = len(count.going)
        if stopped > 1:
            return group.fewer_at_once(stopped)
        if self.keep.percent and self.keep.number == 100:
            return KEEPS_ALL

        # Find the smallest group that still has ``keep`` ready members after the fault.
        if self.keep.percent:
            stoppable_percent = 100 - self.keep.number
            needed = ceil(100 * stopped / stoppable_percent)
        else:
            needed = self.keep.number + stopped
        if self.spare_lone:
            needed = max(needed, 2)  # a group's only replica is never stopped
        if needed > count.health.wanted:
            return more_members(group.name, group.noun, count.health.wanted, needed)

        # The group is large enough, so the shortage is temporary.
        return MISSING if count.missing > 0 else OTHERS_OPEN

    def _decision(self, allowed_reason: str, refusals: list[Refusal] | None = None) -> Decision:
        """Combine the reasons and fixes in ``refusals`` into one denial. If there are none, allow the fault."""
        if not refusals:
            return Decision(self.name, allowed=True, reason=allowed_reason)
        reasons = list(dict.fromkeys(refusal.reason for refusal in refusals))
        fix = join_fixes([refusal.fix for refusal in refusals])
        general = Code.UNSETTLED if fix and fix.change == "wait" else Code.DENIED
        code = next((refusal.code for refusal in refusals if refusal.code is not Code.DENIED), general)
        return Decision(self.name, allowed=False, reason=join_first(reasons, LISTED, "; "), fix=fix, code=code)


def goes(other: Target) -> bool:
    """Return True if the fault would take the pod or instance ``other`` out of service.

    For example, ``other`` may be a pod on a node that is being drained. Return False if it belongs to no workload, is
    already terminating or will keep running.
    """
    if not other.group or not is_harmed(other):
        return False
    is_terminating = other.facts.get("terminating")
    stays_up = other.facts.get(STAYS_UP)
    return True not in (is_terminating, stays_up)


def shifted_by_us(scene: Scene, health: Health | None) -> frozenset[str]:
    """Return the IDs of the group's members that count as stopped by an active `zone-shift` fault."""
    return health.shifted if health and health.shifted and _is_shifting(scene) else frozenset()


def _is_shifting(scene: Scene) -> bool:
    """Return whether a zonal shift in the target's region is ours. Any other shift there would end our fault."""
    target = scene.fault.target
    regions = {each.scope for each in scene.recent if each.open and each.kind in scene.zone_shifts}
    # A pod's scope is its namespace, so the cluster's region is not known.
    return bool(regions) if target.platform == "kubernetes" else target.scope in regions


def _foreign_shift(scene: Scene, group: str, health: Health) -> Iterator[Refusal]:
    """Yield a refusal during a zonal shift that AWS or another user has started, perhaps because of a real outage."""
    if health.shifted is not None and not _is_shifting(scene):
        yield Refusal(f"a zonal shift keeps requests from {len(health.shifted)} of the members of {group}", SHIFTING)


def _without_floors(scene: Scene) -> Scene:
    """Return a scene without the disruption budgets and the autoscaler's minimum of the target's own workload."""
    group = scene.fault.target.group
    if not scene.group_health or group not in scene.group_health:
        return scene
    return replace(scene, group_health={**scene.group_health, group: replace(scene.group_health[group], floors=())})


def _numbered(count: int) -> frozenset[str]:
    """Return stand-ins for the IDs of ``count`` replicas."""
    return frozenset(map(str, range(count)))


def _shared_budget_refusals(counts: Mapping[str, MemberCount]) -> Iterator[Refusal]:
    """Yield a refusal for each disruption budget that covers several workloads, and has no room for all their pods."""
    users = defaultdict[str, dict[str, Floor]](dict)
    for group, count in counts.items():
        for floor in count.health.floors:
            users[floor.name][group] = floor

    for floors in users.values():
        stopped = sum(len(counts[group].still_ready | counts[group].going) for group in floors)
        exceeded = [floor for floor in floors.values() if floor.room is not None and floor.room < stopped]
        if len(floors) > 1 and exceeded:
            reason = f"{exceeded[0].detail}; {stopped} pods of {join_first(list(floors), LISTED)} would stop together"
            yield Refusal(reason, Fix("other", "spread the pods that share this budget across more nodes"))


def _worst_case(most: int, count: MemberCount) -> MemberCount:
    """Return a copy of ``count``, with the number of pods or instances to be stopped capped at ``most``.

    We cannot know which ones the fault will stop, so we assume the worst case: it stops those that are ready and not
    already affected by another fault.
    """
    already_faulted = count.still_ready  # an earlier fault is stopping them, but they still report as ready
    ready = count.health.up
    # False sorts first: replicas without a fault come before the others, and ready ones before unready ones.
    largest_first = sorted(count.going, key=lambda uid: (-count.health.units([uid]), uid))
    worst_first = sorted(largest_first, key=lambda uid: (uid in already_faulted, uid not in ready))
    return replace(count, going=frozenset(worst_first[:most]))


def _room_fix(group: _Group, floor: Floor, count: MemberCount) -> Fix:
    """Return advice for the user when a fault is denied by ``floor``, a limit such as a PodDisruptionBudget."""
    stopped = len(count.going)
    # ``floor.room`` is how many more replicas the limit allows to be stopped, or None if that is unknown.
    fixes = [floor.fix] if floor.fix else []
    if floor.room is not None and stopped > max(1, floor.room):  # stopping fewer helps only if it stops several
        fixes.append(group.fewer_at_once(stopped))
    if fix := join_fixes(fixes):
        return fix

    if floor.room is None:
        return WAIT
    # If the limit reports room, our other active faults have used it up. If not, replicas are missing.
    return OTHERS_OPEN if floor.room else MISSING


def _lack_of_room(floor: Floor, count: MemberCount) -> str:
    """Explain why ``floor``, a limit such as a PodDisruptionBudget, does not allow the fault."""
    if floor.room is None:
        return floor.detail

    reason = floor.detail
    if len(count.going) > 1:
        reason += f"; this fault would stop {len(count.going)} replicas at the same time"
    if about_to_stop := count.still_ready - count.going:
        reason += f"; earlier faults are about to stop {len(about_to_stop)}"
    return reason


def _already_stopped(count: MemberCount) -> str:
    parts = []
    if len(count.going) > 1:
        parts.append(f"this fault stops {len(count.going)}")
    if count.still_ready:
        parts.append(f"earlier faults are about to stop {len(count.still_ready)} of them")
    return f", {' and '.join(parts)}," if parts else ""
