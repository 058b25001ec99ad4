"""Report the comparison of two releases as HTML or JSON, starting with the verdict and the worst metrics."""

import json
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import batched
from typing import Literal

import msgspec

from simian_army.core.util.text import counted, decimal_text, span
from simian_army.core.util.values import Value, replace
from simian_army.judge.differences import FURTHEST, in_units, margin
from simian_army.judge.losses.totals import Losses
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.model import Metric, MetricStatus, Series, Verdict
from simian_army.judge.two_releases import Compared, MetricRow, worst_first
from simian_army.judge.words import RESULTS, WORST_FIRST, difference_text, release_text, rounded, value_text
from simian_army.report.charts import Axis
from simian_army.report.comparison_charts import Lines, loss_chart, release_chart
from simian_army.report.model import STATUS_OF_METRIC, STATUS_OF_VERDICT
from simian_army.report.templating import render
from simian_army.report.words import STATUS_WORDS, period_text

DRAWN = 50
"""The maximum number of metrics to chart.

Metrics with the worst results take priority, and those without data are skipped.
"""

MOST_POINTS = 100
"""The maximum number of points per line in a chart.

If there are more samples than this, each point shows the mean of several samples.
"""

DIGITS = 5

DATES = (datetime(1980, 1, 1, tzinfo=UTC).timestamp(), datetime(9000, 1, 1, tzinfo=UTC).timestamp())
"""The range of sample times that are treated as dates. Other values are row numbers or seconds since a test began."""


class Summed(Value, omit_defaults=True):
    """How much a metric has changed in total over several releases, for display on the comparison page.

    ``since`` is the release from which the change is measured; an empty string means the baseline release. See ``Loss``
    for the other fields.
    """

    status: MetricStatus
    difference: float | None = None
    low: float | None = None
    high: float | None = None
    since: str = ""


class PageMetric(Value, omit_defaults=True):
    """One metric on the comparison page. Most fields are copied from its ``MetricResult``.

    - ``new``, ``old``: the metric's median in the new and the old release.
    - ``lines``: the data for the metric's chart; None if it has no chart.
    - ``reason``: an explanation of the status. It is included only if the metric has a chart or ``difference`` is None.
    """

    name: str
    status: MetricStatus
    allowed: str
    new: float | None = None
    old: float | None = None
    difference: float | None = None
    low: float | None = None
    high: float | None = None
    reason: str = ""
    loss: Summed | None = None
    lines: Lines | None = None


class Page(Value):
    """The data for a page that compares two releases. It is rendered as HTML or serialised directly as JSON.

    - ``start``: the start time of the first sample; None if the samples have no dates.
    - ``every``: the interval between samples, in seconds.
    - ``losses``: chart data that shows how metrics changed over a series of releases. For a metric that has no chart,
      the page shows only the total change (``PageMetric.loss``).
    """

    verdict: Verdict
    reason: str
    score: float
    new: str
    old: str
    samples: int
    start: datetime | None
    every: float | None
    samples_per_point: int
    notes: Sequence[str]
    losses: Losses | None
    metrics: Sequence[PageMetric]


def write_page(compared: Compared, form: Literal["html", "json"]) -> str:
    """Render a comparison of two releases as HTML or JSON.

    Even with 2,000 metrics, the output stays below 1 MB, no matter how many samples each metric has.
    """
    rows = worst_first(compared)
    page = _page(compared, rows)
    if form == "json":
        return json.dumps(msgspec.to_builtins(page), separators=(",", ":")) + "\n"
    return _html(page, rows)


# --- page content


def _page(compared: Compared, rows: Sequence[MetricRow]) -> Page:
    judgement = compared.judgement
    measured = compared.measured
    losses = compared.losses
    size = math.ceil(judgement.samples / MOST_POINTS) or 1
    with_data = [row for row in rows if row.affected is not None or row.unaffected is not None]
    lines = {row.metric.name: _lines(compared, row.metric, size) for row in with_data[:DRAWN]}
    new, old = (losses.new, losses.old) if losses else measured.releases
    buckets = measured.buckets if _has_dates(measured.buckets) else None
    return Page(
        judgement.verdict,
        judgement.reason,
        judgement.score,
        new,
        old,
        judgement.samples,
        start=datetime.fromtimestamp(buckets.start, UTC) if buckets else None,
        every=buckets.length if buckets else None,
        samples_per_point=size,
        notes=compared.notes(),
        losses=losses and replace(losses, metrics=tuple(loss for loss in losses.metrics if loss.line)),
        metrics=[_metric(row, lines.get(row.metric.name), losses.baseline if losses else "") for row in rows],
    )


def _has_dates(buckets: Buckets | None) -> bool:
    return buckets is not None and DATES[0] <= buckets.start < buckets.end <= DATES[1]


def _metric(row: MetricRow, lines: Lines | None, baseline: str) -> PageMetric:
    result = row.result
    loss = row.loss
    new, old, difference, low, high = _short((row.affected, row.unaffected, result.difference, result.low, result.high))
    summed = None
    if loss:
        total, least, most = _short((loss.difference, loss.low, loss.high))
        summed = Summed(loss.status, total, least, most, "" if loss.since == baseline else loss.since)
    reason = result.reason if lines or difference is None else ""
    return PageMetric(result.name, result.status, row.allowed, new, old, difference, low, high, reason, summed, lines)


def _lines(compared: Compared, metric: Metric, size: int) -> Lines:
    measured = compared.measured
    new, old = (_means(group[metric.name], size) for group in (measured.affected, measured.unaffected))
    limit = [] if metric.name in compared.preset else [_limit(metric, value) for value in old]
    return Lines(_short(new), _short(old), _short(limit))


def _means(series: Series, size: int) -> Series:
    """Return the mean of each consecutive group of ``size`` samples, or None for a group without data."""
    parts = (
        [value for value in batch if value is not None and abs(value) <= FURTHEST]
        for batch in batched(series, size, strict=False)
    )
    return [sum(part) / len(part) if part else None for part in parts]


def _limit(metric: Metric, old: float | None) -> float | None:
    """Return the worst acceptable value for the new release, given the old release's value; None if it is undefined."""
    if old is None or (metric.absolute is None and old < 0):
        return None
    allowed = in_units(metric, margin(metric))
    return min(old * allowed, FURTHEST) if metric.absolute is None else old + allowed


def _short(values: Iterable[float | None]) -> list[float | None]:
    return [None if value is None else rounded(value, DIGITS) for value in values]


# --- HTML


def _html(page: Page, rows: Sequence[MetricRow]) -> str:
    metrics = {row.metric.name: row.metric for row in rows}
    has_sums = page.losses is not None and len(page.losses.releases) > 1  # one release needs no cumulative view
    lost = page.losses.metrics if page.losses and has_sums else ()
    status = STATUS_OF_VERDICT[page.verdict]
    labels = _time_labels(page)
    pairs = list(zip(rows, page.metrics, strict=True))
    return render(
        "comparison.html",
        page=page,
        title=f"{release_text(page.new)} against {release_text(page.old)}",
        status=status,
        word=STATUS_WORDS[status],
        statuses=STATUS_OF_METRIC,
        results=RESULTS,
        facts=_facts(page, rows, has_sums=has_sums),
        has_sums=has_sums,
        losses_first=bool(lost) and lost[0].status == "harmed" and rows[0].result.status != "harmed",
        lost=[(loss, loss_chart(metrics[loss.name], loss)) for loss in lost],
        by_release=[
            {point.release: difference_text(metrics[loss.name], point.difference) for point in loss.line}
            for loss in lost
        ],
        drawn=[
            (shown, _loss_text(row.metric, shown.loss), release_chart(shown.name, shown.lines, labels))
            for row, shown in pairs
            if shown.lines
        ],
        others=[_cells(row.metric, shown, has_sums=has_sums) for row, shown in pairs if not shown.lines],
    )


def _facts(page: Page, rows: Sequence[MetricRow], *, has_sums: bool) -> Mapping[str, str]:
    facts = {"Compared with the old release": _counted(row.result.status for row in rows)}
    if has_sums:
        facts["Compared with the baseline"] = _counted(row.loss.status for row in rows if row.loss)
    facts["Samples"] = str(page.samples)
    if page.start and page.every:
        every = timedelta(seconds=page.every)
        facts["Samples"] += f", {f'{decimal_text(page.every, 3)} s' if page.every % 1 else span(every)} apart"
        facts["When"] = period_text(page.start, page.start + every * page.samples)
    return facts


def _counted(statuses: Iterable[MetricStatus]) -> str:
    """Summarise metric results, for example ``3 metrics: 1 failed, 2 passed``."""
    counts = Counter(statuses)
    parts = ", ".join(f"{counts[status]} {RESULTS[status]}" for status in WORST_FIRST if counts[status])
    return f"{counted(counts.total(), 'metric')}: {parts}"


def _time_labels(page: Page) -> Sequence[str]:
    if page.start is None or page.every is None:
        return "sample 1", f"sample {page.samples}"
    end = page.start.timestamp() + page.every * page.samples
    return Axis(page.start.timestamp(), end, end).labels()


def _cells(metric: Metric, shown: PageMetric, *, has_sums: bool) -> Sequence[str]:
    difference = shown.reason if shown.difference is None else difference_text(metric, shown.difference)
    cells = [shown.name, RESULTS[shown.status], value_text(shown.new), value_text(shown.old), difference, shown.allowed]
    return [*cells, _loss_text(metric, shown.loss)] if has_sums else cells


def _loss_text(metric: Metric, loss: Summed | None) -> str:
    if loss is None or loss.difference is None:
        return "unknown"
    since = f" (only since {release_text(loss.since)})" if loss.since else ""
    return f"{RESULTS[loss.status]}, {difference_text(metric, loss.difference)}{since}"
