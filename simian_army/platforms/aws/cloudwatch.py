"""Read the latest value of a CloudWatch metric, and the state of alarms, in every account and region."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from simian_army.core.errors import PlatformError
from simian_army.core.patterns import Scopes
from simian_army.core.ports.aws import Alarm
from simian_army.core.values import Value
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.listing import AwsLists

PERIOD = 60
"""The aggregation period of a data point, in seconds."""

LOOK_BACK = timedelta(minutes=5)
"""The maximum age of a usable data point."""


class Metric(Value):
    """A CloudWatch metric and the statistic to query, such as ``Average``, ``Sum`` or ``p99``."""

    namespace: str
    name: str
    dimensions: Mapping[str, str]
    statistic: str


class MetricReader(Value):
    """Reads CloudWatch metrics in the configured accounts and regions."""

    lists: AwsLists

    def newest(self, metric: Metric, scopes: Sequence[str], now: datetime) -> float | None:
        """Return the metric's latest value in the last 5 minutes, or None. ``scopes`` must match exactly one region.

        Raises:
            Forbidden, PlatformError: the metric cannot be read, or ``scopes`` does not match exactly one region.
        """
        wanted = Scopes((tuple(scopes),))
        clients = [client for client in self.lists.region_clients() if client.scope in wanted]
        if len(clients) != 1:
            raise PlatformError(
                f"{len(clients)} regions match {', '.join(scopes)} (expected exactly one); specify the metric's region"
            )
        dimensions = [{"Name": name, "Value": value} for name, value in metric.dimensions.items()]
        stat = {
            "Metric": {"Namespace": metric.namespace, "MetricName": metric.name, "Dimensions": dimensions},
            "Period": PERIOD,
            "Stat": metric.statistic,
        }
        answer = clients[0].read(
            "cloudwatch",
            "GetMetricData",
            MetricDataQueries=[{"Id": "value", "MetricStat": stat}],
            StartTime=now - LOOK_BACK,
            EndTime=now,
            ScanBy="TimestampDescending",
        )
        values = [value for result in answer.get("MetricDataResults", ()) for value in result.get("Values", ())]
        return float(values[0]) if values else None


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
    requests: list[dict[str, Any]] = [
        {"AlarmNames": names[start : start + NAMES_PER_REQUEST]} for start in range(0, len(names), NAMES_PER_REQUEST)
    ]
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
    )
