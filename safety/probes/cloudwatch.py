"""The ``cloudwatch`` probe, which checks alarms, and ``cloudwatch_metric``, which checks a metric's latest value."""

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, ClassVar

from simian_army.core.evidence.alerts import AlertRouting
from simian_army.core.model.entities import Target
from simian_army.core.plugins.ports.aws import Alarm
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import decimal_text, join_first, span
from simian_army.core.util.values import Value, replace
from simian_army.safety.probes.probe import Limit, ProbeRequest, ProbeResult, broken_limit, limits_in_words

if TYPE_CHECKING:
    from simian_army.platforms.aws.cloudwatch import AlarmReader, Metric, MetricReader

NO_ALARM = Limit("no alarm", high=0, unit="alarms")

LISTED = 3
"""The maximum number of alarms listed in a result. The rest appear as a count."""

LONGEST_WINDOW = 450.0
"""The most seconds of an alarm's evaluation period that a run waits for. With the usual lag, that is 10 minutes."""

SETTLED_LAG = 95.0
"""The extra seconds until the fault's last minute has ended, settled and been read, compared with the usual lag."""

_COUNTS = ("Sum", "SampleCount")
"""The statistics that are too low until all of a minute's data has arrived."""


class CloudWatchProbe(Value):
    """A probe that fails while any of the selected CloudWatch alarms is in the ALARM state.

    ``patterns`` selects the alarms by name, and each pattern must match at least one. ``scopes`` lists where to look,
    as ``ACCOUNT/REGION`` patterns. If ``insufficient`` is true, an alarm with insufficient or partial data passes.
    """

    port: AlarmReader
    patterns: tuple[str, ...]
    scopes: tuple[str, ...]
    insufficient: bool
    timeout: float

    same_for_all: ClassVar[bool] = True

    @property
    def where(self) -> str:
        """The probe's name in messages."""
        return f"cloudwatch {', '.join(self.patterns)}"

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return a request to check the alarms. ``target`` is ignored, because all targets share the same alarms."""
        del target  # the alarms are the same for all targets
        key = ("cloudwatch", *self.patterns, "", *self.scopes, str(self.insufficient))
        return ProbeRequest(key, self.where, self.timeout, self._check, NO_ALARM)

    def _check(self) -> ProbeResult:
        alarms = self.port.alarms(self.patterns, self.scopes)
        firing = [alarm for alarm in alarms if alarm.state == "ALARM"]
        if firing:
            words = f"{self.where}: {_list(firing)}"
            return ProbeResult(fine=False, words=words, value=len(firing), routing=_routing_of(firing))

        # A misspelled alarm name must not look like an alarm that is not firing.
        for pattern in self.patterns:
            if not any(_matches(pattern, alarm.name) for alarm in alarms):
                words = f"{self.where}: alarm {pattern} was not found; check the name and platforms.aws.regions"
                return ProbeResult(fine=False, words=words, doubt=True)

        complete = {"", "PARTIAL_DATA"} if self.insufficient else {""}
        for alarm in alarms:
            if alarm.evaluation not in complete:
                words = f"{self.where}: {alarm.name} in {alarm.scope} was not fully evaluated ({alarm.evaluation})"
                return ProbeResult(fine=False, words=f"{words}: {alarm.reason}", doubt=True)

        passing_states = {"OK", "INSUFFICIENT_DATA"} if self.insufficient else {"OK"}
        inconclusive = [alarm for alarm in alarms if alarm.state not in passing_states]
        if inconclusive:
            fix = "to accept this state, set insufficient_data: true"
            return ProbeResult(fine=False, words=f"{self.where}: {_list(inconclusive)}; {fix}", doubt=True)
        words = f"{self.where}: no alarms are firing ({len(alarms)} checked)"
        lag = min(LONGEST_WINDOW, max(alarm.window or 0.0 for alarm in alarms))
        return ProbeResult(fine=True, words=words, value=0, lag=lag, caveat=_describe_slow_alarms(alarms))


def _routing_of(firing: Sequence[Alarm]) -> AlertRouting | None:
    """Return why none of the firing alarms notifies anyone; None if one may."""
    if not all(alarm.actions_off for alarm in firing):
        return None
    reasons = [f"the actions of {alarm.name} are {alarm.actions_off}" for alarm in firing]
    return AlertRouting("missed", detail=join_first(reasons, LISTED))


def _describe_slow_alarms(alarms: Sequence[Alarm]) -> str:
    """Name the alarms that may fire only after a run has ended."""
    slow = list[str]()
    for alarm in alarms:
        if alarm.window is None:
            slow.append(f"{alarm.name} has no period of its own")
        elif alarm.window > LONGEST_WINDOW:
            slow.append(f"{alarm.name} evaluates {span(timedelta(seconds=alarm.window))} of data")
    return f"an alarm may fire only after the run has ended: {join_first(slow, LISTED)}" if slow else ""


def _matches(pattern: str, name: str) -> bool:
    return name.startswith(pattern[:-1]) if pattern.endswith("*") else name == pattern


def _list(alarms: Sequence[Alarm]) -> str:
    return join_first([f"{alarm.name} in {alarm.scope} is {alarm.state} ({alarm.reason})" for alarm in alarms], LISTED)


class CloudWatchMetricProbe(Value):
    """A probe that checks whether a CloudWatch metric is between ``least`` and ``most``.

    A bound that is None is not checked.

    ``scopes`` holds the ``ACCOUNT/REGION`` patterns that determine where the metric is read.

    ``missing`` is the value to assume if there is no data point, since CloudWatch omits counts of zero. If there is no
    data point and ``missing`` is None, the result is inconclusive.
    """

    port: MetricReader
    metric: Metric
    scopes: tuple[str, ...]
    least: float | None
    most: float | None
    clock: Clock
    timeout: float
    missing: float | None = None

    same_for_all: ClassVar[bool] = True

    @property
    def where(self) -> str:
        """The name that identifies this probe in messages."""
        dimensions = ", ".join(f"{name}={value}" for name, value in self.metric.dimensions.items())
        name = f"cloudwatch {self.metric.statistic} of {self.metric.namespace}/{self.metric.name}"
        return f"{name} ({dimensions})" if dimensions else name

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return a request to check the metric. ``target`` is ignored, because all targets share the same metric."""
        del target  # the metric is the same for all targets
        limit = Limit(limits_in_words(self.least, self.most), self.least, self.most)
        key = ("cloudwatch_metric", self.where, *self.scopes, f"{self.least} {self.most} {self.missing}")
        return ProbeRequest(key, self.where, self.timeout, self._check, limit)

    def describe_missing_data(self) -> str:
        """Return a warning if the metric has had no data for two weeks, which ``missing`` would otherwise hide."""
        try:
            if self.port.has_recent_data(self.metric, self.scopes):
                return ""
        except PlatformError as error:
            return f"cannot check whether the metric exists: {error}"
        return "the metric has had no data for two weeks; check its name and dimensions, unless it counts rare errors"

    def _check(self) -> ProbeResult:
        if self.least is None or self.metric.statistic not in _COUNTS:
            return self._judge(self.least, self.most, settled=False)
        results = [self._judge(self.least, self.most, settled=True)]
        if self.most is not None:  # a partial count that exceeds the maximum will not fall again
            results.append(self._judge(None, self.most, settled=False))
        violations = [result for result in results if not (result.fine or result.doubt)]
        return replace((violations or results)[0], lag=SETTLED_LAG)

    def _judge(self, least: float | None, most: float | None, *, settled: bool) -> ProbeResult:
        newest = self.port.newest(self.metric, self.scopes, self.clock.now(), settled=settled)
        value = self.missing if newest is None else newest.value
        if value is None:
            hint = "check the metric's name and dimensions, or add `missing: 0` to treat missing data as zero"
            return ProbeResult(fine=False, words=f"{self.where}: no data in the last 5 minutes; {hint}", doubt=True)
        problem = broken_limit(value, least, most)
        words = f"{self.where} is {decimal_text(value)}, {problem or limits_in_words(least, most)}"
        return ProbeResult(not problem, words, value=value, age=newest.age if newest and settled else 0.0)
