"""Shared code for database and cache failovers.

This module defines the base class for failovers, the risks that a user can allow with the fault's ``accept`` parameter,
and the type that represents an AWS event.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from fnmatch import fnmatchcase
from typing import Any

from simian_army.core.model.entities import Evidence, Json, Target
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value

GLOBAL = "global"
MAINTENANCE = "maintenance"
OTHER_CLASS = "other-class"
PARAMETERS = "parameters"
RISKS = (GLOBAL, MAINTENANCE, OTHER_CLASS, PARAMETERS)
"""The conditions under which a failover could cause more than a brief outage.

The fault is refused if one of them applies, unless the user lists it in the ``accept`` parameter.
"""

UNTOUCHED = "untouched"
"""The key in ``Evidence.facts`` that is True if the database or cache has not changed since the fault was prepared."""

GONE = Evidence(holds=False, detail="the database or cache no longer exists")

_SKEW = timedelta(seconds=10)
"""How far AWS's clock may lag behind ours. The ``skew`` guard denies faults before the lag gets this large."""


class Event(Value):
    """An event that AWS reports for a database, cache or node. AWS does not guarantee that every event is reported."""

    at: datetime
    source: str
    message: str


class FailoverPlan(Value):
    """The risks of a planned failover, and the target's original state, which is saved as the fault's undo data."""

    before: Json
    risks: Mapping[str, str]


class Failover(ABC):
    """Fails over one database or cache. AWS request errors propagate to the caller."""

    def __init__(self, port: AwsPort, target: Target, params: Json) -> None:
        self.port = port
        self.target = target
        self.params = params

    @abstractmethod
    def plan(self, obj: Json, now: datetime) -> FailoverPlan:
        """Check that the target can fail over, and return its current state and the risks of a failover.

        ``obj`` is the target's description from the AWS API. This method makes no changes.

        Raises:
            Refused: the target does not support failovers, or cannot fail over in its current state.
        """

    @abstractmethod
    def request(self, before: Json) -> None:
        """Request the failover, without retries."""

    @abstractmethod
    def progress(self, before: Json) -> Evidence:
        """Return whether another instance is now the primary, and whether the failover may still be in progress."""

    def refusal(self, reason: str) -> Refused:
        """Return a ``Refused`` error with the target's name and this reason."""
        return Refused(f"{self.target}: {reason}")

    @staticmethod
    def not_yet(detail: str, *, is_untouched: bool) -> Evidence:
        """Build the result for a failover that is still pending, meaning that the primary has not changed yet.

        ``is_untouched`` is True if the database or cache shows no sign that a failover has started since ``prepare()``
        recorded its original state.
        """
        return Evidence(holds=False, detail=detail, facts={UNTOUCHED: is_untouched}, under_way=True)

    @staticmethod
    def pending_risks(restarts: Sequence[str], maintenance: Iterable[str]) -> dict[str, str]:
        """Describe the risks of failing over while parameter changes await a reboot or maintenance is pending."""
        risks = {}
        if names := ", ".join(restarts):
            risks[PARAMETERS] = f"parameter changes on {names} are pending a reboot, and the failover may apply them"
        if work := ", ".join(dict.fromkeys(maintenance)):
            risks[MAINTENANCE] = f"maintenance is pending ({work}) and may begin during the failover"
        return risks

    def expect_available(self, states: Iterable[tuple[str, object]]) -> None:
        """Check that the state in every ``(name, state)`` pair is ``available``.

        Raises:
            Refused: a resource is in another state.
        """
        for name, state in states:
            if state != "available":
                raise self.refusal(f"{name} is {state}; wait until it is available")

    def events(self, service: str, start: datetime, **source: Any) -> list[Event]:
        """Fetch the RDS or ElastiCache events that occurred after ``start``, oldest first.

        ``source`` holds the filters to pass to ``DescribeEvents``.
        """
        found = self.port.region(self.target).each(service, "DescribeEvents", "Events", StartTime=start, **source)
        try:
            events = [Event(datetime.fromisoformat(e["Date"]), e["SourceIdentifier"], e["Message"]) for e in found]
            return sorted((event for event in events if event.at > start), key=lambda event: event.at)
        except (KeyError, TypeError, ValueError) as error:
            raise PlatformError(f"{self.target}: cannot parse an {service} event: {error!r}") from error


def last(events: Sequence[Event], *phrases: str) -> Event | None:
    """Return the last event that contains one of these phrases, ignoring case. ``*`` is a wildcard."""
    patterns = [f"*{phrase.lower()}*" for phrase in phrases]
    return next((e for e in reversed(events) if any(fnmatchcase(e.message.lower(), each) for each in patterns)), None)


def beginning(events: Sequence[Event], now: datetime) -> str:
    """Return a cut-off time (ISO 8601) that separates old AWS events from those of the upcoming failover.

    The cut-off is slightly before ``now``, to allow for clock skew, but never before the latest of ``events``.
    """
    return max([now - _SKEW, *(event.at for event in events)]).isoformat()
