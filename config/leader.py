"""The ``leader`` section of simian.yaml: where the lease is stored, and how long it lasts."""

from datetime import timedelta

from simian_army.config.key_types import Duration
from simian_army.config.model import (
    Field,
    Section,
)

LONGEST_LEASE = timedelta(minutes=1)
"""The maximum duration of the leader lease. This limits how long failover takes if the leader dies."""


SPARE = 3.0
"""Seconds that a lease must last beyond a request and a renewal: the engine's ``LEASE_MARGIN``, and 1 s in transit."""


class LeaderSection(Section):
    """Settings for leader election, which chooses the one agent that injects faults."""

    namespace: str = Field(
        default="",
        pattern=r"^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?$",
        description=(
            "Namespace of the Lease. Defaults to the agent's namespace. If this is not set and the agent runs outside "
            "a cluster, no Lease is used."
        ),
    )
    duration: Duration | None = Field(
        default=None,
        le=LONGEST_LEASE,
        description="Lease duration. Defaults to 15s, or longer if needed to cover the platforms' request timeouts.",
    )
    renew: Duration = Field(
        default=timedelta(seconds=2),
        ge=timedelta(seconds=1),
        le=timedelta(seconds=10),
        description="Lease renewal interval.",
    )

    def lasts(self, request: float) -> float:
        """Return the duration of the leader lease in seconds.

        If no duration is configured, the default is long enough for an API request that takes ``request`` seconds.
        """
        return self.duration.total_seconds() if self.duration else max(15.0, self.shortest(request))

    def shortest(self, request: float) -> float:
        """Return the minimum duration of the leader lease, in seconds.

        ``request`` is the API request timeout in seconds. Even a request that starts just before the next renewal must
        finish before the lease expires.
        """
        renew = self.renew.total_seconds()
        return max(request + SPARE + renew, 3 * renew)
