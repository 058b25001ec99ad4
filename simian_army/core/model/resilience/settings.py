"""The settings of resilience tests, and their defaults."""

import math
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from simian_army.core.util.values import Value

BURST_DELAY = 0.2
"""The seconds by which a burst delays replies: enough for its requests to overlap, but below usual timeouts."""

SHORTEST_TIME_LIMIT = timedelta(minutes=20)
"""The time limit of one workload's tests, unless it is configured or their plan needs more."""

OUTAGE = timedelta(seconds=45)
"""How long connections are refused by default. Clients that give up after their last retry often try for 20 to 40 s."""

PYTHON_IMAGE = "python:3.13-alpine@sha256:bf12ecc0bea3f171d55145dd02c78b5eeb09f30ee2ac9cc2b4c9e4e8f5e30741"

SIDECAR_REQUESTS: Mapping[str, str] = {"cpu": "50m", "memory": "32Mi"}

SIDECAR_LIMITS: Mapping[str, str] = {"cpu": "500m", "memory": "64Mi"}


class ResilienceSettings(Value):
    """The settings for resilience tests. Each field is documented in the ``resilience`` configuration section.

    - ``outage``: None stands for ``OUTAGE``, or for longer if the workload's probes need that to have an effect.
    - ``burst``, ``burst_rate``: the most requests that fill a pool, and the most of them per second (None for no
      limit). Both already allow for a configured ``rate`` and ``outstanding``.
    """

    image: str = PYTHON_IMAGE
    timeout: timedelta | None = None
    drain: timedelta = timedelta(seconds=2)
    hang: timedelta = timedelta(seconds=65)
    reconnect: timedelta = timedelta(seconds=150)
    rate: float = 5.0
    outstanding: int = 50
    external_hosts: tuple[str, ...] = ()
    cluster_domain: str = "cluster.local"
    exemptions: tuple[Mapping[str, Any], ...] = ()
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    keep_labels: tuple[str, ...] = ()
    keep_annotations: tuple[str, ...] = ()
    sidecar_requests: Mapping[str, str] = {}
    sidecar_limits: Mapping[str, str] = {}
    outage: timedelta | None = None
    burst: int = 20
    burst_rate: float | None = None
    allow_env: tuple[str, ...] = ()

    @property
    def effective_burst(self) -> int:
        """How many of a burst's requests are sure to overlap. With a ``burst_rate``, few are."""
        return min(self.burst, math.ceil(self.burst_rate * BURST_DELAY)) if self.burst_rate else self.burst

    @property
    def request_timeout(self) -> float:
        """The seconds after which the sidecar gives up on a request."""
        return self.hang.total_seconds() + 5
