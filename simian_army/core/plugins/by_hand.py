"""Faults by hand: those of `simian inject`, the console, a game day's ``fault`` step, and their retests."""

from datetime import timedelta

from simian_army.core.fault_options import LONGEST_HOLD, FaultOptions
from simian_army.core.util.values import Value

BY_HAND = "by_hand"
"""The name of these faults in a blackout's ``monkeys``. No monkey's name can contain an underscore."""

BY_STEP = "gameday"
"""The monkey name of a game day's ``fault`` step that has no ``use``."""

DEFAULT_HOLD = timedelta(minutes=5)
"""How long a fault stays active if its request sets no hold. Monkeys have the same default."""


class ByHandLimits(Value):
    """The setting ``safety.by_hand``. The defaults limit nothing.

    ``faults`` is None if every fault is allowed. ``approval`` is how long a fault waits for approval, if it needs one.
    ``needs_operator`` is True if only `simian approve` can give that approval.
    """

    faults: tuple[str, ...] | None = None
    max_hold: timedelta = LONGEST_HOLD
    approval: timedelta | None = None
    needs_operator: bool = False

    def allows(self, fault: str) -> bool:
        """Return True if a person may inject this kind of fault."""
        return self.faults is None or fault in self.faults

    def default_hold(self, options: FaultOptions) -> timedelta:
        """Return how long a fault lasts if its request sets no hold."""
        return max(min(DEFAULT_HOLD, options.default_hold, self.max_hold), options.shortest_hold)
