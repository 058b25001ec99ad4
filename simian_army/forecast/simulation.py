"""Simulate the runs scheduled over several days. Each run's forecast accounts for the faults simulated before it."""

import heapq
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice, repeat, takewhile
from typing import ClassVar, Protocol, cast

from msgspec import Struct, field

from simian_army.core.events.backends import HaltState, HaltSwitch, Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.fault_options import BLAST_RADIUS, TARGET, FaultKinds, FaultOptions
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.kubernetes.pods import Callers
from simian_army.core.model.resilience.names import LAST_TEST
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.protocols import ConfiguredMonkey, FaultKind, Guard, Scene
from simian_army.core.util.values import LazyMapping, Value, replace
from simian_army.engine.check import history_start
from simian_army.engine.conformity.history import add_history
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guard_options import GuardOptions, HistoryStart
from simian_army.engine.decisions.guards import Guards
from simian_army.engine.due_after import OptInHistory
from simian_army.engine.find import find_and_warn
from simian_army.engine.model import CheckedFault
from simian_army.forecast.lasting_denials import LastingDenials
from simian_army.forecast.ledger import SimulatedLedger
from simian_army.forecast.one_run import Forecast, FrozenClock, ScreenedCandidates, Screening, forecast_screened
from simian_army.forecast.platform import CachedPlatform, PreparedFault
from simian_army.results.fleet.ramp_up import StageTracker
from simian_army.scheduler.monkeys import LONGEST_SERIES

FIRES = 20_000
"""The maximum number of runs in one forecast, which bounds its time and memory for a very frequent schedule."""


class FireList(Value):
    """Lists the times between ``start`` and ``until`` (both exclusive) at which monkeys are scheduled to run."""

    upcoming: Callable[[str, datetime], Iterator[datetime]]
    start: datetime
    until: datetime

    def of(self, name: str) -> Iterator[datetime]:
        """Return the scheduled run times of a single monkey."""
        return takewhile(lambda at: at < self.until, self.upcoming(name, self.start))

    def all(self, names: Iterable[str]) -> Iterator[tuple[datetime, str]]:
        """Return the run times of all named monkeys, ordered by time and then by position in ``names``."""
        order = {name: position for position, name in enumerate(names)}
        schedules = [zip(self.of(name), repeat(position), repeat(name)) for name, position in order.items()]
        return ((at, name) for at, _, name in heapq.merge(*schedules))


class HeldTargetGuard(Value):
    """Deny faults on a target that already has an active fault from another run."""

    name: ClassVar[str] = "lock"
    tenant_text: ClassVar[str] = "the target already had an active fault"
    temporary: ClassVar[bool] = True
    simulated_ledger: SimulatedLedger

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if its target already has an active fault."""
        run = self.simulated_ledger.holder(scene.fault.target.id)  # may be a simulated run, so its ID is not shown
        reason = (
            "an earlier run's fault would still be active on the target" if run else "the target has no active fault"
        )
        return Decision(self.name, not run, reason)


class CachedGuard(Value):
    """Wraps a guard whose decision never changes, and caches it for each monkey and target."""

    guard: Guard
    cached_platforms: Mapping[str, CachedPlatform]

    @property
    def name(self) -> str:
        return self.guard.name

    @property
    def setting(self) -> str:
        return GuardOptions.of(self.guard).setting

    @property
    def looks_back_to(self) -> HistoryStart | None:
        return GuardOptions.of(self.guard).looks_back_to

    def __call__(self, scene: Scene) -> Decision:
        target = scene.fault.target
        cached_platform = self.cached_platforms[target.platform]
        return cached_platform.once((self.name, scene.entry, target.id), lambda: self.guard(scene))


class CachedHalts(Struct):
    """Caches the current halts (emergency stops), so that a forecast does not reread them for every simulated run."""

    halts: HaltSwitch
    _states: dict[tuple[str, Collection[str]], HaltState] = field(default_factory=dict)

    def read_now(self, platform: str = "", scopes: Collection[str] = ()) -> HaltState:
        key = platform, frozenset(scopes)
        if key not in self._states:
            self._states[key] = self.halts.read_now(platform, scopes)
        return self._states[key]

    def last_read(self, platform: str = "", scopes: Collection[str] = (), max_wait: float = 0.0) -> HaltState:
        del max_wait
        return self.read_now(platform, scopes)

    def refresh(self) -> None:
        """Do nothing, since a forecast assumes that the halts do not change."""

    def new_events(self) -> Sequence[AuditEvent]:
        return ()


class Retests(Protocol):
    """The retests that owners have requested; see ``agent/retest_queue.py``."""

    def monkey_for(self, context: EngineContext, monkey: ConfiguredMonkey, at: datetime) -> ConfiguredMonkey:
        """Return the monkey for a scheduled run, which may be a retest."""
        ...

    def next_retest(self, context: EngineContext, monkey: ConfiguredMonkey, began: datetime) -> ConfiguredMonkey | None:
        """Return the monkey for the next retest after the scheduled run at ``began``, if one may start now."""
        ...


class Simulation(Struct):
    """Simulates several days of scheduled runs in chronological order, without writing anything.

    It assumes that the targets do not change, and that no fault causes harm. Each run takes into account the faults
    that earlier runs would inject.

    In reality, some faults destroy their targets, and the IDs of the replacements cannot be predicted. ``inexact``
    names the monkeys whose forecasts are only approximate for this reason. The waiting ``retests`` follow each
    scheduled run. For each monkey, ``_series`` has when the next one is due, and the time of that scheduled run.
    """

    context: EngineContext
    simulated_ledger: SimulatedLedger
    monkeys: Mapping[str, ConfiguredMonkey]
    screenings: Mapping[str, Screening]
    cached_platforms: Mapping[str, CachedPlatform]
    inexact: set[str] = field(default_factory=set)
    retests: Retests | None = None
    _series: dict[str, tuple[datetime, datetime]] = field(default_factory=dict)
    _lasting: dict[str, LastingDenials] = field(default_factory=dict)

    @classmethod
    def of(
        cls,
        context: EngineContext,
        monkeys: Mapping[str, ConfiguredMonkey],
        now: datetime,
        listed: Mapping[str, Sequence[Target]] | None = None,
    ) -> Simulation:
        """Start a simulation from the state at ``now``. ``listed`` has each monkey's targets, if already known.

        Raises:
            PlatformError: the targets could not be listed.
            LedgerError: the ledger could not be read.
        """
        ledger = SimulatedLedger(context.ledger, now, history_start(context, now))
        platforms = {
            monkey.platform.name: CachedPlatform(monkey.platform, ledger.affected) for monkey in monkeys.values()
        }
        targets = listed or {name: _find_targets(context, monkey) for name, monkey in monkeys.items()}
        return cls(
            _simulated_context(context, ledger, platforms),
            ledger,
            {name: replace(monkey, platform=platforms[monkey.platform.name]) for name, monkey in monkeys.items()},
            {name: Screening(monkey, targets[name]) for name, monkey in monkeys.items()},
            platforms,
            inexact=set(monkeys) if ledger.active else set(),
        )

    def fires(self, days: FireList) -> Iterator[Forecast]:
        """Yield a forecast for each run that is scheduled in ``days``, up to a limit of ``FIRES`` runs.

        Runs that are scheduled for the same time are simulated in the order in which their monkeys are configured.

        Raises:
            PlatformError: a platform could not be read.
            LedgerError: the ledger could not be read.
        """
        # The agent skips every run during a halt. For monkeys that inject faults, the halt guard explains this.
        names = [
            name
            for name, monkey in self.monkeys.items()
            if monkey.plugin.needs.faults or not self.context.halts.read_now().halt
        ]
        for at, name in islice(days.all(names), FIRES):
            yield from self.retests_before(at)
            yield self.fire(name, at)
        yield from self.retests_before(days.until)

    def fire(self, name: str, at: datetime) -> Forecast:
        """Simulate the named monkey's run at the time ``at``, and return its forecast.

        Simulate runs in chronological order, because each run takes the faults of earlier runs into account.
        """
        context = self._advance(at)
        monkey = self.retests.monkey_for(context, self.monkeys[name], at) if self.retests else self.monkeys[name]
        forecast = self._run(context, monkey)
        self._await_verdict(forecast.run, at)
        return forecast

    def fire_only_retests(self, name: str, at: datetime) -> Iterator[Forecast]:
        """Yield the retests that a scheduled run would start if its random choice found nothing."""
        context = self._advance(at)
        self._series[name] = at, at
        if self.retests and (monkey := self.retests.monkey_for(context, self.monkeys[name], at)).retest:
            forecast = self._run(context, monkey)
            self._await_verdict(forecast.run, at)
            yield forecast
        yield from self.retests_before(at + LONGEST_SERIES)

    def retests_before(self, until: datetime) -> Iterator[Forecast]:
        """Yield the retests that follow the scheduled runs so far, and that start before ``until``."""
        while self.retests and self._series:
            name = min(self._series, key=self._series.__getitem__)
            at, began = self._series[name]
            if at >= until:
                return
            del self._series[name]
            context = self._advance(at)
            if retest := self.retests.next_retest(context, self.monkeys[name], began):
                forecast = self._run(context, retest)
                if not (retest.approval or forecast.run.dry_run):
                    self._await_verdict(forecast.run, began)
                yield replace(forecast, exact=False)  # its time, and so its ID, depend on the previous verdict

    def _advance(self, at: datetime) -> EngineContext:
        self.simulated_ledger.advance(at)
        return replace(self.context, clock=FrozenClock(at))

    def _await_verdict(self, run: Run, began: datetime) -> None:
        self._series[run.entry] = self.simulated_ledger.judged_by(run), began

    def _run(self, context: EngineContext, monkey: ConfiguredMonkey) -> Forecast:
        name = monkey.name
        is_exact = name not in self.inexact
        screened = self.screenings[name].at(context, self.simulated_ledger.hidden)
        lasting = self._lasting.setdefault(name, LastingDenials(context.ledger))
        if monkey.retest:
            targets = [target for target in screened.candidates.found if target.id in monkey.only_targets]
            retested = screened._replace(candidates=replace(screened.candidates, eligible=targets))
            forecast = forecast_screened(context, monkey, retested, self._begin)
        elif _orders_by_last_test(monkey):
            forecast = forecast_screened(context, monkey, self._with_simulated_tests(screened), self._begin, lasting)
            if forecast.rates is None:  # share the candidates between runs, instead of storing a copy for each
                forecast = replace(forecast, candidates=screened.candidates)
        else:
            forecast = forecast_screened(context, monkey, screened, self._begin, lasting)
        due_after = context.due_after
        if monkey.plugin.needs.faults and (due_after.fleet or due_after.monkeys):
            due_after.opted.remember(screened.candidates.eligible, EventFactory(context.clock, "plan"), name)
        return replace(forecast, exact=is_exact)

    def _with_simulated_tests(self, screened: ScreenedCandidates) -> ScreenedCandidates:
        """Update each workload's last test, so that workloads take turns as they do in the agent."""

        def updated(target: Target) -> Target:
            ended = self.simulated_ledger.tested.get(target.id)
            if ended is None:
                return target
            last_test = ended.timestamp(), target.facts.get(REVISION) or ""
            return replace(target, facts={**target.facts, LAST_TEST: last_test})

        eligible = [updated(target) for target in screened.candidates.eligible]
        return ScreenedCandidates(replace(screened.candidates, eligible=eligible), screened.neighbours)

    def _begin(self, run: Run, checked: CheckedFault) -> None:
        if run.dry_run and self._has_live_monkey():
            return  # a dry run must not use up a live monkey's budget; otherwise it is planned as if it were live
        fault = checked.fault
        options = self.context.kinds.options[checked.fault.kind]
        expected = timedelta(seconds=checked.planned_tests.expected if checked.planned_tests else 0)
        self.simulated_ledger.begin(run, fault, hides=options.hides_target, expected=expected)
        if fault.is_test:  # its duration is an estimate
            self.inexact.add(run.entry)
        gone = _destroyed(options, fault)  # their replacements have ids that are not known yet
        self.inexact |= {name for name, screening in self.screenings.items() if not gone.isdisjoint(screening.ids)}

    def _has_live_monkey(self) -> bool:
        monkeys = self.monkeys.values()
        return any(monkey.plugin.needs.faults and not self.context.is_dry_run(monkey) for monkey in monkeys)


def _orders_by_last_test(monkey: ConfiguredMonkey) -> bool:
    return any(LAST_TEST in selector.facts for selector in monkey.selectors)


def _find_targets(context: EngineContext, monkey: ConfiguredMonkey) -> Sequence[Target]:
    """Return a monkey's targets, with their history if it can affect which of them get a fault."""
    targets = find_and_warn(monkey)
    return add_history(context, monkey, targets) if monkey.plugin.needs.faults else targets


def _destroyed(options: FaultOptions, fault: Fault) -> frozenset[str]:
    """Return the IDs of the targets that a fault destroys."""
    stopped = options.stopped_by(fault)
    if stopped == BLAST_RADIUS:
        return frozenset(other.id for other in fault.others)
    if stopped == TARGET and not options.reversible:
        return frozenset({fault.target.id})
    return frozenset()


def _simulated_context(
    context: EngineContext,
    simulated_ledger: SimulatedLedger,
    cached_platforms: Mapping[str, CachedPlatform],
) -> EngineContext:
    """Return a copy of the context that uses the simulated ledger and the cached platforms."""
    ledger = cast(Ledger, simulated_ledger)
    guards = _simulated_guards(context.guards, cached_platforms)
    held = frozenset(fault.attempt.target for fault in simulated_ledger.active)

    def is_held_now(target: Target) -> bool:
        """Return True if the target has an active fault in the real ledger."""
        faults = simulated_ledger.real.open_faults()
        return any(intent.target == target.id and phase is not Phase.STUCK for intent, phase in faults)

    def prepared_fault(name: str) -> FaultKind | None:
        """Wrap a fault kind for the forecast. Return None if no simulated monkey uses its platform."""
        kind = context.kinds[name]
        cached = cached_platforms.get(kind.platform)
        return cast(FaultKind, PreparedFault(kind, cached, held, is_held_now)) if cached else None

    def find_callers(targets: Sequence[Target]) -> Callers:
        cached = cached_platforms[targets[0].platform]
        key = "callers", *(target.id for target in targets)
        return cached.once(key, lambda: context.find_callers(targets))

    due_after = replace(context.due_after, ledger=ledger, opted=OptInHistory(ledger))
    return replace(
        context,
        kinds=FaultKinds(LazyMapping(context.kinds, prepared_fault), built_in=context.kinds.built_in),
        guards=Guards([*guards, HeldTargetGuard(simulated_ledger)]),
        ledger=ledger,
        halts=CachedHalts(context.halts),
        find_callers=find_callers,
        due_after=due_after,
        stages=StageTracker(ledger, context.stages.stages, cluster_uid=context.stages.cluster_uid),
    )


def _simulated_guards(guards: Guards, cached_platforms: Mapping[str, CachedPlatform]) -> list[Guard]:
    """Return the guards for a forecast, with a cache for those whose decision for a selected target never changes."""
    return [
        CachedGuard(guard, cached_platforms) if options.same_later and not options.early else guard
        for guard, options in zip(guards, guards.options, strict=True)
    ]
