"""Start a replica while its dependency refuses connections. Unless it is restarted, let the dependency return."""

from __future__ import annotations

from collections.abc import Sequence

from simian_army.core.resilience import AtStart
from simian_army.core.values import replace
from simian_army.resilience.harness.messages import REFUSE, Step
from simian_army.resilience.outage import ColdStart, Outage, Period
from simian_army.resilience.replica import Replica
from simian_army.resilience.scenarios.bench import START_LIMIT, Bench, traffic
from simian_army.resilience.scenarios.periods import LONGEST_WINDOW, OUTAGE, SETTLE, explained_restart, hold
from simian_army.resilience.traffic import Route


def start_in_outage(bench: Bench, outage: Outage, startup: float) -> ColdStart:
    """Observe the start. ``startup`` is how many seconds it takes when the dependency is healthy."""
    replica = bench.start(traffic([Route()], outage.settings.rate, REFUSE), outage.name)
    began = replica.tick.time
    serves = _watch_start(replica, outage, startup)
    works = not (serves and outage.is_dispensable) or _works_without(replica, outage)
    period = Period(replica.started or began, replica.tick.time, replica.requests())
    if not replica.restarts():
        recovery = _finish(bench, replica, outage, startup)
        return ColdStart("serves" if serves else "waits", None, works, recovery, period, replica.ready)
    restart = explained_restart(replica)
    outcome: AtStart = "exits" if restart.cause == "exit" else "waits"
    return ColdStart(outcome, restart, period=replace(period, restart=restart), ready=replica.ready)


def _watch_start(replica: Replica, outage: Outage, startup: float) -> bool:
    """Wait until the replica serves, is restarted or has waited for long enough. Return whether it serves."""
    began, window = replica.tick.time, min(max(OUTAGE, outage.liveness_window), LONGEST_WINDOW)

    def age() -> float:
        return replica.tick.time - (replica.started or began)

    def is_listening() -> bool:
        return bool(replica.ready) and not replica.restarts() and Route().is_served(replica.requests(replica.ready))

    def serves() -> bool:
        return is_listening() and not replica.unready and age() >= startup + SETTLE

    def is_known() -> bool:
        return bool(replica.restarts()) or serves() or age() >= 2 * startup + window

    replica.wait_until(lambda: is_known() or is_listening(), START_LIMIT + window)
    if is_listening():  # a ready pod gets requests, and the first one may crash it
        hold(replica, traffic(outage.routes, outage.settings.rate, REFUSE)._replace(connects=True), SETTLE)
    replica.wait_until(is_known, START_LIMIT + window)
    return serves()


def _works_without(replica: Replica, outage: Outage) -> bool:
    """Return whether the new replica serves the routes that a running one serves without the dependency."""
    routes = [each for each in outage.used_routes if (cell := outage.if_refused(each)) and cell.outcome == "works"]
    step = traffic(routes, outage.settings.rate, REFUSE)
    return not routes or _are_served(routes, hold(replica, step, OUTAGE, lambda period: _are_served(routes, period)))


def _finish(bench: Bench, replica: Replica, outage: Outage, startup: float) -> Period:
    """Let the dependency return, and wait until the replica is ready and serves every route."""
    began, limit = replica.begin(Step(abandons=True)), outage.reconnect_limit
    if not bench.wait_for_start(replica, lambda: replica.ready and not replica.unready, limit + 2 * startup):
        restart = replica.last_restart() if replica.restarts() else None
        return Period(began, replica.tick.time, restart=restart, unreachable=replica.tick.unreachable)
    step = traffic(outage.routes, outage.settings.rate)
    return hold(replica, step, limit, lambda period: _are_served(outage.routes, period))


def _are_served(routes: Sequence[Route], period: Period) -> bool:
    return all(period.recovered_after(route) is not None for route in routes)
