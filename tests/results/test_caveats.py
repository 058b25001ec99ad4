"""A passing latency run reports what it did not measure."""

import pytest

from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.reasons import Code
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.explain.caller_notes import traffic_caveat, traffic_caveats
from simian_army.results.explain.user_impact import describe_users
from simian_army.testing.fakes import NOW

UNKNOWN = "it is unknown whether any traffic crossed the proxy"


@pytest.mark.parametrize(
    ("platform", "kind", "caveats"),
    [("toxiproxy", "proxy-latency", [UNKNOWN]), ("kubernetes", "service-latency", []), ("kubernetes", "pod-evict", [])],
)
def test_caveats_depend_on_the_proxy(platform, kind, caveats):
    assert list(traffic_caveats([FaultRecord("id", "redis", kind, NOW, NOW, 60, platform=platform)])) == caveats


def test_bare_connections_are_not_called_requests():
    users = describe_users([RequestTotals("redis", 40, 0, "connections")], (), ())
    assert users == "None of 40 connections to redis failed."


def test_idle_proxy_pods_are_reported():
    assert traffic_caveat("kubernetes", EndData(proxy_traffic=Code.NO_TRAFFIC)) == "no traffic crossed the proxy"
