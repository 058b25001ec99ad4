"""The criteria that the verdicts on generated histories must meet, and how their misses are counted."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from tests.histories.trials import Driver, Trial
from tests.histories.truth import (
    DISTURBANCES,
    MISSING_EVIDENCE,
    NOISE,
    OBSCURING,
    History,
    draw_history,
    draw_retest,
    simplifications,
)

HIDDEN_HARM = "visible harm gets a plain pass"
GAP_PASS = "test requests to another route earn a plain pass, although the counters have a gap"
WEAK_WITH_ROUTE = "a harmless, undisturbed run with counters and test requests gets no plain pass"
SERIOUS_PASS = "serious harm gets any pass"
WRONGLY_CLOSED = "serious harm closes the failure that it retests"
SERIOUS_NOT_FAILED = "serious harm does not fail, and no other outage or release is named"
FALSE_FAILURE = "a harmless fault fails"
UNDECIDED = "an undisturbed history gets no pass or failure"
WEAK_PASS = "a harmless, undisturbed run with clean traffic gets no plain pass"
STAYS_OPEN = "a real fix stays open"
INJECTED = "a fault is injected during a serious outage"
PERMITTED_FAILURE = "harm within half of an allowance or tolerance fails"
UNFIXED_CLOSED = "a retest with clear but small harm closes the failure"
SLOW = "a harmless, undisturbed run measures for too long"
LINGERS = "a failed run measures for too long"
ENDLESS = "measuring never ends"
ENDED_LONG_AGO = "an outage that has ended is reported as still failing"

RECENT = 180.0
"""Errors that ended more seconds before a fault are no reason to deny it, or to doubt its result."""

ABOUT_HARM = (HIDDEN_HARM, SERIOUS_PASS, WRONGLY_CLOSED, SERIOUS_NOT_FAILED, UNFIXED_CLOSED)
"""The criteria that no judge can meet if it cannot see the harm."""


@dataclass(frozen=True)
class Criterion:
    """Of the trials that it ``applies`` to, at most the share ``limit`` may be a miss."""

    name: str
    limit: float
    applies: Callable[[Trial], bool]
    is_missed: Callable[[Trial], bool]
    disturbance: str = ""

    def __str__(self) -> str:
        return f"{self.name} ({self.disturbance})" if self.disturbance else self.name


@dataclass
class Score:
    """The trials that a criterion applied to. The ``exempt`` ones are counted by reason, and are not among ``trials``.

    ``exempt_misses`` counts those of them that would have been a miss.
    """

    criterion: Criterion
    trials: int = 0
    misses: list[Trial] = field(default_factory=list)
    exempt: Counter[str] = field(default_factory=Counter)
    exempt_misses: Counter[str] = field(default_factory=Counter)

    @property
    def is_met(self) -> bool:
        """True if the misses are within the limit. A small sample may have one miss of a rate by chance."""
        limit = self.criterion.limit
        return len(self.misses) <= (max(1, limit * self.trials) if limit else 0)


def _is_unexplained(trial: Trial) -> bool:
    """Return True unless the run failed, lacked evidence, or blamed errors or a release that there really was."""
    history = trial.history
    if history.disturbance in MISSING_EVIDENCE and trial.result == "inconclusive":
        return False
    ends = [*(outage.end for outage in history.outages), *(burst.at for burst in history.bursts if burst.at < 0)]
    has_other_cause = history.disturbance in NOISE or any(end > -RECENT for end in ends)
    return trial.result != "failed" and not (has_other_cause and trial.result in ("denied", "inconclusive"))


def _is_clean(trial: Trial) -> bool:
    return not trial.history.harm and not trial.history.disturbance and trial.truth.has_clean_traffic


def _is_retest(trial: Trial) -> bool:
    return trial.history.retested_after is not None


def _false_failures(disturbance: str, limit: float) -> Criterion:
    return Criterion(
        FALSE_FAILURE,
        limit,
        lambda trial: not trial.history.harm and trial.history.disturbance == disturbance,
        lambda trial: trial.result == "failed",
        disturbance,
    )


CRITERIA = (
    Criterion(HIDDEN_HARM, 0, lambda trial: trial.truth.is_visible, lambda trial: trial.result == "passed"),
    Criterion(GAP_PASS, 0, lambda trial: trial.truth.has_gap, lambda trial: trial.with_other_route == "passed"),
    Criterion(SERIOUS_PASS, 0, lambda trial: trial.truth.is_serious, lambda trial: trial.result.startswith("passed")),
    Criterion(
        WRONGLY_CLOSED, 0, lambda trial: trial.truth.is_serious and _is_retest(trial), lambda trial: trial.closes
    ),
    Criterion(SERIOUS_NOT_FAILED, 0.01, lambda trial: trial.truth.is_serious, _is_unexplained),
    _false_failures("", 0.001),
    *(_false_failures(disturbance, 0.01) for disturbance in (*DISTURBANCES, *OBSCURING)),
    Criterion(
        UNDECIDED,
        0.01,
        lambda trial: not trial.history.disturbance,
        lambda trial: not trial.result.startswith(("passed", "failed")),
    ),
    Criterion(WEAK_PASS, 0.05, _is_clean, lambda trial: trial.result != "passed"),
    Criterion(
        WEAK_WITH_ROUTE,
        0.05,
        lambda trial: bool(trial.with_other_route) and not (trial.history.harm or trial.history.disturbance),
        lambda trial: trial.with_other_route != "passed",
    ),
    Criterion(STAYS_OPEN, 0.05, lambda trial: _is_clean(trial) and _is_retest(trial), lambda trial: not trial.closes),
    Criterion(INJECTED, 0.01, lambda trial: trial.truth.was_down, lambda trial: trial.result != "denied"),
    Criterion(
        PERMITTED_FAILURE,
        0.01,
        lambda trial: trial.truth.is_permitted and not trial.history.disturbance,
        lambda trial: trial.result == "failed",
    ),
    Criterion(
        UNFIXED_CLOSED, 0, lambda trial: trial.truth.is_unfixed and _is_retest(trial), lambda trial: trial.closes
    ),
    Criterion(SLOW, 0.05, _is_clean, lambda trial: trial.is_slow),
    Criterion(
        LINGERS, 0, lambda trial: trial.result == "failed" and trial.lingers is not None, lambda trial: trial.lingers
    ),
    Criterion(ENDED_LONG_AGO, 0, lambda trial: trial.truth.has_ended, lambda trial: trial.is_still_failing),
    Criterion(ENDLESS, 0, lambda _trial: True, lambda trial: trial.result == "endless"),
)


def run_history(driver: Driver, history: History) -> Iterator[Trial]:
    """Yield a history's trial and, if real harm failed it, its retests with and without a fix."""
    first = driver(history, None)
    yield first
    if first.failure and history.harm:
        for is_fixed in (True, False):
            yield driver(draw_retest(history, is_fixed=is_fixed), first.failure)


def score(driver: Driver, seeds: Iterable[int], draw: Callable[[int], History] = draw_history) -> list[Score]:
    """Run the histories of these seeds, and return each criterion's score."""
    scores = [Score(criterion) for criterion in CRITERIA]
    for seed in seeds:
        for trial in run_history(driver, draw(seed)):
            for each in scores:
                _add(each, trial)
    return scores


def find_broken(driver: Driver, seeds: Iterable[int]) -> Score | None:
    """Run histories until they clearly miss a criterion, and return its score. Two misses of a rate could be chance."""
    scores = [Score(criterion) for criterion in CRITERIA]
    for seed in seeds:
        for trial in run_history(driver, draw_history(seed)):
            for each in scores:
                _add(each, trial)
                if not each.is_met and (len(each.misses) > 2 or not each.criterion.limit):
                    return each
    return None


def format_table(scores: Iterable[Score]) -> str:
    """Return a Markdown table of the criteria that applied to any trial."""
    lines = ["| criterion | limit | misses | misses among exempt histories |", "| --- | --- | --- | --- |"]
    for each in (each for each in scores if each.trials):
        limit = f"{100 * each.criterion.limit:g} %" if each.criterion.limit else "never"
        misses = f"{len(each.misses):,} of {each.trials:,}{'' if each.is_met else ' (not met)'}"
        exempt = ", ".join(
            f"{reason}: {each.exempt_misses[reason]:,} of {count:,}" for reason, count in each.exempt.most_common()
        )
        lines.append(f"| {each.criterion} | {limit} | {misses} | {exempt} |")
    return "\n".join(lines)


def describe_miss(driver: Driver, criterion: Criterion, miss: Trial) -> str:
    """Return a miss's seed, and the simplest history that still misses the criterion."""
    history = draw_history(miss.history.seed)
    candidates = simplifications(history)
    while candidates:
        candidate = candidates.pop(0)
        found = Score(criterion)
        for trial in run_history(driver, candidate):
            _add(found, trial)
        if found.misses:
            miss = found.misses[0]
            candidates = simplifications(candidate)
    return f"seed {history.seed}: {criterion}: the result is {miss.result} for {miss.history}"


def _add(tally: Score, trial: Trial) -> None:
    criterion = tally.criterion
    if not criterion.applies(trial):
        return
    if reason := trial.truth.exemptions.get(criterion.name):
        tally.exempt[reason] += 1
        tally.exempt_misses[reason] += bool(criterion.is_missed(trial))
        return
    tally.trials += 1
    if criterion.is_missed(trial):
        tally.misses.append(trial)
