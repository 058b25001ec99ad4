"""The dependency refuses connections while a replica starts. Unless that is restarted, the dependency returns."""

from __future__ import annotations

from simian_army.core.resilience import OUTAGE, AtStart, DependencyFacts
from simian_army.core.values import replace
from simian_army.resilience.harness.messages import REFUSE, Step
from simian_army.resilience.outage import ColdStart, Outage, Trait
from simian_army.resilience.replica import NotTested
from simian_army.resilience.scenarios.bench import START_LIMIT, traffic
from simian_army.resilience.scenarios.failure import Failure, Trial
from simian_army.resilience.scenarios.periods import SETTLE, hold, watch
from simian_army.resilience.timeline import Period
from simian_army.resilience.traffic import Route


def observe(trial: Trial) -> Outage:
    """Observe the start. If it could be held against the service, check that a start with the dependency succeeds.

    Raises:
        NotTested: a replica does not start with the dependency either.
    """
    replica = trial.replica
    usage = trial.usage
    began = replica.tick.time
    trial.note_conditions(outage=trial.outage_seconds)
    serves = _watch_start(trial)
    works = not (serves and usage.is_dispensable) or _works_without(trial)
    period = replace(replica.period_since(replica.started or began), unready="")
    recovery = None if period.restart else _recover(trial)
    outcome: AtStart = "serves" if serves else "waits"
    if period.restart:
        outcome = "exits" if period.restart.cause == "exit" else "waits"
    outage = trial.observed(period, recovery=recovery, start=ColdStart(outcome, works, replica.ready))
    is_stuck = recovery is not None and not recovery.serves(usage.routes)
    if is_stuck or (usage.is_dispensable and not (outcome == "serves" and works)):
        trial.bench.announce(f"checking that a new {usage.nouns.replica} starts with {usage.label}")
        try:
            trial.bench.serve(usage.name)
        except NotTested as error:
            raise NotTested(f"a new {usage.nouns.replica} did not start with {usage.label} either: {error}") from error
    return outage


def add_facts(facts: DependencyFacts, outage: Outage) -> DependencyFacts:
    """Add whether a new replica serves, waits or exits."""
    return replace(facts, at_start=outage.start.outcome if outage.start else None)


def _watch_start(trial: Trial) -> bool:
    """Wait until the replica serves, is restarted or has waited for long enough. Return whether it serves."""
    replica = trial.replica
    startup = trial.usage.startup
    began = replica.tick.time
    # Even in a short outage, a start that first has to give up on the dependency gets the time for that.
    window = max(trial.outage_seconds, OUTAGE.total_seconds() if trial.usage.is_dispensable else 0.0)

    def age() -> float:
        return replica.tick.time - (replica.started or began)

    def is_listening() -> bool:
        return bool(replica.ready) and not replica.restarts() and Route().is_served(replica.requests(replica.ready))

    def serves() -> bool:
        return is_listening() and not replica.unready and age() >= startup + SETTLE

    def is_known() -> bool:
        return bool(replica.restarts()) or serves() or age() >= 2 * startup + window

    with trial.bench.waiting(f"a start without {trial.usage.label}", 2 * startup + window):
        replica.wait_until(lambda: is_known() or is_listening(), START_LIMIT + window)
        if is_listening():  # a ready pod gets requests, and the first one may crash it
            hold(replica, trial.traffic(trial.routes)._replace(connects=True), SETTLE)
        replica.wait_until(is_known, START_LIMIT + window)
    return serves()


def _works_without(trial: Trial) -> bool:
    """Return whether the new replica serves the routes that a running one serves without the dependency."""
    routes = [route for route in trial.usage.used_routes if route.index in trial.usage.coping]

    def works(period: Period) -> bool:
        return all(period.recovered_after(route) is not None for route in routes)

    return not routes or works(hold(trial.replica, trial.traffic(routes), OUTAGE.total_seconds(), works))


def _recover(trial: Trial) -> Period:
    """Let the dependency return, and wait until the replica is ready and serves every route."""
    replica = trial.replica
    step = traffic(trial.routes, trial.settings.rate)._replace(abandons=True)
    if not replica.ready or replica.unready:
        began = replica.begin(Step(abandons=True))

        def is_over() -> object:
            return replica.timeline.exits or (replica.ready and not replica.unready)

        limit = max(trial.reconnect_limit, trial.probe_window) + 2 * trial.usage.startup
        if not trial.bench.wait_for_start(replica, is_over, limit):
            return replica.period_since(began)
    began = replica.begin(step)
    with trial.waiting_for_recovery(began, trial.reconnect_limit):
        period = watch(replica, began, trial.reconnect_limit, lambda each: each.serves(trial.routes))
    return trial.wait_for_readiness(period, trial.routes)


FAILURE = Failure(
    name="cold_start",
    order=60,
    mode=REFUSE,
    traits=Trait.START,
    verb="refuse connections",
    activity="is down while the service starts",
    caption="While it starts without {}",
    observe=observe,
    add_facts=add_facts,
)
