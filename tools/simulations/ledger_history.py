"""Fill a ledger with a synthetic fleet history, using the same events that an agent writes."""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import chain, islice

from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.fault_events import decision_rows, intent_data
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import BAD, CLEAN
from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger

PERIOD = timedelta(days=730)
NAMESPACES = 50
WORKLOADS = 500
EVENTS_EACH = 6
BATCH = 6_000
DECISIONS = decision_rows(Decision(f"guard-{n}", allowed=True, reason="2 of 3 pods are ready") for n in range(16))


def fill(ledger: SqlLedger, events: int) -> None:
    """Append about this many events: faults at regular times in the last two years, each with its outcome."""
    now = SystemClock().now()
    faults = events // EVENTS_EACH
    append_all(ledger, (fault_events(number, now - PERIOD * (1 - number / faults)) for number in range(faults)))


def append_all(ledger: SqlLedger, runs: Iterable[Iterable[AuditEvent]]) -> None:
    """Append the events of these runs, in large transactions."""
    history = chain.from_iterable(runs)
    while batch := list(islice(history, BATCH)):
        ledger.append(*batch)


def fault_events(
    number: int, at: datetime, workloads: int = WORKLOADS, *, has_failed: bool = False
) -> Iterator[AuditEvent]:
    """Yield the events of a run that evicts one pod."""
    create = EventFactory(SystemClock(), "agent@here", "0" * 64).create
    scope = f"shop-{number % workloads % NAMESPACES}"
    group = f"{scope}/Deployment/web-{number % workloads}"
    target = Target("kubernetes", "pod", f"uid-{number}", f"web-{number}", scope, group, at, {})
    run = Run(f"run-{number}", "pods", at, "0123456789abcdef")
    fault = Fault("pod-evict", target)
    outcome = OutcomeData(outcome=CLEAN, recovered=4.2, limit=300.0, detail="3 of 3 ready", group=group, scope=scope)
    intent = IntentData(recovery_limit=300.0, decisions=DECISIONS, tested=[Subject(group, None, "1")])
    outcome |= OutcomeData(fault=fault.kind)
    if has_failed:
        outcome |= OutcomeData(outcome=BAD, recovered=None, detail="2 of 3 ready")
    events = (
        create(Phase.FIRED, run, candidates=500, eligible=500, want=1, spared=[], gaps=[], seed=run.seed),
        create(Phase.INTENDED, run, target, intent_data(fault, at) | intent),
        create(Phase.INJECTED, run, target, kind=fault.kind),
        create(Phase.OBSERVED, run, target, kind=fault.kind, detail="the pod no longer exists"),
        create(Phase.CLOSED, run, target, kind=fault.kind, detail="the pod was replaced"),
        create(Phase.JUDGED, run, target, outcome, key=f"judged/{run.id}/{target.id}"),
    )
    return (replace(event, at=at) for event in events)
