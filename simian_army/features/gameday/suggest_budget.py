"""Fit a suggested game day into the fleet's budget: with pauses, with a waiver, or else with fewer steps."""

from collections.abc import Iterable, Sequence
from datetime import timedelta
from random import Random
from typing import cast

from msgspec import Struct, field

from simian_army.agent.game_day_steps import Step
from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.config.safety import Safety
from simian_army.core.model.entities import Decision, Fault
from simian_army.core.model.waivers import COOLDOWN, Waiver
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.context import EngineContext
from simian_army.engine.find import FoundCandidates, find_candidates
from simian_army.engine.select import new_run
from simian_army.features.gameday.rehearsal import Rehearsal
from simian_army.features.gameday.suggested_steps import SuggestedStep
from simian_army.results.base.result import INJECTED
from simian_army.safety.budget import BudgetGuard
from simian_army.scheduler.monkeys import Monkeys

LONGEST_PAUSE = timedelta(minutes=5)  # people attend a game day, so do not make them wait for a longer cooldown


class FittedSteps(Value):
    """The steps that can run in one game day, in order. The other fields are those of ``Suggestion``."""

    steps: Sequence[SuggestedStep]
    left_out: dict[str, str]
    note: str
    waivers: frozenset[str]


class BudgetFit(Struct):
    """Rehearses steps against the budget guard. ``order`` lists the fault kinds in the order in which they run."""

    monkeys: Monkeys
    context: EngineContext
    safety: Safety
    order: Sequence[str]
    _found: dict[str, FoundCandidates] = field(default_factory=dict)

    def choose(self, candidates: Sequence[SuggestedStep]) -> FittedSteps:
        """Keep each candidate that the budget allows together with the more important ones, which come first."""
        # Denials that apply even to a single step are temporary, and the suggestion reports them separately.
        alone = [decision for each in candidates for decision in self._rehearse([each], timedelta(0))]
        now = self.context.clock.now()
        delay = max((each.fix.until - now for each in alone if each.fix and each.fix.until), default=timedelta(0))
        temporary = {each.key for each in alone if not each.allowed and not (each.fix and each.fix.until)}

        kept: list[SuggestedStep] = []
        limits: dict[str, Decision] = {}
        waivers = set[str]()
        for candidate in candidates:
            decisions = self._rehearse(self._arrange([*kept, candidate]), delay)
            denied = [decision for decision in decisions if not decision.allowed and decision.key not in temporary]
            if denied and kept:
                limits[candidate.step.fault] = denied[0]
            else:
                kept.append(candidate)
                waivers = {decision.waived for decision in decisions if decision.waived}
        left_out = {fault: f"`{denial.key}` would deny it after the other steps" for fault, denial in limits.items()}
        return FittedSteps(self._arrange(kept), left_out, self._note(limits.values()), frozenset(waivers))

    def _arrange(self, steps: Sequence[SuggestedStep]) -> list[SuggestedStep]:
        """Sort the steps, and wait for a short cooldown between those that inject a fault."""
        ordered = sorted(steps, key=lambda each: self.order.index(each.step.fault))
        cooldown = self.safety.budget.cooldown
        if not (isinstance(cooldown, timedelta) and cooldown <= LONGEST_PAUSE):
            return ordered
        pausing = [each for each in ordered if each.step.expect == INJECTED][:-1]
        return [replace(each, step=replace(each.step, pause=cooldown)) if each in pausing else each for each in ordered]

    def _rehearse(self, steps: Sequence[SuggestedStep], delay: timedelta) -> list[Decision]:
        """Return the budget's decisions on the steps that inject a fault, if the game day starts after ``delay``."""
        rehearsal = Rehearsal(skipped=delay)
        decisions = list[Decision]()
        for step in (each.step for each in steps if each.step.expect == INJECTED):
            decisions += self._check(step, rehearsal)
        return [decision for decision in decisions if decision.guard == BudgetGuard.name]

    def _check(self, step: Step, rehearsal: Rehearsal) -> Sequence[Decision]:
        monkey = monkey_for_step(self.monkeys, replace(step, fault="") if step.monkey else step)
        monkey = replace(monkey, waiver=Waiver((COOLDOWN,), "", ""))  # the guard ignores it unless the fleet allows it
        if step.fault not in self._found:
            self._found[step.fault] = find_candidates(self.context, monkey, named=step.target)
        found = self._found[step.fault]
        targets = found.candidates.eligible or found.candidates.found
        faults = cast("Iterable[Fault]", monkey.plugin.propose(targets, Random("")))  # noqa: S311 - any one will do
        fault = next(iter(faults), None)
        if fault is None:
            return ()

        context = rehearsal.context_for_step(self.context)
        now = context.clock.now()
        checked = check_fault(context, monkey, fault, found.neighbours)
        rehearsal.count(step, [checked], new_run(context, monkey, now), now)
        return checked.decisions

    def _note(self, denials: Iterable[Decision]) -> str:
        """Name the settings because of which steps were left out."""
        keys = list(dict.fromkeys(key for denial in denials for key in denial.key.split(", ")))
        if not keys:
            return ""
        note = f"Some steps were left out because of {' and '.join(f'`{key}`' for key in keys)}. "
        if any(key.endswith((".cooldown", ".each_group.min")) for key in keys):
            note += f"To allow a waiver, the platform team can add `{COOLDOWN}` to `safety.waivable`. "
        return note
