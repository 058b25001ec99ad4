"""Build the commands that can close a weakness."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from simian_army.core.experiments import Conditions, Experiment
from simian_army.core.printed_commands import simian
from simian_army.core.resilience import SHUTDOWN, ResilienceSettings, ResilienceTest
from simian_army.core.routes import mask_request, typed_requests
from simian_army.core.values import Value, replace
from simian_army.resilience.plan import MAX_ROUTES
from simian_army.results.closing import UNRECORDED


class Retest(Value):
    """A command that repeats a weakness's experiments, and the ``settings`` that must be changed before it runs."""

    command: str
    settings: Mapping[str, str]

    @property
    def instruction(self) -> str:
        """The sentence that introduces the command."""
        changes = " and ".join(f"{key} to {value}" for key, value in self.settings.items())
        return f"To retest it, set {changes} in the configuration, then run:" if changes else "To retest it, run:"


class Invocation(Value):
    """The parts of the user's command that a retest repeats, because an experiment does not record them.

    - ``options``: pairs of an option and its value, such as the port.
    - ``paths``: the paths to request for a weakness that is independent of the route.
    - ``addresses``: the dependencies as they were typed. A host outside the cluster needs its port.
    - ``requests``: the values of ``--request``. Bodies and the query values of writes are never printed.
    - ``has_headers``: the command had headers, which may be credentials and are never printed.
    """

    workload: str
    options: Sequence[tuple[str, str]] = ()
    paths: Sequence[str] = ()
    addresses: Sequence[str] = ()
    has_headers: bool = False
    publishes: bool = True
    requests: Sequence[str] = ()

    def with_dependencies_of(self, tests: Iterable[ResilienceTest]) -> Invocation:
        """Add the dependencies that these tests saw a route use. A shutdown test alone may not discover them."""
        used = (test.dependency for test in tests if test.facts and any(route.uses for route in test.facts.routes))
        addresses = (address for name in used for address in typed_addresses(name, self.addresses))
        return replace(self, addresses=list(dict.fromkeys((*self.addresses, *addresses))))


def plan_retests(
    test: ResilienceTest,
    unsettled: Sequence[Experiment],
    invocation: Invocation,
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
        routes = list(dict.fromkeys(route for each in experiments for route in each.routes)) or invocation.paths
        events = [] if is_whole else list(dict.fromkeys(each.event for each in experiments))
        for first in range(0, len(routes) or 1, MAX_ROUTES):
            command = _command(test, events, routes[first : first + MAX_ROUTES], conditions, invocation)
            yield Retest(command, _changed_settings(conditions, settings))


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


def _command(
    test: ResilienceTest, events: Sequence[str], routes: Sequence[str], conditions: Conditions, invocation: Invocation
) -> str:
    requests = map(mask_request, typed_requests(routes, invocation.requests))
    options = [("--experiment", event) for event in events] or [("--only", test.name)]
    options += [("--request", each) for each in requests]
    if test.name == SHUTDOWN:  # it delays the dependencies' replies
        options += [("--dependency", address) for address in invocation.addresses]
    if test.dependency:
        option = {"optional": "--optional", "required": "--required"}.get(conditions.declared, "--dependency")
        options += [(option, address) for address in typed_addresses(test.dependency, invocation.addresses)]
    for option, seconds in (("--drain", conditions.drain), ("--outage", conditions.outage)):
        if seconds:
            options.append((option, str(seconds).removesuffix(".0")))  # rounding could make the retest easier
    options += invocation.options
    template = "test {}" + "".join(f" {option} {{}}" for option, _ in options)
    if not invocation.publishes:
        template += " --no-publish"
    return simian(template, invocation.workload, *(value for _, value in options))


def _changed_settings(needed: Conditions, settings: ResilienceSettings) -> dict[str, str]:
    changes = {}
    if needed.hang and needed.hang < settings.hang.total_seconds():
        changes["resilience.hang"] = f"{needed.hang:g}s"
    if needed.reconnect and needed.reconnect < settings.reconnect.total_seconds():
        changes["resilience.reconnect"] = f"{needed.reconnect:g}s"
    if needed.burst and needed.burst > settings.effective_burst:
        changes["resilience.burst"] = str(needed.burst)
    return changes
