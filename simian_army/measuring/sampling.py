"""Record the probe results of one run or game day step, and determine whether the steady state held."""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from math import inf

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.payloads.results import SteadyStateData
from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.entities import Target
from simian_army.core.model.proxy_faults import CallerExposure
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.values import replace
from simian_army.measuring import baseline, partial_outage
from simian_army.measuring.exposure import combine_routes, judge_exposure, totals_for_delay, with_requests
from simian_army.measuring.outages import FAILURES
from simian_army.measuring.owner_limits import TOLERANCE
from simian_army.measuring.probe_record import ProbeRecord
from simian_army.measuring.request_stream import RequestSource, RequestStream, SendsRequests
from simian_army.measuring.route_rules import HEALTHY, Finding, RouteCode, RouteLimits, RouteVerdict, judge_route
from simian_army.measuring.timeline import FaultTimeline, Milestone
from simian_army.measuring.visit_stream import VisitSource, VisitStream
from simian_army.results.base.measurements import (
    JUDGE,
    Answer,
    Conclusion,
    GroupComparison,
    Measure,
    Measurement,
    ProbeConclusion,
    Sample,
    Stage,
    SteadyStateResult,
    to_data,
)
from simian_army.results.base.run_record import broken_steady_state
from simian_army.results.base.sent_requests import NO_REQUESTS, RequestTotals, SentRequest, by_second, percentiles
from simian_army.results.verdict.routes import is_still_slow, slowed_or_failed

EVERY = 2.0
"""The interval between a probe's samples, in seconds.

Before a fault, HTTP probes also send requests for this many seconds to establish a baseline.
"""

AFTER = 30.0
"""Seconds to keep measuring after a run's last fault, because harm can take a while to show up in metrics.

This is also how long HTTP probes send requests at an increased rate after each injection or revert.
"""

LONGEST_RAMP_UP = 1.0
"""The maximum time that an injection waits for test requests to be in flight, in seconds.

At the default rate, this is enough to send ten requests.
"""

THROTTLED = 60.0
"""The maximum number of extra seconds to keep measuring if a probe is being rate-limited (HTTP 429).

Most rate limits reset within this time.
"""

LONGEST_EXTRA = 240.0
"""The most seconds to wait for an outage's end beyond its limit: TCP's backoff, and enough requests at the low rate."""

SAVE_EVERY = 10.0
"""How often samples are saved to the ledger, in seconds. Unsaved samples are lost if the process is killed."""

ALREADY_FAILING = "the system is not healthy before the fault: {}"

WITHOUT_REQUESTS = (
    "to run without test requests, use `simian inject --no-measure`, or turn off the monkey's `traffic` and `callers`"
)

BASELINE_HINT = "check network policies, the service mesh and authentication"


class SteadyStateRecord(Struct):
    """Runs the steady-state probes for one run or game day step, and collects their results.

    - ``measure``: the function that runs the probes.
    - ``about``: extra data to include in each ledger event.
    - ``comparison``: compares the metrics of affected and unaffected pods or instances.
    - ``streams``: the objects that send each HTTP probe's requests, by probe name. They start sending when the baseline
      is measured, before the first fault. A run that only monitors a rollout has no streams.
    - ``discarded``: by target ID, the callers' streams that were stopped after its delay. They still show exposure.
    - ``stopped``: the streams of callers that opted out, or pods that left, after they had failed. The failure counts.
    - ``causes``: for each probe of a Service, the faults that could make it fail, identified by target ID. If the probe
      fails, only those faults are reverted and marked as failed.
    - ``paths``: how a caller's route reaches a target through other workloads, by probe name and target ID.
    - ``timelines``: the timeline of each fault, by its ID. In a run, that is the target's ID.
    - ``is_finishing``: the measurement waits only for the responses to earlier requests, so no new ones are sent.
    """

    run: Run
    event_factory: EventFactory
    measure: Measure
    about: SteadyStateData = field(default_factory=SteadyStateData)
    comparison: GroupComparison | None = None
    probes: dict[str, ProbeRecord] = field(default_factory=dict)
    streams: dict[str, RequestStream] = field(default_factory=dict)
    discarded: dict[str, list[RequestStream]] = field(default_factory=dict)
    stopped: dict[str, RequestStream] = field(default_factory=dict)
    causes: dict[str, frozenset[str]] = field(default_factory=dict)
    paths: dict[tuple[str, str], CallPath] = field(default_factory=dict)
    timelines: dict[str, FaultTimeline] = field(default_factory=dict)
    stream_type: type[RequestStream] = RequestStream
    is_finishing: bool = False
    _failed_at: float | None = None
    _last_save: float | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _collecting: threading.Lock = field(default_factory=threading.Lock)

    def add_baseline(self, targets: Sequence[Target] = ()) -> Reason:
        """Measure the baseline before the first fault.

        If the fault must not be injected, return the reason. Otherwise, return ``NO_REASON``.
        """
        problem = self.add_sample("before", targets)
        if problem or not isinstance(self.measure, SendsRequests):
            return problem
        run_all_probes = self.measure
        self.measure, sources = self.measure.split()
        clock = self.event_factory.clock
        streams = [self.stream_type(source, clock) for source in sources]
        baseline.measure_baselines(streams, EVERY)
        for stream in streams:
            self.streams[stream.source.template.probe] = stream
            if baseline.is_healthy(stream):
                self._add("before", _answer(stream.source, stream.history))
            elif stream.history:  # the request load itself would break the steady state, even without a fault
                stream.slowed = (
                    "the request rate was lowered because requests were already failing before the fault: "
                    f"{stream.last_failure}"
                )
        if not any(stream.slowed for stream in streams):
            return NO_REASON

        clock.wait(threading.Event(), EVERY)  # let the server work off its backlog
        details = [each.detail for each in run_all_probes(targets) if each.sample.fine is False and not each.tolerated]
        return Reason(Code.STEADY_STATE_BROKEN, ALREADY_FAILING.format("; ".join(details))) if details else NO_REASON

    def add_traffic(self, target: Target, sources: Iterable[RequestSource]) -> list[Reason]:
        """Start sending requests to the Services that a fault affects.

        Return a reason for each Service that cannot be measured. Its code is ``STEADY_STATE_BROKEN`` if the route
        can be reached, but has an outage. An indirect route may fail for any reason, so it is only left out.
        """
        named = self._by_name(sources)
        gaps = list[Reason]()
        clock = self.event_factory.clock
        new = [
            (VisitStream if source.journey else self.stream_type)(source, clock)
            for name, source in named.items()
            if name not in self.streams
        ]
        baseline.measure_baselines(new, EVERY)
        for stream in new:
            name = stream.source.template.probe
            if baseline.is_healthy(stream):
                self.causes[name] = frozenset()
                self.probes[name] = ProbeRecord(stream.source.template)
                self._add("before", _answer(stream.source, stream.history))
                self.streams[name] = stream
            elif not (fallback := baseline.find_fallback(stream)):
                gaps.append(self._describe_baseline(stream))
            elif isinstance(fallback, Reason):
                gaps.append(fallback)
            else:
                del named[name]
                gaps += self.add_traffic(target, [fallback])
        for name in named.keys() & self.streams.keys():
            self.causes[name] |= {target.id}
            self._add_path(target, named[name])
        return gaps

    def _describe_baseline(self, stream: RequestStream) -> Reason:
        """Return why a route whose baseline is unhealthy is not measured, or forbids the fault."""
        outage = ""
        if baseline.has_succeeded(stream) and baseline.has_outage(stream):
            outage = stream.last_failure
        elif baseline.has_only_server_errors(stream):
            outage = f"no test request succeeded ({stream.last_failure}); {WITHOUT_REQUESTS}"

        source = stream.source
        if outage and source.path and source.path.is_indirect:
            return Reason(Code.ROUTE_FAILING, f"a route was already failing, and is left out ({stream.last_failure})")
        if outage and not self._has_allowance():
            return Reason(Code.STEADY_STATE_BROKEN, ALREADY_FAILING.format(outage))
        why = stream.last_failure or f"{source.template.probe}: requests are being rate-limited"
        if source.journey:
            return Reason(Code.JOURNEY_FAILING, f"the baseline failed ({why})")
        return Reason(Code.BASELINE_FAILED, f"the baseline failed ({why}); {BASELINE_HINT}")

    def _add_path(self, target: Target, source: RequestSource) -> None:
        """Record how a route reaches a target. If the run's faults share it, all paths must agree on a stand-in."""
        name = source.template.probe
        if source.path and source.path.via:
            self.paths[name, target.id] = source.path
        stream = self.streams[name]
        shared = stream.source
        if shared.path and shared.accountable != source.accountable:
            shared = replace(shared, path=replace(shared.path, stands_in_for=""))
        stream.source = replace(shared, known_uses=shared.known_uses | source.known_uses)

    def _has_allowance(self) -> bool:
        """Return True if a fault's allowance covered any of the baseline that has just been measured."""
        began = self.event_factory.clock.now().timestamp() - EVERY
        return any(each.criteria.allowance and began < each.allowed_until for each in list(self.timelines.values()))

    def find_outage(self, target: Target | None = None, *, has_waited: bool = False) -> str:
        """Describe an outage that forbids the next fault, which has this target; empty if there is none.

        If ``has_waited``, the latest measurements may be old, so this takes new ones.
        """
        streams = list(self.streams.values())
        if has_waited:
            is_idle = not all(stream.is_sending or stream.is_limited for stream in streams)
            self.speed_up()
            self.event_factory.clock.wait(threading.Event(), EVERY if is_idle else 0)
        polled = self.measure([target]) if has_waited and target else ()
        for _ in range(FAILURES if has_waited else 1):  # a limited route gets one request each time
            for stream in streams if has_waited else ():
                stream.send_if_idle()
            for answer in self._judge_routes(passed=0.0, now=inf):
                self._add("during", answer)

        details = [answer.detail for answer in polled if not (answer.sample.fine or answer.tolerated)]
        required = self.required_probes(target.id if target else "")
        details += [record.broken or record.unknown for record in required if record.has_outage]
        return ALREADY_FAILING.format("; ".join(details)) if details else ""

    def _by_name(self, sources: Iterable[RequestSource]) -> dict[str, RequestSource]:
        """Name each route. Workloads that share a Service share its requests only if they have the same limits."""
        known = {name: stream.source for name, stream in self.streams.items()}
        named = dict[str, RequestSource]()
        for source in sources:
            name = source.template.probe
            first = known.setdefault(name, source)
            if first.group != source.group and first.limits != source.limits:
                name = f"{name} of {source.group}"
            named[name] = replace(source, template=replace(source.template, probe=name))
        return named

    def add_fault(self, timeline: FaultTimeline) -> None:
        """Start the timeline of a fault that is about to be injected."""
        self.timelines[timeline.id] = timeline

    def drop_fault(self, fault: str) -> None:
        """Forget the timeline of a fault that was not injected after all."""
        with self._lock:
            self.timelines.pop(fault, None)

    def update(self, fault: str, change: Callable[[FaultTimeline], FaultTimeline]) -> None:
        """Change the timeline with this ID, if there is one."""
        with self._lock:
            if timeline := self.timelines.get(fault):
                self.timelines[fault] = change(timeline)

    def note(self, fault: str, milestone: Milestone, at: float) -> None:
        """Record that a fault reached a milestone at this Unix time, and raise the request rate without blocking."""
        before = self.timelines.get(fault)
        self.update(fault, lambda timeline: timeline.reach(milestone, at))
        after = self.timelines.get(fault)
        if before is None or after is None:
            return
        criteria = after.criteria
        if after.effect != before.effect:
            # It takes many requests to distinguish a small share from noise, and those of the lead-in do not count.
            self.speed_up(AFTER + criteria.lead_in if criteria.share < 1 else AFTER)
        if milestone in ("injected", "ended"):
            self.speed_up()
        if after.observed != before.observed and criteria.allowance is not None:
            self.speed_up(criteria.allowance + AFTER / 2)

    def _timelines_for(self, probe: str) -> list[FaultTimeline]:
        """Return the timelines of the faults that could make a probe fail."""
        causes = self.causes.get(probe)
        return [timeline for timeline in list(self.timelines.values()) if causes is None or timeline.id in causes]

    def _judge_routes(self, passed: float, now: float | None = None) -> list[Answer]:
        """Collect the routes' new requests, judge each route's whole history, and return the samples."""
        answers = list[Answer]()
        with self._collecting:
            for name, stream in list(self.streams.items()):
                requests = stream.collect()
                record = self.probes.setdefault(name, ProbeRecord(stream.source.template))
                verdict = self._judge(stream, passed, now)
                is_news = verdict.finding.code is not record.verdict.finding.code
                record.verdict = verdict
                record.was_late = verdict.was_late
                # A violation stays in the history, so it shows only in samples with failures.
                if is_news or any(request.has_failed or request.is_unknown for request in requests):
                    answers.append(_answer(stream.source, requests, verdict.finding, stream.history[-1].at))
                elif requests:
                    answers.append(_answer(stream.source, requests))
        return answers

    def _judge(self, stream: RequestStream, passed: float, now: float | None) -> RouteVerdict:
        template = stream.source.template
        timelines = self._timelines_for(template.probe)
        current = self.event_factory.clock.now().timestamp()
        recovers_by = -inf if template.grace is None else current - passed + template.grace
        limits = replace(_limits(stream.source), recovers_by=recovers_by, is_slowed=bool(stream.slowed))
        verdict = judge_route(list(stream.history), limits, timelines, now or current)
        if stream.is_throttled:  # the history omits 429s, so its last failure may be long past
            verdict = replace(verdict, is_still_failing=False)

        waits = [limits.owner.tolerance or 0, template.grace or 0, *(each.recovery_limit for each in timelines)]
        is_outranked = template.probe in self.causes and not self.decided_by(template.probe)
        is_settled = template.tolerated or (is_outranked and verdict.finding.state == "broken")
        extra = 0 if verdict.finding.code is RouteCode.MAYBE_USUAL else LONGEST_EXTRA  # steady errors never end
        if is_settled or passed > max(waits) + extra:
            return replace(verdict, measure_for=0.0)
        if verdict.measure_for:
            stream.speed_up(verdict.measure_for)
        return verdict

    def _unless_earlier(self, answer: Answer) -> Answer:
        """Return a probe's failure as unknown if the only fault that could be its cause has not taken effect yet."""
        now = self.event_factory.clock.now().timestamp()
        timelines = list(self.timelines.values())
        has_begun = any(each.earliest_harm <= now < each.superseded for each in timelines)
        if answer.sample.fine is not False or has_begun or not timelines:
            return answer
        detail = f"{answer.detail}, before the fault took effect"
        return replace(answer, sample=replace(answer.sample, fine=None), detail=detail)

    def callers_of(self, target: str) -> list[RequestStream]:
        """Return the streams that measure the callers of the fault on this target."""
        streams = list(self.streams.items())
        return [stream for name, stream in streams if stream.source.objection and target in self.causes.get(name, ())]

    def evidence(self, conclusion: Conclusion, target: str) -> tuple[ProbeEvidence, ...]:
        """Return the evidence from a conclusion's probes for the fault on this target."""
        discarded = {stream.source.template.probe: stream for stream in self.discarded.get(target, ())}
        streams = discarded | self.stopped | self.streams
        results = [*conclusion.probes, *(ProbeConclusion(name, "held", "") for name in discarded)]

        evidence = list[ProbeEvidence]()
        for result in results:
            record = self.probes.get(result.probe)
            if record and record.latest.tolerated:
                continue
            detail = "" if result.result == "held" else result.reason
            verdict = record.verdict if record else RouteVerdict()
            probe = ProbeEvidence(
                result.probe,
                state=result.result,
                limits=record.latest.limits if record else None,
                detail=detail,
                had_allowed_outage=record is not None and record.was_late,
                used_allowance=target in verdict.excused_by or (verdict.has_lost_requests and result.result == "held"),
                failing_seconds=verdict.failing_seconds,
                harm_began=record.broken_at if record else None,
                is_still_failing=record is not None and record.is_still_failing,
                caveat=record.latest.caveat if record else "",
            )
            if stream := streams.get(result.probe):
                probe = with_requests(probe, stream, self.timelines.get(target))
                probe = _with_path(probe, self.paths.get((result.probe, target)), stream.source.accountable)
                probe = replace(probe, known_uses=tuple(sorted(stream.source.known_uses)))
            if isinstance(stream, VisitStream):
                visits = stream.evidence(self.timelines.get(target), target)
                probe = replace(probe, visits=replace(visits, has_other_faults=len(self.causes[result.probe]) > 1))
            evidence.append(probe)
        return tuple(evidence)

    def find_gap(self, target: str) -> str:
        """Return why the requests cannot rule out that the fault on this target caused an outage, if they cannot."""
        timeline = self.timelines.get(target)
        if timeline and timeline.has_injectors and timeline.effect is None:  # so no error has counted
            return "no injector reported that it was active"
        if not (timeline and timeline.criteria.stays_in_service):
            return ""
        callers = self.callers_of(target)
        for stream in callers:
            limits = stream.source.limits
            gap = partial_outage.find_gap(
                list(stream.history), timeline, limits.timeout or 0, _limits(stream.source).steps
            )
            if gap and not limits.replaces_outage_rules:
                return gap
        return "" if callers else partial_outage.find_gap((), timeline, 0)

    def exposures(self, target: str) -> list[CallerExposure]:
        """Return whether each of a fault's measured callers, and each probe with a configured URL, felt its delay.

        Requests to the slowed Service itself (``traffic: true``) are left out, since they say nothing about a caller.
        """
        timeline = self.timelines.get(target)
        if not (timeline and timeline.has_proxy_pods):
            return []
        routes = defaultdict[str, list[CallerExposure]](list)
        for stream in (*self.callers_of(target), *self.discarded.get(target, ())):
            for caller in dict.fromkeys((stream.source.group, stream.source.accountable)):
                routes[caller].append(judge_exposure(caller, list(stream.history), timeline))
        callers = [combine_routes(caller_routes) for caller_routes in routes.values()]

        streams = list(self.streams.items())
        probes = [
            judge_exposure(name, list(stream.history), timeline)
            for name, stream in streams
            if stream.is_configured_evidence
        ]
        return [*callers, *(replace(probe, is_probe=True) for probe in probes)]

    def drop_traffic(self, target: Target) -> None:
        """Undo ``add_traffic`` for a target whose fault was not injected after all.

        Stop sending test requests to each of the target's Services, unless another fault in the run also affects that
        Service.
        """
        self.drop_fault(target.id)
        for name, causes in list(self.causes.items()):
            self.causes[name] = causes - {target.id}
            if causes == {target.id}:
                self.streams.pop(name).close()

    def discard(self, probe: str) -> None:
        """Stop sending a Service probe's requests, and leave its results out of the conclusion."""
        stream = self.streams.pop(probe)
        stream.close()
        for target in self.causes[probe]:
            timeline = self.timelines.get(target)
            has_seen_whole_delay = timeline and timeline.has_proxy_pods and timeline.revert is not None
            if has_seen_whole_delay and not self.probes[probe].broken:
                self.discarded.setdefault(target, []).append(stream)
        self.causes[probe] = frozenset()

    def stop(self, probe: str) -> None:
        """Stop sending requests to a pod that failed, and then left. The failure counts, but does not continue."""
        stream = self.stopped[probe] = self.streams.pop(probe)
        stream.close()
        record = self.probes[probe]
        record.verdict = replace(record.verdict, is_still_failing=False)

    def failed_controls(self) -> dict[str, Reason]:
        """Return the faults that must end because a sibling failed, by target ID. Their measuring continues."""
        reasons = dict[str, Reason]()
        for name, record in self._probes().items():
            if record.verdict.finding.code is RouteCode.FAILED_CONTROL:
                reasons |= dict.fromkeys(self.decided_by(name), unknown_steady_state(record.verdict.finding.detail))
        return reasons

    def answered_outages(self) -> dict[str, Reason]:
        """Return the faults that took a whole service away, and have shown that it is needed, by target ID."""
        needed = (target for record in self._probes().values() for target in record.verdict.needs)
        # The target's owner reads this reason, and may not learn the names of other namespaces' routes and journeys.
        return dict.fromkeys(needed, Reason(Code.COMPLETED, "a journey or a caller's route failed without it"))

    def broken_traffic(self) -> dict[str, Reason]:
        """Find the faults that must end because requests to an affected Service are failing.

        Return a mapping from each fault's target ID to the reason.
        """
        reasons = dict[str, Reason]()
        for name, record in self._probes().items():
            if record.broken:
                reasons |= dict.fromkeys(self.decided_by(name), broken_steady_state(record.broken))
            elif record.verdict.finding.code in (RouteCode.EARLIER_OUTAGE, RouteCode.MAYBE_USUAL):
                reasons = dict.fromkeys(self.decided_by(name), unknown_steady_state(record.unknown)) | reasons
        return reasons

    @property
    def has_failed(self) -> bool:
        """True once ``must_stop`` has found that the run cannot pass."""
        return self._failed_at is not None

    def broken_at(self) -> float | None:
        """Return the Unix time at which the first violation began, if there was one."""
        return min((record.broken_at for record in self.required_probes() if record.broken_at), default=None)

    def decided_by(self, probe: str) -> list[str]:
        """Return the targets whose faults end if a Service's probe fails. Known use outranks bare connections."""
        stream = self.streams.get(probe)
        only_connects = stream is not None and stream.source.unit == "connections"
        return [
            target for target in self.causes.get(probe, ()) if not (only_connects and self._is_outranked(probe, target))
        ]

    def _is_outranked(self, probe: str, target: str) -> bool:
        """Return True if a caller's route may judge a fault instead of the connections to a workload's Service."""
        callers = self.callers_of(target)
        if not self.probes[probe].has_outage:  # by then, a route may have shown that it uses the workload
            return bool(callers)
        workload = self.streams[probe].source.group
        for stream in callers:
            route = with_requests(ProbeEvidence(stream.source.template.probe), stream, self.timelines.get(target))
            # The verdict has the last word. An owner's limits announce errors or waits, which may not show yet.
            may_show_use = route.failures or route.timeout or route.tolerance or slowed_or_failed(route)
            if may_show_use or workload in stream.source.known_uses:
                return True
        return False

    def required_probes(self, target: str = "") -> list[ProbeRecord]:
        """Return the probes that can fail the fault on this target, or else any of the run's faults."""
        return [record for record in self._probes(target).values() if not record.latest.tolerated]

    def _probes(self, target: str = "") -> dict[str, ProbeRecord]:
        """Return the probes that determine the result of the fault on ``target`` (a target ID).

        If ``target`` is empty, return the probes for all of the run's faults.
        """

        def is_relevant(causes: frozenset[str] | None) -> bool:
            return causes is None or (target in causes if target else bool(causes))

        return {name: record for name, record in list(self.probes.items()) if is_relevant(self.causes.get(name))}

    def speed_up(self, seconds: float = 0.0) -> None:
        """Raise the request rate of all HTTP probes for ``seconds``, or else for ``AFTER``, without blocking.

        Call this after injecting or reverting a fault.
        """
        for stream in list(self.streams.values()):
            stream.speed_up(seconds or AFTER)

    def ramp_up(self) -> None:
        """Raise the request rate, and wait until each route has as many requests in flight as that rate sustains.

        A pod that stops abruptly may lose only those requests, and none is left in flight after a baseline.
        """
        slowest = max((times.p50 for stream in list(self.streams.values()) if (times := stream.baseline)), default=0.0)
        seconds = min(slowest / 1000, LONGEST_RAMP_UP)
        self.speed_up(seconds + AFTER)
        for _ in range(10):  # a stalled process sends nothing, so a stall must not use up the whole wait
            self.event_factory.clock.wait(threading.Event(), seconds / 10)

    def follow_slow_routes(self) -> None:
        """Keep measuring each route that is still slow, while clients may not have noticed a fault's revert."""
        now = self.event_factory.clock.now().timestamp()
        for name, stream in list(self.streams.items()):
            for timeline in self._timelines_for(name):
                lead_in = timeline.criteria.lead_in
                may_linger = lead_in and timeline.revert and now < timeline.revert + lead_in + AFTER
                if may_linger and is_still_slow(with_requests(ProbeEvidence(name), stream, timeline)):
                    stream.speed_up(2 * EVERY)

    def has_open_requests(self) -> bool:
        """Return True if a request has neither got its response nor timed out."""
        return any(stream.has_open_requests for stream in list(self.streams.values()))

    def close(self) -> None:
        """Stop sending requests."""
        for stream in list(self.streams.values()):
            stream.close()

    def add_sample(self, stage: Stage, targets: Sequence[Target] = (), passed: float = 0.0) -> Reason:
        """Run each probe once and record the results.

        If the steady state is violated or unknown, return the reason, so that the caller can skip or end the fault.
        Otherwise, return an empty reason.

        ``passed`` is the number of seconds since the last fault ended.
        """
        problems = list[Answer]()
        compared = [self.comparison.add_sample(stage, targets)] if self.comparison else []
        streams = list(self.streams.values())
        for stream in () if self.is_finishing else streams:
            stream.send_if_idle()
        answers = list(map(self._unless_earlier, self.measure(targets)))
        for answer in [*self._judge_routes(passed), *answers, *compared]:
            is_polled = answer.probe not in self.streams
            may_fail = answer.grace is not None and passed - answer.age < answer.grace
            excused = stage != "before" and is_polled and may_fail
            self._add(stage, answer, excused=excused)
            ends_whole_run = not (answer.tolerated or excused or answer.probe in self.causes)
            if ends_whole_run and not answer.sample.fine:
                problems.append(answer)
        if not problems:
            return NO_REASON
        detail = "; ".join(answer.detail for answer in problems)
        is_broken = any(answer.sample.fine is False for answer in problems)
        return broken_steady_state(detail) if is_broken else unknown_steady_state(detail)

    def _add(self, stage: Stage, answer: Answer, *, excused: bool = False) -> None:
        self.probes.setdefault(answer.probe, ProbeRecord(answer)).add(stage, answer, excused=excused)

    def lag(self) -> float:
        """Return how many seconds the slowest probe's data may take to show what happened before the recovery."""
        return max((record.latest.lag for record in self._probes().values()), default=0.0)

    def must_stop(self, since_recovery: float, *, has_failed: bool, is_halted: bool) -> bool:
        """Return True if measuring ends although it is not settled, ``since_recovery`` seconds after the recovery.

        ``has_failed`` is True if other evidence has already failed the run.
        """
        if is_halted:
            return since_recovery >= 2 * EVERY  # an outage may end with the revert
        probes = self.required_probes()
        names = [record.latest.probe for record in probes if record.has_outage]
        if not (has_failed or any(name not in self.causes or self.decided_by(name) for name in names)):
            return False
        now = self.event_factory.clock.monotonic()
        self._failed_at = self._failed_at or now
        return min(since_recovery, now - self._failed_at) >= AFTER

    def is_settled(self, passed: float, since_recovery: float) -> bool:
        """Return True if the probes have run for long enough after the faults, so that measuring can stop.

        ``passed`` is the number of seconds since the last fault ended. If the run has only momentary faults, such as
        evictions, it is the number of seconds since the last injection. ``since_recovery`` is the number of seconds
        since the affected workloads recovered.
        """
        probes = self._probes().values()
        streams = list(self.streams.values())
        if passed < AFTER or since_recovery < self.lag() or any(stream.is_busy for stream in streams):
            return False
        if since_recovery < AFTER and any(stream.is_limited for stream in streams):  # it gets no burst to wait for
            return False
        # Only requests from after an allowance show that the outage has ended.
        recently = self.event_factory.clock.now().timestamp() - AFTER / 2
        allowances = [each for each in list(self.timelines.values()) if each.criteria.allowance is not None]
        if any(recently < timeline.allowed_until < inf for timeline in allowances):
            return False
        if any(record.verdict.measure_for for name, record in self._probes().items() if name in self.streams):
            return False
        # A burst that was stalled until its end leaves a route without any response from after the fault.
        lacks_response = any("after" not in self.probes[name].stages for name in list(self.streams))
        if passed < AFTER + THROTTLED and (lacks_response or any(stream.is_throttled for stream in streams)):
            return False
        waiting = [record.latest for record in probes if not record.latest.sample.fine]
        return all(answer.grace is None or passed >= answer.grace for answer in waiting)

    def events(self, *, now: bool = False) -> list[AuditEvent]:
        """Return MEASURED events for the samples that have not been written to the ledger yet.

        If the last save was less than ``SAVE_EVERY`` seconds ago, return an empty list, unless ``now`` is True.
        """
        time = self.event_factory.clock.monotonic()
        self._last_save = time if self._last_save is None else self._last_save
        if not now and time - self._last_save < SAVE_EVERY:
            return []
        self._last_save = time
        payloads = list[SteadyStateData]()
        for name, record in self._probes().items():
            origin = self._origin(name)
            payloads += [self._payload(measurement) | origin for measurement in record.take_unsaved()]
        return [self.event_factory.create(Phase.MEASURED, self.run, payload=payload) for payload in payloads]

    def _origin(self, probe: str) -> SteadyStateData:
        """Return what a process that takes over needs in order to blame a failure on the right workload and fault."""
        stream = self.streams.get(probe) or self.stopped.get(probe)
        if probe not in self.causes or stream is None:
            return SteadyStateData()
        unaffected = sorted(set(self.timelines).difference(self.decided_by(probe)))
        source = stream.source
        path = source.path if source.path and source.path.is_indirect else None
        return SteadyStateData(is_test_traffic=True, workload=source.accountable, unaffected=unaffected, path=path)

    def conclusion_event(self, conclusion: Conclusion, runs: Sequence[str] = ()) -> AuditEvent:
        """Return the ledger event (CONCLUDED) that records whether the steady state held.

        For a game day, ``runs`` lists the runs that this result covers.
        """
        payload = self._payload(conclusion) | SteadyStateData(runs=runs)
        return self.event_factory.create(Phase.CONCLUDED, self.run, payload=payload)

    def unmeasured_event(self, why: Reason) -> AuditEvent:
        """Return the event that records why a workload's Service is not being probed with test requests."""
        return self.event_factory.create(Phase.MEASURED, self.run, payload=SteadyStateData(unmeasured=why))

    def _payload(self, value: Measurement | Conclusion) -> SteadyStateData:
        return SteadyStateData.from_json(to_data(value)) | self.about

    def conclude(self, unfinished: str = "", target: str = "") -> Conclusion:
        """Decide from the recorded probe results whether the steady state held.

        If measuring was cut short, pass the reason as ``unfinished``. The result can then only be ``broken`` (violated)
        or ``inconclusive``.

        To judge a single fault, pass its target's ID as ``target``. Requests to Services that this fault does not
        affect are then ignored.
        """
        results = {name: record.conclude() for name, record in self._probes(target).items()}
        requests = tuple(self._totals(name, stream) for name, stream in list(self.streams.items()) if name in results)

        judgement = None
        if self.comparison:
            compared, judgement = self.comparison.conclude()
            results[compared.probe] = compared
        if self.causes and not results:
            return Conclusion("held", NO_REQUESTS)

        probes = tuple(results.values())
        result, reasons = self._worst_result(probes, unfinished)
        if result == "held" and judgement:  # its reason may name a metric that got worse
            reasons.append(results[JUDGE].reason)
        return Conclusion(result, "; ".join(reasons), probes, judgement, requests)

    def _totals(self, probe: str, stream: RequestStream) -> RequestTotals:
        delays = [each for each in self._timelines_for(probe) if each.criteria.delay_ms or each.has_proxy_pods]
        return totals_for_delay(stream, delays[0]) if len(delays) == 1 else stream.totals()

    def _worst_result(self, probes: Sequence[ProbeConclusion], unfinished: str) -> tuple[SteadyStateResult, list[str]]:
        required = [probe for probe in probes if not self.probes[probe.probe].latest.tolerated]
        if violations := [probe.reason for probe in required if probe.result == "broken"]:
            return "broken", violations

        gaps = [probe.reason for probe in required if probe.result == "inconclusive"]
        if unfinished:
            gaps.append(unfinished)
        if gaps:
            return "inconclusive", gaps
        return "held", [self._why_held(probes, has_required=bool(required))]

    def _why_held(self, probes: Sequence[ProbeConclusion], *, has_required: bool) -> str:
        summary = "all required checks passed" if has_required else "all probes are configured to tolerate failures"
        if late := [probe.probe for probe in probes if self.probes[probe.probe].was_late]:
            return f"{summary}; these probes failed, but recovered within the allowed time: {', '.join(late)}"
        if not has_required or any(probe.result != "held" for probe in probes):
            return summary
        failed = [stream for stream in self.streams.values() if stream.totals().failed]
        return self._why_failures_passed(failed) if failed else "all checks passed"

    def _why_failures_passed(self, streams: Sequence[RequestStream]) -> str:
        if any(stream.source.limits.replaces_outage_rules for stream in streams):
            return f"some requests failed, but not for longer than {TOLERANCE} allows"
        timelines = list(self.timelines.values())
        if any(record.verdict.excused_by for record in list(self.probes.values())):
            if any(timeline.criteria.stays_in_service for timeline in timelines):
                return "some requests failed, but after the fault's allowance none hung, and the callers recovered"
            if any(timeline.criteria.removes_service for timeline in timelines):
                return "requests failed while the service was down, and there was no outage after it had returned"
            if any(timeline.criteria.is_failover for timeline in timelines):
                return "requests failed during the failover, and there was no outage after it"
            return "requests failed within the fault's allowance, and there was no outage after it"
        outside_delay = ", or failures outside the delay" if any(each.has_proxy_pods for each in timelines) else ""
        return f"there were only isolated request failures{outside_delay}"


def unknown_steady_state(detail: str) -> Reason:
    """Build the ``Reason`` to report when the steady state cannot be determined because a probe gave no result."""
    return Reason(Code.STEADY_STATE_UNKNOWN, f"the steady state is unknown: {detail}")


def _with_path(probe: ProbeEvidence, path: CallPath | None, accountable: str) -> ProbeEvidence:
    """Return a route's evidence with its path to the target, and with the workload that is ``accountable`` for it."""
    if path is None:
        return probe
    stands_in_for = accountable if accountable == path.stands_in_for else ""
    return replace(probe, workload=stands_in_for or probe.workload, path=replace(path, stands_in_for=stands_in_for))


def _limits(source: RequestSource) -> RouteLimits:
    limits = _usual_limits(source)
    if not isinstance(source, VisitSource):
        return limits
    role = "cut-off pod" if source.meets_cut_off_pod else limits.role
    return replace(
        limits, role=role, timeout=min(source.step_timeouts), steps=len(source.step_timeouts), is_journey=True
    )


def _usual_limits(source: RequestSource) -> RouteLimits:
    if source.is_cut_off:
        return RouteLimits("cut-off pod", source.timeout, source.limits, source.unit)
    if source.has_left:
        return RouteLimits("sibling", source.timeout, source.limits, source.unit)
    if source.objection:
        return RouteLimits("caller", source.timeout, source.limits, source.unit)
    return RouteLimits("service" if source.group else "configured", source.timeout, source.limits, source.unit)


def _answer(
    source: RequestSource, requests: Sequence[SentRequest], finding: Finding = HEALTHY, at: float = 0.0
) -> Answer:
    """Return the sample that summarises these requests."""
    name = source.template.probe
    detail = finding.detail if name in finding.detail else f"{name}: {finding.detail}"
    fine = None if finding.state == "inconclusive" else finding.state == "held"
    times = percentiles(request.took for request in requests)
    return replace(
        source.template,
        sample=Sample(round(requests[-1].at if requests else at, 1), times.p50 if times else None, fine),
        detail=requests[-1].detail if fine and requests else detail,
        requests=tuple(by_second(requests)),
    )
