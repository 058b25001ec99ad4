"""The evidence from one fault, and each workload's result. The ledger stores both, so rename nothing.

These types hold facts only. ``results/verdict/rules.py`` decides what they mean.
"""

from typing import Literal

from simian_army.core.evidence.cloud_problems import CloudProblems
from simian_army.core.evidence.delay_times import DelayTimes
from simian_army.core.evidence.packets import PacketEvidence
from simian_army.core.evidence.pass_criteria import UNDECLARED, PassCriteria, Sign
from simian_army.core.evidence.probe_limits import ProbeLimits
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.evidence.restart_problems import RestartProblem
from simian_army.core.evidence.retests import Retest, RetestEvidence
from simian_army.core.evidence.service_outages import ServiceOutage
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.kubernetes.pod_problems import WorkloadProblems
from simian_army.core.model.kubernetes.pods import ContainerExit
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.values import Value

type ResultKind = Literal["failed", "inconclusive", "not tested", "passed"]

Qualifier = Literal["", "lost requests", "not felt", "unmeasured"]
"""The limitation of a pass. Released versions reject any other value, so a new one needs its own field."""

PARTLY_MEASURED = "partly measured"
"""The qualifier that is shown for a pass whose measurements may have missed the harm to some users."""

type Role = Literal["target", "affected", "caller"]
"""The target's workload (or the target, if it has none), another workload in the blast radius, or a client."""

type Recovery = Literal["in time", "late", "unconfirmed", "not checked"]

type Ending = Literal["as planned", "not as planned", "for harm", "not reverted", "maybe not injected"]

type RequestError = Literal["refused", "cut", "timed out", "error status", "other"]

GAME_DAY_PROBE = "a game day's probe"
"""Stands for the probes of a game day in a ``SharedFailure``. The engine does not know their names."""


class UnschedulablePod(Value, omit_defaults=True):
    """A replacement that had no node when the fault ended, after waiting for this many ``seconds``.

    ``is_pinned`` is True if its volume, or a required spread over zones, ties it to the nodes that the fault removed.
    """

    name: str
    seconds: float
    reason: str
    is_pinned: bool = False

    def __str__(self) -> str:
        return f"pod {self.name} was still unschedulable after {self.seconds:.0f} s ({self.reason})"


class SharedFailure(Value, omit_defaults=True):
    """A failure of a workload or a configured probe (``name``) that another run's fault may have caused too.

    It ``is_expected`` if that fault had taken a whole service away, so that its callers' requests were allowed to fail.
    """

    name: str
    other_fault: str
    is_expected: bool = False


class FailedRequests(Value, omit_defaults=True):
    """A route's requests that failed in the same way.

    ``first`` and ``last`` are when they were sent, as Unix times. ``status`` and ``median_ms`` describe the responses,
    if there were any.
    """

    error: RequestError
    count: int
    first: float
    last: float
    status: int = 0
    median_ms: float | None = None


class Deflected(Value):
    """The ``count`` of requests that got this redirect or 429 ``status``, which shows nothing about the application."""

    status: int
    count: int


class Replacement(Value):
    """A pod (``namespace/name``) that was created after the injection, and the Unix time at which it turned ready."""

    pod: str
    ready_at: float


class RoleChange(Value, omit_defaults=True):
    """A StatefulSet's pod got a new ``value`` for a role ``label``, or lost it. Both are untrusted text.

    ``is_takeover`` is True if the pod is older than the fault, and took the role of a pod that the fault hit.
    """

    pod: str
    at: float
    label: str
    value: str
    is_takeover: bool = False


class Release(Value, omit_defaults=True):
    """Another user or controller changed a workload's pod template during a fault.

    ``started_at`` is the Unix time at which the rollout first started or removed a pod; None if it did neither.
    ``callers`` has the workloads that call this one, but are in the blast radius themselves, as on the same node.
    """

    started_at: float | None = None
    callers: tuple[str, ...] = ()


class DependencyRelease(Value):
    """A ``workload`` that a route or probe may use got a new pod template, at this Unix time after the baseline."""

    workload: str
    started_at: float


class WorkloadEvidence(Value, omit_defaults=True):
    """The evidence from one workload's pods.

    - ``crashed``: a stable pod crashed, and no fault was meant to stop it.
    - ``connections_delayed``: all its pods connected through the proxy that added a delay, or its packets were delayed.
    - ``pod_signs``: what its pods did between the injection and the revert.
    - ``crashed_at_start``: describes a container that started during the fault and then crashed.
    - ``shutdowns``: when each pod that the fault stopped began and finished terminating, as Unix times.
    - ``members``: the roles, or else the names, of the StatefulSet pods that the fault took down.
    - ``remaining``: how many of its pods were still on the node or in the zone when a partial drain ended.
    - ``problems``: what Kubernetes reported about its pods, if one crashed or it did not recover.
    - ``cloud_problems``: what AWS reported about an Auto Scaling group or an ECS service.
    - ``unready_at``: when its pods turned unready without being deleted, as Unix times.
    - ``lowest_ready``: its lowest number of ready pods, if the fault stopped one.
    - ``crashed_at``: the Unix time of the first crash.
    - ``has_shrunk``: a pod that the fault removed got no ready replacement, because the workload needed none.
    - ``unexplained_restart``: describes the restarts, and the gaps in the watch, that may have been or hidden a crash.
    - ``was_restarting``: pods were unready at the end, but only because of containers that restarted before the fault.
    - ``outage``: its Service had no ready pod for longer than is allowed.
    - ``excused_exits``: the exits that did not count as crashes, but that the fault may have caused.
    - ``dependency_releases``: the releases on its routes' paths, and of direct dependencies, if requests failed.
    """

    name: str
    role: Role
    recovery: Recovery = "not checked"
    crashed: bool = False
    connections_delayed: bool = False
    pod_signs: tuple[Sign, ...] = ()
    crashed_at_start: str = ""
    unschedulable: tuple[UnschedulablePod, ...] = ()
    shutdowns: tuple[tuple[float, float], ...] = ()
    members: tuple[str, ...] = ()
    remaining: int = 0
    problems: WorkloadProblems | None = None
    replacements: tuple[Replacement, ...] = ()
    role_changes: tuple[RoleChange, ...] = ()
    cloud_problems: CloudProblems | None = None
    crashed_at: float | None = None
    release: Release | None = None
    has_shrunk: bool = False
    unexplained_restart: str = ""
    unready_at: tuple[float, ...] = ()
    lowest_ready: int | None = None
    dependency_releases: tuple[DependencyRelease, ...] = ()
    was_restarting: bool = False
    excused_exits: tuple[ContainerExit, ...] = ()
    outage: ServiceOutage | None = None


class VisitEvidence(Value, omit_defaults=True):
    """The evidence from a journey's visits, in addition to the evidence that every route has.

    - ``failed_step``: describes the step that failed most often, and how.
    - ``during``: how many visits began while the fault was in effect.
    - ``last_successes``: the Unix times at which the latest visits began that succeeded before the revert.
    - ``is_optional``: the journey lists the fault's target as optional.
    - ``has_other_faults``: other faults of the same run could make it fail too.
    - ``fingerprint``: the ``Journey.fingerprint`` of the steps that were sent.
    """

    journey: str
    failed_step: str = ""
    during: int = 0
    last_successes: tuple[float, ...] = ()
    is_optional: bool = False
    has_other_faults: bool = False
    fingerprint: str = ""


class ProbeEvidence(Value, omit_defaults=True):
    """The result of one steady-state probe, or of the test requests to one route. Tolerated probes are left out.

    - ``workload``: the workload that the result counts for; empty for a probe in the configuration. That is the
      ``recipient``, unless its ``path`` to the target makes the route count for a direct caller.
    - ``state``: ``broken`` means an outage, such as three failed requests in a row. ``detail`` describes it.
    - ``requests``: the number of HTTP requests; 0 for any other kind of probe.
    - ``shows_delay``: about as many requests as the fault delays were slower by half of its delay, or failed, and
      fewer were after the revert.
    - ``only_connects``: it opened TCP connections, and sent no requests. ``other_protocol``: what the port speaks
      instead of HTTP, if that is known.
    - ``had_allowed_outage``: it failed, but recovered within its ``recovers_within``.
    - ``used_allowance``: requests failed within an allowance or a ``tolerance``, or too sparsely for an outage.
    - ``failed_at``: the seconds, as Unix times, in which a failed request was sent.
    - ``connections``: the number of TCP connections, if it ``only_connects``.
    - ``failures``: the failed requests or connections after the baseline, with the most frequent error first.
    - ``onset``: when the first of them was sent, relative to the fault.
    - ``is_still_failing``: an outage had not stopped when the measurement ended.
    - ``before_ms``, ``during_ms``: the median response times. ``before_p90_ms``: the baseline's 90th percentile.
    - ``after_ms``: the median after the revert; None if the fault has none, or too few requests followed it.
    - ``delay_times``: how long the requests took under a delay, if any of them failed.
    - ``timeout``, ``tolerance``: the seconds that applied because of the owner's annotations, if any.
    - ``is_cut_off``: the requests went to a pod that was cut off from a dependency.
    - ``failing_seconds``: for how long its requests failed, apart from isolated errors.
    - ``harm_began``: the Unix time at which the outage of a ``broken`` probe began. Isolated errors do not count.
    - ``visits``: set if its requests are the visits of a journey.
    - ``limits``: what a configured probe accepts. ``caveat``: why it may have missed harm.
    - ``deflected``: the redirects and 429s after the baseline. ``only_redirects``: nothing else ever succeeded.
    - ``known_uses``: the workloads that a caller's route was known to use before the fault.
    - ``long_waits``: the successful requests that exceeded the default timeout, on a route that is usually fast.
    - ``has_other_suspect``: it was disturbed, but a fault on another of its dependencies may have been the cause.
    """

    name: str
    workload: str = ""
    state: Literal["held", "broken", "inconclusive"] = "held"
    detail: str = ""
    requests: int = 0
    shows_delay: bool = False
    only_connects: bool = False
    had_allowed_outage: bool = False
    failed_at: tuple[int, ...] = ()
    before_ms: float | None = None
    before_p90_ms: float | None = None
    during_ms: float | None = None
    used_allowance: bool = False
    after_ms: float | None = None
    connections: int = 0
    failures: tuple[FailedRequests, ...] = ()
    onset: Literal["", "before", "during", "after"] = ""
    is_still_failing: bool = False
    timeout: float | None = None
    tolerance: float | None = None
    is_cut_off: bool = False
    failing_seconds: float = 0.0
    harm_began: float | None = None
    limits: ProbeLimits | None = None
    delay_times: DelayTimes | None = None
    visits: VisitEvidence | None = None
    caveat: str = ""
    deflected: tuple[Deflected, ...] = ()
    only_redirects: bool = False
    path: CallPath | None = None
    known_uses: tuple[str, ...] = ()
    has_other_suspect: bool = False
    long_waits: int = 0
    other_protocol: str = ""

    @property
    def recipient(self) -> str:
        """The workload that received the requests."""
        return self.path.chain[0] if self.path else self.workload

    @property
    def is_indirect(self) -> bool:
        """True if the recipient calls the fault's target only through other workloads."""
        return self.path is not None and self.path.is_indirect

    @property
    def has_gap(self) -> bool:
        """True if a route that can show an outage got redirects or 429s instead, which may have hidden one."""
        return bool(self.deflected) and not self.only_redirects

    @property
    def failed(self) -> int:
        """How many of the ``requests`` or ``connections`` failed. Earlier releases stored only ``failed_at``."""
        return sum(failure.count for failure in self.failures)


class FaultEvidence(Value, omit_defaults=True):
    """Everything that decides one fault's result. The ``_detail`` fields only supply the reason to show.

    - ``workloads``: the target comes first.
    - ``measurement_gap``: why the probes did not cover the whole fault.
    - ``once_failed``: the routes and probes that failed an earlier run of this fault on this target.
    - ``later_harm``: the violation that a game day or the immune system found.
    - ``later_harm_began``: the Unix time at which that violation, or one that ended the fault ``for harm``, began.
    - ``pods_unwatched``: another process took the fault over, so the pods' histories are incomplete.
    - ``id``: identifies the fault. ``retest``: the open failures that it repeats.
    - ``preemption``: describes the pods that the fault's new pods preempted, or why that is unknown.
    - ``refused_evictions``: describes the evictions that webhooks refused.
    - ``user_requests``, ``progress``: what Prometheus counted, if the configuration names a server.
    - ``hold``: the fault's planned duration in seconds.
    - ``has_hidden_callers``: a ``GameDay`` object's fault has callers in other namespaces, which are never measured.
    - ``has_unread_counters``: counters are configured, but the run ended before it had found this fault's.
    - ``needs_witness``: the target's own Service was meant to fail, and no probe watched the run, so only a client's
      requests or progress can earn a pass.
    - ``nearby_releases``: the releases in the fault's namespaces, which are sought only if a configured probe failed.
    - ``baseline_at``: the first whole second of the baseline, as a Unix time, if the run measured one.
    """

    workloads: tuple[WorkloadEvidence, ...]
    ending: Ending = "as planned"
    probes: tuple[ProbeEvidence, ...] = ()
    measurement_gap: str = ""
    criteria: PassCriteria = UNDECLARED
    recovery_limit: float = 0.0
    once_failed: tuple[str, ...] = ()
    shared_failures: tuple[SharedFailure, ...] = ()
    restarts_callers: bool = False
    restart_problems: tuple[RestartProblem, ...] = ()
    later_harm: str = ""
    ending_detail: Reason = NO_REASON
    recovery_detail: Reason = NO_REASON
    crash_detail: Reason = NO_REASON
    packets: PacketEvidence | None = None
    pods_unwatched: bool = False
    id: str = ""
    retest: RetestEvidence = RetestEvidence()
    preemption: str = ""
    refused_evictions: tuple[str, ...] = ()
    user_requests: tuple[UserRequests, ...] = ()
    progress: tuple[WorkerProgress, ...] = ()
    hold: float = 0.0
    has_hidden_callers: bool = False
    has_unread_counters: bool = False
    needs_witness: bool = False
    later_harm_began: float | None = None
    nearby_releases: tuple[DependencyRelease, ...] = ()
    baseline_at: float | None = None

    @property
    def still_failing(self) -> list[str]:
        """The workloads whose outage had not ended when the measuring did. A configured probe adds the empty name."""
        failing = [probe.workload for probe in self.probes if probe.is_still_failing and probe.state != "held"]
        return failing + [service.workload for service in self.user_requests if service.is_still_failing]

    @property
    def has_releases(self) -> bool:
        """True if another user or controller is known to have released anything during the fault."""
        return bool(self.nearby_releases) or any(each.release or each.dependency_releases for each in self.workloads)

    def lost_members(self, workload: WorkloadEvidence) -> tuple[str, ...]:
        """Return the StatefulSet pods that a workload's result is about."""
        if workload.role != "caller":
            return workload.members
        return tuple(member for other in self.workloads for member in other.members)


class WorkloadResult(Value, omit_defaults=True):
    """One workload's result. The ledger groups equal results to find the latest, so this has no counts or times.

    ``felt`` is the sign that it felt the fault. ``members`` are the StatefulSet pods whose loss the result is about.
    ``failure`` is the fault's ID if the workload failed, so that no two failures are grouped. ``retests`` has an entry
    for each open failure that the fault repeated. It is None in the results of earlier releases, which keeps their
    passes from being grouped with today's.
    """

    result: ResultKind
    role: Role
    qualifier: Qualifier = ""
    felt: Sign | None = None
    members: tuple[str, ...] = ()
    failure: str = ""
    retests: tuple[Retest, ...] | None = None
    is_partly_measured: bool = False

    @property
    def shown_qualifier(self) -> str:
        """The text in parentheses after ``passed``, if any."""
        return PARTLY_MEASURED if self.is_partly_measured else self.qualifier
