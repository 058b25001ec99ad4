"""A workload's history lists the faults that affected it, with their results."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, cast

import pytest

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.kubernetes.workload_facts import PastFault
from simian_army.engine.conformity.history import read_faults
from simian_army.results.base.measurements import Conclusion, to_data
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.explain.outcomes import outcome_data
from tests.engine.fakes import NOW
from tests.results.evidence import counted, evidence

WEB = "shop/Deployment/web"
CART = "shop/Deployment/cart"


class Events:
    """A ledger with one event a day, of which the last is from yesterday."""

    def __init__(self, *events: AuditEvent) -> None:
        days = range(len(events), 0, -1)
        numbered = enumerate(zip(events, days, strict=True), 1)
        self.events = [replace(event, at=NOW - timedelta(days=day), seq=seq) for seq, (event, day) in numbered]

    def read(self, filters: dict[str, str], *, since: datetime) -> Iterator[AuditEvent]:
        return (event for event in self.events if event.phase is filters["phase"] and event.at >= since)

    def with_key(self, _beginning: str) -> list[AuditEvent]:
        return []


def event(phase: Phase, run: str, **data: Any) -> AuditEvent:
    return AuditEvent(NOW, run, phase, "ann", target="uid", dry_run=False, data=data)


def judged(run: str, outcome: str, group: str = WEB, **data: Any) -> AuditEvent:
    return event(Phase.JUDGED, run, outcome=outcome, kind="pod-evict", group=group, **{"recovered": 4.0, **data})


def history(*events: AuditEvent) -> dict[str, list[tuple[str, str]]]:
    """Return run and outcome of the faults of each group."""
    found = read_faults(cast(Ledger, Events(*events)), NOW, embedded=False)
    return {group: [(fault.run, fault.outcome) for fault in faults] for group, faults in found.items()}


def test_the_latest_fault_comes_first() -> None:
    ledger = Events(
        judged("old", "clean"), judged("new", "bad", recovered=None), event(Phase.CONCLUDED, "old", result="held")
    )
    assert read_faults(cast(Ledger, ledger), NOW, embedded=False)[WEB] == [
        PastFault("pod-evict", "new", 2.0, "bad", date=str(NOW.date() - timedelta(days=2))),
        PastFault("pod-evict", "old", 3.0, "clean", 4.0, "held", date=str(NOW.date() - timedelta(days=3))),
    ]


def test_a_drained_node_counts_for_each_workload_that_ran_on_it() -> None:
    drain = judged("r", "bad", group="", recovered=None, groups={WEB: 3.0}, lost=[CART])
    assert history(drain) == {WEB: [("r", "clean")], CART: [("r", "bad")]}


def test_what_proves_nothing_is_inconclusive_or_left_out() -> None:
    on_the_demo = replace(judged("demo", "clean"), embedded=True)
    assert history(on_the_demo, judged("undone", "clean", recovered=None)) == {WEB: [("undone", "inconclusive")]}


def test_harm_that_shows_later_replaces_the_outcome() -> None:
    faults = judged("r", "clean"), judged("other", "clean"), judged("r", "bad")
    assert history(*faults) == {WEB: [("r", "bad"), ("other", "clean")]}


@pytest.mark.parametrize(
    ("affected", "evidence"),
    [
        ([WEB], {WEB: (20, ("front page",))}),
        ([CART], {CART: (300, ())}),
        ([WEB, CART], {WEB: (0, ()), CART: (300, ())}),
    ],
)
def test_configured_url_measures_only_a_single_workload(affected, evidence):
    totals = RequestTotals("front page", 20, 0), RequestTotals("cart", 300, 0, group=CART)
    concluded = event(Phase.CONCLUDED, "r", **to_data(Conclusion("held", "", (), requests=totals)))
    drain = judged("r", "clean", group="", groups=dict.fromkeys(affected, 3.0))

    found = read_faults(Events(drain, concluded), NOW, embedded=False)

    assert {group: (fault.requests, fault.probes) for group, (fault,) in found.items()} == evidence


@pytest.mark.parametrize(("errors", "lost"), [(2, 0), (5, 5)])
def test_real_requests_count_and_only_unusual_errors_are_lost(errors: int, lost: int) -> None:
    outcome = outcome_data(evidence(probes=(), user_requests=(counted(errors=errors),)))
    (fault,) = read_faults(cast(Ledger, Events(judged("run", **outcome.data))), NOW, embedded=False)[WEB]
    assert (fault.requests, fault.lost) == (1200, lost)
