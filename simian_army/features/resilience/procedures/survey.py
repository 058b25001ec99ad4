"""Find out which routes of a healthy replica use a dependency. Durations are in seconds."""

from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import Request, Step
from simian_army.features.resilience.observations.timeline import SLOW, Period
from simian_army.features.resilience.observations.traffic import BASELINE, Route, finished
from simian_army.features.resilience.observations.usage import Usage
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.procedures.context import ExperimentContext, traffic
from simian_army.features.resilience.procedures.periods import SETTLE, hold
from simian_army.features.resilience.replica import NotTested, Replica

CONNECT_LIMIT = 10.0
"""How long to wait for a connection that no request causes, such as one for a probe with the default period."""

_LONGEST_IDLE = 15.0


def survey(context: ExperimentContext, replica: Replica, dependency: Dependency) -> Usage:
    """Compare the traffic to the dependency during each route's requests with that of an idle period.

    Raises:
        NotTested: the replica does not reach the dependency through the proxy.
    """
    startup = replica.tick.time - BASELINE - (replica.started or replica.ready)
    if not replica.wait_until(lambda: replica.tick.opened, CONNECT_LIMIT):
        raise NotTested(_why_not_connected(context, replica, dependency))
    if replica.tick.unreachable:
        raise NotTested(
            f"the {context.nouns.proxy} cannot reach {dependency.label}; {context.plan.remedies.unreachable}"
        )
    idle = _watch_idle(context, replica)
    calling = _calling_routes(context, replica, idle)
    if idle.opened and not calling:  # the logins of a pool that was still filling may have hidden the routes' calls
        idle = _watch_idle(context, replica)
        calling = _calling_routes(context, replica, idle)
    return Usage(
        dependency,
        context.routes,
        calling=calling,
        is_bypassed=any(_may_be(dependency, *peer) for peer in replica.tick.network.peers),
        idle_refusals=idle.refusals,
        startup=startup,
        lacks_path=context.lacks_path,
        protocol=replica.tick.protocol,
        nouns=context.nouns,
        database=None if context.plan.has_manifest else replica.tick.database,
        writing=frozenset(route.index for route in context.routes if _writes(replica, route)),
    )


class _Idle(Value):
    """The ``calls`` and ``refusals`` per second without requests, and the connections ``opened`` meanwhile."""

    calls: float
    refusals: float
    opened: int


def _watch_idle(context: ExperimentContext, replica: Replica) -> _Idle:
    slowest = max(route.latency for route in context.routes)
    hold(replica, Step(), slowest + SETTLE, lambda _: not replica.tick.waiting)
    before = replica.tick
    replica.wait_until(lambda: False, min(max(BASELINE, 2 * slowest + 1), _LONGEST_IDLE))
    after = replica.tick
    seconds = max(after.time - before.time, 1)
    return _Idle(
        calls=(after.calls - before.calls) / seconds,
        refusals=max(0, after.network.refusals - before.network.refusals) / seconds,
        opened=after.opened - before.opened,
    )


def _calling_routes(context: ExperimentContext, replica: Replica, idle: _Idle) -> frozenset[int]:
    rate = context.plan.settings.rate
    return frozenset(route.index for route in context.routes if route.path and _calls(replica, route, rate, idle.calls))


def _calls(replica: Replica, route: Route, rate: float, idle_calls: float) -> bool:
    """Request one route alone, and return whether that causes more calls per second than ``idle_calls``."""

    def sample(period: Period) -> list[Request]:
        return [each for each in finished(route.own(period.requests)) if each.start >= period.began]

    count = 2 if route.latency >= SLOW else 6
    limit = count * (route.latency + 1 / rate) + 2 * SETTLE
    requests = sample(hold(replica, traffic([route], rate), limit, lambda period: len(sample(period)) >= count))
    background = 2 * idle_calls * sum(each.seconds for each in requests)
    with_calls = sum(bool(each.calls) for each in requests)
    own_calls = sum(each.calls for each in requests) - background
    return min(with_calls, own_calls) >= max(1, len(requests) / 2)


def _writes(replica: Replica, route: Route) -> bool:
    """Return whether a route may write to its database. A first request may only be filling a cache."""
    served = [request for request in route.own(replica.requests()) if route.works(request)]
    return any(request.database_writes for request in served[1:])


def _may_be(dependency: Dependency, address: str, port: int) -> bool:
    """Return whether a server may be the dependency. Unless its backends are known, only the port can tell."""
    if dependency.backends:
        return address in (*dependency.addresses, *dependency.backends)
    return port in dependency.ports


def _why_not_connected(context: ExperimentContext, replica: Replica, dependency: Dependency) -> str:
    for address in (address for address, _ in replica.tick.network.contacted if address in dependency.addresses):
        return (
            f"the {context.nouns.replica} connects to {dependency.label} directly at {address}, which bypasses the "
            f"{context.nouns.proxy}; configure the host name {dependency.name}, without a trailing dot, instead of an "
            "IP address or a _SERVICE_HOST variable"
        )
    return (
        f"the {context.nouns.replica} never connected to {dependency.label} through the {context.nouns.proxy}; set "
        f"--request to a path that uses this dependency, and {context.plan.remedies.not_connected}"
    )
