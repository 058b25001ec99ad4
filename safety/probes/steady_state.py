"""Collect measurements from the steady-state probes, which check that a service is behaving normally."""

from collections.abc import Callable, Container, Iterable, Sequence

from simian_army.core.evidence.probe_limits import ProbeLimits, RequiredLimits
from simian_army.core.model.entities import Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace
from simian_army.measuring.request_stream import RATE, RequestSource
from simian_army.measuring.stalls import STALLS
from simian_army.results.base.measurements import Answer, Sample
from simian_army.safety.probes.probe import ConfiguredProbe, Limit, ProbeRequest, ProbeResult
from simian_army.safety.probes.runner import ProbeRunner
from simian_army.safety.probes.web_page import WebPageProbe

ANY_TARGET = Target("", "", "", "", "", "", None, {})


class SteadyStateProbe(Value):
    """One of the probes that define a steady state (a service's normal behaviour).

    - ``tolerated``: if true, failures are recorded, but neither end the fault nor affect the result.
    - ``grace``: if set, the probe may fail during a fault, but must pass within this many seconds afterwards.
    - ``lag``: how many seconds the probe continues after recovery, because its data arrives late.
    - ``rate``: the peak request rate of an HTTP probe.
    - ``name``: the probe's name in results. The default is derived from the probe's address.
    - ``limits``: everything that it accepts. ``with_limits`` builds the same probe with others.
    """

    configured: ConfiguredProbe
    tolerated: bool = False
    grace: float | None = None
    lag: float = 0.0
    rate: int = RATE
    name: str = ""
    limits: ProbeLimits | None = None
    with_limits: Callable[[ProbeLimits], SteadyStateProbe] | None = None


class SteadyState(Value):
    """The steady-state probes of one monkey, game day or step. Calling the object runs each probe once.

    ``default_target`` provides the values for query placeholders if the caller passes no targets.
    """

    probes: tuple[SteadyStateProbe, ...]
    prober: ProbeRunner
    clock: Clock
    default_target: Target = ANY_TARGET

    def __call__(self, targets: Sequence[Target]) -> list[Answer]:
        """Run the probes and return their results.

        A probe that depends on the target, such as one with placeholders in its URL, returns one result per target.
        Targets that produce the same request share a result. Any other probe returns a single result.
        """
        checks = self._checks(targets)
        timestamp = round(self.clock.now().timestamp(), 1)
        requests = [check for _, check in checks.values() if isinstance(check, ProbeRequest)]
        results = iter(self.prober.run_again(requests))

        measurements = []
        for name, (probe, check) in checks.items():
            if isinstance(check, ProbeRequest):
                measurements.append(_measurement(probe, name, check.limit, next(results), timestamp))
            else:  # the check is already a result, because it needed no request
                measurements.append(_measurement(probe, name, Limit(), check, timestamp))
        return measurements

    def split(self) -> tuple[SteadyState, list[RequestSource]]:
        """Split off the HTTP probes, so that their requests can be sent at their own rate.

        Return a copy of this object without the HTTP probes, and one ``RequestSource`` for each HTTP probe.
        """
        sources = list[RequestSource]()
        for name, (probe, check) in self._checks(()).items():
            page = probe.configured.probe
            if isinstance(page, WebPageProbe) and isinstance(check, ProbeRequest):
                template = _measurement(probe, name, check.limit, ProbeResult(fine=True, words=""), 0.0)
                sources.append(
                    RequestSource(template, page.send, page.server.timeout, probe.rate, read_stalls=STALLS.read)
                )
        others = tuple(probe for probe in self.probes if not isinstance(probe.configured.probe, WebPageProbe))
        return replace(self, probes=others), sources

    def limits(self, targets: Sequence[Target]) -> dict[str, ProbeLimits]:
        """Return each probe's limits, by the name that it has for these targets."""
        return {name: probe.limits for name, (probe, _) in self._checks(targets).items() if probe.limits}

    def tightened(self, required: Iterable[RequiredLimits], targets: Sequence[Target]) -> SteadyState:
        """Return a copy whose probes also have the limits that are required for their names."""
        keys = {name: probe.configured.name for name, (probe, _) in self._checks(targets).items()}
        probes = {probe.configured.name: probe for probe in self.probes}
        for failed in required:
            probe = probes.get(keys.get(failed.probe, ""))
            if probe and probe.limits and probe.with_limits:
                stricter = probe.with_limits(probe.limits.tightened(failed.limits))
                probes[probe.configured.name] = replace(stricter, name=probe.name)
        return replace(self, probes=tuple(probes.values()))

    def _checks(self, targets: Sequence[Target]) -> dict[str, tuple[SteadyStateProbe, ProbeRequest | ProbeResult]]:
        """Return the checks to run for these targets, without duplicates, as ``{display name: (probe, check)}``."""
        distinct: dict[object, tuple[SteadyStateProbe, ProbeRequest | ProbeResult]] = {}
        for probe in self.probes:
            for target in targets or [self.default_target]:
                check = probe.configured.probe.check_for(target)
                # Targets with the same request share one check. A check that needs no request is kept per target.
                key = check.key if isinstance(check, ProbeRequest) else (probe.configured.name, target.id)
                distinct.setdefault((probe.name, key), (probe, check))

        named: dict[str, tuple[SteadyStateProbe, ProbeRequest | ProbeResult]] = {}
        for probe, check in distinct.values():
            default_name = check.where if isinstance(check, ProbeRequest) else probe.configured.name
            name = _unique_name(probe.name or default_name, probe.configured.name, taken=named)
            named[name] = (probe, check)
        return named


def _unique_name(name: str, configuration_key: str, taken: Container[str]) -> str:
    """Return ``name``, or if it is taken, the first free one of ``name (key)``, ``name (key, 2)`` and so on.

    Names collide because they omit details, such as a URL's path. No check may replace another.
    """
    if name not in taken:
        return name
    candidate = f"{name} ({configuration_key})"
    number = 1
    while candidate in taken:
        number += 1
        candidate = f"{name} ({configuration_key}, {number})"
    return candidate


def _measurement(probe: SteadyStateProbe, name: str, limit: Limit, result: ProbeResult, at: float) -> Answer:
    sample = Sample(at, result.value, None if result.doubt else result.fine)
    return Answer(
        probe=name,
        sample=sample,
        limit=limit.words,
        low=limit.low,
        high=limit.high,
        unit=limit.unit,
        tolerated=probe.tolerated,
        detail=result.words,
        grace=probe.grace,
        limits=probe.limits,
        lag=probe.lag + result.lag,
        age=result.age,
        caveat=result.caveat,
        routing=result.routing,
    )
