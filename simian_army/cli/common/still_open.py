"""Explain why a weakness stays open after an easier test."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simian_army.actions.retests import Invocation, Retest, find_left_open, plan_retests
from simian_army.app.context import Context
from simian_army.cli.common import output
from simian_army.core.experiments import Experiment
from simian_army.core.resilience import ResilienceReport, ResilienceTest
from simian_army.core.values import Value
from simian_army.results.exemptions import accept_command


class StillOpen(Value):
    """A weakness that a run has neither found nor closed. This is an item of ``still_open`` in the JSON output."""

    id: str
    test: str
    dependency: str
    retests: Sequence[Retest]
    notes: Sequence[str]
    exempt_command: str


def find_still_open(context: Context, report: ResilienceReport, invocation: Invocation) -> Iterator[StillOpen]:
    """Yield the weaknesses whose experiments a run has not settled, each with the ways to close it."""
    settings = context.loaded.settings.resilience.as_settings()
    for test, each in find_left_open(context, report):
        if retests := list(plan_retests(test, each.unsettled, invocation, settings)):
            notes = list(_notes(test, each.unsettled, invocation))
            exempt = accept_command(report, each.weakness, context.clock.now().date())
            yield StillOpen(each.weakness.id, test.name, test.dependency, retests, notes, exempt)


def print_still_open(weakness: StillOpen) -> None:
    """Print that a weakness stays open, and how to retest or accept it."""
    title = f"{weakness.test} {weakness.dependency}".rstrip()
    reason = "this run did not rule it out on the routes and under the conditions that revealed it"
    output.say(f"\n{weakness.id} ({title}) stays open: {reason}.", "yellow", hang=0)
    for retest in weakness.retests:
        output.say(retest.instruction, hang=0)
        output.command(retest.command, indent=2)
    for note in weakness.notes:
        output.say(note, hang=0)
    output.say("To accept it instead, with your reason:")
    output.command(weakness.exempt_command, indent=2)


def _notes(test: ResilienceTest, unsettled: Sequence[Experiment], invocation: Invocation) -> Iterator[str]:
    if invocation.has_headers:
        yield "Add the same --header options as in this run."
    ran = [each.experiment for each in test.experiments]
    requested = {route for each in ran for route in each.routes}
    if any(route not in requested for each in unsettled for route in each.routes):
        yield "If a route no longer exists, replace its --request with --successor OLD=NEW."
    declared_now = {each.event: each.conditions.declared for each in ran}
    changes = ((each.conditions.declared, declared_now[each.event]) for each in unsettled if each.event in declared_now)
    for before, now in dict.fromkeys(changes):
        if before == now:
            continue
        yield (
            f"{test.dependency} was {before or 'undeclared'} when the weakness was found, but {now or 'undeclared'} "
            "in this run. Retest with the earlier declaration, or accept the weakness if the change is intended."
        )
        if not before:  # no option overrides an annotation with "undeclared"
            yield f"If the annotation simian-army/{now}-dependencies lists {test.dependency}, remove it for the retest."
