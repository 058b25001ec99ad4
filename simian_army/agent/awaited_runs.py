"""Track monkey runs that are triggered by a rollout.

As soon as a rollout completes, the pending run is recorded in the ledger. This way, the run is neither lost nor
repeated if the agent crashes or the leader changes.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.payloads.findings import AwaitedRow, FindingData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code
from simian_army.core.util.values import Value, replace

RULE = "after-rollout"
"""The rule name that identifies pending runs triggered by a rollout.

Each pending run is recorded in the ledger as a FOUND event whose ``rule`` field has this value.
"""

LONGEST_WAIT = timedelta(days=7)
"""How long a run that was triggered by a rollout may wait to start before it is dropped."""

BEGUN = (Phase.FIRED, Phase.SKIPPED, Phase.FAILED)
"""The event phases that show that a run is no longer waiting to start."""


class AwaitedRun(Value):
    """A run that was triggered by a workload's rollout and has not started yet.

    ``revision`` is the revision that was rolled out, and ``run.at`` is when the rollout completed.
    """

    run: Run
    workload: Target
    revision: str

    def event(self, event_factory: EventFactory, key: str) -> AuditEvent:
        """Return the ledger event that records this run. ``key`` prevents duplicates; get it from ``key_for``.

        The event has no run ID, because the run may never start.
        """
        workload = self.workload
        data = FindingData(
            rule=RULE,
            severity="info",
            group=workload.group,
            detail=f"{self.run.entry} will run once revision {self.revision} has been stable for the time set in "
            "`schedule.rest`",
            awaited=AwaitedRow(
                run=self.run.id,
                at=self.run.at,
                revision=self.revision,
                kind=workload.kind,
                name=workload.name,
                scope=workload.scope,
            ),
        )
        return event_factory.create(Phase.FOUND, replace(self.run, id=""), workload, data, key=key)


def read_awaited_runs(ledger: Ledger, now: datetime) -> Sequence[AwaitedRun]:
    """Return the runs that a rollout has triggered but that have not started yet, oldest first.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    found = [
        event
        for event in ledger.read({"phase": Phase.FOUND}, since=now - LONGEST_WAIT)
        if FindingData.of(event).rule == RULE
    ]
    if not found:
        return ()
    begun = {event.run for phase in BEGUN for event in ledger.query(phase=phase, since=now - LONGEST_WAIT)}
    return [_awaited_run(event) for event in found if FindingData.of(event).awaited.run not in begun]


def key_for(ledger: Ledger, monkey: str, workload: Target, revision: str, *, is_newest: bool) -> str:
    """Return the ledger key that limits a monkey to one run per revision of a workload.

    If the revision already triggered a run, the same key is returned again, so the ledger rejects the duplicate.
    However, if that run was cancelled before it started, for example by a rollback, a new key allows another attempt.

    Return an empty string if the revision is not the newest and has never triggered a run, because a rollback to that
    revision must not start a run.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    key = f"{RULE}/{monkey}/{workload.id}/{revision}"
    earlier = [event for event in ledger.with_key(key) if f"{event.key}/".startswith(f"{key}/")]
    if not earlier:
        return key if is_newest else ""
    skipped = ledger.query(run=_awaited_run(earlier[-1]).run.id, phase=Phase.SKIPPED)
    given_up = any(SkipData.of(event).coded_reason.code is Code.ROLLOUT_GIVEN_UP for event in skipped)
    return f"{key}/{len(earlier)}" if given_up else earlier[-1].key


def _awaited_run(event: AuditEvent) -> AwaitedRun:
    finding = FindingData.of(event)
    data = AwaitedRow.from_json(finding.awaited.data, strict=True)
    run = Run(data.run, event.entry, data.at, "", dry_run=event.dry_run)
    workload = Target("kubernetes", data.kind, event.target, data.name, data.scope, finding.group, None, {})
    return AwaitedRun(run, workload, data.revision)
