"""Compare a benchmark's figures with their regression limits and their targets."""

import sys
from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass


@dataclass(frozen=True, slots=True)
class Figure:
    """A measured value, for which lower is better.

    - ``limit``: a higher value is a regression, and fails the benchmark. It leaves room for slower machines.
    - ``target``: what the product aims for. A miss is only printed, so never move a target to fit a measurement.
    """

    name: str
    value: float
    unit: str
    _: KW_ONLY
    limit: float | None = None
    target: float | None = None

    @property
    def has_regressed(self) -> bool:
        """True if the value exceeds the limit."""
        return self.limit is not None and self.value > self.limit

    def __str__(self) -> str:
        parts = [f"{self.name}: {round(self.value, 3):g} {self.unit}"]
        if self.limit is not None:
            parts.append(f"limit {self.limit:g}: {'EXCEEDED' if self.has_regressed else 'ok'}")
        if self.target is not None:
            parts.append(f"target {self.target:g}: {'met' if self.value <= self.target else 'missed'}")
        return "; ".join(parts)


def report_figures(figures: Iterable[Figure]) -> int:
    """Print the figures, and return the benchmark's exit code: 1 if a limit is exceeded, and otherwise 0."""
    measured = list(figures)
    sys.stdout.writelines(["\n", *(f"{figure}\n" for figure in measured)])
    return int(any(figure.has_regressed for figure in measured))
