"""Let owners close their own failures: record their annotations as analyses, and read their requests for retests."""

import math
import threading
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, cast

from msgspec import Struct, field

from simian_army.agent.deleted_workloads import DeletedWorkloads
from simian_army.agent.failed_objects import FailedObjects, read_objects
from simian_army.agent.retest_queue import Key, RetestQueue
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.results import AnalysisData, CauseRow
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.entities import Target
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.log import warn
from simian_army.engine.context import EngineContext
from simian_army.ledger.ledger import SqlLedger
from simian_army.platforms.kubernetes.api.kinds import PLATFORM
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.owner_annotations import can_be_annotated, find_annotations
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.results.fleet.analyses import analysis_events, unblock_closed
from simian_army.results.fleet.retest_requests import (
    OwnersFailures,
    RetestRequest,
    find_problem,
    find_statuses,
    is_request,
    read_requests,
    recorded_digests,
)
from simian_army.results.runs.failures import WRITTEN_OFF, OpenFailure, read_analyses, read_open_failures
from simian_army.scheduler.monkeys import Monkeys

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

OBJECTS_AGE = 30.0
"""For how many seconds the summaries reuse the objects that the leader read last. It reads them more often."""

MOST_SUMMARISED = 25
"""How many requests get a predicted time in the summaries. Checking each one's guards takes about ten API requests."""

AUTHOR = "an unnamed editor"
"""The author of an annotation. Kubernetes does not record who wrote one."""


class FailureWatcher(Struct):
    """Follows the failures on which owners can act. Thread-safe. Every method may raise ``LedgerError``.

    - ``_still_open``: the open failures as of the row ``_read_to``. The search for them is slow, so they are cached.
    - ``_unblocked_to``: the value of ``_searches`` when the closed failures were last unblocked.
    - ``_errors``: the errors that have been logged.
    - ``_objects``: the failed workloads' objects, as of the monotonic time ``_listed``.
    - ``_predicted``: the summaries' prediction, with the state from which it was made, and its monotonic time.
    """

    context: EngineContext
    ledger: SqlLedger
    monkeys: Monkeys
    _still_open: Sequence[OpenFailure] = ()
    _read_to: int = 0
    _searches: int = 0
    _unblocked_to: int = 0
    _errors: set[str] = field(default_factory=set)
    _objects: FailedObjects = FailedObjects()
    _listed: float = -math.inf
    _predicted: tuple[object, float, Mapping[Key, RetestStatus]] = None, -math.inf, {}
    _deleted: DeletedWorkloads | None = None
    _recording: threading.Lock = field(default_factory=threading.Lock)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    def __post_init__(self) -> None:
        if cluster := self.monkeys.platforms.get(PLATFORM):
            self._deleted = DeletedWorkloads(self.context, self.ledger, cast("Kubernetes", cluster))

    def run_once(self) -> None:
        """Record new annotations, unblock closed failures and write off deleted workloads. Only the leader may."""
        with self._lock:
            analyses = read_analyses(self.ledger)
            failures = self._read_failures(analyses)
            if self._unblocked_to != self._searches:
                unblock_closed(self.ledger, self.context.event_factory)
                self._unblocked_to = self._searches
                failures = self._read_failures(analyses)

        listed = self.context.clock.monotonic()
        objects = self._read_objects(failures.failed_runs())
        with self._recording:  # not ``_lock``, for which a scheduled run waits
            self._objects = objects
            self._listed = listed
            if not self.context.leads:
                return
            self._record(failures, objects)
            if self._deleted:
                self._deleted.update(failures, objects)

    def read_queue(self, after: datetime) -> RetestQueue:
        """Return the requested retests, for the runs that are scheduled later than ``after``."""
        requests = self._read_requests(read_analyses(self.ledger))
        objects = self._read_objects({request.failure.workload for request in requests})
        return RetestQueue.of(self.context, self.monkeys, requests, objects, after)

    def read_statuses(self, workload: str = "") -> dict[str, RetestStatus]:
        """Return the status of each workload that has a failure, or of one ``workload`` even if it has none."""
        analyses = read_analyses(self.ledger)
        failures = self._read_failures(analyses)
        requests = self._read_requests(analyses)
        wanted = [workload] if workload else list(failures.failed_runs())
        if workload and not can_be_annotated(workload):
            return {}
        if not any(request.failure.workload in wanted for request in requests):
            requests = []
        objects = self._read_objects({*wanted, *(request.failure.workload for request in requests)})
        queue = RetestQueue.of(self.context, self.monkeys, requests, objects, self.context.clock.now())
        annotations = [annotation for name in wanted for annotation in objects.annotations(name)]
        statuses = find_statuses(failures, queue.predict(), annotations, analyses)
        return {name: status for name, status in statuses.items() if name in wanted}

    def summarise(self, targets: Sequence[Target], max_age: float) -> dict[str, RetestStatus]:
        """Return the status of each workload that has a failure, or an annotation on these ``targets`` or their owners.

        While the requests and their workloads stay the same, a prediction is reused for ``max_age`` seconds.
        """
        clock = self.context.clock
        analyses = read_analyses(self.ledger)
        failures = self._read_failures(analyses)
        failed = failures.failed_runs().keys()
        objects = self._objects
        if not max_age or clock.monotonic() - self._listed > OBJECTS_AGE or not failed <= objects.found.keys():
            objects = self._read_objects(failed)

        requests = self._read_requests(analyses)
        state = [(each.queued, each.status, each.has_later_cause, objects.versions(each.key[1])) for each in requests]
        predicted_for, predicted_at, predicted = self._predicted
        if state != predicted_for or clock.monotonic() - predicted_at >= max_age:
            queue = RetestQueue.of(self.context, self.monkeys, requests, objects, clock.now())
            predicted = queue.predict(MOST_SUMMARISED)
            self._predicted = state, clock.monotonic(), predicted

        annotations = [annotation for workload in failed for annotation in objects.annotations(workload)]
        annotations += find_annotations(target for target in targets if target.group not in failed)
        return find_statuses(failures, predicted, annotations, analyses)

    def _record(self, failures: OwnersFailures, objects: FailedObjects) -> None:
        """Record each new annotation as the analysis of a workload's latest failed run, and of those that block it."""
        recorded = recorded_digests(read_analyses(self.ledger))
        analyses = list[tuple[Run, AnalysisData]]()
        for workload, runs in failures.failed_runs().items():
            for annotation in objects.annotations(workload):
                if annotation.digest in recorded or find_problem(annotation, runs):
                    continue
                cause = CauseRow(why=annotation.cause, remedy="", owner="")
                data = AnalysisData(author=AUTHOR, causes=[cause], workload=workload)
                analyses += [(run, data) for run in runs[:-1] if failures.is_blocking(workload, run.id)]
                analyses.append((runs[-1], data | AnalysisData(annotation=annotation.key, digest=annotation.digest)))
        if analyses:
            self.ledger.append(*analysis_events(self.ledger, self.context.event_factory, analyses))

    def _read_requests(self, analyses: Sequence[AuditEvent]) -> list[RetestRequest]:
        if not any(map(is_request, analyses)):
            return []
        return read_requests(self.ledger, self._read_failures(analyses), analyses, self.context.clock.now())

    def _read_failures(self, analyses: Sequence[AuditEvent]) -> OwnersFailures:
        cluster = self.context.cluster_uid
        blocks = [each for each in self.ledger.attempts(self.context.clock.now()) if each.stopped]
        blocks = [block for block in blocks if not is_other_cluster(block.cluster, cluster)]
        if not (blocks or analyses):  # every failure has one or the other
            return OwnersFailures((), ())
        with self._lock:
            last_seq = self.ledger.last_seq()
            if not 0 < self._read_to <= last_seq or self._has_news():
                self._still_open = read_open_failures(
                    self.ledger, cluster, embedded=self.context.event_factory.embedded
                )
                self._searches += 1
            self._read_to = last_seq
            return OwnersFailures(self._still_open, blocks)

    def _has_news(self) -> bool:
        """Return True if a failure may have been opened or closed since the last read."""
        failing = {failure.workload for failure in self._still_open}
        outcomes = self.ledger.query(phase=Phase.JUDGED, after=self._read_to)
        if any(is_bad_outcome(judged) or not failing.isdisjoint(workload_results(judged)) for judged in outcomes):
            return True
        return bool(self.ledger.with_key(f"{WRITTEN_OFF}/", after=self._read_to))

    def _read_objects(self, workloads: Collection[str]) -> FailedObjects:
        objects = read_objects(self.monkeys.platforms.get(PLATFORM), workloads)
        for workload, error in objects.errors.items():
            if error not in self._errors:
                warn("cannot read the annotations of a failed workload", workload=workload, why=error)
            self._errors.add(error)
        return objects
