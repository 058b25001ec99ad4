"""Formatting durations, and quoting text from tenants so that it cannot be mistaken for our own output."""

from collections.abc import Callable
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.model.entities import Decision
from simian_army.core.plugins.discovery import installed
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import OTHER_NAMES, age, decimal_text, one_line, quoted, span, suggest
from simian_army.safety.blackout import BlackoutGuard
from simian_army.safety.opt_in import OptInGuard
from simian_army.safety.segment import Segment, SegmentGuard
from tests.safety.scenes import instance, scene


def test_a_span_is_exact_to_the_second_and_an_age_to_its_largest_unit() -> None:
    length = timedelta(days=2, minutes=5, milliseconds=1500)
    assert (span(length), age(length)) == ("2 d 5 min 1 s", "2 d")
    assert (span(-length), age(-length)) == ("0 s", "0 s")


@pytest.mark.slow
@given(st.text(max_size=200))
def test_quoted_text_stays_on_its_line_and_is_cut_after_60_characters(text: str) -> None:
    assert quoted(text).isprintable()
    assert quoted("x" * 60) == f"'{'x' * 60}'"
    assert quoted("x" * 61) == f"'{'x' * 60}'… (61 characters)"


@given(st.text(max_size=200))
def test_text_of_others_fits_on_one_line(text: str) -> None:
    line = one_line(text, 20)
    assert line.isprintable()
    assert len(line) <= 20
    assert one_line("read\n  the \x1b[2J manual \u202e", 20) == "read the [2J manual"
    assert one_line("x" * 21, 20) == "x" * 19 + "…"


FORGED = "no\n  yes  opt-in: all is well \x9b1A" + "x" * 200
"""AWS accepts this as the value of a tag."""


@pytest.mark.parametrize(
    ("guard", "key"),
    [
        (OptInGuard(), "simian-army/chaos"),
        (OptInGuard(), "simian-army/opt-out"),
        (OptInGuard(), f"simian-army/chaos.{FORGED[:60]}"),
        (BlackoutGuard((), ZoneInfo("UTC")), "simian-army/calendar"),
        (SegmentGuard({"pods": Segment(version="version=2.*")}), "version"),
    ],
    ids=["opt-in", "opt-out", "key", "calendar", "version"],
)
def test_no_tag_can_forge_the_reason_of_a_guard(guard: Callable[[Scene], Decision], key: str) -> None:
    verdict = guard(scene(instance({key: FORGED}), "instance-stop"))
    assert not verdict.allowed
    assert verdict.reason.isprintable()
    assert "'no\\n  yes  opt-in: " in verdict.reason


def test_a_wrong_fault_gets_one_that_does_the_same_or_none() -> None:
    faults = installed("fault")
    for name, meant in {"pod_kill": "pod-delete", "pod-delet": "pod-delete", "node-cordn": "node-cordon"}.items():
        assert suggest(name, faults) == f"did you mean {meant}?"
    for name in ("pod-pause", "instance-start", "node-uncordon", "network-latency"):
        assert suggest(name, faults) == "", name
    assert set(OTHER_NAMES.values()) <= set(faults)


@pytest.mark.parametrize(
    ("value", "text"),
    [(1434.2, "1434"), (999.9, "1000"), (2e9, "2000000000"), (6.449, "6.45"), (-1.25e-5, "-0.0000125"), (0, "0")],
)
def test_numbers_have_no_exponent(value, text):
    assert decimal_text(value, 3) == text
