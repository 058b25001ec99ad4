"""Summarise a game day's current activity in one line, with a countdown to the next event."""

from datetime import timedelta
from math import ceil

from simian_army.actions.open_days import how_to_resume
from simian_army.console.game_day.shown_day import ShownDay
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.game_days import NoteData
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.control import ending_step, state_text
from simian_army.report.model import STATUS_OF_KIND
from simian_army.results.base.result import Result, sentence
from simian_army.results.runs.current_waits import HELD
from simian_army.results.runs.game_day_progress import (
    FOR_PERSON,
    FOR_TIME,
    NOTED,
    GameDayProgress,
    StepProgress,
    Waiting,
)

# The CSS classes for a game day or step that has no result yet.
#
# Once the game day or step has finished, its report status is used as the CSS class.
RUNNING = "running"
WAITING = "waiting"
COMING = "coming"


class Headline(Value):
    """The status line for a game day or one of its steps.

    ``timer`` is the displayed time, which is updated every second. ``counts`` is the timer's label.
    """

    look: str
    word: str
    text: str
    timer: str = ""
    counts: str = ""


def headline_of(shown: ShownDay) -> Headline:
    """Return a headline with the game day's current activity or its result."""
    day = shown.progress
    if day.result:
        headline = result_headline(day.verdict)
        return replace(headline, text=headline.text + _still_active(shown))
    if not shown.is_live:
        text = f"The process that ran this game day has exited, so no more steps will start{how_to_resume(day)}."
        return Headline("inconclusive", "Interrupted", text + _still_active(shown))
    if day.stopped or ending_step(day):
        why = f"Stopped by {day.stopped.by}." if day.stopped else sentence(state_text(day))
        faults = (fault for view in shown.steps.values() for fault in view.record.injected)
        if any(fault.is_held and not fault.end for fault in faults):
            why += " The game day's faults are being reverted."
        return Headline(WAITING, "Stopping", why)
    running = [step for _, step in sorted(day.steps.items()) if step.is_running]
    if day.wait and day.next_step:
        waiting = _waiting(shown, day.wait)
        overlapping = (f"Step {step.number} is still running. {activity(shown, step)}" for step in running)
        return replace(waiting, text=" ".join([waiting.text, *overlapping]))
    if running:
        return _running(shown, running[-1])
    last = next(NoteData.of(event) for event in reversed(shown.events) if event.phase is Phase.GAMEDAY)
    return Headline(RUNNING, "Running", sentence(last.note if last.what == NOTED else state_text(day)))


def result_headline(result: Result) -> Headline:
    """Return the headline for a finished game day or step, using the same wording as its report."""
    return Headline(STATUS_OF_KIND[result.tone], result.label.capitalize(), str(result.explanation))


def activity(shown: ShownDay, step: StepProgress) -> str:
    """Describe what a running step is waiting for."""
    view = shown.steps[step.number]
    record = view.record
    if wait := view.wait:
        return f"{sentence(wait.text(shown.zone))} {wait.obstacle}".strip()
    for name, command in record.pending.values():
        return f"The fault on {name} is waiting for approval. To approve it, run `{command}`"
    return "The step's result is not known yet." if record.injected else "No fault has been injected yet."


def _still_active(shown: ShownDay) -> str:
    """Return a sentence for each fault that outlives its game day, with the command that reverts only that run."""
    sentences = [
        f" {fault.kind} on {fault.name} is still active; to revert it, run `{simian('revert {}', record.run)}`."
        for record in (view.record for view in shown.steps.values())
        for fault in record.injected
        if fault.is_held and not fault.end
    ]
    return "".join(sentences)


def _waiting(shown: ShownDay, wait: Waiting) -> Headline:
    day = shown.progress
    coming = day.next_step
    if wait.what == FOR_TIME:
        text = f"Next, at {shown.time(wait.until)}: {day.title(coming)}"
        return Headline(RUNNING, "Pause", sentence(text), _timer(wait.until - shown.now), f"until step {coming}")
    limit = f"The game day will end if it is still waiting at {shown.time(wait.until)}."
    waited = _timer(shown.now - wait.since), "waited so far"
    if wait.what == FOR_PERSON:
        text = f"{sentence(wait.why)} Step {coming} will start once a participant confirms it. {limit}"
        return Headline(WAITING, "Waiting for confirmation", text, *waited)
    how = f"Go to the Now page to lift the halt, then continue with step {coming}."
    return Headline(WAITING, "Halted", f"{sentence(wait.why)} {how} {limit}", *waited)


def _running(shown: ShownDay, step: StepProgress) -> Headline:
    day = shown.progress
    wait = shown.steps[step.number].wait
    word = f"Step {step.number} of {len(day.planned)}"
    text = f"{activity(shown, step)} {_then(day)}"
    if not (wait and wait.until):
        return Headline(RUNNING, word, text)
    counts = "until the revert" if wait.what == HELD else "left to recover"
    return Headline(RUNNING, word, text, _timer(wait.until - shown.now), counts)


def _then(day: GameDayProgress) -> str:
    if not day.next_step:
        return "This is the last step."
    if day.held_because:
        return f"After this step, the game day will wait for confirmation ({day.held_because})."
    asks = day.planned[day.current - 1].ask and not day.dry_run
    return sentence(f"Next{', after confirmation' if asks else ''}: {day.title(day.next_step)}")


def _timer(length: timedelta) -> str:
    """Format a duration as ``1:05``, or as ``2:01:05`` if it is an hour or longer."""
    minutes, seconds = divmod(max(0, ceil(length.total_seconds())), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02}:{seconds:02}" if hours else f"{minutes}:{seconds:02}"
