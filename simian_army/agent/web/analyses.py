"""Track when each rollout attempt and canary step began, so that earlier samples do not affect its verdict.

Neither Argo Rollouts nor Flagger sends a start time, so the time of the first request for a verdict is used instead.
The state is held only in memory, so the current step starts over after a restart.
"""

from collections.abc import Hashable

from msgspec import Struct, field

from simian_army.judge.model import Verdict

MAX_ANALYSES = 1000
"""The maximum number of rollouts to track per comparison. Beyond that, the least recently polled one is dropped."""

WARN_EVERY = 600.0
"""How often to log a warning while the canary analysis of a rollout step remains inconclusive, in seconds."""


class Analysis(Struct):
    """The state of the canary analysis for one attempt to roll out a revision. Times are Unix timestamps.

    ``ended_with`` is the verdict that Argo Rollouts or Flagger acted on. It is reset to None when the next step or
    attempt starts.
    """

    revision: str
    attempt_began: float
    step: str
    step_began: float
    ended_with: Verdict | None = None
    warned: float = 0.0

    def should_warn(self, now: float) -> bool:
        """Return True if it is time to warn that the canary analysis of the current rollout step is still inconclusive.

        This returns True at most once every ``WARN_EVERY`` seconds.
        """
        is_due = now - max(self.step_began, self.warned) >= WARN_EVERY
        if is_due:
            self.warned = now
        return is_due


class Analyses(Struct):
    """Tracks the current canary analysis of each rollout."""

    _current: dict[Hashable, Analysis] = field(default_factory=dict)

    def poll(self, rollout: Hashable, now: float, *, revision: str | None = None, step: str | None = None) -> Analysis:
        """Return a rollout's current canary analysis. Start a new one after a failure, or for a new revision or step.

        Pass ``revision`` if the rollout controller reuses one release name for all revisions, as Flagger does. Samples
        from earlier revisions are then excluded. Pass ``step`` if the controller advances one step after each passing
        verdict. Each step is then judged separately.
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
