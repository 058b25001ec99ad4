"""Collect what Prometheus or a load balancer counted during a fault: users' requests, and workers' progress.

Requests are also read just before a fault. The other reads begin after the recovery, and run in threads of their own,
so they cannot delay a revert. ``RealWorkWatch.poll`` decides how long the verdict waits for them.
"""

import logging
import math
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import UTC, datetime
from functools import partial

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.faults import EffectData, IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.model.entities import Fault
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.request_reader import HISTORY
from simian_army.counters.samples import Period
from simian_army.counters.waiting import AFTER_FAILURE, PROXY_TIMEOUT, READ_EVERY, Counted, ReadSchedule, ScrapePending
from simian_army.engine.context import EngineContext
from simian_army.engine.evidence.findings import EndedFault, Findings, Key, RealWork
from simian_army.engine.evidence.tracked_fault import Signals, TrackedFault
from simian_army.measuring.stored_timelines import read_timeline
from simian_army.measuring.timeline import CLOCK_SKEW, FaultTimeline
from simian_army.results.fleet.release_blockers import groups_in
from simian_army.results.verdict.real_work import failing_services
from simian_army.results.verdict.real_work_notes import describe_counts, describe_wait

FIRST_READS = 10.0
"""The seconds for finding a fault's Services and reading each one once, however many there are.

A fault can affect many Services, so separate time limits could add up to minutes if Prometheus is slow.
"""

LAST_READ = 6.0
"""The seconds for the read that follows the wait for a scrape. The read's own timeout is at most 5 s."""

LOOK_EVERY = 0.2  # seconds between checks of whether a read is due

NOTE_EVERY = 30.0
"""The fewest seconds between two notes about the same wait. The ledger keeps each of them."""

AT_ONCE = 8
"""The most reads that all faults together send to Prometheus at the same time.

A read covers up to an hour of raw samples, so reading all of a zone's Services together could overload the server.
"""

UNREAD = "real requests and workers' progress: the run finished before they could be read"
"""Names no error, because a GameDay object's result must reveal nothing about other namespaces."""

UNREAD_AFTER_RESTART = "the counters could not be read after a restart or a configuration reload"

STOPPED_TOO_EARLY = "the measuring ended early because of errors in real requests, which later counts did not confirm"


class Reading(Value):
    """Reads the counters of one Service or worker.

    - ``subject`` names what is read, and has no counts.
    - ``read`` takes the fault's period, those of the other faults that touched the workload, and the recovery limit.
    - ``find_outage`` takes only the other faults, and returns the newest counts if they show an outage.
    - ``retry_for``: the seconds after the recovery for which a failed read is repeated in any case.
    """

    subject: Counted
    read: Callable[[Period, Sequence[Period], float], Counted | ScrapePending]
    find_outage: Callable[[Sequence[Period]], UserRequests | None] = lambda _other_faults: None
    retry_for: float = PROXY_TIMEOUT


class Plan(Value):
    """The readings for one fault, and which of their workloads are ``callers``."""

    readings: Sequence[Reading]
    callers: frozenset[str]


type FindReadings = Callable[[Run, Fault, Collection[str], Collection[str] | None, float], Plan]
"""Plans the readings for a fault, given its bystanders, its callers if they are known, and its Unix start time."""


class CounterCollection(Struct):
    """One fault's readings. ``deadline`` is the Unix time at which the verdict stops waiting for them.

    - ``cutoff``: ends the wait earlier once the run ``has_failed`` or ``is_halted``.
    - ``has_shown_harm``: the counts have failed the fault at some time. More scrapes can make their errors look usual.
    - ``earliest_harm``: the Unix time from which the fault may have caused errors.
    - ``others``: the other faults, as of the Unix time ``others_read``.
    - ``noted``: the Unix time of the latest note about the wait.
    """

    deadline: float
    cutoff: float = math.inf
    earliest_harm: float = 0.0
    plan: Plan | None = None
    schedules: list[ReadSchedule] = field(default_factory=list)
    has_failed: bool = False
    has_shown_harm: bool = False
    is_halted: bool = False
    others: Sequence[_OtherFault] = ()
    others_read: float = 0.0
    noted: float = 0.0
    is_over: threading.Event = field(default_factory=threading.Event)

    @property
    def counts(self) -> list[Counted]:
        """The evidence to report if the wait ends now."""
        return [schedule.counted for schedule in self.schedules]

    @property
    def requests(self) -> tuple[UserRequests, ...]:
        """The counted requests. Their window begins with the intent, which can be long before the effect."""
        counts = [count for count in self.counts if isinstance(count, UserRequests)]
        return tuple(replace(count, was_failing=True) if self._is_earlier(count) else count for count in counts)

    @property
    def progress(self) -> tuple[WorkerProgress, ...]:
        """The workers' progress. A stall from before the effect fails nothing, but rules out a pass."""
        counts = [count for count in self.counts if isinstance(count, WorkerProgress)]
        unresolved = partial(replace, gap="idle", stalled=(), is_unresolved=True)
        return tuple(unresolved(count) if self._is_earlier(count) else count for count in counts)

    def _is_earlier(self, count: Counted) -> bool:
        return count.harm_began is not None and count.harm_began + CLOCK_SKEW < self.earliest_harm


class _OtherFault(Value):
    """The time for which another fault touched these ``workloads``, and perhaps others if it ``is_widespread``.

    Errors in that time are a reason to deny the next fault, unless they are from before ``excuses_until``.
    """

    period: Period
    workloads: frozenset[str]
    excuses_until: float = math.inf
    is_widespread: bool = False

    def touches(self, workload: str, before: float) -> bool:
        """Return True if the fault may have affected this workload. After that Unix time, a guess excuses nothing."""
        return workload in self.workloads or (self.is_widespread and self.period.start < before)

    @property
    def excused_period(self) -> Period:
        """The part of the period whose errors do not deny the next fault."""
        return Period(self.period.start, min(self.period.end, self.excuses_until))


class RealWorkWatch(Struct):
    """A ``Source`` that reads the counters for each fault that has any. Only ``find_outage`` blocks.

    ``records`` has the faults that may explain each other's errors, and ``write`` records the notes about a wait.
    """

    context: EngineContext
    find_readings: FindReadings
    records: Mapping[Key, TrackedFault]
    write: Callable[..., None]
    _slots: threading.Semaphore = field(default_factory=lambda: threading.Semaphore(AT_ONCE))
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def find_outage(self, run: Run, fault: Fault) -> str:
        """Describe the outages that a fault's Services and their callers have now; empty if none could be read.

        After the discovery of their sources, Prometheus is awaited for at most ``FIRST_READS``.
        """
        if not self.context.reads_counters(fault):
            return ""
        now = self.context.clock.now().timestamp()
        try:
            readings = self.find_readings(run, fault, (), None, now).readings
            others = self._other_faults((run.id, fault.target.id), now) if readings else []
        except SimianError as error:
            warn("cannot read real requests before the fault", why=str(error))
            return ""

        pool = ThreadPoolExecutor(AT_ONCE)
        reads = []
        for reading in readings:
            excused = [other.excused_period for other in others if other.touches(reading.subject.workload, now)]
            reads.append(pool.submit(reading.find_outage, [period for period in excused if period.seconds > 0]))
        done, _ = wait(reads, FIRST_READS)
        pool.shutdown(wait=False, cancel_futures=True)
        outages = filter(None, (read.result() for read in reads if read in done))
        return "; ".join(map(describe_counts, group_by(outages, lambda counted: counted.workload).values()))

    def poll(self, tracked: TrackedFault, signals: Signals) -> bool:
        """Wait until the scrapes that cover a fault have been read, or a signal cuts that wait short.

        - After a failure, the wait lasts at most ``AFTER_FAILURE`` more seconds.
        - After a halt, each reading gets one last read, immediately. The wait ends when those have returned, or after
          ``LAST_READ`` seconds; ``FIRST_READS`` if the Services have yet to be found.
        """
        if not self._has_counters(tracked):
            return False
        now = self.context.clock.now().timestamp()
        begun = tracked.find(CounterCollection)
        if not begun and not tracked.waits_for.isdisjoint(("recovery", "pods", "cloud")):
            return True  # the counted window ends when the reads begin, and must include evicted pods' termination
        collection = begun or tracked.store(CounterCollection(now + FIRST_READS))

        if self._shows_harm(tracked.ended, collection):
            tracked.has_failed = True
            collection.has_shown_harm = True
        if (signals.has_failed or tracked.has_failed) and not collection.has_failed:
            collection.has_failed = True
            collection.cutoff = min(collection.cutoff, now + AFTER_FAILURE)
        if signals.halt and not collection.is_halted:
            collection.is_halted = True
            collection.cutoff = min(collection.cutoff, now + (LAST_READ if collection.plan else FIRST_READS))

        if now >= min(collection.deadline, collection.cutoff):
            collection.is_over.set()
        elif not begun:
            start = partial(self._start, collection, tracked, now)
            self.context.executor.start(partial(_guarded, collection, start))
        self._report_wait(tracked, collection, now)
        return not collection.is_over.is_set()

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """Add what has been read. An unfinished reading has a gap, but the errors that it has seen still count.

        Clearly too many errors fail the fault. Errors that were not seen to end, or a worker that was not seen to make
        progress again, make it inconclusive. Otherwise, a gap only means that the Service was not measured, and the
        fault can still pass on its other evidence: as `passed (unmeasured)`, if no other requests were measured.

        An adopted fault cannot pass without a successful read, because a killed process may have counted errors.
        """
        if not self._has_counters(tracked):
            return findings
        collection = tracked.find(CounterCollection)
        if collection and collection.plan:
            work = RealWork(collection.requests, collection.progress, collection.plan.callers)
        else:
            work = RealWork(gap=UNREAD)

        gaps = {count.gap for count in work.requests} | {count.gap for count in work.progress}
        if tracked.is_adopted and (work.gap or "prometheus down" in gaps):
            work = replace(work, doubt=UNREAD_AFTER_RESTART)
        if collection and collection.has_shown_harm and not self._shows_harm(tracked.ended, collection):
            work = replace(work, doubt=STOPPED_TOO_EARLY)
        return replace(findings, work=work)

    def release(self, tracked: TrackedFault) -> None:
        if collection := tracked.find(CounterCollection):
            collection.is_over.set()

    def _has_counters(self, tracked: TrackedFault) -> bool:
        return not tracked.ended.is_stuck and self.context.reads_counters(tracked.fault)

    def _shows_harm(self, ended: EndedFault, collection: CounterCollection) -> bool:
        evidence = replace(
            ended.evidence,
            criteria=self.context.kinds.criteria(ended.fault),
            hold=ended.fault.hold.total_seconds(),
            user_requests=collection.requests,
        )
        return bool(failing_services(evidence))

    def _report_wait(self, tracked: TrackedFault, collection: CounterCollection, now: float) -> None:
        """Record why a fault's counters are still read, and what they have shown, if it is time for that."""
        # Earlier releases take every OBSERVED event for the fault's effect.
        if not tracked.has_effect or collection.is_over.is_set() or now < collection.noted + NOTE_EVERY:
            return
        waits_for_hangs = any(schedule.without_hangs for schedule in collection.schedules if not schedule.is_complete)
        if not (waits_for_hangs or any(counted.outage for counted in collection.requests)):
            return
        collection.noted = now
        if note := describe_wait(collection.requests):
            data = EffectData(fault=tracked.fault.kind, detail=note, is_obstacle=True, is_about_counters=True)
            self.write(self.context.event_factory.create(Phase.OBSERVED, tracked.run, tracked.fault.target, data))

    def _callers_of(self, key: Key) -> list[str] | None:
        tracked = self.records.get(key)
        return tracked.callers if tracked else None

    def _start(self, collection: CounterCollection, tracked: TrackedFault, now: float) -> None:
        ended = tracked.ended
        events = list(self.context.ledger.read({"run": ended.run.id, "target": ended.fault.target.id}))
        intent = next(event for event in events if event.phase is Phase.INTENDED)
        recovered = tracked.horizon.timestamp() if tracked.horizon else now
        period = Period(intent.at.timestamp(), recovered)  # the intent precedes any restart of callers
        collection.earliest_harm = read_timeline(intent, events).earliest_harm

        intended = IntentData.of(intent)
        bystanders = set(intended.undisturbed).difference(intended.left_running)  # those left running did not consent
        plan = self.find_readings(ended.run, ended.fault, bystanders, self._callers_of(ended.key), period.start)
        if not ended.went_as_planned:  # workers have no recovery to continue from
            plan = replace(plan, readings=[each for each in plan.readings if isinstance(each.subject, UserRequests)])
        collection.schedules = [
            ReadSchedule(replace(reading.subject, gap="prometheus down"), now + reading.retry_for)
            for reading in plan.readings
        ]
        collection.plan = plan
        if not plan.readings:
            collection.is_over.set()

        def read(reading: Reading) -> Counted | ScrapePending:
            others = self._refresh_others(collection, ended.key, period.start)
            touched = [other.period for other in others if other.touches(reading.subject.workload, period.end)]
            return reading.read(period, touched, ended.limit)

        for reading, schedule in zip(plan.readings, collection.schedules, strict=True):
            follow = partial(self._follow, collection, schedule, partial(read, reading))
            self.context.executor.start(partial(_guarded, collection, follow))

    def _follow(
        self,
        collection: CounterCollection,
        schedule: ReadSchedule,
        read: Callable[[], Counted | ScrapePending],
    ) -> None:
        """Repeat one reading until it has its scrapes. A halt makes the next read the last, and starts it now."""
        clock = self.context.clock
        while not collection.is_over.is_set():
            is_last = collection.is_halted
            if collection.has_failed:
                schedule.skip_hangs()
            if schedule.is_complete:
                break
            if clock.now().timestamp() < schedule.due and not is_last:
                clock.wait(collection.is_over, LOOK_EVERY)
                continue
            with self._slots:
                if collection.is_over.is_set():
                    return
                result = read()
            with self._lock:
                schedule.add(result, clock.now().timestamp())
                schedule.is_complete = schedule.is_complete or is_last
                if not schedule.is_complete:
                    collection.deadline = max(collection.deadline, schedule.retry_until + LAST_READ)
        if all(each.is_complete for each in collection.schedules):
            collection.is_over.set()

    def _refresh_others(self, collection: CounterCollection, own: Key, start: float) -> Sequence[_OtherFault]:
        """Return the other faults, including those that have begun during the wait."""
        now = self.context.clock.now().timestamp()
        if now >= collection.others_read + READ_EVERY:
            try:
                collection.others = self._other_faults(own, start)
                collection.others_read = now
            except LedgerError:
                if not collection.others_read:
                    raise
        return collection.others

    def _other_faults(self, own: Key, start: float) -> list[_OtherFault]:
        """Return the other faults whose errors are neither usual nor this fault's."""
        ledger = self.context.ledger
        since = datetime.fromtimestamp(start - HISTORY, UTC)
        unjudged = [intent for intent, _ in ledger.without_outcome()]  # first, in case one is judged meanwhile
        outcomes = {(event.run, event.target): event for event in ledger.query(phase=Phase.JUDGED, since=since)}

        known = {own, *outcomes}
        active = [intent for intent in unjudged if (intent.run, intent.target) not in known]
        observations = ledger.read_runs({intent.run for intent in active}, Phase.OBSERVED)
        now = self.context.clock.now().timestamp()
        others = list[_OtherFault]()
        for intent in active:
            callers = self._callers_of((intent.run, intent.target)) or ()
            others.append(_active_fault(intent, read_timeline(intent, observations), callers, now))
        intents = ledger.read_runs({run for run, _ in outcomes}, Phase.INTENDED)
        starts = {(intent.run, intent.target): intent for intent in intents}
        return others + [_judged_fault(starts[key], judged) for key, judged in outcomes.items() if key in starts]


def _active_fault(intent: AuditEvent, timeline: FaultTimeline, callers: Collection[str], now: float) -> _OtherFault:
    excuses_until = timeline.allowed_until if timeline.criteria.allowance else timeline.intent
    intended = IntentData.of(intent)
    workloads = {*groups_in(intent), *(caller.group for caller in intended.callers), *intended.indirect_callers}
    workloads.update(callers)
    return _OtherFault(Period(timeline.intent, now), frozenset(workloads), excuses_until)


def _judged_fault(intent: AuditEvent, judged: AuditEvent) -> _OtherFault:
    outcome = OutcomeData.of(judged)
    workloads = outcome.evidence.workloads if outcome.evidence else ()
    ends = [judged.at.timestamp()]
    for workload in workloads:
        ends += [terminated for _, terminated in workload.shutdowns]
    period = Period(intent.at.timestamp(), max(ends))
    names = {workload.name for workload in workloads}
    if outcome.pods:
        names.update(outcome.pods.unlisted_callers, outcome.pods.indirect_callers)
    # We cannot tell which workloads depend on a database or a proxy.
    is_widespread = outcome.pods is None or outcome.target.platform == "aws"
    return _OtherFault(period, frozenset(names), is_widespread=is_widespread)


def _guarded(collection: CounterCollection, work: Callable[[], None]) -> None:
    """Run a part of a collection. If it fails, the verdict uses what has been read so far."""
    try:
        work()
    except SimianError as error:
        warn("cannot read real requests or workers' progress", why=str(error))
        collection.is_over.set()
    except Exception:  # no caller waits for this thread
        logging.getLogger(__name__).exception("real requests or workers' progress could not be read")
        collection.is_over.set()
