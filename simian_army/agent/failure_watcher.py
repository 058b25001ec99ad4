"""Let owners close their own failures: record their annotations as analyses, and read their requests for retests."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from datetime import datetime

from msgspec import Struct, field

from simian_army.agent.retest_queue import RetestQueue
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.results import AnalysisData, CauseRow
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.targets import group_as_target
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.engine.context import EngineContext
from simian_army.ledger.ledger import SqlLedger
from simian_army.platforms.kubernetes.kinds import KINDS, PLATFORM
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.owner_annotations import BENEATH, OwnerAnnotation, find_annotations
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.results.fleet.analyses import analysis_event, unblock_closed
from simian_army.results.fleet.retest_requests import (
    OwnersFailures,
    find_problem,
    find_statuses,
    is_request,
    read_requests,
)
from simian_army.results.runs.failures import WRITTEN_OFF, OpenFailure, read_analyses, read_open_failures
from simian_army.scheduler.monkeys import Monkeys

AUTHOR = "an unnamed editor"
"""The author of an annotation. Kubernetes does not record who wrote one."""


class FailureWatcher(Struct):
    """Follows the failures on which owners can act. Thread-safe. Every method may raise ``LedgerError``.

    - ``_still_open``: the open failures as of the row ``_read_to``. The search for them is slow, so they are cached.
    - ``_unblocked_to``: the value of ``_searches`` when the closed failures were last unblocked.
    - ``_errors``: the errors that have been logged.
    """

    context: EngineContext
    ledger: SqlLedger
    monkeys: Monkeys
    _still_open: Sequence[OpenFailure] = ()
    _read_to: int = 0
    _searches: int = 0
    _unblocked_to: int = 0
    _errors: set[str] = field(default_factory=set)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    def run_once(self) -> None:
        """Record each new annotation of a failed workload, and unblock the closed failures. Only the leader may."""
        with self._lock:
            analyses = read_analyses(self.ledger)
            failures = self._read_failures(analyses)
            if self._unblocked_to != self._searches:
                unblock_closed(self.ledger, self.context.event_factory)
                self._unblocked_to = self._searches
                failures = self._read_failures(analyses)

        for workload, runs in failures.failed_runs().items():
            for annotation in find_annotations(self._find_objects(workload)):
                if not find_problem(annotation, runs) and not annotation.is_recorded(analyses):
                    earlier = [run for run in runs[:-1] if failures.is_blocking(workload, run.id)]
                    self._record(annotation, earlier, runs[-1])

    def read_queue(self, after: datetime) -> RetestQueue:
        """Return the requested retests, for the runs that are scheduled later than ``after``."""
        analyses = read_analyses(self.ledger)
        if not any(map(is_request, analyses)):
            return RetestQueue(self.context, self.monkeys)
        requests = read_requests(self.ledger, self._read_failures(analyses), analyses, self.context.clock.now())
        return RetestQueue.of(self.context, self.monkeys, requests, after)

    def read_statuses(self, targets: Sequence[Target] = (), workload: str = "") -> dict[str, RetestStatus]:
        """Return the status of each workload that has a failure, or an annotation on these ``targets`` or their owners.

        If a ``workload`` is given, the result has no other, and its annotations are read even without ``targets``.
        """
        queue = self.read_queue(self.context.clock.now())
        if any(workload in ("", name) for _, name in queue.statuses):
            queue.predict()
        analyses = read_analyses(self.ledger)
        annotations = find_annotations(targets or (self._find_objects(workload) if workload else ()))
        statuses = find_statuses(self._read_failures(analyses), queue.statuses, annotations, analyses)
        return {name: status for name, status in statuses.items() if workload in ("", name)}

    def _record(self, annotation: OwnerAnnotation, earlier: Sequence[Run], latest: Run) -> None:
        """Record an annotation as the analysis of a workload's latest failed run, and of its ``earlier`` ones."""
        factory = self.context.event_factory
        cause = CauseRow(why=annotation.cause, remedy="", owner="")
        data = AnalysisData(author=AUTHOR, causes=[cause], workload=annotation.workload)
        source = AnalysisData(annotation=annotation.key, digest=annotation.digest)
        with self._lock:
            if self.context.leads and not annotation.is_recorded(read_analyses(self.ledger)):
                events = [analysis_event(self.ledger, factory, run, data) for run in earlier]
                self.ledger.append(*events, analysis_event(self.ledger, factory, latest, data | source))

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

    def _find_objects(self, workload: str) -> Iterator[Target]:
        """Yield the objects on which, or on whose owners, a workload's annotations can be."""
        cluster = self.monkeys.platforms.get(PLATFORM)
        if cluster is None:
            return
        top = group_as_target(workload)
        selectors = [Selector(top.kind, (top.scope,), names=(top.name,))] if top.kind in KINDS else []
        if top.kind not in BENEATH:  # a custom resource can be read only as the owner of something else
            selectors += [Selector(kind, (top.scope,)) for kind in (*BENEATH, "pod")]
        for selector in selectors:
            try:
                yield from (target for target in cluster.find(selector) if target.group == workload)
            except PlatformError as error:
                if str(error) not in self._errors:
                    warn("cannot read the annotations of a failed workload", workload=workload, why=str(error))
                self._errors.add(str(error))
