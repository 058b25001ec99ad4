"""Connect to AWS, and build the probes and metric sources that read from CloudWatch."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.app.context import fleet_key
from simian_army.config.plugin_checks import markable_kinds
from simian_army.core.util.values import replace
from simian_army.embedded.aws import REGION
from simian_army.judge.metrics.cloudwatch import CloudWatchMetrics, metric_named
from simian_army.platforms.aws.cloudwatch import AlarmReader, Metric, MetricReader
from simian_army.platforms.aws.cluster_nodes import NODES, ClusterNodes
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.platform import Aws
from simian_army.platforms.aws.settings import AwsSettings
from simian_army.safety.probes.cloudwatch import CloudWatchMetricProbe, CloudWatchProbe

if TYPE_CHECKING:
    from simian_army.config import platforms as sections
    from simian_army.config.judge import JudgeSection
    from simian_army.config.load import LoadedConfig
    from simian_army.config.probes import ProbeSection
    from simian_army.config.steady_state import SteadyStateSection
    from simian_army.core.model.entities import Target
    from simian_army.core.plugins.protocols import Platform
    from simian_army.core.util.clock import Clock
    from simian_army.safety.probes.probe import Probe


def connect_aws(
    loaded: LoadedConfig, section: sections.Aws, clock: Clock, embedded_url: str = "", cluster: Platform | None = None
) -> Aws:
    """Connect to the configured AWS accounts, or to the emulator at ``embedded_url`` in embedded mode.

    The nodes of the Kubernetes ``cluster`` are protected from faults on instances.
    """
    settings = loaded.settings
    regions, endpoint = ((REGION,), embedded_url) if section.embedded else (section.regions, section.endpoint)
    aws_settings = AwsSettings(
        regions=regions,
        accounts=section.accounts,
        role=section.role,
        external_id=section.external_id.get_secret_value(),
        scheduler_role=section.scheduler_role,
        profile=section.profile,
        endpoint=endpoint,
        embedded=section.embedded,
        group_tag=section.group_tag,
        page_size=section.page_size,
        connect=section.connect_timeout.total_seconds(),
        timeout=section.timeout.total_seconds(),
        min_size=settings.safety.quorum.min_size,
        allow_ecs_hosts=settings.safety.allow_ecs_hosts,
        load_balancer_metrics=section.load_balancer_metrics,
        marked=markable_kinds(settings, "aws"),
        fleet=settings.fleet,
        key=fleet_key(loaded),
    )
    aws = Aws.connect(aws_settings, clock)
    return replace(aws, nodes=ClusterNodes(partial(_list_nodes, cluster))) if cluster else aws


def aws_probe(section: ProbeSection, platforms: Mapping[str, Platform], clock: Clock) -> Probe:
    """Return a probe that reads CloudWatch alarms or a CloudWatch metric."""
    lists = _lists(platforms)
    regions = section.regions
    seconds = section.seconds
    if section.cloudwatch:
        return CloudWatchProbe(AlarmReader(lists), section.cloudwatch, regions, section.insufficient_data, seconds)
    section = cast("SteadyStateSection", section)
    namespace, _, name = section.cloudwatch_metric.rpartition("/")
    metric = Metric(namespace, name, section.dimensions, section.statistic)
    reader = MetricReader(lists)
    return CloudWatchMetricProbe(reader, metric, regions, section.min, section.max, clock, seconds, section.missing)


def cloudwatch_metrics(section: JudgeSection, platforms: Mapping[str, Platform]) -> CloudWatchMetrics:
    """Return the CloudWatch metric source for a monkey's ``judge`` section."""
    metrics = tuple(metric_named(item.cloudwatch_metric, item.dimensions, item.statistic) for item in section.metrics)
    missing = tuple(metric.missing for metric in section.metrics)
    return CloudWatchMetrics(_lists(platforms), metrics, section.cloudwatch, missing)


def _list_nodes(cluster: Platform) -> Sequence[Target] | None:
    from simian_army.platforms.kubernetes.api.errors import (
        ForbiddenByRbac,  # a fleet without a cluster does not load its SDK
    )

    try:
        return cluster.find(NODES)
    except ForbiddenByRbac:
        return None


def _lists(platforms: Mapping[str, Platform]) -> AwsLists:
    """Return the object that lists AWS resources in all configured accounts and regions."""
    return cast("Aws", platforms["aws"]).finder.lists
