"""The record of one fault, and the protocol of the sources that gather its evidence. ``tracker.py`` drives both."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, Protocol, TypeAlias, cast

from msgspec import Struct, field

from simian_army.core.events import Run
from simian_army.core.model import Fault
from simian_army.core.reasons import Reason
from simian_army.core.values import Value
from simian_army.engine.evidence.findings import EndedFault, Findings, Key
from simian_army.engine.extension import Hooks
from simian_army.engine.open_fault import OpenFault
from simian_army.measuring.run_measurements import MeasuredRun

if TYPE_CHECKING:
    from simian_army.engine.evidence.cloud_workloads import CloudWatch
    from simian_army.engine.evidence.group_recovery import RecoveringFault
    from simian_army.engine.evidence.real_work import CounterCollection
    from simian_army.engine.evidence.shared_failures import NoticedFailure
    from simian_army.engine.evidence.watched_fault import WatchedFault

Stage: TypeAlias = Literal["injecting", "active", "recovering", "collecting", "judging", "judged"]
SourceName: TypeAlias = Literal["recovery", "pods", "cloud", "counters", "probes"]


class TrackedFault(Struct, eq=False):
    """One fault, from before its injection until it is both judged and ended, or is dropped.

    - ``open``: set until the fault has ended. A fault that is stuck, or whose workload is overdue, is judged earlier.
    - ``hooks``: calls the extension that adds to its evidence.

    The sources share these facts:

    - ``waits_for``: the sources whose evidence is incomplete, while the stage is ``collecting``.
    - ``is_observing``: the engine is still checking its effect. ``has_effect``: this process has seen that effect.
    - ``has_failed``: a source has seen harm, so the others may wait less.
    - ``failures``: the workloads and probes that have failed, and which other run may be the cause.

    The remaining fields are the sources' own state. The faults of a run share its ``probes``.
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

    recovery: RecoveringFault | EndedFault | None = None
    pods: WatchedFault | None = None
    cloud: CloudWatch | None = None
    counters: CounterCollection | None = None
    probes: MeasuredRun | None = None

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id

    @property
    def ended(self) -> EndedFault:
        """The result of the recovery check, which exists from the stage ``collecting`` on."""
        return cast("EndedFault", self.recovery)

    @property
    def callers(self) -> list[str] | None:
        """The workloads that call the fault's target; None if they have not been looked up."""
        return sorted(self.pods.callers.groups) if self.pods and self.pods.callers is not None else None


class Signals(Value):
    """The reasons for which a source may cut its wait short. ``halt`` is also set if the halts cannot be read."""

    halt: Reason
    is_stopping: bool
    has_failed: bool


class Source(Protocol):
    """Gathers one kind of evidence about ended faults. Sources share facts through the record, and call no other."""

    def poll(self, tracked: TrackedFault, signals: Signals) -> bool:
        """Start or inspect background reads, without waiting for them. Return True while the verdict must wait."""

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """Return the findings with this source's part. This may wait for a last read, within its time limit."""

    def release(self, tracked: TrackedFault) -> None:
        """Stop reading for a fault that has been judged or dropped."""
