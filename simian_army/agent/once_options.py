"""Adapt a monkey for one run, for the ``--fault`` and ``--hold`` options of `simian once`."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from random import Random

from simian_army.agent.manual_fault import MonkeyHold, check_hold
from simian_army.core.fault_options import FaultKinds, FaultOptions
from simian_army.core.model.entities import Fault, Finding, Needs, Pace, Target
from simian_army.core.plugins.optional_methods import group_pace_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, FaultKind, Monkey
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import suggest
from simian_army.core.util.values import Value, replace


def for_one_fault(monkey: ConfiguredMonkey, fault: str, kinds: Mapping[str, FaultKind]) -> ConfiguredMonkey:
    """Return a copy of the monkey that injects only the named kind of fault.

    If ``fault`` is empty, return the monkey unchanged.

    Raises:
        UsageError: the monkey has no such fault; the message suggests the closest one.
    """
    if not fault:
        return monkey
    faults = monkey.plugin.needs.faults
    if fault not in faults:
        available = f"available faults: {', '.join(faults)}" if faults else "this monkey is read-only"
        hint = suggest(fault, dict.fromkeys(faults)) or available
        raise UsageError(f"monkey {monkey.name} is not configured to inject {fault}; {hint}")
    target_kinds = FaultOptions.of(kinds[fault]).target_kinds
    selectors = tuple(selector for selector in monkey.selectors if selector.kind in target_kinds)
    return replace(monkey, plugin=SingleFaultMonkey(monkey.plugin, fault), selectors=selectors)


def with_shorter_hold(monkey: ConfiguredMonkey, hold: timedelta | None, kinds: FaultKinds) -> ConfiguredMonkey:
    """Return a copy of the monkey whose faults last for ``hold``. If ``hold`` is None, return the monkey unchanged.

    Raises:
        UsageError: the monkey's faults have no duration, or ``hold`` is longer than the monkey's own or too short for
            one of its faults.
    """
    if hold is None:
        return monkey
    faults = [fault for fault in monkey.plugin.needs.faults if kinds.options[fault].has_hold]
    if not faults:
        raise UsageError(f"monkey {monkey.name} injects no fault that has a duration, so there is no hold to shorten")
    check_hold(hold, faults, "the hold", MonkeyHold(monkey.name, monkey.hold))
    return replace(monkey, hold=hold)


class SingleFaultMonkey(Value):
    """Wraps a monkey so that it proposes only one kind of fault."""

    monkey: Monkey
    kind: str

    @property
    def name(self) -> str:
        """The wrapped monkey's name."""
        return self.monkey.name

    @property
    def needs(self) -> Needs:
        """The wrapped monkey's requirements, with the list of faults reduced to just ``kind``."""
        return replace(self.monkey.needs, faults=(self.kind,))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return the number of faults that the wrapped monkey would inject."""
        return self.monkey.want(candidates, rng)

    def pace(self, members: Sequence[Target]) -> Pace | str | None:
        """Return how often a workload should receive faults, given its pods or instances (``members``).

        Return None if no rate is configured. If the workload should be skipped, return the reason as a string.
        """
        return group_pace_of(self.monkey)(members)

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault | Finding]:
        """Yield only the faults of the chosen kind from the wrapped monkey's proposals.

        If a proposal lists that kind as an alternative (``Fault.instead``), yield the alternative.
        """
        for proposal in self.monkey.propose(candidates, rng):
            if isinstance(proposal, Fault):
                faults = [fault for fault in (proposal, *proposal.instead) if fault.kind == self.kind]
                yield from (replace(fault, slot=proposal.slot, instead=()) for fault in faults[:1])
