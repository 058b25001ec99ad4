"""The sources' findings about an ended fault, which ``verdicts.py`` combines."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from simian_army.core.events.event import Run
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.model.entities import Fault
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.values import Value
from simian_army.measuring.run_measurements import Measured

type Key = tuple[str, str]


class EndedFault(Value):
    """A fault whose recovery check finished at the time ``at``.

    - ``evidence``: how the fault ended, and which workloads recovered.
    - ``limit``: the seconds allowed for recovery.
    - ``seconds``, ``group_seconds``: how long the target's group and the other affected groups took to recover.
    """

    run: Run
    fault: Fault
    at: datetime
    evidence: FaultEvidence
    limit: float
    seconds: float | None
    group_seconds: Mapping[str, float]

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id

    @property
    def went_as_planned(self) -> bool:
        """True if the fault ran its course, and everything recovered."""
        recoveries = {workload.recovery for workload in self.evidence.workloads}
        return self.evidence.ending == "as planned" and recoveries.isdisjoint({"late", "unconfirmed"})

    @property
    def is_stuck(self) -> bool:
        """True if the fault may still be in effect. An operator must learn of it immediately, even without a ledger."""
        return self.evidence.ending in ("not reverted", "maybe not injected")

    @property
    def late(self) -> list[str]:
        """The workloads that did not recover in time."""
        return [workload.name for workload in self.evidence.workloads if workload.recovery == "late"]


class PodEvidence(Value):
    """The evidence from the watched pods. ``report`` is None on a platform without pods.

    ``without_ready_pod`` has the workloads, including callers, that had no ready pod at some time.
    ``reverted_at`` is the Unix time at which the fault's revert began, and ``since`` the second of its injection.
    ``rolled_out`` has the workloads that our own faults gave a new pod template meanwhile, and ``scaled_to_zero`` the
    Unix time at which each caller was stopped by another user or controller.
    """

    report: PodReport | None = None
    workloads: Mapping[str, WorkloadEvidence] = {}
    callers: frozenset[str] = frozenset()
    crash_detail: Reason = NO_REASON
    is_interrupted: bool = False
    preemption: str = ""
    without_ready_pod: frozenset[str] = frozenset()
    reverted_at: float | None = None
    refused_evictions: tuple[str, ...] = ()
    caller_owners: Mapping[str, Sequence[str]] = {}
    since: datetime | None = None
    rolled_out: frozenset[str] = frozenset()
    scaled_to_zero: Mapping[str, float] = {}


class RealWork(Value):
    """The counts from Prometheus for one fault, and which of those workloads are ``callers``.

    ``gap`` is set if it is not even known which Services and workers to read. ``doubt`` is why the fault cannot pass.
    """

    requests: tuple[UserRequests, ...] = ()
    progress: tuple[WorkerProgress, ...] = ()
    callers: frozenset[str] = frozenset()
    gap: str = ""
    doubt: str = ""

    @property
    def workloads(self) -> list[str]:
        """The workloads that were read."""
        return [*(counted.workload for counted in self.requests), *(worker.workload for worker in self.progress)]


class CloudEvidence(Value):
    """The crashes and failed replacements of the ``workloads`` without pods. ``gap`` is why a crash may be missing."""

    workloads: Mapping[str, WorkloadEvidence] = {}
    crash_detail: Reason = NO_REASON
    gap: str = ""


class Findings(Value):
    """Each source's part. ``unseen_effect`` is set if nothing shows that the fault took effect."""

    unseen_effect: Reason = NO_REASON
    pods: PodEvidence = PodEvidence()
    cloud: CloudEvidence = CloudEvidence()
    work: RealWork = RealWork()
    measured: Measured = Measured()
