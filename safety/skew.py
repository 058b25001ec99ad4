"""The ``skew`` guard: denies faults while the local clock is out of sync with the platform's clock."""

from datetime import datetime, timedelta
from typing import ClassVar

from simian_army.core.model.entities import ClockReading, Decision, Fix
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value

LIMIT = timedelta(seconds=5)
"""The largest clock skew allowed. Blackout windows and deadlines are wrong by as much as the skew."""
LONGEST_AGE = timedelta(seconds=60)
"""How long a reading of the server's clock is trusted. Either clock may have been set since it was taken."""
SET_CLOCK = Fix("other", "synchronise the local and server clocks with NTP (`timedatectl set-ntp true` or chrony)")
ANSWER = Fix("other", "make sure that the server responds promptly and sends a Date header")


class SkewGuard(Value):
    """Deny faults while the local clock differs from the platform's.

    ``limit`` is the largest difference allowed. Clock skew distorts schedules, deadlines and the age of targets.

    The server's time comes from the Date header, which has a resolution of one second. Request latency is not counted
    as skew.
    """

    name: ClassVar[str] = "skew"
    tenant_text: ClassVar[str] = "the agent's clock differed from the cluster's"
    when_recorded: ClassVar[bool] = True
    limit: timedelta = LIMIT

    def __call__(self, scene: Scene) -> Decision:
        """Check the skew between the local clock and the server's, and report both times and their difference.

        Deny the fault if the skew exceeds the limit or the server's time is unknown.
        """
        identity = scene.identity
        platform = scene.fault.target.platform
        if identity is None or identity.clock is None:
            why = f"{identity.endpoint} sent no Date header" if identity else f"the {platform} server's time is unknown"
            return self._denied(platform, f"cannot check the clock skew: {why}", ANSWER)
        reading = identity.clock
        if reading.age > LONGEST_AGE:
            reason = f"the last clock reading from {identity.endpoint} was taken {_seconds(reading.age)} ago"
            return self._denied(platform, f"{reason}; the limit is {_seconds(LONGEST_AGE)}", ANSWER)
        if reading.doubt > self.limit:  # ``doubt`` is half the round-trip time
            took = f"{identity.endpoint} took {_seconds(2 * reading.doubt)} to respond"
            reason = f"{took}, so the clock skew could not be measured to within {_seconds(self.limit)}"
            return self._denied(platform, reason, ANSWER)
        difference = reading.ours - reading.theirs
        reason = f"{_describe(reading, identity.endpoint)}; the limit is {_seconds(self.limit)}"
        certain_skew = abs(difference) - reading.doubt  # request latency could explain the rest
        if certain_skew > self.limit:
            return self._denied(platform, reason, SET_CLOCK)
        return Decision(self.name, allowed=True, reason=reason)

    def _denied(self, platform: str, reason: str, fix: Fix) -> Decision:
        # Each toxiproxy may run on a different machine, whereas a cluster or AWS has one clock for all targets.
        return Decision(self.name, allowed=False, reason=reason, final=platform != "toxiproxy", fix=fix)


def _describe(reading: ClockReading, endpoint: str) -> str:
    difference = reading.ours - reading.theirs
    direction = "behind" if difference < timedelta(0) else "ahead of"
    clocks = f"this machine's clock ({_time(reading.ours)}) is {_seconds(abs(difference))} {direction}"
    return f"{clocks} that of {endpoint} ({_time(reading.theirs)})"


def _time(moment: datetime) -> str:
    return moment.isoformat(sep=" ", timespec="milliseconds")


def _seconds(length: timedelta) -> str:
    return f"{length.total_seconds():.1f}".removesuffix(".0") + " s"
