"""Compare the results of ``simian test`` with the known weaknesses, and the totals with their targets."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tools.weaknesses.rolling_restart import Comparison
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Run

MIN_NAMED, MAX_ACCUSED, MAX_MEMORY = 0.95, 0.01, 32_000_000


@dataclass(frozen=True)
class Trial:
    """One run of ``simian test``. ``expected`` is the id of the service's weakness, or empty if it is sound."""

    name: str
    service: Service
    expected: str
    run: Run

    @property
    def accusations(self) -> list[str]:
        """The reported weaknesses that the service does not have."""
        return [weakness for weakness in self.run.weaknesses if weakness != self.expected]

    def problems(self) -> Iterator[str]:
        """Describe each deviation from the ideal result."""
        if not self.run.tests:
            yield f"no tests, exit code {self.run.exit_code}: {self.run.errors.strip()[-300:]}"
        if self.expected and self.expected not in self.run.weaknesses:
            yield f"missed {self.expected}"
        yield from (f"false positive: {weakness}" for weakness in self.accusations)
        if not self.expected:
            untested = (test for test in self.run.tests if test["result"] == "not tested")
            yield from (f"{test['name']} not tested: {test['evidence']}" for test in untested)
            if self.run.seconds > self.service.time_limit:
                yield f"took {self.run.seconds:.0f} s, and the limit is {self.service.time_limit} s"


@dataclass(frozen=True)
class Figure:
    """A line of the summary. ``met`` is None if the figure has no target."""

    text: str
    met: bool | None = None

    def __str__(self) -> str:
        return f"{ {True: 'met', False: 'MISSED', None: ''}[self.met]:7}{self.text}"


def score_trials(trials: Sequence[Trial]) -> list[Figure]:
    """Return the figures for accuracy and duration. The trials must include weak and fixed services."""
    weak = [trial for trial in trials if trial.expected]
    sound = [trial for trial in trials if not trial.expected]
    named = sum(trial.expected in trial.run.weaknesses for trial in weak)
    misnamed = sum(bool(trial.accusations) for trial in weak)
    weak_tests, sound_tests = _count_results(weak), _count_results(sound)
    # Tests that did not run would dilute the share of accusations.
    accused, judged = sound_tests["failed"], sound_tests["failed"] + sound_tests["passed"]
    passed = sum(trial.run.exit_code == 0 for trial in sound)
    patched = sum(any(found["fix"]["command"] for found in t.run.document.get("weaknesses", ())) for t in weak)
    slowest = max(sound, key=lambda trial: trial.run.seconds / trial.service.time_limit)
    seconds, limit = slowest.run.seconds, slowest.service.time_limit
    return [
        Figure(f"weaknesses identified: {_share(named, len(weak))}; target 95 %", named >= MIN_NAMED * len(weak)),
        Figure(
            f"false positives in tests of fixed services: {_share(accused, judged)}; limit 1 %",
            judged > 0 and accused <= MAX_ACCUSED * judged,
        ),
        Figure(
            f"weak services reported with the wrong weakness: {_share(misnamed, len(weak))}; limit 1 %",
            misnamed <= MAX_ACCUSED * len(weak),
        ),
        Figure(
            f"fixed services that pass: {_share(passed, len(sound))}; target 95 %", passed >= MIN_NAMED * len(sound)
        ),
        Figure(
            f"not tested: {sound_tests['not tested']} of {sound_tests.total()} tests of fixed services, "
            f"{weak_tests['not tested']} of {weak_tests.total()} of weak ones"
        ),
        Figure(f"weak services with a verified patch: {patched} of {len(weak)}"),
        Figure(
            f"fixed service closest to its time limit: {slowest.name}, {seconds:.0f} s of {limit} s", seconds <= limit
        ),
    ]


def score_memory(peak: int) -> Figure:
    """Return the figure for the sidecar's peak memory in bytes, which is 0 if no sidecar was seen."""
    return Figure(f"the sidecar's peak memory: {peak / 1e6:.1f} MB; limit 32 MB", 0 < peak < MAX_MEMORY)


def score_restarts(comparison: Comparison) -> Figure:
    """Return the figure for the requests that hey lost."""
    before, after = comparison.before, comparison.after
    text = f"requests lost in rolling restarts of nginx: {before} before the patch, {after} after it"
    return Figure(text, bool(comparison.command) and before.lost > 0 and after.lost == 0 and after.sent > 0)


def _count_results(trials: Sequence[Trial]) -> Counter[str]:
    return Counter(test["result"] for trial in trials for test in trial.run.tests)


def _share(part: int, total: int) -> str:
    return f"{part} of {total} ({100 * part / max(total, 1):.1f} %)"
