"""Track the attempts and steps of running rollouts, so that each is judged on its own samples.

Neither Argo Rollouts nor Flagger sends a start time, so an attempt or step starts with its first request. The state is
held only in memory, so the current step starts over after a restart.
"""

from __future__ import annotations

from collections.abc import Hashable

from msgspec import Struct, field

from simian_army.judge.model import Verdict

MAX_ANALYSES = 1000
"""The maximum number of rollouts to track per comparison. Beyond that, the least recently polled one is dropped."""

WARN_EVERY = 600.0
"""Seconds between warnings about a step that is still inconclusive."""


class Analysis(Struct):
    """One attempt to roll out a revision. Times are Unix timestamps.

    ``ended_with`` is the verdict that the rollout tool acted on. It is cleared when the next step or attempt starts.
    """

    revision: str
    attempt_began: float
    step: str
    step_began: float
    ended_with: Verdict | None = None
    warned: float = 0.0

    def should_warn(self, now: float) -> bool:
        """Return whether it is time to warn that this step is still inconclusive. If so, reset the warning timer."""
        is_due = now - max(self.step_began, self.warned) >= WARN_EVERY
        if is_due:
            self.warned = now
        return is_due


class Analyses(Struct):
    """The current analysis of each rollout."""

    _current: dict[Hashable, Analysis] = field(default_factory=dict)

    def poll(self, rollout: Hashable, now: float, *, revision: str | None = None, step: str | None = None) -> Analysis:
        """Return the state of a rollout's current attempt, starting a new attempt or step if the last one has ended.

        Pass ``revision`` if the rollout tool reuses one release name for every revision, as Flagger does. This excludes
        samples from earlier revisions. Pass ``step`` if the tool moves to the next step after a passing verdict.
        """
        # Removing and reinserting the entry keeps the dict in least-recently-used order.
        analysis = self._current.pop(rollout, None)
        if analysis is None:
            analysis = Analysis(revision or "", 0.0 if revision is None else now, step or "", now)
        elif analysis.ended_with == "fail" or analysis.revision != (revision or ""):
            analysis = Analysis(revision or "", now, step or "", now)
        elif step is not None and (analysis.ended_with == "pass" or analysis.step != step):
            analysis = Analysis(analysis.revision, analysis.attempt_began, step, now)
        self._current[rollout] = analysis
        if len(self._current) > MAX_ANALYSES:
            del self._current[next(iter(self._current))]
        return analysis
