"""Read the latest value of a CloudWatch metric, and the state of alarms, in every account and region."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from simian_army.core.plugins.ports.aws import PERIOD, SETTLING, Alarm
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.request_size import parts

LOOK_BACK = timedelta(minutes=5)
"""The maximum age of a usable data point."""


class Metric(Value):
    """A CloudWatch metric and the statistic to query, such as ``Average``, ``Sum`` or ``p99``."""

    namespace: str
    name: str
    dimensions: Mapping[str, str]
    statistic: str


class DataPoint(Value):
    """A metric's ``value`` for the minute that began ``age`` seconds ago."""

    value: float
    age: float


class MetricReader(Value):
    """Reads CloudWatch metrics in the configured accounts and regions. ``scopes`` must match exactly one region."""

    lists: AwsLists

    def newest(
        self, metric: Metric, scopes: Sequence[str], now: datetime, *, settled: bool = False
    ) -> DataPoint | None:
        """Return the latest data point in the last 5 minutes, or in the last 5 ``settled`` ones.

        Raises:
            Forbidden, PlatformError: the metric cannot be read, or ``scopes`` does not match exactly one region.
        """
        end = (now - timedelta(seconds=SETTLING)).replace(second=0, microsecond=0) if settled else now
        stat = {"Metric": _identity(metric), "Period": PERIOD, "Stat": metric.statistic}
        answer = self._client(scopes).read(
            "cloudwatch",
            "GetMetricData",
            MetricDataQueries=[{"Id": "value", "MetricStat": stat}],
            StartTime=end - LOOK_BACK,
            EndTime=end,
            ScanBy="TimestampDescending",
        )
        points = list[DataPoint]()
        for result in answer.get("MetricDataResults", ()):
            for at, value in zip(result.get("Timestamps", ()), result.get("Values", ()), strict=False):
                points.append(DataPoint(float(value), (now - facts.born(str(at))).total_seconds()))
        return min(points, key=lambda point: point.age, default=None)

    def has_recent_data(self, metric: Metric, scopes: Sequence[str]) -> bool:
        """Return whether a metric with exactly these dimensions has had data in the last two weeks.

        Raises:
            Forbidden, PlatformError: the metrics cannot be listed, or ``scopes`` does not match exactly one region.
        """
        answer = self._client(scopes).read("cloudwatch", "ListMetrics", **_identity(metric))
        # The response also lists the metrics that have further dimensions, possibly on several pages.
        sizes = [len(each.get("Dimensions") or ()) for each in answer.get("Metrics") or ()]
        return len(metric.dimensions) in sizes or bool(answer.get("NextToken"))

    def _client(self, scopes: Sequence[str]) -> RegionClient:
        wanted = Scopes((tuple(scopes),))
        clients = [client for client in self.lists.region_clients() if client.scope in wanted]
        if len(clients) != 1:
            raise PlatformError(
                f"{len(clients)} regions match {', '.join(scopes)} (expected exactly one); specify the metric's region"
            )
        return clients[0]


def _identity(metric: Metric) -> dict[str, Any]:
    dimensions = [{"Name": name, "Value": value} for name, value in metric.dimensions.items()]
    return {"Namespace": metric.namespace, "MetricName": metric.name, "Dimensions": dimensions}


NAMES_PER_REQUEST = 100
TYPES = {"MetricAlarm": "MetricAlarms", "CompositeAlarm": "CompositeAlarms", "LogAlarm": "LogAlarms"}
"""The response key for each alarm type. All types are requested explicitly, because AWS omits some by default."""
MAX_REASON = 120  # characters


class AlarmReader(Value):
    """Reads CloudWatch alarms in the configured accounts and regions."""

    lists: AwsLists

    def alarms(self, patterns: Collection[str], scopes: Sequence[str]) -> list[Alarm]:
        """Return the alarms whose names match ``patterns``, in the accounts and regions that match ``scopes``.

        A name pattern may end in ``*``.

        Raises:
            Forbidden, PlatformError: an account or region could not be read.
        """
        wanted = Scopes((tuple(scopes),))
        region_clients = [
            region_client for region_client in self.lists.region_clients() if region_client.scope in wanted
        ]
        if not region_clients:
            raise PlatformError(
                f"aws: no configured account/region matches {', '.join(scopes)}; see platforms.aws.regions"
            )
        return self.lists.each(lambda region_client: list(_read_alarms(region_client, patterns)), region_clients)


def _read_alarms(region_client: RegionClient, patterns: Collection[str]) -> Iterator[Alarm]:
    names = sorted(pattern for pattern in patterns if not pattern.endswith("*"))
    requests: list[dict[str, Any]] = [{"AlarmNames": batch} for batch in parts(names, NAMES_PER_REQUEST)]
    requests += [
        {"AlarmNamePrefix": pattern[:-1]} for pattern in patterns if pattern.endswith("*") and len(pattern) > 1
    ]
    requests += [{}] if "*" in patterns else []
    for params in requests:
        for kind, key in TYPES.items():
            found = region_client.each("cloudwatch", "DescribeAlarms", key, AlarmTypes=[kind], **params)
            yield from (_alarm(region_client, raw) for raw in found)


def _alarm(region_client: RegionClient, raw: Any) -> Alarm:
    name, state = (raw.get("AlarmName"), raw.get("StateValue")) if isinstance(raw, dict) else (None, None)
    if not (isinstance(name, str) and isinstance(state, str)):
        raise PlatformError(f"{region_client.scope}: cloudwatch:DescribeAlarms returned an alarm with no name or state")
    return Alarm(
        name,
        region_client.scope,
        state,
        " ".join(str(raw.get("StateReason") or "no reason given").split())[:MAX_REASON],
        _window(raw),
        str(raw.get("EvaluationState") or ""),
        _actions_off(raw),
    )


def _actions_off(alarm: Mapping[str, Any]) -> str:
    if alarm.get("ActionsEnabled") is False:
        return "disabled"
    return "suppressed" if alarm.get("ActionsSuppressedBy") else ""


def _window(alarm: Mapping[str, Any]) -> float | None:
    """Return the seconds of data that an alarm evaluates. With metric math, each of its metrics has a period."""
    queries = [alarm, *(query.get("MetricStat") or query for query in alarm.get("Metrics") or ())]
    period = max(int(query.get("Period") or 0) for query in queries)
    return period * int(alarm.get("EvaluationPeriods") or 1) or None
