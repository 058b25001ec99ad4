"""Read the values of CloudWatch metrics over time."""

import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import batched
from typing import Any, ClassVar

from botocore.utils import parse_timestamp

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value, replace
from simian_army.judge.metrics.members import MEMBERS, Members
from simian_army.judge.metrics.releases import Measured, Releases, read_releases
from simian_army.judge.metrics.series import Buckets, ByLabels, without_gaps
from simian_army.judge.model import Series
from simian_army.platforms.aws.auth import logins
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.cloudwatch import Metric
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.settings import AwsSettings

MOST_QUERIES = 500
"""The maximum number of metrics in one GetMetricData request."""

DELAY = 120.0
"""How many seconds it usually takes for a data point to become available in CloudWatch."""


class CloudWatchMetrics(Value):
    """A ``MetricSource`` that reads CloudWatch metrics for a group of resources, such as EC2 instances.

    Each metric has a dimension that contains ``$members``, which is replaced by each resource's name in turn. The
    values are then averaged over the resources that have data. ``regions`` limits the regions to read from.
    """

    lists: AwsLists
    metrics: tuple[Metric, ...]
    regions: tuple[str, ...]
    missing: tuple[float | None, ...] = ()

    delay: ClassVar[float] = DELAY
    texts: ClassVar[tuple[str, ...]] = ()

    def __str__(self) -> str:
        """Return the source's name for messages."""
        return "CloudWatch"

    def read(self, groups: Sequence[Members], buckets: Buckets) -> list[list[ByLabels]]:
        """Read every metric for each group of resources, and return the group's average as a time series.

        Raises:
            Forbidden, PlatformError: CloudWatch denied access, the request failed, or the response was incomplete.
        """
        client = self._client(groups[0].scope)
        wanted = [_metric_of(metric, name) for group in groups for metric in self.metrics for name in group.names]
        found = iter(read_cloudwatch(client, wanted, buckets))  # in the same order
        missing = self.missing or [None] * len(self.metrics)
        return [
            [{"": _mean([without_gaps(next(found), value) for _ in group.names])} for value in missing]
            for group in groups
        ]

    def find_counter(self, query: int) -> str:
        """Return an empty string, because only Prometheus needs the check for counters used without ``rate()``."""
        del query
        return ""

    def _client(self, scope: str) -> RegionClient:
        """Return the client for the AWS region to read metrics from.

        The region must match the ``regions`` setting. If several match, use the target's own region (``scope``), or
        raise ``PlatformError`` if it is not among them.
        """
        wanted = Scopes((self.regions,))
        clients = [client for client in self.lists.region_clients() if client.scope in wanted]
        clients = [client for client in clients if client.scope == scope] or clients
        if len(clients) != 1:
            raise PlatformError(
                f"found {len(clients)} configured regions matching {', '.join(self.regions)}: specify exactly one "
                "region"
            )
        return clients[0]


def metric_named(name: str, dimensions: Mapping[str, str], statistic: str) -> Metric:
    """Return the CloudWatch metric with this name, which has the form ``NAMESPACE/NAME``.

    Raises:
        UsageError: the name is not in that format.
    """
    namespace, _, own = name.rpartition("/")
    if not namespace or not own:
        raise UsageError(f"{quoted(name)} is not a valid metric: use NAMESPACE/NAME, such as AWS/EC2/CPUUtilization")
    return Metric(namespace, own, dimensions, statistic)


def read_cloudwatch(client: RegionClient, metrics: Sequence[Metric], buckets: Buckets) -> list[Series]:
    """Return one series per metric, with a value for each bucket, or None where there is no data.

    Raises:
        Forbidden, PlatformError: the CloudWatch request was denied or failed, or its response is incomplete.
    """
    found: list[Series] = []
    for batch in batched(metrics, MOST_QUERIES, strict=False):
        found += _read(client, batch, buckets)
    return found


def _read(client: RegionClient, metrics: Sequence[Metric], buckets: Buckets) -> Iterator[Series]:
    queries = [{"Id": f"m{number}", "MetricStat": _stat(metric, buckets)} for number, metric in enumerate(metrics)]
    samples: dict[str, list[tuple[float, float]]] = {str(query["Id"]): [] for query in queries}
    for result in _results(client, queries, buckets):
        if result.get("StatusCode") not in ("Complete", "PartialData", None) or result.get("Id") not in samples:
            raise PlatformError(f"CloudWatch returned incomplete data for {metrics[0].namespace}/{metrics[0].name}")
        samples[result["Id"]] += _samples(result)
    return (buckets.fill(values) for values in samples.values())


def _results(client: RegionClient, queries: Sequence[object], buckets: Buckets) -> Iterator[dict[str, Any]]:
    """Yield the results from every page of a ``GetMetricData`` response.

    ``RegionClient.each`` is not used for pagination, because it requests only 100 values per page.
    """
    start, end = (datetime.fromtimestamp(time, UTC) for time in (buckets.start, buckets.end))
    page = dict[str, str]()
    tokens = set[str]()
    while True:
        answer = client.read(
            "cloudwatch", "GetMetricData", MetricDataQueries=queries, StartTime=start, EndTime=end, **page
        )
        yield from answer.get("MetricDataResults", ())
        token = answer.get("NextToken")
        if not token:
            return
        if token in tokens:
            raise PlatformError("cannot read all results: CloudWatch returned the same pagination token twice")
        tokens.add(token)
        page = {"NextToken": token}


def _stat(metric: Metric, buckets: Buckets) -> dict[str, Any]:
    pairs = [{"Name": name, "Value": value} for name, value in metric.dimensions.items()]
    return {
        "Metric": {"Namespace": metric.namespace, "MetricName": metric.name, "Dimensions": pairs},
        "Period": int(buckets.length),
        "Stat": metric.statistic,
    }


def _samples(result: dict[str, object]) -> Iterator[tuple[float, float]]:
    """Yield each sample's Unix time and value. Our AWS clients leave timestamps unparsed, so they are parsed here."""
    times = result.get("Timestamps")
    values = result.get("Values")
    if not isinstance(times, list) or not isinstance(values, list) or len(times) != len(values):
        raise PlatformError("CloudWatch returned mismatched timestamps and values")
    for time, value in zip(times, values, strict=True):
        yield parse_timestamp(time).timestamp(), float(value)


def _metric_of(metric: Metric, member: str) -> Metric:
    dimensions = {name: value.replace(MEMBERS, member) for name, value in metric.dimensions.items()}
    return replace(metric, dimensions=dimensions)


def _mean(members: Sequence[Series]) -> Series:
    samples = ([value for value in sample if value is not None] for sample in zip(*members, strict=True))
    return [sum(sample) / len(sample) if sample else None for sample in samples]


def from_cloudwatch(metrics: Sequence[str], statistic: str, releases: Releases, buckets: Buckets) -> Measured:
    """Read two releases' metrics from CloudWatch.

    Each release is identified by its CloudWatch dimensions, in the form ``NAME=VALUE,...``.

    Raises:
        UsageError: an argument is invalid.
    """
    if buckets.length % 60:
        raise UsageError(
            f"the interval is {buckets.length:g} s, but CloudWatch requires a multiple of 60 s: use --every 1m"
        )
    dimensions = {release: _dimensions(release) for release in releases}
    client = _region_client(SystemClock())

    def read(name: str, release: str) -> ByLabels:
        (series,) = read_cloudwatch(client, [metric_named(name, dimensions[release], statistic)], buckets)
        return {"": series}

    return read_releases(read, metrics, releases, buckets)


def _dimensions(text: str) -> dict[str, str]:
    found = [pair.partition("=") for pair in text.split(",")]
    if not all(name.strip() and value.strip() for name, _, value in found):
        raise UsageError(f"{quoted(text)} is not a valid list of dimensions: use NAME=VALUE,NAME=VALUE")
    return {name.strip(): value.strip() for name, _, value in found}


def _region_client(clock: Clock) -> RegionClient:
    """Return a CloudWatch client with the credentials and region from the environment, as the AWS CLI does.

    Raises:
        UsageError: no region is set.
    """
    region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    if not region:
        raise UsageError("--cloudwatch needs a region: set AWS_REGION to a value such as eu-west-1")
    settings = AwsSettings((region,), endpoint=os.environ.get("AWS_ENDPOINT_URL", ""))
    (login,) = logins(settings, clock)
    return RegionClient(login, region)
