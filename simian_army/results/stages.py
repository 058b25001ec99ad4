"""Limit how many targets a monkey selects, and raise that limit in stages.

A monkey moves up one stage after enough consecutive passing runs, and down one stage after a failure.

The current stage is computed from the run history in the ledger. Most of that history can be skipped, because a long
enough streak of passes always leads to the last stage, whatever came before. So it is enough to read the runs around
the most recent failure, and then to follow new runs as they finish.
"""

from __future__ import annotations

import threading
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from msgspec import Struct, field

from simian_army.core.backends import Ledger
from simian_army.core.events import INCONCLUSIVE, AuditEvent, is_bad_outcome
from simian_army.core.payloads import OutcomeData
from simian_army.core.subjects import is_other_cluster
from simian_army.core.values import Value

if TYPE_CHECKING:
    from simian_army.core.amounts import Amount

SPAN, WIDER = 1_000, 8
"""The number of ledger rows to read at first, and the factor by which to widen the range if that is not enough."""


class RunOutcome(NamedTuple):
    """The outcome of a run, which is clean if every fault was reverted and every group recovered in time.

    ``seq`` is the ledger row at which the outcome became known.
    """

    run: str
    clean: bool
    seq: int = 0


class StagePosition(Value):
    """A monkey's progress through its stages.

    ``stage`` is zero-based, ``clean_runs`` counts consecutive passes at that stage, and ``why`` explains the last move.
    """

    stage: int
    clean_runs: int
    why: str


UNCHANGED = StagePosition(0, 0, "still at the initial stage")
"""The stage before the first run."""


class Stages(Value):
    """The settings for gradually increasing the number of targets that a monkey selects.

    ``steps`` holds each stage's target limit, smallest first. Advancing takes ``widen_after`` consecutive passes.
    """

    steps: tuple[Amount, ...]
    widen_after: int

    def at(self, results: Iterable[RunOutcome], before: StagePosition = UNCHANGED) -> StagePosition:
        """Return the stage reached by applying these run outcomes in order, starting from ``before``."""
        stage, clean_runs, why = before.stage, before.clean_runs, before.why
        for run, clean, _ in results:
            clean_runs = clean_runs + 1 if clean else 0
            if not clean:
                change = "moved back one stage" if stage else "stayed at the first stage"
                stage, why = max(0, stage - 1), f"{change} after run {run} failed"
            elif clean_runs == self.widen_after and stage < len(self.steps) - 1:
                stage, clean_runs, why = (
                    stage + 1,
                    0,
                    f"advanced after {self.widen_after} passing runs, most recently {run}",
                )
        return StagePosition(stage, clean_runs, why)


class Exposure(Value):
    """The maximum number of targets for one run, or None if there is no limit.

    ``stage`` is the number of the stage that set the limit, starting at 1, and ``of`` is the total number of stages.
    """

    limit: int | None = None
    stage: int = 0
    of: int = 0
    why: str = ""

    def cap(self, want: int) -> int:
        """Return ``want``, capped at the limit."""
        return want if self.limit is None else min(want, self.limit)

    def as_json(self) -> dict[str, object] | None:
        """Return the target limit and its stage as event data, or None if there is no limit."""
        return (
            None if self.limit is None else {"stage": self.stage, "of": self.of, "limit": self.limit, "why": self.why}
        )

    def __str__(self) -> str:
        return f"stage {self.stage} of {self.of}, at most {self.limit} at a time: {self.why}"


def exposure(stages: Stages, results: Iterable[RunOutcome], eligible: int) -> Exposure:
    """Return the target limit for a run with ``eligible`` targets, given the outcomes of earlier runs."""
    position, stage_count = stages.at(results), len(stages.steps)
    amount = stages.steps[position.stage]
    is_last = position.stage == stage_count - 1
    wider = (
        "this is the last stage"
        if is_last
        else f"the next stage requires {stages.widen_after} consecutive passes ({position.clean_runs} so far)"
    )
    why = f"{amount} is allowed ({position.why}); {wider}"
    return Exposure(amount.at_most(eligible), position.stage + 1, stage_count, why)


def run_outcomes(judged: Sequence[AuditEvent], pending: Collection[str]) -> list[RunOutcome]:
    """Return the outcome of each run, in the order in which the outcomes became known.

    A run fails as soon as one of its faults fails. It is clean once all of its faults have passed, which cannot be
    known while the run is in ``pending``. Runs with an inconclusive fault are omitted, unless they failed. ``judged``
    holds the JUDGED events, and ``pending`` holds run IDs.
    """
    bad: dict[str, int] = {}
    clean: dict[str, int] = {}
    inconclusive = {event.run for event in judged if OutcomeData.of(event).outcome == INCONCLUSIVE}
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

    - ``stages``: the settings for gradually raising the target limit, by monkey name. Other monkeys have no limit.
    - ``span``: how many ledger rows to read at first, both before and after the monkey's last failure.
    - ``cluster_uid``: the current cluster. Runs in other clusters are ignored.
    """

    ledger: Ledger
    stages: Mapping[str, Stages] = field(default_factory=dict)
    span: int = SPAN
    cluster_uid: str = ""
    _runs: dict[str, DecidingRuns] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def of(self, entry: str, eligible: int) -> Exposure:
        """Return the limit for the monkey's next run, given the number of eligible targets.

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
    """The ledger rows that are read to determine a monkey's stage.

    They consist of a window around the last failure (``after < row <= to``), and all rows added since the ledger was
    first read (``row > newer``). The rows in between contain no failed runs.
    """

    after: int
    to: int
    newer: int

    def __contains__(self, row: int) -> bool:
        return self.after < row <= self.to or row > self.newer


class DecidingRuns(Struct):
    """Reads just enough of a monkey's run history to determine its stage. ``_rows`` tracks the ledger rows read."""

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
        """Return the runs' outcomes in order. ``pending`` lists the runs with a fault that has no outcome yet."""
        if self._rows is None:
            newest = self.ledger.last_seq()  # read first, so that any later bad outcome is in a newer row
            self._last_bad, self._read_to = self.ledger.last_bad_outcome(self.entry), newest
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
        """Find the monkey's runs that recorded a fault outcome in this range of ledger rows, and cache their outcomes.

        Outcomes of those runs that lie outside the range are cached too. Return the row numbers of all outcomes read.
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
        """Return True if reading more runs could not change the monkey's stage or the reason for that stage."""
        last_stage = len(self.stages.steps) - 1
        # Any other starting stage leads to a result between the results from these two.
        lowest, highest = StagePosition(0, 0, ""), StagePosition(last_stage, 0, "")
        if rows.to < rows.newer:
            before_gap = [result for result in results if result.seq <= rows.to]
            if self.stages.at(before_gap, lowest).stage < last_stage:
                return False
        position = self.stages.at(results, lowest)
        return rows.after == 0 or (position == self.stages.at(results, highest) and position.why != "")
