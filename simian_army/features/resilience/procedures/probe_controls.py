"""Find out whether a probe failed because of a dependency, or only because requests occupied the workers."""

from collections.abc import Collection, Iterator

from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import FORWARD, Step
from simian_army.features.resilience.observations.outage import Outage, ProbeRestart, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.procedures.failure import ExperimentAttempt
from simian_army.features.resilience.procedures.periods import Condition, hold
from simian_army.features.resilience.replica import NotTested, Replica


def with_readiness_control(
    attempt: ExperimentAttempt, outage: Outage, known: Collection[str], *, is_shared: bool
) -> Iterator[Outage]:
    """Yield an outage, with whether its failure alone makes a replica unready. It is also yielded before a control.

    A replica that ``is_shared`` may have turned unready because of an earlier experiment.
    """
    has_turned_unready = outage.period.unready and not outage.period.restart
    if not (has_turned_unready and attempt.failure.traits & Trait.RUNNING and outage.usage.is_dispensable):
        yield outage
    elif not (is_shared or outage.period.has_occupied_workers):
        yield replace(outage, unready_without_requests=True)
    else:
        yield outage
        if "readiness-follows-dependency" not in known:
            yield replace(outage, unready_without_requests=_turns_unready_without_requests(attempt, outage.period))


def explain_restart(attempt: ExperimentAttempt, period: Period, container: str) -> ProbeRestart:
    """Find out whether the failure alone causes a restart, or the load alone, or only both together."""
    if not period.has_occupied_workers:
        return ProbeRestart(container, period)
    attempt.context.announce("finding out why the liveness probe failed")
    seconds = max(attempt.probe_window, period.seconds)
    replica = attempt.context.serve(attempt.usage.name)
    with replica.waiting("a probe to fail under load alone", seconds):
        load = hold(replica, attempt.step._replace(mode=FORWARD), seconds)
    if load.restart:
        replica = attempt.context.serve(attempt.usage.name)
    quiet = _fail_without_requests(attempt, replica, seconds)
    return ProbeRestart(container, period, without_requests=bool(quiet.restart), when_healthy=bool(load.restart))


def _turns_unready_without_requests(attempt: ExperimentAttempt, period: Period) -> bool:
    """Return whether the failure makes a fresh replica unready while no request occupies its workers."""
    attempt.context.announce("finding out why the readiness probe failed")
    seconds = attempt.probe_window + period.unready_after
    replica = attempt.context.serve(attempt.usage.name, *attempt.changes)
    quiet = _fail_without_requests(attempt, replica, seconds, lambda each: each.unready)
    if quiet.restart:
        raise NotTested(f"a second {attempt.context.nouns.replica} was restarted by a probe; run the test again")
    return bool(quiet.unready)


def _fail_without_requests(
    attempt: ExperimentAttempt, replica: Replica, seconds: float, is_known: Condition | None = None
) -> Period:
    hold(replica, Step(), attempt.settings.request_timeout, lambda _: not replica.tick.waiting)
    with replica.waiting("a probe to fail without requests", seconds):
        period = hold(replica, Step(mode=attempt.failure.mode), seconds, is_known)
    if period.restart and period.restart.cause != "probe":
        raise NotTested(
            f"a probe failed, and a second {attempt.context.nouns.replica} exited (code {period.restart.exit_code}) "
            f"after {attempt.usage.label} began to {attempt.failure.verb}; look for a crash in the service's logs"
        )
    return period
