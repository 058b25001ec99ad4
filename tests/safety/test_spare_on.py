"""The ``spare-on`` guard, with which an owner exempts an object from faults on certain days."""

from dataclasses import replace
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.model.callers import Caller, KnownCallers
from simian_army.core.model.entities import Level, Target
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import ObjectReference, annotation_key
from simian_army.safety.callers import CallersGuard
from simian_army.safety.opt_in import consent
from simian_army.safety.spare_on import SpareOnGuard
from tests.safety.scenes import NOW, allowed, denied, node, pod, scene

GUARD = SpareOnGuard(ZoneInfo("Europe/Berlin"))
TODAY = {annotation_key(SPARE_ON): "2026-03-04"}


def on(kind: str, labels: dict[str, str] = TODAY) -> Target:
    levels = ("ReplicaSet", "Deployment", "Namespace")
    return pod(levels=tuple(Level(level, "web", labels if level == kind else {}) for level in levels))


@pytest.mark.parametrize(
    ("target", "place"),
    [
        (pod(labels=TODAY), "the pod itself"),
        (on("Deployment"), "Deployment web"),
        (on("Namespace"), "Namespace web"),
        (node(labels=TODAY), "the node itself"),
        (pod(labels={SPARE_ON: "2026-03-04"}), "the pod itself"),
    ],
)
def test_an_object_and_all_below_it_are_spared_on_that_day(target: Target, place: str) -> None:
    reason = denied(GUARD(scene(target)))
    assert reason == f"{SPARE_ON}=2026-03-04 on {place} excludes the target from faults until Thu 2026-03-05 00:00 CET"
    assert "does not include today" in allowed(GUARD(scene(target, now=datetime(2026, 3, 3, 22, 59, tzinfo=UTC))))
    assert denied(GUARD(scene(target, now=datetime(2026, 3, 3, 23, 0, tzinfo=UTC)))) == reason


def test_several_days_can_be_spared() -> None:
    verdict = GUARD(scene(pod(labels={annotation_key(SPARE_ON): "2026-03-05, 2026-03-04,2026-03-07"})))
    assert "until Fri 2026-03-06 00:00" in denied(verdict)
    assert verdict.fix and verdict.fix.until == datetime(2026, 3, 5, 23, tzinfo=UTC)


@pytest.mark.parametrize(
    ("value", "is_allowed"),
    [
        ("2026-03-01..2026-03-04", False),
        ("2026-03-04..9999-12-31", False),
        ("2026-03-01..2026-03-03,2026-03-05..2026-03-09", True),
        ("2026-03-09..2026-03-05", False),
        ("2026-03-05..", False),
    ],
)
def test_ranges_are_inclusive_and_invalid_ones_deny(value: str, is_allowed: bool) -> None:
    assert GUARD(scene(pod(labels={annotation_key(SPARE_ON): value}))).allowed is is_allowed


def test_adjacent_ranges_end_together() -> None:
    fix = GUARD(scene(pod(labels={annotation_key(SPARE_ON): "2026-03-07..2026-03-09,2026-03-01..2026-03-06"}))).fix
    assert fix and fix.until == datetime(2026, 3, 9, 23, tzinfo=UTC)


@pytest.mark.parametrize("value", ["today", "", "04.03.2026", "2026-03-32"])
def test_a_value_that_is_no_date_denies_on_every_day(value: str) -> None:
    verdict = GUARD(scene(on("Deployment", {annotation_key(SPARE_ON): value})))
    assert "is not a valid date" in denied(verdict)
    assert verdict.fix and verdict.fix.text == f"correct or remove {SPARE_ON} on Deployment web"


def test_a_fault_that_harms_several_spares_each_of_them() -> None:
    others = (pod("web-2"), replace(on("Deployment"), name="cart-1"))
    assert "Deployment web excludes the target" in denied(GUARD(scene(node(), "node-drain", blast_radius=others)))
    unharmed = replace(others[1], facts={"phase": "Succeeded"})
    assert allowed(GUARD(scene(node(), "node-drain", blast_radius=(others[0], unharmed))))


def test_the_answer_changes_when_the_next_day_begins() -> None:
    assert GUARD.changes(pod(labels=TODAY), NOW) == datetime(2026, 3, 4, 23, tzinfo=UTC)
    assert GUARD.changes(pod(), NOW) is None


def test_it_is_no_misspelled_opt_in_but_may_be_misspelled_itself() -> None:
    opt_in = {"simian-army/chaos": "enabled"}
    assert allowed(consent("chaos", "pod-evict", pod(labels={**opt_in, **TODAY})))
    wrong = pod(labels={**opt_in, annotation_key("simian-army/spareOn"): "2026-03-04"})
    assert f"counts as {SPARE_ON}" in denied(consent("chaos", "pod-evict", wrong))


def test_spared_caller_denies_a_latency_fault() -> None:
    caller = Caller(ObjectReference(api_version="apps/v1", kind="Deployment", namespace="shop", name="cart", uid="u1"))
    callers = KnownCallers({caller: [pod("cart-1", TODAY)]}, have_veto=True)
    assert "cart" in denied(CallersGuard(GUARD)(scene(callers=callers)))
    assert allowed(CallersGuard(GUARD)(scene(callers=callers, now=datetime(2026, 3, 5, 12, tzinfo=UTC))))
