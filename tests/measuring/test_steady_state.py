"""A steady state holds only if every probe result is healthy. A missing result is not a healthy one."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, cast

import pytest

from simian_army.core.events.event import AuditEvent, EventFactory, HeldFault, Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Evidence, Json, Target
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.values import replace
from simian_army.engine.hold import FaultHolder
from simian_army.measuring.request_stream import RATE, RequestSource, RequestStream, Response
from simian_army.measuring.sampling import AFTER, EVERY, SAVE_EVERY, ProbeRecord, SteadyStateRecord
from simian_army.results.base.measurements import (
    Answer,
    Conclusion,
    Measure,
    ProbeConclusion,
    Sample,
    Stage,
    conclusion_of,
    measurement_of,
)
from simian_army.results.base.sent_requests import SentRequest
from tests.engine.fakes import FakeClock, FakeLedger, HolderSetup, Lever


@dataclass
class FakeProbe:
    """Answers with ``fine``: True, False, or None for no answer."""

    clock: FakeClock
    fine: bool | None = True
    grace: float | None = None
    tolerated: bool = False
    lag: float = 0.0

    def __call__(self, targets: Sequence[Target]) -> list[Answer]:
        sample = Sample(self.clock.now().timestamp(), 1.0, self.fine)
        words = f"the page is {self.fine}"
        return [Answer("page", sample, detail=words, grace=self.grace, tolerated=self.tolerated, lag=self.lag)]


def sample(fault_holder: FaultHolder) -> None:
    """Take the only run's next sample now."""
    (run,) = fault_holder.evidence.measurements.runs()
    fault_holder.evidence._sample(run)


@dataclass
class ReadableLedger(FakeLedger):
    """A ledger that remembers faults without an outcome in ``left``."""

    left: list[tuple[AuditEvent, AuditEvent | None]] = field(default_factory=list)

    def without_outcome(self) -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        return self.left


@dataclass
class Measured(HolderSetup):
    """A fault holder whose only monkey has one probe."""

    ledger: ReadableLedger = field(default_factory=ReadableLedger)
    probe: FakeProbe = field(init=False)

    def __post_init__(self) -> None:
        self.probe = FakeProbe(self.clock)

    def fault_holder(self) -> FaultHolder:
        fault_holder = super().fault_holder()
        cast(dict[str, Any], fault_holder.context.steady_states)["e"] = self.probe
        # The simulated clock does not wait for a request's thread, so the request could time out.
        object.__setattr__(fault_holder.context, "stream_type", partial(RequestStream, spawn=lambda send: send()))
        return fault_holder

    def begin(self, hold: float = 60) -> tuple[FaultHolder, HeldFault]:
        """Inject a fault, measured before."""
        fault_holder = self.fault_holder()
        held = self.inject(hold=hold)
        with fault_holder.evidence.measurements.begin(held.run, held.fault) as problem:
            assert problem == ""
            fault_holder.hold(held)
        return fault_holder, held

    def watch(self, fault_holder: FaultHolder, seconds: float) -> None:
        for _ in range(int(seconds)):
            fault_holder.tick()
            self.clock.advance(1)

    def intent(self, held: HeldFault) -> AuditEvent:
        data = fault_json(held.fault, held.end)
        return EventFactory(self.clock, "x").create(Phase.INTENDED, held.run, held.fault.target, **data)

    def conclusion(self) -> Conclusion:
        (event,) = (event for event in self.ledger.events if event.phase is Phase.CONCLUDED)
        return conclusion_of(event.data)

    def outcome(self) -> str:
        (event,) = self.ledger.outcomes
        return str(event.data["outcome"])


class FakeComparison:
    """A judge that finds no difference between the groups."""

    def add_fault(self, target: Target, others: Sequence[Target], group: Sequence[Target]) -> None:
        pass

    def add_sample(self, stage: Stage, targets: Sequence[Target]) -> Answer:
        return Answer("judge", Sample(0.0, 100.0, fine=True))

    def conclude(self) -> tuple[ProbeConclusion, Json]:
        return ProbeConclusion("judge", "held", "not worse"), {}


class Judged(Measured):
    """A fault holder whose only monkey has a judge and no steady state."""

    def fault_holder(self) -> FaultHolder:
        fault_holder = HolderSetup.fault_holder(self)
        cast(dict[str, Any], fault_holder.context.comparisons)["e"] = FakeComparison
        return fault_holder


@dataclass
class FakePage(FakeProbe):
    """A page that responds with ``fine``, and at the high rate with ``under_load``."""

    under_load: bool = True

    def split(self) -> tuple[Measure, list[RequestSource]]:
        def send() -> Response:
            return Response(self.fine and self.under_load, took=1.0)

        return lambda _: (), [RequestSource(self(())[0], send, timeout=2)]


def test_the_rate_rises_for_an_injection_and_after_a_revert(monkeypatch: pytest.MonkeyPatch) -> None:
    setup = Measured()
    raised = list[float]()
    setup.probe = FakePage(setup.clock)
    monkeypatch.setattr(RequestStream, "speed_up", lambda *_: raised.append(setup.clock.monotonic()))
    fault_holder, _ = setup.begin(hold=60)
    injected = setup.clock.monotonic()
    assert injected - raised.pop(0) == pytest.approx(0.001), "one response time ahead"
    while fault_holder.active.held():
        assert set(raised) == {injected}
        setup.watch(fault_holder, 1)
    assert raised[-1] == setup.clock.monotonic() - 1


def test_measuring_continues_if_a_stalled_burst_sent_no_request() -> None:
    clock = FakeClock()
    stalled = list[Callable[[], None]]()
    _, (source,) = FakePage(clock).split()
    stream = RequestStream(source, clock, stalled.append)
    record = SteadyStateRecord(None, EventFactory(clock, "x"), lambda _targets: ())
    record.probes["page"] = ProbeRecord(source.template)
    record.streams["page"] = stream

    record.speed_up()
    clock.advance(AFTER)
    record.add_sample("after")
    stalled.pop()()
    assert not record.is_settled(AFTER, AFTER)

    stream.spawn = lambda send: send()
    record.add_sample("after")
    assert (record.is_settled(AFTER, AFTER), record.conclude().result) == (True, "held")


def test_a_page_that_fails_under_the_load_of_the_baseline_keeps_the_low_rate() -> None:
    setup = Measured()
    setup.probe = page = FakePage(setup.clock, under_load=False)
    fault_holder, _ = setup.begin(hold=10)
    page.under_load = True
    setup.watch(fault_holder, 10 + AFTER + 5)
    (totals,) = setup.conclusion().requests
    assert (setup.outcome(), totals.failed, bool(totals.slowed)) == ("clean", 0, True)
    assert totals.sent < 30


def test_all_samples_are_kept_in_few_events_and_never_late() -> None:
    setup = Measured()
    fault_holder, _ = setup.begin(hold=600)
    started = setup.clock.now().timestamp()
    for _ in range(600):
        setup.watch(fault_holder, 1)
        measured = [measurement_of(event.data) for event in setup.ledger.events if event.phase is Phase.MEASURED]
        saved = max(item.samples[-1].at for item in measured)
        assert setup.clock.now().timestamp() - max(saved, started) <= SAVE_EVERY + 2 * EVERY
    assert len(measured) <= 600 / SAVE_EVERY + 1
    setup.watch(fault_holder, AFTER + 5)
    assert (setup.conclusion().result, setup.outcome()) == ("held", "clean")


@pytest.mark.parametrize(
    ("fine", "result", "outcome"), [(False, "broken", "bad"), (None, "inconclusive", "inconclusive")]
)
@pytest.mark.parametrize("during", [True, False])
def test_one_bad_or_missing_answer_is_enough(fine: bool | None, result: str, outcome: str, during: bool) -> None:
    setup = Measured()
    fault_holder, _ = setup.begin(hold=60)
    setup.watch(fault_holder, 10 if during else 65)
    setup.probe.fine = fine
    setup.watch(fault_holder, 3)
    assert fault_holder.active.held() == [], "it ends at once"
    setup.probe.fine = True
    setup.watch(fault_holder, AFTER + 5)
    assert (setup.conclusion().result, setup.outcome()) == (result, outcome)


def test_nothing_starts_in_an_unsteady_state_and_what_is_tolerated_decides_nothing() -> None:
    setup = Measured()
    setup.probe.fine = None
    fault_holder = setup.fault_holder()
    held = setup.inject()
    with fault_holder.evidence.measurements.begin(held.run, held.fault) as problem:
        assert problem == "the steady state is unknown: the page is None"
    assert fault_holder.evidence.measurements.pending() == 0
    setup.probe.tolerated = True
    fault_holder, _ = setup.begin()
    setup.watch(fault_holder, 60 + AFTER + 5)
    assert (setup.conclusion().result, setup.conclusion().probes[0].result) == ("held", "inconclusive")


@pytest.mark.parametrize("held", [True, False])
@pytest.mark.parametrize(("seconds", "result"), [(100, "held"), (130, "broken")])
def test_a_workload_has_its_time_after_the_fault(held: bool, seconds: int, result: str) -> None:
    setup = Measured(kind=Lever(held=held))
    setup.probe.grace = 120
    fault_holder, _ = setup.begin(hold=60 if held else 0)
    setup.probe.fine = setup.healthy = False
    setup.watch(fault_holder, seconds + (60 if held else 0))
    setup.probe.fine = setup.healthy = True
    setup.watch(fault_holder, AFTER + 5)
    assert setup.conclusion().result == result


@pytest.mark.parametrize("held", [True, False])
@pytest.mark.parametrize(("scraped_after", "outcome"), [(80, "bad"), (100, "clean")])
def test_lag_is_counted_from_the_recovery(held: bool, scraped_after: int, outcome: str) -> None:
    setup = Measured(kind=Lever(held=held))
    setup.probe.lag = 90
    fault_holder, _ = setup.begin(hold=60 if held else 0)
    setup.healthy = False
    setup.watch(fault_holder, 120)
    setup.healthy = True
    setup.watch(fault_holder, scraped_after)
    setup.probe.fine = False
    setup.watch(fault_holder, 20)
    assert setup.outcome() == outcome


def test_a_fault_without_effect_proves_nothing() -> None:
    setup = Measured()
    fault_holder, held = setup.begin()
    setup.kind.pulled.clear()
    fault_holder.note_effect(held, Evidence(holds=False, detail="nothing changed"))
    setup.watch(fault_holder, 60 + AFTER + 5)
    assert setup.conclusion() == Conclusion(
        "inconclusive", "the fault had no effect: nothing changed", setup.conclusion().probes
    )


@pytest.mark.parametrize(("fine", "result"), [(True, "inconclusive"), (False, "broken")])
def test_a_run_that_another_process_began_to_measure_has_not_held(fine: bool, result: str) -> None:
    setup = Measured()
    killed, held = setup.begin(hold=200)
    setup.watch(killed, 5)
    setup.probe.fine = fine
    sample(killed)
    setup.watch(killed, SAVE_EVERY + 5 if fine else 0)  # a bad answer is saved at once
    setup.probe.fine = True
    successor = setup.fault_holder()
    assert not successor.evidence.measurements.resume(held.run)
    successor.hold(held)
    setup.watch(successor, 200 + AFTER + 5)
    assert setup.conclusion().result == result


def test_another_process_names_the_bad_answer_and_not_a_missing_one_that_followed() -> None:
    setup = Measured()
    killed, held = setup.begin(hold=60)
    setup.watch(killed, 61)
    for setup.probe.fine in (False, None, True):
        setup.watch(killed, SAVE_EVERY / 2)
    (reverted,) = (event for event in setup.ledger.events if event.phase is Phase.REVERTED)
    setup.ledger.left = [(setup.intent(held), reverted)]
    successor = setup.fault_holder()
    successor.evidence.catch_up()
    setup.watch(successor, AFTER + 5)
    assert setup.conclusion().reason == "the page is False"


@pytest.mark.parametrize("configured", [True, False])
@pytest.mark.parametrize("ended", [True, False])
def test_a_run_whose_groups_another_process_began_to_compare_is_never_clean(ended: bool, configured: bool) -> None:
    setup = Judged()
    killed, held = setup.begin(hold=60)
    setup.watch(killed, 61 if ended else 10)
    successor = setup.fault_holder()
    if not configured:
        cast(dict[str, Any], successor.context.comparisons).clear()
    if ended:
        (reverted,) = (event for event in setup.ledger.events if event.phase is Phase.REVERTED)
        setup.ledger.left = [(setup.intent(held), reverted)]
        successor.evidence.catch_up()
    else:
        successor.hold(held, successor.evidence.measurements.resume(held.run))
        setup.watch(successor, 3)
        assert successor.active.held() == [], "nobody compares it any more"
    setup.watch(successor, AFTER + 5)
    assert (setup.conclusion().result, setup.outcome()) == ("inconclusive", "inconclusive")
    reason = "a restart or a configuration reload interrupted the comparison of the metrics"
    assert setup.conclusion().reason == reason
    assert setup.conclusion().probes == (ProbeConclusion("judge", "inconclusive", reason),)


@pytest.mark.parametrize("seconds", [0, SAVE_EVERY + 5])
@pytest.mark.parametrize(("has_route", "remaining"), [(True, 0), (False, 1)])
def test_new_leader_ends_a_fault_whose_test_requests_it_lost(seconds: float, has_route: bool, remaining: int) -> None:
    setup = Measured()
    killed = setup.fault_holder()
    _, (page,) = FakePage(setup.clock).split()
    route = replace(page, template=replace(page.template, probe="shop/web"))
    object.__setattr__(killed.context, "find_traffic", lambda _affected: [route] if has_route else [])
    held = setup.inject(hold=200)
    held = replace(held, run=replace(held.run, measures=MeasureOptions(traffic=True)))
    with killed.evidence.measurements.begin(held.run, held.fault):
        killed.hold(held)
    setup.watch(killed, seconds)

    successor = setup.fault_holder()
    successor.hold(held, successor.evidence.measurements.resume(held.run))
    setup.watch(successor, 3)
    assert len(successor.active.held()) == remaining
    setup.watch(successor, 200 * remaining + AFTER + 5)
    assert setup.outcome() == "inconclusive"


def test_interrupted_measurement_names_the_reason_for_stopping() -> None:
    setup = Measured()
    fault_holder, _ = setup.begin(hold=5)
    setup.watch(fault_holder, 10)
    fault_holder.stop(0, "the agent reloaded its configuration")
    assert setup.outcome() == "inconclusive"
    assert setup.conclusion().reason.startswith("the agent reloaded its configuration")


def test_a_run_that_is_concluded_while_recovery_reads_the_ledger_is_not_taken_over(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    setup = Measured()
    fault_holder, held = setup.begin(hold=5)
    setup.watch(fault_holder, 10)
    (reverted,) = (event for event in setup.ledger.events if event.phase is Phase.REVERTED)

    def read() -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        fault_holder.evidence.close("", has_successor=False)
        return [(setup.intent(held), reverted)]

    monkeypatch.setattr(setup.ledger, "without_outcome", read)
    fault_holder.evidence.catch_up()
    assert fault_holder.evidence.pending() == 0


def test_revert_does_not_wait_for_a_callers_opt_in_check() -> None:
    steps = []

    def check_opt_in() -> Reason:
        steps.append("check")
        return NO_REASON

    setup = Measured()
    fault_holder, held = setup.begin()
    measurements = fault_holder.evidence.measurements
    measurements.revert_faults = lambda *_: steps.append("revert")
    template = Answer("caller", Sample(0.0, None, None))
    caller = RequestSource(template, lambda: Response(fine=True), 1, objection=check_opt_in)
    measurements._runs[held.run.id].record.streams["caller"] = RequestStream(caller, setup.clock, lambda send: send())
    setup.probe.fine = False
    sample(fault_holder)
    assert steps == ["revert", "check"]


@pytest.mark.parametrize("is_ledger_down", [False, True])
@pytest.mark.parametrize("earlier", [0, pytest.param(3600 * RATE, marks=pytest.mark.slow, id="an hour of requests")])
@pytest.mark.parametrize(("is_at_high_rate", "samples"), [(True, 1), (False, 2)])
def test_outage_ends_a_fault_within_two_samples(
    is_at_high_rate: bool, samples: int, earlier: int, is_ledger_down: bool
) -> None:
    """At the low rate, the first sample's failure raises the rate, and the second sample shows the outage."""
    setup = Measured()
    setup.probe = FakePage(setup.clock)
    fault_holder, held = setup.begin(hold=7200)
    measurements = fault_holder.evidence.measurements
    (stream,) = measurements.routes(held.run.id, held.fault.target.id)
    began = setup.clock.now().timestamp()
    stream.history += [SentRequest(began + number / RATE, 1.0, number % 100 == 0) for number in range(earlier)]
    setup.clock.advance(earlier / RATE)
    sample(fault_holder)

    setup.ledger.away = is_ledger_down
    setup.probe.fine = False
    if is_at_high_rate:
        stream.speed_up(EVERY)
    open_fault = fault_holder.active.faults[held.key]
    for _ in range(samples):
        assert not open_fault.end_reason
        sample(fault_holder)
    assert open_fault.end_reason.code is Code.STEADY_STATE_BROKEN
    fault_holder.tick()
    assert not setup.kind.pulled
