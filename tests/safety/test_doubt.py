"""A guard or a halt source that cannot read what it needs denies the fault."""

from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest

from simian_army import Halt, PlatformError, Refused
from simian_army.core.model.callers import Caller, KnownCallers
from simian_army.core.model.entities import Level
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import LABELS_LATER, ObjectReference
from simian_army.core.util.values import replace
from simian_army.safety.callers import CallersGuard
from simian_army.safety.conformity import ConformityGuard, RuleChecker
from simian_army.safety.halt import HaltGuard
from simian_army.safety.halts.kubernetes import FleetHaltSource, NamespaceSource
from simian_army.safety.halts.sources import BrokenSource
from simian_army.safety.opt_in import consent, find_opt_out
from simian_army.safety.probes.callers import CallerTraffic
from simian_army.safety.spare_on import SpareOnGuard
from tests.safety.scenes import NOW, allowed, denied, pod, scene

HALT = Halt("ann", "an incident", NOW)


def unreachable(*_arguments):
    raise PlatformError("connection refused")


def test_unreadable_callers_deny_a_latency_fault():
    guard = CallersGuard(SpareOnGuard(ZoneInfo("UTC")))
    assert allowed(guard(scene(callers=KnownCallers(have_veto=True))))
    assert "forbidden" in denied(guard(scene(callers=KnownCallers(gaps=["forbidden"], have_veto=True))))


def test_unreadable_workload_does_not_conform():
    guard = ConformityGuard({"kubernetes": RuleChecker(("deployment",), (), unreachable, lambda _: [])})
    assert "connection refused" in denied(guard(scene()))
    assert allowed(guard(scene(pod(group=""))))


def test_missing_workload_does_not_conform():
    guard = ConformityGuard({"kubernetes": RuleChecker(("deployment",), (), lambda _: [], lambda _: [])})
    assert "shop/web" in denied(guard(scene()))
    assert allowed(guard(scene(pod(group="shop/Job/report")))), "no rule applies to a Job"


def test_unreadable_labels_count_as_an_opt_out():
    assert find_opt_out(pod(levels=(Level("Namespace", "shop", {}),))) is None
    assert denied(find_opt_out(pod(levels=(Level("Namespace", "shop", None),))))


def test_unreadable_halt_denies_without_naming_a_hidden_caller():
    caller = Caller(ObjectReference("apps/v1", "Deployment", "bank", "cart", "uid-cart"), is_hidden=True)
    callers = KnownCallers({caller: [replace(pod("cart-1"), scope="bank")]})
    halt = Halt("nobody", "namespace bank cannot be read", NOW, "namespaces", "shop", doubt=True)
    decision = HaltGuard()(scene(callers=callers, scope_halts=(halt,)))
    assert denied(decision)
    assert decision.code is Code.HALT_UNKNOWN
    assert "bank" not in repr(decision)


def test_target_with_unreadable_labels_has_not_opted_in():
    labels = {"simian-army/chaos": "enabled"}
    assert allowed(consent("chaos", "pod-evict", pod(labels=labels)))
    decision = consent("chaos", "pod-evict", pod(labels=labels, facts={LABELS_LATER: "it is being created"}))
    assert (decision.allowed, decision.fix.change) == (False, "wait")


@pytest.mark.parametrize(
    ("find", "code"), [(unreachable, Code.UNREADABLE), (lambda _: [pod()], Code.CALLER_NOT_OPTED_IN)]
)
def test_callers_service_gets_no_requests_unless_all_its_pods_opted_in(find, code):
    traffic = CallerTraffic(SimpleNamespace(find=find), has_opted_in=lambda _: False)
    assert traffic._objection("shop", {"spec": {"selector": {"app": "web"}}}).code is code


def test_test_without_a_configuration_obeys_the_fleets_halt():
    source = FleetHaltSource(SimpleNamespace(on_configmap=lambda *_: HALT), "chaos", "simian-army-halt")
    (halt,) = source.read(None).values()
    assert halt.reason == HALT.reason
    assert "simian resume" not in halt.ends, "only the fleet's operators can resume it"


@pytest.mark.parametrize(
    "source", [NamespaceSource(SimpleNamespace(), "kubernetes"), BrokenSource("configmap", "the cluster", "no login")]
)
def test_halt_of_a_namespace_or_a_broken_source_cannot_be_lifted(source):
    with pytest.raises(Refused):
        source.clear(HALT, "the incident is over")
