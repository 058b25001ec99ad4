"""The annotations with which owners act on their own failures, and the retest that a scheduled run performs."""

from simian_army.core.util.values import Value

RETEST = "simian-army/retest"
"""The annotation that records a failure's cause, and requests the retest. Its value is ``RUN: CAUSE``."""

ANALYSED = "simian-army/analysed"
"""The annotation that takes the same value as ``RETEST``, but only records the cause."""

PLACEHOLDER = "TEXT"
"""Stands for the cause in the commands that we print. It is never recorded as a cause."""


class AwaitedFix(Value):
    """A failed ``workload`` whose fix is still rolling out, or whose request for a retest ``is_withdrawn``.

    Scheduled faults spare it. If it failed as a caller, they also spare its ``dependencies`` that kind of ``fault``.
    """

    workload: str
    fault: str
    dependencies: frozenset[str]
    is_withdrawn: bool


class RequestedRetest(Value, omit_defaults=True):
    """The failure that a scheduled run repeats at its owner's request. The ledger stores this, so rename nothing.

    ``is_own`` is True if the fault's target is the workload itself, so that ``each_group.min`` does not apply.
    """

    run: str
    workload: str
    is_own: bool = False

    @property
    def key(self) -> tuple[str, str]:
        """The failed run and the workload."""
        return self.run, self.workload
