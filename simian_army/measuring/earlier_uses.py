"""Read from the ledger which workloads each caller's route was seen to use during earlier faults."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import USES_KEY, OutcomeData
from simian_army.core.model.targets import group_as_target
from simian_army.core.model.tested_workloads import REVISION, Subject, is_other_cluster
from simian_army.core.util.values import replace
from simian_army.results.explain.outcomes import read_outcome
from simian_army.results.fleet.coverage import MAX_AGE, why_outdated


def read_earlier_uses(
    ledger: Ledger, factory: EventFactory, tested: Sequence[Subject], cluster: str
) -> Mapping[str, set[str]]:
    """Return which of the ``tested`` workloads each route is known to use, by its name. Only current results count.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    now = factory.clock.now()
    current = {subject.name: subject for subject in tested}
    uses = defaultdict[str, set[str]](set)
    outdated = set[str]()  # the earlier results of these workloads are outdated too
    for judged in ledger.read({"phase": Phase.JUDGED}, since=now - MAX_AGE, json=f'"{USES_KEY}"', newest_first=True):
        data = OutcomeData.of(judged)
        if judged.dry_run or judged.embedded != factory.embedded or is_other_cluster(data.cluster_uid, cluster):
            continue
        for route, workloads in data.route_uses.items():
            for name in (current.keys() & workloads) - uses[route] - outdated:
                if _is_outdated(ledger, judged, current[name], now):
                    outdated.add(name)
                elif _still_shows(ledger, judged, route):
                    uses[route].add(name)
    return uses


def _is_outdated(ledger: Ledger, judged: AuditEvent, current: Subject, now: datetime) -> bool:
    intents = [event for event in ledger.query(run=judged.run, phase=Phase.INTENDED) if event.target == judged.target]
    revisions = {subject.name: subject.revision for intent in intents for subject in IntentData.of(intent).tested}
    workload = replace(group_as_target(current.name), facts={REVISION: current.revision})
    return bool(why_outdated(judged.at, revisions.get(current.name) or "", workload, now))


def _still_shows(ledger: Ledger, judged: AuditEvent, route: str) -> bool:
    """Return False if the outcome was revised, because another fault may have disturbed the route."""
    return route in OutcomeData.of(read_outcome(ledger, judged.run, judged.target) or judged).route_uses
