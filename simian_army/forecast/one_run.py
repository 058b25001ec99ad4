"""Predict what one future run will do, by selecting targets and checking guards without injecting any faults."""

import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Target
from simian_army.core.model.targets import SortedTargets
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.context import EngineContext
from simian_army.engine.due_after import Due
from simian_army.engine.find import sorted_by_id
from simian_army.engine.model import Candidates, CheckedFault, Neighbours
from simian_army.engine.prepare import prepare_fault
from simian_army.engine.screen import screen_targets
from simian_army.engine.select import SelectedFaults, new_run, select_targets
from simian_army.forecast.lasting_denials import LastingDenials
from simian_army.results.fleet.ramp_up import Exposure


@dataclass(frozen=True, slots=True)
class Forecast:
    """The forecast of one future run, based on the targets' current state.

    - ``faults``: the faults that would be injected. ``refused``: those that would be denied.
    - ``due``: the groups that have priority because they have gone too long without a fault.
    - ``exposure``: how many targets the monkey may select at the current stage of its gradual ramp-up.
    - ``rates``: each group's average number of faults per run; None if faults are spread evenly over all targets.
    - ``exact``: False if the real run may select other targets, for example because an earlier fault replaces a pod.
    - ``reports_only``: True if the monkey is read-only.
    """

    run: Run
    candidates: Candidates
    faults: Sequence[CheckedFault]
    refused: Sequence[CheckedFault]
    due: Due = field(default_factory=Due)
    exposure: Exposure = field(default_factory=Exposure)
    exact: bool = True
    reports_only: bool = False
    rates: Mapping[str, float] | None = None

    @property
    def entry(self) -> str:
        """The name of the monkey."""
        return self.run.entry

    @property
    def at(self) -> datetime:
        """The time for which the run is scheduled."""
        return self.run.at


class ScreenedCandidates(NamedTuple):
    """A monkey's targets after they have been checked for eligibility.

    ``candidates`` holds the results of the eligibility check. ``neighbours`` indexes all targets, eligible or not, so
    that guards can look up the rest of a target's group.
    """

    candidates: Candidates
    neighbours: Neighbours


class FrozenClock(Value):
    """A clock that always shows the same time."""

    at: datetime

    def now(self) -> datetime:
        """Return the fixed time."""
        return self.at

    def monotonic(self) -> float:
        """Return 0: no time passes."""
        return 0.0

    def wait(self, event: threading.Event, seconds: float) -> bool:
        """Return whether the event is set, without waiting."""
        del seconds
        return event.is_set()


def forecast(context: EngineContext, monkey: ConfiguredMonkey, at: datetime, targets: Sequence[Target]) -> Forecast:
    """Simulate the run scheduled for ``at``, stopping before the injection. Nothing is written.

    Raises:
        PlatformError, LedgerError: a step could not read the platform or the ledger.
    """
    context = replace(context, clock=FrozenClock(at))  # a current blackout may be over by then
    candidates = screen_targets(context, monkey, sorted_by_id(targets))
    return forecast_screened(context, monkey, ScreenedCandidates(candidates, Neighbours.of(candidates)))


def forecast_screened(
    context: EngineContext,
    monkey: ConfiguredMonkey,
    screened: ScreenedCandidates,
    on_injection: Callable[[Run, CheckedFault], None] = lambda _run, _checked: None,
    lasting: LastingDenials | None = None,
) -> Forecast:
    """Forecast a run that starts at ``context.clock.now()``, given targets that are already known to be eligible.

    ``on_injection`` is called for each fault that would be injected, before the next one is selected. ``lasting``
    has the denials of this monkey's earlier runs.

    Raises:
        PlatformError, LedgerError: the platform or the ledger cannot be read.
    """
    run = new_run(context, monkey, context.clock.now())
    selection = select_targets(context, monkey, run, screened.candidates)
    reports_only = not monkey.plugin.needs.faults
    selected = SelectedFaults(selection)
    results = list[CheckedFault]()
    proposed = () if reports_only else selected
    lasting = lasting or LastingDenials(context.ledger)
    for fault in proposed:
        # A run's first fault is always checked, to find a denial that ends the whole run, such as a blackout.
        checked = lasting.find(fault, run.at) if results else None
        if checked is None:
            checked = prepare_fault(context, monkey, check_fault(context, monkey, fault, screened.neighbours))
            lasting.remember(checked, run.at)
        if checked.taken:
            on_injection(run, checked)
        selected.count(checked)
        results.append(replace(checked, scene=None))
    return Forecast(
        run,
        selection.candidates,
        faults=[result for result in results if result.taken],
        refused=[result for result in results if not result.taken],
        due=selection.due,
        exposure=selection.exposure,
        reports_only=reports_only,
        rates=selection.rates,
    )


@dataclass(slots=True)
class Screening:
    """Tracks which of a monkey's targets are eligible for a fault as the simulated time advances.

    A target is rechecked only if its eligibility can change over time.
    """

    monkey: ConfiguredMonkey
    found: Sequence[Target]
    ids: frozenset[str] = field(init=False)
    _neighbours: Neighbours = field(init=False)
    _candidates: Candidates = field(init=False)
    _always_eligible: set[str] = field(default_factory=set, init=False)
    _spared: Counter[tuple[str, str]] = field(default_factory=Counter, init=False)
    _changing: Sequence[Target] = field(init=False)

    def __post_init__(self) -> None:
        self.found = sorted_by_id(self.found)
        self.ids = frozenset(target.id for target in self.found)
        self._candidates = Candidates(self.found, (), Counter())
        self._changing = self.found
        self._neighbours = Neighbours.of(self._candidates)

    def at(self, context: EngineContext, hidden: frozenset[str]) -> ScreenedCandidates:
        """Return the targets that are eligible for a fault at the simulated time, which ``context.clock`` provides.

        Targets whose IDs are in ``hidden`` are left out.
        """
        if self._changing:
            self._screen(context)
        gone = hidden & self.ids
        if not gone:
            return ScreenedCandidates(self._candidates, self._neighbours)
        remaining = [target for target in self.found if target.id not in gone]
        eligible = SortedTargets(target for target in self._candidates.eligible if target.id not in gone)
        candidates = Candidates(remaining, eligible, self._candidates.spared)
        return ScreenedCandidates(candidates, replace(self._neighbours, hidden=gone))

    def _screen(self, context: EngineContext) -> None:
        """Update ``_candidates`` for the simulated time, by screening the targets that have no final decision yet."""
        now = context.clock.now()
        # Screening runs only the `early` guards. Unless a guard's decision is constant (`same_later`), its `changes`
        # returns when the decision on a target may next change, or None for never.
        change_tests = [
            options.changes for options in context.guards.options if options.early and not options.same_later
        ]

        def may_change(target: Target) -> bool:
            return any(changes(target, now) for changes in change_tests)

        still_changing = [target for target in self._changing if may_change(target)]
        changing_ids = {target.id for target in still_changing}

        # The other targets get their final decision now, and are never screened again.
        unchanging = [target for target in self._changing if target.id not in changing_ids]
        settled = screen_targets(context, self.monkey, unchanging)
        self._always_eligible |= {target.id for target in settled.eligible}
        self._spared += settled.spared

        provisional = screen_targets(context, self.monkey, still_changing)
        eligible_ids = self._always_eligible | {target.id for target in provisional.eligible}
        eligible = SortedTargets(target for target in self.found if target.id in eligible_ids)
        self._candidates = Candidates(self.found, eligible, self._spared + provisional.spared)
        self._changing = still_changing
