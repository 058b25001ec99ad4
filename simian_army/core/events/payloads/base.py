"""The fields that any event may have."""

from collections.abc import Mapping, Sequence
from types import NoneType
from typing import Any

from simian_army.core.events.payloads.fields import (
    NO_KEYS,
    Payload,
    derived_flag,
    flag,
    part,
    stored,
    text,
    texts,
    values,
)
from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.model.tested_workloads import Location, Subject
from simian_army.core.model.waivers import Waiver


class TargetRow(Payload):
    """An event's target. ``name`` is its display name, such as ``pod shop/web-1``.

    ``caller_owners`` has the owners of each known caller, for notifications. Only a latency, route or partition fault
    knows its callers before its outcome.
    ``workload_owners`` has those of the target and of each workload in its blast radius, if there are any others.
    """

    platform: str = text("platform")
    kind: str = text("kind")
    name: str = text("name")
    owners: Sequence[str] = texts("owners", optional=True)
    caller_owners: Mapping[str, Sequence[str]] = values("caller_owners", dict[str, tuple[str, ...]], NO_KEYS)
    workload_owners: Mapping[str, Sequence[str]] = values("workload_owners", dict[str, tuple[str, ...]], NO_KEYS)


def _derive_is_test(data: Json) -> bool:
    """Recognise a resilience test by its kind's name, which is all that earlier releases and marks store."""
    return data.get("kind") == TEST_POD


class EventData(Payload):
    """Base class for event payloads.

    - ``request``: the ledger sequence number of the REQUESTED event that this event responds to.
    - ``is_late``: the event was written late, because the ledger was unavailable.
    - ``is_test``: the fault is a resilience test (see ``Fault``). Stored in the events that start and end a fault.
    - ``tested``, ``location``: the workloads involved in a fault or a rollout, and the cluster, account or server where
      they run. Events written by early releases have neither field.
    - ``waiver``: the limits that a person waived for a request, a game day or a run.
    """

    target: TargetRow = part("target", TargetRow, optional=True)
    owners: Sequence[str] = texts("owners")
    request: int | None = stored("request", (int, NoneType), None)
    is_late: bool = flag("late")
    is_test: bool = derived_flag("is_test", _derive_is_test)
    tested: Sequence[Subject] = values("tested", tuple[Subject, ...], ())
    location: Location | None = values("location", Location, None)
    waiver: Waiver | None = values("waiver", Waiver, None)

    @property
    def cluster(self) -> str:
        """The UID of the Kubernetes cluster that the event is about; empty if no cluster was recorded."""
        location = self.location
        return location.cluster if location else ""

    @property
    def notified_owners(self) -> Sequence[str]:
        """The owners to notify. If the event has no ``owners`` field, these are the target's owners."""
        return self.owners if "owners" in self.data else self.target.owners


class AnyData(EventData):
    """The fields that have the same meaning in every event type, for code that handles all events alike."""

    fault: str = text("kind")
    name: str = text("name")
    scope: str = text("scope")
    group: str = text("group")
    author: str = text("author")
    detail: str = text("detail")
    reason: str = text("reason")
    why: str = text("why")
    error: str = text("error")

    def for_log(self) -> dict[str, Any]:
        """Return the fields to include in a log line, using the same keys as the ledger."""
        return {key: self.data.get(key) for key in _LOGGED}


_LOGGED = (
    *("kind", "reason", "detail", "why", "error", "eligible", "candidates", "taken", "want"),
    *("rule", "severity", "outcome", "probe", "stage", "result"),
)
