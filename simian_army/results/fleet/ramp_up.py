"""Limit how many targets a monkey selects, and raise that limit in stages.

A monkey moves up one stage after enough consecutive passing runs, and down one stage after a failure.

The current stage is computed from past runs in the ledger. A long enough streak of passes always takes a monkey to the
last stage, so runs before such a streak do not matter. We therefore load only enough runs before and after the latest
failure to determine the stage, and then read new runs as they are recorded.
"""

import threading
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import INCONCLUSIVE, is_bad_outcome
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.core.util.amounts import Amount

# The number of ledger rows to read when finding a monkey's current ramp-up stage.
#
# The search starts with ``SPAN`` rows, and grows by a factor of ``WIDER`` whenever more are needed.
SPAN = 1_000
WIDER = 8


class RunOutcome(NamedTuple):
    """The outcome of a run, used to decide whether to raise the monkey's target limit.

    - ``clean``: true if every fault was reverted and every workload recovered in time.
    - ``seq``: the sequence number of the ledger event that determined the outcome.
    """

    run: str
    clean: bool
    seq: int = 0


class StagePosition(Value):
    """A monkey's progress through the stages that gradually raise its maximum number of targets per run.

    - ``stage``: the index of the current stage, starting at 0.
    - ``clean_runs``: the number of consecutive runs that have passed at this stage.
    - ``why``: an explanation of why the monkey is at this stage.
    """

    stage: int
    clean_runs: int
    why: str


UNCHANGED = StagePosition(0, 0, "still at the initial stage")
"""A monkey's starting position: the first stage, which has the lowest target limit, with no passing runs yet."""


class Stages(Value):
    """The settings for gradually increasing the number of targets that a monkey selects.

    ``steps`` holds each stage's target limit, smallest first. The monkey moves to the next stage once ``widen_after``
    consecutive runs have passed.
    """

    steps: tuple[Amount, ...]
    widen_after: int

    def at(self, results: Iterable[RunOutcome], before: StagePosition = UNCHANGED) -> StagePosition:
        """Work out a monkey's ramp-up stage by replaying its run results, starting from ``before``.

        The stage limits how many targets the monkey may select. The monkey moves up one stage after ``widen_after``
        passing runs in a row, and down one stage after each failure.
        """
        stage = before.stage
        clean_runs = before.clean_runs
        why = before.why
        for run, clean, _ in results:
            clean_runs = clean_runs + 1 if clean else 0
            if not clean:
                change = "moved back one stage" if stage else "stayed at the first stage"
                stage = max(0, stage - 1)
                why = f"{change} after run {run} failed"
            elif clean_runs == self.widen_after and stage < len(self.steps) - 1:
                stage = stage + 1
                clean_runs = 0
                why = f"advanced one stage after {self.widen_after} passing runs, most recently {run}"
        return StagePosition(stage, clean_runs, why)


class Exposure(Value):
    """The maximum number of targets that a run may select.

    A monkey raises this limit in stages as its runs pass.

    ``limit`` is None if there is no limit. ``stage`` is the stage's number, starting at 1, and ``of`` is the total
    number of stages.
    """

    limit: int | None = None
    stage: int = 0
    of: int = 0
    why: str = ""

    def cap(self, want: int) -> int:
        """Return the requested number of targets (``want``), capped at ``limit`` if one is set."""
        return want if self.limit is None else min(want, self.limit)

    def as_json(self) -> dict[str, object] | None:
        """Return the fields as a dictionary to store in a ledger event, or None if the run has no target limit."""
        return (
            None if self.limit is None else {"stage": self.stage, "of": self.of, "limit": self.limit, "why": self.why}
        )

    def __str__(self) -> str:
        return f"stage {self.stage} of {self.of}, concurrent targets limited to {self.limit}: {self.why}"


def exposure(stages: Stages, results: Iterable[RunOutcome], eligible: int) -> Exposure:
    """Return how many of the ``eligible`` targets a run may affect, given the outcomes of earlier runs."""
    position = stages.at(results)
    stage_count = len(stages.steps)
    amount = stages.steps[position.stage]
    is_last = position.stage == stage_count - 1
    wider = (
        "this is the last stage"
        if is_last
        else f"the next stage requires {stages.widen_after} consecutive passing runs ({position.clean_runs} so far)"
    )
    why = f"{amount} is allowed ({position.why}); {wider}"
    return Exposure(amount.at_most(eligible), position.stage + 1, stage_count, why)


def run_outcomes(judged: Sequence[AuditEvent], pending: Collection[str]) -> list[RunOutcome]:
    """Combine fault outcomes into one outcome per run, in the order in which the runs' outcomes became known.

    ``judged`` holds the faults' JUDGED events, and ``pending`` holds the IDs of the runs that are still waiting for a
    fault's outcome.

    A run fails as soon as one of its faults fails, and passes once all of them have passed. Runs that have done
    neither, because they are pending or had an inconclusive fault, are omitted.
    """
    bad: dict[str, int] = {}
    clean: dict[str, int] = {}
    latest = {(event.run, event.target): event for event in judged}
    inconclusive = {event.run for event in latest.values() if OutcomeData.of(event).outcome == INCONCLUSIVE}
    for event in judged:
        if event.dry_run:  # a rollout that the immune system watched, not a fault
            continue
        if is_bad_outcome(event):
            bad.setdefault(event.run, event.seq)
        else:
            clean[event.run] = event.seq
    results = [RunOutcome(run, clean=False, seq=seq) for run, seq in bad.items()]
    results += [
        RunOutcome(run, clean=True, seq=seq)
        for run, seq in clean.items()
        if run not in bad and run not in pending and run not in inconclusive
    ]
    return sorted(results, key=lambda result: result.seq)


class StageTracker(Struct):
    """Computes how many targets a monkey's next run may affect, based on the results of its earlier runs.

    - ``stages``: the settings for gradually raising the target limit, by monkey name. A monkey that is not listed has
      no limit.
    - ``span``: how many ledger rows to read before and after the monkey's last failure. More are read if needed.
    - ``cluster_uid``: the current cluster. Runs in other clusters are ignored.
    """

    ledger: Ledger
    stages: Mapping[str, Stages] = field(default_factory=dict)
    span: int = SPAN
    cluster_uid: str = ""
    _runs: dict[str, DecidingRuns] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def of(self, entry: str, eligible: int) -> Exposure:
        """Return how many targets a monkey may select in its next run.

        ``entry`` is the monkey's name, and ``eligible`` is the number of targets to choose from.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        stages = self.stages.get(entry)
        if stages is None:
            return Exposure()
        # Read this first, so that a fault judged in between counts in the next run instead of never.
        pending = frozenset(begun.run for begun, _ in self.ledger.without_outcome() if begun.entry == entry)
        with self._lock:
            runs = self._runs.setdefault(entry, DecidingRuns(self.ledger, entry, stages, self.span, self.cluster_uid))
            return exposure(stages, runs.results(pending), eligible)


class RowRange(Value):
    """The ledger rows to read when working out a monkey's ramp-up stage.

    There are two ranges:

    - ``after < row <= to``: the rows around the monkey's last failure.
    - ``row > newer``: the rows added since this process first read the monkey's history.

    The rows in between are skipped, because they contain no failed runs.
    """

    after: int
    to: int
    newer: int

    def __contains__(self, row: int) -> bool:
        return self.after < row <= self.to or row > self.newer


class DecidingRuns(Struct):
    """Loads the past runs that determine a monkey's ramp-up stage.

    A monkey may select more targets after successful runs, and fewer after a failure. To avoid reading the whole
    ledger, this class starts at the last failure and widens its search until it has read enough runs to determine the
    stage.
    """

    ledger: Ledger
    entry: str
    stages: Stages
    span: int
    cluster_uid: str = ""
    _last_bad: int = 0
    _rows: RowRange | None = None
    _read_to: int = 0
    _outcomes: dict[int, AuditEvent] = field(default_factory=dict)  # of all faults of these runs, by row

    def results(self, pending: Collection[str]) -> Sequence[RunOutcome]:
        """Return the run outcomes that determine the monkey's stage (its current limit on targets), oldest first.

        ``pending`` holds the IDs of the runs that are still waiting for a fault's outcome.
        """
        if self._rows is None:
            newest = self.ledger.last_seq()  # read first, so that any later bad outcome is in a newer row
            self._last_bad = self.ledger.last_bad_outcome(self.entry)
            self._read_to = newest
            self._rows = self._read_around_last_bad_run(newest)
        new = self._read(self._read_to)
        self._read_to = max(self._read_to, *new, 0)
        while not self._is_decided(self._rows, results := self._results(self._rows, pending)):
            self.span *= WIDER
            self._rows = self._read_around_last_bad_run(self._rows.newer)
        return results

    def _read_around_last_bad_run(self, newer: int) -> RowRange:
        rows = RowRange(max(0, self._last_bad - self.span), min(self._last_bad + self.span, newer), newer)
        self._read(rows.after, rows.to)
        return rows

    def _read(self, after: int, to: int | None = None) -> Collection[int]:
        """Load the monkey's fault outcomes from this range of ledger rows into the cache, and return their row numbers.

        Runs are always loaded in full: if one of a run's outcomes is in the range, its other outcomes are included too.
        """
        outcomes = {event.seq: event for event in self.ledger.outcomes(self.entry, after=after, to=to)}
        self._outcomes |= outcomes
        return outcomes.keys()

    def _results(self, rows: RowRange, pending: Collection[str]) -> list[RunOutcome]:
        outcomes = (self._outcomes[row] for row in sorted(self._outcomes))
        here = [
            event for event in outcomes if not is_other_cluster(OutcomeData.of(event).cluster_uid, self.cluster_uid)
        ]
        results = run_outcomes(here, pending)
        return [result for result in results if result.seq in rows]

    def _is_decided(self, rows: RowRange, results: Sequence[RunOutcome]) -> bool:
        """Return True if enough past runs are loaded to determine and explain the monkey's ramp-up stage."""
        last_stage = len(self.stages.steps) - 1
        # These two starting stages give the lower and upper bounds of the result.
        lowest = StagePosition(0, 0, "")
        highest = StagePosition(last_stage, 0, "")
        if rows.to < rows.newer:
            before_gap = [result for result in results if result.seq <= rows.to]
            if self.stages.at(before_gap, lowest).stage < last_stage:
                return False
        position = self.stages.at(results, lowest)
        return rows.after == 0 or (position == self.stages.at(results, highest) and position.why != "")
