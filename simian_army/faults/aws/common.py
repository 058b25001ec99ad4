"""Shared code for AWS faults: base classes, and helpers that check and tag targets."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, ClassVar

from simian_army.core.evidence.cloud_problems import READ_ACTIVITIES
from simian_army.core.fault_options import NOTHING_TO_REVERT
from simian_army.core.model.entities import Evidence, Fault, Mark, Selector
from simian_army.core.model.params import Params
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import NOTHING_CHANGED, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.values import Value
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.refreshes import READ_REFRESHES
from simian_army.platforms.aws.target_health import READ_HEALTH

MAX_STEPS = 4
"""The maximum number of steps in one revert attempt.

Each step reads the target and makes the next change, if any. The final step only verifies the result.
"""

READ_PERMISSIONS = (("sts:GetCallerIdentity",), ("ec2:DescribeInstances",), ("autoscaling:DescribeAutoScalingGroups",))
"""The permissions that every fault on AWS needs."""

GROUP_PERMISSIONS = ((READ_HEALTH,), (READ_ACTIVITIES,), (READ_REFRESHES,))
"""The permissions with which an Auto Scaling group's recovery is checked, and a failure is explained."""


class AwsFault(Value):
    """Base class for AWS faults. By default, a fault affects only its target, and is reverted."""

    port: AwsPort
    platform: ClassVar[str] = "aws"
    reversible: ClassVar[bool] = True
    replaces: ClassVar[bool] = False
    restores: ClassVar[tuple[str, ...]] = ()

    def blast_radius(self, fault: Fault) -> Selector | None:
        del fault
        return None


class MomentaryFault(AwsFault):
    """Base class for one-time AWS faults, such as terminating an instance.

    Such a fault affects only its target. AWS repairs the damage, so the target is not tagged and no revert is needed.

    Subclasses implement the ``FaultKind`` methods ``prepare``, ``inject`` and ``observe`` (see
    ``simian_army/core/plugins/protocols.py``).
    """

    reversible: ClassVar[bool] = False
    replaces: ClassVar[bool] = True
    without_agent: ClassVar[str] = NOTHING_TO_REVERT
    params: ClassVar[Params] = {}
    undo: ClassVar[Mapping[str, str]] = {}
    afterwards: ClassVar[str]
    """Why the fault does not need to be reverted. This text is shown in the fault's result."""

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        del fault, mark
        return Evidence(holds=True, detail=f"nothing to undo: {self.afterwards}")


def expect_free(port: AwsPort, fault: Fault) -> dict[str, Any]:
    """Read the target, and check that it exists, has no other fault, and can be marked.

    Raises:
        Refused: the target does not exist, already has an active fault, or would reject the mark's tags.
    """
    obj = port.get(fault.target)
    if obj is None:
        raise Refused(f"{fault.target}: not found")
    marked = port.describe_marks(obj)
    if marked:
        raise Refused(f"{fault.target}: another fault is already active: {marked}")
    if facts.exposes_tags(obj):
        raise Refused(
            f"{fault.target}: the fault cannot be recorded in the instance's tags, because the instance exposes them "
            "in its metadata, where AWS rejects keys with a `/`; disable InstanceMetadataTags, or choose another target"
        )
    return obj


@contextmanager
def last_check(unchanged: str) -> Iterator[None]:
    """Convert a ``PlatformError`` into ``Refused``. Use this around the reads just before an injection.

    ``Refused`` signals to the engine that nothing was changed, whereas a ``PlatformError`` means that the fault may
    have been applied.

    Raises:
        Refused: a read failed. The message ends with ``unchanged``, a phrase such as "no task was stopped".
    """
    try:
        yield
    except PlatformError as error:
        raise Refused(f"{error}; {unchanged}") from error


def under_mark(port: AwsPort, fault: Fault, mark: Mark, change: Callable[[], None]) -> None:
    """Tag the target with the fault's mark, and then call ``change``. If AWS rejects the change, remove the tags.

    Raises:
        Refused, Gone, Forbidden: nothing was changed, and no mark is left.
        PlatformError, Unknown: the change may have been applied, or the target may still be tagged.
    """
    # Mark first: if the agent crashes right after the change, recovery finds the target by its mark.
    port.mark(fault.target, mark)
    or_undo(change, lambda: port.unmark(fault.target, mark), "mark")


def or_undo(change: Callable[[], None], undo: Callable[[], object], what: str) -> None:
    """Call ``change``. If AWS rejects the change, call ``undo`` to clean up, and re-raise the error.

    Before a change, the caller may have tagged the target with the fault's mark or scheduled a restart. ``undo``
    removes the tags or the schedule, and ``what`` describes them in error messages.

    Raises:
        Refused, Gone, Forbidden: nothing was changed, and the mark or schedule has been removed.
        PlatformError, Unknown: the effect is unknown, or the mark or schedule may still exist.
    """
    try:
        change()
    except NOTHING_CHANGED as error:
        _undo(undo, what, error)
        raise


def _undo(undo: Callable[[], object], what: str, refusal: SimianError) -> None:
    try:
        undo()
    except SimianError as error:
        # A refusal would not be followed by a revert, so the mark or schedule would be left behind.
        raise Unknown(f"{refusal}; the fault's {what} could not be removed: {error}") from error
