"""Fault parameters are converted to toxics, and those with no effect or an unintended one are refused."""

from typing import Any, cast

import pytest

from simian_army.core.model.entities import Fault, Json, Target
from simian_army.core.plugins.ports.toxiproxy import (
    PARAMS,
    amounts_from_params,
    check_toxics,
    toxic_warnings,
    toxics_from_params,
)
from simian_army.core.util.errors import Refused
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency

PROXY = Target("toxiproxy", "proxy", "http://127.0.0.1:1/proxies/p", "p", "127.0.0.1:1", "", None, {})


def toxics(**params: Any) -> list[tuple[str, str, Json]]:
    parsed = toxics_from_params(Fault("proxy-latency", PROXY, params))
    return [(toxic["type"], toxic["stream"], toxic["attributes"]) for toxic in parsed]


def test_a_fault_without_another_toxic_delays_the_answers_by_200_ms() -> None:
    assert toxics() == [("latency", "downstream", {"latency": 200, "jitter": 0})]
    assert toxics(jitter=50) == [("latency", "downstream", {"latency": 200, "jitter": 50})]
    assert toxics(bandwidth=50) == [("bandwidth", "downstream", {"rate": 50})]


def test_one_fault_has_all_toxics_of_toxiproxy_in_both_directions() -> None:
    params = {
        "latency": 300,
        "bandwidth": 50,
        "timeout": 0,
        "reset": 10,
        "slow_close": 20,
        "slice_size": 100,
        "slice_variation": 10,
        "slice_delay": 2,
        "data_limit": 4096,
        "stream": "both",
        "toxicity": 0.5,
    }
    assert params.keys() == PARAMS.keys() - {"jitter"}
    expected = [
        ("latency", {"latency": 300, "jitter": 0}),
        ("bandwidth", {"rate": 50}),
        ("slow_close", {"delay": 20}),
        ("limit_data", {"bytes": 4096}),
        ("timeout", {"timeout": 0}),
        ("reset_peer", {"timeout": 10}),
        ("slicer", {"average_size": 100, "size_variation": 10, "delay": 2000}),  # its delay is in microseconds
    ]
    assert toxics(**params) == [(kind, way, given) for kind, given in expected for way in ("downstream", "upstream")]
    assert {toxic["toxicity"] for toxic in toxics_from_params(Fault("proxy-latency", PROXY, params))} == {0.5}


@pytest.mark.parametrize(
    ("params", "reason"),
    [
        ({"latency": 60_001}, "latency is 60001; use a whole number of milliseconds from 0 to 60000"),
        ({"latency": True}, "latency is True"),
        ({"latency": 100, "jitter": -5}, "jitter is -5"),
        ({"latency": 0}, "latency and jitter are both 0; at least one"),
        ({"bandwidth": 0}, "bandwidth is 0; use a whole number of KB/s from 1 to"),
        ({"reset": 2000}, "reset is 2000; use a whole number of milliseconds from 0 to 1000"),
        ({"slice_delay": 5}, "slice_delay has no effect without `slice_size`"),
        ({"slice_size": 5, "slice_variation": 5}, r"`slice_variation` \(5\) must be less than `slice_size` \(5\)"),
        ({"stream": "sideways"}, "stream is 'sideways'; use downstream, upstream or both"),
        ({"toxicity": 0}, "toxicity is 0; use a number, above 0, up to 1"),
        ({"toxicity": float("nan")}, "toxicity is nan"),
        ({"delay": 5}, "proxy-latency has no parameter delay; "),
    ],
)
def test_a_parameter_without_effect_or_with_a_wrong_one_is_refused(params: Json, reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        ProxyLatency(cast(Any, None)).prepare(Fault("proxy-latency", PROXY, params))


def test_a_share_of_resets_is_refused_because_toxiproxy_breaks_other_connections_too() -> None:
    with pytest.raises(Refused, match=r"^`reset` cannot be combined with `toxicity: 0.1`, .* unsent data .*; remove"):
        check_toxics(Fault("proxy-latency", PROXY, {"reset": 0, "toxicity": 0.1}))
    check_toxics(Fault("proxy-latency", PROXY, {"reset": 0, "toxicity": 1}))


def test_a_share_of_timeouts_warns_that_all_connections_end_with_it() -> None:
    def warnings(**params: Any) -> list[str]:
        return list(toxic_warnings(Fault("proxy-latency", PROXY, params)))

    assert "toxiproxy closes all connections, even unaffected ones" in warnings(timeout=0, toxicity=0.1)[0]
    assert warnings(timeout=0) == warnings(toxicity=0.1) == []


def test_a_parameter_that_is_null_counts_as_not_given() -> None:
    fault = Fault("proxy-latency", PROXY, {"latency": None, "jitter": 5, "bandwidth": None})
    assert amounts_from_params(fault) == {"latency": 200, "jitter": 5}
