"""Build the command that repeats only a finding's experiment.

It is printed for the user who ran the test, and never stored: a command's arguments may contain credentials.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.model.resilience.routes import BODY, typed_requests
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.printed_commands import as_called
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.actions.retests import plan_retests, typed_addresses, with_used_dependencies
from simian_army.features.resilience.planning.command_line import LOGIN, format_command
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.registry import per_route_failures
from simian_army.features.resilience.replicas.compose.docker import project_variables

_PLACEHOLDERS = ("VALUE", "PASSWORD", BODY, LOGIN, "***")


class Repeat(Value):
    """A command, and ``notes`` on how to complete it."""

    command: str
    notes: Sequence[str] = ()


type Repeater = Callable[[ResilienceReport, ResilienceTest, Weakness], Sequence[Repeat]]


def local_repeater(options: TestOptions, environment: Mapping[str, str]) -> Repeater:
    """Repeat the first experiment that showed a weakness. Nothing has to be closed, so a quick check comes first."""

    def repeat(_report: ResilienceReport, test: ResilienceTest, weakness: Weakness) -> list[Repeat]:
        if not (experiments := _first_finding(test, weakness)):
            return []
        narrow = _narrowed(options, test, experiments)
        command = format_command(narrow)
        notes = list(_placeholder_notes(command))
        if others := [event for event in _events(weakness.experiments) if event not in narrow.experiment]:
            more = " ".join(f"--experiment {event}" for event in others)
            notes.append(f"For the other experiments that found it, add `{more}` after `simian test`.")
        return [Repeat(typed_variables(options, environment) + as_called(command), notes)]

    return repeat


def cluster_repeater(options: TestOptions, settings: ResilienceSettings) -> Repeater:
    """Repeat every experiment that showed a weakness, since all of them must pass to close it."""

    def repeat(report: ResilienceReport, test: ResilienceTest, weakness: Weakness) -> list[Repeat]:
        experiments = weakness.experiments
        if any(not each.source.is_named for each in report.paths):  # naming a probe's path would make it a real route
            experiments = tuple(replace(each, routes=()) for each in experiments)
        headers = ["Add the same --header options as in this run."] if options.header else []
        repeated = with_used_dependencies(options, report.tests)
        retests = plan_retests(test, experiments, repeated, settings, is_whole=False)
        return [Repeat(each.command, [*headers, *_placeholder_notes(each.command)]) for each in retests]

    return repeat


def typed_variables(options: TestOptions, environment: Mapping[str, str]) -> str:
    """Return the assignments that people type before the command, and that cannot hold a credential."""
    if options.compose:
        return project_variables(environment)
    return "".join(
        f"{name}='{value}' " for name, value in environment.items() if value == "{port}" and name.isidentifier()
    )


def _first_finding(test: ResilienceTest, weakness: Weakness) -> list[Experiment]:
    """Return the experiments with the first event that showed a weakness, and any that may have led up to it."""
    showing = {each.experiment.event for each in test.experiments if weakness.id in each.found}
    events = []
    for event in _events(weakness.experiments):
        events.append(event)
        if event in showing:
            break
    return [each for each in weakness.experiments if each.event in events]


def _narrowed(options: TestOptions, test: ResilienceTest, experiments: Sequence[Experiment]) -> TestOptions:
    narrow = replace(options, only=(), experiment=_events(experiments), parallel=1, fail_fast=False)
    if options.compose:
        narrow = replace(narrow, build=True)
    if test.name == SHUTDOWN:  # it delays the dependencies' replies
        return narrow
    narrow = replace(narrow, dependency=(), optional=(), required=())
    if test.dependency:
        option = experiments[0].conditions.declared or "dependency"
        narrow = replace(narrow, **{option: typed_addresses(test.dependency, options.addresses)})
    routes = dict.fromkeys(route for each in experiments for route in each.routes)
    # In any other experiment, one route can affect another.
    if options.request and routes and per_route_failures().issuperset(narrow.experiment):
        narrow = replace(narrow, request=typed_requests(routes, options.request))
    return narrow


def _events(experiments: Sequence[Experiment]) -> list[str]:
    return list(dict.fromkeys(each.event for each in experiments))


def _placeholder_notes(command: str) -> Iterator[str]:
    if used := [each for each in _PLACEHOLDERS if each in command]:
        yield f"Replace {' and '.join(used)} with what you used in this run."
