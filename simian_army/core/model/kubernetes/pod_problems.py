"""The states and Events of a failed workload's pods. The ledger stores these types, so rename nothing.

The ledger is permanent, so nothing here may hold text that a workload wrote, such as the output of a probe.
"""

import re
from datetime import datetime
from typing import Literal

from simian_army.core.util.values import Value

type ProbeKind = Literal["", "liveness", "readiness", "startup"]

IMAGE_ERRORS = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
"""The kubelet's reasons for a container that waits for an image which it cannot get."""

CONFIG_ERROR = "CreateContainerConfigError"

START_ERRORS = ("StartError", "ContainerCannotRun")
"""The reasons for a container that terminated because its runtime could not start the program."""

_AFTER_FILTERS = re.compile(r" (?:no new claims to deallocate|preemption:)")  # what the scheduler tried next
_BEFORE_START = ("FailedMount", "FailedAttachVolume", "FailedMapVolume", "FailedCreatePodSandBox", "NetworkNotReady")


class Termination(Value):
    """How a container terminated. The timestamps come from its node's clock."""

    exit_code: int
    reason: str = ""
    started: datetime | None = None
    finished: datetime | None = None


class ContainerProblem(Value, omit_defaults=True):
    """A container that is not ready, or has crashed.

    - ``waiting``: the kubelet's reason, if the container waits to run. ``message`` adds untrusted detail.
    - ``awaited_probe``: the probe that a running container has yet to pass.
    - ``exits``: how often it has exited since the injection. ``exit`` is the crash, or else the last exit.
    - ``is_initializing``: it is an init container that has started, and has yet to finish.
    """

    name: str
    image: str = ""
    waiting: str = ""
    message: str = ""
    awaited_probe: ProbeKind = ""
    exits: int = 0
    exit: Termination | None = None
    is_initializing: bool = False


class WarningEvent(Value, omit_defaults=True):
    """A Kubernetes Event that occurred from ``first`` until ``last``. Its ``message`` is untrusted, and may be omitted.

    ``container`` and ``probe`` are set if the Event is about one.
    """

    reason: str
    first: datetime
    last: datetime
    message: str = ""
    container: str = ""
    probe: ProbeKind = ""


class PodProblem(Value, omit_defaults=True):
    """A pod (``namespace/name``) that crashed, or was unready or still terminating at the recovery limit.

    ``is_new`` is True if it was created after the injection. ``unschedulable`` is the scheduler's reason, if any.
    ``unmet_gates`` and ``finalizers`` are untrusted names.
    """

    name: str
    uid: str
    is_new: bool = False
    has_crashed: bool = False
    unschedulable: str = ""
    containers: tuple[ContainerProblem, ...] = ()
    events: tuple[WarningEvent, ...] = ()
    unmet_gates: tuple[str, ...] = ()
    is_terminating: bool = False
    finalizers: tuple[str, ...] = ()

    @property
    def scheduler_reason(self) -> str:
        """The part of ``unschedulable`` that says why no node fits."""
        return _AFTER_FILTERS.split(self.unschedulable)[0]

    @property
    def current_events(self) -> list[WarningEvent]:
        """The Events, newest first, without those about a step that the pod has completed since."""
        has_started = any(each.awaited_probe or each.is_initializing or each.exit for each in self.containers)
        outdated = ("FailedScheduling", *(_BEFORE_START if has_started or not self.containers else ()))
        return [event for event in self.events if event.reason not in outdated]


class WorkloadProblems(Value, omit_defaults=True):
    """A failed workload's ``pods`` with problems, and its controller's latest failure to create a pod.

    ``newest_pod`` is when its newest pod was created. ``has_no_new_pod`` is True if its pods were watched, and none was
    created after the injection. ``are_events_forbidden`` is True if we lacked the permission to list Events.
    """

    pods: tuple[PodProblem, ...] = ()
    failed_create: WarningEvent | None = None
    newest_pod: datetime | None = None
    has_no_new_pod: bool = False
    are_events_forbidden: bool = False

    @property
    def current_failed_create(self) -> WarningEvent | None:
        """The latest failure to create a pod, unless the controller has created one since."""
        event = self.failed_create
        return None if event and self.newest_pod and self.newest_pod > event.last else event
