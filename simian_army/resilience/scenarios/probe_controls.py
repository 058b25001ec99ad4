"""Find out whether a probe failed because of the dependency, or because of the test's own requests."""

from __future__ import annotations

from simian_army.resilience.harness.messages import FORWARD, Step
from simian_army.resilience.outage import ProbeRestart
from simian_army.resilience.replica import NotTested, Replica
from simian_army.resilience.scenarios.failure import Trial
from simian_army.resilience.scenarios.periods import Condition, hold
from simian_army.resilience.timeline import Period


def explain_restart(trial: Trial, period: Period, container: str) -> ProbeRestart:
    """Find out whether the failure alone causes a restart, or the load alone, or only both together."""
    if not period.has_occupied_workers:
        return ProbeRestart(container, period)
    trial.bench.announce("finding out why the liveness probe failed")
    seconds = max(trial.probe_window, period.seconds)
    replica = trial.bench.serve(trial.usage.name)
    load = hold(replica, trial.step._replace(mode=FORWARD), seconds)
    if load.restart:
        replica = trial.bench.serve(trial.usage.name)
    quiet = _fail_without_requests(trial, replica, seconds)
    return ProbeRestart(container, period, without_requests=bool(quiet.restart), when_healthy=bool(load.restart))


def turns_unready_without_requests(trial: Trial, period: Period) -> bool:
    """Return whether the failure makes a fresh replica unready while no request occupies its workers."""
    trial.bench.announce("finding out why the readiness probe failed")
    seconds = trial.probe_window + period.unready_after
    replica = trial.bench.serve(trial.usage.name, *trial.changes)
    quiet = _fail_without_requests(trial, replica, seconds, lambda each: each.unready)
    if quiet.restart:
        raise NotTested(f"a second {trial.bench.nouns.replica} was restarted by a probe; run the test again")
    return bool(quiet.unready)


def _fail_without_requests(trial: Trial, replica: Replica, seconds: float, is_known: Condition | None = None) -> Period:
    hold(replica, Step(), trial.settings.request_timeout, lambda _: not replica.tick.waiting)
    period = hold(replica, Step(mode=trial.failure.mode), seconds, is_known)
    if period.restart and period.restart.cause != "probe":
        raise NotTested(
            f"a probe failed, and a second {trial.bench.nouns.replica} exited (code {period.restart.exit_code}) after "
            f"{trial.usage.label} began to {trial.failure.verb}; look for a crash in the service's logs"
        )
    return period
