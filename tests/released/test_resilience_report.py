"""Resilience reports stored by 29576f2c and b2dfe76f (with a table) load completely, with the same results."""

import json
from pathlib import Path

import pytest

from simian_army.core.events.payloads.results import ResilienceData
from simian_army.features.resilience.report.formats import write
from simian_army.report.formats import Format
from tests.report.tested import report_of

STORED = json.loads(Path(__file__).with_name("resilience_report.json").read_text())
WITH_TABLE = json.loads(Path(__file__).with_name("resilience_table.json").read_text())


def without_additions(today, stored):
    """Return today's JSON without the keys and trailing items that the stored JSON lacks."""
    if isinstance(stored, dict):
        return {key: without_additions(today[key], value) for key, value in stored.items()}
    return list(map(without_additions, today, stored, strict=False)) if isinstance(stored, list) else today


def test_stored_report_opens_whole():
    report = ResilienceData.from_json({"report": STORED}).report
    assert [test.result for test in report.tests] == ["passed", "failed", "passed", "not tested"]
    assert json.loads(json.dumps(dict(ResilienceData(report=report).data))) == {"report": STORED}


def test_stored_table_opens_whole():
    report = ResilienceData.from_json({"report": WITH_TABLE}).report
    today = json.loads(json.dumps(ResilienceData(report=report).data["report"]))
    assert without_additions(today, WITH_TABLE) == WITH_TABLE


@pytest.mark.parametrize("form", [Format.HTML, Format.MARKDOWN], ids=str)
def test_stored_table_keeps_its_columns(form):
    page = write(report_of(ResilienceData.from_json({"report": WITH_TABLE}).report), form).lower()
    for words in ("if it refuses", "if it hangs", "after a silent failover", "keeps failing", "fails in 4.0 s"):
        assert words in page
    assert "if unreachable" not in page
