"""Follow the ledger, and keep each workload's latest faults, its latest denial and its failures."""

import json
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, timedelta
from itertools import islice
from operator import attrgetter

from msgspec import Struct, field

from simian_army.app.context import Context
from simian_army.app.guard_tables import GUARD_TEXTS
from simian_army.app.limits import paused_monkeys, read_pauses
from simian_army.app.monkeys import next_runs
from simian_army.core.events.approvals import pending_approvals
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import CheckedData, PendingData
from simian_army.core.events.payloads.runs import DecisionRow, SummaryData
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.plugins.discovery import installed
from simian_army.results.explain.later_events import END_PHASES
from simian_army.results.fleet import summary_codes as codes
from simian_army.results.fleet.namespace_summary import HISTORY_DAYS, MAX_FAULTS, SummaryDenial
from simian_army.results.fleet.workload_faults import WorkloadFault, reached_workloads
from simian_army.results.fleet.workload_view import FleetRecords
from simian_army.results.runs.failures import FAILURE_PHASES, WorkloadFailure, read_failures
from simian_army.results.runs.view import RunStage
from simian_army.results.runs.view_reader import RunViews

_CACHED_FAULTS = 2 * MAX_FAULTS  # a recorded fault can still be withdrawn, and an older one then takes its place

_SEARCHED = 3
"""How many of the latest runs of each fault, and denials, are read for a single workload. Some merely mention it."""

_order = attrgetter("at", "run", "target")


class WorkloadActivity(Struct):
    """The recent history of every workload. The first update reads ``HISTORY_DAYS``, and later ones only new events.

    - ``only``: the one workload to read, whose faults then also get their texts; empty for all.
    - ``find_leader``: see ``RunViews``.
    - ``_faults``: by workload, and by whether it is only an indirect caller. Those never displace its other faults.
    - ``_last_seq``: the last event that was read; None before the first update.
    - ``_running``: the runs without a result. They are read again in each update, because they can time out silently.
    """

    context: Context
    only: str = ""
    find_leader: Callable[[], bool | None] = lambda: None
    _faults: dict[tuple[str, bool], list[WorkloadFault]] = field(default_factory=dict)
    _denials: dict[str, SummaryDenial] = field(default_factory=dict)
    _failures: Sequence[WorkloadFailure] = ()
    _last_seq: int | None = None
    _open_faults: int = 0
    _running: set[str] = field(default_factory=set)

    @property
    def has_running_faults(self) -> bool:
        """True if a fault's result can change without a new event."""
        return bool(self._running)

    def update(self) -> Sequence[AuditEvent]:
        """Read the events since the previous update, and return them. The first update returns none.

        Raises:
            LedgerError: the ledger cannot be read. The next update reads the same events again.
        """
        ledger = self.context.ledger
        now = self.context.clock.now()
        since = now - timedelta(days=HISTORY_DAYS)
        last_seq = ledger.last_seq()
        new_events = [] if self._last_seq is None else list(ledger.query(after=self._last_seq))
        changed_runs = self._add(self._read_past(since) if self._last_seq is None else new_events)
        for run in changed_runs | self._running:
            self._read_run(run, now)
        phases = (*FAILURE_PHASES, *END_PHASES) if self._failures else FAILURE_PHASES
        has_changed = any(event.phase in phases for event in new_events)
        open_faults = len(ledger.open_faults())  # the end that a health check found has no row
        if self._last_seq is None or has_changed or (self._failures and open_faults < self._open_faults):
            self._failures = read_failures(ledger, now, self._cluster, embedded=self.context.event_factory.embedded)
        self._last_seq = last_seq
        self._open_faults = open_faults
        self._forget(since)
        return new_events

    def records(self) -> FleetRecords:
        """Return the history as of the last update, with the present blocks, approvals, pauses and schedule.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        context = self.context
        now = context.clock.now()
        faults = defaultdict[str, list[WorkloadFault]](list)
        for (workload, _), some in self._faults.items():
            faults[workload] = sorted([*faults[workload], *some], key=_order)
        settings = context.loaded.settings
        attempts = context.ledger.attempts(now)
        return FleetRecords(
            dict(faults),
            dict(self._denials),
            self._failures,
            attempts=[each for each in attempts if not is_other_cluster(each.cluster, self._cluster)],
            pending=pending_approvals(context.ledger, now),
            pauses={name: str(pause) for pause in read_pauses(context) for name in paused_monkeys(settings, [pause])},
            next_runs=next_runs(context),
            after_rollouts=[monkey.name for monkey in settings.monkeys if monkey.schedule.after],
        )

    @property
    def _cluster(self) -> str:
        return self.context.loaded.settings.platforms.cluster_uid

    def _read_past(self, since: datetime) -> Iterable[AuditEvent]:
        """Yield the events that lead to the past faults and denials."""
        ledger = self.context.ledger
        if not self.only:
            yield from ledger.read({"phase": Phase.INTENDED}, since=since)
            yield from ledger.read({"phase": Phase.DENIED}, since=since)
            return

        name = json.dumps(self.only)
        yield from (intent for intent, _ in ledger.open_faults())
        yield from islice(ledger.read({"phase": Phase.DENIED}, since=since, json=name, newest_first=True), _SEARCHED)
        for phase in (Phase.INTENDED, Phase.JUDGED):  # only the outcome names some of the callers
            latest = defaultdict[str, deque[AuditEvent]](lambda: deque(maxlen=_SEARCHED))
            for event in ledger.read({"phase": phase}, since=since, json=name):
                latest[CheckedData.of(event).fault].append(event)
            yield from (event for events in latest.values() for event in events)

    def _add(self, events: Iterable[AuditEvent]) -> set[str]:
        """Add the denials that run summaries list, and return the runs whose faults these events may have changed."""
        changed_runs = set[str]()
        for event in events:
            if event.phase is Phase.DENIED and not event.target:
                self._add_run_summary(event)
            elif event.run and not event.dry_run and event.phase not in (Phase.FIRED, Phase.FOUND):
                changed_runs.add(event.run)
        return changed_runs

    def _add_run_summary(self, event: AuditEvent) -> None:
        if self._is_from_this_cluster(event):
            for denied in SummaryData.of(event).denied:
                self._add_denial(denied.group or denied.name, event, denied.decisions)

    def _read_run(self, run_id: str, now: datetime) -> None:
        events = list(self.context.ledger.query(run=run_id))
        if not all(map(self._is_from_this_cluster, events)):
            return
        self._add_denied_approvals(events)
        (view,) = RunViews(self.context.ledger, now, self.find_leader).of_several([events], is_brief=not self.only)
        for workload, fault, was_injected in reached_workloads(view, lambda name: name == self.only):
            if self.only in ("", workload):
                self._replace_fault(workload, fault, was_injected=was_injected)
        if view.stage is RunStage.RUNNING:
            self._running.add(run_id)
        else:
            self._running.discard(run_id)

    def _replace_fault(self, workload: str, fault: WorkloadFault, *, was_injected: bool) -> None:
        for is_indirect in (False, True):  # the proxy can reveal that an indirect caller is direct
            faults = [
                other for other in self._faults.get((workload, is_indirect), ()) if _order(other) != _order(fault)
            ]
            if was_injected and is_indirect == (fault.role == "indirect-caller"):
                faults.append(fault)
            self._faults[workload, is_indirect] = sorted(faults, key=_order)[-_CACHED_FAULTS:]

    def _add_denied_approvals(self, events: Sequence[AuditEvent]) -> None:
        """Add the faults that were denied while they awaited approval, which no run summary lists."""
        pending = {event.target: PendingData.of(event) for event in events if event.phase is Phase.PENDING}
        for event in events:
            if event.phase is Phase.DENIED and (fault := pending.get(event.target)):
                self._add_denial(fault.group or fault.target.name, event, CheckedData.of(event).decisions)

    def _add_denial(self, workload: str, event: AuditEvent, decisions: Sequence[DecisionRow]) -> None:
        if workload in self._denials and self._denials[workload].at > event.at:
            return
        guard_codes = {_code_of(decision.guard) for decision in decisions if not decision.allowed}
        guard_codes = guard_codes or {codes.WITHDRAWN}  # a person's or a command's denial has no guard
        is_configured = any(monkey.name == event.entry for monkey in self.context.loaded.settings.monkeys)
        monkey = event.entry if is_configured else ""
        self._denials[workload] = SummaryDenial(event.at, event.run, monkey, tuple(sorted(guard_codes)))

    def _is_from_this_cluster(self, event: AuditEvent) -> bool:
        return not is_other_cluster(EventData.of(event).cluster, self._cluster)

    def _forget(self, before: datetime) -> None:
        self._denials = {workload: denial for workload, denial in self._denials.items() if denial.at >= before}
        for key, faults in list(self._faults.items()):
            while faults and faults[0].at < before and not faults[0].is_active:
                del faults[0]
            if not faults:
                del self._faults[key]


def _code_of(guard: str) -> str:
    if guard in GUARD_TEXTS:
        return guard
    return codes.UNSUITABLE if guard in installed("fault") else codes.OTHER_GUARD  # a fault denies under its own name
