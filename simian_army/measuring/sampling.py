"""Record the probe results of one run or game day step, and determine whether the steady state held."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from msgspec import Struct, field

from simian_army.core.events import AuditEvent, EventFactory, Phase, Run
from simian_army.core.fault_evidence import ProbeEvidence
from simian_army.core.model import Target
from simian_army.core.payloads.results import SteadyStateData
from simian_army.core.proxy_faults import CallerExposure
from simian_army.core.reasons import NO_REASON, Code, Reason
from simian_army.core.threads import in_background
from simian_army.core.values import replace
from simian_army.measuring.allowance import Allowance
from simian_army.measuring.earlier_outage import is_failing_without_effect, was_failing_at_effect
from simian_army.measuring.exposure import combine_routes, judge_exposure, totals_for_delay, with_requests
from simian_army.measuring.failing_time import RECOVERED_AFTER, failing_seconds
from simian_army.measuring.fault_window import FaultWindow
from simian_army.measuring.owner_limits import TOLERANCE
from simian_army.measuring.partial_outage import HANG, PartialOutage
from simian_army.measuring.request_stream import RATE, RequestSource, RequestStream, SendsRequests
from simian_army.results.measurements import (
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
from simian_army.results.record import broken_steady_state
from simian_army.results.requests import NO_REQUESTS, RequestSecond, RequestTotals
from simian_army.results.verdict import is_still_slow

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

SAVE_EVERY = 10.0
"""How often samples are saved to the ledger, in seconds. Unsaved samples are lost if the process is killed."""

BASELINE_HINT = "run Simian Army inside the cluster, and check network policies, the service mesh and authentication"


class ProbeRecord(Struct):
    """Accumulates one probe's results during a run.

    - ``broken``, ``unknown``: descriptions of the first failure and of the first missing result. Results from the grace
      period, in which the probe is allowed to fail, do not count.
    - ``unsaved``: the samples that still have to be written to the ledger, as ``(samples, message)`` for each stage.
      The message describes the last sample that failed or, if none did, the last one that had no result.
    - ``unsaved_requests``: the request statistics for those samples.
    - ``bad_in_a_row``: the number of failures since the probe last passed.
    - ``was_late``: true if the probe failed during its grace period.
    - ``failed_earlier``: true if its outage began before the fault took effect.
    """

    latest: Answer
    stages: set[Stage] = field(default_factory=set)
    broken: str = ""
    unknown: str = ""
    unsaved: dict[Stage, tuple[list[Sample], str]] = field(default_factory=dict)
    unsaved_requests: dict[Stage, tuple[RequestSecond, ...]] = field(default_factory=dict)
    bad_in_a_row: int = 0
    was_late: bool = False
    failed_earlier: bool = False

    def add(self, stage: Stage, answer: Answer, *, excused: bool) -> None:
        """Record a probe result.

        If ``excused`` is true, the probe is in its grace period and a failure counts as a pass.
        """
        self.latest = answer
        self.stages.add(stage)
        sample = answer.sample
        if excused and sample.fine is False:
            sample = replace(sample, fine=True)  # a failure within the grace period counts as a pass
            self.was_late = True
        samples, detail = self.unsaved.get(stage, ([], ""))
        has_failure = any(earlier.fine is False for earlier in samples)
        if sample.fine is False or (sample.fine is None and not has_failure):
            detail = answer.detail
        self.unsaved[stage] = [*samples, sample], detail
        self.unsaved_requests[stage] = self.unsaved_requests.get(stage, ()) + answer.requests
        if sample.fine is not None:
            self.bad_in_a_row = 0 if sample.fine else self.bad_in_a_row + 1
        if sample.fine is False:
            self.broken = self.broken or answer.detail
        elif sample.fine is None and not excused:
            self.unknown = self.unknown or answer.detail

    def so_far(self) -> ProbeConclusion:
        """Return this probe's result until now: ``held`` (passed), ``broken`` (failed) or ``inconclusive``."""
        name = self.latest.probe
        if self.broken:
            return ProbeConclusion(name, "broken", self.broken)
        if self.unknown:
            return ProbeConclusion(name, "inconclusive", self.unknown)
        return ProbeConclusion(name, "held", self.latest.detail)

    def conclude(self) -> ProbeConclusion:
        """Return this probe's final result, which also needs a passing sample from after the fault."""
        probe = self.so_far()
        if probe.result != "held":
            return probe
        if not self.latest.sample.fine:
            return replace(probe, result="inconclusive")
        if "after" not in self.stages:
            return ProbeConclusion(probe.probe, "inconclusive", f"{probe.probe}: not measured after the fault")
        return probe

    def take_unsaved(self) -> Iterator[Measurement]:
        """Yield the samples that are not in the ledger yet, and mark them as saved."""
        unsaved = self.unsaved
        self.unsaved = {}
        latest = self.latest
        limits = latest.limit, latest.low, latest.high, latest.unit
        for stage, (samples, detail) in unsaved.items():
            requests = self.unsaved_requests.pop(stage, ())
            yield Measurement(latest.probe, stage, tuple(samples), *limits, latest.tolerated, detail, requests)


class SteadyStateRecord(Struct):
    """Runs the steady-state probes for one run or game day step, and collects their results.

    - ``measure``: the function that runs the probes.
    - ``about``: extra data to include in each ledger event.
    - ``comparison``: compares the metrics of affected and unaffected pods or instances.
    - ``streams``: the objects that send each HTTP probe's requests, by probe name. They start sending when the baseline
      is measured, before the first fault. A run that only monitors a rollout has no streams.
    - ``discarded``: by target ID, the callers' streams that were stopped after its delay. They still show exposure.
    - ``stopped``: the streams of callers that opted out after they had failed. The failure still counts.
    - ``causes``: for each probe of a Service, the faults that could make it fail, identified by target ID. If the probe
      fails, only those faults are reverted and marked as failed.
    - ``windows``: when each fault applied, by target ID. ``delays``: those of the faults with proxy pods.
    - ``partial_outages``: the rule for the callers of each fault whose dead pod stays in its Service, by target ID.
    - ``allowances``: the allowance of each injected fault that has one, by target ID.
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
    windows: dict[str, FaultWindow] = field(default_factory=dict)
    delays: dict[str, FaultWindow] = field(default_factory=dict)
    allowances: dict[str, Allowance] = field(default_factory=dict)
    partial_outages: dict[str, PartialOutage] = field(default_factory=dict)
    is_finishing: bool = False
    _last_save: float | None = None

    def add_baseline(self, targets: Sequence[Target] = ()) -> Reason:
        """Measure the baseline before the first fault.

        If the fault must not be injected, return the reason. Otherwise, return ``NO_REASON``.
        """
        problem = self.add_sample("before", targets)
        if problem or not isinstance(self.measure, SendsRequests):
            return problem
        self.measure, sources = self.measure.split()
        clock = self.event_factory.clock
        streams = [RequestStream(source, clock) for source in sources]
        for stream, answer in zip(streams, _baselines(streams), strict=True):
            self._add_stream(stream)
            if answer and answer.sample.fine:
                self._add("before", answer)
            elif answer:  # the request load itself would break the steady state, even without a fault
                stream.slowed = (
                    "the request rate was lowered because requests were already failing before the fault: "
                    f"{answer.detail}"
                )
        if any(stream.slowed for stream in streams):
            clock.wait(threading.Event(), EVERY)  # let the server work off its backlog
        return NO_REASON

    def add_traffic(self, target: Target, sources: Iterable[RequestSource]) -> list[Reason]:
        """Start sending requests to the Services that a fault affects.

        Return a reason for each Service that cannot be measured.
        """
        named = self._by_name(sources)
        gaps = list[Reason]()
        clock = self.event_factory.clock
        new = [RequestStream(source, clock) for name, source in named.items() if name not in self.streams]
        for stream, answer in zip(new, _baselines(new), strict=True):
            # One failure is enough: a Service that fails without a fault would raise false alarms.
            if answer and answer.sample.fine and not any(second.failed for second in answer.requests):
                self.causes[answer.probe] = frozenset()
                self.probes[answer.probe] = ProbeRecord(answer)
                self._add("before", answer)
                self._add_stream(stream)
            else:
                why = stream.last_failure or f"{stream.source.template.probe}: requests are being rate-limited"
                gaps.append(Reason(Code.BASELINE_FAILED, f"the baseline failed ({why}); {BASELINE_HINT}"))
        for name in named.keys() & self.streams.keys():
            self.causes[name] |= {target.id}
        return gaps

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

    def _add_stream(self, stream: RequestStream) -> None:
        probe = stream.source.template.probe
        self.streams[probe] = stream
        stream.decides = partial(self._is_caused, probe, is_caller=stream.source.objection is not None)

    def _windows_for(self, probe: str) -> dict[str, FaultWindow]:
        """Return the windows of the faults that could make a probe fail, by target ID."""
        return {target: self.windows[target] for target in list(self.causes.get(probe, self.windows))}

    def _is_caused(self, probe: str, at: float, *, is_caller: bool) -> bool:
        """Return whether an error at this time counts.

        Errors before a fault's injectors were active do not. With proxy pods, a caller's count only during the delay.
        """
        windows = self._windows_for(probe)
        for target, window in windows.items():
            is_outside_delay = is_caller and target in self.delays and not window.covers(at)
            is_too_early = window.has_injectors and window.is_before(at)
            if not (is_outside_delay or is_too_early):
                return True
        return not windows  # a game day's probes have none

    def _with_earlier_outage(self, answer: Answer) -> Answer:
        """Return a route's result as unknown if its outage began before any injector was active."""
        stream = self.streams.get(answer.probe)
        windows = list(self._windows_for(answer.probe).values())
        if not (stream and windows and all(window.has_injectors for window in windows)):
            return answer
        requests = list(stream.history)
        if answer.sample.fine is False:
            is_earlier = was_failing_at_effect(requests, windows, stream.source.limits.timeout or 0)
        else:  # an allowance lets requests fail until after the effect
            is_earlier = not self._allowances_for(answer.probe) and is_failing_without_effect(requests, windows)
        if not is_earlier:
            return answer
        self.probes[answer.probe].failed_earlier = True
        detail = f"requests began to fail before any injector reported that it was active ({stream.last_failure})"
        return replace(answer, sample=replace(answer.sample, fine=None), detail=detail)

    def allow_failures(self, target: str, seconds: float | None) -> None:
        """Open the allowance of the fault on this target, if it has one."""
        if seconds is None:
            return
        self.allowances[target] = Allowance(seconds)
        for name, stream in list(self.streams.items()):
            stream.is_excused = partial(self._excuse, name)

    def expect_partial_outage(self, target: str, seconds: float) -> None:
        """Apply the rule for partial outages to the callers of a fault that has an allowance, and lasts this long."""
        self.partial_outages[target] = PartialOutage(self.allowances[target], self.windows[target])
        for stream in self.callers_of(target):
            stream.speed_up(seconds)

    def _partial_outages_for(self, probe: str) -> list[PartialOutage]:
        return [self.partial_outages[target] for target in self.causes.get(probe, ()) if target in self.partial_outages]

    def _outages_covering(self, probe: str, at: float) -> list[PartialOutage]:
        """Return the partial outages that excuse a failed request that was sent at this Unix time.

        A configured probe sets its own limits, so it is excused only during TCP's backoff.
        """
        outages = self._partial_outages_for(probe)
        if probe not in self.causes:
            outages = [outage for outage in list(self.partial_outages.values()) if outage.has_ended(at)]
        return [outage for outage in outages if outage.covers(at)]

    def _with_partial_outage(self, answer: Answer) -> Answer:
        """Return a caller's result as a failure if its requests hang, or most of them fail."""
        stream = self.streams.get(answer.probe)
        if stream is None or stream.source.limits.replaces_outage_rules or self._follows_outage(answer):
            return answer
        hung = list(stream.timeouts) if stream.source.timeout >= HANG else []  # an earlier fault may have started it
        hang = max(HANG, stream.source.limits.timeout or 0)
        for outage in self._partial_outages_for(answer.probe):
            if violation := outage.find_violation(list(stream.history), hung, hang):
                return replace(answer, sample=replace(answer.sample, fine=False), detail=f"{answer.probe}: {violation}")
        return answer

    def _with_tolerance(self, answer: Answer) -> Answer:
        """Return a route's result as a failure if its requests have failed for longer than its owner tolerates."""
        stream = self.streams.get(answer.probe)
        tolerance = stream.source.limits.tolerance if stream else None
        if stream is None or tolerance is None or self._follows_outage(answer):
            return answer
        seconds = self._failing_seconds(answer.probe, stream)
        if seconds <= tolerance:
            return answer
        totals = stream.totals()
        outage = f"{totals.failed} of {totals.sent} {totals.unit} failed over {seconds:g} s"
        detail = f"{answer.probe}: {outage}, and {TOLERANCE} allows {tolerance:g} s"
        return replace(answer, sample=replace(answer.sample, fine=False), detail=detail)

    def _follows_outage(self, answer: Answer) -> bool:
        """Return True for a sample without failures after a violation, which stays in the history."""
        record = self.probes.get(answer.probe)
        return bool(record and record.broken) and not any(second.failed for second in answer.requests)

    def _failing_seconds(self, probe: str, stream: RequestStream) -> float:
        """Return for how long a route failed. Only the failures that a fault may have caused count for a tolerance."""
        requests = list(stream.history)
        if stream.source.limits.tolerance is not None:
            requests = [request for request in requests if not request.has_failed or stream.decides(request.at)]
        starts = [window.prepared for window in self._windows_for(probe).values()]
        return failing_seconds(requests, stream.source.timeout, starts)

    def _is_backing_off(self, probe: str, stream: RequestStream) -> bool:
        """Return True if a route's latest requests still fail, but it has time left to recover."""
        failures = [request.at for request in stream.history[-RECOVERED_AFTER:] if request.has_failed]
        if not failures or self.probes[probe].broken:
            return False
        return stream.source.limits.replaces_outage_rules or bool(self._outages_covering(probe, min(failures)))

    def start_allowance(self, target: str, at: float) -> None:
        """Start the countdown of a fault's allowance, if it has one, at this Unix time."""
        if allowance := self.allowances.get(target):
            allowance.start(at)
            for stream in list(self.streams.values()):
                stream.speed_up(allowance.seconds + AFTER / 2)

    def _allowances_for(self, probe: str) -> list[Allowance]:
        targets = list(self.causes.get(probe, self.allowances))
        return [self.allowances[target] for target in targets if target in self.allowances]

    def _excuse(self, probe: str, at: float) -> bool:
        covering = [allowance for allowance in self._allowances_for(probe) if allowance.covers(at)]
        covering += [outage.allowance for outage in self._outages_covering(probe, at)]
        for allowance in covering:
            allowance.used_by.add(probe)
        return bool(covering)

    def _name_allowance(self, answer: Answer) -> Answer:
        """Name the setting in an outage that a longer allowance might have covered."""
        if answer.sample.fine is not False:
            return answer
        for allowance in self._allowances_for(answer.probe):
            if allowance.until is None or answer.sample.at < allowance.until + AFTER:
                note = f"after the fault's `allowance` of {allowance.seconds:g} s"
                return replace(answer, detail=f"{answer.detail}, {note}")
        return answer

    def callers_of(self, target: str) -> list[RequestStream]:
        """Return the streams that measure the callers of the fault on this target."""
        streams = list(self.streams.items())
        return [stream for name, stream in streams if stream.source.objection and target in self.causes.get(name, ())]

    def evidence(self, conclusion: Conclusion, target: str, window: FaultWindow | None) -> tuple[ProbeEvidence, ...]:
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
            was_late = record is not None and record.was_late
            probe = ProbeEvidence(result.probe, state=result.result, detail=detail, had_allowed_outage=was_late)
            if allowance := self.allowances.get(target):
                probe = replace(probe, used_allowance=result.probe in allowance.used_by)
            if stream := streams.get(result.probe):
                probe = self._with_failing_time(with_requests(probe, stream, window), stream)
            evidence.append(probe)
        return tuple(evidence)

    def _with_failing_time(self, probe: ProbeEvidence, stream: RequestStream) -> ProbeEvidence:
        if not probe.failed:
            return probe
        is_tolerated = probe.tolerance is not None and probe.state == "held"
        seconds = self._failing_seconds(probe.name, stream)
        return replace(probe, failing_seconds=seconds, used_allowance=probe.used_allowance or is_tolerated)

    def exposures(self, target: str, window: FaultWindow) -> list[CallerExposure]:
        """Return whether each of a fault's measured callers, and each probe with a configured URL, felt its delay.

        Requests to the slowed Service itself (``traffic: true``) are left out, since they say nothing about a caller.
        """
        routes = defaultdict[str, list[CallerExposure]](list)
        for stream in (*self.callers_of(target), *self.discarded.get(target, ())):
            routes[stream.source.group].append(judge_exposure(stream.source.group, list(stream.history), window))
        callers = [combine_routes(caller_routes) for caller_routes in routes.values()]

        streams = list(self.streams.items())
        probes = [
            judge_exposure(name, list(stream.history), window)
            for name, stream in streams
            if stream.is_configured_evidence
        ]
        return [*callers, *(replace(probe, is_probe=True) for probe in probes)]

    def drop_traffic(self, target: Target) -> None:
        """Undo ``add_traffic`` for a target whose fault was not injected after all.

        Stop sending test requests to each of the target's Services, unless another fault in the run also affects that
        Service.
        """
        for name, causes in list(self.causes.items()):
            self.causes[name] = causes - {target.id}
            if causes == {target.id}:
                self.streams.pop(name).close()

    def discard(self, probe: str) -> None:
        """Stop sending a Service probe's requests, and leave its results out of the conclusion."""
        stream = self.streams.pop(probe)
        stream.close()
        for target in self.causes[probe]:
            has_seen_whole_delay = target in self.delays and self.delays[target].removed is not None
            if has_seen_whole_delay and not self.probes[probe].broken:
                self.discarded.setdefault(target, []).append(stream)
        self.causes[probe] = frozenset()

    def broken_traffic(self) -> dict[str, Reason]:
        """Find the faults that must end because requests to an affected Service are failing.

        Return a mapping from each fault's target ID to the reason.
        """
        reasons = dict[str, Reason]()
        for name, record in self._probes().items():
            if record.broken:
                reasons |= dict.fromkeys(self.decided_by(name), broken_steady_state(record.broken))
            elif record.failed_earlier:
                reasons = dict.fromkeys(self.decided_by(name), unknown_steady_state(record.unknown)) | reasons
        return reasons

    def decided_by(self, probe: str) -> list[str]:
        """Return the targets whose faults end if a Service's probe fails. Measured callers outrank bare connections."""
        stream = self.streams.get(probe)
        only_connects = stream is not None and stream.source.unit == "connections"
        return [target for target in self.causes.get(probe, ()) if not (only_connects and self.callers_of(target))]

    def _probes(self, target: str = "") -> dict[str, ProbeRecord]:
        """Return the probes that determine the result of the fault on ``target`` (a target ID).

        If ``target`` is empty, return the probes for all of the run's faults.
        """

        def is_relevant(causes: frozenset[str] | None) -> bool:
            return causes is None or (target in causes if target else bool(causes))

        return {name: record for name, record in list(self.probes.items()) if is_relevant(self.causes.get(name))}

    def speed_up(self) -> None:
        """Temporarily raise the request rate of all HTTP probes, without blocking.

        Call this after injecting or reverting a fault.
        """
        for stream in list(self.streams.values()):
            stream.speed_up(AFTER)

    def ramp_up(self) -> None:
        """Raise the request rate, and wait until each route has as many requests in flight as that rate sustains.

        A pod that stops abruptly may lose only those requests, and none is left in flight after a baseline.
        """
        streams = list(self.streams.values())
        slowest = max((stream.usual_seconds for stream in streams), default=0.0)
        seconds = min(slowest, LONGEST_RAMP_UP)
        for stream in streams:
            stream.speed_up(seconds + AFTER)
        self.event_factory.clock.wait(threading.Event(), seconds)

    def note_active(self, target: str, since: float) -> None:
        """Open the window of the fault on this target at this Unix time, unless it is open. This does not block."""
        window = self.windows.get(target)
        if window is None or window.added is not None:
            return
        window.open(since)
        # It takes many requests to distinguish a small share from noise, and those of the lead-in do not count.
        seconds = AFTER + window.lead_in if window.toxicity < 1 else AFTER
        for stream in list(self.streams.values()):
            stream.speed_up(seconds)

    def follow_slow_routes(self) -> None:
        """Keep measuring each route that is still slow, while clients may not have noticed a fault's revert."""
        now = self.event_factory.clock.now().timestamp()
        for name, stream in list(self.streams.items()):
            for window in self._windows_for(name).values():
                may_linger = window.lead_in and window.removed and now < window.removed + window.lead_in + AFTER
                if may_linger and is_still_slow(with_requests(ProbeEvidence(name), stream, window)):
                    stream.speed_up(2 * EVERY)

    def follow_failing_routes(self) -> None:
        """Keep up the high rate on each route that fails within its tolerance, in order to time the outage."""
        for name, stream in list(self.streams.items()):
            if stream.source.limits.replaces_outage_rules and self._is_backing_off(name, stream):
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
        requested = [in_background(partial(stream.sample, only_collects=self.is_finishing)) for stream in streams]
        answers = self.measure(targets)
        responses = [self._with_partial_outage(answer) for request in requested if (answer := request.result())]
        responses = [self._with_tolerance(self._name_allowance(answer)) for answer in responses]
        for answer in [*map(self._with_earlier_outage, responses), *answers, *compared]:
            excused = stage != "before" and answer.grace is not None and passed - answer.age < answer.grace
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
        # Only requests from after an allowance show that the outage has ended.
        recently = self.event_factory.clock.now().timestamp() - AFTER / 2
        if any(allowance.until and allowance.until > recently for allowance in list(self.allowances.values())):
            return False
        if any(self._is_backing_off(name, stream) for name, stream in list(self.streams.items())):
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
        for record in self._probes().values():
            payloads += map(self._payload, record.take_unsaved())
        return [self.event_factory.create(Phase.MEASURED, self.run, payload=payload) for payload in payloads]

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
        windows = self._windows_for(probe)
        delays = [window for target, window in windows.items() if window.milliseconds or target in self.delays]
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
        if any(allowance.used_by for allowance in list(self.allowances.values())):
            if self.partial_outages:
                return "some requests failed, but after the fault's allowance none hung, and the callers recovered"
            return "requests failed within the fault's allowance, and there was no outage after it"
        outside_delay = ", or failures outside the delay" if self.delays else ""
        has_injectors = any(window.has_injectors for window in list(self.windows.values()))
        before_effect = ", or failures before the injectors were active" if has_injectors else ""
        return f"there were only isolated request failures{outside_delay}{before_effect}"


def unknown_steady_state(detail: str) -> Reason:
    """Build the ``Reason`` to report when the steady state cannot be determined because a probe gave no result."""
    return Reason(Code.STEADY_STATE_UNKNOWN, f"the steady state is unknown: {detail}")


def _baselines(streams: Sequence[RequestStream]) -> list[Answer | None]:
    """Measure each HTTP probe's normal responses before the fault. The probes are measured in parallel."""
    pending = [in_background(partial(stream.measure_baseline, _baseline_seconds(stream.source))) for stream in streams]
    return [baseline.result() for baseline in pending]


def _baseline_seconds(source: RequestSource) -> float:
    """A caller's routes share one rate, but each needs a full baseline: the median of four requests is mostly noise."""
    return EVERY * RATE / source.rate if source.objection else EVERY
