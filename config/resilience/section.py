"""The ``resilience`` section of simian.yaml: settings for `simian test` and the `resilience` monkey."""

import re
from collections.abc import Collection, Mapping
from datetime import timedelta
from typing import Annotated, Any

from simian_army.config.key_types import Duration, Names
from simian_army.config.model import AfterValidator, Field, LocatedError, Section, field_validator, model_validator
from simian_army.config.platforms import Hosts, Labels, check_image, check_key
from simian_army.core.model.kubernetes.rules import is_quantity, parse_quantity
from simian_army.core.model.resilience.settings import (
    SHORTEST_TIME_LIMIT,
    SIDECAR_LIMITS,
    SIDECAR_REQUESTS,
    ResilienceSettings,
)
from simian_army.core.model.resilience.weakness_ids import WEAKNESS_IDS
from simian_army.core.util.errors import ParameterError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import replace

_DEFAULT = ResilienceSettings()
_SECOND = timedelta(seconds=1)
_RESOURCES = ("cpu", "memory", "ephemeral-storage")


def check_variable_names(names: Names) -> Names:
    """Return the names of environment variables, or raise ``ValueError`` if one is invalid."""
    for name in names:
        if not re.fullmatch(r"[A-Za-z_][-.A-Za-z0-9_]*", name):
            raise ValueError(f"{quoted(name)} is not a valid variable name; use an exact name, such as RUN_WORKERS")
    return names


class ResilienceSection(Section):
    """Settings for resilience tests, which test each workload on an extra pod that receives no real traffic."""

    image: str = Field(
        default=_DEFAULT.image,
        min_length=1,
        description="Image for the test pod's sidecar. Any image with `python3` (version 3.9 or later) works.",
    )
    concurrent: int = Field(default=5, ge=1, le=1000, description="Maximum number of workloads to test in parallel.")
    timeout: Duration | None = Field(
        default=None,
        ge=timedelta(minutes=1),
        le=timedelta(hours=4),
        description="Total time limit for one workload's tests, after which Kubernetes stops the test pod. By default "
        "it is 20 minutes, and grows with the number of dependencies and routes.",
    )
    drain: Duration = Field(
        default=_DEFAULT.drain,
        ge=_SECOND,
        le=timedelta(minutes=2),
        description="To pass the shutdown test, a pod must keep serving requests for this long after it is deleted.",
    )
    hang: Duration = Field(
        default=_DEFAULT.hang,
        ge=2 * _SECOND,
        le=timedelta(minutes=10),
        description="How long a request may hang on an unresponsive dependency before the dependency test fails.",
    )
    reconnect: Duration = Field(
        default=_DEFAULT.reconnect,
        ge=5 * _SECOND,
        le=timedelta(minutes=30),
        description="How long requests are allowed to keep failing after a dependency becomes available again.",
    )
    outage: Duration | None = Field(
        default=None,
        ge=_SECOND,
        le=timedelta(minutes=30),
        description=(
            "How long a dependency refuses connections. By default it is 45 s, or longer if the workload's probes need "
            "more time to react."
        ),
    )
    burst: int = Field(
        default=_DEFAULT.burst,
        ge=0,
        le=500,
        description="Maximum number of concurrent requests that fill a connection pool before a dependency fails; 0 "
        "disables the burst. Unless you set this key, a `rate` or `outstanding` that you set also limits the burst.",
    )
    rate: float = Field(
        default=_DEFAULT.rate, ge=1, le=100, description="Maximum requests per second in a dependency test."
    )
    outstanding: int = Field(
        default=_DEFAULT.outstanding,
        ge=10,
        le=500,
        description="Maximum number of requests that wait at the same time in a dependency test.",
    )
    external_hosts: Hosts = Field(
        default=(), description="Hosts outside the cluster that may be included in dependency tests."
    )
    cluster_domain: str = Field(
        default=_DEFAULT.cluster_domain,
        pattern=r"^[a-z0-9]([-a-z0-9.]{0,100}[a-z0-9])?$",
        description="DNS domain of the cluster.",
    )
    labels: Labels = Field(
        default={},
        description="Labels to set on every test pod, for example to satisfy an admission policy.",
        examples=["{cost-centre: testing}"],
    )
    annotations: Mapping[str, str] = Field(default={}, description="Annotations to set on every test pod.")
    keep_labels: Names = Field(
        default=(),
        description="Keys of the labels that a test pod keeps unchanged even if a selector uses them, for example "
        "for a Fargate profile.",
    )
    keep_annotations: Names = Field(
        default=(),
        description="Keys of the annotations that a test pod keeps unchanged, such as `prometheus.io/scrape`.",
    )
    allow_env: Annotated[Names, AfterValidator(check_variable_names)] = Field(
        default=(),
        description="Names of the environment variables that a workload's `simian-army/test-env` annotation may set in "
        "its test pod. Do not list variables that can run code, such as `NODE_OPTIONS` or `LD_PRELOAD`.",
    )
    sidecar_requests: Mapping[str, Any] = Field(
        default={},
        description="Resource requests of the sidecar, which are then fitted to the namespace's LimitRanges. The "
        "defaults are `cpu: 50m` and `memory: 32Mi`.",
    )
    sidecar_limits: Mapping[str, Any] = Field(
        default={},
        description="Resource limits of the sidecar, which are fitted likewise. The defaults are `cpu: 500m` and "
        "`memory: 64Mi`.",
    )
    publish: bool = Field(
        default=True,
        description="Whether `simian test` publishes a summary of its results in an annotation on the workload.",
    )
    exemptions: tuple[Mapping[str, Any], ...] = Field(
        default=(),
        description="Known weaknesses to accept. Each entry has `rule` (weakness ID), `targets`, `reason` and `until`.",
    )

    @property
    def base_time_limit(self) -> timedelta:
        """The time limit of one workload's tests until their plan is known."""
        return self.timeout or SHORTEST_TIME_LIMIT

    @property
    def burst_rate(self) -> float | None:
        """The maximum requests per second in a burst, or None if there is no limit."""
        return self.rate if self._limits_burst("rate") else None

    def as_settings(self) -> ResilienceSettings:
        """Return the settings for a test, with the burst reduced to the limits that the user has set."""
        burst = min(self.burst, self.outstanding) if self._limits_burst("outstanding") else self.burst
        return replace(self.as_value(ResilienceSettings), burst=burst)

    def _limits_burst(self, key: str) -> bool:
        # A limit in the file may protect a real dependency, even if it equals the default.
        return key in self.model_fields_set and "burst" not in self.model_fields_set

    @model_validator(mode="after")
    def _check_exemptions(self) -> ResilienceSection:
        if self.exemptions:
            from simian_army.monkeys.conformity.exemptions import exemptions_of_configuration  # loads all rules

            try:
                exemptions_of_configuration(self.exemptions, WEAKNESS_IDS)
            except ParameterError as error:
                raise LocatedError([(error.key, str(error), error.suggestion)]) from error
        return self

    @model_validator(mode="after")
    def _check_sidecar(self) -> ResilienceSection:
        requests = {**SIDECAR_REQUESTS, **self.sidecar_requests}
        for name, limit in {**SIDECAR_LIMITS, **self.sidecar_limits}.items():
            if parse_quantity(requests.get(name, 0)) > parse_quantity(limit):
                raise ValueError(
                    f"the sidecar's {name} request, {requests[name]}, exceeds its limit, {limit}; "
                    "change sidecar_requests or sidecar_limits"
                )
        return self

    @field_validator("sidecar_requests", "sidecar_limits")
    @classmethod
    def _check_resources(cls, value: Mapping[str, Any]) -> Mapping[str, str]:
        for name, amount in value.items():
            if name not in _RESOURCES:
                raise ValueError(f"{quoted(name)} is not a resource of the sidecar; use {', '.join(_RESOURCES)}")
            if not (is_quantity(str(amount)) and parse_quantity(amount) > 0):
                raise ValueError(f"{quoted(str(amount))} is not a positive quantity, such as 100m or 64Mi")
        return {name: str(amount) for name, amount in value.items()}

    @field_validator("annotations", "keep_labels", "keep_annotations")
    @classmethod
    def _check_keys(cls, value: Collection[str]) -> Collection[str]:
        for key in value:
            check_key(key)
        return value

    @field_validator("image")
    @classmethod
    def _check_image(cls, value: str) -> str:
        check_image(value)
        return value
