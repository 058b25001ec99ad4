"""Narrow a plan to the experiments that ``--experiment`` names."""

from collections.abc import Collection, Sequence

from simian_army.core.model.resilience.experiments import START, STOP, STOP_BUSY
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import replace
from simian_army.features.resilience.estimates import expected_seconds, failure_seconds, failures_for
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.registry import all_failures
from simian_army.features.resilience.workers.events import DISRUPTIONS


def check_events(events: Sequence[str], *, is_worker: bool = False) -> None:
    """Raise ``Refused`` unless this kind of service has an experiment for each event."""
    known = (STOP_BUSY, *DISRUPTIONS) if is_worker else (START, STOP, *all_failures())
    for event in events:
        if event not in known:
            raise Refused(f"the experiment {quoted(event)} is unknown; {suggest_or_list(event, known)}")


def select_experiments(plan: Plan, report: ResilienceReport, events: Sequence[str]) -> tuple[Plan, ResilienceReport]:
    """Narrow a plan and its report to the dependency failures in ``events``. If there are none, change nothing.

    If the options name dependencies, only those are tested, so that a retest spends no time on discovered ones.
    """
    failures = [event for event in failure_seconds(plan) if event in events]
    if not failures:
        return plan, report
    fills_pool = any(failure.fills_pool for name, failure in all_failures().items() if name in failures)
    narrowed = replace(plan, failures=failures, fills_pool=fills_pool)

    named = [dependency for dependency in plan.dependencies if dependency.source.kind == "option"]
    if named:
        discovered = [dependency for dependency in plan.dependencies if dependency not in named]
        # The shutdown test may still delay a discovered dependency's replies.
        narrowed = replace(narrowed, dependencies=named, delayable=discovered, watches_connections=False)

    outdated_notes = set(plan.notes())
    notes = tuple(note for note in report.notes if note not in outdated_notes)
    report = replace(report, tests=narrowed.tests, notes=notes, expected=expected_seconds(narrowed), annotations={})
    return narrowed, report.with_notes(*narrowed.notes())


def omitted_failures(plan: Plan, usage: Usage | None, tried: Collection[str]) -> tuple[str, ...]:
    """Return the events that a narrowed test has left out, including selected ones that could not be tried."""
    if not plan.failures:
        return ()
    protocol = usage.protocol if usage else ""
    database = usage.server if usage and usage.writing_routes else None
    return tuple(event for event in failures_for(plan, protocol, database) if event not in tried)
