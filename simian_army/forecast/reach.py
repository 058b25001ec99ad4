"""Find which of a monkey's groups can get a fault, and which stay denied until their owner or the fleet changes."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from random import Random
from typing import ClassVar

from simian_army.core.model.entities import Decision, Target
from simian_army.core.model.targets import SortedTargets, group_label
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Scene
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import Guards, denials
from simian_army.engine.model import Candidates, Neighbours
from simian_army.engine.prepare import prepare_fault
from simian_army.engine.screen import target_screener
from simian_army.engine.select import Selection, new_run, select_targets
from simian_army.forecast.one_run import FrozenClock
from simian_army.forecast.selection_checks import never_selected
from simian_army.forecast.simulation import Simulation
from simian_army.forecast.why import faults_of_every_kind
from simian_army.safety.budget import BudgetGuard
from simian_army.safety.halt import HaltGuard
from simian_army.safety.recovery import RecoveryGuard


@dataclass(slots=True)
class Reach:
    """The groups that one monkey's faults can reach.

    - ``selection``: what the monkey's next run would select.
    - ``wanted``: how many faults each run wants on average, among the ``possible`` groups.
    - ``possible``: the groups that get a turn. ``unread`` counts those for whose checks no time was left.
    - ``denied``: the other groups, each with a denial that waiting does not lift.
    - ``obstacles``: why a namespace is halted or could not be read, by guard and namespace.
    - ``warnings``: the groups that each warning about the fault applies to.
    """

    selection: Selection
    wanted: dict[datetime, float] = field(default_factory=dict)
    possible: set[str] = field(default_factory=set)
    denied: dict[str, Decision] = field(default_factory=dict)
    unread: int = 0
    obstacles: dict[tuple[str, str], str] = field(default_factory=dict)
    warnings: dict[str, list[str]] = field(default_factory=dict)


def find_reach(simulation: Simulation, name: str, runs: Sequence[datetime], deadline: float) -> Reach:
    """Check one member of each of a monkey's groups for these ``runs``, until the monotonic time ``deadline``."""
    monkey = simulation.monkeys[name]
    guards = [_UnusedBudget(each) if each.name == BudgetGuard.name else each for each in simulation.context.guards]
    context = replace(simulation.context, clock=FrozenClock(runs[0]), guards=Guards(guards))
    candidates, neighbours = simulation.screenings[name].at(context, frozenset())

    # A target that is too new now, or spared today, still gets its turn.
    screen_last = target_screener(replace(context, clock=FrozenClock(runs[-1])), monkey, candidates.found)
    eligible_now = {target.id for target in candidates.eligible}
    ineligible = {each.id: screen_last(each) for each in candidates.found if each.id not in eligible_now}
    eligible = SortedTargets(target for target in candidates.found if not ineligible.get(target.id))
    run = new_run(context, monkey, runs[0])
    reach = Reach(select_targets(context, monkey, run, replace(candidates, eligible=eligible)))
    ineligible |= never_selected(monkey, eligible)

    for group, members in group_by(candidates.found, group_label).items():
        target = next((member for member in members if not ineligible.get(member.id)), members[0])
        if denial := ineligible.get(target.id):
            reach.denied[group] = denial
            continue
        if simulation.context.clock.monotonic() > deadline:
            reach.possible.add(group)
            reach.unread += 1
            continue
        denied = _check(context, monkey, target, neighbours, reach)
        for each in denied:
            if each.scope or each.guard == "platform":
                reach.obstacles.setdefault((each.guard, each.scope), each.reason)

        lasting = [each for each in denied if _lasts(each, simulation.context.guards)]
        if lasting:
            reach.denied[group] = main_denial(lasting)
        else:
            reach.possible.add(group)
    reach.wanted = _wanted_by_run(context, monkey, replace(candidates, eligible=eligible), runs, reach.possible)
    return reach


def main_denial(denied: Sequence[Decision]) -> Decision:
    """Return the denial to name if there is room for only one: a halt, or else a failure, which may cause the rest."""
    return min(denied, key=lambda each: (each.guard != HaltGuard.name, each.guard != RecoveryGuard.name, each.final))


def _wanted_by_run(
    context: EngineContext, monkey: ConfiguredMonkey, candidates: Candidates, runs: Sequence[datetime], groups: set[str]
) -> dict[datetime, float]:
    """Return how many faults each run wants in these groups. A pace differs between days, as on a day off."""
    wanted = dict[datetime, float]()
    for of_day in group_by(runs, lambda at: at.astimezone(context.pacing.zone).date()).values():
        run = new_run(context, monkey, of_day[0])
        selection = select_targets(replace(context, clock=FrozenClock(run.at)), monkey, run, candidates)
        if selection.rates:
            faults = sum(rate for group, rate in selection.rates.items() if group in groups)
        else:
            faults = min(selection.want, len(groups))
        wanted |= dict.fromkeys(of_day, faults)
    return wanted


class _UnusedBudget(Value):
    """The budget as if there had been no fault yet, so that it denies only what it would always deny."""

    name: ClassVar[str] = BudgetGuard.name
    guard: Guard

    def __call__(self, scene: Scene) -> Decision:
        return self.guard(replace(scene, recent=()))


def _check(
    context: EngineContext, monkey: ConfiguredMonkey, target: Target, neighbours: Neighbours, reach: Reach
) -> list[Decision]:
    """Return the denials of the monkey's least restricted fault on a target, and add its warnings to ``reach``."""
    proposals = monkey.plugin.propose([target], Random(0))  # noqa: S311 - not used for security
    faults = faults_of_every_kind(context, proposals, monkey.plugin.needs.faults, target)
    results = [prepare_fault(context, monkey, check_fault(context, monkey, each, neighbours)) for each in faults]
    for warning in dict.fromkeys(warning for checked in results for warning in checked.warnings):
        reach.warnings.setdefault(warning, []).append(group_label(target))
    return min((list(denials(checked.decisions)) for checked in results), key=len, default=[])


def _lasts(denial: Decision, guards: Guards) -> bool:
    """Return whether a denial needs a change to this target. Limits and halts that stop whole runs do not."""
    if denial.guard in (RecoveryGuard.name, BudgetGuard.name):
        return not denial.final
    if denial.guard != HaltGuard.name and denial.fix and denial.fix.change in ("wait", "other"):
        return denial.fix.change == "other"
    return denial.guard not in guards.temporary
