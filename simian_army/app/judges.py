"""Build the `probes` guard and the monkeys' judges.

A judge measures a fault's impact by comparing the metrics of the affected targets with those of a control group. By
default, the control group consists of the unaffected targets in the same workload.
"""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import timedelta
from functools import partial

from simian_army.app.context import Context
from simian_army.app.platforms import ConnectedPlatforms
from simian_army.app.probes import ProbeFactory, probes_guard, steady_states
from simian_army.config.changes import SecretReader
from simian_army.config.judge import JudgeSection
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.values import replace
from simian_army.judge.comparison import ComparisonSettings
from simian_army.judge.metrics.prometheus import PrometheusMetrics
from simian_army.judge.metrics.reader import MetricSource
from simian_army.results.base.measurements import JUDGE, Measure
from simian_army.safety.probes.runner import ProbeRunner
from simian_army.safety.probes_guard import ProbesGuard


def probes_and_judges(
    context: Context, connected: ConnectedPlatforms, kinds: FaultKinds, closing: ExitStack
) -> tuple[ProbesGuard, Mapping[str, Measure], Mapping[str, ComparisonSettings]]:
    """Build the components that measure the targets' health, and return three values.

    1. The `probes` guard.
    2. Each monkey's steady-state monitor, keyed by monkey name.
    3. Each monkey's settings for comparing metrics (its ``judge`` section), keyed by monkey name.
    """
    runner = ProbeRunner(context.clock)
    factory = ProbeFactory(SecretReader(context.loaded), context.clock, connected)
    closing.callback(runner.close)
    judges = comparisons(factory)
    return with_judges(probes_guard(factory, runner), judges, kinds), steady_states(factory, runner), judges


def comparisons(factory: ProbeFactory) -> dict[str, ComparisonSettings]:
    """Return the metric comparison settings of each monkey that has a ``judge`` section, keyed by monkey name."""
    return {
        monkey.name: comparison_settings(factory, f"monkeys[{number}].judge", monkey.judge, monkey.hold)
        for number, monkey in enumerate(factory.reader.loaded.settings.monkeys)
        if monkey.judge
    }


def comparison_settings(
    factory: ProbeFactory, key: str, section: JudgeSection, planned: timedelta
) -> ComparisonSettings:
    """Convert a ``judge`` section of the configuration to the settings for comparing metrics.

    ``key`` is the section's path, such as ``monkeys[0].judge``. ``planned`` is how long the comparison is meant to
    last.
    """
    return ComparisonSettings(
        source=_metric_source(factory, key, section),
        clock=factory.clock,
        metrics=tuple(metric.judged() for metric in section.metrics),
        every=section.interval.total_seconds(),
        rules=section.rules(planned),
        control=section.control,
        undecided=frozenset(metric.name for metric in section.metrics if metric.role is None),
        recovery_limit=factory.reader.loaded.settings.safety.recovery_limit.total_seconds(),
    )


def with_judges(guard: ProbesGuard, comparisons: Mapping[str, ComparisonSettings], kinds: FaultKinds) -> ProbesGuard:
    """Return a copy of the `probes` guard that also denies a fault if its impact on metrics cannot be measured.

    This applies only to monkeys that have a ``judge`` section. For example, a momentary fault is denied because it
    leaves no time to compare metrics.
    """

    def check(comparison: ComparisonSettings, fault: Fault, group: Sequence[Target]) -> str:
        if not kinds[fault.kind].reversible:
            return (
                f"{JUDGE}: {fault.kind} is a one-time action, so there is no period in which to compare metrics; "
                "remove `judge`"
            )
        return comparison.check(fault, group)

    return replace(guard, judges={name: partial(check, comparison) for name, comparison in comparisons.items()})


def _metric_source(factory: ProbeFactory, name: str, section: JudgeSection) -> MetricSource:
    """Return the source of a judge's metrics: CloudWatch or Prometheus."""
    if section.cloudwatch:
        from simian_army.app.aws import cloudwatch_metrics

        return cloudwatch_metrics(section, factory.connected.platforms)
    queries = tuple(metric.query for metric in section.metrics if metric.query)
    return PrometheusMetrics(factory.server(name), queries, tuple(metric.missing for metric in section.metrics))
