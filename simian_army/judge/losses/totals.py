"""Compute each metric's cumulative regression (loss) since the baseline release, and its effect on the verdict.

Absolute changes are summed. Relative changes compound, so they are summed as log ratios. Each comparison has an
independent error, so the margins of error are combined as the square root of the sum of their squares.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import takewhile
from statistics import NormalDist
from typing import Literal

from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value, replace
from simian_army.judge.conclusions import SURE
from simian_army.judge.differences import FURTHEST_RATIO, in_units, margin
from simian_army.judge.judge import judgement as judge_results
from simian_army.judge.losses.history import Chain, Change, Entry, History, chain_to
from simian_army.judge.model import Judgement, Metric, MetricResult, MetricStatus, Rules, Verdict
from simian_army.judge.words import (
    WORST_FIRST,
    allowed_text,
    difference_text,
    release_text,
    rounded,
    times_allowed,
)

LINES = 10
"""The maximum number of metrics that get a trend line across releases. The worst metrics are chosen."""

DIGITS = 6

BEST_FIRST: Sequence[Verdict] = ("pass", "inconclusive", "fail")


class Point(Value):
    """A point on a trend line: a metric's cumulative change up to ``release``, with its 98 % confidence interval."""

    release: str
    difference: float
    low: float
    high: float


class Loss(Value):
    """A metric's cumulative change from the baseline to the new release.

    The status and the numeric fields have the same meaning as in ``MetricResult``.

    - ``since``: the release that the change is measured from. This is the baseline, or a later release if the metric is
      new or has a gap in its data.
    - ``past_since``: the first release from which the change stayed above the threshold; empty unless the metric
      has failed.
    - ``line``: the trend line, with one point for each release after ``since``. It is set only for the ``LINES``
      metrics with the worst results.
    """

    name: str
    status: MetricStatus
    reason: str
    since: str = ""
    difference: float | None = None
    low: float | None = None
    high: float | None = None
    past_since: str = ""
    line: tuple[Point, ...] = ()


class Losses(Value):
    """The cumulative change in every metric between the ``baseline`` release and the ``new`` release.

    ``old`` is the release immediately before ``new``.

    - ``is_good``: True if the baseline was marked as good, and False if it is just the oldest known predecessor.
    - ``releases``: the releases after the baseline, up to the new one. If the new release is itself the baseline,
      ``metrics`` is empty.
    - ``metrics``: the change in each metric, worst first.
    - ``notes``: caveats for the reader, such as a gap in the history.
    """

    new: str
    old: str
    baseline: str
    is_good: bool
    releases: tuple[str, ...]
    metrics: tuple[Loss, ...]
    notes: tuple[str, ...] = ()

    @property
    def summary(self) -> str:
        """Return a heading that names the baseline, the new release and the number of releases between them."""
        new = release_text(self.new)
        baseline = release_text(self.baseline)
        if not self.releases:
            return (
                f"{new} is {'marked as good' if self.is_good else 'the baseline'}: later releases are compared with it"
            )
        which = " (marked as good)" if self.is_good else ""
        count = counted(len(self.releases), "release")
        return f"Cumulative change over {count}, from the baseline {baseline}{which} to {new}"


class Totals(Value):
    """The result of combining the latest release comparison with earlier ones.

    - ``entry``: the record to add to the history.
    - ``losses``: how much each metric has changed in total since the baseline release.
    - ``judgement``: the verdict after taking those totals into account.
    """

    entry: Entry
    losses: Losses
    judgement: Judgement


def add_up(
    judgement: Judgement,
    metrics: Sequence[Metric],
    releases: tuple[str, str],
    history: History,
    rules: Rules | None = None,
) -> Totals:
    """Combine a comparison's result with those of earlier releases. ``releases`` is ``(new name, old name)``.

    A metric fails if its cumulative regression clearly exceeds its threshold, under the same ``rules`` as in a single
    comparison. The history can only make the verdict worse, never better.
    """
    pairs = list(zip(metrics, judgement.metrics, strict=True))
    changes = {metric.name: change for metric, result in pairs if (change := _change(metric, result))}
    entry = Entry(*releases, judgement.verdict, changes)
    chain = chain_to(entry.new, history.with_entry(entry))
    caution = _caution(len(metrics))
    found = [(metric, _total(metric, result, chain, caution)) for metric, result in pairs] if chain.entries else []
    if found:
        judgement = _with_losses(judgement, metrics, [total for _, total in found], rules or Rules())
    ordered = sorted(((metric, total.loss) for metric, total in found), key=lambda pair: _rank(*pair))
    worst = tuple(
        replace(loss, line=_line(metric, chain)) if number < LINES else loss
        for number, (metric, loss) in enumerate(ordered)
    )
    names = tuple(each.new for each in chain.entries)
    losses = Losses(*releases, chain.baseline, chain.is_good, names, worst, tuple(_notes(chain, worst)))
    return Totals(replace(entry, verdict=judgement.verdict), losses, judgement)


class _Total(Value):
    """A metric's cumulative change. ``is_fatal`` is True if it is large enough to fail the comparison on its own."""

    loss: Loss
    is_fatal: bool = False


class _Sum(Value):
    """How much a metric has worsened over a series of releases, with a confidence interval.

    The values are log ratios, or plain differences if the threshold is absolute. Higher is worse.
    """

    typical: float
    low: float
    high: float


def _kind(metric: Metric) -> Literal["ratio", "amount"]:
    return "ratio" if metric.absolute is None else "amount"


def _change(metric: Metric, result: MetricResult) -> Change | None:
    if result.difference is None or result.low is None or result.high is None:
        return None
    return Change(_kind(metric), *(rounded(value, DIGITS) for value in (result.difference, result.low, result.high)))


def _notes(chain: Chain, losses: Sequence[Loss]) -> Iterator[str]:
    baseline = release_text(chain.baseline)
    if chain.gap:
        yield f"{release_text(chain.gap)}, so regressions are measured from {baseline} instead"
    partial = [loss.name for loss in losses if loss.since != chain.baseline]
    if partial and len(chain.entries) > 1:
        listed = join_first(partial, 3)
        yield f"these metrics are new or have gaps, so they cannot be compared with {baseline}: {listed}"


def _rank(metric: Metric, loss: Loss) -> tuple[bool, int, float]:
    """Return a sort key that puts the metric with the worst cumulative regression first.

    Trend lines are drawn for the top-ranked metrics. Metrics whose cumulative change is unknown come last, because
    there is nothing to plot.
    """
    return loss.difference is None, WORST_FIRST.index(loss.status), -times_allowed(metric, loss.difference)


def _caution(metrics: int) -> float:
    """Return the factor by which to widen each metric's confidence interval.

    Testing more metrics makes a false positive more likely, and wider intervals offset this (Bonferroni correction).
    """
    normal = NormalDist()
    return normal.inv_cdf(SURE / max(metrics, 1)) / normal.inv_cdf(SURE)


def _known(metric: Metric, chain: Chain) -> Sequence[Entry]:
    """Return the comparisons that count towards this metric's cumulative change, oldest first.

    We work backwards from the newest comparison, and stop where the metric is missing or its threshold switches between
    relative and absolute.
    """

    def has_it(entry: Entry) -> bool:
        return metric.name in entry.changes and entry.changes[metric.name].kind == _kind(metric)

    return [*takewhile(has_it, reversed(chain.entries))][::-1]


def _sums(metric: Metric, entries: Sequence[Entry]) -> list[_Sum]:
    """Return the metric's cumulative regression after each release in ``entries``."""
    sign = 1 if metric.worse == "higher" else -1
    total = below = above = 0.0
    sums = []
    for entry in entries:
        change = entry.changes[metric.name]
        values = (change.low, change.typical, change.high)
        low, typical, high = sorted(sign * (math.log(value) if change.kind == "ratio" else value) for value in values)
        total = total + typical
        below = math.hypot(below, typical - low)
        above = math.hypot(above, high - typical)
        sums.append(_Sum(total, total - below, total + above))
    return sums


def _point(metric: Metric, release: str, found: _Sum) -> Point:
    most = FURTHEST_RATIO if metric.absolute is None else math.inf
    typical, *ends = (in_units(metric, max(-most, min(most, each))) for each in (found.typical, found.low, found.high))
    return Point(release, *(rounded(value, DIGITS) for value in (typical, *sorted(ends))))


def _line(metric: Metric, chain: Chain) -> tuple[Point, ...]:
    entries = _known(metric, chain)
    return tuple(_point(metric, entry.new, found) for entry, found in zip(entries, _sums(metric, entries), strict=True))


def _total(metric: Metric, result: MetricResult, chain: Chain, caution: float) -> _Total:
    """Return a metric's cumulative change since the baseline. ``result`` is from the current comparison."""
    entries = _known(metric, chain)
    if not entries:
        reason = f"the total change is unknown, because there is no result for {release_text(chain.entries[-1].new)}"
        return _Total(Loss(metric.name, "missing", reason))
    sums = _sums(metric, entries)
    allowed = margin(metric)
    found = sums[-1]
    since = entries[0].old
    certain = found.typical - caution * (found.typical - found.low)
    status: MetricStatus = "harmed" if certain > allowed else "ok" if found.high < allowed else "inconclusive"
    is_large = metric.absolute is None and certain > max(math.log(metric.fatal), allowed)
    is_fatal = is_large or (metric.fails_if_certain and status == "harmed")
    if len(entries) == 1 and entries[0].changes[metric.name] == _change(metric, result):
        # Only one comparison, so keep the result that was computed from its samples.
        status = result.status
        is_fatal = result.is_fatal
    past = len([*takewhile(lambda each: each.typical > allowed, reversed(sums))])
    past_since = entries[-past].new if past and status == "harmed" else ""
    point = _point(metric, entries[-1].new, found)
    typical, low, high = (difference_text(metric, value) for value in (point.difference, point.low, point.high))
    parts = [
        (
            f"{typical} since {since} (confidence interval: {low} to {high}); the maximum allowed change is "
            f"{allowed_text(metric)}"
        )
    ]
    if past_since:
        parts.append(f"over the threshold since {past_since}")
    if status == "inconclusive" and found.low > allowed:
        parts.append("this may be due to chance: comparing several metrics makes false positives more likely")
    if since != chain.baseline:
        parts.append(
            f"the cumulative change is measured from release {since}, because that release has no usable result for "
            "this metric"
        )
    reason = release_text("; ".join(parts))
    loss = Loss(metric.name, status, reason, since, point.difference, point.low, point.high, past_since)
    return _Total(loss, is_fatal)


def _with_losses(own: Judgement, metrics: Sequence[Metric], totals: Sequence[_Total], rules: Rules) -> Judgement:
    """Adjust this release's judgement (``own``) for regressions that have built up over several releases."""
    results = [_counted(result, total) for result, total in zip(own.metrics, totals, strict=True)]
    added = [result for result, before in zip(results, own.metrics, strict=True) if result is not before]
    if not added or own.verdict == "fail":
        return own
    found = judge_results(metrics, results, replace(rules, planned=own.samples), own.samples, stop=None)
    if BEST_FIRST.index(found.verdict) < BEST_FIRST.index(own.verdict):
        return replace(own, reason=f"{own.reason}; {added[0].name}: {added[0].reason}")
    is_named = any(result.reason in found.reason for result in added)
    reason = (
        found.reason
        if is_named
        else f"{found.reason}; regressions have accumulated over several releases in {len(added)} of the metrics"
    )
    return replace(own, verdict=found.verdict, reason=reason, score=min(own.score, found.score))


def _counted(result: MetricResult, total: _Total) -> MetricResult:
    """Return the result that counts towards the verdict for one metric.

    This is normally ``result``, which covers only the latest release. If the regression across all releases (``total``)
    is more severe, return a failing result that describes that regression instead.
    """
    loss = total.loss
    if loss.status != "harmed" or (result.status == "harmed" and (result.is_fatal or not total.is_fatal)):
        return result
    reason = f"cumulative regression of {loss.reason}"
    return replace(result, status="harmed", reason=reason, difference=loss.difference, is_fatal=total.is_fatal)
