"""Announce a run's faults to workload owners in advance. The run may then inject only the announced faults.

Once all of its notifications have been sent, an announcement is stored in the ledger as an ANNOUNCED event, so that it
survives a crash or a change of leader. The event has no run ID, because the run may never start.
"""

from collections.abc import Collection, Sequence
from datetime import datetime, timedelta
from typing import Any, ClassVar, NamedTuple, Protocol

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.runs import AnnouncedFaultRow, AnnouncedWorkloadRow, AnnouncementData
from simian_army.core.model.entities import Decision, Target
from simian_army.core.model.owner_retests import RequestedRetest
from simian_army.core.model.targets import is_harmed
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value

GUARD = "announced"
"""The name of the guard that denies unannounced faults."""

LONGEST_AHEAD = timedelta(days=1)
"""How far in advance a run can be announced."""


class AnnouncedFault(NamedTuple):
    """The kind of fault that was announced, and where it may be injected.

    ``place`` is the target's group. For a standalone target, it is the target's ID.
    """

    kind: str
    place: str


class AnnouncedWorkload(NamedTuple):
    """A workload that an announced fault would harm.

    ``place`` identifies the workload: it is the ``Target.group``, or the ``Target.id`` for a standalone target.
    ``spare`` is a shell command that the owners can run to exclude the workload from faults on the day of the run.
    """

    name: str
    place: str
    spare: str


class Announcement(Value):
    """A notification that warns workload owners of an upcoming run.

    ``entry`` is the monkey's name, and ``at`` is when it will run. ``faults`` lists the faults that it may inject, and
    ``hold`` is their maximum duration. ``workloads`` lists the recipients' workloads that would be harmed.
    ``retest`` is the failure that the run repeats at its owner's request, if any.
    """

    run: str
    entry: str
    at: datetime
    faults: Sequence[AnnouncedFault]
    hold: timedelta
    workloads: Sequence[AnnouncedWorkload]
    retest: RequestedRetest | None = None

    @property
    def kind(self) -> str:
        """The names of the announced fault kinds, as a single string for display."""
        return " or ".join(dict.fromkeys(fault.kind for fault in self.faults))

    def as_json(self) -> dict[str, Any]:
        """Return the announcement as a JSON-serialisable dictionary."""
        return {
            "run": self.run,
            "monkey": self.entry,
            "at": self.at.isoformat(),
            "fault": self.kind,
            "workloads": [{"name": each.name, "spare": each.spare} for each in self.workloads],
        }


def group_or_id(target: Target) -> str:
    """Return a target's group, or its ID if it has no group.

    Announcements refer to the group where possible, because a pod may be replaced before the run starts.
    """
    return target.group or target.id


def to_event_data(announcement: Announcement) -> AnnouncementData:
    """Convert an announcement to the payload of an ANNOUNCED ledger event."""
    return AnnouncementData(
        for_run=announcement.run,
        at=announcement.at,
        fault=announcement.kind,
        faults=[AnnouncedFaultRow(kind=each.kind, place=each.place) for each in announcement.faults],
        hold=announcement.hold.total_seconds(),
        retest=announcement.retest,
        workloads=[
            AnnouncedWorkloadRow(name=each.name, place=each.place, spare=each.spare) for each in announcement.workloads
        ],
    )


def from_event(event: AuditEvent) -> Announcement:
    """Return the announcement that an ANNOUNCED event records.

    Raises:
        KeyError, TypeError, ValueError: the event is malformed.
    """
    data = AnnouncementData.from_json(event.data, strict=True)
    faults = tuple(AnnouncedFault(each.kind, each.place) for each in data.faults)
    workloads = tuple(AnnouncedWorkload(each.name, each.place, each.spare) for each in data.workloads)
    return Announcement(
        data.for_run, event.entry, data.at, faults, timedelta(seconds=data.hold), workloads, data.retest
    )


def announced_for(ledger: Ledger, run: Run) -> Sequence[Announcement]:
    """Return the announcements for one run.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    events = ledger.query(entry=run.entry, phase=Phase.ANNOUNCED, since=run.at - 2 * LONGEST_AHEAD)
    return [from_event(event) for event in events if AnnouncementData.of(event).for_run == run.id]


def announced_runs(ledger: Ledger, now: datetime) -> Sequence[Announcement]:
    """Return the announcements for upcoming runs, soonest first.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    events = ledger.query(phase=Phase.ANNOUNCED, since=now - 2 * LONGEST_AHEAD)
    found = [announcement for announcement in map(from_event, events) if announcement.at > now]
    return sorted(found, key=lambda announcement: announcement.at)


class AnnouncementGuard(Value):
    """Deny faults unless the owners of all affected workloads were notified. Applies to monkeys with `announce`.

    ``faults`` are the run's announced faults, and ``hold`` is their maximum duration. ``groups`` identifies the
    workloads that the faults may harm (see ``group_or_id``), and ``names`` are those workloads' display names.
    """

    name: ClassVar[str] = GUARD
    setting: ClassVar[str] = "monkeys[].announce"
    tenant_text: ClassVar[str] = "the workload's owner was not notified in advance"
    faults: Collection[AnnouncedFault]
    groups: Collection[str]
    names: Sequence[str]
    hold: timedelta

    @classmethod
    def of(cls, announcements: Sequence[Announcement]) -> AnnouncementGuard:
        """Create the guard for a run by merging the announcements that were sent to the different workload owners."""
        workloads = [workload for announcement in announcements for workload in announcement.workloads]
        return cls(
            faults=frozenset(fault for announcement in announcements for fault in announcement.faults),
            groups=frozenset(workload.place for workload in workloads),
            names=tuple(dict.fromkeys(workload.name for workload in workloads)),
            hold=max(announcement.hold for announcement in announcements),
        )

    def includes(self, target: Target) -> bool:
        """Return True if any fault was announced for this target or its workload."""
        return any(fault.place == group_or_id(target) for fault in self.faults)

    def __call__(self, scene: Scene) -> Decision:
        """Check that the fault was announced to the owners of its target and of every other workload that it harms."""
        fault = scene.fault
        if AnnouncedFault(fault.kind, group_or_id(fault.target)) not in self.faults:
            return Decision(self.name, allowed=False, reason=f"{fault.kind} was not announced to the target's owners")
        harmed = filter(is_harmed, scene.blast_radius or ())
        uninformed = next((other for other in harmed if group_or_id(other) not in self.groups), None)
        if uninformed is not None:
            return Decision(
                self.name, allowed=False, reason=f"the fault also affects {uninformed}, whose owners were not notified"
            )
        return Decision(self.name, allowed=True, reason="the fault was announced to the target's owners")


class Audience(Protocol):
    """The recipients of notifications."""

    def hears(self, phase: Phase, owners: Collection[str]) -> bool:
        """Return True if anyone would be notified of an event with this ``phase`` on a target with these owners."""
        ...

    def tell(self, event: AuditEvent) -> str:
        """Send an event's notifications and wait for them. Return the error, or an empty string on success."""
        ...


class NullAudience:
    """A no-op ``Audience``, for processes that do not send notifications."""

    def hears(self, phase: Phase, owners: Collection[str]) -> bool:
        """Return False, because there are no recipients."""
        del phase, owners
        return False

    def tell(self, event: AuditEvent) -> str:
        """Return an error message instead of sending the notification."""
        del event
        return "this process does not send notifications"
