"""Build the commands that can close a weakness."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.model.resilience.routes import MAX_ROUTES, typed_requests
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.results.resilience.closing import UNRECORDED


class Retest(Value):
    """A command that repeats a weakness's experiments, and the ``settings`` that must be changed before it runs."""

    command: str
    settings: Mapping[str, str]

    @property
    def instruction(self) -> str:
        """The sentence that introduces the command."""
        changes = " and ".join(f"{key} to {value}" for key, value in self.settings.items())
        return f"To retest it, set {changes} in the configuration, then run:" if changes else "To retest it, run:"


def with_used_dependencies(options: TestOptions, tests: Iterable[ResilienceTest]) -> TestOptions:
    """Add the dependencies that these tests saw a route use. A shutdown test alone may not discover them."""
    addresses = options.addresses
    for test in tests:
        if test.facts and any(route.uses for route in test.facts.routes):
            addresses += typed_addresses(test.dependency, options.addresses)
    return replace(options, dependency=list(dict.fromkeys(addresses)), optional=(), required=())


def plan_retests(
    test: ResilienceTest,
    unsettled: Sequence[Experiment],
    options: TestOptions,
    settings: ResilienceSettings,
    *,
    is_whole: bool = True,
) -> Iterator[Retest]:
    """Yield the runs of ``test`` that together settle these experiments: usually one for each declaration.

    Unless ``is_whole``, the runs leave out the other experiments.
    """
    recorded = [each for each in unsettled if each != UNRECORDED]
    for declared in dict.fromkeys(each.conditions.declared for each in recorded):
        experiments = [each for each in recorded if each.conditions.declared == declared]
        conditions = _strictest([each.conditions for each in experiments])
        routes = list(dict.fromkeys(route for each in experiments for route in each.routes)) or options.routes.names
        events = [] if is_whole else list(dict.fromkeys(each.event for each in experiments))
        for first in range(0, len(routes) or 1, MAX_ROUTES):
            retest = _narrowed(options, test, events, routes[first : first + MAX_ROUTES], conditions)
            yield Retest(format_command(retest, for_fleet=True), _changed_settings(conditions, settings))


def typed_addresses(dependency: str, addresses: Sequence[str]) -> list[str]:
    """Return a dependency's name, with each port that the user has given for it."""
    return [each for each in addresses if each.startswith(f"{dependency}:") and "://" not in each] or [dependency]


def _strictest(conditions: Sequence[Conditions]) -> Conditions:
    return Conditions(
        declared=conditions[0].declared,
        drain=max((each.drain for each in conditions if each.drain), default=None),
        outage=max((each.outage for each in conditions if each.outage), default=None),
        burst=max((each.burst for each in conditions if each.burst), default=None),
        hang=min((each.hang for each in conditions if each.hang), default=None),
        reconnect=min((each.reconnect for each in conditions if each.reconnect), default=None),
    )


def _narrowed(
    options: TestOptions, test: ResilienceTest, events: Sequence[str], routes: Sequence[str], conditions: Conditions
) -> TestOptions:
    """Return a retest's options. It keeps those that an experiment does not record, such as the port."""
    retest = replace(
        options,
        only=() if events else [test.name],
        experiment=events,
        request=typed_requests(routes, options.request),
        successor=(),
        header={},  # a note asks the user to add them
        dependency=options.addresses if test.name == SHUTDOWN else (),  # that test delays their replies
        optional=(),
        required=(),
        drain=conditions.drain,
        outage=conditions.outage,
        fail_fast=False,  # every experiment has to run
    )
    if not test.dependency:
        return retest
    field = conditions.declared if conditions.declared in ("optional", "required") else "dependency"
    return replace(retest, **{field: typed_addresses(test.dependency, options.addresses)})


def _changed_settings(needed: Conditions, settings: ResilienceSettings) -> dict[str, str]:
    changes = {}
    if needed.hang and needed.hang < settings.hang.total_seconds():
        changes["resilience.hang"] = f"{needed.hang:g}s"
    if needed.reconnect and needed.reconnect < settings.reconnect.total_seconds():
        changes["resilience.reconnect"] = f"{needed.reconnect:g}s"
    if needed.burst and needed.burst > settings.effective_burst:
        changes["resilience.burst"] = str(needed.burst)
    return changes
