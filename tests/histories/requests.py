"""The driver for test requests. It makes the engine's calls to ``RunMeasurements``, on a virtual clock.

After an eviction or a crash, requests go to the workload's own Service, and during most other faults to a caller.
The disturbance ``missed scrape`` is a period in which the agent cannot send requests. A quarter of the histories
with an ``other cluster`` have a network policy that closes the route to the agent, but not to users.
"""

import dataclasses
import math
from datetime import UTC, datetime, timedelta
from functools import cached_property
from types import SimpleNamespace

from simian_army.core.events.event import EventFactory, Run
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.retests import EarlierFailure
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.reasons import NO_REASON
from simian_army.core.util.values import replace
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT, OwnerLimits
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.request_stream import MIN_RATE, RequestSource, Response
from simian_army.measuring.run_measurements import Measured, MeasuredRun, RunMeasurements, RunProgress
from simian_army.results.base.measurements import Answer, Sample
from simian_army.testing import FakeClock
from tests.histories.criteria import ABOUT_HARM, FALSE_FAILURE, INJECTED
from tests.histories.trials import EPOCH, LONGEST_RUN, WORKLOAD, Trial, Truth, evidence_of, judge
from tests.histories.truth import RECOVERY_LIMIT, History, Outage
from tests.histories.virtual_stream import VirtualService, VirtualStream

ROUTE = "Service shop/api"
TARGET = Target("kubernetes", "pod", "uid", "api-1", "shop", WORKLOAD, None, {})
TICK = 0.25
BLIND_SECONDS = 15
ENDED_AFTER = 5

LONGEST_HEALTHY_WAIT = 60
"""The seconds after a fault in which a healthy run ends. Proxy pods take up to 40 s of them to exit."""

OK = Response(fine=True, took=5.0), 0.005
ERROR = Response.of_error_status(502, f"{ROUTE}: 502", 5.0), 0.005
REFUSED = Response(fine=False, detail=f"{ROUTE}: connection refused", error="refused"), 0.005
NOT_SENT = Response(fine=None, detail=f"{ROUTE}: too many open files"), 0.0
TIMEOUT = Response(fine=False, detail=f"{ROUTE}: no response", error="timed out")

DELAYS = ("delay", "delay with restarts")
PACKET_FAULTS = ("blackhole", "cut-off")


def run(history: History, retested: EarlierFailure | None, simulation: Simulation | None = None) -> Trial:
    """Measure a history as the engine does, and return the verdict."""
    simulation = simulation or Simulation(history)
    result = simulation.inject() or simulation.follow()
    truth = _find_truth(history, simulation.service)
    if result:
        return Trial(history, truth, result)

    truth = dataclasses.replace(
        truth, has_ended=simulation.service.last_failure < simulation.clock.now().timestamp() - ENDED_AFTER
    )
    measured = simulation.measured
    evidence = evidence_of(history, retested, probes=measured.probes, measurement_gap=measured.gap)
    trial = judge(history, truth, evidence, EarlierFailure("fault", "run", WORKLOAD, routes=(ROUTE,)))
    is_slow = bool(measured.probes) and simulation.now > history.seconds + LONGEST_HEALTHY_WAIT
    lingers = simulation.now > max(simulation.failed_at, simulation.recovered_at) + LONGEST_HEALTHY_WAIT
    return dataclasses.replace(trial, is_slow=is_slow, lingers=lingers)


class Service:
    """Responds to test requests as the history dictates.

    If the product needs longer than planned to prepare the fault, the history waits for it: ``effect`` moves.
    """

    def __init__(self, history: History) -> None:
        self.history = history
        self.draw = history.random("requests")
        self.outages = [outage for outage in history.all_outages if outage.end > -120]
        self.bursts = [burst for burst in history.bursts if burst.at > -120]
        self.effect: float | None = None
        self.has_responded = False
        self.is_closed = history.is_rough and history.disturbance == "other cluster" and history.seed % 4 == 0
        self.timeout = HANG if history.fault in PACKET_FAULTS else DEFAULT_TIMEOUT
        self.is_clean = not (history.error_share or history.expected)
        self.is_hit_by_burst = False
        self.last_failure = math.inf

    def respond(self, unix_time: float) -> tuple[Response, float]:
        response, seconds = self._draw_response(unix_time)
        if response.fine is False:
            self.last_failure = unix_time + seconds
        return response, seconds

    def _draw_response(self, unix_time: float) -> tuple[Response, float]:
        has_begun = self.effect is not None and unix_time >= self.effect
        at = unix_time - self.effect if has_begun else min(unix_time - EPOCH, -0.01)
        history = self.history
        if has_begun and history.disturbance == "missed scrape" and 0 <= at - history.disturbed_at < BLIND_SECONDS:
            return NOT_SENT
        if self.is_closed:
            return REFUSED
        self.has_responded = True
        for outage in self.outages:
            if outage.start <= at < outage.end and self.draw.random() < outage.share:
                return (TIMEOUT, min(outage.hang, self.timeout)) if outage.hang else ERROR
        for burst in self.bursts:  # it lasts as long as users need to send that many requests
            if burst.at <= at < burst.at + burst.errors / self.history.rate:
                self.is_hit_by_burst = True
                return ERROR
        if self.draw.random() < self.history.error_share:
            return ERROR
        return OK


class Simulation:
    """One run of the product's measuring code. This class plays the engine."""

    def __init__(self, history: History) -> None:
        self.history = history
        self.service = Service(history)
        self.is_delay = history.fault in DELAYS
        self.has_injectors = history.fault in PACKET_FAULTS
        self.is_caller = history.fault in (*DELAYS, "blackhole", "failover")
        draw = history.random("engine")
        self.rate = draw.choice((2, 3, 5, 10)) if self.is_caller else 10  # a caller's routes share one rate
        if history.fault == "cut-off":
            self.rate = MIN_RATE
        self.check_seconds = draw.uniform(0, draw.choice((3, 3, 20)))  # guards are slow on a busy API server
        self.startup_seconds = draw.uniform(3, 40) if self.is_delay else 0.0
        self.observed_at = history.seconds if history.fault == "failover" else draw.uniform(0, 1)
        self.drain_seconds = draw.uniform(0, 40)
        self.reconnect_seconds = draw.choice((0.0, draw.uniform(0, 2)))

        if history.fault == "crash" and draw.random() < 0.5:  # the Service keeps choosing the dead pod for a moment
            self.service.outages.append(Outage(0, draw.uniform(0, 3), share=0.5))
            self.service.is_clean = False

        self.clock = FakeClock()
        self.stream_type = VirtualStream
        self.is_open = True
        self.recovered_at = history.seconds
        self.ends_at = self.observed_at if history.fault == "crash" else history.seconds
        self.failed_at = math.inf
        self.halt_at = history.disturbed_at if history.disturbance == "halt" else None
        self.measured: Measured | None = None
        options = MeasureOptions(traffic=not self.is_caller, callers=self.is_caller)
        self.run = Run("run", "monkey", self.clock.now(), "", measures=options)
        fault = Fault(history.fault, TARGET, {}, hold=timedelta(seconds=history.seconds))
        if history.fault == "delay with restarts":
            fault = replace(fault, restart_limit=timedelta(seconds=RECOVERY_LIMIT))
        self.held = SimpleNamespace(run=self.run, fault=fault)

    @cached_property
    def measurements(self) -> RunMeasurements:
        return self._build()

    @property
    def now(self) -> float:
        """The seconds since the fault took effect."""
        return self.clock.now().timestamp() - self.service.effect

    def inject(self) -> str:
        """Take the baseline and inject the fault. Return ``denied`` if the product refuses."""
        measurements = self.measurements
        clock = self.clock
        clock.wall = datetime.fromtimestamp(EPOCH - 20 / self.rate - self.check_seconds - self.startup_seconds, UTC)
        with measurements.begin(self.run, self.held.fault) as problem:
            clock.advance(self.check_seconds)
            if problem or measurements.find_outage(self.run, self.held.fault, has_waited=False):
                return "denied"
            measurements.note(self.held, "intended")
            if self.is_delay:
                clock.advance(self.startup_seconds)
                for stream in measurements.routes(self.run.id, TARGET.id):
                    stream.catch_up()
                if measurements.find_outage(self.run, self.held.fault, has_waited=True):
                    return "denied"
                measurements.note(self.held, "redirecting")
            self.service.effect = clock.now().timestamp()
            measurements.follow(self.run.id, TARGET, clock.monotonic() if self.history.fault == "eviction" else None)
        return ""

    def follow(self) -> str:
        """Hold the fault, and let the product measure until it is done. Return ``endless`` if it never is."""
        measurements = self.measurements
        if not measurements.pending():
            self.measured = Measured()
        while self.measured is None:
            if self.now > self.history.seconds + LONGEST_RUN:
                return "endless"
            if self.observed_at <= self.now < self.observed_at + 2:
                self._observe()
            if self.is_open and self.now >= self.ends_at:
                self._end()
            for measured_run in measurements.start_due():
                self._sample(measured_run)
            self.clock.advance(TICK)
        return ""

    def _sample(self, run: MeasuredRun) -> None:
        if self.measurements.measure(run, self._find_progress()):
            self.failed_at = min(self.failed_at, self.now)
        self.measurements.end_sample(run)
        if run.conclusion:
            self._take_evidence(run.evidence[TARGET.id])

    def _observe(self) -> None:
        if self.has_injectors or self.is_delay:
            self.measurements.note(self.held, "took effect", self.service.effect)
        self.measurements.note(self.held, "observed")

    def _end(self) -> None:
        self.is_open = False
        self.measurements.note(self.held, "observed")
        if self.history.fault not in ("eviction", "failover"):
            self.measurements.note(self.held, "reverting")
        self.measurements.note(self.held, "ended")
        if self.is_delay:  # the proxy pods exit later, and close the caller's pooled connections
            self.recovered_at = self.now
            exit_at = self.now + self.drain_seconds
            self.service.outages.append(Outage(exit_at, exit_at + self.reconnect_seconds))

    def _find_progress(self) -> RunProgress:
        has_recovered = not self.is_open and self.now - TICK >= self.recovered_at
        is_halted = self.halt_at is not None and self.now >= self.halt_at
        return RunProgress(self.is_open, has_recovered, has_recovered, halt="halted" if is_halted else "")

    def _end_early(self, *_reason: object) -> None:
        if self.is_delay or self.has_injectors:
            self.ends_at = self.now

    def _take_evidence(self, measured: Measured):
        late = self.service.effect - EPOCH
        probes = [replace(each, harm_began=each.harm_began and each.harm_began - late) for each in measured.probes]
        self.measured = replace(measured, probes=tuple(probes))

    def _build(self) -> RunMeasurements:
        history = self.history
        is_cut_off = history.fault == "cut-off"
        source = RequestSource(
            Answer(ROUTE, Sample(0, None, None), grace=history.recovers_within),
            VirtualService(self.service.respond),
            self.service.timeout,
            self.rate,
            group="" if history.recovers_within else WORKLOAD,
            objection=(lambda: NO_REASON) if self.is_caller else None,
            limits=OwnerLimits(DEFAULT_TIMEOUT if is_cut_off else None, history.tolerance, may_relax=True),
            is_cut_off=is_cut_off,
        )
        context = SimpleNamespace(
            kinds=_Kinds(self),
            steady_states={},
            comparisons={},
            event_factory=EventFactory(self.clock, "simulation"),
            clock=self.clock,
            recovery_limit=timedelta(seconds=RECOVERY_LIMIT),
            find_traffic=lambda _affected: [source],
            find_pod_traffic=lambda _pod: [source],
            stream_type=self.stream_type,
        )
        return RunMeasurements(
            context,
            write=lambda *_events: None,
            revert_faults=self._end_early,
            caller_traffic=lambda _run, _fault: [source],
        )


class _Kinds(dict):
    """The simulation's only fault kind."""

    def __init__(self, simulation: Simulation) -> None:
        history = simulation.history

        def has_proxy_pods(_fault: Fault) -> bool:
            return simulation.now < simulation.recovered_at + simulation.drain_seconds

        super().__init__({history.fault: SimpleNamespace(has_proxy_pods=has_proxy_pods)})
        options = FaultOptions(
            reversible=history.fault not in ("eviction", "failover"),
            uses_proxy_pods=simulation.is_delay,
            read_counters=(lambda _fault: None) if simulation.has_injectors else None,
        )
        self.options = {history.fault: options}
        self.criteria = lambda _fault: PassCriteria(
            allowance=history.allowance,
            stays_in_service=history.fault == "blackhole",
            is_failover=history.fault == "failover",
            cut_port=6379 if history.fault == "cut-off" else 0,
        )


def _find_truth(history: History, service: Service) -> Truth:
    harm = history.harm or Outage(0, 0)
    total_seconds = harm.share * (harm.end - harm.start)
    is_visible = _is_visible(harm.share, harm.end - harm.start)

    exemptions = {}
    if any(-5 < outage.start < 0 for outage in history.outages):
        exemptions[FALSE_FAILURE] = "young outages"
    if service.is_hit_by_burst:
        exemptions[FALSE_FAILURE] = "bursts"
    if not service.has_responded:
        exemptions |= dict.fromkeys((*ABOUT_HARM, INJECTED), "routes that never worked")
    is_serious = is_visible and total_seconds >= history.serious_seconds
    was_down = any(outage.end > 0 and _is_visible(outage.share, -outage.start) for outage in history.outages)
    return Truth(is_visible, is_serious, service.is_clean, exemptions, was_down)


def _is_visible(share: float, seconds: float) -> bool:
    return share >= 0.25 and share * seconds >= (5 if share == 1 else 20)
