"""Screen the workloads that a monkey finds, to learn which of them it may reach, and with which faults.

This repeats the first two steps of a run. A run cannot supply the decisions: it may be days away or limited to one
target, and recording a decision for every workload would slow down its selection.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from random import Random

from simian_army.app.guard_tables import GUARD_TEXTS
from simian_army.app.queries.lasting_guards import LastingGuards
from simian_army.app.queries.node_reach import find_reached_pods
from simian_army.core.fault_options import TARGET
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.proxy_faults import RESTART_FAULT, RESTART_USE
from simian_army.core.model.targets import OPT_OUT, group_label
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.engine.callers import read_callers
from simian_army.engine.check import allows_fault, find_reach, health_of_groups
from simian_army.engine.conformity.pod_monkeys import QUORUM, ReplicaBudget
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.advice import CommandBuilder, changes, has_opted_out
from simian_army.engine.decisions.guards import ask_guard
from simian_army.engine.screen import OPT_IN, affects, early_guards, target_screener
from simian_army.engine.select import pace_of
from simian_army.forecast.labelled_faults import labelled_faults
from simian_army.results.fleet import summary_codes as codes
from simian_army.results.fleet.workload_view import MonkeyPlan, ScreenedWorkload, WorkloadConsent
from simian_army.safety.blast_radius import BlastRadiusGuard
from simian_army.scheduler.pacing import GUARD as PACE

_UNKNOWN_AGE = datetime.min.replace(tzinfo=UTC)

_IF_PARTLY_SELECTED = {codes.TOO_FEW_REPLICAS: codes.TOO_FEW_SELECTED, QUORUM: codes.ELIGIBLE}
"""The budget counts only the pods that a monkey selects, whereas the quorum counts all of a workload's pods."""


class MonkeyScreening(Value):
    """One monkey's plans, and a member and the consent of each workload that it found. ``gaps`` could not be read."""

    plans: Mapping[str, Sequence[MonkeyPlan]] = {}
    members: Mapping[str, Target] = {}
    consents: Mapping[str, WorkloadConsent] = {}
    gaps: Sequence[str] = ()


def screen_workloads(context: CheckContext, monkey: ConfiguredMonkey, only: str = "") -> MonkeyScreening:
    """Return the monkey's plans for all workloads, or at least for ``only``. One eligible pod makes a workload so.

    Raises:
        PlatformError: no namespace could be read.
    """
    kinds = monkey.plugin.needs.faults
    if not kinds:  # only its rules need the facts, which take many requests
        monkey = replace(monkey, selectors=tuple(replace(selector, facts=()) for selector in monkey.selectors))
    targets, gaps = monkey.search()
    members = group_by(targets, group_label)
    screen = target_screener(context, monkey, targets)
    deciding = {workload: _deciding_member(screen, pods) for workload, pods in members.items()}
    budget = ReplicaBudget(context)
    own = {name: _plan(budget, monkey, screen(deciding[name]), deciding[name], pods) for name, pods in members.items()}

    too_few = {name: members[name] for name, plan in own.items() if plan.code in _IF_PARTLY_SELECTED}
    for workload in _partly_selected(monkey, too_few):
        own[workload] = _with_code(own[workload], _IF_PARTLY_SELECTED[own[workload].code])

    eligible = [name for name, plan in own.items() if plan.code == codes.ELIGIBLE and only in ("", name)]
    for workload, denial in _held_by_budgets(context, monkey, {name: deciding[name] for name in eligible}):
        own[workload] = _denied(own[workload], deciding[workload], denial)
    guards = LastingGuards(context, monkey)
    own |= {name: _without_denied_faults(guards, own[name], deciding[name], deciding[name]) for name in eligible}

    plans = defaultdict[str, list[MonkeyPlan]](list, {workload: [plan] for workload, plan in own.items()})
    for subject, search in _indirect_searches(guards, own, deciding, only):
        try:
            for pod, indirect in search:
                plans[pod.group].append(indirect)
                deciding.setdefault(pod.group, pod)
        except (PlatformError, Refused) as error:
            gaps.append(f"{subject}: {error}")
    faults = [(monkey.use, kind) for kind in kinds]
    consents = {name: find_consent(context, member, faults) for name, member in deciding.items() if kinds}
    return MonkeyScreening(dict(plans), deciding, consents, gaps)


def combine(workload: str, screenings: Sequence[MonkeyScreening], unread: Sequence[str]) -> ScreenedWorkload:
    """Return what all monkeys decided about a workload. It has opted in if it has done so to any fault."""
    consents = [each.consents[workload] for each in screenings if workload in each.consents]
    consent = min(consents, key=lambda each: each.code != codes.OPTED_IN, default=None)
    return ScreenedWorkload(consent, [plan for each in screenings for plan in each.plans.get(workload, ())], unread)


def find_consent(context: CheckContext, member: Target, faults: Sequence[tuple[str, str]]) -> WorkloadConsent:
    """Return a workload's consent to one of these ``(use, kind)``, or to a fault that one of its labels names."""
    guard = next(guard for guard in context.guards if guard.name == OPT_IN)
    decisions = []
    for use, kind in (*faults, *labelled_faults(member)):
        if kind in context.kinds:
            fault = context.kinds.classify(Fault(kind, member))
            decisions.append(ask_guard(guard, Scene(context.clock.now(), context.fleet, use, "", fault)))
    decision = min(decisions, key=lambda each: not each.allowed)
    if decision.allowed:
        return WorkloadConsent(codes.OPTED_IN, decision.label, decision.reason)
    denied = _denied(MonkeyPlan("", ""), member, decision)
    label = OPT_OUT if denied.code == codes.OPTED_OUT else denied.label or decision.label
    return WorkloadConsent(denied.code, label, denied.reason, denied.remedy)


def _deciding_member(screen: Callable[[Target], Decision | None], members: Sequence[Target]) -> Target:
    """Return an eligible member, or else the newest, which has the current template's labels."""
    # The name breaks ties, so that the decision is stable.
    newest = max(members, key=lambda member: (member.created or _UNKNOWN_AGE, member.name))
    return next((member for member in (newest, *members) if screen(member) is None), newest)


def _plan(
    budget: ReplicaBudget, monkey: ConfiguredMonkey, denial: Decision | None, member: Target, members: Sequence[Target]
) -> MonkeyPlan:
    context = budget.context
    kinds = tuple(kind for kind in monkey.plugin.needs.faults if affects(context.kinds.options[kind], member))
    plan = MonkeyPlan(monkey.name, codes.ELIGIBLE, dry_run=context.is_dry_run(monkey), faults=kinds)
    first_denial = early_guards(context, monkey)
    if denial:  # the merged denial of several faults has no fix
        return _denied(plan, member, (first_denial(Fault(kinds[0], member)) if kinds else None) or denial)
    if not kinds:
        return _with_code(plan, codes.READ_ONLY)
    if isinstance(pace_of(monkey, members), str):
        return _with_code(plan, PACE)
    faults = tuple(kind for kind in kinds if first_denial(Fault(kind, member)) is None)
    plan = replace(plan, faults=faults, needs_approval=monkey.approval is not None)
    return _with_code(plan, _code_for_size(budget, monkey, members))


def _without_denied_faults(guards: LastingGuards, plan: MonkeyPlan, target: Target, member: Target) -> MonkeyPlan:
    """Remove the faults on ``target`` that are denied because of ``member``. If none is left, deny the plan."""
    if plan.code != codes.ELIGIBLE:
        return plan
    denials = {kind: guards.find_denial(Fault(kind, target), member) for kind in plan.faults}
    allowed = tuple(kind for kind, denial in denials.items() if denial is None)
    denial = next(filter(None, denials.values()), None)
    return _denied(plan, member, denial) if denial and not allowed else replace(plan, faults=allowed)


def _indirect_searches(
    guards: LastingGuards, own: Mapping[str, MonkeyPlan], targets: Mapping[str, Target], only: str
) -> Iterator[tuple[str, Iterator[tuple[Target, MonkeyPlan]]]]:
    """Yield each search for the workloads that are reached through another target, with what the search reads."""
    for name, plan in own.items():
        yield f"the callers of {targets[name]}", _plans_through(guards, targets[name], plan, only)
    yield "the pods on its nodes", _plans_through_nodes(guards, own, targets, only)


def _plans_through(
    guards: LastingGuards, target: Target, plan: MonkeyPlan, only: str
) -> Iterator[tuple[Target, MonkeyPlan]]:
    """Yield a pod and a plan for each workload that serves or calls the target, if its fault acts on traffic."""
    context = guards.context
    monkey = guards.monkey
    kinds = [kind for kind in plan.faults if context.kinds.options[kind].affects_callers]
    if plan.code != codes.ELIGIBLE or not kinds:
        return
    is_nearby = not only or only.startswith(f"{target.scope}/")
    if not is_nearby and only not in context.find_callers([target]).groups:
        return

    proposals = monkey.plugin.propose([target], Random(0))  # noqa: S311 - not used for security
    proposed = (each for each in proposals if isinstance(each, Fault) and each.kind in kinds)
    fault = next(proposed, Fault(kinds[0], target))
    reach = find_reach(context, monkey, fault)
    callers = read_callers(context, monkey, fault, reach).members
    plan = replace(plan, faults=tuple(kinds), target=str(target))
    first_denial = early_guards(context, monkey)
    for pod in {pod.group: pod for pod in reach if pod.group not in ("", target.group)}.values():
        served = replace(plan, role="affected")
        denial = None if allows_fault(context, monkey, fault, pod) else first_denial(replace(fault, target=pod))
        yield pod, _denied(served, pod, denial) if denial else _without_denied_faults(guards, served, target, pod)

    may_restart = monkey.measures.restart_callers and context.kinds.options[fault.kind].uses_proxy_pods
    evicting = replace(monkey, use=RESTART_USE)
    for caller, (pod, *_) in callers.items():
        if has_opted_out(pod):  # that denies the fault
            continue
        is_restarted = may_restart and not caller.evidence.restart_objection
        has_agreed = allows_fault(context, monkey, fault, pod) and allows_fault(
            context, evicting, Fault(RESTART_FAULT, pod), pod
        )
        yield pod, replace(plan, role="caller", restarts=is_restarted and has_agreed)


def _plans_through_nodes(
    guards: LastingGuards, own: Mapping[str, MonkeyPlan], targets: Mapping[str, Target], only: str
) -> Iterator[tuple[Target, MonkeyPlan]]:
    """Yield a pod and a plan for each workload that has opted in, and runs on an eligible node or in its zone."""
    nodes = [name for name, plan in own.items() if plan.code == codes.ELIGIBLE and targets[name].kind == "node"]
    faults = [Fault(kind, targets[name]) for name in nodes for kind in own[name].faults]
    for pod, node, kinds, is_shielded in find_reached_pods(guards.context, guards.monkey, faults, only):
        plan = replace(own[group_label(node)], faults=kinds, role="affected", target=str(node))
        plan = _without_denied_faults(guards, plan, node, pod)
        if is_shielded and plan.code == codes.ELIGIBLE:
            plan = _with_code(plan, BlastRadiusGuard.name)
        yield pod, plan


def _with_code(plan: MonkeyPlan, code: str) -> MonkeyPlan:
    return replace(plan, code=code, reason=codes.CODE_TEXTS.get(code) or GUARD_TEXTS[code])


def _code_for_size(budget: ReplicaBudget, monkey: ConfiguredMonkey, members: Sequence[Target]) -> str:
    """Return a denial's code if the workload is too small for all of the monkey's faults, and otherwise ELIGIBLE."""
    if any(member.kind != "pod" for member in members):
        return codes.ELIGIBLE
    context = budget.context
    pod = replace(members[0], facts={**members[0].facts, "replicas": len(members)})
    code = codes.TOO_FEW_REPLICAS
    for kind in monkey.plugin.needs.faults:
        fault = Fault(kind, pod, is_test=context.kinds.is_test(kind))
        denial = budget.denial(Scene(context.clock.now(), context.fleet, monkey.use, monkey.name, fault))
        if denial and denial.guard == QUORUM and pod.group:
            code = QUORUM
        elif denial is None or not denial.key.endswith(".max_percent"):
            return codes.ELIGIBLE
    return code


def _held_by_budgets(
    context: CheckContext, monkey: ConfiguredMonkey, members: Mapping[str, Target]
) -> Iterator[tuple[str, Decision]]:
    """Yield a denial for each workload whose PodDisruptionBudget allows no eviction until someone changes it."""
    pods = {workload: pod for workload, pod in members.items() if pod.kind == "pod" and pod.group}
    if not pods or any(context.kinds.options[kind].unavailable != TARGET for kind in monkey.plugin.needs.faults):
        return
    for workload, health in health_of_groups(monkey, pods, floors=True).items():
        for floor in health.floors:
            if floor.room == 0 and floor.fix and floor.fix.change == "command":
                yield workload, Decision(QUORUM, allowed=False, reason=floor.detail, fix=floor.fix)


def _partly_selected(monkey: ConfiguredMonkey, members: Mapping[str, Sequence[Target]]) -> Iterator[str]:
    """Yield the workloads that have more replicas than the monkey selects, so that adding replicas may not help."""
    if not members or not any(selector.labels or selector.names or selector.placement for selector in monkey.selectors):
        return
    healths = health_of_groups(monkey, {pods[0].group: pods[0] for pods in members.values()}, floors=False)
    for workload, pods in members.items():
        health = healths.get(pods[0].group)
        if health and len(pods) < (health.wanted or health.pod_count):
            yield workload


def _denied(plan: MonkeyPlan, target: Target, denial: Decision) -> MonkeyPlan:
    (change,) = changes(target, [denial], CommandBuilder())
    plan = replace(plan, reason=change.reason, remedy=change.change if denial.fix else "")
    if denial.guard != OPT_IN:
        return replace(plan, code=denial.guard if denial.guard in GUARD_TEXTS else codes.OTHER_GUARD)
    if has_opted_out(target):
        return replace(plan, code=codes.OPTED_OUT)
    if any(level.labels is None for level in target.levels):
        return replace(plan, code=codes.LABELS_UNREADABLE)
    label = _opt_in_label(target, denial)
    return replace(plan, code=codes.NOT_OPTED_IN if label else OPT_IN, label=label)


def _opt_in_label(target: Target, denial: Decision) -> str:
    """Return the label that would opt in if it were set on the workload, or an empty string if there is none."""
    fix = denial.fix
    if fix is None or fix.change != "label":
        return ""
    deciding_kind, _ = fix.place
    is_overridden_by_pods = target.kind == "pod" and bool(target.group) and deciding_kind in ("pod", "ReplicaSet")
    return "" if is_overridden_by_pods else fix.key
