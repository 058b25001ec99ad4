"""The chaos monkey: selects random targets and proposes a fault for each."""

from collections.abc import Iterable, Sequence
from random import Random
from typing import ClassVar

from simian_army import Fault, Json, Needs, Pace, Target
from simian_army.core.util.values import replace
from simian_army.monkeys.kube_monkey_labels import KUBE_MONKEY, pace_from_labels
from simian_army.monkeys.random_draw import (
    DEFAULT_MODE,
    PER_GROUP,
    Mode,
    count_for,
    group_of,
    shuffled,
    shuffled_by_group,
)
from simian_army.monkeys.weighted_faults import (
    NO_PARAMS,
    WeightedFault,
    parse_fault_name,
    parse_fault_params,
    parse_faults,
    propose_fault,
)

DEFAULT_FAULT = "pod-evict"


class ChaosMonkey:
    """Select random targets and propose a fault for each.

    Args:
        fault: name of the fault; `pod-evict` if neither this nor `faults` is given.
        params: parameters of the fault.
        faults: several faults to choose from, each `{fault: NAME, weight: N, params: {...}}`; the default weight is 1.
            Each target gets one of the faults that apply to it, chosen in proportion to the weights.
        mode: how many eligible targets to select: `all`, `one-per-group`, `{fixed: N}`, `{fixed-percent: P}` or
            `{random-max-percent: P}` (0 to P percent). Counts are rounded down.
        labels: set to `kube-monkey` to take the frequency and the number of pods from each workload's kube-monkey
            labels.

    Raises:
        ValueError: a parameter is invalid; the message gives its name, its value and the allowed values.
    """

    name: ClassVar[str] = "chaos"

    def __init__(
        self,
        fault: str | None = None,
        mode: Mode = DEFAULT_MODE,
        params: Json = NO_PARAMS,
        faults: Sequence[Json] | None = None,
        labels: str = "",
    ) -> None:
        if faults is not None and (fault is not None or params):
            other = "params" if fault is None else "fault"
            raise ValueError(f"faults: cannot be combined with `{other}`; move `{other}` into the `faults` list")
        if labels not in ("", KUBE_MONKEY):
            raise ValueError(f"labels: {labels!r} is not supported; the only valid value is {KUBE_MONKEY}")
        if labels and mode != DEFAULT_MODE:
            raise ValueError(f"labels: cannot be combined with `mode`, because the {KUBE_MONKEY} labels set the mode")
        if faults is None:
            name = parse_fault_name("fault", DEFAULT_FAULT if fault is None else fault)
            self._faults: tuple[WeightedFault, ...] = (
                WeightedFault(name, params=parse_fault_params("params", params)),
            )
        else:
            self._faults = parse_faults(faults)
        self._count = count_for(mode, grouped=True)
        self._one_per_group = mode == PER_GROUP
        self._labels = labels

    @property
    def needs(self) -> Needs:
        """The fault kinds that this monkey may propose."""
        return Needs(faults=tuple(dict.fromkeys(weighted.fault for weighted in self._faults)))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return how many of the candidates should be targeted."""
        if not self._labels:
            return self._count(candidates, rng)
        labelled = pace_from_labels(candidates)
        return 0 if isinstance(labelled, str) else count_for(labelled.mode)(candidates, rng)

    def pace(self, members: Sequence[Target]) -> Pace | str | None:
        """Return how often the group should be targeted, according to its kube-monkey labels.

        If the labels are missing or invalid, return a message that explains why the group is skipped. Return None if
        the monkey is not configured to read labels.
        """
        if not self._labels:
            return None
        labelled = pace_from_labels(members)
        return f"{self._labels}: {labelled}" if isinstance(labelled, str) else labelled.pace

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault]:
        """Propose a fault for each target, in random order.

        In `one-per-group` mode, every group gets one proposal before any group gets a second.
        """
        seed = rng.random() if len(self._faults) > 1 else 0.0
        if not self._one_per_group:
            return (propose_fault(self._faults, target, seed) for target in shuffled(candidates, rng))
        return (
            replace(propose_fault(self._faults, target, seed), slot=group_of(target))
            for target in shuffled_by_group(candidates, rng)
        )
