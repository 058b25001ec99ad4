"""Print a benchmark's progress and criteria, and store them with its raw data."""

import argparse
import sys
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from pathlib import Path

from tools.cluster.waiting import CLOCK

RESULTS_HELP = "the folder for the raw data; by default a new one in build/"


@dataclass(frozen=True)
class Criterion:
    name: str
    is_met: bool
    evidence: str

    def __str__(self) -> str:
        return f"{'met' if self.is_met else 'MISSED':6}  {self.name}: {self.evidence}"


def none_of(name: str, violations: Collection[str]) -> Criterion:
    """Return a criterion that is met if there are no violations."""
    return Criterion(name, not violations, ", ".join(sorted(violations)) or "no exceptions")


class Report:
    """The criteria that have been decided so far. ``folder`` holds their summary and the raw data."""

    def __init__(self, name: str, folder: Path | None) -> None:
        self.folder = (folder or Path(f"build/{name}-{CLOCK.now():%Y%m%d-%H%M%S}")).resolve()
        self.folder.mkdir(parents=True, exist_ok=True)
        self._criteria: list[Criterion] = []

    def add(self, criteria: Iterable[Criterion]) -> None:
        """Print each criterion as soon as it is decided."""
        for criterion in criteria:
            self._criteria.append(criterion)
            self.write(str(criterion))

    def write(self, *lines: str) -> None:
        """Print lines, and append them to the summary."""
        with (self.folder / "summary.txt").open("a") as summary:
            for file in (sys.stdout, summary):
                print("\n".join(lines) + "\n", end="", file=file, flush=True)

    def finish(self) -> int:
        """Repeat the missed criteria, and return the exit code: 1 if any was missed, or none was decided."""
        missed = [str(criterion) for criterion in self._criteria if not criterion.is_met]
        total = len(self._criteria)
        self.write("", *missed, f"{total - len(missed)} of {total} criteria are met; the raw data is in {self.folder}")
        return 1 if missed or not total else 0


def parse_options(description: str, scenarios: Collection[str]) -> tuple[Collection[str], Path | None]:
    """Return the scenarios that the command line selects, and the folder for the results."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"by default all: {', '.join(scenarios)}")
    parser.add_argument("--results", type=Path, help=RESULTS_HELP)
    options = parser.parse_args()
    names = options.names or scenarios
    if unknown := set(names).difference(scenarios):
        parser.error(f"unknown scenario {min(unknown)}; choose from {', '.join(scenarios)}")
    return names, options.results


def log(message: str) -> None:
    print(f"{CLOCK.now():%T} {message}\n", end="", flush=True)  # one write, so that threads do not mix their lines
