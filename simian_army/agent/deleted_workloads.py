"""Confirm that a failed workload was deleted, and write its failures off once it has stayed away for a week."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from msgspec import Struct, field

from simian_army.agent.failed_objects import FailedObjects
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.targets import group_as_target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import span
from simian_army.engine.context import EngineContext
from simian_army.ledger.ledger import SqlLedger
from simian_army.platforms.kubernetes.api.kinds import KINDS, READ
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.results.fleet.analyses import NO_AUTHOR, write_off_events
from simian_army.results.fleet.retest_requests import OwnersFailures

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

ABSENCE = timedelta(days=7)
"""How long a workload must stay deleted. One that is only recreated, as in a migration, must keep its failure."""

RETRY_AFTER = timedelta(hours=1)
"""The wait after a deletion could not be confirmed. A missing permission would otherwise cost endless requests."""

PRESENCE = "workload-presence"
"""The key prefix of the FOUND events that record when a failed workload disappeared, or came back."""

ABSENT = "workload-absent"
PRESENT = "workload-present"


def is_deleted(cluster: Kubernetes, cluster_uid: str, ledger: Ledger, workload: str, run: str) -> bool:
    """Return True if the cluster with this UID reports that a workload, which failed in ``run``, does not exist.

    A list cannot show that, because it omits malformed objects, and the namespaces that the fleet no longer manages.

    Raises:
        PlatformError: the cluster is another one, or the workload cannot be read.
        LedgerError: the ledger cannot be read.
    """
    (identity,) = cluster.identities()
    if not cluster_uid or identity.id != cluster_uid:
        raise PlatformError(f"the cluster's ID is {identity.id}, but `cluster_uid` is {cluster_uid or 'not set'}")
    top = group_as_target(workload)
    intents = map(IntentData.of, ledger.query(run=run, phase=Phase.INTENDED))
    references = (each for intent in intents for each in (*intent.workloads, *(c.workload for c in intent.callers)))
    reference = next((each for each in references if f"{each.namespace}/{each.kind}/{each.name}" == workload), None)
    if reference and reference.api_version:
        kind = cluster.finder.catalog.find(reference.api_version, reference.kind)
    else:
        kind = KINDS.get(top.kind) or READ.get(top.kind)
    if kind is None:
        raise PlatformError(f"the API of {workload} is unknown, or the cluster does not serve it")
    return cluster.client.read_object(Call("get", kind, top.scope, top.name)) is None


class DeletedWorkloads(Struct):
    """Follows the failed workloads that have disappeared. The ledger has since when, so a restart loses nothing."""

    context: EngineContext
    ledger: SqlLedger
    cluster: Kubernetes
    _retry_at: dict[str, datetime] = field(default_factory=dict)

    def update(self, failures: OwnersFailures, objects: FailedObjects) -> None:
        """Record which workloads have disappeared or come back, and write off those that have stayed away.

        Raises:
            LedgerError: the ledger is unavailable.
        """
        now = self.context.clock.now()
        self._retry_at = {workload: at for workload, at in self._retry_at.items() if at > now}
        absences = self._read_absences()
        for workload, runs in failures.failed_runs().items():
            run = runs[-1]
            since = absences.get(_prefix(run, workload))
            if objects.found[workload]:
                events = [self._note(run, workload, PRESENT)] if since else []
            elif workload in objects.errors or workload in self._retry_at or (since and now - since < ABSENCE):
                continue
            else:
                events = self._confirm(failures, run, workload, since)
            if events and self.context.leads:
                self.ledger.append(*events)

    def _confirm(self, failures: OwnersFailures, run: Run, workload: str, since: datetime | None) -> list[AuditEvent]:
        """Return the events for a workload that was not listed, and either is newly absent or is due."""
        context = self.context
        try:
            is_gone = is_deleted(self.cluster, context.cluster_uid, self.ledger, workload, run.id)
        except PlatformError:
            self._retry_at[workload] = context.clock.now() + RETRY_AFTER
            return []
        if not is_gone:
            self._retry_at[workload] = context.clock.now() + RETRY_AFTER
            return [self._note(run, workload, PRESENT)] if since else []
        if since is None:
            return [self._note(run, workload, ABSENT)]
        reason = f"it has not existed for {span(ABSENCE)}"
        return write_off_events(self.ledger, context.event_factory, failures.still_open, workload, NO_AUTHOR, reason)

    def _read_absences(self) -> Mapping[str, datetime]:
        latest = {event.key.rpartition("/")[0]: event for event in self.ledger.with_key(f"{PRESENCE}/")}
        return {prefix: event.at for prefix, event in latest.items() if FindingData.of(event).rule == ABSENT}

    def _note(self, run: Run, workload: str, rule: str) -> AuditEvent:
        state = f"was deleted, and will be written off in {span(ABSENCE)}" if rule == ABSENT else "exists again"
        data = FindingData(rule=rule, severity="info", detail=f"{workload}, which failed in run {run.id}, {state}")
        key = f"{_prefix(run, workload)}/{self.ledger.last_seq()}"
        return self.context.event_factory.create(Phase.FOUND, payload=data, key=key)


def _prefix(run: Run, workload: str) -> str:
    return f"{PRESENCE}/{run.id}/{workload}"
