"""Track faults for the Prometheus metrics.

This module counts active faults, faults that could not be reverted, and blocked groups (those excluded from faults
after a failed run). It also measures how long each fault takes to inject, how long it lasts, and how long it takes to
revert.

Events update the counts immediately. The counts are also reloaded from the ledger every two seconds, so that they
include faults injected by other processes.
"""

import threading
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from msgspec import Struct, field

from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import ENDS, AuditEvent, Phase, owners_by_workload, target_name
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.targets import parse_group
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.values import Value, replace

MAX_OPEN = 10_000  # the most active faults that are tracked; budgets allow far fewer

SHOWN_AFTER = 120.0
"""How long the metrics continue to show a workload as affected after its fault has ended, in seconds.

Without this delay, a short fault could start and end between two Prometheus scrapes.
"""

type FaultKey = tuple[str, str]
"""Identifies a fault by its run ID and target ID."""


class FaultLabels(NamedTuple):
    """The metric labels for a fault: its kind, and the namespace and workload that it affects.

    On AWS, ``namespace`` holds the account and region, and for a node it is empty. ``workload`` is the name of the
    target's group, such as a Deployment or an Auto Scaling group, or the target's own name if it has no group.
    """

    fault: str
    namespace: str
    workload: str


class BlockLabels(NamedTuple):
    """The metric labels for a workload or other target that awaits an analysis. Commas separate several owners."""

    namespace: str
    kind: str
    workload: str
    owner: str


class OpenFault(Value):
    """An active fault, as tracked for the metrics.

    ``affected`` has one set of metric labels for each workload that must recover from the fault, starting with the
    target's own. ``injected`` is when the fault was injected, or None if this process did not observe the injection.
    """

    affected: Sequence[FaultLabels]
    intended: datetime
    stuck: bool = False
    injected: datetime | None = None


class OpenFaultCounts(Struct):
    """Counts active faults for the metrics. Thread-safe.

    A fault is counted from its INTENDED event, which is written before the injection, until it ends.
    """

    clock: Clock = field(default_factory=SystemClock)
    _open: dict[FaultKey, OpenFault] = field(default_factory=dict)
    _affected_until: dict[FaultLabels, float] = field(default_factory=dict)
    _stopped_groups: dict[FaultKey, dict[str, Sequence[str]]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def handle(self, event: AuditEvent) -> Mapping[str, float]:
        """Update the counts from an event, and return the durations of the fault stages that have just ended.

        Durations are in seconds. The stages are ``injection``, ``hold`` (while the fault is in place) and ``revert``.
        """
        self._follow_stopped_groups(event)
        if event.dry_run or not event.target:
            return {}
        key = (event.run, event.target)
        with self._lock:
            fault = self._open.get(key)
            if event.phase in ENDS:
                self._end([self._open.pop(key)] if fault else ())
            elif fault or event.phase is Phase.INTENDED:
                self._open[key] = _update(fault, event)
            if len(self._open) > MAX_OPEN:
                self._open.pop(next(iter(self._open)))
        return _step_seconds(fault, event)

    def correct(self, attempts: Iterable[Attempt]) -> None:
        """Rebuild the counts from ``attempts``, the faults that are recorded in the ledger."""
        by_key = {(attempt.run, attempt.target): attempt for attempt in attempts}
        open_attempts = [(key, attempt) for key, attempt in by_key.items() if attempt.open]
        with self._lock:
            self._stopped_groups = {
                key: {name: attempt.stopped.owners.get(name, ()) for name in attempt.to_analyse}
                for key, attempt in by_key.items()
                if attempt.stopped
            }
            before = self._open
            self._open = {
                key: OpenFault(
                    _affected(attempt.kind, attempt.scope, attempt.name, attempt.group, attempt.groups),
                    attempt.at,
                    attempt.phase is Phase.STUCK,
                    before[key].injected if key in before else None,
                )
                for key, attempt in open_attempts[:MAX_OPEN]
            }
            self._end([fault for key, fault in before.items() if key not in self._open])

    def by_target(self) -> Counter[FaultLabels]:
        """Return the number of active faults for each combination of fault kind, namespace and workload."""
        with self._lock:
            return Counter(fault.affected[0] for fault in self._open.values())

    def affected(self) -> set[FaultLabels]:
        """Return the Prometheus labels for each workload that is affected by a fault.

        A workload is still included for ``SHOWN_AFTER`` seconds after its fault ends.
        """
        with self._lock:
            self._end(())
            return {labels for fault in self._open.values() for labels in fault.affected} | set(self._affected_until)

    def stuck(self) -> int:
        """Return the number of active faults whose revert has failed."""
        with self._lock:
            return sum(fault.stuck for fault in self._open.values())

    def stopped_groups(self) -> int:
        """Return how many groups, such as Deployments, are blocked from new faults until a failed run is analysed."""
        return len(self.awaiting_analysis())

    def awaiting_analysis(self) -> list[BlockLabels]:
        """Return the labels of each of those groups. If it failed several times, its latest owners count."""
        with self._lock:
            owners = {name: own for groups in self._stopped_groups.values() for name, own in groups.items()}
        return [_block_labels(name, own) for name, own in owners.items()]

    def _end(self, faults: Iterable[OpenFault]) -> None:
        """Record that these faults have ended. The caller must hold the lock.

        Their workloads are still reported as affected for ``SHOWN_AFTER`` seconds. This method also removes expired
        entries from earlier faults.
        """
        now = self.clock.monotonic()
        recent = {labels: until for labels, until in self._affected_until.items() if until > now}
        recent.update((labels, now + SHOWN_AFTER) for fault in faults for labels in fault.affected)
        self._affected_until = recent

    def _follow_stopped_groups(self, event: AuditEvent) -> None:
        with self._lock:
            if event.phase is Phase.ANALYSED:
                self._stopped_groups = {
                    key: group for key, group in self._stopped_groups.items() if key[0] != event.run
                }
            elif is_analysis(event):
                for (run, _), groups in self._stopped_groups.items():
                    if run == event.run:
                        groups.pop(AnalysisData.of(event).workload, None)
            elif is_bad_outcome(event) and not event.dry_run:
                blocked = OutcomeData.of(event).to_analyse or [target_name(event)]
                owners = owners_by_workload(event)
                self._stopped_groups[event.run, event.target] = {name: owners.get(name, ()) for name in blocked}


def _block_labels(name: str, owners: Sequence[str]) -> BlockLabels:
    """Return the labels for a group such as ``shop/Deployment/web``, or a target such as ``pod shop/web-1``."""
    owner = ",".join(sorted(owners))
    kind, space, place = name.partition(" ")
    if space and "/" not in kind:
        scope, _, own_name = place.rpartition("/")
        return BlockLabels(scope, kind, own_name, owner)
    group = parse_group(name)
    return BlockLabels(group.scope, group.kind, group.name, owner)


def _affected(kind: str, scope: str, name: str, group: str, groups: Iterable[str]) -> Sequence[FaultLabels]:
    """Return the metric labels for a target and for the other workloads that its fault affects.

    ``name`` identifies the target as ``KIND SCOPE/NAME``, such as ``pod shop/web-1``.
    """
    slashes = scope.count("/")  # split by count, because AWS names may contain slashes too
    parts = [group.split("/", slashes + 2) for group in groups]
    others = [FaultLabels(kind, "/".join(places), name) for *places, _, name in parts]
    own_name = group.split("/", slashes + 2)[-1] or name.partition(" ")[2].removeprefix(f"{scope}/")
    return FaultLabels(kind, scope, own_name), *others


def _update(fault: OpenFault | None, event: AuditEvent) -> OpenFault:
    if fault is None:
        data = IntentData.of(event)
        fault = OpenFault(_affected(data.fault, data.scope, target_name(event), data.group, data.reached), event.at)
    if event.phase in (Phase.INJECTED, Phase.DELAYED):
        return replace(fault, injected=event.at)
    if event.phase is Phase.RESTORED:  # the hold ends here, although the proxy pods remain
        return replace(fault, injected=None)
    return replace(fault, stuck=fault.stuck or event.phase is Phase.STUCK)


def _step_seconds(fault: OpenFault | None, event: AuditEvent) -> Mapping[str, float]:
    if event.phase is Phase.INJECTED and fault:
        return {"injection": max(0.0, (event.at - fault.intended).total_seconds())}
    revert = EndData.of(event).took
    if event.phase not in (Phase.RESTORED, Phase.REVERTED) or revert is None:
        return {}
    steps = {"revert": revert} if event.phase is Phase.REVERTED else {}
    if fault and fault.injected:
        steps["hold"] = max(0.0, (event.at - fault.injected).total_seconds() - revert)
    return steps
