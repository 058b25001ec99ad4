"""Run a game day's steps in order, until one has an unexpected result or the game day is stopped."""

from datetime import timedelta

from msgspec import Struct

from simian_army.core.events.ledger_outage import ledger_gone
from simian_army.core.events.payloads.game_days import DayEndData
from simian_army.core.util.errors import LedgerError
from simian_army.features.gameday.running_steps import DAY, Ending, RunningSteps, not_reverted
from simian_army.features.gameday.waits import DEFAULT_PATIENCE, Waiter
from simian_army.results.base.result import REFUSED, STUCK, sentence, worst_qualifier
from simian_army.results.runs.game_day_progress import REPEAT, SKIP, GameDayProgress
from simian_army.results.runs.game_days import (
    BROKEN,
    DONE,
    HALTED,
    ONLY_DRY,
    PARTLY_DONE,
    SKIPPED,
    STOPPED,
    UNANSWERED,
    is_untested,
    stored_result,
)
from simian_army.results.runs.run_results import run_result


class GameDayRunner(Struct):
    """Runs one game day and records its progress in the ledger.

    ``patience`` is how long to wait for a user to confirm the next step.
    """

    steps: RunningSteps
    patience: timedelta = DEFAULT_PATIENCE

    def run(self) -> GameDayProgress:
        """Run the remaining steps of a game day. If one does not go as expected, revert everything.

        Raises:
            LedgerGone: progress cannot be recorded.
            AgentGone: the agent has stopped. Rerunning the same command resumes the game day.
            AlreadyLed: another process has taken over the game day.
        """
        steps = self.steps
        try:
            problem = self._earlier_failure() or steps.begin_steady_state(DAY) or self._resume()
            problem = problem or self._run_steps() or steps.end_steady_state(DAY)
            result, why = self._break_off(*problem) if problem else _without_problem(steps)
            return self._record_end(result, why)
        except LedgerError as error:
            raise ledger_gone(error, f"game day {steps.day.id}", may_be_active=steps.abandon()) from error
        finally:
            # Stop the threads even after an error, because the process may keep running.
            for monitor in steps.monitors.values():
                monitor.close()
            for number in list(steps.alerts):
                steps.close_alerts(number)

    def give_up(self, why: str) -> None:
        """Revert all faults of an interrupted game day, and end it."""
        left = self.steps.revert(why)
        self.steps.log.end(self.steps.day, "given up", f"{why}; {not_reverted(left)}" if left else why)

    def _earlier_failure(self) -> Ending | None:
        """When resuming a game day, check whether any step has already failed.

        Return ``(state, reason)`` for the first failed step, or None if there is none.
        """
        for number, step in sorted(self.steps.refresh().steps.items()):
            if stored_result(step.state, step.why).kind == "failed":
                self.steps.broken = step.why if step.state == BROKEN else ""
                return step.state, f"step {number} did not go as expected. {step.why}"
        return None

    def _resume(self) -> Ending | None:
        """Resume the steps that were unfinished when the game day was interrupted.

        Return None if the game day can continue. Otherwise, return ``(final state, reason)``.
        """
        steps = self.steps
        for number, step in sorted(steps.refresh().steps.items()):
            if not (step.started or step.state) or step.state in (DONE, SKIPPED) or step.is_due:
                continue
            if steps.stop.is_set():
                return steps.stopped_before(number)
            if problem := steps.resume(number) or self._follow(number):
                return problem
        return None

    def _run_steps(self) -> Ending | None:
        steps = self.steps
        waiter = Waiter(self.steps, self.patience)
        first_problem = None
        while (day := steps.refresh()).next_step or steps.running:
            problem = (waiter.wait() or self._start_next()) if day.next_step else steps.wait_for_end(steps.running[0])
            if problem and day.dry_run and problem[0] != STOPPED:
                first_problem = first_problem or problem  # a dry run continues, so that it finds every problem
            elif problem:
                return problem
        return first_problem

    def _start_next(self) -> Ending | None:
        steps = self.steps
        number = self.steps.day.next_step
        if not number:  # it was skipped
            return None
        if steps.stop.is_set():
            return steps.stopped_before(number)
        return steps.start(number) or self._follow(number) or steps.end_those_over()

    def _follow(self, number: int) -> Ending | None:
        """Wait for a step to end, unless its ``overlap`` setting lets the next step run at the same time."""
        steps = self.steps
        is_alone = number in steps.running and not steps.plan.steps[number - 1].overlap
        return steps.wait_for_end(number) if is_alone else None

    def _record_end(self, result: str, why: str) -> GameDayProgress:
        steps = self.steps
        passes = [run_result(steps.record(step)) for step in steps.day.steps.values() if step.state == DONE]
        is_done = result in (DONE, PARTLY_DONE)
        tested_nothing = is_done and not _tested(steps)
        has_users = is_done and not (tested_nothing or steps.day.dry_run or _is_one_plain_step(steps))
        details = DayEndData(
            qualifier=worst_qualifier(step.qualifier for step in passes),
            users=steps.describe_users() if has_users else "",
            tested_nothing=tested_nothing,
        )
        steps.log.end(steps.day, result, why, details)
        return steps.log.read(steps.day.id)

    def _break_off(self, result: str, why: str) -> Ending:
        """End the game day early and revert its faults. Return the final result and the reason for it.

        A failed revert or a violated steady state can override ``result``.
        """
        steps = self.steps
        why = _with_unfinished_steps(steps, result, why)
        for number in steps.running:
            steps.log.end_step(steps.day, number, STOPPED, "the game day ended before this step finished")
        if left := steps.revert(why, state=result):
            result = result if result == STOPPED else STUCK
            why = f"{not_reverted(left)}; before that, {why}"
        steps.conclude_all()
        if steps.broken:
            if result == STOPPED:
                why = f"{why}; the steady state was violated: {steps.broken}"
            elif result not in (STUCK, BROKEN):
                result = BROKEN
                why = f"the steady state was violated: {steps.broken}; before that, {why}"
        if result == BROKEN and (release := steps.blame_release()):
            result = "inconclusive"
            why = release
        if steps.is_still_failing and result not in (STOPPED, STUCK):
            why = f"a health check was still failing at the end. {sentence(why)}"
        return result, why


def _with_unfinished_steps(steps: RunningSteps, result: str, why: str) -> str:
    """If a game day was stopped or timed out, add what happened to the steps that had started, and have no result."""
    halted = [step for _, step in sorted(steps.day.steps.items()) if step.is_due and step.state == HALTED]
    clauses = [
        f"a halt cut step {step.number} short" if steps.record(step).injected else f"a halt blocked step {step.number}"
        for step in halted
    ]
    clauses += [f"step {number} was still running" for number in steps.running]
    if not clauses or result not in (STOPPED, UNANSWERED):
        return why
    return f"{', '.join(clauses)}, and {why}{f'. {halted[0].why}' if halted else ''}"


def _without_problem(steps: RunningSteps) -> Ending:
    """Return ``(final state, summary)`` for a game day in which nothing failed.

    Some or all of its steps may have been skipped, or run only in dry-run mode.
    """
    day = steps.refresh()
    count = len(day.planned)
    went = "would go" if day.dry_run else "went"
    dry = _dry_steps(steps)
    untested = _untested(steps)
    tested = _tested(steps)
    notes = [*_interventions(day), *(f"step {number} ran in dry-run mode" for number in dry)]
    if untested:
        notes[:0] = _describe_untested(steps, untested)
    besides = "; ".join(notes)
    if not (tested or untested):
        return (
            (ONLY_DRY, f"no fault was injected: {besides}")
            if dry
            else (REFUSED, f"no step ran to completion: {besides}")
        )

    state = DONE if tested + len(untested) == count else PARTLY_DONE
    rest = f". {sentence(besides)}" if besides else ""
    was = "would be" if day.dry_run else "was" if tested <= 1 else "were"
    if not tested:
        return state, f"no step {was} tested{rest}"
    if untested:
        return state, f"{tested} of {count} steps {was} tested, and {went} as expected{rest}"
    if _is_one_plain_step(steps):
        return DONE, day.steps[1].why
    if tested < count:
        return PARTLY_DONE, f"{tested} of {count} steps {went} as expected{rest}"
    subject = {1: "the only step", 2: "both steps"}.get(count, f"all {count} steps")
    return DONE, f"{subject} {went} as expected{rest}"


def _tested(steps: RunningSteps) -> int:
    """Count the steps that went as expected, and tested a workload or a guard."""
    done = sum(step.state == DONE for step in steps.day.steps.values())
    return done - len(_dry_steps(steps)) - len(_untested(steps))


def _dry_steps(steps: RunningSteps) -> list[int]:
    """Return the numbers of a real game day's steps whose monkey is in dry-run mode."""
    done = [step for _, step in sorted(steps.day.steps.items()) if step.state == DONE]
    return [] if steps.day.dry_run else [step.number for step in done if steps.record(step).would_be_injected]


def _untested(steps: RunningSteps) -> list[int]:
    """Return the numbers of the steps whose fault was denied under ``expect: any``, or was not felt."""
    day = steps.day
    ended = sorted(day.steps.items())
    return [number for number, step in ended if is_untested(step.state, steps.record(step), day.expectation(number))]


def _describe_untested(steps: RunningSteps, numbers: list[int]) -> list[str]:
    day = steps.day
    unfelt = [number for number in numbers if steps.record(day.step(number)).injected]
    denied = [number for number in numbers if number not in unfelt]
    reasons = {"the guards would deny" if day.dry_run else "the guards denied": denied, "no workload felt": unfelt}
    return [f"{reason} {_name_steps(some)}" for reason, some in reasons.items() if some]


def _name_steps(numbers: list[int]) -> str:
    *others, last = map(str, numbers)
    return f"steps {', '.join(others)} and {last}" if others else f"step {last}"


def _is_one_plain_step(steps: RunningSteps) -> bool:
    """Return True if the game day adds nothing to the result of its only step."""
    return len(steps.day.planned) == 1 and not (_interventions(steps.day) or steps.day_requests())


def _interventions(day: GameDayProgress) -> list[str]:
    """Describe which steps were skipped, halted or repeated, and by whom."""
    found = [f"{day.by} started at step {day.first}"] if day.first > 1 else []
    for number, step in sorted(day.steps.items()):
        if any(each.state == HALTED for each in step.tries):
            found.append(f"step {number} was interrupted by a halt")
        repeaters, skippers = (day.who_ordered(order, number) for order in (REPEAT, SKIP))
        if repeaters:
            has_result = sum(each.state == DONE for each in step.tries) > 1
            caveat = "" if has_result else ", but the rerun produced no result"
            found.append(f"{', '.join(repeaters)} repeated step {number}{caveat}")
        if skippers and step.state == SKIPPED:
            found.append(f"{skippers[-1]} skipped step {number}")
    return found
