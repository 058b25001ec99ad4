"""Estimate how often each group, such as a Deployment, is targeted.

Each group gets two figures: its number of faults in this forecast, which depends on the random seed, and its expected
weekly average, which does not.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from datetime import timedelta
from math import ceil, inf

from msgspec import Struct, field

from simian_army.core.model.targets import group_label
from simian_army.core.util.values import Value
from simian_army.engine.model import Candidates
from simian_army.forecast.one_run import Forecast

WEEK = timedelta(days=7)


class Frequency(Value):
    """How often faults are injected into a group, such as a workload.

    ``planned`` counts the group's faults in this forecast, and ``expected`` is the weekly average.
    """

    planned: int
    expected: float


class FrequencyEstimate(Struct):
    """Estimates how often each group, such as a Deployment, will receive a fault.

    Targets are picked at random, so a real run may not pick the same ones as its forecast. The estimate therefore
    divides the predicted number of faults among all the candidates:

    - By default, every eligible target gets an equal share.
    - If the monkey selects one target per group, every group gets an equal share.
    - If the monkey sets a rate for each group, the shares are proportional to those rates.

    A group is left out if it is lastingly ``denied`` and has no planned faults. No group's share exceeds what its
    cooldown allows; ``cooldowns`` has that length by monkey.
    """

    denied: AbstractSet[str] = frozenset()
    cooldowns: Mapping[str, timedelta] = field(default_factory=dict)
    _shares: dict[tuple[str, int, bool], float] = field(default_factory=dict)
    _candidates: dict[int, Candidates] = field(default_factory=dict)
    _planned: Counter[str] = field(default_factory=Counter)
    _paced: list[tuple[str, float, Mapping[str, float]]] = field(default_factory=list)

    def add(self, run: Forecast) -> None:
        """Add one run's forecast to the estimate."""
        self._planned.update(group_label(checked_fault.fault.target) for checked_fault in run.faults)
        if not run.faults or run.run.retest:
            return
        if run.rates is not None:
            self._paced.append((run.entry, len(run.faults), run.rates))
            return
        is_per_group = any(checked_fault.fault.slot for checked_fault in run.faults)
        key = run.entry, id(run.candidates), is_per_group
        self._candidates[id(run.candidates)] = run.candidates  # keeps the object alive, as its id is the key
        self._shares[key] = self._shares.get(key, 0.0) + len(run.faults)

    def over(self, days: timedelta, weekly: Mapping[str, float]) -> Mapping[str, Frequency]:
        """Return the fault frequency of each group that could be targeted, highest expected frequency first.

        ``days`` is the length of the forecast, from which the expected number of faults is scaled to one week.
        If ``weekly`` has a monkey's average, its groups share that instead, so that they add up to the plan's summary.
        """
        excluded = self.denied - self._planned.keys()
        by_monkey = defaultdict[str, Counter[str]](Counter)
        for monkey, fault_count, weights in self._weighted_faults():
            possible = {group: weight for group, weight in weights.items() if group not in excluded}
            total_weight = sum(possible.values()) or 1.0
            by_monkey[monkey].update({group: fault_count * weight / total_weight for group, weight in possible.items()})

        expected = Counter[str]()
        for monkey, shares in by_monkey.items():
            cooldown = self.cooldowns.get(monkey)
            most = days / cooldown if cooldown else inf
            if monkey in weekly and shares.total():
                expected.update(_capped(shares, weekly[monkey] * (days / WEEK), most))
            else:
                expected.update(_capped(shares, shares.total(), ceil(most) if cooldown else inf))

        order = sorted(expected, key=lambda group: (-expected[group], -self._planned[group], group))
        return {group: Frequency(self._planned[group], expected[group] * (WEEK / days)) for group in order}

    def _weighted_faults(self) -> list[tuple[str, float, Mapping[str, float]]]:
        """Return tuples of a monkey, a number of faults, and the weights by which the groups share those faults."""
        weighted = list(self._paced)  # runs with a rate for each group already have their weights
        for (monkey, candidates_id, is_per_group), fault_count in self._shares.items():
            group_sizes = Counter(group_label(target) for target in self._candidates[candidates_id].eligible)
            # A monkey picks either among groups, which are then equally likely, or among targets.
            weights = dict.fromkeys(group_sizes, 1) if is_per_group else group_sizes
            weighted.append((monkey, fault_count, weights))
        return weighted


def _capped(shares: Counter[str], faults: float, most: float) -> dict[str, float]:
    """Divide ``faults`` among the groups in proportion to their shares, but give none more than ``most``."""
    faults_left = faults
    weight_left = float(shares.total())
    for _, share in shares.most_common():
        if not share or faults_left * share <= most * weight_left:
            break
        faults_left -= most
        weight_left -= share
    scale = faults_left / weight_left if weight_left > 0 else 1.0
    return {group: min(share * scale, most) for group, share in shares.items()}
