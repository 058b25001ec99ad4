"""Gather the facts for a fleet's summary, for `simian status` and the console."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta

from simian_army.actions.check.earlier_ledgers import ForgottenLedger
from simian_army.actions.open_days import OpenDay
from simian_army.agent.config_in_force import Leader
from simian_army.app.context import Context
from simian_army.app.limits import budget_guard
from simian_army.app.queries.current_blackout import CurrentBlackout
from simian_army.app.queries.failing_workloads import FailingWorkloads
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.entities import Halt
from simian_army.core.plugins.discovery import CONFORMITY
from simian_army.core.util.values import Value, replace
from simian_army.recovery.watchdog.state import KnownFault, WatchdogState, known_faults
from simian_army.results.fleet.fleet_summary import FleetFacts, FleetSummary, summarise
from simian_army.safety.halts.reader import SourceAnswer

WHEN = frozenset({"monkeys", "safety", "timezone"})
"""The settings that decide when monkeys run."""


class FleetState(Value):
    """A snapshot of the fleet's leader, halts, watchdog records and unfinished game days.

    ``forgotten`` lists any previous ledgers whose events were not carried over to the current one.
    ``remote`` names an in-cluster agent that uses a different ledger.
    Each ``*_error`` field holds an error message if the corresponding value could not be read.
    """

    leader: Leader | None
    leader_error: str
    halts: Sequence[SourceAnswer]
    halts_error: str
    watchdog: WatchdogState
    forgotten: Sequence[ForgottenLedger]
    forgotten_error: str
    days: Sequence[OpenDay]
    remote: str = ""

    @property
    def fleet_halt(self) -> Halt | None:
        """The halt that applies to the whole fleet, or None."""
        return fleet_halt_in(self.halts)

    @property
    def halted_namespaces(self) -> list[str]:
        """The namespaces in which a namespace-level halt is set."""
        return sorted({halt.scope for answer in self.halts for halt in answer.halts if halt.scope})

    def doubts(self) -> Iterator[str]:
        """Yield the reasons why an active fault could be missing from both the ledger and the watchdog's records."""
        if self.watchdog.error:
            yield f"the watchdog's records cannot be read: {self.watchdog.error}"
        if self.leader_error:
            yield f"cannot determine whether an agent is running: {self.leader_error}"
        if self.forgotten_error:
            yield f"cannot check whether faults were recorded in another ledger: {self.forgotten_error}"
        if self.remote:
            yield (
                f"the agent {self.remote} runs in the cluster, and its ledger is not reachable from here; "
                "for the full status, run this command with `kubectl simian`"
            )
        elif self.leader and self.leader.config is None:
            yield f"the current leader, {self.leader.name}, uses a different ledger or runs an older version"
        yield from (f"{each}: {each.advice}" for each in self.forgotten if each.in_force)

    def unreadable_halts(self) -> Iterator[str]:
        """Yield the reasons why a halt could have been missed."""
        if self.halts_error:
            yield f"cannot check for halts: {self.halts_error}"
        for answer in self.halts:
            if answer.trouble:
                yield f"cannot check for a halt in {answer.source.where}: {answer.trouble}"


def fleet_halt_in(answers: Sequence[SourceAnswer]) -> Halt | None:
    """Return the first fleet-wide halt reported by the given halt sources."""
    return next((halt for answer in answers for halt in answer.halts if not halt.scope), None)


def active_faults(context: Context, watchdog: WatchdogState) -> list[KnownFault]:
    """Return the faults in the ledger and the watchdog's records, except for failed ones that merely await a repair."""
    attempts = context.ledger.attempts(context.clock.now())
    unrecovered = {(attempt.run, attempt.target) for attempt in attempts if attempt.is_unrecovered}
    faults = known_faults(context.ledger.open_faults(), watchdog)
    return [fault for fault in faults if (fault.run, fault.target) not in unrecovered]


def read_summary(
    context: Context,
    state: FleetState,
    faults: Sequence[KnownFault],
    failing: FailingWorkloads,
    blackout: CurrentBlackout | None,
) -> FleetSummary:
    """Return the fleet's summary.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    now = context.clock.now()
    settings = context.loaded.settings
    budget = budget_guard(settings)
    recent = context.ledger.attempts(budget.looks_back_to(now))
    short = {(each.run, name) for each in recent if each.is_unrecovered for name in (each.group, *each.groups)}
    rows = [replace(row, is_unrecovered=(row.failure.run, row.failure.workload) in short) for row in failing.rows]
    unread = read_gaps(context, (monkey.name for monkey in settings.monkeys))
    gaps = (f"monkey {name} could not read {gap}" for name, missing in unread.items() for gap in missing)
    config = state.leader.config if state.leader else None
    has_agent = state.leader is not None and not (config and config.by_command)

    facts = FleetFacts(
        agent="unknown" if state.leader_error or state.remote else "running" if has_agent else "absent",
        monkeys=None,
        is_dry_run=config.dry_run if config else settings.dry_run and not has_agent,
        failures=rows,
        active=sum(not fault.proof for fault in faults),
        stuck=sum(fault.phase == Phase.STUCK for fault in faults),
        unreadable=[*state.doubts(), *state.unreadable_halts(), *filter(None, [failing.error]), *gaps],
        halts=[
            replace(halt, source=answer.source.where, ends=answer.source.command(halt.scope))
            for answer in state.halts
            for halt in answer.halts
        ],
        full_ledger="" if state.remote else context.ledger.database.describe_if_full(),
    )
    if config and WHEN.intersection(config.different):  # this file's limits say nothing about that agent
        problem = f"cannot check the budget and blackouts: {config.text(context.zone)}"
        return summarise(replace(facts, unreadable=[*facts.unreadable, problem]))

    facts = replace(
        facts,
        monkeys={monkey.name: monkey.dry_run for monkey in settings.monkeys if monkey.use != CONFORMITY},
        pauses=budget.pauses(recent),
        spent_rates=list(budget.spent_rates(recent, now)),
    )
    if blackout and blackout.windows:
        next_run = f"; next allowed run: {blackout.next_run_text}" if blackout.runs and not facts.pauses else ""
        facts = replace(facts, blackout=blackout.text + next_run, blackout_monkeys=blackout.monkeys)
    elif blackout:
        facts = replace(facts, unreadable=[*facts.unreadable, blackout.text])
    return summarise(facts)


def read_gaps(context: Context, monkeys: Iterable[str]) -> dict[str, list[str]]:
    """Return the namespaces, regions or servers that each monkey could not read in its latest run.

    Only runs from the past 24 hours are considered. A run on one target may have read only its namespace, so it
    clears no gap.
    """
    since = context.clock.now() - timedelta(days=1)
    gaps = {}
    for monkey in monkeys:
        runs = context.ledger.read({"entry": monkey, "phase": Phase.FIRED}, since=since, newest_first=True)
        real = (run for run in map(RunData.of, runs) if not run.is_rehearsal)
        latest = next((run for run in real if run.gaps or not run.is_single), None)
        if latest and latest.gaps:
            gaps[monkey] = list(latest.gaps)
    return gaps
