"""Summarise a fleet: which workloads are failing, and what holds the fleet back. `status` and the console show it."""

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from textwrap import shorten
from typing import Literal

from simian_army.core.events.attempts import Pause, SpentRate
from simian_army.core.model.entities import Halt
from simian_army.core.model.owner_retests import RETEST
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.results.base.advice import to_write_off
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import describe_halt, name_list
from simian_army.results.runs.failures import WorkloadFailure

CAUSE_WIDTH = 70
"""The most characters of an observation in a row of the console, which opens to the whole text."""


class Hold(StrEnum):
    """A kind of condition that holds a fleet back. The value is the word in its headline."""

    UNKNOWN = "unknown"
    STUCK = "stuck"
    HALTED = "halted"
    LEDGER_FULL = "ledger full"
    PAUSED = "paused"
    NO_AGENT = "no agent"
    IDLE = "idle"
    DRY_RUN = "dry run"
    BLACKOUT = "blackout"
    BUDGET_SPENT = "budget spent"


ALARMING = frozenset({Hold.UNKNOWN, Hold.STUCK, Hold.LEDGER_FULL, Hold.PAUSED})
"""The holds that no one has chosen, and that do not end on their own."""


class Condition(Value):
    """One thing that holds back the whole fleet, or else only some ``monkeys`` or one ``namespace``."""

    hold: Hold
    text: str
    advice: Advice | None = None
    monkeys: Sequence[str] = ()
    namespace: str = ""


class FailureRow(Value):
    """A workload's failure, with the workload's current state. ``name`` is its shortest unambiguous name."""

    failure: WorkloadFailure
    name: str
    owners: Sequence[str] = ()
    is_deleted: bool = False
    is_unrecovered: bool = False

    @property
    def step(self) -> str:
        """The owner's next step, or else ``deleted`` or ``requested``, if the owner has requested the retest."""
        if self.is_deleted:
            return "deleted"
        if self.is_unrecovered:
            return "repair"
        if any(analysis.annotation == RETEST for analysis in self.failure.analyses):
            return "requested"
        return "retest" if self.failure.is_analysed else "analyse"

    @property
    def explanation(self) -> Explanation:
        """The failure's explanation, with the steps that are still to be done."""
        failure = self.failure
        if not self.is_deleted:
            return failure.progress
        if not failure.analyse_command:  # a resilience test found it, which blocks nothing
            return failure.explanation
        return replace(failure.explanation, next=(to_write_off(failure.run, failure.workload),))

    @property
    def cause(self) -> str:
        """The recognised cause in a few words, or else the start of what was observed."""
        observed = f"observed: {self.failure.explanation.observation}"
        return self.failure.cause or shorten(observed, CAUSE_WIDTH, placeholder=" ...")


class FleetFacts(Value):
    """The known facts about a fleet. Each source that could not be read has a line in ``unreadable``.

    - ``monkeys``: whether each monkey that injects faults is in dry-run mode; None if the monkeys are unknown.
    - ``active``, ``stuck``: counts of faults. A failed eviction is not active, even if its workload has not recovered.
    - ``halts``: each has the place where it was set as its ``source``, and the command that lifts it as ``ends``.
    - ``blackout_monkeys``: the monkeys that the ``blackout`` stops; empty if it stops them all.
    """

    agent: Literal["running", "absent", "unknown"]
    monkeys: Mapping[str, bool] | None
    is_dry_run: bool = False
    failures: Sequence[FailureRow] = ()
    active: int = 0
    stuck: int = 0
    unreadable: Sequence[str] = ()
    halts: Sequence[Halt] = ()
    full_ledger: str = ""
    pauses: Sequence[Pause] = ()
    blackout: str = ""
    blackout_monkeys: Sequence[str] = ()
    spent_rates: Sequence[SpentRate] = ()


class FleetSummary(Value):
    """A fleet's ``conditions``, most urgent first. ``holds`` names those that keep it from running as a whole."""

    holds: Sequence[Hold]
    conditions: Sequence[Condition]
    failures: Sequence[FailureRow]
    active: int

    @property
    def state(self) -> str:
        """``running``, or else what holds the fleet back, such as ``paused, blackout``."""
        return ", ".join(self.holds) or "running"

    @property
    def is_alarming(self) -> bool:
        """True if a condition needs a person."""
        return any(condition.hold in ALARMING for condition in self.conditions)

    @property
    def failing(self) -> list[str]:
        """The names of the existing workloads that have an open failure."""
        return list(dict.fromkeys(row.name for row in self.failures if row.failure.is_open and not row.is_deleted))

    def may_run(self, monkey: str) -> bool:
        """Return False if a condition would deny the monkey's next run, which must then not be promised."""
        denying = (Hold.HALTED, Hold.LEDGER_FULL, Hold.PAUSED, Hold.BLACKOUT, Hold.BUDGET_SPENT)
        conditions = (each for each in self.conditions if each.hold in denying and not each.namespace)
        return all(each.monkeys and monkey not in each.monkeys for each in conditions)

    @property
    def counts(self) -> str:
        """A sentence that counts the active faults and the failing workloads."""
        faults = counted(self.active, "active fault") if self.active else "no active faults"
        failing = counted(len(self.failing), "failing workload") if self.failing else "no failing workloads"
        blocked = {row.name for row in self.failures if not row.is_deleted}.difference(self.failing)
        also = f" {counted(len(blocked), 'workload')} blocked until analysed." if blocked else ""
        if Hold.UNKNOWN in self.holds:
            return f"The ledger shows {faults} and {failing}, but it may be incomplete.{also}"
        return f"{faults.capitalize()}, {failing}.{also}"


def summarise(facts: FleetFacts) -> FleetSummary:
    """Return a fleet's summary. The fleet is running only if all was read, and some monkey is free to inject faults."""
    conditions = [*_emergencies(facts), *map(_pause, facts.pauses), *_modes(facts), *_timed_limits(facts)]
    held_monkeys = {monkey for condition in conditions for monkey in condition.monkeys}
    is_every_monkey_held = held_monkeys.issuperset(facts.monkeys or ())
    fleet_wide = (each for each in conditions if not each.namespace and (is_every_monkey_held or not each.monkeys))
    holds = dict.fromkeys(condition.hold for condition in fleet_wide)
    return FleetSummary(list(holds), conditions, facts.failures, facts.active)


def _emergencies(facts: FleetFacts) -> Iterator[Condition]:
    for problem in facts.unreadable:
        yield Condition(Hold.UNKNOWN, problem)
    if facts.stuck:
        text = f"{counted(facts.stuck, 'fault')} could not be reverted, so similar faults are denied"
        yield Condition(Hold.STUCK, text)
    for halt in facts.halts:
        text = f"{describe_halt(halt)} (set in {halt.source})"
        yield Condition(Hold.HALTED, text, Advice("To lift the halt", halt.ends), namespace=halt.scope)
    if facts.full_ledger:
        yield Condition(Hold.LEDGER_FULL, facts.full_ledger)


def _pause(pause: Pause) -> Condition:
    limit = f"monkey {pause.monkey}'s budget.concurrent" if pause.monkey else "safety.budget.concurrent"
    advice = Advice(f"Repair {name_list(pause.workloads)}; each one that recovers frees its slot automatically")
    return Condition(Hold.PAUSED, f"{pause} ({limit})", advice, _only(pause.monkey))


def _modes(facts: FleetFacts) -> Iterator[Condition]:
    if facts.agent == "absent":
        yield Condition(
            Hold.NO_AGENT, f"no scheduled faults are injected until you start an agent with `{simian('run')}`"
        )
    elif facts.monkeys == {}:
        yield Condition(Hold.IDLE, "no monkey that injects faults is configured")
    if facts.is_dry_run:
        yield Condition(Hold.DRY_RUN, "no changes are made until you set `dry_run: false`")
    elif dry := [name for name, is_dry in (facts.monkeys or {}).items() if is_dry]:
        yield Condition(Hold.DRY_RUN, f"`dry_run` is set for {join_first(dry, 5)}", monkeys=dry)


def _timed_limits(facts: FleetFacts) -> Iterator[Condition]:
    if facts.blackout:
        yield Condition(Hold.BLACKOUT, facts.blackout, monkeys=facts.blackout_monkeys)
    for rate in facts.spent_rates:
        limit = f"monkey {rate.monkey}'s budget" if rate.monkey else "safety.budget"
        until = format_time(rate.until, TimeForm.WEEKDAY_MINUTE, round_up=True) if rate.until else "you raise it"
        text = f"{limit}.{rate.name} is {rate.limit}, which allows no more faults until {until}"
        yield Condition(Hold.BUDGET_SPENT, text, monkeys=_only(rate.monkey))


def _only(monkey: str) -> tuple[str, ...]:
    return (monkey,) if monkey else ()
