"""Summaries of past faults, of stopped groups and of the budget that those faults have spent."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from msgspec import field

from simian_army.core.events.event import Phase
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import Places
from simian_army.core.util.text import counted
from simian_army.core.util.values import PublicValue, Value


class StoppedGroup(Value):
    """A failed run that blocks new faults on a workload until a user records the cause with `simian analyse`.

    - ``since``: when the failure was detected.
    - ``outcome``, ``code``: what went wrong, as text and as a machine-readable code.
    - ``groups``: other workloads that did not recover from the same fault. They are blocked too.
    - ``callers``: the callers that failed, which are blocked too. If ``only_callers_failed``, the target's own group
      is not blocked.
    - ``to_analyse``: the workloads that still need an analysis. The block ends with the last one's.
    - ``analysed``: the run's workloads that `simian analyse --target` has already unblocked.
    - ``owners``: the owners of the workloads that the fault reached.
    """

    since: datetime
    outcome: str
    groups: tuple[str, ...] = ()
    code: Code = Code.OTHER
    callers: tuple[str, ...] = ()
    only_callers_failed: bool = False
    to_analyse: tuple[str, ...] = ()
    analysed: tuple[str, ...] = ()
    owners: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def cause(self) -> str:
        """The reason for the block, as the end of a sentence about the run."""
        verbs = {Code.UNKNOWN_EVENT: "has no known outcome", Code.SHARED_FAILURE: "may have caused a failure"}
        return f"{verbs.get(self.code, 'failed')}: {self.outcome}"


class Attempt(PublicValue):
    """A summary of one past or active fault, built from its ledger events.

    - ``at``: when the fault was recorded, just before its injection. ``phase``: its latest phase.
    - ``open``: True until the ledger records an event that ends the fault (see ``ENDS``).
    - ``target``, ``name``: the target's ID and display name. ``places``: its node, zone and region at the time.
    - ``groups``: the workloads, besides the target's own, that are expected to recover from the fault.
    - ``since``: when the fault became STUCK; None if it is not stuck.
    - ``stopped``: set if this fault caused a failure that still blocks new faults on the target's group. The block
      lasts until a user runs `simian analyse`.
    - ``cluster``: the UID of its Kubernetes cluster; empty on other platforms, or if it was not recorded.
    - ``is_test``: True for a resilience test.
    - ``platform``: the target's platform, such as ``aws``.
    - ``is_restart``: True for an eviction that restarts a caller of a latency fault in the same run.
    - ``is_retest``: True for the fault of a retest that a workload's owner requested.
    - ``is_rehearsed``: True for the fault of an earlier step in a game day's dry run, which never happened.
    - ``verdict_due``: set if the fault has ended, but its verdict is not stored yet. After that time, no process is
      likely to be working on it.
    - ``is_unrecovered``: True for a momentary fault, such as an eviction, that failed and is still open because its
      workload has not recovered. It is no longer active, but counts against the budget as if it were.
    """

    run: str
    entry: str
    kind: str
    target: str
    group: str
    scope: str
    at: datetime
    phase: Phase
    open: bool
    name: str = ""
    since: datetime | None = None
    places: Places = field(default_factory=dict)
    stopped: StoppedGroup | None = None
    groups: tuple[str, ...] = ()
    cluster: str = ""
    is_test: bool = False
    platform: str = "kubernetes"
    is_restart: bool = False
    is_rehearsed: bool = False
    is_unrecovered: bool = False
    is_retest: bool = False
    verdict_due: datetime | None = None

    @property
    def blocked(self) -> tuple[str, ...]:
        """The groups that this fault's failure blocks, starting with the target's own unless only callers failed."""
        stop = self.stopped
        if stop is None:
            return ()
        own = () if stop.only_callers_failed else (self.group or self.name or self.target,)
        names = dict.fromkeys((*own, *stop.callers, *stop.groups, *stop.to_analyse))
        return tuple(name for name in names if name not in stop.analysed)

    @property
    def to_analyse(self) -> tuple[str, ...]:
        """The workloads whose analysis would end this fault's block."""
        return (self.stopped and self.stopped.to_analyse) or self.blocked

    def awaits_verdict(self, now: datetime) -> bool:
        """Return True if the fault has ended, but may yet fail."""
        return self.verdict_due is not None and now < self.verdict_due

    def blocks(self, group: str, kind: str) -> bool:
        """Return True if this fault's failure blocks a fault of this kind on a group, or on the target with this ID.

        If only callers failed, the target's own group is spared only a repeat of the same fault.
        """
        stop = self.stopped
        if stop is None or group in stop.analysed:
            return False
        is_target = group == (self.group or self.target) and (not stop.only_callers_failed or kind == self.kind)
        return is_target or group in self.blocked


class Pause(Value):
    """Unrecovered failures hold all ``concurrent`` slots of a monkey, or of the fleet if ``monkey`` is empty.

    Waiting does not end a pause: one of the ``workloads`` has to recover, or be deleted.
    """

    monkey: str
    slots: int
    workloads: tuple[str, ...]

    def __str__(self) -> str:
        """Count the workloads without naming them, because other tenants read this in denials."""
        verbs = "has not recovered, and holds" if len(self.workloads) == 1 else "have not recovered, and hold"
        slots = "the only slot" if self.slots == 1 else f"all {self.slots} slots"
        return f"{counted(len(self.workloads), 'failed workload')} {verbs} {slots}"


class SpentRate(Value):
    """The limit ``name``, such as ``per_day``, allows a monkey or the fleet no more faults ``until`` that time.

    ``until`` is None for a limit of 0.
    """

    monkey: str
    name: str
    limit: int
    until: datetime | None
