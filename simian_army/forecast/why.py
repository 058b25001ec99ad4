"""Explain why each monkey can or cannot inject a fault into a target, both now and in upcoming runs."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from datetime import datetime
from itertools import islice
from random import Random
from typing import NamedTuple

from simian_army.core.events.origin import cluster_of, seen_from
from simian_army.core.model.callers import with_callers
from simian_army.core.model.entities import Decision, Fault, Finding, Selector, Target
from simian_army.core.model.owner_retests import AwaitedFix
from simian_army.core.model.targets import NamedScope, find_by_name, group_label, is_called, is_whole_group, resolve
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Platform, Scene
from simian_army.core.util.errors import PlatformError, Refused, UsageError
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_awaited_fixes, check_scene, guards_for, history_start, scene_of
from simian_army.engine.confinement import likely_namespace
from simian_army.engine.conformity.findings import KUBERNETES
from simian_army.engine.conformity.history import add_history
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.advice import Change, CommandBuilder, changes, with_schedule_fix
from simian_army.engine.decisions.guards import Guards, ask_guard, denials
from simian_army.engine.find import begin_search, find_and_warn
from simian_army.engine.model import DRY_RUN, Candidates, Neighbours, denial
from simian_army.engine.partial_drains import choose_evictions
from simian_army.engine.prepare import scene_warnings
from simian_army.engine.screen import affects, screen_targets
from simian_army.engine.select import new_run
from simian_army.engine.witnesses import check_witnesses
from simian_army.extensions.restarts.plan import plan_restarts
from simian_army.forecast.ledger import WHOLE, SimulatedFault, SimulatedLedger
from simian_army.forecast.selection_checks import DryRunCheck, WithdrawnRequestCheck, mode_checks, pace_checks
from simian_army.forecast.simulation import FireList, HeldTargetGuard, Simulation
from simian_army.scheduler.monkeys import Monkeys

IDENTITY = "identity"
"""The name of the ``identity`` guard, which is the only guard that can decide differently in a dry run."""

FIRES = 3
"""The number of upcoming runs that `simian why` reports for each monkey."""

GROUPS = 10
"""The maximum number of groups that `simian why` reports in detail for a namespace."""

MEMBERS = 5
"""The maximum number of a group's members to check. An operator usually protects only one, such as the primary."""

SIMULATED_RUNS = 200
"""The maximum number of runs to simulate when looking for other monkeys' faults. Each may take several API requests."""

WORKLOAD_KINDS = frozenset({"pod", "deployment", "statefulset", "daemonset", "rollout"})
"""The kinds of target that a name refers to first, if a Service or another object has the same name."""


class LaterAnswer(Value):
    """A prediction of whether the guards will allow a fault in a future run. ``at`` is the time of that run.

    - ``changed``: the predicted decisions that differ from the current ones.
    - ``denied``: the predicted decisions that deny the fault, whether or not they have changed.
    """

    at: datetime
    allowed: bool
    changed: Sequence[Decision]
    denied: Sequence[Decision]


class MonkeyAnswer(Value):
    """The result of checking whether one monkey could inject a fault into one target.

    - ``entry``: the monkey's name. ``use``: its type. ``fault``: the fault kind.
    - ``target``: None if the monkey's selectors do not match the target.
    - ``findings``: the findings of a read-only monkey, which has no fault and no decisions.
    - ``later``: the predicted results for the monkey's next runs, if nothing changes in the meantime.
    - ``approval``: True if the monkey's faults need approval.
    - ``warnings``: the fault kind's warnings about injecting this fault.
    """

    entry: str
    use: str
    fault: str
    target: Target | None
    decisions: Sequence[Decision]
    selectors: Sequence[Selector]
    findings: Sequence[Finding] = ()
    later: Sequence[LaterAnswer] = ()
    approval: bool = False
    warnings: Sequence[str] = ()

    @property
    def allowed(self) -> bool:
        """True if the target could receive a fault now."""
        return self.target is not None and bool(self.fault) and all(decision.allowed for decision in self.decisions)


class PlaceAnswer(Value):
    """The result of checking whether one monkey could inject faults into the targets in a namespace.

    - ``found``, ``groups``: how many targets and groups the monkey found in the namespace.
    - ``spared``: counts of the ineligible targets, keyed by ``(guard name, reason)``.
    - ``answers``: the detailed results for the first few groups.
    """

    entry: str
    found: int
    groups: int
    spared: Counter[tuple[str, str]]
    answers: Sequence[MonkeyAnswer]
    selectors: Sequence[Selector]


class UpcomingFires(Value):
    """The monkeys' schedules. ``upcoming(name, start)`` yields a monkey's run times after ``start``.

    ``after_rollouts`` names the monkeys that are triggered by rollouts. Such a run always selects at least one target
    from the workload that was rolled out. ``schedule_fixes`` has advice for the monkeys that run only during blackouts.
    """

    upcoming: Callable[[str, datetime], Iterator[datetime]]
    after_rollouts: Collection[str] = ()
    schedule_fixes: Mapping[str, str] = {}


class CurrentAnswer(NamedTuple):
    """The result of checking whether a monkey may inject a fault now. ``scene`` is the data that was checked."""

    monkey: ConfiguredMonkey
    scene: Scene
    guards: Guards
    decisions: Sequence[Decision]


@dataclass(slots=True)
class WhyReport:
    """Explains whether targets are eligible for a fault. All targets are listed once, when the report is created.

    ``found`` contains each monkey's targets. ``all_targets`` also includes the targets that no monkey selects.
    If a ``namespace`` is given, the monkeys' searches have begun there, and others are read only if a check needs them.
    ``withdrawn`` has the failures whose requests for retests were removed, which scheduled runs do not repeat.
    """

    context: EngineContext
    monkeys: Mapping[str, ConfiguredMonkey]
    ahead: UpcomingFires | None = None
    namespace: str = ""
    withdrawn: Sequence[AwaitedFix] = ()
    found: Mapping[str, Sequence[Target]] = field(init=False)
    all_targets: Sequence[Target] = field(init=False)
    _everywhere: dict[str, Sequence[Target]] = field(default_factory=dict, init=False)
    _eligible: dict[tuple[str, int], Sequence[Target]] = field(default_factory=dict, init=False)
    _planned: dict[str, Sequence[SimulatedFault]] = field(default_factory=dict, init=False)

    def __post_init__(self) -> None:
        """List each monkey's targets (``found``), and all objects of the same kinds (``all_targets``).

        ``all_targets`` also has the objects that no monkey selects, so that a user can ask about those too.
        """
        monkeys = self.monkeys.values()
        self.found = {monkey.name: add_history(self.context, monkey, find_and_warn(monkey)) for monkey in monkeys}
        platforms: dict[tuple[str, str], Platform] = {}  # by platform name and kind, so that each kind is listed once
        for monkey in monkeys:
            kinds = [selector.kind for selector in monkey.selectors if selector.kind not in monkey.optional]
            platforms |= {(monkey.platform.name, kind): monkey.platform for kind in kinds}

        all_targets = list[Target]()
        for (name, kind), platform in platforms.items():
            all_targets += platform.find(Selector(kind, ((name == KUBERNETES and self.namespace) or "*",)))
        for targets in self.found.values():
            all_targets += targets
        self.all_targets = all_targets

    def resolve(self, name: str) -> Target | NamedScope:
        """Resolve a name typed by a user to a target or namespace. A workload takes precedence over its Service.

        Raises:
            UsageError: the name is unknown or ambiguous.
        """
        namesakes = [target for target in self.all_targets if is_called(name, target)]
        workloads = [target for target in namesakes if target.kind in WORKLOAD_KINDS]
        share_namespace = len({(target.platform, target.scope) for target in namesakes}) == 1
        return resolve(name, workloads if workloads and share_namespace else self.all_targets)

    def about(self, target: Target, name: str = "") -> list[MonkeyAnswer]:
        """Check whether each monkey could inject a fault into the target. Return one result per monkey and fault.

        If the typed ``name`` is that of a group, the result is for a member that is allowed, if one is found. A monkey
        that does not select the target is checked against another object that ``name`` refers to, such as the Service
        with the same name.
        """
        results = list[MonkeyAnswer]()
        for monkey in self.monkeys.values():
            subject = _target_or_namesake(target, name, self.found[monkey.name])
            means_member = not name or is_called(name, replace(subject, group=""))
            check = self._check_target if means_member and not is_whole_group(subject) else self._check_group
            results += check(monkey, subject)
        return results

    def within(self, place: NamedScope) -> list[PlaceAnswer]:
        """Report whether each monkey could inject faults into the groups in a namespace, region or server."""
        return [self._check_place(monkey, place) for monkey in self.monkeys.values()]

    def _check_place(self, monkey: ConfiguredMonkey, place: NamedScope) -> PlaceAnswer:
        """Count a monkey's targets in a place, and check one member of each of the first few groups."""
        targets = [target for target in self.found[monkey.name] if target.scope == place.scope]
        first_members: dict[str, Target] = {}
        for target in sorted(targets, key=lambda target: (group_label(target), target.name)):
            first_members.setdefault(group_label(target), target)

        results = list[MonkeyAnswer]()
        for member in islice(first_members.values(), GROUPS):
            results += self._check_group(monkey, member)
        spared = screen_targets(self.context, monkey, targets).spared
        return PlaceAnswer(monkey.name, len(targets), len(first_members), spared, results, monkey.selectors)

    def _check_group(self, monkey: ConfiguredMonkey, target: Target) -> list[MonkeyAnswer]:
        """Return the results for the target, or for a pod of its group with other labels that fewer guards deny."""
        results = self._check_target(monkey, target)
        first = results[0].target if results else None
        if first is None or first.kind != "pod" or not first.group:
            return results

        members = [pod for pod in self.found[monkey.name] if pod.kind == "pod" and pod.group == first.group]
        different = [pod for pod in members if pod.id != first.id and pod.labels != first.labels]
        for pod in sorted(different, key=lambda pod: pod.name)[: MEMBERS - 1]:
            if not _obstacles(results):
                break
            alternative = self._check_target(monkey, pod)
            if _obstacles(alternative) < _obstacles(results):
                results = alternative
        return results

    def _check_target(self, monkey: ConfiguredMonkey, target: Target) -> list[MonkeyAnswer]:
        """Return a result for each of the monkey's faults that applies to the target, or one with its findings."""
        kinds = monkey.plugin.needs.faults
        representative = _find_representative(target, self.found[monkey.name])
        if representative is None:  # the monkey selects neither the target nor a member of its group
            return [MonkeyAnswer(monkey.name, monkey.use, "", None, (), monkey.selectors)]

        proposals = list(monkey.plugin.propose([representative], Random(0)))  # noqa: S311 - not used for security
        if not kinds:  # the monkey only reports findings
            findings = [finding for finding in proposals if isinstance(finding, Finding)]
            return [MonkeyAnswer(monkey.name, monkey.use, "", representative, (), monkey.selectors, findings)]

        faults = faults_of_every_kind(self.context, proposals, kinds, representative)
        return [self._check_fault(monkey, fault) for fault in faults]

    def _check_fault(self, monkey: ConfiguredMonkey, fault: Fault) -> MonkeyAnswer:
        """Run the guards on one fault, both now and for the monkey's next runs."""
        context = self.context
        target = fault.target
        neighbours = Neighbours.of(Candidates(self.found[monkey.name], (), Counter()))
        try:
            fault = replace(fault, target=monkey.platform.read(target) or target, hold=monkey.hold)
            scene = scene_of(context, monkey, fault, neighbours)
        except (Refused, PlatformError) as error:
            return self._unchecked_result(monkey, fault, error)

        simulated_ledger = SimulatedLedger(context.ledger, scene.now, history_start(context, scene.now))
        guards = self._all_guards(monkey, target, neighbours, simulated_ledger, scene)
        decisions = check_scene(context, guards, scene)

        # The fault kind may refuse the target too. Its refusals are listed first, because satisfying a guard would not
        # help with them.
        refusals = list[Decision]()
        warnings: Sequence[str] = ()
        if not simulated_ledger.holder(target.id):  # the target has no active fault
            called = with_callers(fault.target, scene.callers.members)
            reaching = replace(fault, target=called, others=scene.blast_radius or ())
            refusals, warnings = _prepare(context, reaching)
            if not refusals and (unseen := check_witnesses(context, monkey, reaching)):
                refusals.append(unseen)
        warnings = (*warnings, *scene.callers.explanations, *scene_warnings(scene))
        if restarts := plan_restarts(context, monkey, scene):
            warnings = (*warnings, *restarts.warnings)
            refusals += restarts.denials
        dry_run = self._dry_run_denials(monkey, scene)

        # Refusals and dry-run mode do not expire, so they also apply to every later run.
        later = list[LaterAnswer]()
        for prediction in self._later(CurrentAnswer(monkey, scene, guards, decisions), simulated_ledger):
            allowed = prediction.allowed and not refusals and not dry_run
            later.append(replace(prediction, allowed=allowed, denied=[*refusals, *prediction.denied, *dry_run]))

        return MonkeyAnswer(
            entry=monkey.name,
            use=monkey.use,
            fault=fault.kind,
            target=fault.target,
            decisions=(*refusals, *decisions, *dry_run),
            selectors=monkey.selectors,
            later=later,
            approval=monkey.approval is not None,
            warnings=warnings,
        )

    def _all_guards(
        self,
        monkey: ConfiguredMonkey,
        target: Target,
        neighbours: Neighbours,
        simulated_ledger: SimulatedLedger,
        scene: Scene,
    ) -> Guards:
        """Return the real guards, plus checks for the other reasons why a run would skip the target."""
        context = self.context
        run = new_run(context, monkey, scene.now)
        members = [target, *(peer for peer in neighbours.peers(target) if peer.id != target.id)]
        return Guards(
            [
                *guards_for(context, scene),
                HeldTargetGuard(simulated_ledger),
                *pace_checks(monkey, run, context.pacing, members),
                *self._mode_checks(monkey, target, scene.now),
                *(WithdrawnRequestCheck(scene.now, each) for each in check_awaited_fixes(self.withdrawn, scene)),
            ]
        )

    def _dry_run_denials(self, monkey: ConfiguredMonkey, scene: Scene) -> Sequence[Decision]:
        """Return a denial if the fleet or the monkey is in dry-run mode."""
        name = "" if self.context.dry_run else monkey.name  # empty if the whole fleet is in dry-run mode
        check = DryRunCheck(name, also=self._needed_when_live(scene))
        return denials([check(scene)])

    def _needed_when_live(self, scene: Scene) -> str:
        """Return the configuration change that the ``identity`` guard would require if dry-run mode were turned off.

        The result is empty if no change is needed, or if this is not a dry run.
        """
        live = replace(scene, dry_run=False)
        denied = denials([ask_guard(guard, live) for guard in self.context.guards if guard.name == IDENTITY])
        if not scene.dry_run:
            return ""
        return next((decision.fix.text for decision in denied if decision.fix), "")

    def _unchecked_result(self, monkey: ConfiguredMonkey, fault: Fault, error: Refused | PlatformError) -> MonkeyAnswer:
        """Return a denial for a fault that could not be checked by the guards because of ``error``."""
        denied = [denial(fault.kind if isinstance(error, Refused) else "platform", str(error))]
        later = [LaterAnswer(at, allowed=False, changed=(), denied=denied) for at in self._next_runs(monkey)]
        return MonkeyAnswer(monkey.name, monkey.use, fault.kind, fault.target, denied, monkey.selectors, later=later)

    def _next_runs(self, monkey: ConfiguredMonkey) -> Iterator[datetime]:
        if self.ahead is None:
            return iter(())
        return islice(self.ahead.upcoming(monkey.name, self.context.clock.now()), FIRES)

    def _mode_checks(self, monkey: ConfiguredMonkey, target: Target, now: datetime) -> Sequence[Guard]:
        if self.context.due_after.ever(monkey.name):  # due groups are selected regardless of the mode
            return ()
        if self.ahead and monkey.name in self.ahead.after_rollouts:
            return ()

        def check(found: Sequence[Target]) -> Sequence[Guard]:
            if (monkey.name, len(found)) not in self._eligible:
                self._eligible[monkey.name, len(found)] = screen_targets(self.context, monkey, found).eligible
            others = [other for other in self._eligible[monkey.name, len(found)] if other.id != target.id]
            return mode_checks(monkey, [target, *others], target, now)

        # A percentage that selects nothing in one namespace may still select something among all.
        return check(self.found[monkey.name]) and check(self._found_everywhere(monkey))

    def _found_everywhere(self, monkey: ConfiguredMonkey) -> Sequence[Target]:
        if self.namespace and monkey.name not in self._everywhere:
            self._everywhere[monkey.name] = find_and_warn(replace(monkey, begun=None))
        return self._everywhere.get(monkey.name, self.found[monkey.name])

    def _later(self, current: CurrentAnswer, simulated_ledger: SimulatedLedger) -> Iterator[LaterAnswer]:
        """Yield the guards' decisions on the same fault for each of the monkey's next runs.

        This assumes that active faults end on schedule, and counts the faults that other monkeys are expected to hold
        at the time of each run.
        """
        name = current.monkey.name
        schedule_fix = self.ahead.schedule_fixes.get(name, "") if self.ahead else ""
        if name not in self._planned:  # a cache of the other monkeys' predicted faults
            self._planned[name] = self._faults_of_others(current.monkey)

        for at in self._next_runs(current.monkey):
            simulated_ledger.advance(at)
            for fault in self._planned[name]:
                if fault.attempt.at <= at <= fault.ends:
                    simulated_ledger.include(fault)

            # Run the guards again, with the time and the fault history of that run.
            recent = simulated_ledger.attempts(history_start(self.context, at), with_tests=current.scene.fault.is_test)
            scene = replace(current.scene, now=at, recent=seen_from(cluster_of(current.scene.identity), recent))
            if scene.partial:
                scene = choose_evictions(self.context.guards, scene, scene.partial.zones)
            decisions = _recheck(self.context, current, scene)
            denied = with_schedule_fix(denials(decisions), schedule_fix)
            changed = [new for old, new in zip(current.decisions, decisions, strict=True) if new.allowed != old.allowed]
            yield LaterAnswer(at, allowed=not denied, changed=changed, denied=denied)

    def _faults_of_others(self, monkey: ConfiguredMonkey) -> Sequence[SimulatedFault]:
        """Predict the other monkeys' faults, if their schedules can overlap with this monkey's next runs."""
        if self.ahead is None:
            return ()
        now = self.context.clock.now()
        injecting = {name: other for name, other in self.monkeys.items() if other.plugin.needs.faults}
        others = {name: other for name, other in injecting.items() if name != monkey.name}

        overlapping_runs = list[datetime]()
        for at in self._next_runs(monkey):
            for name, other in others.items():
                earliest = max(now, at - other.hold - WHOLE)  # an earlier fault has ended and recovered by `at`
                if any(FireList(self.ahead.upcoming, earliest, at).of(name)):
                    overlapping_runs.append(at)
        if not overlapping_runs:
            return ()

        # Simulate all monkeys up to the last overlap. Copy each fault, because the simulation changes it later.
        found = {name: self._found_everywhere(other) for name, other in injecting.items()}
        simulation = Simulation.of(self.context, injecting, now, found)
        forecasts = simulation.fires(FireList(self.ahead.upcoming, now, max(overlapping_runs)))
        faults = list[SimulatedFault]()
        for forecast in islice(forecasts, SIMULATED_RUNS):
            if forecast.entry != monkey.name:
                active = simulation.simulated_ledger.active
                faults += [copy(fault) for fault in active if fault.attempt.run == forecast.run.id]
        return faults


class Advice(Value):
    """Tells the user when a fault on a target will next be allowed, or what to change in order to allow it.

    ``at`` is the time of the next run in which the fault would be allowed. If ``at`` is None, ``changes``
    lists the required fixes in order.
    """

    at: datetime | None
    changes: Sequence[Change]


def advice(result: MonkeyAnswer, commands: CommandBuilder) -> Advice:
    """Return the time of the next run that could inject the fault. If no run could, suggest what to change."""
    if result.target is None:
        return Advice(None, ())
    possible = next((later for later in result.later if later.allowed), None)
    if possible:
        return Advice(possible.at, ())
    denied = result.later[0].denied if result.later else denials(result.decisions)
    return Advice(None, changes(result.target, denied, commands))


def why_report(
    context: EngineContext, monkeys: Monkeys, schedule_fixes: Mapping[str, str], name: str = ""
) -> WhyReport:
    """Return a report that explains whether individual targets are eligible for a fault, now and in the next runs.

    If ``name`` is a target with its namespace, the report knows only the Kubernetes targets in that namespace.

    Raises:
        PlatformError: the targets could not be listed.
    """

    def search(namespace: str) -> WhyReport:
        searching = {key: begin_search(context, monkey, namespace) for key, monkey in monkeys.by_name.items()}
        ahead = UpcomingFires(monkeys.upcoming, monkeys.after_rollouts, schedule_fixes)
        return WhyReport(context, searching, ahead, namespace)

    namespace = likely_namespace(name)
    if namespace and any(monkey.platform.name == KUBERNETES for monkey in monkeys.by_name.values()):
        with suppress(UsageError, PlatformError):
            report = search(namespace)
            report.resolve(name)
            return report
    return search("")  # an unknown name gets its suggestions from all namespaces


def _prepare(context: EngineContext, fault: Fault) -> tuple[list[Decision], Sequence[str]]:
    """Call the fault kind's read-only ``prepare`` method, and return ``(denials, warnings)``.

    If the fault cannot be applied to its target, there is one denial and there are no warnings.
    """
    kind = context.kinds[fault.kind]
    try:
        prepared = replace(fault, undo=kind.prepare(fault))
        return [], context.kinds.options[fault.kind].warnings_for(prepared)
    except (Refused, PlatformError) as error:
        return [Decision(kind.name, allowed=False, reason=str(error))], ()


def why(context: EngineContext, monkeys: Mapping[str, ConfiguredMonkey], name: str) -> list[MonkeyAnswer]:
    """Return, for each monkey, whether it could inject a fault into the target with this user-supplied name.

    Raises:
        UsageError: the name is unknown or ambiguous; the message suggests the closest names.
    """
    report = WhyReport(context, monkeys)
    return report.about(find_by_name(name, report.all_targets))


def faults_of_every_kind(
    context: EngineContext, proposals: Iterable[Fault | Finding], kinds: Sequence[str], target: Target
) -> list[Fault]:
    """Return the proposed faults and their fallbacks, plus a plain fault for each kind that was not proposed."""
    faults = list[Fault]()
    for proposal in proposals:
        if isinstance(proposal, Fault):
            faults += [proposal, *proposal.instead]
    proposed_kinds = {fault.kind for fault in faults}
    faults += [Fault(kind, target) for kind in kinds if kind not in proposed_kinds]
    if len(kinds) > 1:  # keep a monkey's only fault even if it does not apply, so that there is a result
        faults = [fault for fault in faults if affects(context.kinds.options[fault.kind], target)]
    return sorted(faults, key=lambda fault: kinds.index(fault.kind))


def _obstacles(results: Sequence[MonkeyAnswer]) -> set[tuple[str, str]]:
    """Return the fault kind and the guard of each denial, apart from dry-run mode."""
    obstacles = set[tuple[str, str]]()
    for result in results:
        obstacles |= {
            (result.fault, decision.guard) for decision in denials(result.decisions) if decision.guard != DRY_RUN
        }
    return obstacles


def _recheck(context: EngineContext, current: CurrentAnswer, later_scene: Scene) -> list[Decision]:
    """Return each guard's decision on a later scene. A guard that does not depend on time keeps its current one."""
    guards = zip(current.guards, current.guards.options, current.decisions, strict=True)
    return [
        decision if options.same_later else check_scene(context, [guard], later_scene)[0]
        for guard, options, decision in guards
    ]


def _target_or_namesake(target: Target, name: str, targets: Sequence[Target]) -> Target:
    """Return ``target`` if ``targets`` covers it, or else an object in the same namespace that is called ``name``."""
    if not name or _find_representative(target, targets):
        return target
    nearby = (other for other in targets if (other.platform, other.scope) == (target.platform, target.scope))
    return next((other for other in nearby if is_called(name, other)), target)


def _find_representative(target: Target, targets: Sequence[Target]) -> Target | None:
    """Return the entry for ``target`` in ``targets``, or else the first target (by name) from the same group.

    Return None if ``targets`` has neither.
    """
    for other in targets:
        if other.id == target.id:
            return other
    members = [other for other in targets if other.group and _group_key(other) == _group_key(target)]
    return min(members, key=lambda member: member.name, default=None)


def _group_key(target: Target) -> tuple[str, str]:
    return target.platform, target.group
