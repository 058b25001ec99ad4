"""Decide whether a selected fault is safe to inject. This is step 4 of a monkey's run (see ``engine.py``).

This step reads the target's current state, collects the data that the guards need in a ``Scene``, and calls every
guard.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial

from simian_army.core.events.origin import cluster_of, seen_from
from simian_army.core.fault_options import BLAST_RADIUS, TARGET
from simian_army.core.model.callers import KnownCallers
from simian_army.core.model.entities import Decision, Fault, Fix, Floor, Health, Selector, Target
from simian_army.core.model.owner_retests import RETEST, AwaitedFix
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.optional_methods import ReadsForCheck
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Scene
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import plural
from simian_army.core.util.values import replace
from simian_army.engine.callers import read_callers
from simian_army.engine.capacity import with_capacity
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.model import CheckedFault, Neighbours, denial, permission_fix
from simian_army.engine.partial_drains import EvictionsGuard, choose_evictions, suggest_partial
from simian_army.engine.screen import always_denied, combined_denial, early_guards, inapplicable

LOOK_BACK = timedelta(days=8)
"""Guards receive at least this much fault history, which covers a whole week in any time zone.

A guard can define ``looks_back_to`` to request more.
"""

NAMESPACE = "namespace"
"""The name of the check that keeps a GameDay's faults in its namespace, as shown in guard decisions."""

RETEST_WAIT = "retest-wait"
"""The name of the check that spares a workload until the fix that its owner wants retested has rolled out."""


def check_fault(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, neighbours: Neighbours | None = None
) -> CheckedFault:
    """Run every guard to decide whether this fault may be injected. Nothing is changed.

    If the monkey proposed several faults for the target, the first applicable one is checked. ``neighbours`` indexes
    all the targets that the monkey found, so that guards can see the rest of the target's group.
    """
    if isinstance(monkey.platform, ReadsForCheck):
        monkey = replace(monkey, platform=monkey.platform.for_check(fault.target))
    try:
        target = monkey.platform.read(fault.target)
        if target is None:
            return CheckedFault(fault, [denial("present", "the target was deleted after it was listed")], taken=False)
        fault, inapplicable_because = _first_applicable(context, monkey, fault, target)
        if inapplicable_because:
            return CheckedFault(fault, inapplicable_because, taken=False)
        hold = monkey.hold if context.kinds[fault.kind].reversible else timedelta(0)
        fault = context.kinds.classify(replace(fault, hold=hold))
        scene = scene_of(context, monkey, fault, neighbours)
    except Refused as refusal:
        return CheckedFault(fault, [denial(fault.kind, str(refusal))], taken=False)
    except PlatformError as error:
        return CheckedFault(fault, [denial("platform", str(error), fix=permission_fix(error, fault))], taken=False)
    decisions = (*check_scene(context, guards_for(context, scene), scene), *check_namespace(monkey, scene))
    decisions += check_awaited_fixes(monkey.awaited_fixes, scene)
    if monkey.announced:
        decisions = (*decisions, *ask_guards([monkey.announced], scene))
    if denials(decisions):
        staying = scene.partial.staying if scene.partial else ()  # coverage shows the denial for their workloads too
        fault = replace(fault, others=(*(scene.blast_radius or ()), *staying))
        return CheckedFault(fault, decisions, taken=False, identity=scene.identity)
    return CheckedFault(fault, decisions, taken=True, scene=scene, identity=scene.identity)


def guards_for(context: CheckContext, scene: Scene) -> Sequence[Guard]:
    """Return the guards that must allow this fault."""
    return (*context.guards, EvictionsGuard()) if scene.partial else context.guards


def check_scene(context: CheckContext, guards: Sequence[Guard], scene: Scene) -> tuple[Decision, ...]:
    """Return each guard's decision. The denial of a full drain mentions it if a partial one would be allowed."""
    decisions = ask_guards(guards, scene)
    fault = replace(scene.fault, others=scene.blast_radius or ())
    if denials(decisions) and (always := always_denied(context.kinds.options[fault.kind], fault)):
        return tuple(decision if decision.allowed or decision.final else always for decision in decisions)
    could_be_partial = scene.partial is None and context.kinds.options[scene.fault.kind].is_partial is not None
    return suggest_partial(guards, scene, decisions) if could_be_partial else decisions


def check_namespace(monkey: ConfiguredMonkey, scene: Scene) -> Sequence[Decision]:
    """If the monkey is restricted to one namespace, check that the fault affects nothing outside it.

    Objects in other namespaces are off limits even if they have opted in. The denial message does not name them,
    because that would leak their names to users of the monkey's namespace.
    """
    namespace = monkey.only_in
    target = scene.fault.target
    if not namespace:
        return ()
    if (target.platform, target.scope) != ("kubernetes", namespace):
        return (denial(NAMESPACE, f"the target {target.kind} is not in namespace {namespace}"),)
    kinds_outside = sorted({plural(other.kind) for other in scene.blast_radius or () if other.scope != namespace})
    if kinds_outside:
        reason = (
            f"the fault also affects {' and '.join(kinds_outside)} outside namespace {namespace}, but a GameDay is "
            "restricted to its own namespace"
        )
        return (denial(NAMESPACE, reason),)
    return (Decision(NAMESPACE, allowed=True, reason=f"all affected targets are in namespace {namespace}"),)


def allows_fault(context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, other: Target) -> bool:
    """Return True if the ``opt-in`` guard would let this monkey inject the fault into ``other``."""
    guards = [guard for guard in context.guards if guard.name == "opt-in"]
    if not guards:
        return False
    fault = replace(fault, target=other)
    scene = Scene(context.clock.now(), context.fleet, monkey.use, monkey.name, fault, by_hand=monkey.by_hand)
    return not denials(ask_guards(guards, scene))


def check_awaited_fixes(awaited_fixes: Sequence[AwaitedFix], scene: Scene) -> tuple[Decision, ...]:
    """Deny a fault that could repeat a failure whose fix is not running."""
    fault = scene.fault
    if not awaited_fixes or fault.is_test:
        return ()
    harmed = {target.group or str(target) for target in (fault.target, *filter(is_harmed, scene.blast_radius or ()))}
    reached = harmed | {caller.group for caller in scene.callers.members}
    for awaited in awaited_fixes:
        is_repeat = awaited.fault == fault.kind and not harmed.isdisjoint(awaited.dependencies)
        if not (is_repeat or awaited.workload in reached):
            continue
        if awaited.is_withdrawn:
            reason = f"{awaited.workload} is spared, because its request for a retest was removed before it was used"
            advice = f"wait until its owner sets {RETEST} again"
        else:
            reason = f"{awaited.workload} awaits a retest, and is spared until it has rolled out and all pods are ready"
            advice = "wait until the rollout is complete"
        return (denial(RETEST_WAIT, reason, fix=Fix("wait", advice)),)
    return ()


def _first_applicable(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, target: Target
) -> tuple[Fault, Sequence[Decision]]:
    """Try ``fault`` and then its fallbacks (``fault.instead``), and pick the first that applies to the target.

    Return ``(chosen_fault, ())`` or, if none applies, ``(first_fault, [denial])``. A fault without fallbacks is
    returned unchecked.
    """
    proposed = [replace(proposal, target=target, slot=fault.slot, instead=()) for proposal in (fault, *fault.instead)]
    if len(proposed) == 1:
        return proposed[0], ()  # the guards and `prepare` check it anyway
    first_denial = early_guards(context, monkey)
    denied: list[tuple[str, Decision]] = []
    for candidate in proposed:
        decision = inapplicable(context.kinds.options[candidate.kind], candidate) or first_denial(candidate)
        if decision is None:
            return candidate, ()
        denied.append((candidate.kind, decision))
    return proposed[0], [combined_denial(denied)]


# --- the scene: what the guards see


def scene_of(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, neighbours: Neighbours | None = None
) -> Scene:
    """Build the ``Scene``, which holds the data that the guards need to check this fault.

    Raises:
        PlatformError: the platform could not be read.
        LedgerError: the ledger could not be read.
    """
    options = context.kinds.options[fault.kind]
    now = context.clock.now()
    reach = find_reach(context, monkey, fault)
    stopped = options.stopped_by(fault)
    reach_health = _reach_health(monkey, reach) if stopped == BLAST_RADIUS else None
    callers = read_callers(context, monkey, fault, reach)
    # Read health before the ledger, so that a member that goes down in between is counted in at least one of them.
    needs_health = stopped == TARGET or fault.target.kind == "instance"  # the budget needs the instances' weights
    group_health = _group_health(monkey, fault.target) if needs_health else None
    halts = context.halts.read_now(monkey.platform.name, scopes_of(fault, reach, callers))
    recent = context.ledger.attempts(history_start(context, now), with_tests=options.is_test)
    identity = monkey.platform.identity(fault.target)
    active = {attempt.kind: context.kinds.options.get(attempt.kind) for attempt in recent if attempt.open}
    scene = Scene(
        now=now,
        fleet=context.fleet,
        use=monkey.use,
        entry=monkey.name,
        fault=context.kinds.classify(fault),
        peers=neighbours.peers(fault.target) if neighbours else (),
        recent=seen_from(cluster_of(identity), [*recent, *context.assumed_faults]),
        blast_radius=reach,
        identity=identity,
        halt=halts.halt,
        dry_run=context.is_dry_run(monkey),
        scope_halts=halts.scope_halts,
        health=group_health,
        scope_size=neighbours.scope_size(fault.target) if neighbours else None,
        group_health=reach_health,
        most_unavailable=options.most_stopped(replace(fault, others=reach)),
        callers=callers,
        waived=monkey.waiver.what if monkey.waiver else (),
        by_hand=monkey.by_hand,
        measures=monkey.measures,
        journeys=context.find_journeys(),
        is_outage=options.needs_journey,
        zone_shifts=[kind for kind, declared in active.items() if declared and declared.shifts_zone],
        is_retest=monkey.retest is not None,
        is_own_retest=monkey.retest is not None and monkey.retest.is_own and not fault.restart_for,
    )
    scene = with_capacity(monkey, scene, options, partial(allows_fault, context, monkey, scene.fault))
    if options.leaves_pods(fault) and options.drained_area:
        guards = (*context.guards, monkey.announced) if monkey.announced else context.guards
        return choose_evictions(guards, scene, options.drained_area(fault).zones)
    return scene


def history_start(context: CheckContext, now: datetime) -> datetime:
    """Return the start of the lookback window in which the guards search for past faults."""
    starts = [now - LOOK_BACK]
    starts += [options.looks_back_to(now) for options in context.guards.options if options.looks_back_to]
    return min(starts)


def find_reach(context: CheckContext, monkey: ConfiguredMonkey, fault: Fault) -> Sequence[Target]:
    """Return everything that the fault affects besides its target.

    Raises:
        PlatformError: the platform could not be read.
    """
    reach = context.kinds[fault.kind].blast_radius(fault)
    selectors = (reach,) if isinstance(reach, Selector) else reach

    affected: dict[str, Target] = {}  # by ID, because several selectors may match the same object
    for selector in selectors or ():
        affected |= {other.id: other for other in monkey.platform.find(selector)}

    others = [other for other in affected.values() if other.id != fault.target.id]
    return context.kinds.options[fault.kind].mark_swept(fault, others)  # flags the DaemonSet pods that it harms


def scopes_of(fault: Fault, reach: Sequence[Target], callers: KnownCallers) -> frozenset[str]:
    """Return the scopes, such as namespaces, of the fault's target, its blast radius (``reach``) and its callers.

    A halt can be limited to any one of these scopes.
    """
    calling = (caller.workload.namespace for caller in callers.members)
    return frozenset({fault.target.scope, *(other.scope for other in reach), *calling}) - {""}


def health_of_groups(monkey: ConfiguredMonkey, members: Mapping[str, Target], *, floors: bool) -> Mapping[str, Health]:
    """Return the health of each group. If the read fails, every group's health is reported as unknown.

    ``members`` maps each group's name to any one of its pods or instances. If ``floors`` is True, the result includes
    each group's minimum size requirements, such as those set by PodDisruptionBudgets.
    """
    try:
        return monkey.survey(list(members.values()), floors=floors)
    except PlatformError as error:
        return dict.fromkeys(members, Health(None, 0, 0, f"the health of the affected groups is unknown: {error}"))


def _reach_health(monkey: ConfiguredMonkey, reach: Sequence[Target]) -> Mapping[str, Health]:
    return health_of_groups(monkey, {other.group: other for other in reach if other.group}, floors=True)


def _group_health(monkey: ConfiguredMonkey, target: Target) -> Health | None:
    """Return the health of the target's group, or None if the target has no group.

    If the read fails, the health is reported as unknown, so the guards deny any disruption.
    """
    if not target.group:
        return None
    try:
        return monkey.platform.health(target, floors=True)
    except PlatformError as error:
        detail = f"the health of {target.group} is unknown: {error}"
        return Health(None, 0, 0, detail, floors=(Floor(monkey.platform.name, None, detail),))
