"""The record of one fault, and the protocol of the sources that gather its evidence. ``tracker.py`` drives both."""

from collections import Counter
from datetime import datetime
from typing import Any, Literal, Protocol, cast

from msgspec import Struct, field

from simian_army.core.events.event import Run
from simian_army.core.evidence.fault_evidence import SharedFailure
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.values import Value
from simian_army.engine.evidence.findings import EndedFault, Findings, Key
from simian_army.engine.evidence.watched_fault import WatchedFault
from simian_army.engine.extension import Hooks
from simian_army.engine.open_fault import HealthReads, OpenFault
from simian_army.measuring.run_measurements import MeasuredRun

type Stage = Literal["injecting", "active", "recovering", "collecting", "judging", "judged"]
type SourceName = Literal["recovery", "pods", "cloud", "counters", "probes"]


class TrackedFault(Struct, eq=False):
    """One fault, from before its injection until it is both judged and ended, or is dropped.

    - ``open``: set until the fault has ended. A fault that is stuck, or whose workload is overdue, is judged earlier.
    - ``hooks``: calls the extension that adds to its evidence.

    The sources share these facts:

    - ``waits_for``: the sources whose evidence is incomplete, while the stage is ``collecting``.
    - ``is_observing``: the engine is still checking its effect. ``has_effect``: this process has seen that effect.
    - ``has_failed``: a source has seen harm, so the others may wait less.
    - ``failures``: the workloads and probes that have failed, and which other run may be the cause.
    - ``is_adopted``: another process injected it, and may have died with evidence that it had not stored.
    - ``is_cut_short``: a halt, or this process's exit, ended the wait for its evidence.
    - ``horizon``: set if the fault was taken over after its recovery. Harm after this time is not blamed on it.

    ``gap`` is why the sources could not be awaited, and ``poll_errors`` counts how often each has raised. The last step
    has raised in ``attempts`` so far, and is not retried before the monotonic time ``next_attempt``.

    ``recovery``, ``pods`` and ``probes`` are the state of the sources that begin before that stage. The faults of a run
    share its ``probes``. The other sources ``store`` their state when they are first polled.
    """

    run: Run
    fault: Fault
    stage: Stage = "injecting"
    open: OpenFault | None = None
    hooks: Hooks | None = None

    waits_for: set[SourceName] = field(default_factory=set)
    is_observing: bool = False
    has_effect: bool = False
    has_failed: bool = False
    failures: dict[str, NoticedFailure] = field(default_factory=dict)
    is_adopted: bool = False
    is_cut_short: bool = False
    horizon: datetime | None = None

    gap: str = ""
    poll_errors: Counter[SourceName] = field(default_factory=Counter)
    attempts: int = 0
    next_attempt: float = 0.0

    recovery: RecoveringFault | EndedFault | None = None
    pods: WatchedFault | None = None
    probes: MeasuredRun | None = None
    _private: dict[type, Any] = field(default_factory=dict)

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id

    @property
    def ended(self) -> EndedFault:
        """The result of the recovery check, which exists from the stage ``collecting`` on."""
        return cast("EndedFault", self.recovery)

    @property
    def is_complete(self) -> bool:
        """True if the fault is ready for its last step."""
        return self.stage == "collecting" and not self.waits_for

    @property
    def is_taken_over(self) -> bool:
        """True if another process began to watch the fault's pods."""
        return self.pods is not None and self.pods.is_taken_over

    @property
    def callers(self) -> list[str] | None:
        """The workloads that call the fault's target; None if they have not been looked up."""
        return sorted(self.pods.callers.groups) if self.pods and self.pods.callers is not None else None

    def find[T](self, kind: type[T]) -> T | None:
        """Return a source's private state, given its class, if it has been stored."""
        return self._private.get(kind)

    def store[T](self, state: T) -> T:
        """Store a source's private state, and return it."""
        self._private[type(state)] = state
        return state


class Signals(Value):
    """The reasons for which a source may cut its wait short. ``halt`` is also set if the halts cannot be read."""

    halt: Reason
    has_failed: bool


class Source(Protocol):
    """Gathers one kind of evidence about ended faults. Sources share facts through the record, and call no other."""

    def poll(self, tracked: TrackedFault, signals: Signals) -> bool:
        """Start or inspect background reads, without waiting for them. Return True while the verdict must wait."""

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """Return the findings with this source's part. This may wait for a last read, within its time limit."""

    def release(self, tracked: TrackedFault) -> None:
        """Stop reading for a fault that has been judged or dropped."""


class RecoveringFault(Struct):
    """A fault that has ended, and whose groups have yet to recover.

    - ``since``: the monotonic time from which recovery is measured. ``limit``: the seconds allowed for recovery.
    - ``recovered``: the recovery time, in seconds, of each group in the blast radius that has recovered.
    - ``next_check``: when to check the groups again. ``checked``: True once they have been checked.
    - ``only_others_missing``: at the time limit, the target's own group was healthy, but another was not.
    - ``deviation``: how the fault differed from its plan, for example by ending early.
    - ``up_after``: the seconds after which the target came back, if its fault has ``observe_recovery``.
    - ``shrunk``: the groups that recovered without a replacement, because they were scaled in.
    """

    run: Run
    fault: Fault
    since: float
    limit: float
    recovered: dict[str, float] = field(default_factory=dict)
    next_check: float = 0.0
    checked: bool = False
    only_others_missing: bool = False
    deviation: Reason = NO_REASON
    reads: HealthReads = field(default_factory=HealthReads)
    up_after: float | None = None
    shrunk: set[str] = field(default_factory=set)

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id

    @property
    def group(self) -> Key:
        """The ``(platform, group name)`` pair that identifies the target's group.

        If the target has no group, its ID is used as the name.
        """
        return self.fault.target.platform, self.fault.target.group or self.fault.target.id

    @property
    def missing(self) -> list[str]:
        """The indirectly affected groups, such as the workloads on a node, that have not recovered yet."""
        return [group for group in self.fault.groups if group not in self.recovered]


class NoticedFailure(Struct):
    """When a fault's failure was first noticed. ``shared`` is None while there is no other suspect."""

    at: datetime
    shared: SharedFailure | None = None

    def follows(self, injected: datetime | None) -> bool:
        """Return True if another fault is known to have begun earlier. One that began later was not the cause."""
        return injected is not None and injected < self.at
