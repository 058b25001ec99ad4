"""Plug-ins written for earlier releases work unchanged: `plugins/` has the examples of 64e04e31."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from functools import partial
from importlib.metadata import EntryPoint, EntryPoints, entry_points
from random import Random
from typing import Any

import pytest

from simian_army import Refused, Target
from simian_army.config.model import LocatedError
from simian_army.config.plugin_checks import check_use
from simian_army.core import plugins
from simian_army.core.fault_options import BLAST_RADIUS, FaultOptions
from simian_army.core.older_names import ATTRIBUTES
from simian_army.core.plugins import _load
from simian_army.platforms.aws.platform import Aws
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock, KubernetesWorld, Life, Way, conformance
from tests.released.plugins.service_cut import ServiceCut
from tests.released.plugins.veterans import PowerCut, Veterans

WEB = {"apiVersion": "v1", "kind": "Service", "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}

TestPowerCut = conformance(PowerCut, KubernetesWorld, without={"docstring": "it has none"})


class TestServiceCut(conformance(ServiceCut, partial(KubernetesWorld, like={"service": WEB}), Way(strikes="service"))):
    def test_mark_lost(self) -> None:
        """The plug-in is older than this check, which must only warn."""
        with pytest.warns(UserWarning, match="service-cut"):
            super().test_mark_lost()


class EarlierFault(PowerCut):
    """Declares what it affects by the older names, with a parameter that is only explained in words."""

    params: Mapping[str, str] = {"grace": "seconds until the pod is killed"}
    also = ("node",)
    stops = "reach"
    bears = ("service",)
    anew = True

    def stops_by(self, fault: object) -> str:
        return "reach" if fault else "nobody"


def test_a_fault_loads_with_the_options_that_it_declares_by_older_names() -> None:
    plugin = _load("fault", "earlier", [EntryPoint("earlier", f"{__name__}:EarlierFault", "simian_army.faults")])
    assert plugin.error == ""
    options = FaultOptions.of(plugin.make)
    assert (options.target_kinds, options.marked_kinds) == (("pod", "node"), ("pod", "node", "service"))
    assert (options.unavailable, options.target_replaces) == (BLAST_RADIUS, True)
    life = Life(EarlierFault, KubernetesWorld, strikes="pod")
    assert life.target_kind == "pod"
    assert FaultOptions.of(EarlierFault(port=None)).stopped_by(None) == "nobody"  # type: ignore[arg-type]
    assert plugin.parameters() == {"grace": "seconds until the pod is killed"}
    assert list(options.find_param_problems("earlier", {"grace": "any value"})) == []
    assert [problem.name for problem in options.find_param_problems("earlier", {"grase": 1})] == ["grase"]


class TodaysFault(PowerCut):
    target_kind = "pod"
    unavailable = "nobody"


class MixedFault(TodaysFault):
    """Declares by older names what its base class does by today's, and some of it for each object."""

    strikes = "node"
    stops = "reach"

    def __init__(self, port: Any) -> None:
        super().__init__(port)
        self.also = ("service",)


def test_the_nearest_declaration_counts_by_whichever_name() -> None:
    assert _load("fault", "mixed", [EntryPoint("mixed", f"{__name__}:MixedFault", "simian_army.faults")]).make
    options = FaultOptions.of(MixedFault(port=None))
    assert (options.target_kinds, options.unavailable) == (("node", "service"), BLAST_RADIUS)


@pytest.mark.parametrize("unknown", [["reach"], None, 3])
def test_a_fault_with_an_unknown_effect_loads_and_is_denied_later(unknown: object) -> None:
    kind = type("Odd", (PowerCut,), {"unavailable": unknown})
    assert FaultOptions.of(kind).unavailable == str(unknown)


@pytest.mark.parametrize(("platform", "port"), [(Aws, "AwsPort"), (Kubernetes, "KubernetesNearPort")])
def test_a_fault_calls_its_platform_by_older_names(platform: Any, port: str) -> None:
    class Today(platform):
        def __getattribute__(self, name: str) -> Any:
            return name if name in ATTRIBUTES[port].values() else super().__getattribute__(name)

    given = dict.fromkeys(Today.__match_args__)
    for older, today in ATTRIBUTES[port].items():
        assert getattr(Today(**given), older) == today


def test_a_monkey_selects_the_oldest_pod() -> None:
    now = FakeClock().now()
    pods = [
        Target("kubernetes", "pod", name, name, "shop", "", born=now - timedelta(days=days), labels={})
        for name, days in (("young", 3), ("old", 90))
    ]
    assert [fault.target.name for fault in Veterans().propose(pods, Random("0"))] == ["old", "young"]


class Lag(PowerCut):
    """Slows Services down in a way of its own, with the parameters that the latency monkey always gave."""

    name = strikes = "service"

    @property
    def params(self) -> Mapping[str, str]:  # type: ignore[override]
        return {"latency": "milliseconds"}

    @staticmethod
    def check_params(fault: Any) -> None:
        if fault.params["latency"] + fault.params["jitter"] > 1000:
            raise Refused("latency and jitter are above 1000")


def test_the_latency_monkey_gives_another_fault_the_parameters_that_it_always_had(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    found = [point for group in plugins.KINDS.values() for point in entry_points(group=group)]
    lag = EntryPoint("lag", f"{__name__}:Lag", "simian_army.faults")
    monkeypatch.setattr(plugins, "entry_points", lambda: EntryPoints([*found, lag]))
    plugins.all_installed.cache_clear()
    try:
        assert check_use("monkey", "latency", {"fault": "lag"}, "kubernetes")
        with pytest.raises(LocatedError) as refused:
            check_use("monkey", "latency", {"fault": "lag", "jitter": 900}, "kubernetes")
        (problem,) = refused.value.found
        assert "latency and jitter are above 1000" in problem
    finally:
        plugins.all_installed.cache_clear()


def test_an_empty_probe_still_counts_as_none() -> None:
    arguments = {"fault": "dependency-latency", "params": {"probe": ""}}
    assert check_use("monkey", "chaos", arguments, "kubernetes")
