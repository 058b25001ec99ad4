"""Watch the pods that a Kubernetes fault affects, and their clients, until the fault's outcome is recorded."""

import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from itertools import islice

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.evidence.fault_evidence import Release, WorkloadEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY, FaultOptions
from simian_army.core.model.callers import may_name, nearest_callers
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.kubernetes.pods import (
    Callers,
    PodChange,
    PodEvent,
    PodReport,
    PodSource,
    PodState,
    pod_group,
)
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.targets import endpoints_of, group_as_target, is_harmed
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.text import join_first
from simian_army.core.util.values import replace
from simian_army.engine.evidence.diagnosis import TIME_LIMIT, Diagnosis
from simian_army.engine.evidence.findings import Findings, Key, PodEvidence
from simian_army.engine.evidence.liveness import read_liveness_kills
from simian_army.engine.evidence.other_changes import STATUS_LAG, find_release, find_scale_to_zero, is_complete
from simian_army.engine.evidence.pod_history import WorkloadPods
from simian_army.engine.evidence.pod_rules import (
    Circumstances,
    PodVerdict,
    discount_restarting,
    find_unsettled,
    judge_pods,
    needs_events,
)
from simian_army.engine.evidence.service_outages import unready_since
from simian_army.engine.evidence.shared_failures import Suspect
from simian_army.engine.evidence.tracked_fault import Signals, TrackedFault
from simian_army.engine.evidence.watched_fault import WatchedFault
from simian_army.measuring.run_measurements import MeasureContext, seconds_to_recover
from simian_army.results.base.run_record import broken_steady_state
from simian_army.results.explain.causes import describe_obstacle
from simian_army.results.explain.pod_notes import NAMED, crash_reason, describe_preemption, named_pods

MAX_WAIT = timedelta(seconds=60)
"""How long an evicted pod may take to terminate before the outcome is recorded: twice the default grace period."""

LAST_LIST_SECONDS = 5.0
"""How long the last list of pods may take. A watch can fall silent without an error, so no fault passes without it."""

AFTER_FAILOVER = timedelta(seconds=30)
"""How long a database's callers are watched after its failover. By default, a liveness probe kills within this time."""

STILL_SUSPECTED = timedelta(seconds=10)
"""How long after its outcome a fault may be blamed for a failure, which takes a few seconds to notice."""

# Size limits for the report on what happened to pods during a fault, since the ledger stores the report.
# It lists at most ``MAX_EVENTS`` pod events, ``MAX_NAMES`` client workloads and ``MAX_NAMES`` read errors.
MAX_EVENTS = 100
MAX_NAMES = 20

PREEMPTIONS_EVERY = 5.0
"""Seconds between searches for preemptions. The API server reads all Events in the cluster for each one."""

SAMPLE = 20
"""How many of a workload's pods are matched against Services. They nearly all have the same labels."""

INTERRUPTED = "pods: a restart or a configuration reload interrupted their monitoring"

type GroupsHealth = Callable[[str, Sequence[str]], Mapping[str, Health]]
"""A function that returns the health of groups, given the platform's name and the groups' names."""


class PodWatch(Struct):
    """A ``Source`` that watches the pods affected by faults, in the background, so no injection or revert is delayed.

    To tell faults' effects apart, it also knows the evictions that restart callers, and faults that have just finished.

    - ``sources``: the objects that read pods, by platform.
    - ``has_opted_in``: returns whether a pod has opted in to a fault.
    - ``revert``: ends a fault; called as ``revert(run_id, reason, target_id)``.
    - ``note_obstacle``: called with a fault, and a description of what blocks the recovery from it.
    - ``checked_pods``: returns the pods that the guards have just read, by UID. It sends no request.
    - ``groups_health``: shows whether a workload that replaced no pod was scaled in.
    """

    context: MeasureContext
    sources: Mapping[str, Callable[[], PodSource]]
    has_opted_in: Callable[[HeldFault, Target], bool]
    revert: Callable[[str, Reason, str], object]
    note_obstacle: Callable[[HeldFault, str], object] = lambda _held, _obstacle: None
    checked_pods: Callable[[], Mapping[str, PodState]] = dict
    groups_health: GroupsHealth = lambda _platform, _groups: {}
    _faults: dict[Key, WatchedFault] = field(default_factory=dict)
    _finished: list[WatchedFault] = field(default_factory=list)  # kept while they overlap with a watched fault
    _histories: dict[str, WorkloadPods] = field(default_factory=dict)
    _users: dict[str, set[Key]] = field(default_factory=dict)
    _unfollow: dict[int, Callable[[], None]] = field(default_factory=dict)
    _lock: threading.RLock = field(default_factory=threading.RLock)
    _checking: threading.Lock = field(default_factory=threading.Lock)

    @property
    def watched_faults(self) -> list[WatchedFault]:
        """The faults whose pods are being watched. The list is a copy, because other threads add and remove faults."""
        return list(self._faults.values())

    def poll(self, tracked: TrackedFault, _signals: Signals) -> bool:
        """Wait for the pods of a fault that went as planned or was taken over, and for a failure's Events."""
        ended = tracked.ended
        if ended.is_stuck:
            return False
        watched = self._faults.get(ended.key)
        if self.has_crashes(ended.key) or (watched and watched.outages.is_confirmed):
            tracked.has_failed = True
        if (ended.went_as_planned or tracked.is_taken_over) and self.must_wait(ended.key):
            return True
        is_measured = tracked.probes is not None
        return (is_measured and self.is_settling(ended.key)) or self.is_diagnosing(ended.key, ended.late)

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """List the pods once more, and add what happened to them."""
        ended = tracked.ended
        may_pass = ended.evidence.ending == "as planned"  # even if one workload recovered late, the others may
        if may_pass or (tracked.is_taken_over and not ended.is_stuck):
            self.start_last_lists(ended.key)
            self.await_last_lists(ended.key)
        if ended.went_as_planned:
            self.find_scale_ins(ended.key, self.groups_health)
        pods = self.read_evidence(ended.key, ended.fault.target.platform)
        return replace(findings, pods=replace(pods, scaled_to_zero=self._find_scaled_to_zero(ended.key, pods)))

    def release(self, tracked: TrackedFault) -> None:
        self.forget(tracked.key)

    def expect(self, held: HeldFault, injected: datetime) -> None:
        """Register a fault before it is injected, so that its effects are not attributed to another fault."""
        self._register(held, injected, self.checked_pods())

    def _register(self, held: HeldFault, injected: datetime, checked: Mapping[str, PodState]) -> None:
        fault = held.fault
        if fault.target.platform in self.sources:
            options = self.context.kinds.options[fault.kind]
            criteria = self.context.kinds.criteria(fault)
            watched = WatchedFault(
                held,
                injected,
                groups=affected_groups(fault),
                stopped=_stopped_by(fault, options),
                removable=_removable(fault, options),
                criteria=criteria,
                reached=frozenset(pod.id for pod in (fault.target, *fault.others)),
                killed_container=options.killed_container(fault) if options.killed_container else "",
                checked=checked,
                listed=frozenset(pod.group for pod in (fault.target, *fault.others) if pod.id in checked),
                bystanders=_bystanders(fault, options, criteria),
                rolled_out=_rolled_out(fault, options),
            )
            # Do not take the lock: the injection must not wait for it.
            self._faults.setdefault(held.key, watched)
        elif self.sources:
            # A fault on another platform, such as AWS, has no pods to watch, but may explain why a caller crashes.
            callers = None if endpoints_of(fault.target) else Callers()  # only a database's callers can be found
            watched = WatchedFault(
                held, injected, groups=frozenset(), stopped=frozenset(), removable=(), callers=callers
            )
            self._faults.setdefault(held.key, watched)

    def start(self, held: HeldFault, horizon: datetime | None = None) -> WatchedFault | None:
        """Start watching the pods affected by a fault that this process or an earlier one injected.

        No exit after the ``horizon`` counts as a crash.
        """
        is_new = held.key not in self._faults
        if is_new:
            self._register(held, held.end - held.fault.hold, checked={})
        if watched := self._faults.get(held.key):
            watched.is_taken_over = watched.is_taken_over or is_new
            watched.horizon = horizon
            watched.is_injected = True
        return watched

    def note_end(self, held: HeldFault, at: datetime | None = None) -> None:
        """Record that a fault's revert begins, now or at that time. This method never blocks."""
        if watched := self._faults.get(held.key):
            watched.reverted = watched.reverted or at or self.context.clock.now()

    def note_restart(self, held: HeldFault, pod: Target) -> None:
        """Record that a caller's pod was evicted for a fault, so that a preemption by its replacement is detected."""
        if watched := self._faults.get(held.key):
            watched.restarted += (pod,)

    def note_refusal(self, held: HeldFault, refusal: str) -> None:
        """Record that a webhook refused some of a fault's evictions, unless ``refusal`` is empty."""
        if refusal and (watched := self._faults.get(held.key)):
            watched.refusals += (refusal,)

    def due_reads(self, held: HeldFault | None = None) -> list[Callable[[], None]]:
        """Return a callback for each task that is due.

        A task starts watching the pods that a fault affects, finds those pods' clients, or reads their Events or
        their Services.

        To get the tasks for just one fault, pass that fault as ``held``. This method never blocks. The caller must run
        every callback, because each one releases a lock that this method acquired.
        """
        faults = [self._faults.get(held.key)] if held else self.watched_faults
        steps = [(watched, self._next_read(watched)) for watched in faults if watched]

        reads = list[Callable[[], None]]()
        for watched, step in steps:
            if step and watched.reading.acquire(blocking=False):
                reads.append(partial(_read, watched, step))
        for watched in filter(None, faults):  # these have their own lock, because a brief outage cannot wait
            if _without_ready_pod(watched) and watched.outages.reading.acquire(blocking=False):
                reads.append(partial(self._confirm_outages, watched))
        return reads

    def start_check(self) -> bool:
        """Return True if it is time to check the watched pods for crashes. This method never blocks.

        A check is due if a pod has restarted since the previous check and no check is running. Before returning True,
        this method acquires a lock, which the caller must release by calling ``check``.
        """
        due = any(watched.has_new_restarts() for watched in self.watched_faults)
        return due and self._checking.acquire(blocking=False)

    def check(self) -> list[tuple[Key, str]]:
        """Revert the faults whose pods have newly crashed. Return each such fault's key, with each failed workload."""
        failures = list[tuple[Key, str]]()
        try:
            for watched in self.watched_faults:
                with self._lock:
                    if not watched.has_new_restarts():
                        continue
                    watched.checked_restarts = watched.restarts
                    crashes = self._crashes(watched)
                    if watched.judged:  # only the measurements are still awaited
                        self._diagnose(watched, ())
                if reason := crash_reason(crashes):
                    self.revert(watched.held.run.id, reason, watched.held.fault.target.id)
                failures += {(watched.held.key, crash.group) for crash in crashes if crash.fails}
        finally:
            self._checking.release()
        return failures

    def objection(self, held: HeldFault) -> Reason:
        """Return a reason to end a fault if one of its replacement pods has preempted another pod.

        Raises:
            PlatformError: the cluster could not be read.
        """
        watched = self._faults.get(held.key)
        now = self.context.clock.monotonic()
        if watched is None or now < watched.next_preemption_search:
            return NO_REASON
        self._find_preemptions(watched)
        watched.next_preemption_search = now + PREEMPTIONS_EVERY
        return Reason(Code.PREEMPTED, watched.preemption) if watched.preemption else NO_REASON

    def must_wait(self, key: Key) -> bool:
        """Return True until a fault's pods are listed and the evicted ones have terminated, up to ``MAX_WAIT``.

        Also return True while ``is_settling``.
        """
        watched = self._faults.get(key)
        now = self.context.clock.now()
        if watched is None:
            return False
        with self._lock:
            watched.judged = watched.judged or now
            if self.is_settling(key):
                return True
            if now - watched.judged >= MAX_WAIT:
                return False
            is_read = watched.callers is not None and _is_read(watched, watched.histories)
            leaving = [pod.leaving for pod in watched.removed_pods() if pod.leaving and not pod.ended]
            is_interrupted = any(history.is_interrupted for history in watched.involved.values())
            is_waiting = not is_read or is_interrupted or any(now - since < MAX_WAIT for since in leaving)
            if endpoints_of(watched.held.fault.target) and watched.histories:
                is_waiting = is_waiting or now - watched.judged < AFTER_FAILOVER
            return is_waiting and not self.has_crashes(key)

    def is_settling(self, key: Key) -> bool:
        """Return True while a replacement that crashed has yet to show that it stays up, up to the recovery limit."""
        with self._lock:
            watched = self._faults.get(key)
            if watched is None or not watched.restarts:
                return False
            fault = self._circumstances(watched)
            waited = fault.now - (watched.reverted or watched.injected)
            if waited.total_seconds() >= seconds_to_recover(self.context, watched.held.fault):
                return False
            is_unsettled = any(any(find_unsettled(history, fault)) for history in watched.involved.values())
            return is_unsettled and not self.has_crashes(key)

    def start_last_lists(self, key: Key) -> None:
        """Start listing a fault's pods once more, in the background. ``await_last_lists`` waits for them."""
        watched = self._faults.get(key)
        if watched is None:
            return
        with self._lock:
            groups = [group for group, history in watched.involved.items() if not history.is_forbidden]
        if groups:
            watched.last_lists = dict.fromkeys(groups) | dict(self._source(watched).start_lists(groups))

    def await_last_lists(self, key: Key) -> None:
        """Wait up to ``LAST_LIST_SECONDS`` for a fault's last lists. Any that are unfinished make it inconclusive."""
        if watched := self._faults.get(key):
            self.context.executor.wait(filter(None, watched.last_lists.values()), LAST_LIST_SECONDS)

    def has_crashes(self, key: Key) -> bool:
        """Return True if a crash already fails the fault with this key."""
        with self._lock:
            watched = self._faults.get(key)
            return watched is not None and any(crash.fails for crash in self._crashes(watched))

    def correct_health(self, key: Key, group: str, health: Health) -> Health:
        """Return a workload's health, corrected for the pods that its recovery must wait for, or need not."""
        watched = self._faults.get(key)
        history = watched.histories.get(group) if watched else None
        if not (watched and history):
            return health
        with self._lock:
            if health.whole and self._may_have_old_status(watched, group):
                return replace(health, whole=False, detail=f"{health.detail}, but a removed pod has not been replaced")
            return discount_restarting(health, history, self._circumstances(watched)) if history.restarted else health

    def is_diagnosing(self, key: Key, late: Collection[str]) -> bool:
        """Record the problems of the workloads that crashed or are ``late``. Return True while their Events are due."""
        watched = self._faults.get(key)
        if watched is None:
            return False
        with self._lock:
            self._diagnose(watched, late)
        return self._has_unread_events(watched)

    def find_scale_ins(self, key: Key, read_health: GroupsHealth) -> None:
        """Record which of a fault's recovered workloads never replaced a removed pod."""
        watched = self._faults.get(key)
        if watched is None:
            return
        with self._lock:
            short = [group for group in watched.groups & watched.histories.keys() if watched.lacks_replacement(group)]
        if not short:
            return
        try:
            health = read_health(watched.held.fault.target.platform, short)
        except PlatformError:
            watched.shrunk = frozenset(short)  # no replacement was seen, so they must not pass
            return
        with self._lock:
            complete = [group for group in short if is_complete(watched.histories[group], health.get(group))]
            watched.shrunk = frozenset(filter(watched.lacks_replacement, complete))

    def read_evidence(self, key: Key, platform: str) -> PodEvidence:
        """Return what happened to a fault's pods."""
        watched = self._faults.get(key)
        has_pods = platform in self.sources
        if watched is None:
            return PodEvidence(PodReport(gaps=(INTERRUPTED,)), is_interrupted=True) if has_pods else PodEvidence()
        has_pods = has_pods or bool(endpoints_of(watched.held.fault.target))
        watched.drained = self._drained_nodes(watched.held.fault)
        try:
            self._find_preemptions(watched)  # there may have been one since the last check
        except PlatformError as error:
            watched.preemption = watched.preemption or f"it is unknown whether a pod was preempted: {error}"
        self._find_liveness_kills(watched)  # the kubelet may have sent an Event only after the first search
        with self._lock:
            self._diagnose(watched, ())  # a crash may have come too late for its Events to be read
            evidence = self._evidence(watched) if has_pods else PodEvidence()
        affected = evidence.workloads.keys() - evidence.callers
        workloads = {name: self._with_callers(watched, each, affected) for name, each in evidence.workloads.items()}
        return replace(evidence, workloads=workloads)

    def is_hit_by_own_run(self, key: Key, caller: str) -> bool:
        """Return True if another fault of the same run has affected a caller since this one was injected."""
        with self._lock:
            watched = self._faults.get(key)
            return watched is not None and caller in self._hit_by_own_run(watched)

    def has_other_suspect(self, key: Key, workload: str) -> bool:
        """Return True if a fault of any run, on other workloads than this fault's, may have disturbed a workload."""
        with self._lock:
            watched = self._faults.get(key)
            if watched is None:
                return False
            others = [other for other in self._overlapping(watched) if other.groups != watched.groups]
            return any(other.may_harm(workload) and not other.held.fault.restart_for for other in others)

    def suspects(self, key: Key, workload: str, *, at_any_time: bool = False) -> list[Suspect]:
        """Return the fault with this key, followed by the other runs' faults that may be making a workload fail now.

        Set ``at_any_time`` if the workload may have failed at any time since the injection.
        """
        with self._lock:
            watched = self._faults.get(key)
            if watched is None:
                return []
            is_caller = workload not in watched.groups and workload != watched.held.fault.target.group
            recent = watched.injected if at_any_time else self.context.clock.now() - STILL_SUSPECTED
            suspects = [watched]
            for other in self._overlapping(watched):
                fault = other.held.fault
                is_long_over = other.finished is not None and other.finished < recent
                if other.held.run.id == key[0] or fault.restart_for or is_long_over:
                    continue
                # We cannot tell which workloads depend on a cloud resource or a proxy, so any fault on those counts.
                is_elsewhere = is_caller and fault.target.platform not in self.sources
                if other.may_harm(workload) or is_elsewhere:
                    suspects.append(other)
        return [
            Suspect(
                other.held.run,
                other.held.fault.target,
                is_judged=bool(other.finished),
                injected=other.injected,
                removes_service=other.criteria.removes_service,
            )
            for other in suspects
        ]

    def forget(self, key: Key) -> None:
        """Stop watching the pods that a fault affects."""
        unused = list[WorkloadPods]()
        with self._lock:
            watched = self._faults.pop(key, None)
            if watched is None:
                return
            watched.finished = self.context.clock.now()
            oldest = min((other.injected for other in self.watched_faults), default=watched.finished)
            finished = [*self._finished, watched] if watched.is_injected else self._finished
            self._finished = [other for other in finished if other.finished and other.finished > oldest]
            for group in watched.histories:
                self._users[group].discard(key)
                if not self._users[group]:
                    del self._users[group]
                    unused.append(self._histories.pop(group))
            stops = [self._unfollow.pop(id(history), None) for history in unused]
        for stop in filter(None, stops):  # without our lock: a source holds its own while it calls a listener
            stop()

    def close(self) -> None:
        """Stop watching all pods."""
        for key in list(self._faults):
            self.forget(key)

    def _may_have_old_status(self, watched: WatchedFault, group: str) -> bool:
        """Return True if a DaemonSet may look complete only because its controller has yet to see the revert."""
        if watched.reverted is None or not watched.held.fault.hold or group_as_target(group).kind != "daemonset":
            return False
        # If the node has really gone, the wait must not make the recovery late.
        longest = min(STATUS_LAG.total_seconds(), seconds_to_recover(self.context, watched.held.fault) / 2)
        waited = (self.context.clock.now() - watched.reverted).total_seconds()
        return waited < longest and watched.lacks_replacement(group)

    def _find_scaled_to_zero(self, key: Key, pods: PodEvidence) -> dict[str, float]:
        """Return when each caller that now has no replicas lost its pods, unless the fault's own run removed them."""
        watched = self._faults.get(key)
        stopped = sorted(pods.callers & pods.without_ready_pod)
        if watched is None or not stopped:
            return {}
        try:
            health = self.groups_health(next(iter(self.sources)), stopped)
        except PlatformError:
            return {}
        with self._lock:
            others = set(stopped) - self._hit_by_own_run(watched)
            times = {group: find_scale_to_zero(watched.histories[group], health.get(group)) for group in others}
        return {group: at for group, at in times.items() if at is not None}

    def _source(self, watched: WatchedFault) -> PodSource:
        """Return the reader of the target's pods or, for a database, of its callers in the fleet's only cluster."""
        return (self.sources.get(watched.held.fault.target.platform) or next(iter(self.sources.values())))()

    def _drained_nodes(self, fault: Fault) -> frozenset[str] | None:
        """Return a partial drain's nodes, or None if unknown. An autoscaler may have added some to the zone."""
        options = self.context.kinds.options[fault.kind]
        if not (options.leaves_pods(fault) and options.drained_area):
            return frozenset()
        try:
            return options.drained_area(fault).nodes
        except PlatformError:
            return None

    def _find_preemptions(self, watched: WatchedFault) -> None:
        with self._lock:
            groups = watched.preempting_groups
        if not groups:
            return
        source = self._source(watched)
        try:
            if preemptions := source.preemptions(groups, watched.injected, watched.held.run.only_in):
                watched.preemptions = tuple(preemptions[:NAMED])
                watched.preemption = join_first(list(map(describe_preemption, preemptions)), NAMED, "; ")
        except Forbidden as error:  # the permission is optional
            watched.preemption_gap = f"preemptions by the replacement pods: {error}"

    def _diagnose(self, watched: WatchedFault, late: Collection[str]) -> None:
        crashes = self._crashes(watched)
        failed = {*late, *(crash.group for crash in crashes if crash.fails)}
        deadline = self.context.clock.monotonic() + TIME_LIMIT
        for group in sorted(failed.intersection(watched.histories).difference(watched.diagnoses)):
            watched.diagnoses[group] = Diagnosis(watched.problems(group, crashes), deadline)

    def _has_unread_events(self, watched: WatchedFault) -> bool:
        now = self.context.clock.monotonic()
        return any(diagnosis.is_pending(now) for diagnosis in list(watched.diagnoses.values()))

    def _read_events(self, watched: WatchedFault) -> None:
        source = self._source(watched)
        for group, diagnosis in list(watched.diagnoses.items()):
            now = self.context.clock.monotonic()
            if diagnosis.is_pending(now):
                diagnosis.read_events(self.context.executor, source, group, watched.since, now)

    def _find_liveness_kills(self, watched: WatchedFault) -> None:
        with self._lock:
            fault = self._circumstances(watched)
        for history in watched.involved.values():
            with self._lock:
                pods = [pod for pod in history.restarted.values() if needs_events(pod, history, fault)]
                pods.sort(key=lambda pod: pod.investigated - len(pod.restarts))
            if pods:
                source = self._source(watched)
                read_liveness_kills(self.context.executor, source, history, pods, watched.since)

    def _has_uninvestigated_restarts(self, watched: WatchedFault) -> bool:
        if watched.restarts == watched.investigated_restarts or not self._lock.acquire(blocking=False):
            return False  # the next tick looks again
        try:
            fault = self._circumstances(watched)
            for history in watched.involved.values():
                pods = [pod for pod in history.restarted.values() if pod.investigated < len(pod.restarts)]
                if any(needs_events(pod, history, fault) for pod in pods):
                    return True
            watched.investigated_restarts = watched.restarts
            return False
        finally:
            self._lock.release()

    def _confirm_outages(self, watched: WatchedFault) -> None:
        """End a fault if a Service that it was not meant to take down has had no ready pod for too long."""
        fault = watched.held.fault
        criteria = watched.criteria
        try:
            is_taken_down = self.context.kinds.options[fault.kind].stops_service(fault.kind, fault.params)
            cut_off = {fault.target.id} if criteria.cut_port or criteria.stays_in_service else set()
            for group in _without_ready_pod(watched):
                history = watched.histories[group]
                with self._lock:
                    since = unready_since(group, history, self._circumstances(watched), cut_off)
                is_intended = is_taken_down and group in watched.groups and not criteria.is_external
                find = self.context.find_empty_service
                outage = watched.outages.confirm(
                    group, history, None if is_intended else since, criteria.allowance or 0, find
                )
                if outage:
                    self.revert(watched.held.run.id, broken_steady_state(str(outage)), fault.target.id)
        finally:
            watched.outages.reading.release()

    def _find_obstacle(self, watched: WatchedFault) -> None:
        """Report what is wrong with the first workload that has yet to recover."""
        clock = self.context.clock
        with self._lock:
            group = next(iter(watched.unrecovered()), "")
            diagnosis = Diagnosis(watched.problems(group, ()), clock.monotonic() + TIME_LIMIT) if group else None
        obstacle = ""
        if diagnosis:
            source = self._source(watched)
            diagnosis.read_events(self.context.executor, source, group, watched.since, clock.monotonic())
            obstacle = describe_obstacle(group, diagnosis.problems)
        if watched.obstacles.add(obstacle, clock.now()) and not watched.finished:
            self.note_obstacle(watched.held, obstacle)

    def _next_read(self, watched: WatchedFault) -> Callable[[WatchedFault], None] | None:
        groups = watched.groups | watched.bystanders
        if groups and not watched.histories:  # also during the injection: a drain takes minutes
            return lambda watched: self._follow(watched, groups)
        if self._has_unread_events(watched):
            return self._read_events
        if not (watched.is_injected and _is_read(watched, watched.groups)):
            return None
        if watched.callers is None:
            return self._find_callers
        if self._has_uninvestigated_restarts(watched):
            return self._find_liveness_kills
        return self._find_obstacle if groups and watched.is_obstacle_due(self.context.clock.now()) else None

    def _follow(self, watched: WatchedFault, groups: Collection[str]) -> None:
        source = self._source(watched)
        for group in sorted(groups):
            with self._lock:
                if watched.finished:
                    return
                is_new = group not in self._histories
                history = self._histories.setdefault(group, WorkloadPods(self.context.clock, self._lock))
                watched.histories[group] = history
                self._users.setdefault(group, set()).add(watched.held.key)
            if is_new:
                stop = source.follow(group, history, groups)
                with self._lock:
                    if self._histories.get(group) is history:
                        self._unfollow[id(history)] = stop
                        continue
                stop()

    def _find_callers(self, watched: WatchedFault) -> None:
        """Find the workloads that call a sample of the affected pods, and start watching their pods too."""
        held = watched.held
        with self._lock:
            pods = [pod for history in watched.involved.values() for pod in _sample(history)]
        callers = find_callers(self._source(watched), held.run, held.fault, watched.criteria, pods)
        self._follow(watched, callers.groups)
        watched.callers = callers

    def _circumstances(self, watched: WatchedFault) -> Circumstances:
        overlapping = self._overlapping(watched)
        now = self.context.clock.now()
        return Circumstances(
            watched.injection,
            watched.period(now),
            now,
            watched.groups,
            stops=[other.stop for other in overlapping if other.stopped],
            removed={pod.id for other in overlapping for pod in (*other.removable, *other.restarted)},
            hit_by_own_run=self._hit_by_own_run(watched),
            sensitive_at_start=set(filter(watched.counts_starts, watched.histories)),
            has_opted_in=partial(self.has_opted_in, watched.held),
            unlisted=watched.unlisted,
        )

    def _hit_by_own_run(self, watched: WatchedFault) -> set[str]:
        own = [other for other in self._overlapping(watched) if other.held.run.id == watched.held.run.id]
        return {group for other in own if other is not watched for group in other.groups}

    def _judge(self, watched: WatchedFault, groups: Collection[str]) -> dict[str, PodVerdict]:
        fault = self._circumstances(watched)
        return {group: judge_pods(group, watched.histories[group], fault) for group in groups}

    def _crashes(self, watched: WatchedFault) -> list[PodEvent]:
        """Return the events for the restarts since a fault's injection, including the excused ones."""
        groups = [group for group, history in watched.involved.items() if history.restarted]
        return _restarts(self._judge(watched, groups)) if groups else []

    def _find_release(self, watched: WatchedFault, group: str) -> Release | None:
        fault = watched.held.fault
        checked = [pod for pod in (fault.target, *fault.others) if pod.kind == "pod" and pod.group == group]
        overlapping = self._overlapping(watched)
        is_ours = any(group in other.rolled_out for other in overlapping)
        removed = {pod.id for other in overlapping for pod in self._removed_by(other, group)}
        return find_release(watched.histories[group], watched.injection, checked, removed, is_changed_by_us=is_ours)

    def _with_callers(self, watched: WatchedFault, workload: WorkloadEvidence, affected: set[str]) -> WorkloadEvidence:
        """Add which of the other ``affected`` workloads call this one, if it was released."""
        others = affected - {workload.name}
        if workload.release is None or not others:
            return workload
        with self._lock:
            pods = _sample(watched.histories[workload.name])
        try:
            callers = self._source(watched).callers(pods).groups & others
        except PlatformError:
            return workload
        return replace(workload, release=replace(workload.release, callers=tuple(sorted(callers))))

    def _removed_by(self, watched: WatchedFault, group: str) -> list[Target]:
        """Return the pods that a fault removed. A scale-down sets only their number, so it gets the first to leave."""
        fault = watched.held.fault
        pods = sorted(watched.removed_pods(group), key=lambda pod: pod.leaving or watched.injected)
        most_unavailable = self.context.kinds.options[fault.kind].most_unavailable
        if pods and most_unavailable:
            pods = pods[: most_unavailable(fault)]
        return [*watched.restarted, *(pod.latest.target for pod in pods)]

    def _overlapping(self, watched: WatchedFault) -> list[WatchedFault]:
        return [*self._faults.values(), *(other for other in self._finished if _overlaps(other, watched))]

    def _evidence(self, watched: WatchedFault) -> PodEvidence:
        verdicts = self._judge(watched, watched.involved)
        crashes = _restarts(verdicts)
        now = self.context.clock.now()
        excluded = set[str]()
        if "pod unready" in (*watched.criteria.target, *watched.criteria.affected, *watched.criteria.callers):
            for other in self._overlapping(watched):
                if other.removable and other is not watched:
                    excluded.update(pod.id for pod in other.removable)
        workloads = {
            group: replace(
                watched.evidence(group, now, verdicts.get(group, PodVerdict()), excluded),
                release=self._find_release(watched, group),
            )
            for group in watched.histories
        }
        callers = watched.callers or Callers()
        report = self._report(watched, crashes)
        named = {pod for pod, _ in named_pods(report, workloads.values())}
        return PodEvidence(
            replace(report, nodes=watched.nodes_of(named)),
            workloads,
            callers.groups,
            crash_reason(crashes),
            watched.is_taken_over,
            watched.preemption,
            without_ready_pod=frozenset(group for group in watched.histories if watched.lowest_ready(group) == 0),
            refused_evictions=watched.refusals[:MAX_NAMES],
            caller_owners=watched.caller_owners,
            since=watched.since,
            rolled_out=frozenset[str]().union(*(other.rolled_out for other in self._overlapping(watched))),
            reverted_at=watched.reverted.timestamp() if watched.reverted else None,
        )

    def _report(self, watched: WatchedFault, crashes: Collection[PodEvent]) -> PodReport:
        """Summarise what happened to the watched pods, within the size limits for a report."""
        now = self.context.clock.now()
        callers = watched.callers or Callers()
        affected = {group: history for group, history in watched.histories.items() if group in watched.groups}

        events = sorted(crashes, key=lambda crash: not crash.fails)  # those that fail the run come first
        for pod in watched.removed_pods():
            events += pod.departure(watched.since, now)
        for group in affected:
            events += watched.arrivals(group)
        # Keep the important events if there are too many. The sort is stable, so failing crashes stay first.
        kept = sorted(events, key=lambda event: event.change not in _IMPORTANT)[:MAX_EVENTS]

        gaps = dict.fromkeys((*_gaps(watched), *callers.gaps))  # without duplicates
        lowest = {group: watched.lowest_ready(group) for group in affected}
        caller_names = sorted(callers.groups)
        return PodReport(
            events=tuple(sorted(kept, key=lambda event: event.at)),
            omitted=len(events) - len(kept),
            lowest_ready={group: count for group, count in lowest.items() if count is not None},
            callers=tuple(caller_names[:MAX_NAMES]),
            unlisted_callers=(*caller_names[MAX_NAMES:], *sorted(callers.outside)),
            gaps=tuple(gaps)[:MAX_NAMES],
            uncalled_host=_uncalled_host(watched),
            indirect_callers=dict(callers.indirect or {}),
            preemptions=watched.preemptions,
        )


def find_callers(source: PodSource, run: Run, fault: Fault, criteria: PassCriteria, pods: Sequence[Target]) -> Callers:
    """Return the workloads that call a fault's target, or a Service in front of the affected ``pods``."""
    target = fault.target
    try:
        callers = source.callers([target] if target.kind == "service" else [target, *pods])
    except Exception as error:  # noqa: BLE001 - otherwise every tick would list all workloads again
        return Callers(gaps=(f"callers: cannot determine which workloads call the target ({type(error).__name__})",))
    # An external host has no pods: the workloads that its fault affects are its possible callers.
    providers = frozenset() if criteria.is_external else affected_groups(fault)
    # Tenants can read a GameDay object's result, so it must not name workloads outside their namespace.
    groups = callers.groups - providers
    inside = frozenset(group for group in groups if may_name(group, run.only_in))
    paths = callers.paths.restricted(providers, lambda group: may_name(group, run.only_in))
    indirect = nearest_callers(callers.indirect or {})
    return replace(callers, groups=inside, outside=groups - inside, indirect=indirect, paths=paths)


def affected_groups(fault: Fault) -> frozenset[str]:
    """Return the workloads whose pods a fault affects: ``fault.groups``, plus the target's own group if it has pods."""
    target = fault.target
    own_group = pod_group(target) if target.kind == "pod" else target.group
    kinds_without_pods = ("node", "service", "configmap", "secret", "virtualservice", "backendtrafficpolicy")
    # Even such a target's group may have pods: a custom resource can own both a Service and the pods behind it.
    has_pods = target.kind not in kinds_without_pods or any(other.group == own_group for other in fault.others)
    if own_group and has_pods:
        return frozenset({*fault.groups, own_group})
    return frozenset(fault.groups)


_IMPORTANT = (PodChange.CRASHED, PodChange.STILL_TERMINATING)


def _read(watched: WatchedFault, step: Callable[[WatchedFault], None]) -> None:
    try:
        step(watched)
    finally:
        watched.reading.release()


def _without_ready_pod(watched: WatchedFault) -> list[str]:
    """Return the workloads whose Services may have to be read now. This takes no lock."""
    # Callers may fail while their database fails over, or while a fault tests whether they need a service.
    may_callers_fail = watched.criteria.removes_service or endpoints_of(watched.held.fault.target)
    if may_callers_fail or not watched.is_injected:
        return []
    histories = list(watched.histories.items())
    return [
        group
        for group, history in histories
        if watched.outages.may_be_due(group, history) and group in watched.involved
    ]


def _restarts(verdicts: Mapping[str, PodVerdict]) -> list[PodEvent]:
    return [event for verdict in verdicts.values() for event in verdict.restarts]


def _sample(history: WorkloadPods) -> list[Target]:
    return [pod.latest.target for pod in islice(history.pods.values(), SAMPLE)]


def _uncalled_host(watched: WatchedFault) -> str:
    hosts = endpoints_of(watched.held.fault.target)
    return hosts[0] if hosts and watched.callers is not None and not watched.callers.groups else ""


def _gaps(watched: WatchedFault) -> list[str]:
    """Return a message for each reason why some of a fault's pods were not watched all the time."""
    gaps = list[str]()
    for history in watched.histories.values():
        gaps += [gap for gap, at in history.gaps.items() if at >= watched.since]
    if watched.callers is None or not _is_read(watched, watched.histories):
        # If the affected workloads were read, then only their callers are missing.
        unread = "callers" if _is_read(watched, watched.groups) else "pods"
        gaps.append(f"{unread}: the run finished before pod status could be read")
    gaps += [diagnosis.gap for diagnosis in watched.diagnoses.values() if diagnosis.gap]
    if watched.preemption_gap:
        gaps.append(watched.preemption_gap)
    if watched.is_taken_over:
        gaps.append(INTERRUPTED)
    return gaps


def _bystanders(fault: Fault, options: FaultOptions, criteria: PassCriteria) -> frozenset[str]:
    if criteria.fails_together or not criteria.affected or options.disturbs_reach(fault):
        return frozenset()
    return frozenset(pod.group for pod in fault.others if pod.group and is_harmed(pod)) - affected_groups(fault)


def _rolled_out(fault: Fault, options: FaultOptions) -> frozenset[str]:
    """Return the workloads that a fault restarts, or that a reloader may restart because their settings changed."""
    changes_templates = options.target_replaces or fault.target.kind in ("configmap", "secret")
    return affected_groups(fault) if changes_templates else frozenset()


def _stopped_by(fault: Fault, options: FaultOptions) -> frozenset[str]:
    """Return the UIDs of the pods whose containers the fault stops on purpose, so that their restarts are tolerated.

    If the individual pods are not known, return the names of their workloads instead.
    """
    unavailable = options.stopped_by(fault)
    if unavailable == NOBODY or options.only_removes_pods:
        return frozenset()
    if fault.target.kind == "pod" and unavailable != BLAST_RADIUS:
        return frozenset({fault.target.id})
    if fault.others:
        return frozenset({fault.target.id, *(other.id for other in fault.others)})
    # The blast radius is not stored in the ledger, so a process that took over the fault knows only its workloads.
    return affected_groups(fault)


def _removable(fault: Fault, options: FaultOptions) -> list[Target]:
    """Return the pods that the fault may evict or delete, except those that are already terminating."""
    unavailable = options.stopped_by(fault)
    if unavailable == NOBODY:
        return []
    targets = [fault.target, *fault.others] if unavailable == BLAST_RADIUS else [fault.target]
    return [target for target in targets if target.kind == "pod" and target.facts.get("terminating") is not True]


def _is_read(watched: WatchedFault, groups: Collection[str]) -> bool:
    """Return True once an attempt to list pods has finished, successfully or not, for every given workload."""
    histories = [watched.histories.get(group) for group in groups]
    return all(history and (history.ready or history.gaps) for history in histories)


def _overlaps(finished: WatchedFault, watched: WatchedFault) -> bool:
    return finished.finished is not None and finished.finished > watched.injected
