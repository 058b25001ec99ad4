"""Derive from the ledger how a journey fares if each workload on its way loses a pod, is slow, or is down."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Literal

from msgspec import field, to_builtins

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, VisitEvidence
from simian_army.core.model.entities import Json
from simian_army.core.model.journeys import BASELINE_VISITS, OUTAGE_FAULT, JourneyReach, probe_name
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import parse_group
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.fleet.coverage import MAX_AGE, why_outdated
from simian_army.results.verdict.removed_services import broken_routes, works_without_target

type Column = Literal["pod_loss", "delay", "outage"]

COLUMNS: tuple[Column, ...] = ("pod_loss", "delay", "outage")

POD_LOSS_FAULTS = frozenset({"pod-evict", "pod-delete", "instance-terminate", "task-stop"})


class JourneyCell(Value):
    """The effect of one fault on a journey.

    - ``state``: it ``lost`` visits if some failed without an outage, or within a tolerance.
    - ``delay_ms``: the fault's delay. ``added_ms``: by how much the median visit was ``slower``.
    - ``fingerprint``: identifies the journey's steps at that time.
    """

    state: Literal["works", "slower", "lost", "fails"]
    run: str
    at: datetime
    visits: int = 0
    failed: int = 0
    delay_ms: int = 0
    added_ms: int = 0
    failed_step: str = ""
    fingerprint: str = ""


class JourneyRow(Value):
    """One covered workload. A cell without a current result is None. ``outdated`` says why an old one expired."""

    workload: str
    is_start: bool = False
    is_required: bool = False
    is_optional: bool = False
    pod_loss: JourneyCell | None = None
    delay: JourneyCell | None = None
    outage: JourneyCell | None = None
    outdated: Mapping[Column, str] = field(default_factory=dict)

    @property
    def is_needed(self) -> bool | None:
        """True if the journey needs this workload; None if that is neither declared nor known."""
        if self.is_start or self.is_required:
            return True
        return {"fails": True, "works": False}.get(self.outage.state) if self.outage else None


class JourneyTable(Value):
    """A journey's rows, with the needed workloads first. ``gaps`` lists the unknown names, and what was unreadable."""

    journey: str
    rows: Sequence[JourneyRow]
    gaps: Sequence[str] = ()

    @property
    def services(self) -> list[JourneyRow]:
        """The rows of all workloads except the journey's own, which it obviously needs."""
        return [row for row in self.rows if not row.is_start]

    def as_json(self) -> Json:
        """Return the table as plain data."""
        rows = [{**to_builtins(row), "is_needed": row.is_needed} for row in self.rows]
        return {"journey": self.journey, "workloads": rows, "gaps": list(self.gaps)}


def read_journey_events(
    ledger: SqlLedger, journey: str, now: datetime, cluster: str, *, embedded: bool
) -> list[AuditEvent]:
    """Return the outcomes that a journey's visits judged, and their intents. The oldest only show as outdated.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    judged = ledger.read({"phase": Phase.JUDGED}, since=now - 2 * MAX_AGE, json=f'"{probe_name(journey)}"')
    outcomes = [
        event
        for event in judged
        if event.embedded == embedded and not is_other_cluster(OutcomeData.of(event).cluster_uid, cluster)
    ]
    return [*ledger.read_runs({event.run for event in outcomes}, Phase.INTENDED), *outcomes]


def build_journey_table(reach: JourneyReach, events: Iterable[AuditEvent], now: datetime) -> JourneyTable:
    """Return a journey's table. Each cell has the latest fault among these events that decided it."""
    by_phase: Mapping[str, dict[tuple[str, str], AuditEvent]] = {Phase.INTENDED: {}, Phase.JUDGED: {}}
    for event in events:
        by_phase.get(event.phase, {})[event.run, event.target] = event  # a revised outcome replaces the earlier one

    cells = dict[tuple[str, Column], tuple[JourneyCell, str]]()
    for key, judged in sorted(by_phase[Phase.JUDGED].items(), key=lambda item: item[1].at):
        intent = by_phase[Phase.INTENDED].get(key)
        revisions = {each.name: each.revision or "" for each in IntentData.of(intent).tested} if intent else {}
        for workload, column, cell in _cells_of(judged, reach.journey.name):
            cells[workload, column] = cell, revisions.get(workload, "")

    rows = list[JourneyRow]()
    for name in reach.covered:
        row = JourneyRow(name, name == reach.start, name in reach.required, name in reach.optional)
        for column in (column for column in COLUMNS if (name, column) in cells):
            cell, revision = cells[name, column]
            if cell.fingerprint not in ("", reach.journey.fingerprint):
                row = replace(row, outdated={**row.outdated, column: "the journey's steps have changed"})
            elif why := why_outdated(cell.at, revision, reach.targets.get(name) or parse_group(name), now):
                row = replace(row, outdated={**row.outdated, column: why})
            else:
                row = replace(row, **{column: cell})
        rows.append(row)

    order = [True, False, None]
    rows.sort(key=lambda row: (order.index(row.is_needed), not row.is_start, not row.is_required, row.workload))
    gaps = [*reach.unknown.values(), *(f"could not read {gap}" for gap in reach.gaps)]
    return JourneyTable(reach.journey.name, rows, gaps)


def _cells_of(judged: AuditEvent, journey: str) -> Iterator[tuple[str, Column, JourneyCell]]:
    """Yield the cell that an outcome fills for each of its target's workloads."""
    data = OutcomeData.of(judged)
    evidence = data.evidence
    # Not having slowed anything down is a result here, but any other doubt may concern the visits too.
    is_in_doubt = data.outcome not in ("clean", "bad") and data.coded_detail.code is not Code.NOT_EXPOSED
    if evidence is None or is_in_doubt or evidence.shared_failures:
        return
    route = next((probe for probe in evidence.probes if probe.visits and probe.visits.journey == journey), None)
    if not (route and route.visits) or route.state == "inconclusive":
        return
    if route.visits.has_other_faults and route.failed:
        return

    criteria = evidence.criteria
    workloads = [evidence.workloads[0].name]
    cell = JourneyCell(
        "works",
        judged.run,
        judged.at,
        route.requests,
        route.failed,
        failed_step=route.visits.failed_step,
        fingerprint=route.visits.fingerprint,
    )
    column: Column
    if data.fault == OUTAGE_FAULT:
        column = "outage"
        decided = _outage_cell(cell, evidence, route)
    elif data.fault in POD_LOSS_FAULTS:
        column = "pod_loss"
        decided = _with_failures(cell, route) or (cell if route.requests >= BASELINE_VISITS else None)
    elif criteria.delay_ms and criteria.share == 1 and not criteria.is_external:
        column = "delay"
        decided = _delay_cell(replace(cell, delay_ms=criteria.delay_ms), evidence, route, route.visits)
        workloads += [workload.name for workload in evidence.workloads if workload.role == "affected"]
    else:
        return
    yield from ((workload, column, decided) for workload in workloads if decided)


def _with_failures(cell: JourneyCell, route: ProbeEvidence) -> JourneyCell | None:
    if route.state == "broken":
        return replace(cell, state="fails")
    return replace(cell, state="lost") if route.failed else None


def _outage_cell(cell: JourneyCell, evidence: FaultEvidence, route: ProbeEvidence) -> JourneyCell | None:
    if route in broken_routes(evidence):
        return replace(cell, state="fails")
    return cell if works_without_target(evidence, route) else _with_failures(cell, route)


def _delay_cell(
    cell: JourneyCell, evidence: FaultEvidence, route: ProbeEvidence, visits: VisitEvidence
) -> JourneyCell | None:
    if route.state == "broken" or route.failing_seconds:
        return _with_failures(cell, route)
    if route.shows_delay and route.before_ms is not None and route.during_ms is not None:
        return replace(cell, state="slower", added_ms=round(route.during_ms - route.before_ms))
    # A caller that kept its old connections was never delayed, and proves nothing.
    direct_caller = route.path.chain[-1] if route.path else route.workload
    delayed = {workload.name for workload in evidence.workloads if workload.connections_delayed}
    was_delayed = direct_caller in delayed if direct_caller else bool(delayed)
    return (_with_failures(cell, route) or cell) if was_delayed and visits.during >= BASELINE_VISITS else None
