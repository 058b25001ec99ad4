"""Audit ledger events, and the fault, run and group summaries built from them."""

import hashlib
import json
import logging
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any

from msgspec import field

from simian_army.core.events.payloads.base import AnyData, EventData, TargetRow
from simian_army.core.evidence.probe_limits import RequiredLimits
from simian_army.core.model.callers import callers_of
from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.owner_retests import RequestedRetest
from simian_army.core.model.targets import WORKLOAD_OWNERS, owners_of
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import PublicValue, Value, replace


class Phase(StrEnum):
    """The type of a ledger event. The types that track a fault's lifecycle are listed in chronological order."""

    REQUESTED = "requested"  # a command asked the agent to do something
    ANNOUNCED = "announced"  # owners were notified of a fault that an upcoming run may inject
    FIRED = "fired"  # a monkey started a run
    DENIED = "denied"  # a fault was not injected, or a run injected fewer than it selected
    PENDING = "pending"  # a fault waits for a person to approve it
    APPROVED = "approved"  # an operator approved a run's pending faults
    INTENDED = "intended"  # a fault is about to be injected; the event has everything needed to undo it
    INJECTED = "injected"
    RESTARTED = "restarted"  # a caller of a latency fault was restarted, or left alone
    DELAYED = "delayed"  # the delay was added, after the callers were restarted
    OBSERVED = "observed"  # the effect was seen on the target
    NO_EFFECT = "no_effect"  # the effect did not appear in time
    RESTORED = "restored"  # the delay was removed; only the proxy pods remain, while the callers are restarted again
    REVERTED = "reverted"
    FAILED = "failed"  # a run raised an error; the event names no fault
    UNKNOWN = "unknown"  # it is unknown whether a fault happened, and it cannot be reverted
    STUCK = "stuck"  # reverting a fault keeps failing, or needs a person
    ADOPTED = "adopted"  # this process took over a fault that another process injected
    CLOSED = "closed"  # a fault ended without a revert, or a request was completed
    JUDGED = "judged"  # the outcome of a fault: whether all groups recovered from it in time
    TESTED = "tested"  # the results of resilience tests on a test pod
    ANALYSED = "analysed"  # a person analysed a failed run, which unblocks its groups
    FOUND = "found"  # a read-only monkey or a scan reports something
    CHANGED = "changed"  # a read-only monkey's findings for one owner differ from its last run
    HALTED = "halted"
    RESUMED = "resumed"
    SKIPPED = "skipped"  # a fault was not injected in a dry run, a monkey did not run, or a request was refused
    GAMEDAY = "gameday"  # a game day reached a step, is waiting, or received a command
    MEASURED = "measured"  # a measurement from a steady-state probe
    CONCLUDED = "concluded"  # whether the steady state held in a run
    CONFIGURED = "configured"  # a configuration was loaded or rejected by a process that can become the leader
    ROTATED = "rotated"  # the fleet key was changed; this is the first event with the new key
    COMPARED = "compared"  # the judge compared two releases, or a release was marked good
    NOTIFIED = "notified"  # how far each recipient's notifications have been delivered


ENDS = frozenset({Phase.REVERTED, Phase.FAILED, Phase.UNKNOWN, Phase.CLOSED, Phase.DENIED})
"""The event types that end a fault.

A fault counts as active from its INTENDED event until the ledger records one of these events for the same fault.
"""


class AuditEvent(PublicValue):
    """One row of the ledger.

    - ``actor``: who acted, as ``user@host``. ``entry``: the monkey's configured name; empty if there is none.
    - ``target``: the target's ID; empty if the event has no target.
    - ``dry_run``: the event is from a dry run. ``embedded``: it is from an embedded platform, such as the demo's.
    - ``config``: the digest of the configuration.
    - ``key``: if set, the ledger rejects a second event with the same key.
    - ``seq``, ``previous``, ``hash``: the row number and the hash chain, which the ledger fills in.
    """

    at: datetime
    run: str
    phase: Phase
    actor: str
    entry: str = ""
    target: str = ""
    dry_run: bool = True
    embedded: bool = False
    config: str = ""
    key: str = ""
    data: Json = field(default_factory=dict)
    seq: int = 0
    previous: str = ""
    hash: str = ""


class Run(Value):
    """One run of a monkey. Runs with the same seed and candidates always select the same targets.

    - ``entry``: the monkey's name in the configuration.
    - ``at``: the time for which the run was scheduled or requested.
    - ``digest``: the SHA-256 of the sorted candidate IDs.
    - ``request``: the ledger row of the request that started the run; None for a scheduled run.
    - ``dry_run``: True for a dry run.
    - ``only_in``: the only namespace that the faults may harm; empty if unrestricted. This is checked again after a
      fault is approved, and while it is active.
    - ``measures``: which workloads get test requests, and whether callers are restarted.
    - ``waiver``: the limits that a person has waived for this run. Each of the run's events records it.
    - ``required_probes``: for a retest, pairs of a target ID and a route or probe that its fault must measure.
    - ``required_limits``: for a retest, the limits that the configured probes had when they failed.
    - ``reason``: why a person started the run, unless its request records that.
    - ``is_scheduled``: True if the monkey's schedule started the run.
    - ``retest``: the failure that the run repeats at its owner's request, if any.
    - ``must_close``: for a retest, pairs of a workload and the ID of the fault that it failed.
    """

    id: str
    entry: str
    at: datetime
    seed: str
    digest: str = ""
    request: int | None = None
    dry_run: bool = False
    only_in: str = ""
    measures: MeasureOptions = MeasureOptions()
    waiver: Waiver | None = None
    required_probes: tuple[tuple[str, str], ...] = ()
    reason: str = ""
    is_scheduled: bool = False
    required_limits: tuple[RequiredLimits, ...] = ()
    retest: RequestedRetest | None = None
    must_close: tuple[tuple[str, str], ...] = ()


BY_INJECT = "simian inject"
"""The monkey name of a fault that a person injects. The space keeps it distinct from every configured name."""

NO_RUN = Run("", "", datetime.min.replace(tzinfo=UTC), "")
"""A placeholder ``Run`` for events that are not part of any run, such as a halt."""


class HeldFault(Value):
    """An active fault, with everything needed to revert it.

    ``end`` is its deadline in UTC, and ``until`` is the same moment in monotonic seconds.
    """

    run: Run
    fault: Fault
    mark: Mark
    end: datetime
    until: float

    @property
    def key(self) -> tuple[str, str]:
        """The run ID and target ID, which identify the fault in the ledger."""
        return self.run.id, self.fault.target.id

    @property
    def injected_at(self) -> datetime:
        """When the fault was recorded, just before its injection."""
        return self.end - self.fault.lifetime

    @property
    def waived(self) -> tuple[str, ...]:
        """The limits that a person has waived for this fault."""
        return self.run.waiver.what if self.run.waiver else ()


class EventFactory(Value):
    """Creates audit events for this process. The caller writes them with ``Ledger.append``."""

    clock: Clock
    actor: str
    config: str = ""
    embedded: bool = False

    def create(
        self,
        phase: Phase,
        run: Run = NO_RUN,
        target: Target | None = None,
        payload: EventData | None = None,
        *,
        key: str = "",
        **data: Any,
    ) -> AuditEvent:
        """Return an event stamped with the current time.

        The keyword arguments in ``data`` are stored as raw JSON, so that tests can imitate rows written by other
        releases. Production code passes a ``payload``.
        """
        about = EventData(target=_target_row(target)).data if target else {}
        waiver = EventData(waiver=run.waiver).data if run.waiver else {}
        return AuditEvent(
            at=self.clock.now(),
            run=run.id,
            phase=phase,
            actor=self.actor,
            entry=run.entry,
            target=target.id if target else "",
            dry_run=run.dry_run,
            embedded=self.embedded,
            config=self.config,
            key=key,
            data={**about, **waiver, **(payload.data if payload else {}), **data},
        )


def _target_row(target: Target) -> TargetRow:
    """Describe an event's target, for display and for notifying its owners."""
    row = TargetRow(platform=target.platform, kind=target.kind, name=str(target), owners=owners_of(target))
    caller_owners = {caller.group: list(caller.owners) for caller in callers_of(target)}
    return row | TargetRow(caller_owners=caller_owners, workload_owners=target.facts.get(WORKLOAD_OWNERS, {}))


def with_caller_owners(event: AuditEvent, owners: Mapping[str, Sequence[str]]) -> AuditEvent:
    """Add the owners of callers that were found during a fault to an event about its target."""
    data = EventData.of(event)
    target = data.target | TargetRow(caller_owners={**owners, **data.target.caller_owners})
    return replace(event, data=(data | EventData(target=target)).data) if owners else event


def owners_by_workload(event: AuditEvent) -> Mapping[str, Sequence[str]]:
    """Return the owners of the event's target, of each workload in its blast radius, and of each known caller."""
    data = AnyData.of(event)
    target = data.target
    affected = target.workload_owners or {data.group or target.name: target.owners}
    return {**affected, **target.caller_owners}


def target_name(event: AuditEvent) -> str:
    """Return the display name of an event's target, falling back to its ID. Empty if the event has no target."""
    about = EventData.of(event).target
    return about.name if about else event.target


GENERATED_KEY = "once/"
"""The prefix of the deduplication keys that ``unique_key`` generates for events that have no key of their own."""


def unique_key(event: AuditEvent) -> str:
    """Return the event's deduplication key. If the event has no key, derive one from a hash of its content.

    The key makes it safe to retry a write whose response was lost, because the ledger stores the event only once.
    """
    if event.key:
        return event.key
    head = [event.at.isoformat(), event.run, str(event.phase), event.actor, event.entry, event.target]
    text = json.dumps([*head, event.dry_run, event.embedded, event.config, event.data], sort_keys=True, default=_plain)
    return GENERATED_KEY + hashlib.sha256(text.encode()).hexdigest()[:32]


def _plain(value: object) -> object:
    return dict(value) if isinstance(value, Mapping) else repr(value)


type Listener = Callable[[AuditEvent], None]


def notify_all(event: AuditEvent, listeners: Sequence[Listener]) -> None:
    """Call each listener with the event, and log any errors that they raise."""
    for listener in listeners:
        try:
            listener(event)
        except Exception:  # the event is already in the ledger, so a listener's failure must not propagate
            logging.getLogger(__name__).exception("a listener failed to handle event %s", event.seq)
