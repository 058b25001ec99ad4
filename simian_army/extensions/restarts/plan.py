"""Decide which of a latency fault's callers may be restarted, without changing anything."""

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import timedelta

from simian_army.core.model.callers import Caller
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.proxy_faults import RESTART_FAULT, RESTART_USE
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.text import counted, join_first, span
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import Guards, ask_guards, denials
from simian_army.engine.model import NAMED, CheckedFault, Neighbours
from simian_army.extensions.restarts.measurable import baseline_denial, no_callers_denial, opt_in_denial, route_denials

BASE_LIMIT = timedelta(minutes=3)
"""The time allowed for starting the proxy pods, for the Service's change to spread, and for the baseline."""

LIMIT_PER_POD = timedelta(minutes=2)
"""The time allowed for each pod: the default grace period of 30 s, and a slow start."""

LONGEST_LIMIT = timedelta(minutes=30)
"""The most time allowed for one round of restarts, so that the Service is never redirected for hours."""

PLANNED = "planned"
"""Stands for the run's ID while restarts are only being planned."""

SELECT_GUARD = "select"
MIN_AGE_GUARD = "min-age"


class RestartPlan(Value):
    """The callers that a latency fault restarts, because its monkey has ``restart_callers: true``.

    - ``monkey``: the latency fault's monkey.
    - ``pod_counts``: the number of pods of each caller to restart.
    - ``left_alone``: why each of the other callers must not be restarted.
    - ``limit``: the time allowed for the restarts before the delay, and again for those after it.
    - ``measured``: the callers that get test requests, or whose own callers do.
    - ``denials``: why the fault must not start, if it can neither restart nor measure anything.
    """

    monkey: ConfiguredMonkey
    pod_counts: Mapping[str, int]
    left_alone: Mapping[str, str]
    limit: timedelta
    measured: frozenset[str] = frozenset()
    denials: Sequence[Decision] = ()

    @property
    def warnings(self) -> tuple[str, ...]:
        """The plan, as it is shown before the injection, in a dry run and by `simian why`."""
        if self.denials:
            return ()
        callers = [f"{group} ({counted(count, 'pod')})" for group, count in self.pod_counts.items()]
        restarted = "no caller can be restarted, so connection pools will not be delayed"
        if callers:
            when = f"before and after the delay, within {span(self.limit)} each time"
            restarted = f"these callers are restarted {when}: {join_first(callers, NAMED)}"
        left_alone = [f"the caller {group} is not restarted: {why}" for group, why in self.left_alone.items()]
        warnings = [restarted, *left_alone[:NAMED]]
        if unmeasured := [group for group in self.pod_counts if group not in self.measured]:
            warnings.append(f"only the http probes watch these unmeasured callers: {join_first(unmeasured, NAMED)}")
        return tuple(warnings)


def plan_restarts(
    context: CheckContext, monkey: ConfiguredMonkey, scene: Scene, responding: Collection[str] | None = None
) -> RestartPlan | None:
    """Decide about each of a fault's callers. Return None if the fault restarts no callers.

    ``responding`` names the callers that a route with a healthy baseline measures. It is None until the baseline.
    """
    fault = scene.fault
    if not (monkey.measures.restart_callers and context.kinds.options[fault.kind].uses_proxy_pods):
        return None
    callers = running_callers(scene)
    groups = [caller.group for caller in callers]
    denials_by_caller = route_denials(context, monkey, fault, scene.callers.paths)
    unmeasured = {group: denials_by_caller[group] for group in groups if group in denials_by_caller}
    if responding is not None:
        unmeasured = {group: unmeasured.get(group) or baseline_denial() for group in groups if group not in responding}

    pod_counts: dict[str, int] = {}
    left_alone: dict[str, str] = {}
    for caller, pods in callers.items():
        group = caller.group
        if not_opted_in := opt_in_denial(context, monkey, fault, pods):
            unmeasured[group] = not_opted_in
            left_alone[group] = _with_remedy(not_opted_in)
        elif group in unmeasured and not monkey.measures.has_http_probe:
            left_alone[group] = _with_remedy(unmeasured[group])
        elif objection := _objection(context, monkey, caller, pods):
            left_alone[group] = objection
        else:
            pod_counts[group] = len(pods)

    measured = frozenset(groups).difference(unmeasured)
    # Every restarted caller is measured or watched by a probe, so a run that measures nothing also restarts nothing.
    indirect = {group: each for group, each in denials_by_caller.items() if group not in scene.callers.paths.direct}
    is_watched = measured or monkey.measures.has_http_probe
    denied = () if is_watched else _nothing_to_measure(fault.target, unmeasured | indirect)
    limit = min(BASE_LIMIT + LIMIT_PER_POD * sum(pod_counts.values()), LONGEST_LIMIT)
    return RestartPlan(monkey, pod_counts, left_alone, limit, measured, denied)


def with_restarts(
    context: CheckContext, monkey: ConfiguredMonkey, checked: CheckedFault, responding: Collection[str] | None = None
) -> CheckedFault:
    """Add the plan to an allowed fault and extend its deadline, or deny it if it would test nothing."""
    plan = plan_restarts(context, monkey, checked.scene, responding) if checked.taken and checked.scene else None
    if plan is None:
        return checked
    if plan.denials:
        return replace(checked, decisions=[*checked.decisions, *plan.denials], taken=False)
    fault = replace(checked.fault, restart_limit=plan.limit)
    warnings = (*checked.warnings, *plan.warnings)
    return replace(checked, fault=fault, plan=plan, also_disrupts=tuple(plan.pod_counts), warnings=warnings)


def check_eviction(
    context: CheckContext, monkey: ConfiguredMonkey, eviction: Fault, peers: Sequence[Target]
) -> CheckedFault:
    """Run the guards on one eviction. ``peers`` are the running pods in the namespace."""
    pod = eviction.target
    members = [peer for peer in peers if peer.group == pod.group]
    neighbours = Neighbours({pod.group: members}, {(pod.kind, pod.scope): len(peers)})
    return check_fault(context, replace(monkey, use=RESTART_USE, announced=None), eviction, neighbours)


def guards_for_restarts(context: CheckContext, *, are_replacements: bool = False) -> CheckContext:
    """Return the context without the guards that do not apply to a restart.

    The monkey's ``select`` describes Services, not their callers. Pods that the run itself caused to start
    (``are_replacements``) are never too young.
    """
    skipped = {SELECT_GUARD, MIN_AGE_GUARD} if are_replacements else {SELECT_GUARD}
    return dataclasses.replace(context, guards=Guards([guard for guard in context.guards if guard.name not in skipped]))


def describe_denials(monkey: ConfiguredMonkey, denied: Iterable[Decision]) -> str:
    """Explain why a caller is not restarted."""
    if monkey.only_in:  # tenants can read a GameDay object's result, and a reason can name other tenants' faults
        return f"denied by {', '.join(decision.guard for decision in denied)}"
    return "; ".join(f"{decision.guard}: {explain(decision)}" for decision in denied)


def describe_error(monkey: ConfiguredMonkey, error: Exception) -> str:
    """Explain an error during a restart. Its text can name other namespaces, so tenants do not get it."""
    return "an error occurred; see the agent's log" if monkey.only_in else str(error)


def running_callers(scene: Scene) -> dict[Caller, list[Target]]:
    """Return the pods of each caller that has any, except for callers outside a GameDay object's namespace."""
    callers = dict[Caller, list[Target]]()
    for caller, members in scene.callers.members.items():
        pods = [member for member in members if member.kind == "pod"]
        if pods and not caller.is_hidden:
            callers[caller] = pods
    return callers


def _objection(context: CheckContext, monkey: ConfiguredMonkey, caller: Caller, pods: Sequence[Target]) -> str:
    """Return why a caller must not be restarted although the run can watch it, or an empty string."""
    if objection := caller.evidence.restart_objection:
        return objection
    if denied := eviction_denials(context, monkey, pods):
        return describe_denials(monkey, denied)
    if monkey.approved_restarts is not None and caller.group not in monkey.approved_restarts:
        return f"approval: namespace {caller.workload.namespace} has not approved a request that names this caller"
    return ""


def _with_remedy(denied: Decision) -> str:
    remedy = (denied.fix.value or denied.fix.text) if denied.fix else ""
    return f"{denied.reason} (to fix: {remedy})" if remedy else denied.reason


def _nothing_to_measure(service: Target, unmeasured: Mapping[str, Decision]) -> Sequence[Decision]:
    denied = [replace(decision, reason=f"{group}: {decision.reason}") for group, decision in unmeasured.items()]
    first, *others = denied[:NAMED] or [no_callers_denial(service)]
    return [replace(first, reason=f"the run could neither restart nor measure a caller; {first.reason}"), *others]


def eviction_denials(context: CheckContext, monkey: ConfiguredMonkey, pods: Sequence[Target]) -> Collection[Decision]:
    """Return the denials for the first of a workload's pods that must not be evicted."""
    context = guards_for_restarts(context)
    first, *others = pods
    checked = check_eviction(context, monkey, Fault(RESTART_FAULT, first, restart_for=PLANNED), pods)
    if checked.scene is None:
        return denials(checked.decisions)

    # The other pods share the first one's scene, so that a large workload takes no more requests than a small one.
    local_guards = [*context.guards.early, *context.guards.when_recorded]
    for pod in others:
        scene = replace(checked.scene, fault=replace(checked.fault, target=pod))
        if denied := denials(ask_guards(local_guards, scene)):
            return denied
    return ()
