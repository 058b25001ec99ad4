"""Parse thresholds such as ``10%``, which set how much worse a metric may get before it counts as a regression."""

import re
from typing import Literal

from simian_army.core.util.text import quoted, signed_text, typed
from simian_army.core.util.values import Value
from simian_army.judge.model import Metric, Role

_ALLOWANCE = r"([+-]?)([0-9]{1,15}(?:\.[0-9]{1,15})?)\s*(%?)"
EXAMPLES = "use a value such as 10% (allowed increase), -10% (allowed decrease) or 0.005 (absolute amount)"


_TIMES = r"([0-9]{1,15}(?:\.[0-9]{1,15})?)\s*x?"


def parse_times(value: object) -> float:
    """Parse a factor such as ``3x`` or ``3``.

    Raises:
        ValueError: the value is not a number greater than 1.
    """
    match = re.fullmatch(_TIMES, typed(str(value)).lower())
    if not match or not float(match[1]) > 1:
        raise ValueError(f"{quoted(value)} is not a valid factor: use a number above 1, such as 3x")
    return float(match[1])


class Allowance(Value):
    """How much a metric may change before it counts as a regression, such as 10 % or 0.005.

    A positive ``number`` limits an increase, and a negative one limits a decrease. It is a percentage if ``percent`` is
    True, and is otherwise in the metric's own unit.
    """

    number: float = 10.0
    percent: bool = True

    @classmethod
    def parse(cls, value: object) -> Allowance:
        """Parse ``10%``, ``-10%``, ``0.005`` or ``-0.005``.

        Raises:
            ValueError: the value is not a valid threshold.
        """
        if isinstance(value, cls):
            return value
        match = re.fullmatch(_ALLOWANCE, typed(str(value)))
        if not match:
            raise ValueError(f"{quoted(value)} is not a valid threshold: {EXAMPLES}")
        allowance = cls(float(match[1] + match[2]), bool(match[3]))
        if not allowance.number:
            raise ValueError(
                f"with a threshold of {quoted(value)}, even random noise would count as a regression: {EXAMPLES}"
            )
        if allowance.percent and allowance.number <= -100:
            raise ValueError(
                f"a threshold of {quoted(value)} allows a drop of 100% or more, so the metric could never fail: "
                f"{EXAMPLES}"
            )
        return allowance

    def metric(self, name: str, role: Role) -> Metric:
        """Return a `Metric` with this allowance as its threshold."""
        worse: Literal["higher", "lower"] = "higher" if self.number > 0 else "lower"
        if not self.percent:
            return Metric(name, role, worse, absolute=abs(self.number))
        factor = 1 + self.number / 100
        return Metric(name, role, worse, ratio=max(factor, 1 / factor))

    def __str__(self) -> str:
        """Format the allowance in the syntax that ``parse`` accepts."""
        return f"{signed_text(self.number)}{' %' if self.percent else ''}"
