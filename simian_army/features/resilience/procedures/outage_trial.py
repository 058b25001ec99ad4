"""Make a dependency fail for one replica after another, until one attempt has shown the whole outage."""

from collections.abc import Callable, Iterator, Sequence

from simian_army.core.util.values import replace
from simian_army.features.resilience.observations.outage import Outage, ProbeRestart, Relapse, Trait
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.procedures.failure import ExperimentAttempt, Unhealthy
from simian_army.features.resilience.procedures.probe_controls import explain_restart
from simian_army.features.resilience.replica import Replica


class OutageTrial:
    """The attempts at one experiment. Each yields what it has observed before it waits for the replica to recover.

    ``attempt`` is the latest attempt, and ``outage`` all that it observed. Both exist once ``needs_fresh_replica`` is
    False. An outage keeps the relapse and the probe's restart that made its attempt necessary.
    """

    attempt: ExperimentAttempt
    outage: Outage

    def __init__(self, attempt_on: Callable[[Replica], ExperimentAttempt]) -> None:
        self.needs_fresh_replica = True
        self._attempt_on = attempt_on
        self._relapse: Relapse | None = None
        self._probe_restart: ProbeRestart | None = None

    @property
    def was_restarted_by_probe(self) -> bool:
        """True if a probe restarted the replica, which hides whatever else the failure would have done."""
        restart = self.outage.last_period.restart
        # A probe may fail on purpose once the server is read-only, so that a restart replaces the connections.
        return bool(restart and restart.cause == "probe" and self.attempt.failure.traits & Trait.RUNNING)

    def run_on_shared(self, replica: Replica, survived: Sequence[Outage]) -> Iterator[Outage]:
        """Use a replica that has ``survived`` other outages. If it breaks down, one of those may be the cause."""
        self.attempt = self._attempt_on(replica)
        try:
            outage = self.attempt.failure.observe(self.attempt)
        except Unhealthy:
            last = survived[-1]
            yield self._note_relapse(survived, last, replica.period_since(last.last_period.began))
            return

        if not outage.period.restart:
            yield outage
        self.outage = self.attempt.recover(outage)
        if self.outage.last_period.restart:
            yield self._note_relapse(survived, self.outage, self.outage.last_period)
        else:
            self.needs_fresh_replica = False

    def run_on_fresh(self, replica: Replica) -> Iterator[Outage]:
        """Use a replica that has been through no experiment."""
        self.attempt = self._attempt_on(replica)
        try:
            outage = self.attempt.failure.observe(self.attempt)
        except Unhealthy:
            self.attempt.context.expect_serving(replica)
            raise

        outage = replace(outage, relapse=self._relapse, probe_restart=self._probe_restart)
        yield outage
        self.outage = self.attempt.recover(outage)
        self.needs_fresh_replica = False

    def explain_restart(self) -> Outage:
        """Return the outage with the reason why its probe failed, which takes further replicas to find out."""
        last = self.outage.last_period
        assert last.restart is not None  # noqa: S101 - callers have checked `was_restarted_by_probe`
        period = replace(self.outage.period, ended=last.ended, restart=last.restart)
        self._probe_restart = explain_restart(self.attempt, period, last.restart.container)
        return replace(self.outage, probe_restart=self._probe_restart)

    def _note_relapse(self, survived: Sequence[Outage], outage: Outage, period: Period) -> Outage:
        """Return observations that have only the breakdown of a shared replica, in ``period`` of ``outage``."""
        change = f"{outage.name} had ceased to {outage.verb}" if outage.recovery else outage.onset
        self._relapse = Relapse(tuple(each.experiment for each in survived), change, period)
        return self.attempt.observed(Period(period.ended, period.ended), relapse=self._relapse)
