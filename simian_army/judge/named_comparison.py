"""Compare a new release with the old one, using the metrics collected so far. Comparisons are defined in simian.yaml.

No process has to remember when the new release started, because that time is inferred from the metrics. Any process can
therefore handle a request and return the same result.
"""

import math
import re
from collections.abc import Sequence
from datetime import timedelta
from functools import partial

from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.text import span
from simian_army.core.util.values import Value, replace
from simian_army.judge.comparison import ComparisonSettings
from simian_army.judge.kept_answers import KeptAnswers
from simian_army.judge.metrics.counters import refuse_counter
from simian_army.judge.metrics.members import MEMBERS, Members
from simian_army.judge.metrics.releases import Measured, Releases
from simian_army.judge.metrics.series import Buckets, ByLabels, pairs
from simian_army.judge.model import Judgement
from simian_army.judge.repeated_looks import judge_so_far
from simian_army.judge.two_releases import Compared

MOST_METRICS = 1000
"""The maximum number of time series in one comparison.

A larger comparison would take so long that the client waiting for the verdict would time out.
"""

GAP = 4
"""How many samples in a row must be missing before a release is assumed to have stopped.

If data appears again under the same name, it is treated as a new release.
"""

_STRING = r'"(?:\\.|[^"\\])*"?'  # an unclosed string also matches, which keeps the search linear


class ComparisonRequest(Value):
    """A request to compare two releases during a rollout.

    ``attempt_began`` and ``step_began`` are the Unix times at which this rollout attempt and its current step started.
    Samples from the whole attempt count towards a failure, but only those from the current step count towards a pass.
    """

    releases: Releases
    namespace: str = ""
    attempt_began: float = 0.0
    step_began: float = 0.0


def nothing_compared(releases: Releases, reason: str) -> Compared:
    """Return an inconclusive result without any metrics."""
    return Compared(Measured({}, {}, releases), (), Judgement("inconclusive", reason, 0.0, 0.0, (), 0))


class _Samples(Value):
    """The results of all queries for the new and old releases."""

    releases: Releases
    new: Sequence[ByLabels]
    old: Sequence[ByLabels]
    buckets: Buckets


class NamedComparison(Value):
    """A named canary comparison from simian.yaml, which compares a new release with an old one.

    - ``settings``: the metrics and rules, including the number of samples needed to pass.
    - ``last``: how many seconds of recent data to read, at most.
    - ``warm_up``: how many seconds to ignore at the start of a release or rollout step.
    - ``timeout``: the time limit for each request, in seconds.
    - ``kept``: stores earlier results, to detect small regressions that accumulate over several releases. None disables
      that check.
    """

    name: str
    settings: ComparisonSettings
    last: float
    warm_up: float
    timeout: float
    kept: KeptAnswers | None = None

    @property
    def uses_namespace(self) -> bool:
        """True if a query contains ``$namespace``."""
        return any("$namespace" in text for text in self.settings.source.texts)

    def compare(self, request: ComparisonRequest) -> Compared:
        """Compare the two releases using the metrics collected so far. An error makes the result inconclusive."""
        settings = self.settings
        releases = request.releases
        now = settings.clock.now().timestamp() - settings.source.delay
        buckets = Buckets.until(now, settings.every, int(self.last // settings.every))
        try:
            new, old = settings.source.read([Members((name,), request.namespace) for name in releases], buckets)
            samples = _Samples(releases, new, old, buckets)
            running = self._running(new, buckets.count)
            first = _first_after_gap(running)
            if first is None:
                return nothing_compared(releases, self._describe_absence(releases[0]))
            began = buckets.start + first * buckets.length
            start, compared = self._judge_attempt(samples, running, max(began, request.attempt_began))
            if compared.judgement.verdict != "fail" and request.step_began > start:
                compared = self._judge(samples, request.step_began)
        except SimianError as error:
            return nothing_compared(releases, f"{settings.source}: {error}")
        return self.kept.add(compared, settings.rules, began, request.namespace) if self.kept else compared

    def _judge_attempt(self, samples: _Samples, running: Sequence[bool], start: float) -> tuple[float, Compared]:
        """Judge the current rollout attempt, and return the attempt's start time and the result.

        If the new release is restarted after failing the comparison, the restart counts as the beginning of a new
        attempt.
        """
        compared = self._judge(samples, start)
        buckets = samples.buckets
        old_running = self._running(samples.old, buckets.count)
        returns = [n for n in range(1, buckets.count) if running[n] and not running[n - 1] and old_running[n - 1]]
        if compared.judgement.verdict != "fail" or not returns:
            return start, compared
        before = replace(samples, buckets=replace(buckets, count=returns[-1]))
        if self._judge(before, start).judgement.verdict != "fail":
            return start, compared
        return before.buckets.end, self._judge(samples, before.buckets.end)

    def _judge(self, samples: _Samples, start: float) -> Compared:
        """Judge the samples since the Unix time ``start``, skipping the warm-up.

        Raises:
            UsageError: the query results cannot be compared.
        """
        settings = self.settings
        source = self.settings.source
        buckets = samples.buckets
        warm = start + self.warm_up if start > buckets.start else buckets.start
        first = math.ceil((warm - buckets.start) / buckets.length)
        if first >= buckets.count:
            warm_up = span(timedelta(seconds=self.warm_up))
            ignored = f"samples are ignored for the first {warm_up} of a release or rollout step"
            return nothing_compared(samples.releases, f"{samples.releases[0]} is warming up: {ignored}")
        recent = [[_slice(found, first, buckets.count) for found in group] for group in (samples.new, samples.old)]
        buckets = Buckets(buckets.start + first * buckets.length, buckets.length, buckets.count - first)
        paired = pairs(settings.names, recent[0], recent[1], source.texts)
        if len(paired) > MOST_METRICS:
            raise UsageError(
                f"the queries return {len(paired)} series, but the limit is {MOST_METRICS}: narrow the queries"
            )
        metrics = [settings.metric(pair) for pair in paired]
        new, old = ([pair.pick(group, buckets.count, source.missing) for pair in paired] for group in recent)
        for pair, metric, of_new, of_old in zip(paired, metrics, new, old, strict=True):
            refuse_counter(metric.name, of_new, of_old, partial(source.find_counter, pair.query))
        judgement = judge_so_far(metrics, new, old, settings.rules)
        by_name = [{metric.name: series for metric, series in zip(metrics, group, strict=True)} for group in (new, old)]
        measured = Measured(by_name[0], by_name[1], samples.releases, buckets=buckets)
        return Compared(measured, metrics, replace(judgement, start=buckets.start, every=buckets.length))

    def _running(self, found: Sequence[ByLabels], count: int) -> list[bool]:
        """Return, for each sample, whether the release was running.

        The release was running if any query returned a non-zero value. Zeros are ambiguous, because a query with a
        default such as ``or vector(0)`` returns zero even when nothing is running. If all values are zero, the release
        counts as running only if every query without such a default returned data (see ``_witnesses``).
        """
        witnesses = [found[number] for number in self._witnesses()]

        def is_running(n: int) -> bool:
            if any(series[n] for by_labels in found for series in by_labels.values()):
                return True
            return bool(witnesses) and all(any(each[n] is not None for each in one.values()) for one in witnesses)

        return [is_running(n) for n in range(count)]

    def _witnesses(self) -> list[int]:
        """Return the indexes of the queries that can show whether a release is running.

        These queries return no data when the release is down.
        """
        source = self.settings.source
        numbers = range(len(self.settings.metrics))
        exact = [n for n in numbers if not (source.texts and _has_fallback(source.texts[n]))]
        always = [n for n in exact if not source.missing or source.missing[n] is None]
        return always or (exact if source.texts else [])  # CloudWatch has already filled in `missing`

    def _describe_absence(self, release: str) -> str:
        absent = f"has no recent data for {release}"
        source = self.settings.source
        if any(not source.missing or source.missing[n] is None for n in self._witnesses()):
            return f"{source} {absent}"
        fix = "add a metric that returns no data when the release is down, such as `(errors or vector(0)) / requests`"
        defaults = "returns only default values, so the release might not be running"
        return f"{source} {absent}, or {defaults}: {fix}"


def _has_fallback(query: str) -> bool:
    """Return whether a query returns data even when the release is not running, as ``errors or vector(0)`` does.

    By contrast, ``(errors or vector(0)) / requests`` returns nothing in that case, because ``requests`` has no data.
    """
    code = re.sub(_STRING, lambda text: MEMBERS if MEMBERS in text[0] else "", query)
    return MEMBERS not in re.split(r"(?i)\bor\b", code)[-1]


def _first_after_gap(running: Sequence[bool]) -> int | None:
    """Return the index of the first sample after the last gap, or None if the series ends in a gap."""
    first = None
    gap = 0
    for number in reversed(range(len(running))):
        gap = 0 if running[number] else gap + 1
        if gap >= GAP:
            break
        first = first if gap else number
    return first


def _slice(found: ByLabels, first: int, end: int) -> ByLabels:
    """Return samples ``first`` to ``end`` of each series, omitting series that have no data in that range."""
    parts = {labels: series[first:end] for labels, series in found.items()}
    return {labels: part for labels, part in parts.items() if any(value is not None for value in part)}
