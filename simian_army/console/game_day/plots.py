"""Plot the probe measurements that a game day has recorded so far.

A probe can belong to the whole game day, to one step, or to the monkey that a step runs.
"""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from xml.etree.ElementTree import Element

from simian_army.console.game_day.headline import RUNNING
from simian_army.console.game_day.shown_day import ShownDay
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import SteadyStateData
from simian_army.core.util.values import Value
from simian_army.report.charts import Axis, Scale, drawing, limits_in_sight, number_text, plotted_samples, probe_chart
from simian_army.report.model import MeasuredProbe
from simian_army.report.runs import read_probes
from simian_army.report.words import result_parts, samples_of
from simian_army.results.base.measurements import Sample
from simian_army.results.base.phrases import monkey_text
from simian_army.results.base.result import sentence


class Plot(Value):
    """The plot of one probe's measurements.

    - ``owner``: what the probe belongs to, such as ``step 2``.
    - ``value``: the latest sample, or the final result.
    - ``limits``: each limit line's position, as a percentage from the top, and its label.
    - ``scale``: the labels at the top and bottom of the y-axis.
    """

    name: str
    owner: str
    look: str
    value: str
    text: str
    chart: Element
    limits: Sequence[tuple[float, str]]
    scale: tuple[str, str]


def plots_of(shown: ShownDay, axis: Axis) -> list[Plot]:
    """Return a plot for each probe, with the faults of all steps drawn in the background."""
    return [
        _plot(shown, probe, owner, axis, is_over=events[-1].phase is Phase.CONCLUDED or not shown.is_live)
        for owner, events in _by_owner(shown).items()
        for probe in read_probes(events)
        if samples_of(probe)
    ]


def _by_owner(shown: ShownDay) -> dict[str, list[AuditEvent]]:
    found: dict[str, list[AuditEvent]] = {}
    events = [*shown.events, *(event for run in shown.runs.values() for event in run)]
    for event in sorted(events, key=lambda event: event.seq):
        if event.phase in (Phase.MEASURED, Phase.CONCLUDED):
            step = SteadyStateData.of(event).step
            own = f"step {step}" if step else "the whole game day"
            owner = own if event.run == shown.progress.id else monkey_text(event.entry)
            found.setdefault(owner, []).append(event)
    return found


def _plot(shown: ShownDay, probe: MeasuredProbe, owner: str, axis: Axis, *, is_over: bool) -> Plot:
    samples = plotted_samples(probe)
    last = probe.measured[-1]
    bounds = {"exactly": last.low} if last.low == last.high else {"at most": last.high, "at least": last.low}
    numbers = [sample.value for sample in samples if sample.value is not None]
    drawn = limits_in_sight((limit for limit in bounds.values() if limit is not None), numbers, last.unit)
    limits = {word: limit for word, limit in bounds.items() if limit is not None and limit in drawn}
    scale = Scale.around(numbers, drawn)
    problems = "; ".join(_problems(shown, samples))
    expected = last.limit and f"Expected: {last.limit}"
    if is_over:
        value, reason = result_parts(probe)
        look = str(probe.status)
        value = value.capitalize()
        parts = [reason, expected]
    else:
        newest = samples[-1]
        look = {True: RUNNING, False: "failed", None: "inconclusive"}[newest.fine]
        value = f"{_answer(newest, last.unit)} at {_time(shown, newest)}"
        parts = [expected, problems, "failures are tolerated" if last.tolerated else ""]
    values = (
        f"from {number_text(min(numbers), last.unit)} to {number_text(max(numbers), last.unit)}; " if numbers else ""
    )
    label = f"{probe.name} ({owner}) over time: {values}{problems or 'all samples passed'}"
    faults = [fault for found in shown.faults.values() for fault in found]
    plot = probe_chart(probe, faults, axis)
    chart = drawing(label, *plot.svg)
    labels = [(scale.place(limit), f"{word} {number_text(limit, last.unit)}") for word, limit in limits.items()]
    return Plot(
        probe.name,
        owner,
        look,
        value,
        " ".join(map(sentence, filter(None, parts))),
        chart,
        labels,
        (plot.top, plot.bottom),
    )


def _problems(shown: ShownDay, samples: Sequence[Sample]) -> Iterator[str]:
    for word, fine in (("failed", False), ("missing", None)):
        if found := [sample for sample in samples if sample.fine is fine]:
            yield f"{len(found)} of {len(samples)} samples {word}, most recently at {_time(shown, found[-1])}"


def _answer(sample: Sample, unit: str) -> str:
    word = {True: "Passing", False: "Failing", None: "No response"}[sample.fine]
    return word if sample.value is None else f"{word}: {number_text(sample.value, unit)}"


def _time(shown: ShownDay, sample: Sample) -> str:
    return shown.time(datetime.fromtimestamp(sample.at, UTC))
