"""Compare the metrics of two releases, add the result to a history, and produce a table row for each metric."""

import hashlib
import json
import math
import statistics
from collections.abc import Mapping, Sequence
from datetime import datetime

from simian_army.core.util.values import Value, replace
from simian_army.judge import kayenta
from simian_army.judge.judge import judge_series
from simian_army.judge.losses.history import Entry, HistoryStore
from simian_army.judge.losses.names import Naming, find_good, name_releases
from simian_army.judge.losses.totals import Loss, Losses, add_up
from simian_army.judge.metrics.allowance import Allowance
from simian_army.judge.metrics.releases import Measured
from simian_army.judge.model import FATAL, Judgement, Metric, MetricResult, Role, Series
from simian_army.judge.words import WORST_FIRST, allowed_text, times_allowed

USUAL = Allowance()
"""The default regression threshold, which allows a metric to increase by 10 %."""

NOTHING = "nothing"
"""The text that the results table shows when a metric is not allowed to get worse at all.

This applies to metrics that use the default settings from Kayenta (Spinnaker's canary analysis service), where any
statistically significant regression is a failure.
"""

FEW = 4
"""If a comparison has at most this many metrics, all of them must pass for the release to pass.

One failing metric then fails the release, and one inconclusive metric prevents a pass. This rule becomes too strict as
metrics are added: a harmless release passes 83 % of the time with one metric, 52 % with 4, and only 15 % with 10.
Larger comparisons therefore allow one metric in 5 to be inconclusive, which gives pass rates of 84 % with 5 metrics and
80 % with 10. One metric still fails them if its regression is certain.
"""


class Compared(Value):
    """The data and result of comparing two releases.

    ``metrics`` is in the same order as ``judgement.metrics``.

    - ``losses``: the regressions that have built up over several releases; None if there is no release history.
    - ``preset``: the metrics that have no configured threshold, and so use the defaults of the Kayenta canary judge.
    """

    measured: Measured
    metrics: Sequence[Metric]
    judgement: Judgement
    losses: Losses | None = None
    preset: frozenset[str] = frozenset()

    def notes(self) -> list[str]:
        """Return the notes to show with the verdict, such as why data is missing."""
        unknown = [result.name for result in self.judgement.metrics if result.status == "missing"]
        return [*self.measured.notes, *self.measured.hints(unknown), *(self.losses.notes if self.losses else ())]


class MetricRow(Value):
    """One metric's row in the results table.

    - ``affected``: the median for the new release.
    - ``unaffected``: the median for the old release.
    - ``allowed``: the metric's threshold.
    - ``loss``: the metric's total change over successive releases.
    """

    metric: Metric
    result: MetricResult
    affected: float | None
    unaffected: float | None
    allowed: str
    loss: Loss | None


def compare(measured: Measured, allowed: Mapping[str, Allowance], fatal: float = FATAL) -> Compared:
    """Compare two releases and return the result. ``allowed`` sets regression thresholds for individual metrics."""
    names = list(measured.affected)
    role: Role = "guard" if len(names) <= FEW else "scored"
    metrics = [
        replace(
            allowed.get(name, USUAL).metric(name, role),
            group=measured.queries.get(name, ""),
            fatal=fatal,
            fails_if_certain=True,
            required=not measured.is_idle(name),
        )
        for name in names
    ]
    return Compared(measured, metrics, judge_series(metrics, *_groups(measured)))


def compare_as_kayenta(measured: Measured, allowed: Mapping[str, Allowance]) -> Compared:
    """Compare two releases using Kayenta's rules, which support only percentage thresholds."""
    metrics = [allowed.get(name, USUAL).metric(name, "scored") for name in measured.affected]
    preset = frozenset(measured.affected) - frozenset(allowed)
    return Compared(measured, metrics, kayenta.judge_series(metrics, *_groups(measured), preset=preset), preset=preset)


def add_to_history(compared: Compared, store: HistoryStore, naming: Naming, now: datetime) -> Compared:
    """Store a comparison in the history, and return it with an updated judgement.

    The updated judgement includes the regressions that have accumulated since the baseline release.

    Raises:
        UsageError: the requested baseline release (``naming.good``) is unknown. Nothing is stored in that case.
        SimianError: the history cannot be read or written.
    """
    measured = compared.measured
    history = store.read()
    digest = hashlib.sha256(json.dumps(_groups(measured)).encode()).hexdigest()[:16]
    is_repeated = bool(history.entries) and _is_same_release(history.entries[-1], measured, digest)
    names = name_releases(measured.releases, naming, history, is_repeated=is_repeated)
    good = naming.good and find_good(naming.good, measured.releases, names, history)
    known = history.with_good(good) if good else history
    totals = add_up(compared.judgement, compared.metrics, (names.new, names.old), known)
    store.add(replace(totals.entry, at=now, digest=digest))
    if good and known.good != history.good:
        store.name_good(good)
    begins = () if history.entries else ("this comparison is the first entry in the release history",)
    losses = replace(totals.losses, notes=(*begins, *names.notes, *totals.losses.notes))
    return replace(compared, judgement=totals.judgement, losses=losses)


def worst_first(compared: Compared) -> list[MetricRow]:
    """Return a row for each metric, worst first.

    Metrics that fail this comparison come first, followed by those whose total change since the baseline release
    exceeds the threshold.
    """
    measured = compared.measured
    losses = {loss.name: loss for loss in compared.losses.metrics} if compared.losses else {}
    rows = [
        MetricRow(
            metric,
            result,
            _median(measured.affected[metric.name]),
            _median(measured.unaffected[metric.name]),
            NOTHING if metric.name in compared.preset else allowed_text(metric),
            losses.get(metric.name),
        )
        for metric, result in zip(compared.metrics, compared.judgement.metrics, strict=True)
    ]
    return sorted(rows, key=_rank)


def _groups(measured: Measured) -> tuple[list[Series], list[Series]]:
    return list(measured.affected.values()), [measured.unaffected[name] for name in measured.affected]


def _is_same_release(last: Entry, measured: Measured, digest: str) -> bool:
    """Return whether this comparison measures the same release as the previous comparison.

    That is the case if the samples are identical, or if they come from a server and the two periods overlap. Each
    comparison period covers a single release, so overlapping periods must belong to the same release. Overlap is
    ignored for files, whose timestamps may be synthetic.
    """
    began = measured.buckets.start if measured.buckets and measured.queries else math.inf
    return last.digest == digest or (last.at is not None and began < last.at.timestamp())


def _median(series: Series) -> float | None:
    values = [value for value in series if value is not None and math.isfinite(value)]
    middle = statistics.median(values) if values else None
    return middle if middle is None or math.isfinite(middle) else statistics.median_low(values)


def _rank(row: MetricRow) -> tuple[bool, bool, bool, int, float]:
    status = row.result.status
    difference = row.result.difference
    has_lost = row.loss is not None and row.loss.status == "harmed"
    is_idle = status == "missing" and not row.metric.required
    is_from_zero = status == "harmed" and difference is None
    times = math.inf if is_from_zero else times_allowed(row.metric, difference)
    return status != "harmed", status != "harmed" and not has_lost, is_idle, WORST_FIRST.index(status), -times
