"""A game day learns of its faults from the ledger, and then gives each recorded probe the result that a run gave it."""

from datetime import UTC, datetime

import pytest

from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.faults import EffectData, EndData, IntentData
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.measuring import route_rules
from simian_army.measuring.request_stream import RequestSource, RequestStream
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.results.base.measurements import Answer, Sample
from simian_army.testing import FakeClock
from tests.measuring.recorded.histories import read_histories
from tests.measuring.recorded.replay import START, effect_source, sent_request

pytestmark = pytest.mark.slow

STATES = {"held": "held", "broken": "broken", "earlier": "inconclusive", "unknown": "inconclusive"}


class RecordedStream(RequestStream):
    """Returns its ``recorded`` requests as they end."""

    recorded: tuple = ()

    def speed_up(self, _seconds):
        pass

    def collect(self):
        known = len(self.history)
        self.history = [request for request in self.recorded if request.ended_at <= self.clock.now().timestamp()]
        return self.history[known:]


def ledger_events(fault, target):
    """Yield the events that the engine writes for a recorded fault."""

    def event(second, phase, data):
        return AuditEvent(
            datetime.fromtimestamp(START + second, UTC), "run", phase, "ann", target=target, data=data.data
        )

    criteria = PassCriteria(allowance=fault.get("allowance"), stays_in_service="stays_in_service" in fault)
    intent = IntentData(criteria=criteria, effect_source=effect_source(fault), recovery_limit=300)
    yield event(fault["intent"], Phase.INTENDED, intent)
    yield event(fault["injected"], Phase.INJECTED, EffectData())
    if "reported" in fault:
        yield event(fault["reported"], Phase.OBSERVED, EffectData(since=START + fault["effect"]))
    if "observed" in fault:
        yield event(fault["observed"], Phase.OBSERVED, EffectData())
    if "revert" in fault:
        yield event(fault["revert"], Phase.REVERTED, EndData(took=0.0))


def monitor_state(history):
    clock = FakeClock(datetime.fromtimestamp(START, UTC))
    requests = sorted(map(sent_request, history.requests), key=lambda request: request.ended_at)
    template = Answer("page", Sample(0, None, None), grace=history.route.get("recovers_within"))
    stream = RecordedStream(RequestSource(template, None, 2), clock, recorded=requests)
    record = SteadyStateRecord(
        None, EventFactory(clock, "ann"), lambda _: (), streams={"page": stream}, is_finishing=True
    )
    monitor = SteadyStateMonitor(record, clock, lambda *_events: None)

    unread = [event for number, fault in enumerate(history.faults) for event in ledger_events(fault, str(number))]
    for now in history.sample_times():
        clock.advance(2)
        for event in [event for event in unread if event.at <= clock.now()]:
            monitor.follow(event)
            unread.remove(event)
        record.add_sample("after", passed=now - history.over(now))
    return record.probes["page"].so_far().result


@pytest.fixture(scope="module")
def probes():
    return [history for history in read_histories() if "configured" in history.route]


def expected(history):
    return STATES[history.result.split()[0].partition("@")[0]]


def test_game_day_agrees_with_a_run(probes):
    assert {each.name: monitor_state(each) for each in probes} == {each.name: expected(each) for each in probes}


@pytest.mark.parametrize("rule", [route_rules.earlier_outage, route_rules.outage, route_rules.not_sent])
def test_game_day_has_no_copy_of_a_rule(probes, rule, monkeypatch):
    monkeypatch.setattr(route_rules, "RULES", [other for other in route_rules.RULES if other is not rule])
    assert any(monitor_state(each) != expected(each) for each in probes)


@pytest.mark.parametrize(("excuse", "nothing"), [("excuses", {}), ("_at_dead_pod", [])])
def test_game_day_has_no_copy_of_an_excuse(probes, excuse, nothing, monkeypatch):
    monkeypatch.setattr(route_rules._Route, excuse, lambda *_: nothing)
    assert any(monitor_state(each) != expected(each) for each in probes)
