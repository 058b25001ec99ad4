"""Read from the ledger what ``view_run`` needs besides a run's own events."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, timedelta
from itertools import takewhile

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.game_days import GameDayData, StepStartData
from simian_army.core.events.payloads.results import SteadyStateData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.reasons import Code
from simian_army.core.util.values import Value, replace
from simian_army.results.runs.current_waits import GameDayStep
from simian_army.results.runs.game_day_progress import STEP_STARTED, GameDayProgress, StepProgress, replay_day
from simian_army.results.runs.view import RelatedEvents, RunStage, RunView, view_run

STEP_LEAD = timedelta(minutes=15)
"""A step is recorded at most this long before its run starts, even if its request has to wait for the agent."""

type FindSteps = Callable[[Sequence[AuditEvent]], dict[str, GameDayStep]]
"""Returns steps by run ID, given the first event of each run."""


class RunViews(Value):
    """Reads the views of runs at the time ``now``. Every method may raise ``LedgerError``.

    ``find_leader`` returns whether the fleet has a leader, or None if that is unknown. It may be slow, so it is called
    only if a run seems to be running.
    """

    ledger: Ledger
    now: datetime
    find_leader: Callable[[], bool | None] = lambda: None

    def of(self, events: Sequence[AuditEvent]) -> RunView:
        """Return the view of the run with these events."""
        return self.of_several([events])[0]

    def of_step(self, day: GameDayProgress, attempt: StepProgress) -> RunView:
        """Return the view of an attempt at a game day's step, which may not have started a run."""
        events = list(self.ledger.query(run=attempt.run)) if attempt.run else []
        if not events:
            return view_run((), self.now, is_led=None, related=RelatedEvents(step=GameDayStep(day, attempt)))
        return self._read([events], lambda _starts: read_steps(self.ledger, day), is_brief=False)[0]

    def of_several(self, runs: Sequence[Sequence[AuditEvent]], *, is_brief: bool = False) -> list[RunView]:
        """Return the view of each run, given its events. ``is_brief`` reads only what their labels depend on."""
        return self._read(runs, self._read_steps, is_brief=is_brief)

    def _read(self, runs: Sequence[Sequence[AuditEvent]], find_steps: FindSteps, *, is_brief: bool) -> list[RunView]:
        starts = [events[0] for events in runs if events]
        steps = find_steps(starts)
        views = [self._view(events, steps, is_brief=is_brief, is_led=None) for events in runs]
        if not any(view.stage is RunStage.RUNNING for view in views) or self.find_leader() is not False:
            return views
        # A run may have finished, and its process exited, since its events were read.
        runs = [[*view.events, *self._read_news(view)] for view in views]
        steps = find_steps(starts)
        return [self._view(events, steps, is_brief=is_brief, is_led=False) for events in runs]

    def _view(
        self, events: Sequence[AuditEvent], steps: dict[str, GameDayStep], *, is_brief: bool, is_led: bool | None
    ) -> RunView:
        if not events:
            return view_run(events, self.now, is_led=is_led)
        first = events[0]
        related = RelatedEvents(step=steps.get(first.run))
        if not is_brief:
            request = read_request(self.ledger, events)
            related = replace(
                related, request=request, retests=self._read_retests(events), halts=self._read_halts(events)
            )
        return view_run(events, self.now, is_led=is_led, related=related)

    def _read_news(self, view: RunView) -> Iterable[AuditEvent]:
        is_running = view.stage is RunStage.RUNNING
        return self.ledger.query(run=view.record.run, after=view.events[-1].seq) if is_running else ()

    def _read_halts(self, events: Sequence[AuditEvent]) -> Sequence[AuditEvent]:
        reasons = (EndData.of(event).why for event in events if event.phase is Phase.REVERTED)
        was_halted = any(reason.code is Code.HALTED for reason in reasons)
        return list(self.ledger.query(phase=Phase.HALTED, after=events[0].seq)) if was_halted else ()

    def _read_retests(self, events: Sequence[AuditEvent]) -> Sequence[AuditEvent]:
        failure = next(filter(is_bad_outcome, events), None)
        if failure is None:
            return ()
        later = self.ledger.read({"phase": Phase.JUDGED}, after=failure.seq, json=f'"{failure.run}/')
        return [judged for judged in later if judged.run != failure.run]

    def _read_steps(self, starts: Sequence[AuditEvent]) -> dict[str, GameDayStep]:
        """Return, by run ID, the steps of the game days that were active when these runs started."""
        if not starts:
            return {}
        last_row = max(start.seq for start in starts)
        since = min(start.at for start in starts) - STEP_LEAD
        events = takewhile(lambda event: event.seq <= last_row, self.ledger.read({"phase": Phase.GAMEDAY}, since=since))
        steps = dict[str, GameDayStep]()
        runs = {"", *(start.run for start in starts)}  # a step that is sent to the agent has no run ID yet
        begun = (event for event in events if GameDayData.of(event).what == STEP_STARTED)
        for day_id in dict.fromkeys(event.run for event in begun if StepStartData.of(event).run in runs):
            day = replay_day(self.ledger, list(self.ledger.query(run=day_id, phase=Phase.GAMEDAY)))
            steps |= read_steps(self.ledger, day)
        return steps


def read_steps(ledger: Ledger, day: GameDayProgress) -> dict[str, GameDayStep]:
    """Return each attempt at one of a game day's steps, by the ID of its run.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    attempts = [attempt for step in day.steps.values() for attempt in step.tries if attempt.run]
    if day.result:
        return {attempt.run: GameDayStep(day, attempt) for attempt in attempts}

    last_event = next(ledger.read({"run": day.id}, newest_first=True))
    measurements = ledger.read({"run": day.id, "phase": Phase.MEASURED})
    # The probes of the whole game day take their baseline before those of any step.
    first = next((data for data in map(SteadyStateData.of, measurements) if not data.unmeasured), None)
    has_probes = first is not None and not first.step
    intents = (intent for attempt in attempts for intent in ledger.query(run=attempt.run, phase=Phase.INTENDED))
    last_fault = max((intent.at for intent in intents), default=None)
    return {attempt.run: GameDayStep(day, attempt, last_event.at, has_probes, last_fault) for attempt in attempts}


def read_request(ledger: Ledger, events: Iterable[AuditEvent]) -> AuditEvent | None:
    """Return the request that started a run, if the agent received one.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    row = next(filter(None, (EventData.of(event).request for event in events)), None)
    if row is None:
        return None
    request = next(ledger.read({"phase": Phase.REQUESTED}, after=row - 1), None)
    return request if request and request.seq == row else None
