"""Warn if the fault budget or a minimum size prevents a monkey from covering all of its workloads."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from math import ceil
from typing import TYPE_CHECKING

from simian_army.core.fault_options import NOBODY
from simian_army.core.model.denial_keys import key_of
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.fixes import AT_LEAST_ONE, KEEP_MIN_REPLICAS, KEEP_MIN_SIZE
from simian_army.core.util.text import counted, decimal_text, join_first
from simian_army.engine.check import health_of_groups
from simian_army.engine.conformity.pod_monkeys import denial_by_size
from simian_army.safety.budget import REPLICA_KINDS

if TYPE_CHECKING:
    from simian_army.config.monkey_section import MonkeySection
    from simian_army.config.schema import Settings
    from simian_army.core.plugins.protocols import ConfiguredMonkey
    from simian_army.engine.context import EngineContext

NAMED = 3
MINIMUMS = {KEEP_MIN_SIZE: "MinSize", KEEP_MIN_REPLICAS: "the autoscaler's minReplicas"}
"""The minimum size that each setting enforces."""
MEMBER_KINDS = REPLICA_KINDS | {"node", "proxy"}
"""The kinds for which ``max_percent`` is a share of the targets that a monkey selects in one group."""


def limits_on_reach(
    settings: Settings, number: int, configured: ConfiguredMonkey, eligible: Sequence[Target], context: EngineContext
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning for each budget limit that prevents a monkey from covering all of its workloads.

    Each warning is ``(configuration key, problem, suggestion)``. ``number`` is the monkey's index in the configuration.
    Only monkeys with ``each_group`` or ``mode: one-per-group`` are checked, since the others are not meant to cover
    every workload.
    """
    monkey = settings.monkeys[number]
    grouped = [target for target in eligible if target.group]
    if not grouped or not (monkey.each_group or monkey.with_.get("mode") == "one-per-group"):
        return
    sizes = _sizes_when_healthy(configured, grouped)
    per_run, per_day = _demand(monkey, len(sizes), context)
    needs = (
        f"to cover {counted(len(sizes), 'eligible workload')}, {monkey.name} would need to inject {{}}, but the limit "
        f"is {{}}"
    )
    spread = (
        "run the monkey more often" if monkey.each_group else "use `each_group` to spread the faults over more runs"
    )
    for key, budget in (("safety.budget", settings.safety.budget), (f"monkeys[{number}].budget", monkey.budget)):
        for name, limit in (("concurrent", budget.concurrent), ("per_hour", budget.per_hour)):
            if limit is not None and limit < per_run:
                problem = needs.format(f"{counted(per_run, 'fault')} per run", limit)
                yield f"{key}.{name}", problem, f"raise the limit to {per_run}, or {spread}"
        if budget.per_day and (limit_per_day := budget.per_day.limit / budget.per_day.period.days) < per_day:
            problem = needs.format(f"{decimal_text(per_day, 3)} faults per day", decimal_text(limit_per_day, 3))
            yield f"{key}.per_day", problem, f"raise the limit to {ceil(per_day)}"
        percent = budget.max_percent
        small = sorted(group for group, size in sizes.items() if percent and size * percent < 100)
        if percent and small and eligible[0].kind == "pod" and not settings.safety.budget.at_least_one:
            problem = (
                f"{monkey.name} can never target {join_first(small, NAMED)}: "
                f"the limit of {percent}% per workload rounds down to 0 pods"
            )
            advice = f"set {AT_LEAST_ONE}: true, or run {ceil(100 / percent)} or more pods per workload"
            yield f"{key}.max_percent", problem, advice


def selection_too_small(
    settings: Settings, number: int, monkey: ConfiguredMonkey, found: Sequence[Target]
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning if ``max_percent`` rounds down to 0 in every group of the targets that a monkey has ``found``.

    Each warning is ``(configuration key, problem, suggestion)``.
    """
    kind = found[0].kind
    can_round_up = kind in REPLICA_KINDS
    if kind not in MEMBER_KINDS or (can_round_up and settings.safety.budget.at_least_one):
        return
    if kind == "instance" and _has_weights(monkey, found):  # a light instance may fit, however few there are
        return
    groups = _sizes_when_healthy(monkey, found)
    size = max(groups.values())
    budgets = {"safety.budget": settings.safety.budget, f"monkeys[{number}].budget": settings.monkeys[number].budget}
    for key, budget in budgets.items():
        percent = budget.max_percent
        if not percent or size * percent >= 100:
            continue
        selected = f"{counted(size, kind)} per group" if any(groups) else counted(size, kind)
        problem = f"{monkey.name} selects at most {selected}, and {percent}% of that rounds down to 0"
        needed = ceil(100 / percent)
        other_way = (
            f"set {AT_LEAST_ONE}: true" if can_round_up and size > 1 else f"raise the limit to {ceil(100 / size)}"
        )
        yield f"{key}.max_percent", problem, f"let the monkey select {needed} or more, or {other_way}"


def groups_at_minimum(
    monkey: ConfiguredMonkey, eligible: Sequence[Target], context: EngineContext
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning if healthy groups run at their minimum size, so that the quorum guard denies every fault.

    Each warning is ``(configuration key, problem, suggestion)``.
    """
    options = [context.kinds.options.get(fault) for fault in monkey.plugin.needs.faults]
    stops_members = any(fault and fault.unavailable != NOBODY for fault in options)
    members = {target.group: target for target in eligible if target.group}
    if not stops_members or not members:
        return

    healths = health_of_groups(monkey, members, floors=True)
    yield from _too_small(monkey, members, healths, context)
    blocked: defaultdict[str, list[str]] = defaultdict(list)
    for group, health in sorted(healths.items()):
        for floor in health.floors:
            if health.whole and floor.fix and floor.fix.key in MINIMUMS:
                blocked[floor.fix.key].append(group)
    for key, groups in blocked.items():
        problem = f"{monkey.name} is denied on every group that runs at {MINIMUMS[key]}: {join_first(groups, NAMED)}"
        yield key, problem, "run these groups above their minimum, or set this to false to let faults go below it"


def _sizes_when_healthy(monkey: ConfiguredMonkey, targets: Sequence[Target]) -> Mapping[str, int]:
    """Count the targets in each group, including its missing replicas, which need a repair and not another limit."""
    sizes = Counter(target.group for target in targets)
    members = {target.group: target for target in targets if target.group and target.kind in REPLICA_KINDS}
    healths = health_of_groups(monkey, members, floors=False) if members else {}
    for group, health in healths.items():
        if sizes[group] < health.wanted:
            missing = max(health.wanted - health.ready, 0)
            sizes[group] = min(sizes[group] + missing, health.wanted)
    return sizes


def _has_weights(monkey: ConfiguredMonkey, instances: Sequence[Target]) -> bool:
    members = {instance.group: instance for instance in instances if instance.group}
    return any(health.weights for health in health_of_groups(monkey, members, floors=False).values())


def _too_small(
    monkey: ConfiguredMonkey, members: Mapping[str, Target], healths: Mapping[str, Health], context: EngineContext
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning if no group has enough replicas to lose one. ``members`` has one target from each group."""
    denial = None
    for group, health in healths.items():
        for kind in monkey.plugin.needs.faults:
            denial = denial_by_size(context, Fault(kind, members[group]), health.wanted)
            if denial is None:
                return
    if denial and denial.fix:
        problem = f"monkey {monkey.name} can never inject a fault, because no eligible workload may lose a replica"
        yield key_of(denial), problem, denial.fix.text


def _demand(monkey: MonkeySection, groups: int, context: EngineContext) -> tuple[int, float]:
    """Return how many faults the monkey must inject to test all of its workloads, as ``(per run, per day)``.

    ``groups`` is the number of workloads.
    """
    if monkey.each_group is None:
        return groups, groups
    per_day = groups / monkey.each_group.mean.count
    week = (context.clock.now().date() + timedelta(days=days) for days in range(7))
    runs_per_day = max(sum(1 for _ in context.pacing.fires(monkey.name, day)) for day in week)
    return ceil(per_day / max(runs_per_day, 1)), per_day
