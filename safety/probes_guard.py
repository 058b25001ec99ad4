"""The ``probes`` guard. A probe is an external health check, such as a Prometheus query."""

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fault, Fix, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value, replace
from simian_army.safety.probes.probe import ConfiguredProbe, Prober, ProbeRequest, ProbeResult

FIX = Fix("wait", "wait until the probe passes again")
FIX_JUDGE = Fix(
    "other",
    "to treat missing data as zero, add `missing: 0` to the metric in judge.metrics. If the groups already differ "
    "before the fault, choose a different control group with judge.control",
)

type CompareGroups = Callable[[Fault, Sequence[Target]], str]
"""A function that checks whether the canary judge can compare a fault's targets with their unaffected peers.

It returns an empty string if the comparison is possible, and otherwise the reason why not.
"""


class ProbesGuard(Value):
    """Deny faults while a probe in `safety.probes` is unhealthy or does not respond.

    The guard also checks the monkey's ``steady_state`` probes. While a fault is active, it uses the latest probe
    results instead of waiting for new ones.

    If the monkey compares metrics against a control group, the fault is denied unless a suitable control group exists.
    ``judges`` maps each such monkey to the function that checks this.
    """

    name: ClassVar[str] = "probes"
    setting: ClassVar[str] = "safety.probes"
    tenant_text: ClassVar[str] = "a health probe was failing or did not respond"
    while_held: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    probes: tuple[ConfiguredProbe, ...]
    prober: Prober
    judges: Mapping[str, CompareGroups] = MappingProxyType({})

    def __call__(self, scene: Scene) -> Decision:
        """Deny if any probe fails, listing each failure.

        If a failure applies to all targets, the denial is final, which means that no other target is tried.
        """
        if problem := self.cannot_compare(scene):
            return Decision(self.name, allowed=False, reason=problem, fix=FIX_JUDGE)

        probes = [probe for probe in self.probes if probe.concerns(scene.entry)]
        if scene.held:  # the fault is already active
            probes = [probe for probe in probes if probe.held]
        if not probes:
            reason = "no probe applies to this monkey" if self.probes else "safety.probes is empty"
            return Decision(self.name, allowed=True, reason=f"not applicable: {reason}")

        results = self._run(probes, scene.fault.target, held=scene.held)
        outcomes = list(zip(probes, results, strict=True))
        failures = [(probe, result) for probe, result in outcomes if not result.fine]
        reported = failures or outcomes  # an allowed fault reports every probe
        reason = "; ".join(f"{result.words} ({probe.name})" for probe, result in reported)
        if not failures:
            return Decision(self.name, allowed=True, reason=reason)

        final = any(configured.probe.same_for_all for configured, _ in failures)
        return Decision(self.name, allowed=False, reason=reason, final=final, fix=FIX)

    def cannot_compare(self, scene: Scene) -> str:
        """Explain why the targets that this fault affects cannot be compared with a control group.

        Return an empty string if they can be compared, the fault is already active, or the monkey has no ``judge``
        section.
        """
        if scene.held:
            return ""
        compare = self.judges.get(scene.entry)
        if not compare:
            return ""
        fault = replace(scene.fault, others=scene.blast_radius or ())
        return compare(fault, scene.peers)

    def survey(self) -> list[tuple[ConfiguredProbe, ProbeResult]]:
        """Run the probes that do not depend on a target, and return each with its result."""
        any_target = Target("", "", "", "", "", "", None, {})
        shared = [configured for configured in self.probes if configured.probe.same_for_all]
        return list(zip(shared, self._run(shared, any_target), strict=True))

    def _run(self, probes: Sequence[ConfiguredProbe], target: Target, *, held: bool = False) -> list[ProbeResult]:
        """Run the probes concurrently, and return each one's result.

        The call takes as long as the slowest request. If ``held`` is True (the fault is already active), a cached
        result may be returned while it is refreshed in the background.
        """
        # Each check is either a request to run, or a result that needed no request.
        checks = [configured.probe.check_for(target) for configured in probes]
        requests = [check for check in checks if isinstance(check, ProbeRequest)]
        run_requests = self.prober.latest if held else self.prober.now
        results = iter(run_requests(requests))
        return [next(results) if isinstance(check, ProbeRequest) else check for check in checks]
