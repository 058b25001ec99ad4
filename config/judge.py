"""A monkey's ``judge`` section, which compares affected pods or instances with their unaffected peers."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Annotated, ClassVar

from simian_army.config.key_types import Duration, Names, Regions
from simian_army.config.model import BeforeValidator, Field, Section
from simian_army.config.probes import SERVER, ProbeSection, to_list
from simian_army.core.util.text import suggest_or_list
from simian_army.core.util.values import replace
from simian_army.judge.metrics.allowance import Allowance, parse_times
from simian_army.judge.metrics.counters import raw_counter
from simian_army.judge.metrics.members import MEMBERS, parse_members
from simian_army.judge.model import FATAL, Metric, Role, Rules
from simian_army.platforms.promql import Query

FEWEST_SAMPLES = 10
"""The minimum number of samples needed for a meaningful comparison."""

MemberQuery = Annotated[
    Query,
    BeforeValidator(lambda value: value if isinstance(value, Query) else parse_members(str(value))),
]


class JudgeMetric(Section):
    """A metric that is compared between the affected pods or instances and their unaffected peers."""

    name: str = Field(pattern=r"^\S(.{0,58}\S)?$", examples=["latency"], description="Name of the metric in reports.")
    query: MemberQuery | None = Field(
        default=None,
        examples=['max(latency_seconds{pod=~"$members"})'],
        description=(
            'For `prometheus`: a PromQL query that selects pods or instances with a matcher such as `pod=~"$members"`. '
            "Each series is compared separately."
        ),
    )
    cloudwatch_metric: str = Field(
        default="",
        pattern=r"^(\S.*/[^/]+)?$",
        examples=["AWS/EC2/CPUUtilization"],
        description="For `cloudwatch`: the metric's namespace and name, such as `AWS/EC2/CPUUtilization`.",
    )
    dimensions: Mapping[str, str] = Field(
        default={},
        examples=["{InstanceId: $members}"],
        description=(
            "All dimensions of the CloudWatch metric. Use `$members` as a placeholder for the pod or instance name. "
            "Values are averaged across the pods or instances."
        ),
    )
    statistic: str = Field(
        default="Average", pattern=r"^\S.*$", description="Statistic to use for each sample, such as `Sum` or `p99`."
    )
    allow: Annotated[Allowance, BeforeValidator(Allowance.parse)] = Field(
        default=Allowance(),
        description=(
            "Allowed regression. `10%` allows a 10% increase, and `-10%` a 10% decrease. For metrics that are often 0, "
            "use an absolute value such as `0.005`."
        ),
    )
    missing: float | None = Field(
        default=None,
        examples=[0],
        description="Value to use for missing data, such as `0` for an error count. By default, gaps are not filled.",
    )
    fatal: Annotated[float, BeforeValidator(parse_times)] = Field(
        default=FATAL,
        examples=["5x"],
        description=(
            "A scored metric fails the comparison on its own if it is clearly this many times worse than in the "
            "control group."
        ),
    )
    limit: float | None = Field(
        default=None,
        description=(
            "For `role: guard`: end the fault if the metric exceeds this value on the affected targets for two "
            "consecutive samples. If `allow` is negative, this value is a lower limit instead."
        ),
    )
    role: Role | None = Field(
        default=None,
        description=(
            "How the metric affects the verdict. A `guard` metric can fail the comparison on its own, a `scored` "
            "metric counts towards the score, and an `info` metric is only reported. Defaults to `guard`. If a query "
            "has several series, they are scored by default, but one whose regression is certain fails the comparison."
        ),
    )
    group: str = Field(
        default="",
        description="Metrics in the same group are scored together, as a single metric. By default, each metric counts "
        "separately.",
    )
    required: bool = Field(
        default=True,
        description=(
            "If `true`, missing data lowers the score. With `role: guard`, missing data also prevents a `pass` "
            "verdict. If `false`, the metric is ignored when it has no data."
        ),
    )

    def judged(self) -> Metric:
        """Convert this section to the ``Metric`` that the canary judge evaluates."""
        metric = self.allow.metric(self.name, self.role or "guard")
        return replace(
            metric, limit=self.limit, group=self.group or self.name, required=self.required, fatal=self.fatal
        )

    def misplaced(self, kind: str) -> Iterator[tuple[str, str, str]]:
        """Check that this metric has the right settings for its data source, ``kind`` (Prometheus or CloudWatch).

        Yield (key, message, suggestion) for each missing or invalid key.
        """
        if kind == "prometheus":
            if self.query is None:
                yield "query", "the query is missing", 'use a query such as max(latency_seconds{pod=~"$members"})'
            elif counter := raw_counter(self.query.text):
                why = f"{counter} is a counter: it resets to 0 when a pod restarts, which looks like an improvement"
                yield "query", why, f"compare its rate instead: rate({counter}{{...}}[1m])"
            for key in sorted({"cloudwatch_metric", "dimensions", "statistic"} & self.model_fields_set):
                yield key, f"{key} applies only to `cloudwatch`", "remove it"
            return
        if self.query is not None:
            yield "query", "CloudWatch does not support PromQL", "use cloudwatch_metric and dimensions"
        elif not self.cloudwatch_metric:
            yield "cloudwatch_metric", "a metric name is required", "use a value such as AWS/EC2/CPUUtilization"
        elif not any(MEMBERS in value for value in self.dimensions.values()):
            yield (
                "dimensions",
                "one dimension's value must contain $members, so that each group can be queried separately",
                "for example, use {InstanceId: $members}",
            )


class JudgeSection(ProbeSection):
    """Compare the Prometheus or CloudWatch metrics of affected and unaffected pods or instances during each fault."""

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = {
        "prometheus": SERVER | {"sigv4", "timeout"},
        "cloudwatch": frozenset(),
    }
    FOR_ALL: ClassVar[frozenset[str]] = frozenset(
        {"every", "metrics", "control", "weights", "pass_score", "stop_score"}
    )

    cloudwatch: Annotated[Regions, BeforeValidator(to_list)] = Field(
        default=(),
        description="Read metrics from CloudWatch in this `REGION` or `ACCOUNT/REGION`. `*` means the target's region.",
    )
    metrics: tuple[JudgeMetric, ...] = Field(default=(), description="Metrics to compare.")
    every: Duration | None = Field(
        default=None,
        ge=timedelta(seconds=1),
        description=(
            "Sampling interval, which should be at least as long as the query's `rate()` range. "
            "Defaults to 15s, or 1m for `cloudwatch`."
        ),
    )
    control: Names = Field(
        default=(),
        description="Pods or instances to compare against, such as `web-baseline-*`. Defaults to unaffected peers.",
    )
    weights: Mapping[str, Annotated[float, Field(ge=0)]] = Field(
        default={},
        examples=["{errors: 3}"],
        description="Weight of each metric or `group` in the score. Defaults to 1.",
    )
    pass_score: float = Field(default=95, gt=0, le=100, description="Minimum score, out of 100, for a `pass` verdict.")
    stop_score: float = Field(
        default=75, ge=0, lt=100, description="Below this score, the verdict is `fail` and the fault is stopped."
    )

    @property
    def interval(self) -> timedelta:
        """Return the time between two samples of the judge's metrics."""
        return self.every or timedelta(seconds=60 if self.cloudwatch else 15)

    def rules(self, hold: timedelta) -> Rules:
        """Return the canary judge's scoring rules for a fault whose duration is ``hold``."""
        return Rules(
            planned=int(hold / self.interval),
            pass_score=self.pass_score,
            fail_score=self.stop_score,
            weights=dict(self.weights),
        )

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        if not self.metrics:
            yield "", "at least one metric is required", "add one, for example `metrics: [{name: latency, query: ...}]`"
        names = [metric.name for metric in self.metrics]
        for number, metric in enumerate(self.metrics):
            if metric.name in names[:number]:
                yield f"metrics[{number}].name", f"two metrics are named {metric.name}", "names must be unique"
            yield from ((f"metrics[{number}].{key}", why, fix) for key, why, fix in metric.misplaced(kind))
        yield from self._wrong_scores()
        if kind == "cloudwatch":
            yield from self._wrong_for_cloudwatch()
        yield from self._check_login(kind)

    def _wrong_scores(self) -> Iterator[tuple[str, str, str]]:
        groups = list(dict.fromkeys(metric.group or metric.name for metric in self.metrics))
        for name in self.weights:
            if name not in groups:
                yield f"weights.{name}", "no metric or group has this name", suggest_or_list(name, groups)
        if self.metrics and not sum(self.weights.get(group, 1) for group in groups):
            yield "weights", "all weights are 0", "set at least one weight above 0"
        if self.stop_score >= self.pass_score:
            why = "must be less than `pass_score`"
            yield "stop_score", why, f"use a value below {self.pass_score:g}"

    def _wrong_for_cloudwatch(self) -> Iterator[tuple[str, str, str]]:
        if self.interval % timedelta(minutes=1):
            yield "every", "must be a whole number of minutes for CloudWatch", "for example, set `every: 1m`"
        if any("*" in name for name in self.control):
            yield "control", "CloudWatch does not support wildcards", "list the exact names, without *"

    def too_short(self, hold: timedelta) -> Iterator[tuple[str, str, str]]:
        """Yield an error if the fault would end before enough metric samples could be collected.

        ``hold`` is the fault's duration. The error is a (key, message, suggestion) tuple.
        """
        if hold >= FEWEST_SAMPLES * self.interval:
            return

        unit = "m" if self.cloudwatch else "s"  # CloudWatch periods are whole minutes
        seconds_per_unit = 60 if self.cloudwatch else 1
        longest_interval = int(hold.total_seconds() // (FEWEST_SAMPLES * seconds_per_unit))
        if longest_interval:
            fix = f"set `every: {longest_interval}{unit}`, or increase the fault duration (`hold`)"
        else:  # even the shortest possible interval would be too long
            shortest_hold = FEWEST_SAMPLES * self.interval.total_seconds() / seconds_per_unit
            fix = f"set `hold` to {shortest_hold:g}{unit} or more"
        why = (
            f"a fault lasting {hold.total_seconds():g} s yields too few samples: at least {FEWEST_SAMPLES} are required"
        )
        yield "judge.every", why, fix
