"""A period report lists open remedies and recurring problems."""

import json
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from markdown_it import MarkdownIt

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.features.resilience.report.formats import write
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.formats import Format
from simian_army.report.model import PeriodReport
from simian_army.report.periods import read_period
from simian_army.report.remedies import done_event, read_causes
from tests.report.junit_schema import problems
from tests.report.markup import HOSTILE, Tags
from tests.report.recording import NOON, Recorder

DAY = 86400
WEB = "shop/Deployment/web"


@pytest.fixture
def recorder(tmp_path: Path) -> Iterator[Recorder]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield Recorder(ledger)


def fail(recorder: Recorder, run: str, **data: Any) -> None:
    about = {"kind": "pod-failure", "group": WEB, "outcome": "bad", **data}
    recorder.clock.advance(60)
    recorder.record(run, Phase.JUDGED, recorder.pod, **about)


def analyse(recorder: Recorder, run: str, *whys: str, remedy: str = "add a node", owner: str = "ann") -> None:
    recorder.clock.advance(60)
    rows = [{"why": why, "remedy": remedy, "owner": owner} for why in whys]
    recorder.record(run, Phase.ANALYSED, whys=rows, lines=[WEB])


def close(recorder: Recorder, run: str, number: int) -> None:
    cause = read_causes(recorder.ledger)[run][number - 1]
    recorder.ledger.append(done_event(EventFactory(recorder.clock, "ann"), Run(run, "pods", NOON, ""), cause, ""))


def last_week(recorder: Recorder) -> PeriodReport:
    now = recorder.clock.now()
    return read_period(recorder.ledger, now - timedelta(days=7), now, "shop")


def came_back(recorder: Recorder) -> list[tuple[str, list[str]]]:
    return [(each.what, [run.run for run in each.runs]) for each in last_week(recorder).came_back]


def test_a_remedy_is_listed_however_old_until_it_is_closed(recorder: Recorder) -> None:
    analyse(recorder, "old", "no room", "no alert")
    recorder.clock.advance(400 * DAY)
    close(recorder, "old", 1)
    report = last_week(recorder)
    assert report.summary == "No fault was injected. Open remedies: 1."
    assert "| ann | add a node | no alert | shop/web | 2026-03-04 | old | 2 |" in write(report, Format.MARKDOWN)
    close(recorder, "old", 2)
    assert "emedies" not in write(last_week(recorder), Format.MARKDOWN)


def test_a_second_analysis_adds_what_is_not_open_already(recorder: Recorder) -> None:
    analyse(recorder, "run", "no room", "no alert")
    close(recorder, "run", 1)
    analyse(recorder, "run", "no room", "no alert", "no budget")
    still_open = [(cause.number, cause.why) for cause in last_week(recorder).open_remedies]
    assert still_open == [(2, "no alert"), (3, "no room"), (4, "no budget")]
    assert came_back(recorder) == [], "it is one run"


def test_a_closed_remedy_changes_nothing_else_about_its_run(recorder: Recorder) -> None:
    recorder.fault("run", outcome="bad")
    analyse(recorder, "run", "no room")
    fail(recorder, "run", detail="harm showed later")
    before = recorder.report("run")
    recorder.clock.advance(DAY)
    close(recorder, "run", 1)
    after = recorder.report("run")
    assert recorder.ledger.stopped_groups() == {WEB}
    assert (after.ended, after.summary, after.explanation) == (before.ended, before.summary, before.explanation)
    assert "| 1 | no room | add a node | ann | done 2026-03-05 |" in write(after, Format.MARKDOWN)
    assert recorder.ledger.verify() == []


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("No room on the node.", "no  room, on the `node`", True),
        ("Größe falsch", "GRÖSSE-FALSCH", True),
        ("节点已满。", "节点已满", True),
        ("节点已满", "磁盘已满", False),
        ("limit > 5", "limit < 5", False),
        ("?", "-", False),
    ],
)
def test_causes_are_compared_without_case_spacing_and_punctuation(
    recorder: Recorder, first: str, second: str, is_same: bool
) -> None:
    analyse(recorder, "first", first)
    recorder.clock.advance(100 * DAY)
    analyse(recorder, "second", second)
    assert came_back(recorder) == [(first, ["first", "second"])] * is_same
    recorder.clock.advance(8 * DAY)
    assert came_back(recorder) == [], "it came back before this period"


def test_a_failure_comes_back_only_after_an_analysis(recorder: Recorder) -> None:
    fail(recorder, "first")
    fail(recorder, "second")
    analyse(recorder, "first", "no room")
    fail(recorder, "other-fault", kind="cpu-hog")
    fail(recorder, "other-workload", group="shop/Deployment/cart")
    fail(recorder, "no-harm-seen", result="inconclusive")
    assert came_back(recorder) == []
    recorder.clock.advance(100 * DAY)
    fail(recorder, "third", group="", lost=[WEB])
    assert came_back(recorder) == [(f"{WEB} fails under pod-failure", ["first", "second", "third"])]
    recorder.clock.advance(8 * DAY)
    assert came_back(recorder) == []


def test_rollouts_that_did_harm_are_neither_tests_nor_the_same_fault(recorder: Recorder) -> None:
    fail(recorder, "first", kind="rollout")
    analyse(recorder, "first", "no room")
    fail(recorder, "second", kind="rollout")
    assert last_week(recorder).summary == "No fault was injected. Open remedies: 1."


def test_every_format_has_the_runs_and_whether_their_remedies_are_done(recorder: Recorder) -> None:
    fail(recorder, "first")
    analyse(recorder, "first", "no room")
    close(recorder, "first", 1)
    fail(recorder, "second")
    analyse(recorder, "second", "No room!", remedy="add two nodes", owner="bob")
    report = last_week(recorder)
    assert report.summary.endswith("causes: 1. Failures that recurred after being analysed: 1. Open remedies: 1.")
    for form in (Format.MARKDOWN, Format.HTML, Format.JUNIT):
        text = write(report, form)
        assert text.count("add a node (owner: ann): done 2026-03-04") == 2
        assert text.count("add two nodes (owner: bob): open") == 2
        assert "Open remedies" in text.replace(report.summary, "")
    xml = write(report, Format.JUNIT)
    assert (problems(xml), xml.count("<skipped"), xml.count("<failure")) == ([], 3, 0)
    data = json.loads(write(report, Format.JSON))
    assert [(each["owner"], each["run"], each["number"]) for each in data["open_remedies"]] == [("bob", "second", 1)]
    assert [bool(run["causes"][0]["done"]) for run in data["came_back"][0]["runs"]] == [True, False]


def test_what_people_wrote_stays_text(recorder: Recorder) -> None:
    for run in ("first", "second"):
        fail(recorder, run, group=HOSTILE)
        analyse(recorder, run, HOSTILE, remedy=HOSTILE, owner=HOSTILE)
    report = last_week(recorder)
    assert (len(report.came_back), len(report.open_remedies)) == (2, 2)
    rendered = MarkdownIt("commonmark").enable("table").render(write(report, Format.MARKDOWN))
    for page in (rendered, write(report, Format.HTML)):
        assert Tags(page).tags.isdisjoint({"img", "a", "script", "em"})
        assert page.count("</td>") == 4 * 4 + 2 * 7
    names = [str(case.get("name")) for case in ElementTree.fromstring(write(report, Format.JUNIT)).iter("testcase")]
    assert sum("<img src=x onerror=a()>" in name for name in names) == 4
