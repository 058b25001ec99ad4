"""The latency monkey passes the configured parameters to its fault, which defaults to the one for its platform."""

from random import Random
from typing import Any

import pytest

from simian_army import Monkey, Target
from simian_army.core.plugins.discovery import pick
from simian_army.core.plugins.ports.toxiproxy import PARAMS, toxics_from_params
from simian_army.monkeys.latency import LatencyMonkey

PROXIES = [Target("toxiproxy", "proxy", f"uid-{n}", f"shop-{n}", "", "", None, {}) for n in range(3)]


def test_by_default_it_leaves_the_delay_of_one_target_to_the_fault() -> None:
    monkey: Monkey = LatencyMonkey()
    fault: Any = next(iter(monkey.propose(PROXIES, Random("0"))))
    assert monkey.want(PROXIES, Random("0")) == 1
    assert fault.params == {}
    assert [toxic["attributes"] for toxic in toxics_from_params(fault)] == [{"latency": 200, "jitter": 0}]


def test_its_fault_is_that_of_the_platform_unless_one_is_given() -> None:
    plugin = pick("monkey", "latency")
    for platform, arguments, fault in (
        ("toxiproxy", {}, "proxy-latency"),
        ("kubernetes", {}, "service-latency"),
        ("kubernetes", {"fault": "lag"}, "lag"),
    ):
        assert plugin.create_monkey(arguments, platform).needs.faults == (fault,)


def test_every_fault_has_the_given_parameters() -> None:
    params = {**dict.fromkeys(PARAMS, 5), "stream": "both", "toxicity": 0.5, "probe": "/health"}
    monkey = LatencyMonkey(**params, mode="all", fault="lag")  # type: ignore[arg-type]
    assert [(fault.kind, fault.params) for fault in monkey.propose(PROXIES, Random("0"))] == [("lag", params)] * 3
    assert monkey.want(PROXIES, Random("0")) == 3
    (fault, *_) = LatencyMonkey(bandwidth=5, latency=None).propose(PROXIES, Random("0"))
    assert [toxic["type"] for toxic in toxics_from_params(fault)] == ["bandwidth"], "it needs no delay"


def test_a_mode_that_it_does_not_have_is_refused() -> None:
    with pytest.raises(ValueError, match="mode: 'one-per-group' is not one of fixed: N"):
        LatencyMonkey(mode="one-per-group")
