"""The pods that one fault affects, and the evidence in their histories."""

import threading
from collections.abc import Container, Iterator, Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault
from simian_army.core.evidence.fault_evidence import Replacement, RoleChange, UnschedulablePod, WorkloadEvidence
from simian_army.core.evidence.pass_criteria import UNDECLARED, PassCriteria, Sign
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.capacity import PREEMPTS
from simian_army.core.model.kubernetes.pod_problems import WorkloadProblems
from simian_army.core.model.kubernetes.pods import (
    Callers,
    Excuse,
    PodEvent,
    PodState,
    Preemption,
    exits_of,
    members_of,
    pod_group,
    role_labels,
)
from simian_army.core.model.targets import owners_of
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.engine.evidence.diagnosis import Diagnosis, find_problems
from simian_army.engine.evidence.obstacles import ObstacleReports
from simian_army.engine.evidence.other_changes import lacks_replacement
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods
from simian_army.engine.evidence.pod_rules import PodVerdict, Stop
from simian_army.engine.evidence.pod_signs import (
    Period,
    disturbances,
    has_started,
    node_at_end,
    shutdown_of,
    times_unready,
    unschedulable_at_end,
)
from simian_army.engine.evidence.service_outages import ServiceOutages
from simian_army.results.explain.pod_notes import NAMED, describe_crash

MAX_CHANGES = 10
"""The most replacements, changes of role labels, and losses of readiness that an outcome stores for one workload."""


EXIT_LAG = timedelta(seconds=5)
"""How long the kubelet may take to report the exit of a container that a fault stopped."""


class WatchedFault(Struct):
    """Tracks the pods that one fault affects.

    - ``injected``: when the fault was injected.
    - ``groups``: the affected workloads.
    - ``callers``: the clients of those workloads; None until they have been looked up.
    - ``stopped``: pod UIDs and workloads that the fault is meant to crash.
    - ``killed_container``: the only container that it stops in them, if it kills just one, once.
    - ``checked``: the pods that the guards read before the injection, by UID.
    - ``removable``: the pods that the fault may evict or delete. The fault is not blamed if other pods are removed.
    - ``reading``: the lock that a thread holds while it reads the pods.
    - ``reached``: the UIDs of the target and of the pods in its blast radius.
    - ``bystanders``: workloads that need not recover, as on a cordoned node. They are watched only for signs.
    - ``drained``: the nodes that a partial drain's workloads must leave; None if they could not be listed.
    - ``restarted``: the callers' pods that were evicted for the fault.
    - ``refusals``: describes the evictions that webhooks refused.
    - ``preemption``: describes the pods that its replacements have preempted. ``preemptions`` has the first few.
    - ``preemption_gap``: why preemptions cannot be detected.
    - ``diagnoses``: the problems of each workload that crashed or did not recover.
    - ``rolled_out``: the workloads that may get a new pod template because of the fault.
    - ``shrunk``: the workloads that recovered only because they were scaled in.
    - ``listed``: the workloads of the ``checked`` pods.
    - ``last_lists``: for each workload, the list of its pods just before the verdict; None if it could not be started.
    - ``outages``: the workloads whose Services had no ready pod.
    - ``horizon``: when its recovery was over at the latest, if the watch began only after that.
    - ``reverted``: when the fault's revert began.
    - ``judged``: when the fault's outcome became known.
    - ``finished``: when the outcome was recorded.
    """

    held: HeldFault
    injected: datetime
    groups: frozenset[str]
    stopped: frozenset[str]
    removable: Sequence[Target]
    criteria: PassCriteria = UNDECLARED
    reached: frozenset[str] = frozenset()
    killed_container: str = ""
    checked: Mapping[str, PodState] = {}
    bystanders: frozenset[str] = frozenset()
    drained: frozenset[str] | None = frozenset()
    callers: Callers | None = None
    histories: dict[str, WorkloadPods] = field(default_factory=dict)
    is_injected: bool = False
    is_taken_over: bool = False
    reading: threading.Lock = field(default_factory=threading.Lock)
    checked_restarts: int = 0
    investigated_restarts: int = 0
    restarted: tuple[Target, ...] = ()
    refusals: tuple[str, ...] = ()
    preemption: str = ""
    preemptions: tuple[Preemption, ...] = ()
    preemption_gap: str = ""
    next_preemption_search: float = 0.0
    diagnoses: dict[str, Diagnosis] = field(default_factory=dict)
    rolled_out: frozenset[str] = frozenset()
    shrunk: frozenset[str] = frozenset()
    obstacles: ObstacleReports = field(default_factory=ObstacleReports)
    listed: frozenset[str] = frozenset()
    last_lists: Mapping[str, Future[None] | None] = {}
    outages: ServiceOutages = field(default_factory=ServiceOutages)
    horizon: datetime | None = None
    reverted: datetime | None = None
    judged: datetime | None = None
    finished: datetime | None = None

    @property
    def since(self) -> datetime:
        """The time of the injection, truncated to whole seconds to match Kubernetes timestamps."""
        return self.injected.replace(microsecond=0)

    @property
    def injection(self) -> Injection:
        """The evidence that orders restarts before or after the injection."""
        return Injection(self.injected, self.checked, self.is_taken_over, self.listed, self.horizon)

    @property
    def stop(self) -> Stop:
        """The containers that the fault is meant to stop."""
        return Stop(self.stopped, self.since, self.reverted and self.reverted + EXIT_LAG, self.killed_container)

    @property
    def restarts(self) -> int:
        """A counter that increases whenever a watched pod restarts, used to detect new restarts."""
        return sum(history.restarts for history in list(self.histories.values()))

    @property
    def involved(self) -> dict[str, WorkloadPods]:
        """The histories of the affected workloads and of their callers."""
        callers = self.callers.groups if self.callers else ()
        return {
            group: pods for group, pods in self.histories.items() if group not in self.bystanders or group in callers
        }

    @property
    def unlisted(self) -> set[str]:
        """The workloads whose last list has failed, or has not finished."""
        lists = self.last_lists.items()
        return {group for group, listing in lists if not (listing and listing.done()) or listing.exception()}

    @property
    def preempting_groups(self) -> set[str]:
        """The workloads for which the fault may have caused new pods, if those could preempt other pods."""
        fault = self.held.fault
        affected = {pod.group for pod in (fault.target, *fault.others) if pod.facts.get(PREEMPTS)} & self.groups
        restarted = {pod.group for pod in self.restarted if pod.facts.get(PREEMPTS)}
        return {group for group in affected if self._may_have_new_pods(group)} | restarted

    @property
    def caller_owners(self) -> dict[str, list[str]]:
        """The owners of each watched caller that has any."""
        owners = dict[str, list[str]]()
        for group in self.callers.groups if self.callers else ():
            pods = self.histories[group].pods.values() if group in self.histories else ()
            if names := {owner for pod in pods for owner in owners_of(pod.latest.target)}:
                owners[group] = sorted(names)
        return owners

    def period(self, now: datetime) -> Period:
        """Return the time for which the fault has been in effect, except while it was overdue for lack of an agent."""
        end = self.reverted or now
        return Period(self.injected, min(end, self.held.end) if self.is_taken_over and self.held.fault.hold else end)

    def may_harm(self, workload: str) -> bool:
        """Return True if the fault affects a workload, or something that the workload calls at any depth."""
        is_caller = self.callers is not None and workload in self.callers.paths.workloads
        return is_caller or workload in self.groups or workload in self.involved

    def counts_starts(self, group: str) -> bool:
        """Return True if a container of this workload meets the fault when it starts."""
        is_caller = self.callers is not None and group in self.callers.groups
        return "new container" in (self.criteria.callers if is_caller else self.criteria.affected)

    def has_new_restarts(self) -> bool:
        """Return True if a pod has restarted since the last check."""
        return self.is_injected and self.restarts != self.checked_restarts

    def is_obstacle_due(self, now: datetime) -> bool:
        """Return True if the run waits for a recovery, and it is time to look at what blocks it."""
        fault = self.held.fault
        waiting_since = self.reverted if fault.hold else self.injected
        is_over = self.judged or self.diagnoses or self.finished or fault.restart_for
        return waiting_since is not None and not is_over and self.obstacles.is_due(waiting_since, now)

    def unrecovered(self) -> list[str]:
        """Return the affected workloads that have an unready pod, or have yet to replace a removed one."""
        groups = list[str]()
        for group in sorted(self.groups.intersection(self.histories)):
            pods = self.histories[group].pods.values()
            if self.lacks_replacement(group) or any(not (pod.leaving or pod.latest.is_ready) for pod in pods):
                groups.append(group)
        return groups

    def lacks_replacement(self, group: str) -> bool:
        """Return True if a pod that the fault removed from a workload has no ready replacement."""
        period = self.period(self.histories[group].clock.now())
        removed = [pod for pod in self.removed_pods(group) if pod.leaving and pod.leaving <= period.end]
        return lacks_replacement(self.histories[group], removed, self.injection)

    def lowest_ready(self, group: str) -> int | None:
        """Return a workload's lowest number of ready pods; None if its pods were never listed."""
        history = self.histories[group]
        lowest = history.lowest_ready(self.injected, is_late=self.is_taken_over)
        if lowest is None:
            return None

        # A pod may have been evicted and replaced before we first listed the pods, too quickly to show in timestamps,
        # which are in whole seconds. In that case, one pod fewer was ready for a moment.
        listed_at, first_count = history.ready[0]
        removed = self.removed_pods(group)
        left_before_listing = any(pod.leaving and self.injected <= pod.leaving <= listed_at for pod in removed)
        if left_before_listing and history.was_replaced_unseen(self.injection.precedes):
            return min(lowest, first_count - 1)
        return lowest

    def removed_pods(self, group: str = "") -> Iterator[PodHistory]:
        """Yield the pods that the fault has evicted, from one workload or from all.

        Pods that terminate for other reasons, such as a scale-down, are not included.
        """
        for pod in self.removable:
            if group not in ("", pod_group(pod)):
                continue
            workload = self.histories.get(pod_group(pod))
            if workload is None or not workload.ready:  # its pods were never listed
                continue

            listed_at, _ = workload.ready[0]
            history = workload.pods.get(pod.id)
            if history is None:  # it was gone by the first listing, so assume that it left at the injection
                gone = PodState(pod)
                history = PodHistory(
                    first=gone,
                    latest=gone,
                    seen=listed_at,
                    created=listed_at,
                    readiness=[],
                    leaving=self.injected,
                    ended=listed_at,
                )
            if not history.leaving:
                continue
            if history.ended == history.seen:  # it had already ended when it was first seen
                history = replace(history, leaving=self.injected, ended=listed_at)
            yield history

    def arrivals(self, group: str) -> list[PodEvent]:
        """Return an event for each of a workload's new pods that has served."""
        return [event for pod in self.injection.new_pods(self.histories[group]) for event in pod.arrival()]

    def nodes_of(self, names: Container[str]) -> tuple[str, ...]:
        """Return the nodes on which the watched pods with these names (``namespace/name``) have run."""
        pods = (pod for history in self.histories.values() for pod in history.pods.values())
        return tuple(sorted({pod.latest.node for pod in pods if pod.name in names} - {""}))

    def problems(self, group: str, crashes: Sequence[PodEvent]) -> WorkloadProblems:
        """Return what is wrong with a watched workload's pods now."""
        history = self.histories[group]
        crashed = [crash for crash in crashes if crash.fails]
        stopped = history.pods.keys() if group in self.stopped else self.stopped
        return find_problems(history, self.injection, crashed, stopped, (self.reverted or self.injected) + EXIT_LAG)

    def evidence(self, group: str, now: datetime, verdict: PodVerdict, excluded: Container[str]) -> WorkloadEvidence:
        """Return one watched workload's evidence. ``excluded`` has the UIDs of the pods that other faults stopped."""
        period = self.period(now)
        pods = self.histories[group].pods
        own_crashes = verdict.restarts
        at_start = [describe_crash(crash) for crash in own_crashes if crash.excuse is Excuse.AT_START]
        removed = [pod for pod in self.removed_pods(group) if pod.leaving and pod.leaving <= period.end]

        signs = self._signs(group, period, excluded)
        if removed:
            signs.add("pod removed")
        unschedulable = list[UnschedulablePod]()
        if self.criteria.removes_nodes and signs & {"pod removed", "pod evicted"}:
            new_pods = self.injection.new_pods(self.histories[group])
            unschedulable += filter(None, (unschedulable_at_end(pod, period) for pod in new_pods))
        restarted = {crash.pod for crash in own_crashes}
        stopped = removed or [pod for uid, pod in pods.items() if uid in self.stopped and pod.name in restarted]
        unready_at = sorted(round(at.timestamp(), 1) for pod in pods.values() for at in times_unready(pod, period))

        return WorkloadEvidence(
            group,
            "affected",
            crashed=any(crash.fails for crash in own_crashes),
            pod_signs=tuple(sorted(signs)),
            crashed_at_start=join_first(at_start, NAMED),
            unschedulable=tuple(sorted(unschedulable, key=lambda pod: (pod.is_pinned, -pod.seconds))[:NAMED]),
            shutdowns=tuple(sorted({shutdown_of(pod, period, now) for pod in stopped})),
            members=self._members(removed),
            remaining=self._count_remaining(group, period, removed),
            problems=self.diagnoses[group].problems if group in self.diagnoses else None,
            replacements=self._replacements(group),
            role_changes=self._role_changes(group),
            crashed_at=min((crash.at.timestamp() for crash in own_crashes if crash.fails), default=None),
            has_shrunk=group in self.shrunk,
            unready_at=tuple(unready_at[:MAX_CHANGES]),
            lowest_ready=self.lowest_ready(group) if stopped else None,
            unexplained_restart=join_first(verdict.doubts, NAMED, "; "),
            was_restarting=verdict.was_restarting,
            excused_exits=exits_of(verdict.excused),
            outage=self.outages.evidence(group, self.histories[group]),
        )

    def _may_have_new_pods(self, group: str) -> bool:
        history = self.histories.get(group)
        if history is None or history.gaps or not history.ready:
            return True
        return any(self.removed_pods(group)) or bool(self.injection.new_pods(history))

    def _replacements(self, group: str) -> tuple[Replacement, ...]:
        first = sorted(self.arrivals(group), key=lambda event: event.at)[:MAX_CHANGES]
        return tuple(Replacement(event.pod, round(event.at.timestamp(), 1)) for event in first)

    def _role_changes(self, group: str) -> tuple[RoleChange, ...]:
        """Return the changes of a workload's role labels since the injection. The takeovers come first."""
        hit = [pod for pod in (self.held.fault.target, *self.removable) if pod.group == group]
        hit_uids = {pod.id for pod in hit}
        lost_roles = {role for pod in hit for role in role_labels(pod).items()}

        changes = list[RoleChange]()
        for uid, pod in self.histories[group].pods.items():
            is_survivor = uid not in hit_uids and not self.injection.precedes(pod)
            for change in pod.role_changes:
                if change.at >= self.since.timestamp():
                    is_takeover = is_survivor and (change.label, change.value) in lost_roles
                    changes.append(replace(change, is_takeover=is_takeover))
        return tuple(sorted(changes, key=lambda change: (not change.is_takeover, change.at))[:MAX_CHANGES])

    def _count_remaining(self, group: str, period: Period, removed: Sequence[PodHistory]) -> int:
        """Count the pods, including replacements, that may have been on the drained nodes when the fault ended."""
        evicted = {pod.latest.target.id for pod in removed}
        nodes = [node_at_end(pod, period) for uid, pod in self.histories[group].pods.items() if uid not in evicted]
        return sum(self.drained is None or node in self.drained for node in nodes if node)

    def _members(self, removed: Sequence[PodHistory]) -> tuple[str, ...]:
        """Identify the pods that a node fault removed by their earlier labels, which a failover changes."""
        uids = {pod.latest.target.id for pod in removed}
        return members_of(pod for pod in self.removable if pod.id in uids) if self.criteria.removes_nodes else ()

    def _signs(self, group: str, period: Period, excluded: Container[str]) -> set[Sign]:
        history = self.histories[group]
        ready_counts = [count for _, count in history.ready]
        is_short_of_pods = ready_counts[-1:] < ready_counts[:1]
        waited_for_node = any(pod.pending for pod in history.pods.values())
        if group in self.bystanders and is_short_of_pods and not waited_for_node:
            return set()  # nothing waits for its recovery, so a sign would let it pass without one

        is_caller = self.callers is not None and group in self.callers.groups
        signs = set[Sign]()
        for uid, pod in history.pods.items():
            if (is_caller or uid in self.reached) and uid not in excluded:
                signs.update(disturbances(pod, period))
            if self.counts_starts(group) and has_started(pod, period):
                signs.add("new container")
        return signs
