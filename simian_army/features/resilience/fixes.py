"""Changes to a service's manifest that a check can propose. The platform decides how to make each one."""

import math
from typing import ClassVar, Literal

from simian_army.core.util.values import Value

LOAD_BALANCERS = (
    "A cloud load balancer can send requests for much longer, often 25 to 70 s. To test and patch for that, add "
    "--drain SECONDS."
)


class PreStopSleep(Value):
    """Delay the stop signal of every container by ``seconds``, and extend the grace period to match."""

    summary: ClassVar[str] = "a preStop sleep"
    seconds: int


class NativeSleep(Value):
    """Replace the hooks that only run ``sleep`` with the kubelet's own action, of at least ``seconds``."""

    summary: ClassVar[str] = "the native sleep action"
    seconds: int


class LongerGracePeriod(Value):
    """Set the termination grace period."""

    seconds: int

    @property
    def summary(self) -> str:
        """The change, as a noun phrase for messages."""
        return f"a grace period of {self.seconds} s"


class StartupProbe(Value):
    """Give a container five minutes to start."""

    summary: ClassVar[str] = "a startup probe"
    container: str


class TcpProbe(Value):
    """Make a container's probe check only that its port is open."""

    container: str
    probe: Literal["liveness", "readiness"]

    @property
    def summary(self) -> str:
        """The change, as a noun phrase for messages."""
        return f"a TCP {self.probe} probe"


class NoLivenessProbes(Value):
    """Remove the liveness probes, so that their restarts hide no other weakness. This is never suggested as a fix."""

    summary: ClassVar[str] = "no liveness probe"


type Fix = PreStopSleep | NativeSleep | LongerGracePeriod | StartupProbe | TcpProbe | NoLivenessProbes


def sleep_for(drain: float) -> int:
    """Return the seconds that a preStop hook should wait, with a margin for requests from the end of the drain."""
    return math.ceil(drain) + 3
