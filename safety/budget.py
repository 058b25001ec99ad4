"""The ``budget`` guard: counts earlier faults and checks that one more would not exceed any limit."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from math import ceil
from typing import ClassVar, NamedTuple

from msgspec import field

from simian_army.core.events.attempts import Attempt, Pause, SpentRate
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Fix, Health, Target
from simian_army.core.model.fixes import AT_LEAST_ONE, join_fixes, more_members
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import FAIL_OVER, is_whole_group, places_of
from simian_army.core.model.waivers import COOLDOWN
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, plural, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.safety.quorum import MISSING, OTHERS_OPEN, SMALLER, Refusal, goes, shifted_by_us
from simian_army.scheduler.working_days import Gap, Rate, WholeDays, WorkingWeek

HOUR = timedelta(hours=1)

LATE_START = timedelta(seconds=30)
"""The most that a fault may start early without violating a cooldown or rate limit. See ``late_start``.

Faults start slightly after their scheduled time, so two hourly faults can be just under an hour apart. Without this
tolerance, `cooldown: 1h` would deny every second run of a monkey with `every: 1h`.
"""

LISTED = 5
"""The maximum number of groups to name when ``max_percent`` denies a fault. The rest appear as a count."""

LABELS = {"zone": "topology.kubernetes.io/zone", "region": "topology.kubernetes.io/region"}
"""The Kubernetes labels that hold a node's zone and region."""

REPLICA_KINDS = frozenset({"pod", "instance", "task"})
"""The kinds to which ``at_least_one`` applies. No quorum would protect the last node or proxy."""


class BudgetGuard(Value):
    """Deny faults that would exceed `safety.budget` or the monkey's own budget.

    A fault counts against the budget as soon as it is recorded in the ledger, even if the injection then fails. Denied
    faults do not count. The ``per_hour``, ``per_day`` and ``cooldown`` limits allow for slight scheduling jitter (see
    ``LATE_START``). A latency fault and the evictions that restart its callers count once against those three limits,
    and take one slot of ``concurrent``.

    Args:
        fleet: the fault limits for all monkeys combined.
        monkeys: the limits for individual monkeys, by name. A fault must be within both budgets.
        tests: the limit on concurrent resilience tests. These tests are excluded from all other limits.
        week: the working week, for cooldowns that are measured in working days.
        at_least_one: whether any ``max_percent`` above 0 allows a fault on one pod or instance.
        is_waivable: whether a person may waive the cooldowns. A waived fault still counts against later limits.
        paced: the monkeys whose cooldown is ``each_group.min``. It does not delay an owner's retest of its own target.

    For the per-group limits, targets that belong to no group count as one group per scope (such as a namespace).
    Likewise, all nodes count as one group.
    """

    name: ClassVar[str] = "budget"
    setting: ClassVar[str] = "safety.budget"
    tenant_text: ClassVar[str] = "the fault would have exceeded a limit or a cooldown (safety.budget)"
    tenants_see_reason: ClassVar[bool] = True
    when_recorded: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    fleet: Limits
    week: WorkingWeek
    monkeys: Mapping[str, Limits] = field(default_factory=dict)
    tests: int = 5
    at_least_one: bool = False
    is_waivable: bool = False
    paced: Collection[str] = ()

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if any budget limit has been reached, and list those limits in the denial.

        If a limit blocks every target, the denial is final, which means that no other target is tried.
        """
        counts = tuple(self._counts(scene))
        is_cooling_down = any(count.name == "cooldown" and not count.room for count in counts)
        waived = COOLDOWN if is_cooling_down and self.is_waivable and COOLDOWN in scene.waived else ""
        if waived:
            counts = tuple(map(_without_cooldown, counts))
        reached = [count for count in counts if not count.room]
        reported = reached or counts  # an allowed fault reports every limit
        reason = "; ".join(count.words for count in reported) or "not applicable: no limit is set"

        own_fixes = [count.fix for count in reached if count.fix]
        fix = join_fixes([*own_fixes, *_wait_for_room(reached)])
        keys = dict.fromkeys(count.key for count in reached)
        final = any(count.final for count in reached)
        decision = Decision(self.name, allowed=not reached, reason=reason, final=final, fix=fix, key=", ".join(keys))
        only_cooldowns = {count.name for count in reached} == {"cooldown"}
        lifted_by = COOLDOWN if self.is_waivable and only_cooldowns else ""
        code = next((count.code for count in reached if count.code), None)
        covers_group = any(_covers_group(scene, count) for count in reached)
        return replace(decision, code=code, lifted_by=lifted_by, waived=waived, covers_group=covers_group)

    def looks_back_to(self, now: datetime) -> datetime:
        """Return how far back the fault history must go for this guard to check its limits."""
        window_starts: list[datetime] = []
        for limits in (self.fleet, *self.monkeys.values()):
            window_starts.extend(limits.since(now, self.week))
        return min(window_starts, default=now)

    def pauses(self, recent: Sequence[Attempt]) -> list[Pause]:
        """Return the pause of the fleet, and of each monkey with its own ``concurrent``, if they are paused."""
        found = (_find_pause(monkey, limits, spent) for monkey, limits, spent in self._budgets(recent))
        return [pause for pause in found if pause]

    def spent_rates(self, recent: Sequence[Attempt], now: datetime) -> Iterator[SpentRate]:
        """Yield the hourly and daily limits that allow no more faults. ``recent`` must reach ``looks_back_to``."""
        for monkey, limits, spent in self._budgets(recent):
            for name, rate in limits.rates().items():
                expiries = _expiries(rate, spent, now)
                if len(expiries) >= rate.limit:
                    yield SpentRate(monkey, name, rate.limit, expiries[-rate.limit] if rate.limit else None)

    def is_last_fault(self, monkey: str, recent: Sequence[Attempt], now: datetime) -> bool:
        """Return True if an hourly or daily limit has room for exactly one more of a monkey's faults."""
        for owner, limits, spent in self._budgets(recent):
            rooms = (rate.limit - len(_expiries(rate, spent, now)) for rate in limits.rates().values())
            if owner in ("", monkey) and 1 in rooms:
                return True
        return False

    def _budgets(self, recent: Sequence[Attempt]) -> Iterator[tuple[str, Limits, list[Attempt]]]:
        """Yield each budget's monkey (empty for the fleet), its limits and the faults that count against them."""
        spent = _spent(recent)
        yield "", self.fleet, spent
        for monkey, limits in self.monkeys.items():
            yield monkey, limits, [attempt for attempt in spent if attempt.entry == monkey]

    def _counts(self, scene: Scene) -> Iterator[Count]:
        if scene.fault.is_test:
            yield self._count_tests(scene)
            return
        spent = _spent(scene.recent)
        if run := scene.fault.restart_for:  # the latency fault must not block its own restarts
            spent = [attempt for attempt in spent if attempt.run != run or attempt.is_restart]
        yield from BudgetCounter(self.fleet, scene, spent, self.week, at_least_one=self.at_least_one).counts()
        own_limits = self.monkeys.get(scene.entry)
        if own_limits is not None:
            if scene.is_own_retest and scene.entry in self.paced:
                own_limits = replace(own_limits, cooldown=None)
            own = [attempt for attempt in spent if attempt.entry == scene.entry]
            yield from BudgetCounter(own_limits, scene, own, self.week, f"{scene.entry}: ", self.at_least_one).counts()

    def _count_tests(self, scene: Scene) -> Count:
        """Check the limit on how many resilience tests run at the same time."""
        key = "resilience.concurrent"
        running = sum(attempt.open and attempt.is_test for attempt in scene.recent)
        has_room = running < self.tests
        text = f"{counted(running, 'test')} running; {key} allows {self.tests}"
        fix = Fix("setting", f"wait for a test to finish, or raise {key}", key)
        return Count(room=has_room, words=text, final=not has_room, fix=fix, name=key)


def _covers_group(scene: Scene, count: Count) -> bool:
    """Return whether a limit gives the same result for every member of the target's group."""
    target = scene.fault.target
    if not _has_group(target) or is_whole_group(target):
        return False
    if count.name == "max_percent":  # a lighter instance may still be allowed
        return not (scene.health and scene.health.weights)
    return count.name in ("cooldown", "per_group", "per_namespace")


def _spent(recent: Sequence[Attempt]) -> list[Attempt]:
    return [attempt for attempt in recent if attempt.phase is not Phase.DENIED and not attempt.is_test]


def _slot_holders(spent: Sequence[Attempt]) -> list[Attempt]:
    """Return the faults that count against ``concurrent``. A run's restarts use the slot of its latency fault."""
    active = [attempt for attempt in spent if attempt.open]
    runs_with_slot = {attempt.run for attempt in active if not attempt.is_restart}
    return [attempt for attempt in active if not (attempt.is_restart and attempt.run in runs_with_slot)]


def _find_pause(monkey: str, limits: Limits, spent: Sequence[Attempt]) -> Pause | None:
    unrecovered = [attempt for attempt in _slot_holders(spent) if attempt.is_unrecovered]
    if not limits.concurrent or len(unrecovered) < limits.concurrent:
        return None
    workloads = dict.fromkeys(attempt.group or attempt.name for attempt in unrecovered)
    return Pause(monkey, limits.concurrent, tuple(workloads))


def _expiries(rate: Rate, spent: Sequence[Attempt], now: datetime) -> list[datetime]:
    """Return when each fault that counts against a rate will no longer do so, soonest first."""
    window = rate.period - late_start(rate.period)
    return sorted(attempt.at + window for attempt in spent if now - attempt.at < window and not attempt.is_restart)


def _without_cooldown(count: Count) -> Count:
    """Return the result of one limit's check for a fault whose cooldowns are waived."""
    if count.room or count.name != "cooldown":
        return count
    return count._replace(room=True, words=f"{count.words}, but it is waived", fix=None)


def _wait_for_room(reached: Sequence[Count]) -> Iterator[Fix]:
    """Suggest waiting for an active fault to end, or raising the limits that have been ``reached``.

    A limit that already has a suggested fix is skipped. If any remaining limit is per workload (``per_group`` or
    ``max_percent``), the only suggestion is to wait.
    """
    names = list(dict.fromkeys(count.name for count in reached if count.fix is None))
    if not names:
        return
    if "per_group" in names or "max_percent" in names:
        yield Fix("wait", "wait until an active fault ends", names[0])
    else:
        yield Fix("setting", f"wait until an active fault ends, or raise {' and '.join(names)}", names[0])


class Limits(Value):
    """The limits that a fault budget sets, where None means unlimited.

    Args:
        concurrent: faults active at the same time.
        per_hour: faults started in the last hour.
        per_day: faults started in the last 24 hours, or in a longer period for rates such as one every 3 days.
        per_group: faults in one group that are active, or whose verdict is not stored yet.
        per_namespace: faults active at the same time in one namespace.
        per_node: faults active at the same time on one node.
        per_zone: faults active at the same time in one zone.
        per_region: faults active at the same time in one region.
        max_percent: the percentage of a group's pods or instances that may have an active fault, rounded down and
            including the new fault. It also applies to indirectly affected groups, such as the workloads on a drained
            node, but for those groups the limit is never less than one pod or instance.
        max_percent_namespace: like ``max_percent``, but as a percentage of all the targets of the same
            kind that the monkey finds in the namespace.
        cooldown: the minimum time since the last fault in the group started.
    """

    concurrent: int | None = None
    per_hour: int | None = None
    per_day: Rate | None = None
    per_group: int | None = None
    per_namespace: int | None = None
    per_node: int | None = None
    per_zone: int | None = None
    per_region: int | None = None
    max_percent: int | None = None
    max_percent_namespace: int | None = None
    cooldown: Gap | None = None

    def rates(self) -> dict[str, Rate]:
        """Return the limits on how often faults may start, by name."""
        rates = {"per_hour": None if self.per_hour is None else Rate(self.per_hour, HOUR), "per_day": self.per_day}
        return {name: rate for name, rate in rates.items() if rate is not None}

    def since(self, now: datetime, week: WorkingWeek) -> Iterator[datetime]:
        """Yield the start of each limit's time window. For ``per_hour``, for example, this is an hour ago."""
        yield from (now - rate.period for rate in self.rates().values())
        if self.cooldown is not None:
            yield week.look_back(now, self.cooldown)


class Count(NamedTuple):
    """The result of checking one budget limit: whether it allows one more fault, and why.

    ``final`` means that the limit blocks every other target too. ``name`` is the limit's name, and ``key`` is its path
    in the configuration.
    """

    room: bool
    words: str
    final: bool = False
    fix: Fix | None = None
    name: str = ""
    key: str = ""
    code: Code | None = None


class BudgetCounter(Value):
    """Checks a proposed fault against each limit of one budget, either the fleet's or a monkey's.

    ``spent`` holds the earlier faults that count against the budget. ``whose`` is a prefix for limit names in messages:
    it names the monkey that owns the budget, and is empty for the fleet's budget.
    """

    limits: Limits
    scene: Scene
    spent: Sequence[Attempt]
    week: WorkingWeek
    whose: str = ""
    at_least_one: bool = False

    def counts(self) -> Iterator[Count]:
        """Check the fault against each configured budget limit, and yield the results."""
        yield from self._count_fleet()
        yield from self._count_places()
        yield from self._count_shares()
        if self.limits.cooldown:  # 0 s disables the cooldown, even if clock skew puts the last fault in the future
            yield self._check_cooldown(self.limits.cooldown)

    def _count_fleet(self) -> Iterator[Count]:
        limits = self.limits
        if limits.concurrent is not None:
            yield self._count_slots(limits.concurrent)._replace(final=True)
        if self.scene.fault.restart_for:  # the run was counted when it began
            return
        for name, rate in limits.rates().items():
            yield self._count_begun(name, rate)
        if self.scene.is_retest and limits.per_day and limits.per_day.limit:
            yield self._count_retests(limits.per_day)

    def _count_places(self) -> Iterator[Count]:
        limits = self.limits
        target = self.scene.fault.target
        if limits.per_group is not None:
            # Until its verdict is stored, a fault may yet fail, and block the group.
            unjudged = [each for each in self.spent if each.awaits_verdict(self.scene.now)]
            group = in_group(self.scene, [*self._open, *unjudged])
            yield self._count_open("per_group", f" {in_place(target)}", group, limits.per_group)
        if limits.per_namespace is not None:
            yield self._count_namespace(limits.per_namespace)
        for kind, limit in (("node", limits.per_node), ("zone", limits.per_zone), ("region", limits.per_region)):
            if limit is not None:
                yield self._count_place(kind, limit)

    def _count_shares(self) -> Iterator[Count]:
        limits = self.limits
        if limits.max_percent is not None:
            yield self._count_group_share(limits.max_percent)
            yield from self._count_stopped_members(limits.max_percent)
        if limits.max_percent_namespace is not None:
            yield self._count_namespace_share(limits.max_percent_namespace)

    @property
    def _open(self) -> list[Attempt]:
        return [attempt for attempt in self.spent if attempt.open]

    def _count_slots(self, limit: int) -> Count:
        if own_run := self.scene.fault.restart_for:  # the run has its slot, so the limit only caps one batch
            return self._count_open("concurrent", "", [each for each in self._open if each.run == own_run], limit)
        if pause := _find_pause("", self.limits, self.spent):
            count = self._result("concurrent", f"paused: {pause}", room=False)
            return count._replace(fix=_to_repair(), code=Code.PAUSED)
        return self._count_open("concurrent", "", _slot_holders(self.spent), limit)

    def _result(self, name: str, text: str, *, room: bool, fix: str = "", final: bool = False) -> Count:
        """Build the result of checking the limit ``name``, appending that name to the message ``text``.

        ``room`` is True if the limit allows one more fault. ``fix`` is the advice to show when the limit has been
        reached. Omit ``fix`` if the only remedy is to wait for an active fault to end. ``final`` is True if the limit
        also blocks every other target.
        """
        change = Fix("setting", fix, name) if fix and not room else None
        return Count(room, f"{text} ({self.whose}{name})", final, change, name, self._key(name))

    def _key(self, name: str) -> str:
        if name == "cooldown" and isinstance(self.limits.cooldown, WholeDays):
            return "monkeys[].each_group.min"
        return f"{'monkeys[]' if self.whose else 'safety'}.budget.{name}"

    def _count_open(self, name: str, where: str, faults: Sequence[Attempt], limit: int) -> Count:
        verb = "is" if len(faults) == 1 else "are"
        text = f"{counted(len(faults), 'fault')} {verb} {_state(faults)}{where}, and the limit is {limit}"
        fix = "" if limit else f"raise {name}: a limit of 0 allows no faults"
        count = self._result(name, text, room=len(faults) < limit, fix=fix)
        is_lasting = 0 < limit <= sum(attempt.is_unrecovered for attempt in faults)
        return count._replace(fix=_to_repair()) if is_lasting else count

    def _count_begun(self, name: str, rate: Rate) -> Count:
        begun = len(_expiries(rate, self.spent, self.scene.now))
        days = rate.period // timedelta(days=1)
        period = {0: "hour", 1: "24 h"}.get(days, f"{days} d")
        text = f"{counted(begun, 'fault')} started in the last {period}, and the limit is {rate.limit}"
        fix = f"wait, or raise {name}" if rate.limit else f"raise {name}: a limit of 0 allows no faults"
        return self._result(name, text, room=begun < rate.limit, fix=fix, final=True)

    def _count_retests(self, rate: Rate) -> Count:
        """Limit the owners' retests to half of ``per_day``, which leaves the other half to the random faults."""
        limit = ceil(rate.limit / 2)
        expiries = _expiries(rate, [attempt for attempt in self.spent if attempt.is_retest], self.scene.now)
        started = counted(len(expiries), "fault")
        text = f"retests started {started} in the last {span(rate.period)}, and their share of the limit is {limit}"
        return self._result("per_day", text, room=len(expiries) < limit, fix="wait, or raise per_day", final=True)

    def _count_namespace(self, limit: int) -> Count:
        target = self.scene.fault.target
        if not _has_namespace(target):
            return self._not_applicable("per_namespace", "namespace")
        in_scope = [attempt for attempt in self._open if attempt.scope == target.scope]
        return self._count_open("per_namespace", f" in namespace {target.scope}", in_scope, limit)

    def _count_place(self, kind: str, limit: int) -> Count:
        """Check the limit on active faults per node, zone or region, depending on ``kind``.

        The count is conservative. If the target spans several zones, the zone with the most active faults is checked,
        and a fault whose zone is unknown counts against every zone. The same goes for nodes and regions.
        """
        target = self.scene.fault.target
        name = f"per_{kind}"
        places = places_of(target.facts).get(kind)
        if places is None:
            return self._unknown_place(name, kind)
        if not places:
            return self._not_applicable(name, kind)

        faults_by_place = {place: self._open_in(kind, place) for place in places}
        fullest = max(places, key=lambda place: len(faults_by_place[place]))
        faults = faults_by_place[fullest]

        where = f" in {kind} {fullest}"
        unplaced_count = sum(kind not in attempt.places for attempt in faults)
        if unplaced_count:
            where += f", including {unplaced_count} whose {kind} is unknown"
        return self._count_open(name, where, faults, limit)

    def _open_in(self, kind: str, place: str) -> list[Attempt]:
        """Return the active faults in one node, zone or region, including those whose location is unknown."""
        return [attempt for attempt in self._open if kind not in attempt.places or place in attempt.places[kind]]

    def _unknown_place(self, name: str, kind: str) -> Count:
        target = self.scene.fault.target
        fix = f"remove {name}"
        if target.platform == "kubernetes" and kind in LABELS:
            fix = (
                f"add the label {LABELS[kind]} to the target's node and grant the agent permission to list nodes, "
                f"or {fix}"
            )
        return self._result(name, f"the {kind} of {target} is unknown", room=False, fix=fix)

    def _count_share(self, name: str, percent: int, faults: Sequence[Attempt], where: Place, size: int) -> Count:
        """Check that a fault on one more of ``size`` members stays within ``percent``, given the active ``faults``."""
        if not size:
            return self._unknown_size(name, where)

        # Count targets rather than faults: a member is unavailable only once, however many faults it has.
        other_targets = self._affected(faults, self.scene.health) - {self.scene.fault.target.id}
        limit, note = self._share_limit(name, percent, size)
        members = self._members(size, where)
        if name == "max_percent" and size < (self._replicas or 0):
            members += f", selected from {self._replicas}"
        text = f"the limit is {counted(limit, 'fault')} at a time ({percent}% of {members}){note}"
        if not limit:
            return self._result(name, text, room=False)._replace(fix=self._share_fix(name, percent, size))

        text += f", and {_others(len(other_targets))} {_state(faults)}"
        count = self._result(name, text, room=len(other_targets) < limit)
        is_lasting = not count.room and all(attempt.is_unrecovered for attempt in faults)
        return count._replace(fix=_to_repair()) if is_lasting else count

    def _affected(self, faults: Sequence[Attempt], health: Health | None) -> set[str]:
        """Return the IDs of the members that these active faults, or our zonal shift, affect."""
        return {attempt.target for attempt in faults} | shifted_by_us(self.scene, health)

    def _count_weighted_share(self, percent: int, faults: Sequence[Attempt], health: Health) -> Count:
        """Check ``max_percent`` for one instance of a weighted group, of which the monkey may select only a part."""
        target = self.scene.fault.target
        total = sum(health.weights.get(peer.id, 0) for peer in self.scene.peers)  # a warm instance adds no capacity
        share = _WeightedShare(health, total, percent, rounds_up=self.at_least_one)
        text, fix = share.check(target.group, [target.id], self._affected(faults, health) - {target.id})
        return self._result("max_percent", text, room=fix is None)._replace(fix=fix)

    def _share_limit(self, name: str, percent: int, size: int) -> tuple[int, str]:
        """Return how many of ``size`` members a percentage allows, and a note if ``at_least_one`` decides that."""
        limit = size * percent // 100
        if limit or not self._can_round_up(name, percent):
            return limit, ""
        if self.at_least_one:
            return 1, f", because {AT_LEAST_ONE} is on"
        return 0, "" if self._replicas == 1 else f", because {AT_LEAST_ONE} is off"

    def _can_round_up(self, name: str, percent: int) -> bool:
        return name == "max_percent" and percent > 0 and self._kind in REPLICA_KINDS

    @property
    def _replicas(self) -> int | None:
        """The size of the target's group, of which a monkey may select only a part; None if unknown."""
        target = self.scene.fault.target
        health = self.scene.health or (self.scene.group_health or {}).get(target.group)
        if health is None:
            return target.facts.get("replicas")
        return health.wanted or health.pod_count or None

    def _count_group_share(self, percent: int) -> Count:
        """Check the ``max_percent`` limit for the target's group."""
        scene = self.scene
        target = scene.fault.target
        name = "max_percent"
        faults = in_group(scene, self._open)
        where = in_place(target)
        if exemption := _why_no_share_on_aws(scene, percent):
            return self._result(name, f"not applicable: {exemption}", room=True)
        if scene.is_outage:  # the `outage` guard requires the consent that lifts this limit
            return self._result(name, f"not applicable: {scene.fault.kind} is meant to stop every pod", room=True)
        if is_whole_group(target):
            return self._count_workload_share(percent, faults, where)
        if scene.peers and scene.health and scene.health.weights:
            return self._count_weighted_share(percent, faults, scene.health)
        return self._count_share(name, percent, faults, where, len(scene.peers))

    def _count_workload_share(self, percent: int, faults: Sequence[Attempt], where: Place) -> Count:
        """Check ``max_percent`` for a fault that targets a whole workload, given that workload's active ``faults``.

        Every pod that the fault stops counts towards the limit. ``scene.most_unavailable`` holds the number of those
        pods, or None if the fault stops all of them.
        """
        scene = self.scene
        target = scene.fault.target
        name = "max_percent"
        health = (scene.group_health or {}).get(target.group)
        if health is None and not _stops_own_members(scene):
            return self._result(name, f"not applicable: the fault does not stop any pods {where}", room=True)
        if health is None or health.whole is None:
            return self._unknown_size(name, where)
        if not health.wanted:
            return self._result(name, f"not applicable: the desired number of pods {where} is 0", room=True)

        stopped = health.wanted if scene.most_unavailable is None else scene.most_unavailable
        other_targets = {attempt.target for attempt in faults} - {target.id}
        limit, note = self._share_limit(name, percent, health.wanted)
        text = (
            f"at most {limit} of {self._members(health.wanted, where)} may be stopped at a time ({percent}%){note}; "
            f"this fault would stop {stopped}, and {_others(len(other_targets))} {_state(faults)}"
        )
        count = self._result(name, text, room=len(other_targets) + stopped <= limit)
        if stopped <= limit:
            return count

        # This fault alone exceeds the limit, so waiting for the others would not help.
        if limit:
            fix = Fix("other", f"configure the fault to stop at most {self._members(limit, where)} at a time")
        else:
            fix = self._share_fix(name, percent, health.wanted)
        return count._replace(fix=fix)

    @property
    def _kind(self) -> str:
        """The kind of object to count when checking a percentage limit.

        This is ``pod`` if the target is a whole workload, such as a Deployment, and otherwise the target's own kind.
        """
        target = self.scene.fault.target
        return "pod" if is_whole_group(target) else target.kind

    def _members(self, size: int, place: Place) -> str:
        """Format a number of targets for a message, as in ``3 pods in shop/Deployment/web`` or ``2 nodes``."""
        number = f"{size} {self._kind if size == 1 else plural(self._kind)}"
        return f"{number} {place}" if place.is_named else number

    def _share_fix(self, name: str, percent: int, size: int) -> Fix:
        """Suggest what to do when a percentage limit rounds down to zero faults, as 10% of 3 pods does."""
        if not percent:
            return Fix("setting", f"raise {name}: a limit of 0 allows no faults", name)
        # Ceiling division: the smallest group in which this percentage amounts to one member.
        target = self.scene.fault.target
        needed = -(-100 // percent)
        noun = plural(self._kind)
        if not self._can_round_up(name, percent):
            text = f"{name} allows no faults (it rounds down to 0) when there are fewer than {needed} {noun}"
            return Fix("other", text)

        health = self.scene.health
        if health and health.ready <= size and needed <= health.wanted:  # it is too small only while pods are missing
            return MISSING
        setting = f"set {AT_LEAST_ONE}: true"
        if size != self._replicas:
            return Fix("other", f"{setting}, or let the monkey select at least {needed} {noun} {in_place(target)}")
        scale_up = more_members(target.group, noun, size, needed)
        if size == 1:  # the quorum guard would still protect the only replica
            return scale_up
        return replace(scale_up, text=f"{setting}, {scale_up.text}")

    def _count_stopped_members(self, percent: int) -> Iterator[Count]:
        """Check ``max_percent`` for each indirectly affected group, such as a workload with pods on a drained node."""
        groups = _stopped_groups(self.scene)
        if not groups or percent == 100:
            return

        refusals: list[Refusal] = []
        for group in sorted(groups):
            refusals.extend(self._refuse(group, groups[group], percent))
        reasons = [refusal.reason for refusal in refusals]
        within_limit = f"each affected group stays within the {percent}% limit"
        if self.scene.partial and self.scene.partial.zones:
            within_limit += ", or one zone's even share"
        text = join_first(reasons, LISTED, "; ") or within_limit
        count = self._result("max_percent", text, room=not refusals)
        yield count._replace(fix=join_fixes([refusal.fix for refusal in refusals]))

    def _refuse(self, group: str, members: Mapping[str, Target], percent: int) -> Iterator[Refusal]:
        """Yield a refusal if the fault would stop more of a group's pods or instances than ``max_percent`` allows.

        ``members`` holds the pods or instances that would be stopped, by ID.

        Any limit above 0% allows at least one to be stopped. Without this minimum, 25% of two replicas would round down
        to zero, and a node that runs either replica could never be drained. A partial zone outage may also stop the
        pods that an even spread puts in one zone.
        """
        scene = self.scene
        health = (scene.group_health or {}).get(group)
        # ``whole`` is None if the group's desired size is unknown.
        size = None if health is None or health.whole is None else health.wanted
        # Some faults stop only a limited number of members at a time.
        stopped = len(members) if scene.most_unavailable is None else min(scene.most_unavailable, len(members))
        others = [attempt for attempt in self._open if attempt.group == group and attempt.target not in members]
        affected = self._affected(others, health) - members.keys()
        if health and health.weights:
            largest = sorted(members, key=lambda member: -health.units([member]))[:stopped]
            share = _WeightedShare(health, health.capacity, percent, rounds_up=True)
            reason, advice = share.check(group, largest, affected)
            if stopped and advice:
                yield Refusal(reason, advice)
            return

        other_count = len(affected)
        smallest_limit = min(percent, 1)  # one member, or none at 0%
        limit = max((size or 0) * percent // 100, smallest_limit)
        limit_name = f"the {percent}% limit"
        zones = scene.partial.zones if scene.partial and percent else 0
        if zones and (even_share := ceil((size or 0) / zones)) > limit:
            limit = even_share
            limit_name = f"an even spread over {counted(zones, 'zone')}"
        if size == 0 or not stopped or stopped + other_count <= limit:
            return

        any_member = next(iter(members.values()))
        noun = plural(any_member.kind)
        fix = self._stop_fewer(group, noun, limit) if stopped > limit else OTHERS_OPEN
        if size is None:
            reason = (
                f"this fault would stop {stopped} {noun} in {group}, but the budget cannot be checked because the "
                "group's size is unknown"
            )
        else:
            reason = f"this fault would stop {stopped} of {size} {noun} in {group}"
            if other_count:
                reason += f" while {_others(other_count)} {_state(others)} there"
            reason += f", but {limit_name} allows only {limit}"
        yield Refusal(reason, fix)

    def _stop_fewer(self, group: str, noun: str, limit: int) -> Fix:
        """Suggest how the fault could stop at most ``limit`` members of an indirectly affected group."""
        if self.scene.fault.target.platform == "aws":
            advice = (
                f"configure the fault to stop fewer {noun} at a time: max_percent allows at most {limit} in {group}"
            )
        else:
            advice = f"spread the {noun} of {group} over more nodes or zones: only {limit} may be stopped at a time"
        return Fix("other", advice)

    def _count_namespace_share(self, percent: int) -> Count:
        target = self.scene.fault.target
        name = "max_percent_namespace"
        if not _has_namespace(target):
            return self._not_applicable(name, "namespace")
        in_scope = [attempt for attempt in self._open if attempt.scope == target.scope]
        where = Place(f"in namespace {target.scope}")
        size = self.scene.scope_size or 0  # the number of targets of this kind in the namespace
        return self._count_share(name, percent, in_scope, where, size)

    def _check_cooldown(self, cooldown: Gap) -> Count:
        """Check that the cooldown has passed since the last fault in the target's group started."""
        now = self.scene.now
        faults = in_group(self.scene, self.spent)
        if own_run := self.scene.fault.restart_for:  # a run's earlier restarts must not block its later ones
            faults = [attempt for attempt in faults if attempt.run != own_run]
        where = in_place(self.scene.fault.target)
        length = span(cooldown) if isinstance(cooldown, timedelta) else str(cooldown)
        if not faults:
            text = f"there was no recent fault {where}, so the cooldown of {length} does not apply"
            return self._result("cooldown", text, room=True)

        last_start = max(map(self._counted_from, faults))
        end = self.week.end_of_gap(last_start, cooldown)
        text = f"the last fault {where} started {span(now - last_start)} ago, and the cooldown is {length}"
        if end is None:  # no later working day was found
            until = "until the next working day"
        else:
            # The last fault may have started a little after its scheduled time, which must not block the next run.
            # A cooldown in whole days needs no such tolerance, because it always ends at midnight.
            tolerance = timedelta(0) if isinstance(cooldown, WholeDays) else late_start(end - last_start)
            if now >= end - tolerance:
                return self._result("cooldown", text, room=True)
            until = f"until {format_time(end, TimeForm.WEEKDAY_MINUTE, zone=self.week.zone, round_up=True)}"

        if any(attempt.is_rehearsed for attempt in faults):  # every attempt at the game day restarts the cooldown
            return self._result("cooldown", text, room=False, fix=_to_outlast_cooldown(length))
        fix = Fix("wait", f"wait {until}", "cooldown", until=end)
        return self._result("cooldown", f"{text}, {until}", room=False)._replace(fix=fix)

    def _counted_from(self, attempt: Attempt) -> datetime:
        """Return when a fault's cooldown starts. A run's restarts count as one fault, at the start of the run."""
        if not attempt.is_restart:
            return attempt.at
        return min(other.at for other in self.spent if other.run == attempt.run)

    def _unknown_size(self, name: str, where: Place) -> Count:
        fix = f"grant the agent permission to list {plural(self._kind)}, or remove the {name} limit"
        return self._result(name, f"the number of {plural(self._kind)} {where} is unknown", room=False, fix=fix)

    def _not_applicable(self, name: str, kind: str) -> Count:
        return self._result(name, f"not applicable: {plural(self.scene.fault.target.kind)} have no {kind}", room=True)


class _WeightedShare(Value):
    """The ``percent`` of a weighted group's ``total`` capacity units that faults may affect.

    If it ``rounds_up``, any percentage above 0 allows the group's smallest instance.
    """

    health: Health
    total: int
    percent: int
    rounds_up: bool

    def check(self, group: str, going: Collection[str], others: Collection[str]) -> tuple[str, Fix | None]:
        """Compare the members that a fault stops, and the ``others`` that faults affect, with the limit.

        Return the comparison, and a fix if they exceed the limit.
        """
        limit = self.total * self.percent // 100
        if self.rounds_up and self.percent:
            limit = max(limit, min(self.health.weights.values()))
        stopped = self.health.units(going)
        affected = self.health.units(others)

        text = f"this fault would stop {stopped} of {self.total} capacity units in {group}"
        if affected:
            text += f" while other faults affect {affected}"
        text += f", and the {self.percent}% limit allows {limit}"
        if stopped + affected <= limit:
            return text, None
        return text, SMALLER if stopped > limit else OTHERS_OPEN


def _to_outlast_cooldown(length: str) -> str:
    return (
        f"an earlier step starts the cooldown, so add a `pause` that keeps the steps {length} apart, or use "
        f"`--waive {COOLDOWN} --reason TEXT` if safety.waivable allows it"
    )


def late_start(period: timedelta) -> timedelta:
    """Return the tolerance to subtract from a cooldown or rate limit period.

    Without it, a run that starts slightly late could cause the next run to be denied for starting too soon.
    """
    return min(LATE_START, period / 20)  # at most 5%, so that the tolerance does not cancel a short period


def in_group(scene: Scene, spent: Sequence[Attempt]) -> list[Attempt]:
    """Return the earlier faults in ``spent`` that count against the target's group.

    For a target without a group, return the faults on the target itself, on the monkey's other ungrouped targets
    (``scene.peers``), and on any other ungrouped target in the same scope (such as a namespace).
    """
    target = scene.fault.target
    if _has_group(target):
        return [attempt for attempt in spent if attempt.group == target.group]
    members = {peer.id for peer in scene.peers} | {target.id}
    return [attempt for attempt in spent if attempt.target in members or _is_similar(target, attempt)]


def _is_similar(target: Target, attempt: Attempt) -> bool:
    """Return whether an earlier fault counts toward the per-group limits for ``target``.

    ``target`` must be a node or an ungrouped target. All nodes count as one group, even if they have different owners.
    Ungrouped targets count as one group per scope, such as a namespace.
    """
    # Only nodes have an empty scope, so comparing scopes is enough to recognize an earlier fault on a node.
    return attempt.scope == target.scope and (target.kind == "node" or not attempt.group)


class Place(Value):
    """A phrase that says where a limit applies, such as ``in namespace shop``, for use in messages.

    ``is_named`` is true if the phrase contains the name of a group or namespace.
    """

    text: str
    is_named: bool = True

    def __str__(self) -> str:
        return self.text


def in_place(target: Target) -> Place:
    """Return the phrase that refers to the target's group in messages, such as ``in shop/Deployment/web``.

    A target without a group gets a generic phrase, such as ``among the nodes here``.
    """
    if _has_group(target):
        return Place(f"in {target.group}")
    return Place(f"among the {plural(target.kind)} here", is_named=False)


def _state(faults: Sequence[Attempt]) -> str:
    """Return the word for open faults. A failed eviction is over, although its workload has not recovered."""
    states = set[str]()
    for attempt in faults:
        if attempt.is_unrecovered:
            states.add("awaiting recovery")
        else:
            states.add("active" if attempt.open else "awaiting a verdict")
    return " or ".join(sorted(states)) or "active"


def _to_repair() -> Fix:
    return Fix("other", f"repair the failing workloads, which `{simian('status')}` lists")


def _others(count: int) -> str:
    return "1 other fault is" if count == 1 else f"{count} other faults are"


def _why_no_share_on_aws(scene: Scene, percent: int) -> str:
    """Return the reason why an AWS fault is exempt from the ``max_percent`` limit on its target's group.

    For example, a database failover affects only the primary. Return an empty string if the fault is not exempt.
    """
    target = scene.fault.target
    if target.platform != "aws":
        return ""
    if target.kind in FAIL_OVER and percent:  # any limit above 0% allows one member to be stopped
        return f"a {target.kind} failover affects only the primary"

    # The scene has health data only for groups in which the fault stops something: ``health`` for the target's own
    # group, and ``group_health`` for the groups that it affects indirectly.
    target_is_a_group = target.kind != "instance" and target.group.endswith(f"/{target.name}")
    stops_only_other_groups = scene.group_health is not None and not _stops_own_members(scene)
    stops_nothing = target_is_a_group and scene.health is None and scene.group_health is None
    if stops_only_other_groups or stops_nothing:
        return f"the fault does not stop any resources {in_place(target)}"
    return ""


def _has_group(target: Target) -> bool:
    return bool(target.group) and target.kind != "node"


def _stopped_groups(scene: Scene) -> Mapping[str, Mapping[str, Target]]:
    """Return the targets that the fault stops indirectly, such as the pods on a node, as ``{group: {ID: target}}``.

    If the fault targets a whole workload, that workload's own pods are left out.
    """
    groups: dict[str, dict[str, Target]] = {}
    if scene.group_health is not None:  # None means that the fault stops only its target
        for other in filter(goes, scene.blast_radius or ()):
            groups.setdefault(other.group, {})[other.id] = other
    if is_whole_group(scene.fault.target):
        groups.pop(scene.fault.target.group, None)
    return groups


def _stops_own_members(scene: Scene) -> bool:
    group = scene.fault.target.group
    return scene.group_health is not None and any(other.group == group for other in scene.blast_radius or ())


def _has_namespace(target: Target) -> bool:
    return target.platform == "kubernetes" and bool(target.scope)
