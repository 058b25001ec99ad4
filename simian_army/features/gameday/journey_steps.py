"""Suggest a game day for the missing cells of a journey's table.

Each step is checked after the earlier ones, and as if its labels, settings and permissions were already there.
``journey_needs.py`` collects those, so that the user can add them all before the first run.
"""

import dataclasses
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import timedelta

from msgspec import Struct, field

from simian_army.agent.game_day_steps import Step
from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.cluster import kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.app.journey_traffic import find_objection
from simian_army.app.queries.journey_tables import find_journey, read_journey_table
from simian_army.config.gameday import MOST_STEPS
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.journeys import OUTAGE_FAULT, JourneyReach
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.proxy_faults import RESTART_FAULT
from simian_army.core.model.reasons import Reason
from simian_army.core.model.targets import group_as_target
from simian_army.core.model.waivers import WAIVABLE, Waiver
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.errors import Forbidden, Lacking, PlatformError, Refused, UsageError
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_scene, scene_of
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import Guards, denials
from simian_army.engine.find import find_candidates
from simian_army.engine.model import CheckedFault
from simian_army.engine.prepare import with_reach
from simian_army.engine.select import new_run
from simian_army.extensions.restarts.plan import eviction_denials, plan_restarts, running_callers
from simian_army.features.gameday.journey_needs import JourneyNeeds
from simian_army.features.gameday.rehearsal import Rehearsal
from simian_army.features.gameday.suggested_steps import SuggestedStep
from simian_army.forecast.needs import as_if_labelled
from simian_army.platforms.kubernetes.api.settings import SANDBOX
from simian_army.platforms.kubernetes.service_address import find_address
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import ANY
from simian_army.results.fleet.journey_table import JourneyTable
from simian_army.safety.blast_radius import harmed_targets
from simian_army.safety.budget import BudgetGuard
from simian_army.safety.by_hand import ByHandGuard
from simian_army.safety.halt import HaltGuard
from simian_army.safety.identity import IdentityGuard
from simian_army.safety.recovery import RecoveryGuard

DELAY_FAULT = "service-latency"
POD_LOSS_FAULT = "pod-evict"

HOLD = timedelta(seconds=30)
"""Long enough for the 20 visits that a cell needs."""


class LeftOut(Value):
    """Why a missing cell gets no step. A ``command`` may change that."""

    fault: str
    workload: str
    reason: str
    command: str = ""


class JourneySuggestion(Value):
    """The steps for a journey's missing cells. ``waits`` says why the game day cannot run at the moment."""

    table: JourneyTable
    steps: Sequence[SuggestedStep]
    left_out: Sequence[LeftOut]
    needs: JourneyNeeds
    waivers: frozenset[str]
    waits: Sequence[str]


def suggest_for_journey(fleet: Fleet, name: str) -> JourneySuggestion:
    """Return as many steps for a journey's missing cells as the guards would allow, and all that those steps lack.

    Raises:
        UsageError: there is no such journey, or it has an unknown name.
        Refused: the journey would get no visits.
        LedgerError: the ledger cannot be read.
    """
    table = read_journey_table(fleet, name)
    if table.gaps:
        raise UsageError(f"it is unknown what the journey {name} covers: {table.gaps[0]}")
    reach = find_journey(fleet, name)
    if obstacle := find_objection(fleet, reach) or reach.obstacle:
        raise Refused(f"the journey {name} cannot run: {obstacle}")

    planner = _Planner(fleet, name, JourneyNeeds(fleet, name))
    cells = [(OUTAGE_FAULT, row) for row in table.services if not (row.outage or row.is_required)]
    cells += [(DELAY_FAULT, row) for row in table.services if not (row.delay or row.is_needed)]
    cells += [(POD_LOSS_FAULT, row) for row in table.services if not row.pod_loss]
    # A step that left its cell empty may end the game day again, so it must not keep the others from running.
    attempts = _latest_attempts(fleet)
    cells.sort(key=lambda cell: attempts.get((cell[0], cell[1].workload), 0.0))

    taken_away = set[str]()
    for fault, row in cells:
        # A game day ends at its first failure, so a service that is wrongly listed as optional is never delayed.
        is_dispensable = row.is_needed is False or (row.is_optional and row.workload in taken_away)
        if fault == DELAY_FAULT and not is_dispensable:
            continue
        if planner.add(fault, row.workload) and fault == OUTAGE_FAULT:
            taken_away.add(row.workload)

    if taken_away and not planner.is_sandbox:  # their results will call for delays, which must not need new values
        planner.needs.faults.update((DELAY_FAULT, RESTART_FAULT))
    waits = list(dict.fromkeys(planner.waits))
    return JourneySuggestion(table, planner.steps, planner.left_out, planner.needs, frozenset(planner.waivers), waits)


def _latest_attempts(fleet: Fleet) -> dict[tuple[str, str], float]:
    """Return the Unix time of each workload's latest fault of each kind within a day."""
    since = fleet.context.clock.now() - timedelta(days=1)
    latest = dict[tuple[str, str], float]()
    for attempt in sorted(fleet.context.ledger.attempts(since), key=lambda attempt: attempt.at):
        if attempt.at >= since and not attempt.is_restart:
            latest |= {(attempt.kind, group): attempt.at.timestamp() for group in (attempt.group, *attempt.groups)}
    return latest


class _Denied(Refused):
    """A step would be denied, whatever ``JourneyNeeds`` adds."""

    def __init__(self, decision: Decision, prefix: str = "") -> None:
        fix = decision.fix
        advice = f"; {fix.text}" if fix and fix.text else ""
        is_blocked = decision.guard == RecoveryGuard.name  # its reason would repeat the failure for each step
        super().__init__(prefix + ("a failure awaits its analysis" if is_blocked else explain(decision) + advice))
        self.command = str(fix.value) if fix and fix.change == "command" else ""


class _Planner(Struct):
    fleet: Fleet
    journey: str
    needs: JourneyNeeds
    rehearsal: Rehearsal = field(default_factory=Rehearsal)
    steps: list[SuggestedStep] = field(default_factory=list)
    left_out: list[LeftOut] = field(default_factory=list)
    waivers: set[str] = field(default_factory=set)
    waits: list[str] = field(default_factory=list)

    @property
    def is_sandbox(self) -> bool:
        cluster = kubernetes_of(self.fleet.platforms)
        return cluster is not None and cluster.settings.context == SANDBOX

    def add(self, fault: str, workload: str) -> bool:
        """Add a step and return True, or else add the reason why it is left out."""
        try:
            suggested = self._step(fault, workload)
            self._rehearse(suggested.step)
        except (Refused, PlatformError, UsageError) as error:
            command = error.command if isinstance(error, _Denied) else ""
            self.left_out.append(LeftOut(fault, short_names(workload), short_names(str(error)), command))
            return False
        self.steps.append(suggested)
        return True

    def _step(self, fault: str, workload: str) -> SuggestedStep:
        cluster = kubernetes_of(self.fleet.platforms)
        target = group_as_target(workload)
        name = short_names(workload)
        if len(self.steps) == MOST_STEPS:
            raise Refused(f"a game day has at most {MOST_STEPS} steps")
        if cluster is None or target.kind not in self.fleet.kinds.options[OUTAGE_FAULT].target_kinds:
            raise Refused("steps are suggested only for Deployments and StatefulSets")

        if fault == OUTAGE_FAULT:
            step = Step(name=f"{name} is down", fault=fault, target=f"{target.kind} {name}", hold=HOLD)
            return SuggestedStep(step, f"Does the journey work without {name}?")
        if fault == POD_LOSS_FAULT:
            step = Step(name=f"{name} loses a pod", fault=fault, target=workload)
            return SuggestedStep(step, f"Does the journey notice when a pod of {name} is replaced?")

        if self.is_sandbox:
            raise Refused("a delay needs a real cluster, because the sandbox's pods run no containers")
        address = find_address(cluster, target)
        if isinstance(address, Reason):
            raise Refused(address.text)
        step = Step(
            name=f"{name} is slow",
            fault=fault,
            target=f"service {address.name}",
            params={"latency": "300ms"},
            hold=HOLD,
            measures=MeasureOptions(restart_callers=True),
            expect=ANY,  # a delay that the journey does not feel fills its cell too
        )
        return SuggestedStep(step, f"Does the journey wait for {name}, although it can do without it?")

    def _rehearse(self, step: Step) -> None:
        """Note what a step needs, and count it against the budget of the later ones.

        Raises:
            Refused, PlatformError, UsageError: the step could not run.
        """
        engine_context = self.rehearsal.context_for_step(self.fleet.engine_context)
        context = self._as_if_allowed(engine_context)
        # The guards ignore a waiver that the fleet does not allow.
        monkey = replace(monkey_for_step(self.fleet.monkeys, step), waiver=Waiver(tuple(WAIVABLE), "", ""))
        found = find_candidates(engine_context, monkey, named=step.target)
        listed = (found.candidates.eligible or found.candidates.found)[0]
        fault = Fault(step.fault, monkey.platform.read(listed) or listed, step.params, hold=step.hold or timedelta(0))
        scene = scene_of(context, monkey, fault, found.neighbours)

        decisions = check_scene(context, context.guards, self._as_if_consented(scene))
        for denial in denials(decisions):
            if not _is_temporary(denial):
                raise _Denied(denial)
        with suppress(Forbidden, Lacking):  # the needs list every fault's permissions and settings
            context.kinds[step.fault].prepare(with_reach(scene))  # it changes nothing
        restarted = self._plan_restarts(context, monkey, scene)

        self.needs.add(monkey, fault, harmed_targets(scene))
        for pods in restarted.values():
            self.needs.add(monkey, fault, pods)
            self.needs.add(monkey, Fault(RESTART_FAULT, pods[0]), pods)
            without_waiver = eviction_denials(context, replace(monkey, waiver=None), pods)
            self.waivers.update(denial.lifted_by for denial in without_waiver if denial.lifted_by)
        self.waivers.update(decision.waived for decision in decisions if decision.waived)
        self.waits += map(explain, denials(decisions))

        now = context.clock.now()
        checked = CheckedFault(fault, decisions, taken=True, also_disrupts=tuple(restarted))
        self.rehearsal.count(step, [checked], new_run(engine_context, monkey, now), now)

    def _plan_restarts(
        self, context: CheckContext, monkey: ConfiguredMonkey, scene: Scene
    ) -> Mapping[str, Sequence[Target]]:
        """Return the pods of each caller that a step would restart. Without a restart, a delay may reach no caller."""
        plan = plan_restarts(context, monkey, scene)
        if plan is None:
            return {}
        if plan.denials:
            raise _Denied(plan.denials[0])
        callers = running_callers(scene)
        if not plan.pod_counts:
            for caller, pods in callers.items():
                for denial in eviction_denials(context, monkey, pods):
                    raise _Denied(denial, f"its caller {caller.group} cannot be restarted: ")
            reasons = [f"its caller {group} cannot be restarted: {why}" for group, why in plan.left_alone.items()]
            raise Refused(next(iter(reasons), "it has no known caller to restart"))
        return {caller.group: pods for caller, pods in callers.items() if caller.group in plan.pod_counts}

    def _as_if_allowed(self, context: CheckContext) -> CheckContext:
        """Return a context whose guards ignore the labels and settings that the needs would add."""
        assumed = {ByHandGuard.name: ByHandGuard(replace(self.fleet.monkeys.by_hand, faults=None))}
        guards = [assumed.get(guard.name, guard) for guard in context.guards]
        if self.needs.lacks_cluster_uid:
            guards = [guard for guard in guards if guard.name != IdentityGuard.name]
        return as_if_labelled(dataclasses.replace(context, guards=Guards(guards)))

    def _as_if_consented(self, scene: Scene) -> Scene:
        """Return a scene in which the journey allows outages."""

        def allowing(reach: JourneyReach) -> JourneyReach:
            journey = reach.journey
            return replace(reach, journey=replace(journey, outages=journey.outages or journey.name == self.journey))

        return replace(scene, journeys=list(map(allowing, scene.journeys)))


def _is_temporary(denial: Decision) -> bool:
    """Return True for a denial that may well be over when the game day runs. The budget decides which steps fit."""
    is_wait = denial.fix is not None and denial.fix.change == "wait"
    return denial.guard == HaltGuard.name or (is_wait and denial.guard != BudgetGuard.name)
