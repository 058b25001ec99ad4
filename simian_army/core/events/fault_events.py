"""Convert faults, decisions and findings to the payloads of their events, and back."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any

from simian_army.core.events.event import AuditEvent, Run
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import FaultData, IntentData, OriginRow
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.runs import DecisionRow
from simian_army.core.model.callers import CALLERS, callers_of
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Finding, Identity, Json, Target
from simian_army.core.model.kubernetes.pods import role_labels
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.targets import (
    OWNERS,
    WORKLOAD_KINDS,
    WORKLOAD_OWNERS,
    WORKLOADS,
    owners_of,
    places_of,
    workloads_in,
)
from simian_army.core.model.tested_workloads import Location, Subject


def decision_rows(decisions: Iterable[Decision]) -> list[DecisionRow]:
    """Convert guard decisions to the rows that are stored in an event's data."""
    return [
        DecisionRow(guard=v.guard, allowed=v.allowed, reason=explain(v), lifted_by=v.lifted_by)
        if v.code is None
        else DecisionRow(guard=v.guard, allowed=v.allowed, coded_reason=Reason(Code(v.code), explain(v), scope=v.scope))
        for v in decisions
    ]


def subjects_data(tested: Sequence[Subject], identity: Identity | None) -> EventData:
    """Return an event payload that records which workloads were tested and, if known, in which cluster or account."""
    return EventData(tested=tested, location=Location.of(identity) if identity else None)


def finding_data(finding: Finding) -> FindingData:
    """Convert a finding to the payload used in events and ``--json`` output. The target is not included."""
    data = FindingData(
        rule=finding.rule,
        severity=finding.severity,
        detail=finding.detail,
        state=finding.state,
        remedy=finding.remedy,
        proof=finding.proof,
    )
    is_owned_pod = finding.target.kind == "pod" and finding.target.group  # the console lists it under its owner
    return data | FindingData(group=finding.target.group) if is_owned_pod else data


def finding_of(event: AuditEvent) -> Finding:
    """Rebuild a finding from its FOUND event. Only the identifying fields of its target are set."""
    data = FindingData.of(event)
    kind = data.target.kind
    scope, _, name = data.target.name.partition(" ")[2].rpartition("/")
    group = f"{scope}/{kind.capitalize()}/{name}" if kind in WORKLOAD_KINDS else data.group
    target = Target(data.target.platform, kind, event.target, name, scope, group, None, {})
    return Finding(event.entry, target, data.rule, data.severity, data.detail, data.state or "fix")


def intent_data(fault: Fault, deadline: datetime) -> IntentData:
    """Build the payload for a fault's INTENDED event, including its undo data."""
    target = fault.target
    origin = fault.origin
    data = IntentData(
        fault=fault.kind,
        is_test=fault.is_test,
        platform=target.platform,
        target_kind=target.kind,
        name=target.name,
        scope=target.scope,
        group=target.group,
        places=places_of(target.facts),
        created=target.created,
        params=fault.params,
        undo=fault.undo,
        hold=fault.lifetime.total_seconds(),
        restart_limit=fault.restart_limit.total_seconds(),
        shutdown_limit=fault.shutdown_limit.total_seconds(),
        is_restart=bool(fault.restart_for),
        deadline=deadline,
        reached=fault.groups,
        workloads=workloads_in(target.facts),
        owners=owners_of(target),
        callers=callers_of(target),
        role_labels=role_labels(target),
    )
    if origin:
        row = OriginRow(id=origin.id, name=origin.name, endpoint=origin.endpoint, authority=origin.authority)
        data |= IntentData(origin=row)
    return data


def fault_json(fault: Fault, deadline: datetime) -> dict[str, Any]:
    """Serialise a fault and its undo data for the watchdog, in the same JSON format as an INTENDED event's payload."""
    return dict(intent_data(fault, deadline).data)


def _origin_of(data: IntentData) -> Identity | None:
    """Return the cluster in which a fault was injected, or None if it was not recorded.

    Earlier releases recorded only the cluster's UID, or nothing at all.
    """
    if data.origin:
        found = OriginRow.from_json(data.origin.data, strict=True)
        return Identity(data.platform, found.id, found.endpoint, name=found.name, authority=found.authority)
    location = EventData.of(data).location  # not strict: an unreadable location must not block the revert
    if location is None or not location.cluster:
        return None
    return Identity(location.platform, location.id, "", name=location.name)


def run_of(event: AuditEvent) -> Run:
    """Reconstruct a run from one of its events. The seed and other details that the event lacks are left empty."""
    data = FaultData.of(event)
    return Run(event.run, event.entry, event.at, "", only_in=data.only_in, waiver=data.waiver)


def fleet_of(fired: AuditEvent) -> str:
    """Return the name of the fleet that started a run, given the run's FIRED event.

    The name is parsed from the event's key. It is empty if the key does not have the form ``FLEET/MONKEY/TIME``.
    """
    fleet, separator, _ = fired.key.partition(f"/{fired.entry}/")
    return fleet if separator else ""


def fault_of(event: AuditEvent) -> tuple[Fault, datetime]:
    """Return the fault that an INTENDED event records, and the fault's deadline in UTC.

    Raises:
        KeyError, TypeError, ValueError: the event's data is not in the format that ``fault_json`` produces.
    """
    return fault_of_json(event.target, event.data)


def fault_of_json(target_id: str, data: Json) -> tuple[Fault, datetime]:
    """Return the fault that ``fault_json`` serialised, and its deadline in UTC.

    ``target_id`` is a separate argument because ``data`` does not include it.

    Raises:
        KeyError, TypeError, ValueError: ``data`` is not in the format that ``fault_json`` produces.
    """
    intent = IntentData.from_json(data, strict=True)
    lenient = IntentData.from_json(data)  # unreadable details must not block the revert
    facts: dict[str, Any] = {OWNERS: intent.owners, WORKLOADS: intent.workloads, CALLERS: lenient.callers}
    facts[WORKLOAD_OWNERS] = lenient.target.workload_owners
    target = Target(
        platform=intent.platform,
        kind=intent.target_kind,
        id=target_id,
        name=intent.name,
        scope=intent.scope,
        group=intent.group,
        created=intent.created,
        labels=dict(lenient.role_labels),
        facts={name: fact for name, fact in facts.items() if fact},
    )
    fault = Fault(
        kind=intent.fault,
        target=target,
        params=intent.params,
        undo=intent.prepared,
        hold=timedelta(seconds=intent.hold),
        groups=tuple(intent.reached),
        origin=_origin_of(intent),
        is_test=intent.is_test,
        sizes=lenient.sizes,
        memberships=lenient.memberships,
        left_running=lenient.left_running,
    )
    return fault, intent.deadline
