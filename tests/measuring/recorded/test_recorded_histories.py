"""Recorded request histories keep their results. Those named ``real-…`` come from `make monkeys` and `make latency`."""

import socket
import threading

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.measuring import route_rules
from simian_army.measuring.route_rules import RouteCode
from tests.measuring.recorded.histories import read_histories
from tests.measuring.recorded.replay import judge, replay, sent_request

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def histories():
    return read_histories()


def test_recorded_histories_keep_their_results(histories, monkeypatch):
    monkeypatch.delattr(threading.Thread, "start")
    monkeypatch.delattr(socket, "socket")
    assert {each.name: replay(each) for each in histories} == {each.name: each.result for each in histories}


@pytest.mark.parametrize("rule", route_rules.RULES, ids=lambda rule: rule.__name__)
def test_disabling_a_rule_changes_a_result(histories, rule, monkeypatch):
    monkeypatch.setattr(route_rules, "RULES", [other for other in route_rules.RULES if other is not rule])
    assert any(replay(each) != each.result for each in histories)


@settings(deadline=None, max_examples=50)
@given(data=st.data(), random=st.randoms(use_true_random=True))
def test_order_of_the_responses_does_not_matter(histories, data, random):
    history = histories[data.draw(st.integers(0, len(histories) - 1))]
    requests = list(map(sent_request, history.requests))
    end = history.sample_times()[-1]
    assert judge(history, random.sample(requests, len(requests)), end) == judge(history, requests, end)


@settings(deadline=None, max_examples=200)
@given(data=st.data())
def test_batching_does_not_matter_because_an_outage_is_never_withdrawn(histories, data):
    history = histories[data.draw(st.integers(0, len(histories) - 1))]
    requests = list(map(sent_request, history.requests))
    end = history.sample_times()[-1]
    earlier = judge(history, requests, data.draw(st.floats(0, end))).finding.code
    if earlier in (RouteCode.OUTAGE, RouteCode.EARLIER_OUTAGE):
        assert judge(history, requests, end).finding.code is earlier
