"""Conformity findings and game days in a period's report."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.formats import Format, render
from simian_army.report.model import PeriodReport
from simian_army.report.periods import read_period
from simian_army.report.words import key_figures
from tests.report.recording import NOON, Recorder, record_findings, record_game_day


@pytest.fixture
def recorder(tmp_path: Path) -> Iterator[Recorder]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield Recorder(ledger)


def period(recorder: Recorder, after: timedelta = timedelta(0)) -> PeriodReport:
    return read_period(recorder.ledger, NOON + after, NOON + timedelta(days=7), "shop")


@pytest.mark.parametrize("form", [Format.HTML, Format.MARKDOWN, Format.JSON])
def test_report_includes_findings_and_game_days(recorder: Recorder, form: Format) -> None:
    record_findings(recorder, "rules")
    day = record_game_day(recorder)
    text = render(period(recorder), form)
    assert ("no-probe" in text, day in text, "The shop survives the loss of a node" in text) == (True, True, True)


def test_only_the_latest_conformity_run_counts(recorder: Recorder) -> None:
    record_findings(recorder, "monday")
    record_findings(recorder, "tuesday")
    found = period(recorder).conformity
    assert found and found.runs == ("tuesday",)
    assert [rule.severity for rule in found.rules] == ["error", "warning", "warning", "info", "info"]

    recorder.record("wednesday", Phase.FIRED, candidates=3, eligible=3, want=3, spared=[], reports=True)
    fixed = period(recorder).conformity
    assert fixed and fixed.rules == ()


def test_findings_are_counted_by_severity_as_in_conform(recorder: Recorder) -> None:
    record_findings(recorder, "rules")
    text = render(period(recorder), Format.MARKDOWN)
    assert "**5 conformity findings** (1 error, 2 warnings, 2 info)" in text
    assert "problem" not in text


def test_info_alone_is_not_highlighted(recorder: Recorder) -> None:
    recorder.record("rules", Phase.FIRED, reports=True)
    recorder.record("rules", Phase.FOUND, recorder.pod, rule="no-limits", severity="info", state="fix")
    *_, findings = key_figures(period(recorder))
    assert findings.count == 1
    assert findings.tone is None


def test_earlier_activities_are_left_out(recorder: Recorder) -> None:
    record_findings(recorder, "rules")
    record_game_day(recorder)
    assert [day.label for day in period(recorder).game_days] == ["failed"]
    later = period(recorder, after=timedelta(days=1))
    assert (later.conformity, later.game_days) == (None, ())
