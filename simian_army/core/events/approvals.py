"""Faults that wait for manual approval, and the annotation or event that approves them."""

import re
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import BY_INJECT, AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import CheckedData, PendingData
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.util.printed_commands import kubectl, simian
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value, replace

APPROVE = "simian-army/approve"
"""The annotation that approves runs. Its value is a list of run IDs, separated by commas or spaces.

The annotation is set on the target's namespace, or on the target itself if the target is a node. Two users who set it
overwrite each other's approvals, so the commands that we print set ``approval_key`` instead.
"""

ANSWERED = frozenset({Phase.INTENDED, Phase.DENIED})
"""The event types that end a fault's wait for approval: INTENDED if it goes ahead, and DENIED if it does not."""


LONGEST_WAIT = timedelta(days=7)
"""The maximum time that a fault may wait for approval."""

_HOW_KNOWN = re.compile(r" \((console|kubectl)(, verified|, self-declared)?\)$")
"""The suffix with which ``app/actors.py`` records how a user's name is known."""

_ROLE_SESSION = re.compile(r"(arn:aws[a-z-]*:sts::[0-9]+:assumed-role/[^/]+)/(.*)")
"""EKS's default user name for an assumed role. Users choose its session name, except in IAM Identity Center's roles."""

_IDENTITY_CENTER = ":assumed-role/AWSReservedSSO_"
"""Marks the role of a permission set. One person may have several, always with the same session name."""


class ApprovalObject(NamedTuple):
    """The kind and name of the Kubernetes object that carries the approval annotation."""

    kind: str
    name: str


class Approval(Value):
    """The parsed approval annotation, or an operator's approval. ``runs`` holds the IDs of the runs that it approves.

    For an annotation, ``by`` names its field manager, and ``at`` is the API server's time of the write.
    They are informational, and do not prove who gave the approval. For an operator, ``by`` is a verified name.
    """

    runs: frozenset[str]
    by: str = ""
    at: datetime | None = None

    def __str__(self) -> str:
        """Return who approved, and the time if it is known."""
        when = f" at {format_time(self.at)}" if self.at else ""
        return f"{self.by or 'an unknown user'}{when}"


class PendingApproval(Value):
    """A fault that all guards allowed and that awaits a person's approval. The request expires at ``until``.

    ``restarts`` names the callers that the fault would restart, such as ``shop/Deployment/cart``. If
    ``is_attended``, the request also expires when the command that made it ends. If ``needs_operator``, only
    `simian approve` can approve it. ``requester`` is empty if an older release recorded the fault.
    """

    run: Run
    fault: Fault
    until: datetime
    restarts: Sequence[str] = ()
    is_attended: bool = False
    needs_operator: bool = False
    requester: str = ""
    undisturbed: Sequence[str] = ()

    @property
    def affected(self) -> list[str]:
        """The workloads that the fault would affect besides its target's, including the ``undisturbed`` ones."""
        return sorted({*self.fault.groups, *self.undisturbed} - {self.fault.target.group})

    @property
    def has_unknown_requester(self) -> bool:
        """True for the run of a GameDay object. Kubernetes does not record who created an object."""
        return bool(self.run.only_in)

    @property
    def approvers_needed(self) -> int:
        """How many different operators must run `simian approve`. One of them may be an unknown requester."""
        return 2 if self.has_unknown_requester else 1

    @property
    def key(self) -> tuple[str, str]:
        """The run ID and target ID, which identify the pending fault."""
        return self.run.id, self.fault.target.id

    @property
    def annotated(self) -> ApprovalObject:
        """The object that needs the approval annotation: the target's namespace, or the target if it is a node."""
        target = self.fault.target
        return ApprovalObject("namespace", target.scope) if target.scope else ApprovalObject(target.kind, target.name)

    @property
    def command(self) -> str:
        """The command that approves the fault and its restarts."""
        kind, name = self.annotated
        others = sorted({approval_object_of(caller).name for caller in self.restarts} - {name})

        def annotate(names: Sequence[str]) -> str:
            return kubectl("annotate --overwrite {} {} {}", kind, names, f"{approval_key(self.run.id)}=true")

        # The fault's own approval comes last, because it starts the fault.
        if not self.needs_operator:
            return annotate([*others, name])
        approve = simian("approve {}", self.run.id)
        return f"{annotate(others)} && {approve}" if others else approve

    @property
    def restarts_text(self) -> str:
        """A clause to append to the fault's description; empty if the fault restarts no callers."""
        return f"; it restarts {', '.join(self.restarts)}" if self.restarts else ""

    def as_json(self) -> dict[str, Any]:
        """Return the pending approval for JSON output."""
        target = self.fault.target
        fields = {"run": self.run.id, "monkey": self.run.entry, "target": str(target), "kind": self.fault.kind}
        restarts = {"restarts": list(self.restarts)} if self.restarts else {}
        return {**fields, "until": self.until.isoformat(), "approve": self.command, **restarts}


def approval_key(run: str) -> str:
    """Return the annotation that approves one run if its value is ``true``."""
    return f"{APPROVE}-{run}"


def approval_object_of(caller: str) -> ApprovalObject:
    """Return the namespace that must approve the restart of a workload such as ``shop/Deployment/cart``."""
    return ApprovalObject("namespace", caller.partition("/")[0])


def to_event_data(pending: PendingApproval) -> PendingData:
    """Convert a fault that awaits approval to the payload of a PENDING ledger event.

    The payload has everything that another process needs to inject the fault once it is approved. Do not rename its
    JSON keys, even obscure ones such as ``strikes`` (the target's kind) or ``at`` (the run's time), because existing
    ledgers use them.
    """
    run = pending.run
    fault = pending.fault
    target = pending.fault.target
    return PendingData(
        fault=fault.kind,
        platform=target.platform,
        target_kind=target.kind,
        name=target.name,
        scope=target.scope,
        group=target.group,
        params=fault.params,
        hold=fault.hold.total_seconds(),
        at=run.at,
        seed=run.seed,
        digest=run.digest,
        until=pending.until,
        approve=pending.command,
        only_in=run.only_in,
        traffic=run.measures.traffic,
        measures_callers=run.measures.callers,
        restart_callers=run.measures.restart_callers,
        game_day_probe=run.measures.game_day_probe,
        is_silent=run.measures.is_silent,
        has_probe=run.measures.has_probe,
        restarts=pending.restarts,
        reached=fault.groups,
        undisturbed=pending.undisturbed,
        required_probes=[probe for target_id, probe in run.required_probes if target_id == target.id],
        required_limits=run.required_limits,
        is_attended=pending.is_attended,
        needs_operator=pending.needs_operator,
        requester=pending.requester,
        run_reason=run.reason,
    )


def from_event(event: AuditEvent) -> PendingApproval:
    """Return the pending fault that a PENDING event describes.

    Raises:
        KeyError, TypeError, ValueError: the event is malformed.
    """
    data = PendingData.from_json(event.data, strict=True)
    target = Target(data.platform, data.target_kind, event.target, data.name, data.scope, data.group, None, {})
    measures = MeasureOptions(
        traffic=data.traffic,
        callers=data.measures_callers,
        restart_callers=data.restart_callers,
        game_day_probe=data.game_day_probe,
        is_silent=data.is_silent,
        has_probe=data.has_probe,
    )
    run = Run(event.run, event.entry, data.at, data.seed, data.digest, only_in=data.only_in, measures=measures)
    run = replace(run, waiver=EventData.of(event).waiver, required_limits=tuple(data.required_limits))
    run = replace(run, reason=data.run_reason)
    run = replace(run, required_probes=tuple((target.id, probe) for probe in data.required_probes))
    fault = Fault(data.fault, target, data.params, hold=timedelta(seconds=data.hold), groups=tuple(data.reached))
    is_attended = data.is_attended or event.entry == BY_INJECT  # older releases did not store the flag
    return PendingApproval(
        run, fault, data.until, tuple(data.restarts), is_attended, data.needs_operator, data.requester, data.undisturbed
    )


def person_of(actor: str) -> str:
    """Return the name by which approvals tell people apart. All sessions of an ordinary AWS role are one person."""
    name = _HOW_KNOWN.sub("", actor)
    session = _ROLE_SESSION.fullmatch(name)
    if session is None:
        return name
    role, session_name = session.groups()
    return session_name if _IDENTITY_CENTER in role else role


def read_approvers(ledger: Ledger, run: str) -> list[str]:
    """Return the different operators who have approved a run with `simian approve`.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    approvers = {person_of(event.actor): event.actor for event in ledger.query(run=run, phase=Phase.APPROVED)}
    return list(approvers.values())


def deny_pending(ledger: Ledger, event_factory: EventFactory, run: str, reason: str) -> Sequence[AuditEvent]:
    """Deny a run's faults that await approval, and return the denials.

    Raises:
        LedgerError: the ledger is unavailable.
    """
    denials = list[AuditEvent]()
    for pending in still_pending(ledger, ledger.query(run=run, phase=Phase.PENDING)):
        data = CheckedData(fault=pending.fault.kind, reason=reason, decisions=[])
        denials += ledger.append(event_factory.create(Phase.DENIED, pending.run, pending.fault.target, data))
    return denials


def answered_faults(ledger: Ledger, runs: Iterable[str]) -> set[tuple[str, str]]:
    """Return the run ID and target ID of every fault in these runs that no longer awaits approval.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    events = (event for run in set(runs) for event in ledger.query(run=run))
    return {(event.run, event.target) for event in events if event.phase in ANSWERED}


def still_pending(ledger: Ledger, events: Iterable[AuditEvent]) -> Sequence[PendingApproval]:
    """Return the faults from these PENDING events that are still awaiting approval, in event order.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    pending_events = list(events)
    answered = answered_faults(ledger, (event.run for event in pending_events))
    return [from_event(event) for event in pending_events if (event.run, event.target) not in answered]


def pending_approvals(ledger: Ledger, now: datetime) -> Sequence[PendingApproval]:
    """Return all faults that currently await approval, oldest first.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    events = ledger.query(phase=Phase.PENDING, since=now - LONGEST_WAIT)
    return [pending for pending in still_pending(ledger, events) if now < pending.until]
