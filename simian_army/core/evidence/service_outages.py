"""A Service that had no ready pod. The ledger stores ``ServiceOutage``, so rename nothing."""

from collections.abc import Callable

from simian_army.core.util.values import Value


class ServiceOutage(Value):
    """A workload had no ready pod for ``seconds`` from the Unix time ``began``, although one was meant to remain.

    ``service`` (``namespace/name``) was left without a backend. It is empty if the Services could not be read.
    """

    service: str
    began: float
    seconds: float

    def __str__(self) -> str:
        return f"Service {self.service} had no ready pod for {self.seconds:.0f} s"


class EmptyService(Value):
    """A Service (``namespace/name``) without a ready pod, and the seconds of outage that its owner tolerates."""

    name: str
    tolerance: float = 0.0


type FindEmptyService = Callable[[str], EmptyService | None]
"""Reads a workload's Services, and returns one that has no ready pod now. It may raise ``PlatformError``."""
