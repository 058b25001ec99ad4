"""The ``probes`` guard denies faults while a configured probe is unhealthy, and includes the probe's result."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from simian_army.core.model.entities import Target
from simian_army.engine.decisions.guards import ask_guard
from simian_army.safety.probes.probe import ConfiguredProbe, ProbeRequest, ProbeResult
from simian_army.safety.probes_guard import ProbesGuard
from tests.safety.scenes import allowed, denied, pod, scene


@dataclass(frozen=True)
class FakeProbe:
    """Finds a problem, or none. It is the same for all targets if it is ``blast-radius``, else only web-2 has it."""

    fine: bool
    same_for_all: bool = True
    needs_request: bool = True

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        fine = self.fine or (not self.same_for_all and target.name != "web-2")
        result = ProbeResult(fine, "all is well" if fine else "an alert is firing")
        return ProbeRequest((target.name,), "somewhere", 1.0, lambda: result) if self.needs_request else result


@dataclass
class FakeRunner:
    """Runs requests at once, and remembers how it was called."""

    calls: list[str] = field(default_factory=list)

    def now(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        self.calls.append(f"now {len(requests)}")
        return [request.ask() for request in requests]

    def latest(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        self.calls.append(f"latest {len(requests)}")
        return [request.ask() for request in requests]

    def close(self) -> None:
        raise AssertionError


FINE = ConfiguredProbe("fine", FakeProbe(fine=True))
BAD = ConfiguredProbe("bad", FakeProbe(fine=False))
BAD_FOR_WEB_2 = ConfiguredProbe("web-2", FakeProbe(fine=False, same_for_all=False))


def test_a_problem_denies_and_only_problems_are_named() -> None:
    without_request = ConfiguredProbe("at hand", FakeProbe(fine=True, needs_request=False))
    harmless = ProbesGuard((FINE, without_request, BAD_FOR_WEB_2), FakeRunner())
    assert allowed(harmless(scene())) == "all is well (fine); all is well (at hand); all is well (web-2)"
    assert denied(harmless(scene(pod("web-2")))) == "an alert is firing (web-2)"
    both = ProbesGuard((FINE, BAD, BAD_FOR_WEB_2), FakeRunner())
    assert denied(both(scene(pod("web-2"))), final=True) == "an alert is firing (bad); an alert is firing (web-2)"
    assert [(probe.name, result.fine) for probe, result in both.survey()] == [("fine", True), ("bad", False)]


def test_a_probe_may_be_for_some_monkeys_only() -> None:
    guard = ProbesGuard((ConfiguredProbe("a", FakeProbe(fine=False), frozenset({"pods"})),), FakeRunner())
    assert denied(guard(scene(entry="pods")), final=True)
    assert allowed(guard(scene(entry="nodes"))) == "not applicable: no probe applies to this monkey"
    assert allowed(ProbesGuard((), FakeRunner())(scene())) == "not applicable: safety.probes is empty"


def test_while_a_fault_is_held_only_some_probes_are_asked_and_none_is_waited_for() -> None:
    runner = FakeRunner()
    guard = ProbesGuard((ConfiguredProbe("before", FakeProbe(fine=False), held=False), FINE), runner)
    assert denied(guard(scene()), final=True)
    assert allowed(guard(scene(held=True)))
    assert runner.calls == ["now 2", "latest 1"]


def test_a_runner_that_loses_a_result_denies() -> None:
    class ForgetfulRunner(FakeRunner):
        def now(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
            return []

    assert denied(ask_guard(ProbesGuard((FINE,), ForgetfulRunner()), scene())).startswith("guard failed: ")
