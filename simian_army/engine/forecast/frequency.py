"""Estimate how often each group gets a fault: in the planned period, and on average over all random seeds."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from datetime import timedelta

from msgspec import Struct, field

from simian_army.core.guards import denials
from simian_army.core.targets import group_label
from simian_army.core.values import Value
from simian_army.engine.forecast.one_run import Forecast
from simian_army.engine.outcome import Candidates, CheckedFault

WEEK = timedelta(days=7)


class Frequency(Value):
    """How often a group gets faults: ``planned`` is the count in the forecast, and ``expected`` the weekly average."""

    planned: int
    expected: float


class FrequencyEstimate(Struct):
    """Estimates how often each group gets a fault, from the forecasts of many runs.

    Each run picks its targets at random, so the estimate divides a fault's probability evenly among all eligible
    targets. If the monkey selects one target from each group, the probability is divided among the groups instead. If
    the monkey sets a rate for each group, the groups are weighted by those rates. A group gets no share if it has no
    planned fault and is permanently denied by a guard.
    """

    temporary: frozenset[str] = frozenset()
    _shares: dict[tuple[int, bool], float] = field(default_factory=dict)
    _candidates: dict[int, Candidates] = field(default_factory=dict)
    _planned: Counter[str] = field(default_factory=Counter)
    _refused: set[str] = field(default_factory=set)
    _tried: set[str] = field(default_factory=set)
    _paced: list[tuple[float, Mapping[str, float]]] = field(default_factory=list)

    def add(self, run: Forecast) -> None:
        """Add the forecast of one run."""
        self._planned.update(group_label(checked_fault.fault.target) for checked_fault in run.faults)
        for checked_fault in run.refused:
            self.add_refused(checked_fault)
        if not run.faults:
            return
        if run.rates is not None:
            self._paced.append((len(run.faults), run.rates))
            return
        grouped = any(checked_fault.fault.slot for checked_fault in run.faults)
        key = id(run.candidates), grouped
        self._candidates[id(run.candidates)] = run.candidates  # keeps the object alive, as its id is the key
        self._shares[key] = self._shares.get(key, 0.0) + len(run.faults)

    def add_refused(self, checked_fault: CheckedFault) -> None:
        """Exclude a denied fault's group from the estimate, unless the denial is temporary.

        A denial by one of the ``temporary`` guards still counts as permanent if the suggested fix is of type ``other``
        (for example, adding replicas).
        """
        self._tried.add(group_label(checked_fault.fault.target))
        for verdict in denials(checked_fault.verdicts):
            if verdict.guard not in self.temporary or (verdict.fix and verdict.fix.change == "other"):
                self._refused.add(group_label(checked_fault.fault.target))

    @property
    def tried(self) -> Collection[str]:
        """The groups in which at least one run selected a target."""
        return self._tried | self._planned.keys()

    def over(self, days: timedelta) -> Mapping[str, Frequency]:
        """Return the fault frequency of each group that could get a fault, highest expected frequency first."""
        expected, excluded = Counter[str](), self._refused - self._planned.keys()
        shared: list[tuple[float, Mapping[str, float]]] = list(self._paced)
        for (candidates_id, grouped), faults in self._shares.items():
            sizes = Counter(group_label(target) for target in self._candidates[candidates_id].eligible)
            shared.append((faults, {group: 1 if grouped else size for group, size in sizes.items()}))
        for faults, weights in shared:
            possible = {group: weight for group, weight in weights.items() if group not in excluded}
            total = sum(possible.values()) or 1.0
            expected.update({group: faults * weight / total for group, weight in possible.items()})
        order = sorted(expected, key=lambda group: (-expected[group], -self._planned[group], group))
        return {group: Frequency(self._planned[group], expected[group] * (WEEK / days)) for group in order}
