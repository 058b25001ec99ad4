"""Filter out the targets that are not eligible for a fault, for example because they have not opted in.

This is step 2 of a monkey's run (see ``engine.py``). It uses only the guards that can decide from the target alone.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from functools import lru_cache

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.text import plural
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import ask_guard
from simian_army.engine.model import Candidates

OPT_IN = "opt-in"
"""The name of the guard that checks whether a target's owner has opted in."""

SELECT = "select"
"""The name of the guard that applies the parts of a monkey's ``select`` that a platform cannot filter on."""

GUARD = "applies"
"""The value of ``Decision.guard`` for denials that do not come from any single guard.

It is used when a fault does not apply to a target, and when denials from different guards are merged into one.
"""


def screen_targets(context: CheckContext, monkey: ConfiguredMonkey, targets: Sequence[Target]) -> Candidates:
    """Split ``targets`` into those that are eligible for a fault, and a count of the rest by guard and reason.

    The result also names the ``unwilling`` groups, in which no target has opted in.
    """
    denials: list[Decision] = []
    eligible: list[Target] = []
    consenting = set[str]()
    refusing = set[str]()
    screen = target_screener(context, monkey, targets)
    for target in targets:
        denial = screen(target)
        if denial and _is_refused_by_owner(denial, target):
            refusing.add(target.group)
        else:
            consenting.add(target.group)
        if denial is None:
            eligible.append(target)
        else:
            denials.append(denial)

    unwilling = refusing - consenting - {""}  # "" is the group of the targets that have none
    return Candidates(targets, eligible, _count_reasons(denials), unwilling=frozenset(unwilling))


def target_screener(
    context: CheckContext, monkey: ConfiguredMonkey, targets: Sequence[Target]
) -> Callable[[Target], Decision | None]:
    """Return a function that screens any one of ``targets``. It returns the denial, or None for an eligible target."""
    return _cached_by_group(context, targets, _screener(context, monkey))


def early_guards(context: CheckContext, monkey: ConfiguredMonkey) -> Callable[[Fault], Decision | None]:
    """Return a function that pre-screens a fault, using only the guards that need no data beyond the target.

    The function returns the first denial, or None if all of these guards allow the fault.
    """
    guards = context.guards.early
    now = context.clock.now()

    def first_denial(fault: Fault) -> Decision | None:
        fault = context.kinds.classify(fault)
        scene = Scene(
            now, context.fleet, monkey.use, monkey.name, fault, dry_run=context.dry_run, by_hand=monkey.by_hand
        )
        for guard in guards:
            decision = ask_guard(guard, scene)
            if decision.allowed:
                continue
            if decision.guard == OPT_IN:  # this denies most targets, so a further read would be too expensive
                return decision
            return always_denied(context.kinds.options[fault.kind], fault) or decision
        return None

    return first_denial


def always_denied(options: FaultOptions, fault: Fault) -> Decision | None:
    """Return a denial if no label or setting could allow the fault on its target."""
    reason = options.always_denied_because(fault) if options.always_denied_because else ""
    return Decision(fault.kind, allowed=False, reason=reason) if reason else None


def _screener(context: CheckContext, monkey: ConfiguredMonkey) -> Callable[[Target], Decision | None]:
    """Return a function that screens one target.

    The function returns a denial, or None if at least one of the monkey's faults is allowed on the target.
    """
    if not (kinds := monkey.plugin.needs.faults):
        return _read_only_screener(context, monkey)
    first_denial = early_guards(context, monkey)
    if len(kinds) == 1:
        return lambda target: first_denial(Fault(kinds[0], target))

    def screen(target: Target) -> Decision | None:
        denials: list[tuple[str, Decision]] = []
        for kind in kinds:
            if not affects(context.kinds.options[kind], target):
                continue
            denial = first_denial(Fault(kind, target))
            if denial is None:
                return None
            denials.append((kind, denial))
        return combined_denial(denials)

    return screen


def _read_only_screener(context: CheckContext, monkey: ConfiguredMonkey) -> Callable[[Target], Decision | None]:
    """Return a function that applies only the monkey's ``select``, because reading a target needs no opt-in."""
    select_guard = next((guard for guard in context.guards.early if guard.name == SELECT), None)
    now = context.clock.now()

    def screen(target: Target) -> Decision | None:
        if select_guard is None:
            return None
        decision = ask_guard(select_guard, Scene(now, context.fleet, monkey.use, monkey.name, Fault("", target)))
        return None if decision.allowed else decision

    return screen


def _cached_by_group(
    context: CheckContext, targets: Sequence[Target], screen: Callable[[Target], Decision | None]
) -> Callable[[Target], Decision | None]:
    """Wrap ``screen`` in a cache, so that it runs only once for pods or instances with the same group and labels.

    A target bypasses the cache if a guard reports that it might get a different decision from the rest of its group.
    """
    now = context.clock.now()
    exceptions = set[str]()  # the IDs of the targets that bypass the cache
    for options in context.guards.options:
        if options.early and (differs := options.differs):
            exceptions |= {target.id for target in targets if differs(target, now)}
    decisions: dict[tuple[object, ...], Decision | None] = {}

    def screen_group(target: Target) -> Decision | None:
        if not target.group or target.id in exceptions:
            return screen(target)
        # The platform shares one object among members with equal labels, so comparing by identity works and is faster.
        key = (target.group, target.kind, target.replaced, id(target.labels), id(target.levels))
        if key not in decisions:
            decisions[key] = screen(target)
        return decisions[key]

    return screen_group


def _count_reasons(denials: Sequence[Decision]) -> Counter[tuple[str, str]]:
    """Count denials by guard and reason. A group's members share one decision, which is explained only once."""
    distinct = {id(denial): denial for denial in denials}
    reasons = {key: (denial.guard, explain(denial)) for key, denial in distinct.items()}
    return Counter(reasons[id(denial)] for denial in denials)


def _is_refused_by_owner(denial: Decision, target: Target) -> bool:
    """Return True if the target was denied because its owner has not opted in.

    The ``opt-in`` guard also denies a target if labels could not be read. That case returns False.
    """
    return denial.guard == OPT_IN and all(level.labels is not None for level in target.levels)


def affects(options: FaultOptions, target: Target) -> bool:
    """Return whether a fault with these ``options`` supports this type of target, such as a Kubernetes pod."""
    return options.platform == target.platform and target.kind in options.target_kinds


def inapplicable(options: FaultOptions, fault: Fault) -> Decision | None:
    """Return a denial if the fault cannot be used on its target, or None if it can.

    For example, ``node-cordon`` cannot be used on a pod, or on a node that is already cordoned.
    """
    if not affects(options, fault.target):
        return _denial(f"the fault does not apply to {plural(fault.target.kind)}")
    reason = options.unsuitable_because(fault) if options.unsuitable_because else ""
    return _denial(reason) if reason else None


def combined_denial(denials: Sequence[tuple[str, Decision]]) -> Decision:
    """Merge the denials for several fault kinds into a single decision.

    ``denials`` is a list of ``(fault kind, denial)`` pairs.
    """
    if not denials:
        return _denial("none of this monkey's faults can be injected into this kind of target")
    if len({(denial.guard, denial.reason) for _, denial in denials}) == 1:
        return denials[0][1]
    return _joined(tuple((kind, denial.guard, denial.reason) for kind, denial in denials), denials[0][1].setting)


# Cached because a cluster has thousands of targets that are denied for the same reason.
@lru_cache(maxsize=4096)
def _denial(reason: str) -> Decision:
    return Decision(GUARD, allowed=False, reason=reason)


@lru_cache(maxsize=4096)
def _joined(denials: tuple[tuple[str, str, str], ...], first_setting: str) -> Decision:
    _, first_guard, _ = denials[0]
    if all(guard == first_guard for _, guard, _ in denials):
        reason = "; ".join(f"{kind}: {reason}" for kind, _, reason in denials)
        return Decision(first_guard, allowed=False, reason=reason, setting=first_setting)
    return _denial("; ".join(f"{kind}: {guard}: {reason}" for kind, guard, reason in denials))
