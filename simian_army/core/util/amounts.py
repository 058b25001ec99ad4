"""Parse settings that give a number of targets either as a count (``2``) or as a percentage (``50%``).

Depending on the setting, a percentage refers to one workload's pods or instances, or to all targets.
"""

import re

from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value

_AMOUNT = re.compile(r"([0-9]{1,6})\s*(%?)")


class Amount(Value):
    """A number of pods, instances or other targets, given as a count (``2``) or as a percentage (``50%``)."""

    number: int
    percent: bool = False

    @classmethod
    def parse(cls, value: object) -> Amount:
        """Parse an integer, or a percentage such as ``50%``.

        Raises:
            ValueError: the value is not a whole number or a percentage, or the percentage exceeds 100%.
        """
        text = "" if isinstance(value, bool) else str(value).strip()
        match = _AMOUNT.fullmatch(text)
        if match is None:
            raise ValueError(
                f"{quoted(value)} is not a valid amount: use a whole number such as 2, or a percentage such as 50%"
            )
        amount = cls(int(match[1]), bool(match[2]))
        if amount.percent and amount.number > 100:
            raise ValueError(f"{text} is too high: the maximum is 100%")
        return amount

    def of(self, total: int) -> int:
        """Convert this amount to a count.

        Percentages are relative to ``total`` and round up, so 50% of 5 is 3.
        """
        return -(-total * self.number // 100) if self.percent else self.number

    def at_most(self, total: int) -> int:
        """Convert this amount to a count, for use as a maximum.

        Percentages are relative to ``total`` and are rounded down, to a minimum of 1. For example, 50% of 5 is 2.
        """
        return max(1, total * self.number // 100) if self.percent else self.number

    def __str__(self) -> str:
        return f"{self.number}{'%' if self.percent else ''}"
