"""Decide which of a workload's restarts count as crashes. Runs and game days have no other rules for pods.

The first rule in ``RULES`` that matches an exit decides, and an exit that matches none is a crash. Some rules tolerate
only one exit of a container. A caller's crashes must also get past ``_caller_excuse``. Nothing here reads a clock or
the cluster.
"""

from collections import Counter
from collections.abc import Callable, Collection, Container, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from simian_army.core.evidence.fault_evidence import Recovery, WorkloadEvidence
from simian_army.core.model.entities import Health, Target
from simian_army.core.model.kubernetes.pods import Excuse, PodChange, PodEvent
from simian_army.core.util.values import Value, replace
from simian_army.engine.evidence.pod_exits import Exit, Injection, find_exits, left_unseen, run_length
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods
from simian_army.engine.evidence.pod_signs import Period, crash_after_start
from simian_army.results.explain.pod_notes import describe_crash

JUST_RECOVERED = timedelta(seconds=30)
"""A pod that turned ready this recently may be why a recovery was late. Health checks are up to 10 s apart."""

LONG_RUN = timedelta(hours=1)
"""A container that has run for this long is a server, and not a worker that exits with 0 by design."""

OUTLIVE_BY = timedelta(seconds=10)
"""How much longer than its crashed run a new pod's container must stay up."""


class Stop(Value):
    """A fault's intention to stop ``pods``, which are UIDs or workloads, from ``since`` on.

    It kills one ``container`` once or, if that is empty, may stop all of them any number of times ``until`` it ends.
    """

    pods: frozenset[str]
    since: datetime
    until: datetime | None = None
    container: str = ""

    def covers(self, pod: PodHistory) -> bool:
        """Return True if the fault is meant to stop any of this pod's containers."""
        return not self.pods.isdisjoint((pod.latest.target.id, pod.group))


class Circumstances(Value):
    """The facts about a fault, and about the faults that overlap with it, at the time ``now``.

    - ``removed``: the UIDs of the pods that any of them may evict or delete.
    - ``affected``: the fault's own workloads. Any other workload is a caller.
    - ``hit_by_own_run``: the workloads that the run's other faults have affected.
    - ``sensitive_at_start``: the workloads whose containers meet the fault when they start during its ``period``.
    - ``unlisted``: the workloads whose pods could not be listed once more before the verdict.
    """

    injection: Injection
    period: Period
    now: datetime
    affected: Container[str]
    stops: Sequence[Stop] = ()
    removed: Container[str] = ()
    hit_by_own_run: Container[str] = ()
    sensitive_at_start: Container[str] = ()
    has_opted_in: Callable[[Target], bool] = lambda _pod: True
    unlisted: Container[str] = ()


class Ruling(Value):
    """A rule's result. ``doubt`` explains an exit that is neither a crash nor harmless.

    If two of a container's exits have an ``if_repeated`` ruling, it applies to both instead. An exit that
    ``is_unrelated`` cannot be the crash that failed an earlier run, so it does not keep that failure open.
    """

    excuse: Excuse | None
    doubt: str = ""
    if_repeated: Ruling | None = None
    is_unrelated: bool = False


class PodVerdict(Value):
    """The verdict on one workload's pods.

    - ``restarts``: an event for each container that has exited, and for each of its excuses.
    - ``doubts``: describes what may have been a crash.
    - ``was_restarting``: only containers that were restarting before the fault keep pods unready, or just did.
    - ``excused``: the ``restarts`` that fail nothing, although the fault may have caused them.
    """

    restarts: Sequence[PodEvent] = ()
    doubts: Sequence[str] = ()
    was_restarting: bool = False
    excused: Sequence[PodEvent] = ()


CRASH = Ruling(None)


def judge_pods(group: str, history: WorkloadPods, fault: Circumstances) -> PodVerdict:
    """Return the verdict on the pods of a workload that a fault affects, or that calls one."""
    if _is_interrupted(group, history, fault) and not history.ready:
        return PodVerdict(doubts=[_describe_interruption(group)])

    pods = fault.injection.pods_of(history)
    rulings = {uid: _judge_exits(pod, fault, pods.values()) for uid, pod in history.restarted.items() if uid in pods}
    crashed = {uid for uid, own in rulings.items() if any(ruling is CRASH for _, ruling in own)}
    is_interrupted = _is_interrupted(group, history, fault)
    unseen = {uid: doubt for uid, pod in pods.items() if (doubt := _doubt(pod, fault, is_interrupted=is_interrupted))}
    doubtful = {*unseen, *(uid for uid, own in rulings.items() if any(ruling.doubt for _, ruling in own))}

    crash_excuse = _caller_excuse(group, pods, crashed, fault)
    doubt_excuse = _caller_excuse(group, pods, crashed | doubtful, fault)
    restarts = list[PodEvent]()
    excused = list[PodEvent]()
    doubts = [] if doubt_excuse else list(unseen.values())
    for uid, own in rulings.items():
        events = list[PodEvent]()
        for ruling, event in _summarise(own):
            caller_excuse = doubt_excuse if ruling.doubt else crash_excuse if ruling is CRASH else None
            events.append(replace(event, is_caller=group not in fault.affected, excuse=caller_excuse or ruling.excuse))
            if ruling.doubt and not caller_excuse:
                doubts.append(f"{describe_crash(events[-1])} {ruling.doubt}")
            if events[-1].excuse and not ruling.is_unrelated:
                excused.append(events[-1])
        restarts += _with_start(pods[uid], events, fault)
    doubts += [f"{pod.name} is new, and did not stay up after it exited" for pod in find_unsettled(history, fault)]
    return PodVerdict(restarts, list(dict.fromkeys(doubts)), _was_restarting(history, fault), excused)


def find_unsettled(history: WorkloadPods, fault: Circumstances) -> Iterator[PodHistory]:
    """Yield the replacements that have served and have exited, and have yet to show that they stay up."""
    for pod in history.restarted.values():
        has_served = pod.has_served or any(restart.had_served for restart in pod.restarts)
        if pod.leaving or not (has_served and pod.group in fault.affected and fault.injection.precedes(pod)):
            continue
        rulings = _judge_exits(pod, fault, history.pods.values())
        tolerated = [ended for ended, ruling in rulings if ruling.if_repeated or ruling is _AT_START_UP]
        last = {ended.restart.container: ended for ended in tolerated}
        is_decided = any(ruling is CRASH or (ruling.doubt and not ended.is_regular) for ended, ruling in rulings)
        if not (is_decided or all(_has_outlived(ended, fault.now) for ended in last.values())):
            yield pod


def discount_restarting(health: Health, history: WorkloadPods, fault: Circumstances) -> Health:
    """Count a workload as recovered if it serves, and lacks only pods that were restarting before the fault."""
    unready = [pod for uid, pod in history.restarted.items() if not (uid in health.up or pod.leaving)]
    unready = [pod for pod in unready if not (pod.latest.is_ready or any(stop.covers(pod) for stop in fault.stops))]
    restarting = sum(_keeps_restarting(pod, history, fault) for pod in unready)
    if health.whole is False and 0 < health.ready < health.wanted <= health.ready + restarting:
        return replace(health, whole=True, detail=f"{health.detail}, and the rest were restarting before the fault")
    return health


def with_recovery(workload: WorkloadEvidence, recovery: Recovery) -> WorkloadEvidence:
    """Add a workload's recovery to its evidence. Back-offs can leave it without a ready pod beyond any limit."""
    if recovery != "late" or not workload.was_restarting:
        return replace(workload, recovery=recovery)
    doubt = f"{workload.name} did not recover in time, but its unready containers were restarting before the fault"
    doubts = "; ".join(filter(None, (workload.unexplained_restart, doubt)))
    return replace(workload, recovery="not checked", unexplained_restart=doubts)


def needs_events(pod: PodHistory, history: WorkloadPods, fault: Circumstances) -> bool:
    """Return True if a liveness kill in the pod's Events would change the ruling on one of its restarts."""
    rulings = (_apply_rules(ended, fault) for ended in find_exits(pod, fault.injection, history.pods.values()))
    return any(ruling.excuse is Excuse.NO_ERROR or ruling is _UNREAD_EVENTS for ruling in rulings)


_NO_ERROR = Ruling(Excuse.NO_ERROR, is_unrelated=True)
_AT_START_UP = Ruling(Excuse.UNSTABLE, is_unrelated=True)
_UNREAD_EVENTS = Ruling(Excuse.UNCLEAR, "may have failed its liveness probe, but its Events could not be read")


def intended_stop(ended: Exit, fault: Circumstances) -> Ruling | None:
    """A kill excuses one exit. A lasting fault excuses all until it ends, and one that may have been under way then."""
    for stop in fault.stops:
        if stop.covers(ended.pod) and stop.container in ("", ended.restart.container) and ended.at >= stop.since:
            counted_from = stop.since if stop.container else stop.until
            if counted_from is None or all(at < counted_from for at in ended.earlier):
                return Ruling(Excuse.INTENDED, is_unrelated=True)
    return None


def batch_job(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """A Job's controller retries its failures."""
    return Ruling(Excuse.BATCH) if ended.pod.latest.is_batch else None


def regular_restart(ended: Exit, fault: Circumstances) -> Ruling | None:
    """A container that kept exiting after runs of about this length fails nothing. Only its clean exits can pass."""
    if ended.is_routine:
        return unread_events(ended, fault) or Ruling(Excuse.NO_ERROR)
    return Ruling(Excuse.UNCLEAR, "was also restarting before the fault") if ended.is_regular else None


def after_recovery(ended: Exit, fault: Circumstances) -> Ruling | None:
    """A late exit is not the fault's, but it has replaced the status that could show an earlier crash."""
    horizon = fault.injection.horizon
    is_late = horizon is not None and ended.at > horizon
    return Ruling(Excuse.UNCLEAR, "exited after the recovery, which no agent had watched") if is_late else None


def new_pod(ended: Exit, fault: Circumstances) -> Ruling | None:
    """A replacement may crash until it has served, and a caller's new pod at any time."""
    if ended.past != "new":
        return None
    if ended.pod.group not in fault.affected:
        return Ruling(Excuse.UNSTABLE)
    return None if ended.restart.had_served else _AT_START_UP


def unready_before(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """A container that was unready before the fault, but not because of an exit, may have exited anyway."""
    return Ruling(Excuse.UNCLEAR, "was already unready before the fault") if ended.past == "unready" else None


def unread_events(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """Most servers exit with 0 at SIGTERM, so only the Events can rule out a liveness kill."""
    restart = ended.restart
    is_probed = restart.container in ended.pod.latest.liveness_probed
    looks_harmless = restart.is_clean or (ended.is_updated and not restart.is_killed)
    return _UNREAD_EVENTS if is_probed and looks_harmless and not restart.is_explained else None


def update(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """A new image, or a resize that requires a restart, excuses one exit, unless something else killed the process."""
    return _NO_ERROR if ended.is_updated and not ended.restart.is_killed else None


def unknown_reason(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """The status has only a container's latest termination, so a merged update hides the others."""
    is_unknown = ended.restart.termination is None and not ended.restart.is_error
    return Ruling(Excuse.UNCLEAR, "exited for a reason that was not reported") if is_unknown else None


def no_error(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """The container's node rebooted, or it exited with 0 once. An entry script may swallow a crash's exit code."""
    if not ended.restart.is_clean:
        return None if ended.restart.is_error else _NO_ERROR
    may_be_worker = Ruling(Excuse.UNCLEAR, "keeps exiting, which may be by design")
    return Ruling(Excuse.NO_ERROR, if_repeated=CRASH if ended.longest_run >= LONG_RUN else may_be_worker)


def undated_exit(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """Only the node's clock dates the exit, and it is too close to the injection."""
    return None if ended.is_dated else Ruling(Excuse.UNCLEAR, "may have crashed just before the injection")


def undated_past(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """The container was down after an exit, or had exited several times, but no pattern is known to explain this."""
    is_unclear = ended.past in ("down", "unknown")
    return Ruling(Excuse.UNCLEAR, "may have been restarting before the fault") if is_unclear else None


def unseen_update(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """An update that was not seen to take effect may have restarted the container."""
    if ended.may_be_updated and not ended.restart.is_killed:
        return Ruling(Excuse.UNCLEAR, "may have been restarted for a new image or a resize")
    return None


def first_crash(ended: Exit, _fault: Circumstances) -> Ruling | None:
    """It takes two crashes to fail a replacement, or a container that had exited shortly before the fault."""
    if ended.past == "restarted":
        return Ruling(Excuse.UNCLEAR, "had also exited shortly before the fault", if_repeated=CRASH)
    return Ruling(Excuse.UNSTABLE, if_repeated=CRASH) if ended.past == "new" else None


RULES: Sequence[Callable[[Exit, Circumstances], Ruling | None]] = (
    intended_stop,
    batch_job,
    regular_restart,
    after_recovery,
    new_pod,
    unready_before,
    unread_events,
    update,
    unknown_reason,
    no_error,
    undated_exit,
    undated_past,
    unseen_update,
    first_crash,
)


def _apply_rules(ended: Exit, fault: Circumstances) -> Ruling:
    return next((ruling for rule in RULES if (ruling := rule(ended, fault))), CRASH)


def _judge_exits(pod: PodHistory, fault: Circumstances, siblings: Collection[PodHistory]) -> list[tuple[Exit, Ruling]]:
    rulings = [(ended, _apply_rules(ended, fault)) for ended in find_exits(pod, fault.injection, siblings)]
    counts = Counter((ended.restart.container, ruling) for ended, ruling in rulings)
    for index, (ended, ruling) in enumerate(rulings):
        if ruling.if_repeated and counts[ended.restart.container, ruling] > 1:
            rulings[index] = ended, ruling.if_repeated
    return rulings


def _has_outlived(ended: Exit, now: datetime) -> bool:
    """Return True if a container that exited is running again, and has been for longer than it did then."""
    container = ended.pod.latest.containers.get(ended.restart.container)
    if container is None:  # an init container that has since completed
        return True
    crashed_after = run_length(ended.restart.termination) or timedelta(0)
    # The watch dates starts by our clock, unless the node's is behind. No start precedes the exit.
    started = max([ended.at, *ended.pod.starts])
    return not container.is_stopped and now - started >= crashed_after + OUTLIVE_BY


def _summarise(rulings: Sequence[tuple[Exit, Ruling]]) -> list[tuple[Ruling, PodEvent]]:
    """Merge a pod's exits that share a container and a ruling into an event, which describes the first error."""
    merged = dict[tuple[str, Ruling], list[Exit]]()
    for ended, ruling in rulings:
        merged.setdefault((ended.restart.container, ruling), []).append(ended)

    events = list[tuple[Ruling, PodEvent]]()
    for (container, ruling), exits in merged.items():
        first = next((ended for ended in exits if ended.restart.is_error), exits[0])
        event = first.pod.event(PodChange.CRASHED, first.at, container, first.restart.termination)
        events.append((ruling, replace(event, count=len(exits))))
    return events


def _is_interrupted(group: str, history: WorkloadPods, fault: Circumstances) -> bool:
    return history.is_interrupted or group in fault.unlisted


def _doubt(pod: PodHistory, fault: Circumstances, *, is_interrupted: bool) -> str:
    """Describe how a pod may have been harmed without a restart that the watch reported."""
    if pod.latest.is_batch:
        return ""
    is_new = fault.injection.precedes(pod)
    if pod.latest.target.id not in fault.removed:
        if pod.latest.is_evicted_by_kubelet and not (is_new or any(stop.covers(pod) for stop in fault.stops)):
            return f"{pod.name} was evicted by its kubelet"
        if left_unseen(pod, fault.injection) and (pod.group in fault.affected or not is_new):
            return f"{pod.name} vanished during a gap in the watch"
    return _describe_interruption(pod.group) if is_interrupted and not pod.leaving else ""


def _describe_interruption(group: str) -> str:
    return f"the pods of {group} could not be watched until the end"


def _caller_excuse(
    group: str, pods: Mapping[str, PodHistory], crashed: Collection[str], fault: Circumstances
) -> Excuse | None:
    """Return why the crashes of these pods, by UID, do not count against a caller."""
    if group in fault.affected or not crashed:
        return None
    if not all(fault.has_opted_in(pods[uid].latest.target) for uid in crashed):
        return Excuse.NOT_OPTED_IN
    if group in fault.hit_by_own_run:
        return Excuse.OTHER_FAULT
    # One crash among several pods may be a coincidence, so it takes two, or the caller's only pod.
    size = sum(not (pod.first.is_leaving or fault.injection.precedes(pod)) for pod in pods.values())
    return None if len(crashed) >= min(2, size) else Excuse.SINGLE_POD


def _with_start(pod: PodHistory, events: Sequence[PodEvent], fault: Circumstances) -> Sequence[PodEvent]:
    """Mark the crash of a container that met the fault at its start, unless the pod had already failed the run."""
    if not events or pod.group not in fault.sensitive_at_start:
        return events
    restart = crash_after_start(pod, fault.period, is_new=fault.injection.precedes(pod))
    if restart is None or any(event.fails and event.at < fault.injection.date(pod, restart) for event in events):
        return events
    event = pod.event(PodChange.CRASHED, fault.injection.date(pod, restart), restart.container, restart.termination)
    count = sum(each.count for each in events)
    return [replace(event, count=count, is_caller=events[0].is_caller, excuse=Excuse.AT_START)]


def _was_restarting(history: WorkloadPods, fault: Circumstances) -> bool:
    recently = fault.now - JUST_RECOVERED
    staying = [pod for pod in history.pods.values() if not pod.leaving]
    unready = [pod for pod in staying if not (pod.latest.is_ready and pod.was_ready(recently))]
    return bool(unready) and all(_keeps_restarting(pod, history, fault) for pod in unready)


def _keeps_restarting(pod: PodHistory, history: WorkloadPods, fault: Circumstances) -> bool:
    """Return True if only containers that were restarting before the fault can be why a pod is unready."""
    restarting = set[str]()
    for ended in find_exits(pod, fault.injection, history.pods.values()):
        if ended.is_regular or ended.usual_exit is not None or ended.past == "unknown":
            restarting.add(ended.restart.container)
    down = {container.name for container in pod.latest.unready}
    return bool(restarting) and down <= restarting
