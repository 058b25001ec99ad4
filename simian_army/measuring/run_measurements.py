"""Measure the steady state of each run before, during and after its faults, and act on the results.

If a probe fails or returns no result during a fault, the run's faults are reverted immediately.

A fault that violates the steady state counts as failed even if its workloads recover. Its outcome (a JUDGED event) is
therefore not written to the ledger until all measurements are complete.
"""

import dataclasses
import math
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cache
from typing import cast

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, HeldFault, Phase, Run
from simian_army.core.events.origin import cluster_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.events.severity import BAD, INCONCLUSIVE, is_bad_outcome
from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.evidence.service_outages import FindEmptyService
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.proxy_faults import CallerExposure, ProxyPodFault
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.threads import Executor
from simian_army.core.util.values import Value, replace
from simian_army.measuring import sampling
from simian_army.measuring.request_stream import RequestSource, RequestStream, SendsRequests
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline, Milestone, effect_source
from simian_army.measuring.visit_stream import VisitSource
from simian_army.results.base.measurements import (
    JUDGE,
    Answer,
    Conclusion,
    GroupComparison,
    HasLimits,
    Measure,
    ProbeConclusion,
    SteadyStateResult,
    measurements_in,
)

UNCOMPARED = Reason(Code.TAKEN_OVER, "the process comparing the metrics exited, and the comparison cannot be resumed")
"""The reason given for ending a fault early when this process takes it over from another.

The other process was comparing the fault's metrics when it exited, and a comparison cannot be resumed.
"""

UNTIMED = Reason(Code.TAKEN_OVER, "the process that timed the fault's `allowance` exited, so requests cannot be judged")

UNSENT = Reason(Code.TAKEN_OVER, "the process that sent the test requests exited, so an outage would go unnoticed")

NO_JOURNEY = "{} needs its journeys to work before the fault, and one of them to allow outages"

CUT_SHORT = "the run failed before a probe's late data had arrived"

OPT_IN_EVERY = 10.0
"""Seconds between checks that a measured caller is still opted in. Each check lists pods, so not every sample does."""

AFTER_PROXY_PODS = 5.0
"""Seconds to keep measuring callers once the proxy pods are gone. A pool finds a closed connection when it uses it."""

LONGEST_DRAIN = 150.0
"""The most seconds to wait for deleted proxy pods. Their longest grace period is 105 s."""

SMALLEST_SHARE = 0.1
"""If fewer backends are slow, the expected number of slow requests is within a busy node's noise."""

type FindCallerTraffic = Callable[[Run, Fault], Iterable[RequestSource | Reason]]

type Outage = tuple[Target, str, str]
"""A fault's target, a probe that has failed, and that probe's workload, if any."""


class Measured(Value):
    """One fault's evidence from probes and test requests. ``gap`` is why they did not cover the whole fault.

    ``since`` is the first whole second of its baseline, which suits the timestamps of Kubernetes.
    """

    probes: tuple[ProbeEvidence, ...] = ()
    gap: str = ""
    callers: frozenset[str] = frozenset()
    exposures: tuple[CallerExposure, ...] = ()
    since: datetime | None = None


class RunProgress(Value):
    """How far a run's faults have come, and what the other evidence says.

    - ``is_open``: one of them is active.
    - ``has_recovered``: their workloads have recovered or run out of time, and evicted pods have terminated.
    - ``is_complete``: their verdicts wait only for the measurements.
    - ``has_failed``: other evidence has failed one of them. ``halt``: describes a halt of one of their targets.
    """

    is_open: bool = False
    has_recovered: bool = False
    is_complete: bool = False
    has_failed: bool = False
    halt: str = ""


class MeasuredRun(Struct, eq=False):
    """A run whose steady state is being measured. Times are monotonic seconds.

    - ``targets``: the targets of the run's faults, by ID. ``baselines``: the ``Measured.since`` of each.
    - ``ended``: when the run's last fault ended; None while a fault is active.
    - ``struck``: when the last fault was injected. It is set only if all of the run's faults are momentary, such as
      evictions. The post-fault measurement is then timed from ``struck`` instead of ``ended``.
    - ``recovered``: when the affected workloads were first seen to have recovered, or to have run out of time.
    - ``taken_over``: true if an earlier process measured the first part of the run.
    - ``blamed``: the probes of callers or pods whose failure has been attributed to this run.
    - ``draining``: the ended faults whose proxy pods may still exist, by target ID. ``drained``: when the last of those
      pods was seen.
    - ``may_end``: the latest sample was the last one needed. ``gap``: why the measuring ends early, if it does.
    - ``evidence``, by target ID, and ``conclusion``: set once the measuring has ended.
    """

    record: SteadyStateRecord
    targets: dict[str, Target] = field(default_factory=dict)
    baselines: dict[str, datetime] = field(default_factory=dict)
    next_sample: float = 0.0
    ended: float | None = None
    struck: float | None = None
    recovered: float | None = None
    measuring: bool = False
    taken_over: bool = False
    is_injecting: bool = False
    next_opt_in_check: float = 0.0
    blamed: set[str] = field(default_factory=set)
    draining: dict[str, Fault] = field(default_factory=dict)
    drained: float = -math.inf
    may_end: bool = False
    gap: str = ""
    evidence: dict[str, Measured] = field(default_factory=dict)
    conclusion: Conclusion | None = None

    def routes(self, target: str) -> list[RequestStream]:
        """Return the request streams to the callers of the fault on this target, and to the monkey's HTTP probes."""
        probes = [stream for stream in list(self.record.streams.values()) if stream.is_configured_evidence]
        return [*self.record.callers_of(target), *probes]

    def final_events(self, outcomes: Sequence[AuditEvent]) -> list[AuditEvent]:
        """Return the faults' outcomes followed by the run's steady-state result, which depends on them."""
        conclusion = _with_outcomes(cast("Conclusion", self.conclusion), outcomes)
        return [*outcomes, self.record.conclusion_event(conclusion)]


@dataclass(frozen=True, init=False, eq=False, repr=False, kw_only=True)
class MeasureContext:
    """The dependencies needed to measure whether a run did harm.

    - ``kinds``: the fault kinds by name.
    - ``recovery_limit``: how long the affected workloads may take to recover.
    - ``steady_states``: maps a monkey's name to the function that runs its steady-state probes, if it has any.
    - ``comparisons``: maps a monkey's name to a factory for its metric comparison, if it has a judge configured.
    - ``find_traffic``: given the targets that a fault affects, returns the destinations for test requests, or the
      reasons why requests cannot be sent.
    - ``find_pod_traffic``: the same for a pod that is cut off from a dependency, and for a sibling.
    - ``find_empty_service``: returns a workload's Service that has no ready pod, if there is one.
    - ``stream_type``: sends a route's requests, and ``executor`` runs other background work. Simulations replace both.
    """

    kinds: FaultKinds
    ledger: Ledger
    event_factory: EventFactory
    clock: Clock
    recovery_limit: timedelta = timedelta(minutes=5)
    steady_states: Mapping[str, Measure] = dataclasses.field(default_factory=dict)
    comparisons: Mapping[str, Callable[[], GroupComparison]] = dataclasses.field(default_factory=dict)
    find_traffic: Callable[[Sequence[Target]], Iterable[RequestSource | Reason]] = lambda _affected: ()
    find_pod_traffic: Callable[[Target], Iterable[RequestSource | Reason]] = lambda _pod: ()
    find_empty_service: FindEmptyService = lambda _workload: None
    stream_type: type[RequestStream] = RequestStream
    executor: Executor = dataclasses.field(default_factory=Executor)


class RunMeasurements(Struct):
    """Measures the steady state of each run that uses probes, a metric comparison (``judge``) or test ``traffic``.

    - ``write`` writes events to the ledger.
    - ``revert_faults`` reverts a run's faults for the given reason.
    - ``caller_traffic`` is like ``find_traffic``, for the callers of a fault's target.
    - ``journey_traffic`` does the same for the journeys that cover it.
    """

    context: MeasureContext
    write: Callable[..., None]
    revert_faults: Callable[[str, Reason, str], object]
    caller_traffic: FindCallerTraffic
    journey_traffic: FindCallerTraffic = lambda _run, _fault: ()
    _runs: dict[str, MeasuredRun] = field(default_factory=dict)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    def takes_baseline(self, run: Run) -> bool:
        """Return True if ``begin`` will spend several seconds measuring a baseline before the run's next fault."""
        has_probes = run.entry in self.context.steady_states or run.entry in self.context.comparisons
        return run.measures.sends_requests or (has_probes and run.id not in self._runs)

    @contextmanager
    def begin(
        self, run: Run, fault: Fault, group: Sequence[Target] = (), tested: Sequence[Subject] = ()
    ) -> Iterator[str]:
        """Start measuring a fault's effects. Use this as a context manager around the injection.

        Before a run's first fault, the context manager takes a baseline measurement of the steady state. It yields an
        empty string if the injection may proceed, or else the reason why not.

        ``group`` lists the pods or instances of the target's workload, and ``tested`` the affected workloads.
        """
        target = fault.target
        measure = self._steady_state(run, target)
        compare = self.context.comparisons.get(run.entry)
        begun = self._keep_open(run.id)
        problem = NO_REASON
        if not (begun or measure or compare or run.measures.sends_requests):
            yield ""
            return
        takes_baseline = self.takes_baseline(run)
        measured = begun or MeasuredRun(SteadyStateRecord(run, self.context.event_factory, measure or _no_probes))
        record = measured.record
        record.stream_type = self.context.stream_type
        measured.is_injecting = True
        measured.baselines[target.id] = self.context.clock.now().replace(microsecond=0) + timedelta(seconds=1)
        try:
            if compare and not begun:
                record.comparison = compare()
            if record.comparison:
                record.comparison.add_fault(target, fault.others, group)
            if not begun:  # for a run's later faults, the `probes` guard runs the probes
                problem = record.add_baseline([target])
                self.write(*record.events(now=True))
            if run.measures.sends_requests and not problem:
                problem = self._add_traffic(record, fault, tested)
            self._add_timeline(record, fault)
            if record.probes:
                with self._lock:
                    self._runs.setdefault(run.id, measured)
                if takes_baseline and not problem:  # only then are the guards checked again after the wait
                    record.ramp_up()
                else:
                    record.speed_up()  # ahead of the injection, which may take effect before its call returns
            yield problem.text
        finally:
            self._end_injection(measured, target)

    def _keep_open(self, run_id: str) -> MeasuredRun | None:
        """Return a run if it is being measured, and keep it from being concluded during its next injection."""
        with self._lock:
            if run := self._runs.get(run_id):
                run.is_injecting = True
            return run

    def _add_timeline(self, record: SteadyStateRecord, fault: Fault) -> None:
        criteria = self.context.kinds.criteria(fault)
        source = effect_source(self.context.kinds.options[fault.kind], fault)
        limit = seconds_to_recover(self.context, fault)
        record.add_fault(FaultTimeline(criteria, source, fault.target.id, intent=math.inf, recovery_limit=limit))
        for stream in record.callers_of(fault.target.id) if criteria.stays_in_service else ():
            stream.speed_up(fault.hold.total_seconds())
        if criteria.cut_port:
            record.speed_up(fault.hold.total_seconds())

    def _add_traffic(self, record: SteadyStateRecord, fault: Fault, tested: Sequence[Subject]) -> Reason:
        """Start sending requests to the workloads that a fault affects, to their callers, or to both.

        If one of these workloads already has an outage, return a ``Reason`` that explains why this fault
        must not be injected. Otherwise, return ``NO_REASON``.
        """
        target = fault.target
        routes = self.find_routes(record.run, fault)
        gaps = [route for route in routes if isinstance(route, Reason)]
        sources = [route for route in routes if isinstance(route, RequestSource)]
        gaps += record.add_traffic(target, self._with_earlier_uses(sources, fault, tested))
        if outage := next((gap for gap in gaps if gap.code is Code.STEADY_STATE_BROKEN), None):
            return outage
        if self.context.kinds.criteria(fault).removes_service and not _has_working_journeys(record, sources):
            why = "; ".join(gap.text for gap in gaps if gap.code is not Code.NO_ROUTE)
            return Reason(Code.BASELINE_FAILED, ": ".join(filter(None, [NO_JOURNEY.format(fault.kind), why])))
        if gaps:
            self.write(*map(record.unmeasured_event, gaps))
        if record.causes:  # ahead of the intent, so that a new leader knows that it has lost these requests
            self.write(*record.events(now=True))
        return record.broken_traffic().get(target.id, NO_REASON)

    def _with_earlier_uses(
        self, sources: Sequence[RequestSource], fault: Fault, tested: Sequence[Subject]
    ) -> Sequence[RequestSource]:
        """Add the workloads that the callers' routes were seen to use. Without the ledger, a pass only gets weaker."""
        if not (tested and any(source.objection for source in sources)):
            return sources
        from simian_army.measuring.earlier_uses import read_earlier_uses  # loads the coverage table

        try:
            uses = read_earlier_uses(self.context.ledger, self.context.event_factory, tested, cluster_of(fault.origin))
        except LedgerError:
            return sources
        return [replace(each, known_uses=each.known_uses.union(uses.get(each.template.probe, ()))) for each in sources]

    def find_routes(self, run: Run, fault: Fault) -> list[RequestSource | Reason]:
        """Return the destinations for a fault's test requests, and a reason for each workload that gets none."""
        target = fault.target
        measures = run.measures
        criteria = self.context.kinds.criteria(fault)
        journeys = list(self.journey_traffic(run, fault)) if measures.sends_requests else []
        if criteria.cut_port:  # callers would only repeat a share of that pod's errors
            return [*self.context.find_pod_traffic(target), *journeys] if measures.sends_requests else []

        stops_service = self.context.kinds.options[fault.kind].stops_service(fault.kind, fault.params)
        measures_target = measures.traffic if stops_service else measures.includes_targets
        if target.platform != "kubernetes" and (journeys or not measures.traffic):  # it has no Service to measure
            return [*(self.caller_traffic(run, fault) if measures.includes_callers else ()), *journeys]
        measures_target = measures_target and not criteria.removes_service  # its own errors would end the fault
        routes = list[RequestSource | Reason]()
        if measures_target and not criteria.stays_in_service:
            routes += self.context.find_traffic([target, *fault.others])
        elif measures_target and not measures.includes_callers:
            text = f"{target.group}: requests to its own Service must fail during this fault; set `callers: true`"
            routes.append(Reason(Code.NO_ROUTE, text))
        if measures.includes_callers:
            routes += self.caller_traffic(run, fault)
        if stops_service and measures.callers and not (measures_target or criteria.removes_service):
            text = f"{target.group or target}: the fault takes its Service down, so only callers get requests"
            routes.append(Reason(Code.NO_ROUTE, text))
        return [*routes, *journeys]

    def _end_injection(self, run: MeasuredRun, target: Target) -> None:
        with self._lock:
            run.is_injecting = False
            if target.id not in run.targets:
                run.record.drop_traffic(target)
            if not run.targets:  # nothing was injected
                run.record.close()
                self._runs.pop(run.record.run.id, None)

    def find_outage(self, run: Run, fault: Fault, *, has_waited: bool) -> str:
        """Describe an outage that the probes or test requests show just before a fault; empty if there is none."""
        measured = self._runs.get(run.id)
        if not measured:
            return ""
        outage = measured.record.find_outage(fault.target, has_waited=has_waited)
        if measured.record.broken_at() is not None:  # an earlier fault's harm must survive a crash
            self.write(*measured.record.events(now=True))
        return outage

    def _steady_state(self, run: Run, target: Target) -> Measure | None:
        """Return the monkey's probes. In a retest, they are as strict as those that failed."""
        measure = self.context.steady_states.get(run.entry)
        if run.required_limits and isinstance(measure, HasLimits):
            return measure.tightened(run.required_limits, [target])
        return measure

    def find_missing_probe(self, run: Run, target: str) -> str:
        """Return a route or probe that a retest's fault must measure, but that has no baseline; empty if all have."""
        measured = self._runs.get(run.id)
        names = set(measured.record.probes) if measured else set()
        if run.entry in self.context.comparisons:
            names.add(JUDGE)
        return next((name for target_id, name in run.required_probes if target_id == target and name not in names), "")

    def speed_up(self, run_id: str) -> None:
        """Raise the request rate of a run's HTTP probes. This does not block."""
        if run := self._runs.get(run_id):
            run.record.speed_up()

    def begin_baseline(self, held: HeldFault) -> None:
        """Raise the request rate, and start a new baseline unless the fault's delay has already been added."""
        now = self.context.clock.now().timestamp()
        self._update(held, lambda timeline: replace(timeline, baseline=now) if timeline.effect is None else timeline)
        self.speed_up(held.run.id)

    def routes(self, run_id: str, target: str) -> list[RequestStream]:
        """Return a fault's ``MeasuredRun.routes`` while its run is being measured."""
        run = self._runs.get(run_id)
        return run.routes(target) if run else []

    def responding(self, run_id: str, target: str) -> set[str]:
        """Return the workloads that get requests during a fault, directly or not. A probe adds the empty name."""
        run = self._runs.get(run_id)
        streams = list(run.record.streams.items()) if run else []
        own = [stream for name, stream in streams if run and target in run.record.causes.get(name, ())]
        routes = [*self.routes(run_id, target), *(stream for stream in own if stream.source.unit != "connections")]
        return {name for route in routes for name in route.source.workloads}

    def note(self, held: HeldFault, milestone: Milestone, at: float | None = None) -> None:
        """Record that a fault has reached a milestone, now or at this Unix time. This does not block."""
        run = self._runs.get(held.run.id)
        target = held.fault.target.id
        timeline = run.record.timelines.get(target) if run else None
        if run is None or timeline is None:
            return
        is_reverting = milestone == "reverting" and timeline.revert is None
        if is_reverting and timeline.has_proxy_pods and run.record.callers_of(target):
            run.draining[target] = held.fault
        run.record.note(target, milestone, at or self.context.clock.now().timestamp())

    def note_share(self, held: HeldFault, share: float) -> None:
        """Expect at most this share of requests to slow down, because some backends have escaped a fault's delay."""

        def lower(timeline: FaultTimeline) -> FaultTimeline:
            lowest = min(timeline.criteria.share, max(share, SMALLEST_SHARE))
            return replace(timeline, criteria=replace(timeline.criteria, share=lowest))

        self._update(held, lower)

    def _update(self, held: HeldFault, change: Callable[[FaultTimeline], FaultTimeline]) -> None:
        if run := self._runs.get(held.run.id):
            run.record.update(held.fault.target.id, change)

    def resume(self, run: Run) -> Reason:
        """Resume measuring a run that an earlier process started. Call this before taking over the run's faults.

        Does nothing if the ledger has no unfinished measurements for the run. If the run was comparing metrics,
        timing an allowance or sending test requests, which cannot be resumed, return a ``Reason`` to end its faults
        immediately. Otherwise, return ``NO_REASON``.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        with self._lock:
            begun = self._runs.get(run.id)
        if begun and not begun.taken_over:
            return NO_REASON
        ledger = self.context.ledger
        # A failed eviction stays open until its workload recovers, although its measuring has finished.
        concluded = max((event.seq for event in ledger.query(run=run.id, phase=Phase.CONCLUDED)), default=0)
        unconcluded = list(map(SteadyStateData.of, ledger.query(run=run.id, phase=Phase.MEASURED, after=concluded)))
        probes = {measured.probe for measured in unconcluded}
        if not any(probes):
            return NO_REASON
        # No judge: its knowledge of the groups was lost with the earlier process.
        measure = self.context.steady_states.get(run.entry, _no_probes)
        intents = ledger.query(run=run.id, phase=Phase.INTENDED)
        has_allowance = any(IntentData.of(intent).allowance for intent in intents)
        now = self.context.clock.now()
        deadlines = [IntentData.of(intent).deadline for intent in intents]
        if all(deadline + self.context.recovery_limit < now for deadline in deadlines):
            measure = _no_probes  # a failure would say nothing about these faults
        if has_allowance and isinstance(measure, SendsRequests):
            measure, _ = measure.split()  # drop the HTTP probes, whose failures may be within the allowance
        record = SteadyStateRecord(run, self.context.event_factory, measure)
        # Delay the first sample, so that the outcomes that the earlier process did not write come first.
        next_sample = self.context.clock.monotonic() + sampling.EVERY
        with self._lock:
            self._runs.setdefault(run.id, MeasuredRun(record, next_sample=next_sample, taken_over=True))
        if has_allowance:
            return UNTIMED
        if JUDGE in probes:
            return UNCOMPARED
        return UNSENT if any(measured.is_test_traffic for measured in unconcluded) else NO_REASON

    def follow(self, run_id: str, target: Target, happened: float | None = None) -> MeasuredRun | None:
        """Register an injected fault, so that its run is measured during the fault and for a while afterwards.

        For a momentary fault such as an eviction, ``happened`` is when the fault occurred, in monotonic seconds.
        Return None if the run is not measured.
        """
        with self._lock:
            if run := self._runs.get(run_id):
                run.struck = None if run.targets and run.struck is None else happened
                run.targets[target.id] = target
                run.ended = None
                run.recovered = None
                run.record.note(target.id, "injected", self.context.clock.now().timestamp())
            return run

    def take_over(self, run: Run, target: Target, ended: float) -> MeasuredRun | None:
        """Register a fault that ended before this process took over the run, and return the run if it is measured.

        ``ended`` is when the fault ended, in monotonic seconds. The post-fault measurement follows the last such end.
        """
        with self._lock:
            if measured := self._runs.get(run.id):
                if measured.ended is not None:
                    measured.ended = max(measured.ended, ended)
                elif measured.targets.keys() <= {target.id}:  # otherwise, another fault is still active
                    measured.ended = ended
                measured.targets.setdefault(target.id, target)
                measured.recovered = None
            return measured

    def pending(self, run: str = "") -> int:
        """Return how many runs are still being measured. If ``run`` is given, count only that run."""
        with self._lock:
            return sum(run in ("", run_id) and bool(measured.targets) for run_id, measured in self._runs.items())

    def runs(self) -> list[MeasuredRun]:
        """Return the runs that are being measured, including those that are still taking a baseline."""
        with self._lock:
            return list(self._runs.values())

    def start_due(self) -> list[MeasuredRun]:
        """Return the runs whose next sample is due. For each, the caller must call ``measure`` and ``end_sample``."""
        now = self.context.clock.monotonic()
        with self._lock:
            due = [run for run in self._runs.values() if run.targets and not run.measuring and now >= run.next_sample]
            for run in due:
                run.measuring = True
                run.may_end = False
                run.next_sample = now + sampling.EVERY
            return due

    def measure(self, run: MeasuredRun, progress: RunProgress) -> list[Outage]:
        """Take one sample from each of a run's probes. If one fails, revert the run's faults. Return the outages."""
        run_id = run.record.run.id
        now = self.context.clock.monotonic()
        is_open = progress.is_open
        if not is_open:
            self._note_recovery(run, progress, now)
        over = run.ended if run.struck is None else run.struck
        passed = 0.0 if over is None else now - over
        was_broken = run.record.broken_at() is not None
        problem = run.record.add_sample("during" if is_open else "after", list(run.targets.values()), passed)
        if problem and is_open:  # first, because reviewing the callers waits for the API server
            self.revert_faults(run_id, problem, "")
        self._review_callers(run, now)
        self._review_pods(run)
        endings = {} if problem else run.record.broken_traffic() | run.record.failed_controls()
        endings = run.record.answered_outages() | endings
        for target, reason in endings.items() if is_open else ():
            self.revert_faults(run_id, reason, target)
        run.record.follow_slow_routes()
        self._check_end(run, progress, now, passed)
        is_reverting = is_open and bool(problem or endings)
        has_broken = not was_broken and run.record.broken_at() is not None
        self.write(*run.record.events(now=is_reverting or has_broken))  # the cause must survive a crash
        return list(self._find_outages(run))

    def end_sample(self, run: MeasuredRun) -> None:
        """Conclude a run if its latest sample was the last one needed, or else allow the next sample."""
        try:
            if run.may_end:
                self._conclude(run)
        finally:
            run.measuring = False

    def _note_recovery(self, run: MeasuredRun, progress: RunProgress, now: float) -> None:
        run.ended = now if run.ended is None else run.ended
        if run.recovered is None and progress.has_recovered:
            run.recovered = now
            for target in list(run.targets):
                run.record.note(target, "recovered", self.context.clock.now().timestamp())
            if now > run.ended:  # pods that have just turned ready may fail their first requests
                run.record.speed_up()

    def _check_end(self, run: MeasuredRun, progress: RunProgress, now: float, passed: float) -> None:
        """Decide whether a run needs more samples. It always does while other evidence is incomplete."""
        record = run.record
        since_recovery = -math.inf if run.recovered is None else now - run.recovered
        is_drained = self._is_drained(run, now)
        is_long_over = run.ended is not None and now - run.ended >= sampling.AFTER
        # A recovery during this sample is noted by the next one, which raises the request rate again.
        may_settle = is_drained and is_long_over and run.recovered is not None
        is_measured = may_settle and record.is_settled(passed, since_recovery)

        must_stop = record.must_stop(since_recovery, has_failed=progress.has_failed, is_halted=bool(progress.halt))
        # If a restarted caller recovers when the proxy pods exit, they caused its errors.
        has_restarts = any(timeline.effect_source == "restarts" for timeline in list(record.timelines.values()))
        must_stop = must_stop and (is_drained or bool(progress.halt) or not has_restarts)

        record.is_finishing = (is_measured or must_stop) and progress.is_complete and not run.is_injecting
        run.may_end = record.is_finishing and (must_stop or not record.has_open_requests())
        cut_short = CUT_SHORT if since_recovery < record.lag() else ""
        run.gap = f"the measuring was stopped: {progress.halt}" if progress.halt else cut_short

    def _is_drained(self, run: MeasuredRun, now: float) -> bool:
        """Return True once the run's proxy pods are gone, and their callers have had time to notice.

        The pods close their last connections when they exit, which is long after the revert.
        """
        if run.ended is None:
            return False
        for target, fault in list(run.draining.items()):
            run.drained = now
            for stream in run.record.callers_of(target):
                stream.speed_up(AFTER_PROXY_PODS)
            kind = cast("ProxyPodFault", self.context.kinds[fault.kind])
            with suppress(PlatformError):
                if now - run.ended >= LONGEST_DRAIN or not kind.has_proxy_pods(fault):
                    del run.draining[target]
        return now - run.drained >= AFTER_PROXY_PODS

    def _review_callers(self, run: MeasuredRun, now: float) -> None:
        """Stop measuring each caller that has opted out, and discard the failures that a scale to zero explains."""
        record = run.record
        if is_due := now >= run.next_opt_in_check:
            run.next_opt_in_check = now + OPT_IN_EVERY
        check = cache(lambda objection: objection())  # a caller's routes share one check
        ours = {target.group for target in list(run.targets.values())}
        for name, stream in list(record.streams.items()):
            source = stream.source
            failure = record.probes[name].broken
            if source.objection is None or not (is_due or failure):
                continue
            if name in run.blamed:
                if is_due and check(source.objection).code is Code.CALLER_NOT_OPTED_IN:
                    record.stopped[name] = record.streams.pop(name)
                    stream.close()
            elif why := check(source.objection) or (source.find_excuse(ours) if failure else NO_REASON):
                record.discard(name)
                self.write(record.unmeasured_event(replace(why, text=f"{failure or source.group}: {why}")))
            elif failure:
                run.blamed.add(name)

    def _review_pods(self, run: MeasuredRun) -> None:
        """End each route whose pod is leaving. It fails as it shuts down, and another pod may get its address."""
        record = run.record
        for name, stream in list(record.streams.items()):
            if stream.source.has_left is None:
                continue
            if not stream.source.has_left():
                if record.probes[name].has_outage or record.probes[name].unknown:
                    run.blamed.add(name)
            elif name in run.blamed:
                record.stop(name)
            else:
                record.discard(name)
                self.write(record.unmeasured_event(Reason(Code.NO_SERVICE, f"{name}: the pod was deleted")))

    def _find_outages(self, run: MeasuredRun) -> Iterator[Outage]:
        record = run.record
        for name, probe in list(record.probes.items()):
            if not probe.broken or probe.latest.tolerated:
                continue
            stream = record.streams.get(name) or record.stopped.get(name)
            workload = stream.source.group if stream else ""
            for target in list(run.targets.values()):
                if name not in record.causes or target.id in record.decided_by(name):
                    yield target, name, workload

    def others_measured_by(self, probe: str, run_id: str) -> list[tuple[Run, Target]]:
        """Return the other runs' faults whose steady state has this HTTP probe."""
        faults = list[tuple[Run, Target]]()
        with self._lock:
            for other_id, other in self._runs.items():
                stream = other.record.streams.get(probe)
                if other_id != run_id and stream and stream.is_configured_evidence:
                    faults += [(other.record.run, target) for target in other.targets.values()]
        return faults

    def stop(self, run: MeasuredRun, why: str) -> None:
        """Stop measuring a run because the process exits. Unless its conclusion is stored, the next one resumes it."""
        run.record.close()
        if run.targets:
            run.gap = f"{why} before the measurements were complete"
            self._conclude(run, is_forced=True)
        self.write(*run.record.events(now=True))

    def _conclude(self, run: MeasuredRun, *, is_forced: bool = False) -> None:
        """Stop measuring a run, and set its ``conclusion``. A later fault of that run takes a new baseline."""
        record = run.record
        try:
            events = self.context.ledger.query(run=record.run.id, phase=Phase.MEASURED) if run.taken_over else ()
        except LedgerError:
            return  # the next sample tries again
        with self._lock:
            has_new_fault = run.is_injecting or run.recovered is None
            if has_new_fault and not is_forced:
                return
            del self._runs[record.run.id]
        record.close()
        conclusion = record.conclude(run.gap)
        if run.taken_over:
            stored = list(map(SteadyStateData.of, events))
            run.gap = _takeover_gap(conclusion, stored)
            for target in run.targets:
                run.evidence[target] = _measured_after_takeover(run, target, conclusion, stored)
            conclusion = _with_earlier(conclusion, stored, run.gap)
        else:
            for target in run.targets:
                own = record.conclude(run.gap, target) if record.causes else conclusion
                run.evidence[target] = replace(_measured(record, target, own, run.gap), since=run.baselines.get(target))
        self.write(*record.events(now=True))
        run.conclusion = conclusion


def seconds_to_recover(context: MeasureContext, fault: Fault) -> float:
    """Return the time limit for recovering from this fault, in seconds.

    This is ``recovery_limit``, plus the time that a slow fault, such as a database failover, needs to take effect.
    """
    options = context.kinds.options.get(fault.kind)
    delays = (options.effect_takes, options.detection_takes) if options else ()
    return context.recovery_limit.total_seconds() + sum(takes(fault) for takes in delays if takes)


def _has_working_journeys(record: SteadyStateRecord, sources: Sequence[RequestSource]) -> bool:
    """Return True if every journey among these sources has a healthy baseline, and one of them allows outages."""
    journeys = [source for source in sources if isinstance(source, VisitSource)]
    are_healthy = all(journey.template.probe in record.streams for journey in journeys)
    return are_healthy and any(journey.allows_outages for journey in journeys)


def _no_probes(_targets: Sequence[Target]) -> Sequence[Answer]:
    """Return no results. This is the probe function for a monkey without steady-state probes."""
    return ()


def _takeover_gap(conclusion: Conclusion, earlier: Sequence[SteadyStateData]) -> str:
    has_only_judge = not conclusion.probes and any(measurement.probe == JUDGE for measurement in earlier)
    if has_only_judge:
        return "a restart or a configuration reload interrupted the comparison of the metrics"
    return "measurements are incomplete, because a restart or a configuration reload interrupted them"


def _with_earlier(conclusion: Conclusion, earlier: Sequence[SteadyStateData], gap: str) -> Conclusion:
    """Add the ``earlier`` measurements of the process that we took a run over from.

    The steady state is ``broken`` if either process saw a violation, and otherwise ``inconclusive``.
    """
    probes = {probe.probe: probe for probe in conclusion.probes}
    violations = dict[str, str]()
    for measurement in measurements_in(each.data for each in earlier):
        name = measurement.probe
        probes.setdefault(name, ProbeConclusion(name, "inconclusive", gap))
        has_failed = any(sample.fine is False for sample in measurement.samples)
        if has_failed and measurement.stage != "before" and not measurement.tolerated:
            violations[name] = measurement.detail
            probes[name] = ProbeConclusion(name, "broken", measurement.detail)

    conclusion = replace(conclusion, probes=tuple(probes.values()))
    if violations:
        return replace(conclusion, result="broken", reason="; ".join(violations.values()))
    return conclusion if conclusion.result == "broken" else replace(conclusion, result="inconclusive", reason=gap)


def _measured(record: SteadyStateRecord, target: str, conclusion: Conclusion, gap: str) -> Measured:
    return Measured(
        probes=record.evidence(conclusion, target),
        gap=record.find_gap(target) if conclusion.result == "held" else gap,
        callers=frozenset(stream.source.group for stream in record.callers_of(target)),
        exposures=tuple(record.exposures(target)),
    )


def _measured_after_takeover(
    run: MeasuredRun, target: str, conclusion: Conclusion, stored: Sequence[SteadyStateData]
) -> Measured:
    """Return one fault's evidence from both processes. A route's failure counts against its own workload."""
    own = [each for each in stored if target not in each.unaffected]
    measured = _measured(run.record, target, _with_earlier(conclusion, own, run.gap), run.gap)
    origins = defaultdict(SteadyStateData, {each.probe: each for each in own})
    probes = [
        replace(probe, workload=origins[probe.name].workload, path=origins[probe.name].path)
        for probe in measured.probes
    ]
    return replace(measured, probes=tuple(probes))


def _with_outcomes(conclusion: Conclusion, outcomes: Sequence[AuditEvent]) -> Conclusion:
    """Return the steady-state result to show. It counts as held only if the faults ran their course without harm."""
    if conclusion.result == "broken" and outcomes and not any(map(is_bad_outcome, outcomes)):
        connections = {totals.probe for totals in conclusion.requests if totals.unit == "connections"}
        if any(probe.result == "broken" and probe.probe in connections for probe in conclusion.probes):
            reason = f"the measured callers passed, although TCP connections failed: {conclusion.reason}"
            conclusion = replace(conclusion, result="held", reason=reason)
    if conclusion.result != "held":
        return conclusion
    relevant = [data for data in map(OutcomeData.of, outcomes) if data.coded_detail.code is not Code.NOT_EXPOSED]
    results: Mapping[str, SteadyStateResult] = {BAD: "broken", INCONCLUSIVE: "inconclusive"}
    for outcome, result in results.items():
        if details := [data.detail for data in relevant if data.outcome == outcome]:
            return replace(conclusion, result=result, reason="; ".join(dict.fromkeys(details)))
    return conclusion
