"""The types that describe a run's steady state: its probes' measurements, and whether the steady state held.

Both are stored in the ledger for use in reports: each ``Measurement`` in a MEASURED event, and the ``Conclusion`` in
the final CONCLUDED event.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Literal, Protocol, runtime_checkable

import msgspec

from simian_army.core.evidence.alerts import AlertRouting
from simian_army.core.evidence.probe_limits import ProbeLimits, RequiredLimits
from simian_army.core.model.entities import Json, Target
from simian_army.core.util.conversion import convert
from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import Value
from simian_army.results.base.sent_requests import RequestSecond, RequestTotals

type Stage = Literal["before", "during", "after"]

STAGES: Sequence[Stage] = ("before", "during", "after")
type SteadyStateResult = Literal["held", "broken", "inconclusive"]

JUDGE = "judge"
"""The probe name under which metric comparisons (affected group versus control group) are recorded."""

WORST: Sequence[SteadyStateResult] = ("broken", "inconclusive", "held")
"""The possible steady-state results, from worst to best.

If a run's faults are injected at different times, its steady state is evaluated more than once, and the worst result
counts.
"""


class Sample(Value, array_like=True):
    """One probe result: its Unix time, its numeric value if it has one, and whether it passed (``fine``).

    ``fine`` is None if the probe got no result, which never counts as passing.
    """

    at: float
    value: float | None
    fine: bool | None


class Answer(Value):
    """The result of running a probe once.

    Besides the ``sample``, it carries the probe's name, limits and unit, which are documented in ``Measurement``.

    - ``detail``: a description of the result.
    - ``grace``: if set, the probe may fail during a fault, but must pass within this many seconds after the fault ends.
      If None, the probe must always pass.
    - ``lag``: how many seconds the probe continues after recovery, because its data arrives late.
    - ``requests``: the requests that the sample summarises.
    - ``limits``: everything that a configured probe accepts.
    - ``age``: how many seconds old the data is that decided this result.
    - ``caveat``: why the probe may miss harm, even if it passes.
    - ``routing``: whether an expected alert that is firing notifies anyone.
    """

    probe: str
    sample: Sample
    limit: str = ""
    low: float | None = None
    high: float | None = None
    unit: str = ""
    tolerated: bool = False
    detail: str = ""
    grace: float | None = None
    lag: float = 0.0
    requests: tuple[RequestSecond, ...] = ()
    limits: ProbeLimits | None = None
    age: float = 0.0
    caveat: str = ""
    routing: AlertRouting | None = None


type Measure = Callable[[Sequence[Target]], Sequence[Answer]]
"""A function that runs each steady-state probe once and returns the results.

It takes the faults' targets, which are used to fill in placeholders in the probes' queries.
"""


@runtime_checkable
class HasLimits(Protocol):
    """A ``Measure`` whose probes can be made as strict as those that failed an earlier run."""

    def limits(self, targets: Sequence[Target]) -> Mapping[str, ProbeLimits]:
        """Return each probe's limits, by the name that it has for these targets."""
        ...

    def tightened(self, required: Iterable[RequiredLimits], targets: Sequence[Target]) -> Measure:
        """Return a copy whose probes also have the limits that are required for their names."""
        ...


class Measurement(Value):
    """The samples that one probe took in one stage of a run: before, during or after the fault.

    The samples of a long stage are split across several ``Measurement`` objects.

    - ``probe``: the probe's display name, such as ``http https://shop.example/health``.
    - ``limit``: the expected value in words, such as ``at most 500 ms``. ``low``, ``high``: the numeric bounds, if any.
    - ``unit``: the unit of the values, such as ``ms``; empty if they have none.
    - ``tolerated``: if true, failures are recorded, but neither end the fault nor affect the result.
    - ``detail``: describes the last failed sample or, if none failed, the last sample that had no result. Empty if all
      samples passed.
    - ``requests``: request statistics for each second. If they are present, each sample is a median response time.
    """

    probe: str
    stage: Stage
    samples: tuple[Sample, ...]
    limit: str = ""
    low: float | None = None
    high: float | None = None
    unit: str = ""
    tolerated: bool = False
    detail: str = ""
    requests: tuple[RequestSecond, ...] = ()


class ProbeConclusion(Value, omit_defaults=True):
    """The result of one probe or metric over the whole run. A configured probe that failed has its ``limits``."""

    probe: str
    result: SteadyStateResult
    reason: str
    limits: ProbeLimits | None = None


class Conclusion(Value):
    """A run's steady-state result: ``held``, ``broken``, or ``inconclusive`` if neither could be established.

    - ``probes``: the result of each probe.
    - ``judge``: the comparison of affected and unaffected pods or instances, if any, as the fields of a ``Judgement``
      (see simian_army/judge/model.py). It includes the data needed to plot each metric over time.
    - ``requests``: request statistics for each probe that sent traffic.
    """

    result: SteadyStateResult
    reason: str
    probes: tuple[ProbeConclusion, ...] = ()
    judge: Json | None = None
    requests: tuple[RequestTotals, ...] = ()


class GroupComparison(Protocol):
    """Compares the pods or instances affected by a run's faults with the unaffected ones in the same workloads."""

    def add_fault(self, target: Target, others: Sequence[Target], group: Sequence[Target]) -> None:
        """Add a fault to the comparison.

        ``others`` are the targets that the fault affects in addition to ``target``. ``group`` lists the pods or
        instances of the target's workload.
        """
        ...

    def add_sample(self, stage: Stage, targets: Sequence[Target]) -> Answer:
        """Take one sample that compares the affected and unaffected pods or instances.

        ``targets`` are the targets of the faults injected so far.
        """
        ...

    def conclude(self) -> tuple[ProbeConclusion, Json]:
        """Return the overall result of the metric comparison, together with its details (a ``Judgement``) as JSON."""
        ...


def to_data(value: Measurement | Conclusion) -> dict[str, Any]:
    """Serialise a steady-state measurement or result for storage in a ledger event."""
    data: dict[str, Any] = msgspec.to_builtins(value)
    return data


def measurement_of(data: Json) -> Measurement:
    """Parse the data of a MEASURED event.

    Raises:
        msgspec.ValidationError: the data is malformed.
    """
    return convert(data, Measurement)


def measurements_in(measured: Iterable[Json]) -> Iterator[Measurement]:
    """Parse the data of MEASURED events, skipping malformed rows."""
    for data in measured:
        with suppress(msgspec.ValidationError):
            yield measurement_of(data)


def conclusion_of(data: Json) -> Conclusion:
    """Parse the data of a CONCLUDED event. Malformed data gives an inconclusive result."""
    try:
        return convert(data, Conclusion)
    except msgspec.ValidationError:
        return Conclusion("inconclusive", "the steady-state result cannot be read")


def values_in(measured: Sequence[Measurement], stage: Stage) -> str:
    """Summarise a probe's values in one stage of a run, for example ``12 to 40 ms``.

    If the probe failed at any point in the run, return the stage's failure count instead, such as ``2 of 15 failed``.
    """
    samples: list[Sample] = [sample for item in measured if item.stage == stage for sample in item.samples]
    if not samples:
        return "-"
    if any(second.failed for item in measured for second in item.requests):
        seconds = [second for item in measured if item.stage == stage for second in item.requests]
        sent = sum(second.sent for second in seconds) or len(samples)
        return f"{sum(second.failed for second in seconds)} of {sent} failed"
    if any(sample.fine is False for item in measured for sample in item.samples):
        return f"{sum(sample.fine is False for sample in samples)} of {len(samples)} failed"
    numbers = [sample.value for sample in samples if sample.value is not None]
    missing = sum(sample.fine is None for sample in samples)
    if not numbers:
        return "no response" if missing else "good"
    low, high = (decimal_text(number, 3) for number in (min(numbers), max(numbers)))
    unit = " ms" if measured[0].unit == "ms" else ""
    return (low if low == high else f"{low} to {high}") + unit + (f", {missing} missing" if missing else "")
