"""The ``steady_state`` section of a monkey, game day or step: the probes that detect harm from a fault."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import timedelta
from typing import Annotated, ClassVar

from simian_army.config.key_types import Duration
from simian_army.config.model import BeforeValidator, Field
from simian_army.config.probes import KEYS, ProbeSection
from simian_army.core.util.amounts import Amount
from simian_army.measuring.request_stream import RATE

ALL = Amount(100, percent=True)
LONGEST_PAGE = timedelta(seconds=10)
"""The longest response time that an HTTP probe can allow, because no probe's timeout may exceed it."""

CLOUDWATCH_LAG = 150.0
"""Seconds that CloudWatch is read after recovery, at least. AWS services usually publish a metric 2 minutes late."""


def _parse_ready(value: object) -> object:
    if value == "all":
        return ALL
    return value if isinstance(value, Amount) else Amount.parse(value)


class SteadyStateSection(ProbeSection):
    """One steady-state probe. Supports every type in ``safety.probes``, plus ``workload`` and ``cloudwatch_metric``."""

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = {
        **KEYS,
        "prometheus": KEYS["prometheus"] | {"lag"},
        "http": KEYS["http"] | {"within", "rate"},
        "workload": frozenset({"ready", "within"}),
        "cloudwatch_metric": frozenset({"dimensions", "statistic", "regions", "min", "max", "missing"}),
    }
    FOR_ALL: ClassVar[frozenset[str]] = frozenset({"timeout", "tolerated", "recovers_within"})

    workload: str = Field(
        default="",
        pattern=r"^([a-z0-9][a-z0-9-]*/[a-z0-9][a-z0-9.-]*)?$",
        description="The `NAMESPACE/NAME` of a Deployment, StatefulSet or DaemonSet that must be ready.",
    )
    ready: Annotated[Amount, BeforeValidator(_parse_ready)] = Field(
        default=ALL, description="How many pods must be ready: `all`, a number or a percentage."
    )
    cloudwatch_metric: str = Field(
        default="",
        pattern=r"^(\S.*/[^/]+)?$",
        description=(
            "A CloudWatch metric, such as `AWS/ApplicationELB/RequestCount`, whose latest value must be between `min` "
            "and `max`."
        ),
    )
    dimensions: Mapping[str, str] = Field(
        default={}, description="The CloudWatch metric's dimensions. You must specify all of them."
    )
    statistic: str = Field(
        default="Average", pattern=r"^\S.*$", description="Per-minute statistic to use, such as `Sum` or `p99`."
    )
    missing: float | None = Field(
        default=None,
        examples=[0],
        description="Value to use if the metric has no data. Use `0` for an error count, since CloudWatch omits zeros.",
    )
    within: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        description=(
            "For `http`, how long a response may take (at most 10s). For `workload`, how long the workload may take "
            "to become ready again after the fault; if unset, it must stay ready the whole time."
        ),
    )
    rate: int = Field(
        default=RATE,
        ge=0,
        le=100,
        description=(
            "For `http`, the request rate (2 to 100 per second) during the first 30 s after a fault is injected or "
            "reverted. Set to 0 to disable this burst and send one request every 2 s."
        ),
    )
    lag: Duration = Field(
        default=timedelta(seconds=90),  # covers a scrape interval of one minute
        le=timedelta(hours=1),
        description=(
            "For `prometheus`, how long the probe continues after the workloads have recovered. It must be longer "
            "than your scrape interval, or the run can end before Prometheus has seen the errors."
        ),
    )
    recovers_within: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        le=timedelta(hours=1),
        description=(
            "Allow the probe to fail during the fault, provided that it passes again within this time after the "
            "fault ends. For a momentary fault such as a pod eviction, the time is counted from the injection."
        ),
    )
    tolerated: bool = Field(
        default=False,
        description="If true, the probe's results are recorded, but they cannot end the fault or fail the run.",
    )

    @property
    def seconds(self) -> float:
        """Return the probe's timeout in seconds.

        If ``timeout`` is not set, the default timeout is extended for slow probes. A CloudWatch metric probe gets at
        least 5 s. An HTTP probe gets at least twice its allowed response time (``within``), up to a maximum of 10 s.
        """
        seconds = super().seconds  # `timeout` if it is set, and otherwise the default
        if self.timeout:
            return seconds
        if self.cloudwatch_metric:
            return max(seconds, 5.0)
        if self.http and self.within:
            twice_allowed = 2 * self.within.total_seconds()
            return max(seconds, min(twice_allowed, LONGEST_PAGE.total_seconds()))
        return seconds

    @property
    def lag_seconds(self) -> float:
        """Return how many seconds the probe continues after recovery, because its data arrives late."""
        if self.prometheus:
            return self.lag.total_seconds()
        return CLOUDWATCH_LAG if self.cloudwatch_metric or self.cloudwatch else 0.0

    @property
    def keys_for_target(self) -> list[str]:
        """Return this probe's target-specific settings, such as a ``query`` that contains placeholders."""
        keys = list[str]()
        if self.query and self.query.names:
            keys.append("query")
        if any(matcher.names for matcher in self.matchers):
            keys.append("matchers")
        if self.node_pressure:
            keys.append("node_pressure")
        return keys

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        yield from super()._missing_keys(kind)
        if kind == "cloudwatch_metric":
            yield from self._check_limits(kind)
        if kind == "http" and self.within and self.within > LONGEST_PAGE:
            yield "within", "must be at most 10s for an http probe", "for example, set `within: 500ms`"
        if self.rate == 1:
            yield (
                "rate",
                "1 request per second is not enough: an outage of 2 s could pass unnoticed",
                "set `rate` to 2 or more, or to 0 to disable high-rate probing",
            )


def has_http_probe(probes: Iterable[SteadyStateSection]) -> bool:
    """Return True if one of these probes sends HTTP requests whose failure counts."""
    return any(probe.http and not probe.tolerated for probe in probes)
