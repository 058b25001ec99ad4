"""A failure is shared with a fault that began before it, however late that fault's callers become known."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Fault, Target
from simian_army.engine.evidence.shared_failures import SharedFailures, Suspect
from simian_army.engine.evidence.tracked_fault import TrackedFault
from tests.stories.shop import NOON

CART = "shop/Deployment/cart"


def suspect(name, seconds):
    target = Target("kubernetes", "pod", name, name, "shop", "", None, {})
    return Suspect(Run(name, name, NOON, ""), target, injected=NOON + timedelta(seconds=seconds))


@pytest.mark.parametrize("is_seen_by_eviction", [False, True])
@pytest.mark.parametrize(("evicted_at", "expected"), [(-1, [CART]), (1, [])])
def test_late_suspect_counts_only_if_it_began_before_the_failure(is_seen_by_eviction, evicted_at, expected):
    empty_ledger = SimpleNamespace(query=lambda **_: (), read=lambda *_, **__: ())
    context = SimpleNamespace(ledger=empty_ledger, clock=SimpleNamespace(now=lambda: NOON))
    dns = suspect("dns", -30)
    eviction = suspect("eviction", evicted_at)
    records = {each.key: TrackedFault(each.run, Fault("lever", each.target)) for each in (dns, eviction)}
    failures = SharedFailures(context, write=lambda *_: None, end_run=lambda *_: None, records=records)

    failures.note(CART, [dns])
    failures.note(CART, [eviction, dns] if is_seen_by_eviction else [dns, eviction])

    assert [failure.name for failure in failures.evidence(dns.key)] == expected
