"""Warn if a monkey can never have a target, or if a per-fault label turns off one of its faults.

Each warning is ``(configuration key, problem, suggestion)``.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.targets import group_label
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guards import ask_guard
from simian_army.engine.screen import OPT_IN, affects
from simian_army.safety.myself import MyselfGuard

if TYPE_CHECKING:
    from simian_army.engine.context import CheckContext

NAMED = 3


def never_eligible(
    key: str, monkey: ConfiguredMonkey, found: Sequence[Target], context: CheckContext
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning if every target would be denied at any time, even after it had opted in."""
    denials: dict[str, tuple[Target, Decision]] = {}  # one example for each guard
    for scene in _scenes(monkey, found, context):
        denial = _lasting_denial(scene, context)
        if denial is None:
            return
        denials.setdefault(denial.guard, (scene.fault.target, denial))
    if denials:
        examples = "; ".join(f"{target}: {explain(denial)}" for target, denial in denials.values())
        fixes = (_suggestion(denial) for _, denial in denials.values())
        problem = f"monkey {monkey.name} can never inject a fault, because all its targets are denied ({examples})"
        yield key, problem, ", or ".join(dict.fromkeys(fixes))


def turned_off_by_labels(
    key: str, monkey: ConfiguredMonkey, found: Sequence[Target], context: CheckContext
) -> Iterator[tuple[str, str, str]]:
    """Yield a warning for each fault that a target's opt-in would allow, were it not for another fault's label."""
    guard = next(guard for guard in context.guards.early if guard.name == OPT_IN)
    prefix = f"simian-army/{monkey.use}."
    reasons: dict[str, dict[str, str]] = {}  # by fault and workload
    for scene in _scenes(monkey, found, context):
        fault = scene.fault
        decision = ask_guard(guard, scene)
        if decision.allowed:
            continue
        unlabelled = _without_other_faults(fault.target, prefix, fault.kind)
        if ask_guard(guard, replace(scene, fault=replace(fault, target=unlabelled))).allowed:
            reasons.setdefault(fault.kind, {})[group_label(fault.target)] = decision.reason
    for kind, by_workload in reasons.items():
        workloads = sorted(by_workload)
        problem = (
            f"a per-fault label turns off {kind} on {join_first(workloads, NAMED)} for monkey {monkey.name}: "
            f"{by_workload[workloads[0]]}"
        )
        yield key, problem, f"add {prefix}{kind}=enabled to the same object, or set it to disabled if this is intended"


def _scenes(monkey: ConfiguredMonkey, targets: Sequence[Target], context: CheckContext) -> Iterator[Scene]:
    """Yield the early guards' input for each of the monkey's faults on each target."""
    now = context.clock.now()
    for target in targets:
        for kind in monkey.plugin.needs.faults:
            if affects(context.kinds.options[kind], target):
                fault = context.kinds.classify(Fault(kind, target))
                yield Scene(now, context.fleet, monkey.use, monkey.name, fault, dry_run=context.dry_run)


def _lasting_denial(scene: Scene, context: CheckContext) -> Decision | None:
    """Return an early guard's denial that neither time nor an opt-in will lift, if there is one."""
    for guard, options in zip(context.guards, context.guards.options, strict=True):
        if not options.early or options.temporary or guard.name == OPT_IN:
            continue
        decision = ask_guard(guard, scene)
        if decision.allowed:
            continue
        if options.same_later or options.changes(scene.fault.target, scene.now) is None:
            return decision
    return None


def _suggestion(denial: Decision) -> str:
    if denial.guard == MyselfGuard.name:
        return "select other targets, or run Simian Army in a separate namespace"
    return denial.fix.text if denial.fix else "select other targets"


def _without_other_faults(target: Target, prefix: str, kind: str) -> Target:
    """Return the target as it would be if neither it nor its levels had a per-fault label for another fault."""

    def kept(labels: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in labels.items() if key == prefix + kind or not key.startswith(prefix)}

    levels = tuple(replace(level, labels=level.labels and kept(level.labels)) for level in target.levels)
    return replace(target, labels=kept(target.labels), levels=levels)
