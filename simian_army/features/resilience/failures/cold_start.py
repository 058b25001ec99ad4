"""The dependency refuses connections while a replica starts. Unless that is restarted, the dependency returns."""

from simian_army.core.model.resilience.dependency_facts import AtStart, DependencyFacts
from simian_army.core.model.resilience.settings import OUTAGE
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import REFUSE, Step
from simian_army.features.resilience.observations.outage import ColdStart, Outage, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.procedures.context import START_LIMIT, traffic
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Failure
from simian_army.features.resilience.procedures.periods import SETTLE, hold, watch
from simian_army.features.resilience.replica import NotTested


def observe(attempt: ExperimentAttempt) -> Outage:
    """Observe the start. If it could be held against the service, check that a start with the dependency succeeds.

    Raises:
        NotTested: a replica does not start with the dependency either.
    """
    replica = attempt.replica
    usage = attempt.usage
    began = replica.tick.time
    attempt.note_conditions(outage=attempt.outage_seconds)
    serves = _watch_start(attempt)
    works = not (serves and usage.is_dispensable) or _works_without(attempt)
    period = replace(replica.period_since(replica.started or began), unready="")
    recovery = None if period.restart else _recover(attempt)
    outcome: AtStart = "serves" if serves else "waits"
    if period.restart:
        outcome = "exits" if period.restart.cause == "exit" else "waits"
    outage = attempt.observed(period, recovery=recovery, start=ColdStart(outcome, works, replica.ready))
    is_stuck = recovery is not None and not recovery.serves(usage.routes)
    if is_stuck or (usage.is_dispensable and not (outcome == "serves" and works)):
        attempt.context.announce(f"checking that a new {usage.nouns.replica} starts with {usage.label}")
        try:
            attempt.context.serve(usage.name)
        except NotTested as error:
            raise NotTested(f"a new {usage.nouns.replica} did not start with {usage.label} either: {error}") from error
    return outage


def add_facts(facts: DependencyFacts, outage: Outage) -> DependencyFacts:
    """Add whether a new replica serves, waits or exits."""
    return replace(facts, at_start=outage.start.outcome if outage.start else None)


def _watch_start(attempt: ExperimentAttempt) -> bool:
    """Wait until the replica serves, is restarted or has waited for long enough. Return whether it serves."""
    replica = attempt.replica
    startup = attempt.usage.startup
    began = replica.tick.time
    # Even in a short outage, a start that first has to give up on the dependency gets the time for that.
    window = max(attempt.outage_seconds, OUTAGE.total_seconds() if attempt.usage.is_dispensable else 0.0)

    def age() -> float:
        return replica.tick.time - (replica.started or began)

    def is_listening() -> bool:
        return bool(replica.ready) and not replica.restarts() and Route().is_served(replica.requests(replica.ready))

    def serves() -> bool:
        return is_listening() and not replica.unready and age() >= startup + SETTLE

    def is_known() -> bool:
        return bool(replica.restarts()) or serves() or age() >= 2 * startup + window

    with attempt.context.waiting(f"a start without {attempt.usage.label}", 2 * startup + window):
        replica.wait_until(lambda: is_known() or is_listening(), START_LIMIT + window)
        if is_listening():  # a ready pod gets requests, and the first one may crash it
            hold(replica, attempt.traffic(attempt.routes)._replace(connects=True), SETTLE)
        replica.wait_until(is_known, START_LIMIT + window)
    return serves()


def _works_without(attempt: ExperimentAttempt) -> bool:
    """Return whether the new replica serves the routes that a running one serves without the dependency."""
    routes = [route for route in attempt.usage.used_routes if route.index in attempt.usage.coping]

    def works(period: Period) -> bool:
        return all(period.recovered_after(route) is not None for route in routes)

    with attempt.context.waiting(f"responses without {attempt.usage.label}", OUTAGE.total_seconds()):
        return not routes or works(hold(attempt.replica, attempt.traffic(routes), OUTAGE.total_seconds(), works))


def _recover(attempt: ExperimentAttempt) -> Period:
    """Let the dependency return, and wait until the replica is ready and serves every route."""
    replica = attempt.replica
    step = traffic(attempt.routes, attempt.settings.rate)._replace(abandons=True)
    if not replica.ready or replica.unready:
        began = replica.begin(Step(abandons=True))

        def is_over() -> object:
            return replica.timeline.exits or (replica.ready and not replica.unready)

        limit = max(attempt.reconnect_limit, attempt.probe_window) + 2 * attempt.usage.startup
        if not attempt.context.wait_for_start(replica, is_over, limit):
            return replica.period_since(began)
    began = replica.begin(step)
    with attempt.waiting_for_recovery(began, attempt.reconnect_limit):
        period = watch(replica, began, attempt.reconnect_limit, lambda each: each.serves(attempt.routes))
    return attempt.wait_for_readiness(period, attempt.routes)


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
