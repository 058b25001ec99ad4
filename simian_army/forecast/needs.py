"""List everything that a denied fault lacks, so that a person can fix it all before the second attempt.

A guard's denial hides what comes after it, so this module checks the fault as if its labels were already set.
"""

import dataclasses
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Json, Target
from simian_army.core.model.params import declared_params, show
from simian_army.core.model.proxy_faults import RESTART_FAULT, RESTART_USE
from simian_army.core.model.reasons import Reason
from simian_army.core.model.unmet_needs import ORDER, Need, NeedKind
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Scene
from simian_army.core.util.errors import Forbidden, Lacking, NotYet, PlatformError, Refused, Throttled
from simian_army.core.util.printed_commands import how_to_grant
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value, replace
from simian_army.engine.callers import read_members
from simian_army.engine.check import allows_fault, check_scene, guards_for, scene_of
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.engine.decisions.guards import Guards, ask_guards, denials
from simian_army.engine.model import CheckedFault, Neighbours
from simian_army.engine.prepare import with_reach
from simian_army.engine.screen import OPT_IN
from simian_army.engine.witnesses import check_witnesses
from simian_army.extensions.restarts.measurable import no_callers_denial, route_denials
from simian_army.extensions.restarts.plan import eviction_denials, running_callers
from simian_army.platforms.kubernetes.api.settings import SANDBOX
from simian_army.safety.blast_radius import BlastRadiusGuard, harmed_targets
from simian_army.safety.probes.nearest_routes import find_nearest_routes

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

MOST_LABELS = 10
"""The most label commands to list. A fault that needs more is better aimed at another target."""

EXCLUSIONS = frozenset({OPT_IN, BlastRadiusGuard.name, "protected", "myself", "outage"})
"""The guards that rule out a target on purpose, unless they only lack a label."""


class _Attempt(Value):
    """One way to inject a fault: with these ``labels`` and extra ``params``, only ``denied`` would remain."""

    scene: Scene
    params: Json
    labels: Sequence[Need]
    denied: Sequence[Decision]

    @property
    def effort(self) -> tuple[int, int]:
        """Sorts the easiest attempt first."""
        return sum(not decision.lifted_by for decision in self.denied), len(self.labels)


def with_needs(
    context: CheckContext, monkey: ConfiguredMonkey, neighbours: Neighbours, checked: CheckedFault
) -> CheckedFault:
    """Return a denied fault with its needs. It gets none if they would not explain the denial."""
    needs = find_needs(context, monkey, neighbours, checked.fault)
    return replace(checked, needs=needs) if any(need.kind != "note" for need in needs) else checked


def find_needs(context: CheckContext, monkey: ConfiguredMonkey, neighbours: Neighbours, fault: Fault) -> list[Need]:
    """Return all that a fault lacks, in the order to fix it. If nothing could help, return only the reasons why."""
    needs = [*find_platform_needs(context, monkey, fault.kind, fault.target.scope)]
    required = _required_params(context, fault)
    needs += required
    labelled = as_if_labelled(context)
    try:
        attempt = _easiest_attempt(context, labelled, monkey, neighbours, fault)
    except (Refused, PlatformError) as error:  # the blast radius is unknown, so no guard can be asked about it
        needs += _error_needs(error, fault, needs)
        return _in_order([*needs, *_label_needs(context, monkey, fault, [fault.target])])

    scene = attempt.scene
    for name, value in attempt.params.items():
        needs.append(_parameter(name, show(value), "the guards would deny the fault with its default"))
    needs += attempt.labels
    needs += _guard_needs(scene.fault.target, attempt.denied)
    if not required:
        try:
            context.kinds[fault.kind].prepare(with_reach(scene))  # it changes nothing
        except (Refused, PlatformError) as error:
            needs += _error_needs(error, fault, needs)
    with suppress(PlatformError):
        needs += _witness_needs(context, labelled, monkey, scene)
    return _in_order(needs)


def find_platform_needs(context: CheckContext, monkey: ConfiguredMonkey, kind: str, scope: str) -> Iterator[Need]:
    """Yield the settings and permissions that a fault lacks in a namespace. Only Kubernetes can be queried for them."""
    if monkey.platform.name == "kubernetes":
        cluster = cast("Kubernetes", monkey.platform)
        settings = list(cluster.missing_settings(context.kinds[kind]))
        if settings and cluster.settings.context == SANDBOX:  # all of them are for running programs in pods
            yield Need("impossible", "this fault needs a real cluster, because the sandbox's pods run no containers")
        yield from (Need("setting", text) for text in settings)
        if text := cluster.describe_missing_permissions(context.kinds[kind], scope):
            yield Need("permission", text)


def _in_order(needs: Sequence[Need]) -> list[Need]:
    if impossible := [need for need in needs if need.kind == "impossible"]:
        return impossible
    distinct = dict[str, Need]()
    for need in needs:
        distinct.setdefault(need.command or need.option or need.text, need)
    return sorted(distinct.values(), key=lambda need: ORDER.index(need.kind))


def _error_needs(error: Refused | PlatformError, fault: Fault, known: Sequence[Need]) -> list[Need]:
    """Return the needs behind a fault kind's refusal or a failed request, unless the ``known`` ones explain it."""
    if isinstance(error, Lacking):
        settings = [Need("setting", text) for text in error.settings]
        return [*settings, *(_parameter(name, "VALUE", why) for name, why in error.params.items())]
    if not isinstance(error, Forbidden):
        is_lasting = isinstance(error, Refused) and not isinstance(error, NotYet | Throttled)
        return [Need("impossible" if is_lasting else "problem", str(error))]
    if any(need.kind == "permission" for need in known):
        return []
    return [Need("permission", f"{error}; {how_to_grant(fault.kind, fault.target.platform)}")]


def _required_params(context: CheckContext, fault: Fault) -> list[Need]:
    params = declared_params(context.kinds.options[fault.kind].params)
    missing = [name for name, param in params.items() if param.required and name not in fault.params]
    return [_parameter(name, "VALUE", str(params[name])) for name in missing]


def _parameter(name: str, value: str, why: str) -> Need:
    return Need("parameter", why, option=f"--set {name}={value}")


# --- guards


class _AsIfLabelled(Value):
    """Wraps the ``opt-in`` or ``blast-radius`` guard, and hides the targets that only lack a label from it."""

    guard: Guard

    @property
    def name(self) -> str:
        return self.guard.name

    def __call__(self, scene: Scene) -> Decision:
        if self.name == OPT_IN:
            decision = self.guard(scene)
            return replace(decision, allowed=True) if _lacks_label(decision) else decision
        consent = cast("BlastRadiusGuard", self.guard).consent
        others = [other for other in scene.blast_radius or () if not _lacks_label(consent(scene, other))]
        return self.guard(replace(scene, blast_radius=others))


def _lacks_label(decision: Decision) -> bool:
    return not decision.allowed and decision.fix is not None and decision.fix.change == "label"


def as_if_labelled(context: CheckContext) -> CheckContext:
    """Return a context whose guards allow a fault on the targets that only lack an opt-in label."""
    wrapped = (OPT_IN, BlastRadiusGuard.name)
    guards = [_AsIfLabelled(guard) if guard.name in wrapped else guard for guard in context.guards]
    return dataclasses.replace(context, guards=Guards(guards))


def _easiest_attempt(
    context: CheckContext, labelled: CheckContext, monkey: ConfiguredMonkey, neighbours: Neighbours, fault: Fault
) -> _Attempt:
    """Check the fault as requested, and with milder parameters. A partial drain may need no further label."""

    def attempt(assumed: CheckContext, params: Json) -> _Attempt:
        changed = replace(fault, params={**fault.params, **params})
        scene = scene_of(assumed, monkey, changed, neighbours)
        denied = denials(check_scene(assumed, guards_for(assumed, scene), scene))
        return _Attempt(scene, params, _label_needs(context, monkey, changed, harmed_targets(scene)), denied)

    attempts = [attempt(labelled, {})]
    options = context.kinds.options[fault.kind]
    milder = options.milder_params(fault) if options.milder_params else {}
    if milder and milder.keys().isdisjoint(fault.params):  # never override what the person has chosen
        attempts += [attempt(labelled, milder), attempt(context, milder)]
    return min(attempts, key=lambda each: each.effort)


def _label_needs(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, targets: Sequence[Target]
) -> list[Need]:
    """Return the commands that opt these targets in, one for each object to label."""
    guards = [guard for guard in context.guards if guard.name == OPT_IN]
    needs = dict[str, Need]()
    for target in targets:
        aimed = replace(fault, target=target)
        scene = Scene(context.clock.now(), context.fleet, monkey.use, monkey.name, aimed, by_hand=monkey.by_hand)
        for decision in filter(_lacks_label, ask_guards(guards, scene)):
            why = f"{decision.guard}: {decision.reason}"
            if target.group and target.group != fault.target.group:
                why = f"the fault also affects {target.group}, so its owner must agree"
            need = _with_change("label", why, target, decision)
            needs.setdefault(need.command, need)
    listed = list(needs.values())[:MOST_LABELS]
    if unlisted := len(needs) - len(listed):
        listed.append(Need("label", f"{counted(unlisted, 'more workload')} must opt in too, or choose another target"))
    return listed


def _guard_needs(target: Target, denied: Sequence[Decision]) -> Iterator[Need]:
    for decision in denied:
        why = f"{decision.guard}: {explain(decision)}"
        change = decision.fix.change if decision.fix else ""
        if decision.lifted_by:
            yield Need("waiver", why, option=f"--waive {decision.lifted_by}")
        elif change == "wait":
            yield Need("wait", why)
        elif change == "setting":
            yield _with_change("setting", why, target, decision)
        else:
            yield _with_change("impossible" if decision.guard in EXCLUSIONS else "problem", why, target, decision)


def _with_change(kind: NeedKind, why: str, target: Target, decision: Decision) -> Need:
    """Return a need with the fix that a denial suggests."""
    (change,) = changes(target, [decision], CommandBuilder())
    if decision.fix is None:
        return Need(kind, why)
    if decision.fix.change not in ("label", "command"):
        return Need(kind, f"{why}; {change.change}")
    text = decision.fix.text
    return Need(kind, f"{why}; {text}" if text else why, command=change.change.removeprefix(f"{text}: "))


# --- callers that must be measured


def _witness_needs(context: CheckContext, labelled: CheckContext, monkey: ConfiguredMonkey, scene: Scene) -> list[Need]:
    """Return what it takes to see a fault's harm. If labels and annotations are not enough, add the denial."""
    unseen = check_witnesses(context, monkey, with_reach(scene))
    is_measured_delay = context.kinds.options[scene.fault.kind].is_latency and monkey.measures.callers
    needs = list[Need]()
    if is_measured_delay or (unseen and scene.callers.members):
        needs += _measuring_needs(context, labelled, monkey, scene)
    kinds = {need.kind for need in needs}
    if unseen and ("note" in kinds or kinds.isdisjoint(("label", "annotation"))):
        needs += _guard_needs(scene.fault.target, [unseen])
    return needs


def _measuring_needs(
    context: CheckContext, labelled: CheckContext, monkey: ConfiguredMonkey, scene: Scene
) -> list[Need]:
    """Return what it takes to measure one caller: the one that lacks the least."""
    fault = scene.fault
    callers = running_callers(scene)
    if not callers:
        denial = no_callers_denial(fault.target)
        kind: NeedKind = "annotation" if monkey.measures.restart_callers else "note"  # restarts need a caller
        return [_with_change(kind, f"to measure a caller: {denial.reason}", fault.target, denial)]

    gaps = route_denials(labelled, monkey, fault, scene.callers.paths)
    choices = list[list[Need]]()
    for caller, pods in list(callers.items())[:MOST_LABELS]:
        purpose = f"to measure the caller {caller.group}"
        labels = _label_needs(context, monkey, fault, pods)
        needs = [replace(need, text=f"{purpose}, its owner must opt in") for need in labels]
        if gap := gaps.get(caller.group):
            text = f"{purpose}, name an HTTP route that leads through it to {fault.target}"
            needs.append(_with_change("annotation", text, pods[0], gap) if gap.fix else Need("note", gap.reason))
        else:
            needs += _indirect_needs(context, labelled, monkey, scene, caller.group)
        if context.kinds.options[fault.kind].uses_proxy_pods and not caller.evidence.restart_objection:
            needs += _restart_needs(context, labelled, monkey, pods)
        choices.append(needs)
    return min(choices, key=lambda needs: (any(need.kind == "note" for need in needs), len(needs)))


def _indirect_needs(
    context: CheckContext, labelled: CheckContext, monkey: ConfiguredMonkey, scene: Scene, caller: str
) -> list[Need]:
    """Return the labels that it takes to measure a caller without a route through one of its own callers."""
    has_opted_in = partial(allows_fault, labelled, monkey, scene.fault)

    def find_gap(group: str) -> Reason | None:
        return labelled.find_unmeasured(CallPaths(frozenset({group})), has_opted_in).get(group)

    paths = replace(scene.callers.paths, direct=frozenset({caller}))
    indirect = find_nearest_routes(paths, find_gap).routes.keys() - {caller}
    choices = list[list[Need]]()
    for group, pods in sorted(read_members(monkey.platform, indirect).items()):
        text = f"to measure {caller} through its caller {group}, that one's owner must opt in"
        choices.append([replace(need, text=text) for need in _label_needs(context, monkey, scene.fault, pods)])
    return min(choices, key=len, default=[])


def _restart_needs(
    context: CheckContext, labelled: CheckContext, monkey: ConfiguredMonkey, pods: Sequence[Target]
) -> list[Need]:
    """Return what it takes to restart a caller, whose open connections would otherwise bypass the delay."""
    caller = pods[0].group
    denied = eviction_denials(labelled, monkey, pods)
    if lasting := [decision for decision in denied if not decision.lifted_by]:
        why = f"{lasting[0].guard}: {explain(lasting[0])}"
        return [Need("note", f"only new connections of {caller} are delayed, because it cannot be restarted: {why}")]

    labels = _label_needs(context, replace(monkey, use=RESTART_USE), Fault(RESTART_FAULT, pods[0]), pods)
    needs = [replace(need, text=f"to restart {caller}, its owner must allow evictions") for need in labels]
    permissions = find_platform_needs(context, monkey, RESTART_FAULT, pods[0].scope)
    needs += [replace(need, text=f"to restart {caller}: {need.text}") for need in permissions]
    if not monkey.measures.restart_callers:
        why = f"open connections bypass the delay, so evict the pods of {caller} before and after it"
        needs.append(Need("parameter", why, option="--restart-callers"))
    return [*needs, *_guard_needs(pods[0], list(denied))]
