"""Pod states as Kubernetes reports them during a fault, and the summary that the ledger stores."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Protocol

from msgspec import field

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.callers import CallEvidence
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pod_problems import ContainerProblem, Termination, WorkloadProblems
from simian_army.core.util.values import Value

KILLED = 137
"""The exit code of a container that was killed by SIGKILL."""

CLOCK_SKEW = timedelta(seconds=5)
"""How far a node's clock may be off. The ``skew`` guard allows the API server's clock as much."""

OWNED_BY = "ownedBy"
"""The name in ``Selector.fields`` that selects the pods of one workload, such as ``shop/Deployment/web``."""

MOUNTED_KEYS = "mounted_keys"
"""The fact with the keys that a consumer of a ConfigMap or Secret has in files which the kubelet keeps up to date."""

ALL_KEYS = "*"

TEMPLATE_LABELS = ("pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash")
"""The labels in which Kubernetes and Argo Rollouts identify a pod's template."""


class ContainerState(Value):
    """The state of a container: ``ends`` counts its terminations, and ``last`` describes the most recent one.

    ``is_stopped`` is True if the container has not been restarted since its last termination. ``starts`` counts its
    runs, and ``started`` is when the latest began. ``revision`` changes with the parts of its spec whose update
    restarts it, and ``may_be_outdated`` is True if such a restart seems to be pending.
    """

    ends: int = 0
    last: Termination | None = None
    is_stopped: bool = False
    starts: int = 0
    started: datetime | None = None
    is_ready: bool = False
    revision: str = ""
    may_be_outdated: bool = False


class PodState(Value):
    """A snapshot of a pod's state.

    - ``ready_changed``: when it last became ready or unready.
    - ``is_leaving``: it is being deleted, or its node has stopped it. ``has_ended``: none of its containers will run
      again. ``left`` is when it began to leave, by the cluster's clocks.
    - ``is_batch``: its containers are expected to exit, as in a Job.
    - ``is_edited``: its spec has changed since its creation. Kubernetes reports this from version 1.33 on.
    - ``containers``: the state of each container by name, including native sidecars and failing init containers.
    - ``is_evicted``: it was evicted or preempted, rather than deleted by its controller. ``is_evicted_by_kubelet``: its
      node was short of a resource, or the pod exceeded a storage limit.
    - ``unschedulable``: the scheduler's reason, if it finds no node. ``is_pinned``: see ``UnschedulablePod``.
    - ``unready``: the containers that are not ready, including init containers.
    - ``unmet_gates``: its readiness gates that are not true.
    - ``liveness_probed``: the containers that have a liveness probe.
    """

    target: Target
    is_ready: bool = True
    ready_changed: datetime | None = None
    is_leaving: bool = False
    has_ended: bool = False
    is_batch: bool = False
    is_edited: bool = False
    containers: Mapping[str, ContainerState] = field(default_factory=dict)
    is_evicted: bool = False
    unschedulable: str = ""
    is_pinned: bool = False
    node: str = ""
    unready: tuple[ContainerProblem, ...] = ()
    unmet_gates: tuple[str, ...] = ()
    finalizers: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    liveness_probed: tuple[str, ...] = ()
    left: datetime | None = None
    is_evicted_by_kubelet: bool = False

    @property
    def has_stopped_container(self) -> bool:
        """True if a container has exited, and is not running again."""
        return any(container.is_stopped for container in self.containers.values())


class PodChange(StrEnum):
    """A change to a pod during a fault, such as an eviction or a crash. The values are stored in the ledger."""

    EVICTED = "evicted"  # the fault evicted or deleted the pod
    TERMINATED = "terminated"
    STILL_TERMINATING = "still-terminating"
    REPLACEMENT_READY = "replacement-ready"
    CRASHED = "crashed"  # one of its containers ended, and will be restarted

    @property
    def text(self) -> str:
        """The change in words. ``EVICTED`` also covers a deletion and a scale-down, so its text names no cause."""
        return "started terminating" if self is PodChange.EVICTED else self.replace("-", " ")


class Excuse(StrEnum):
    """The reasons why a pod's crash may be tolerated instead of failing the run.

    The values are stored in the ledger.
    """

    INTENDED = "intended"  # a fault was meant to stop this pod
    UNSTABLE = "unstable"  # the pod was new, or the container was unready or restarting before the fault
    BATCH = "batch"
    NO_ERROR = "no-error"  # exit code 0, a restart of the node, or a change of the pod's spec
    NOT_OPTED_IN = "not-opted-in"
    OTHER_FAULT = "other-fault"
    SINGLE_POD = "single-pod"
    AT_START = "at-start"  # the container started with the fault's setting
    UNCLEAR = "unclear"  # it may have been a crash, so the run is inconclusive


class PodEvent(Value, omit_defaults=True):
    """One change to a pod. ``pod`` is its ``namespace/name``, and ``group`` is its workload.

    A container's repeated crashes are merged into one event: ``count`` is the number of restarts, and the details are
    those of the first crash. ``exit_code`` is None if the exit was not observed. ``seconds`` is how long an evicted pod
    took to terminate.
    """

    at: datetime
    change: PodChange
    pod: str
    group: str
    container: str = ""
    reason: str = ""
    exit_code: int | None = None
    seconds: float | None = None
    count: int = 1
    is_caller: bool = False
    excuse: Excuse | None = None

    @property
    def fails(self) -> bool:
        """True if this event fails the run."""
        return self.change is PodChange.CRASHED and self.excuse is None


class ContainerExit(Value):
    """A kind of exit that a retest looks for again. ``is_clean`` is True if the exit code was 0."""

    container: str
    is_clean: bool = False


class Preemption(Value, order=True):
    """A ``replacement`` pod took the room of a ``victim``. Both are ``namespace/name``; a hidden victim is empty."""

    replacement: str
    victim: str


class PodReport(Value, omit_defaults=True):
    """A summary of what happened to the pods between a fault's injection and its outcome.

    - ``events``: the pod events, oldest first. ``omitted`` counts the less important events that were left out.
    - ``lowest_ready``: the lowest number of ready pods of each affected workload.
    - ``callers``: the monitored workloads that are clients of the affected workloads.
    - ``unlisted_callers``: the callers that results do not name, because there are too many, or because they are
      outside the namespace of the GameDay object that started the fault.
    - ``gaps``: messages that explain any missing measurements.
    - ``indirect_callers``: the nearest of ``Callers.indirect``, in any namespace.
    - ``uncalled_host``: the endpoint of a database or cache for which no caller was found.
    - ``preemptions``: those that the result describes.
    - ``nodes``: the nodes of the pods that the outcome names.
    """

    events: tuple[PodEvent, ...] = ()
    omitted: int = 0
    lowest_ready: dict[str, int] = field(default_factory=dict)
    callers: tuple[str, ...] = ()
    unlisted_callers: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()
    indirect_callers: dict[str, str] = field(default_factory=dict)
    uncalled_host: str = ""
    preemptions: tuple[Preemption, ...] = ()
    nodes: tuple[str, ...] = ()


class PodListener(Protocol):
    """Receives updates about the pods of one workload. Its methods must not block."""

    def replace(self, pods: Sequence[PodState]) -> None:
        """Replace the known pods with this complete list of the workload's pods."""

    def update(self, pod: PodState, *, is_gone: bool = False) -> None:
        """Apply a change to one pod."""

    def interrupt(self) -> None:
        """Record that changes will be missed until the next call of ``replace``."""

    def miss(self, gap: str) -> None:
        """Record that the pods could not be read; ``gap`` explains why."""


class Callers(Value):
    """The workloads that refer to a Service and are therefore assumed to be its clients.

    - ``gaps`` describes anything that could not be read. If there are gaps, some callers may be missing.
    - ``outside`` has the callers that a GameDay object may neither watch nor name, which are not in ``groups``.
    - ``evidence`` has the strongest evidence for each caller.
    - ``unsearched`` describes the optional sources that were not searched, with the remedy.
    - ``indirect`` maps each workload that calls the Service through others to the next one on its path, nearest first.
      It is None if the callers' Services could not be read.
    - ``paths`` has the calls that test requests follow, which need stronger evidence than ``indirect``.
    """

    groups: frozenset[str] = frozenset()
    gaps: tuple[str, ...] = ()
    outside: frozenset[str] = frozenset()
    evidence: Mapping[str, CallEvidence] = {}
    unsearched: tuple[str, ...] = ()
    indirect: Mapping[str, str] | None = {}
    paths: CallPaths = CallPaths()


class PodSource(Protocol):
    """Watches the pods of one cluster during a fault.

    Most read errors are reported as messages rather than raised, so that the report can point out gaps in the data.
    """

    def follow(self, group: str, listener: PodListener, among: Collection[str] = ()) -> Callable[[], None]:
        """Start sending updates about a workload's pods to a listener. Return a function that stops the updates.

        ``among`` lists all workloads that the caller is about to follow, so that they can share requests.
        """

    def start_lists(self, groups: Collection[str]) -> Mapping[str, Future[None]]:
        """Start listing these followed workloads' pods again, and return immediately with a future for each.

        The listeners receive whatever their watch has missed. A workload whose updates have stopped gets no future.
        """

    def callers(self, targets: Sequence[Target]) -> Callers:
        """Return the workloads that refer to a target Service, or to a Service in front of a target pod."""

    def dependencies(self, group: str, only_in: str) -> Sequence[str]:
        """Return the workloads behind the Services that a workload calls, in the namespace ``only_in`` if it is set."""

    def release_start(self, group: str, since: datetime) -> float | None:
        """Return the Unix time at which a workload got a new pod template, unless that was before ``since``.

        Raises:
            Forbidden, PlatformError: the workload cannot be read.
        """

    def releases_in(self, namespace: str, since: datetime) -> Mapping[str, float]:
        """Return the ``release_start`` of each workload in a namespace that has one.

        Raises:
            Forbidden, PlatformError: the namespace cannot be read.
        """

    def preemptions(self, groups: Collection[str], since: datetime, only_in: str) -> Sequence[Preemption]:
        """Return the preemptions by these workloads' new pods, except those of placeholders.

        If ``only_in`` is set, pods in other namespaces are not named.

        Raises:
            Forbidden, PlatformError: the preemptions cannot be read.
        """

    def with_events(self, group: str, problems: WorkloadProblems, since: datetime) -> WorkloadProblems:
        """Add the warnings about a workload's pods and controllers that occurred at or after ``since``.

        Raises:
            Forbidden, PlatformError: the Events cannot be listed.
        """


def pod_group(pod: Target) -> str:
    """Return the name of a pod's workload, such as ``shop/Deployment/web``, or ``shop/Pod/NAME`` for a bare pod."""
    return pod.group or f"{pod.scope}/Pod/{pod.name}"


def exits_of(events: Iterable[PodEvent]) -> tuple[ContainerExit, ...]:
    """Return the kinds of exit among these crashes, without duplicates."""
    return tuple(dict.fromkeys(ContainerExit(event.container, event.exit_code == 0) for event in events))


def template_of(labels: Mapping[str, str]) -> str:
    """Return the hash of the template from which a pod with these labels was created; empty if it has none."""
    return next((labels[label] for label in TEMPLATE_LABELS if label in labels), "")


def role_labels(target: Target) -> dict[str, str]:
    """Return the labels of a StatefulSet's pod that end in ``role``, such as ``spilo-role``."""
    labels = target.labels if _is_member(target) else {}
    return {key: value for key, value in sorted(labels.items()) if key.lower().endswith("role")}


def members_of(targets: Iterable[Target]) -> tuple[str, ...]:
    """Identify the StatefulSet pods among these targets by their roles, which survive a failover, or else by name."""
    members = set[str]()
    for pod in filter(_is_member, targets):
        roles = ",".join(f"{key}={value}" for key, value in role_labels(pod).items())
        members.add(f"a pod of {pod.group} with {roles}" if roles else str(pod))
    return tuple(sorted(members))


def _is_member(target: Target) -> bool:
    # An operator's custom resource may own the StatefulSet, and is then the pod's group.
    has_owner = "/StatefulSet/" in target.group or any(level.kind.lower() == "statefulset" for level in target.levels)
    return target.kind == "pod" and has_owner
