"""The protocol by which an attended run finds more to test while it runs, and the notes about what it has found."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, Protocol

from simian_army.core.model.resilience.discovery import RequestPath
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.plan import Dependency

_MOST_LISTED = 10
"""One cloud API can have dozens of addresses, which would bury the advice in the note."""


class Peer(NamedTuple):
    """The IP address and port of a server to which a replica has connected. The port is 0 if it was not seen."""

    address: str
    port: int

    def __str__(self) -> str:
        return f"[{self.address}]:{self.port}" if ":" in self.address else f"{self.address}:{self.port}"


class Findings(Value):
    """The ``dependencies`` that were not yet planned, and the ``outside`` addresses, which belong to no Service."""

    dependencies: Sequence[Dependency] = ()
    outside: Sequence[Peer] = ()


class Discovery(Protocol):
    """Interprets what the replicas of one service were seen to do."""

    def identify(self, peers: Iterable[Peer]) -> Findings:
        """Find out what is behind these addresses. Later replicas can proxy the dependencies that are returned."""
        ...

    def annotations(self, report: ResilienceReport) -> Mapping[str, str]:
        """Return the annotations with which a scheduled test would cover what this run has found."""
        ...


def describe_path(chosen: RequestPath) -> str:
    """Return which path the tests have chosen, and what it cannot prove."""
    if chosen.source.kind == "probe":
        return (
            f"The tests request {chosen.path}, the path of {chosen.source}. It cannot show that the service is ready "
            "in time, has timeouts or recovers; for that, add --request with a path that does real work."
        )
    return (
        f"The tests request {chosen.path}, because no path was given. It proves nothing about other routes; "
        "to test those, add --request."
    )


def describe_outside(peers: Sequence[Peer]) -> str:
    """Return the addresses that are listed without being tested, and how to test one."""
    addresses = join_first([str(peer) for peer in peers], _MOST_LISTED)
    return (
        f"Not tested: the connections to {addresses}, outside the cluster or in a namespace whose Services cannot "
        "be listed. To test one, name its host with --dependency HOST:PORT."
    )
