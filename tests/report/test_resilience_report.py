"""The report of resilience tests, in every format."""

import json
import re
from pathlib import Path
from xml.etree.ElementTree import fromstring

import pytest

from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.model import CheckResult, ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.resilience.request_plots import Plot, PlotMark, RouteCounts
from simian_army.core.util.values import replace
from simian_army.features.resilience.registry import all_checks
from simian_army.features.resilience.report.figures import figure_of, plots_showing
from simian_army.features.resilience.report.formats import write
from simian_army.report.formats import Format
from tests.report.markup import HOSTILE, Tags
from tests.report.tested import DROPS, EXEMPT, HOSTILE_TESTS, TESTS, report_of

FORMATS = [Format.HTML, Format.MARKDOWN, Format.JUNIT]


def text_of(page: str) -> str:
    return " ".join(re.sub(r"(?s)<head>.*</head>|<[^>]*>", " ", page).split())


def headings(page: str) -> list[str]:
    return [text_of(found) for found in re.findall(r"(?s)<h[1-5][^>]*>(.*?)</h[1-5]>", page)]


def cases(report) -> dict[str, str]:
    found = fromstring(write(report, Format.JUNIT)).iter("testcase")
    return {case.get("name"): case[0].tag if len(case) else "passed" for case in found}


def test_page_leads_from_the_verdict_to_the_fix():
    page = write(report_of(TESTS), Format.HTML)
    assert headings(page)[:6] == [
        "shop/web revision 7",
        "Weaknesses",
        all_checks()[DROPS].title,
        "Why it matters",
        "Evidence",
        "How to fix it",
    ]
    assert re.findall("<h2>(.*)</h2>", page)[:4] == ["Weaknesses", "Dependencies", "Not tested", "Passed"]
    assert text_of(page).index("Failed") < text_of(page).index("Weaknesses")
    assert not re.search(r"(?i)fault|revert|monkey|run", " ".join(headings(page)))
    assert set(re.findall(r'href="#([^"]*)"', page)) == set(re.findall(r'<article id="([^"]*)"', page))


@pytest.mark.parametrize("form", [Format.HTML, Format.MARKDOWN], ids=str)
def test_weakness_has_its_reason_evidence_plots_and_fix(form):
    page = write(report_of(TESTS), form)
    for words in (
        all_checks()[DROPS].why,
        "Refuses connections 0.07 s after deletion",
        "Before the fix",
        "9 failed (connection refused)",
        "After the fix",
        "  template:\n    spec:\n",
        "kubectl -n shop patch deployment web",
        f"weaknesses.md#{DROPS}",
        EXEMPT,
    ):
        assert words in page


def test_every_format_has_the_same_rows():
    report = report_of(TESTS)
    in_page = re.findall(r'<td><span class="badge.*?</span>([a-z ]+)</span></td>', write(report, Format.HTML))
    in_markdown = re.findall(r"(?m)^\| (passed|not tested) \|", write(report, Format.MARKDOWN))
    assert in_page == in_markdown == ["not tested", "not tested", "passed"]
    assert cases(report) == {
        "startup of shop/web: ready-too-early": "passed",
        f"shutdown of shop/web: {DROPS}": "failure",
        "shutdown of shop/web: cuts-requests-in-flight": "skipped",
        "dependency cache of shop/web: no-timeout": "skipped",
        "dependency db of shop/web": "skipped",
    }


def test_report_of_an_earlier_version_needs_no_checks_or_plots():
    stored = json.loads((Path(__file__).parents[1] / "released/resilience_report.json").read_text())
    report = report_of(ResilienceData.from_json({"report": stored}).report)
    page = write(report, Format.HTML)
    for words in ("ready after 0.0 s", "terminationGracePeriodSeconds: 35", "long polling", "the pod never connected"):
        assert words in page
    assert "<figure" not in page
    assert list(cases(report).values()).count("failure") == 1


@pytest.mark.parametrize("form", FORMATS, ids=str)
def test_weakness_of_a_later_version_is_shown(form):
    checks = (CheckResult("new-one", "failed", "It broke"),)
    found = (Weakness("new-one", "It broke", "Repair it."),)
    tests = (ResilienceTest("shutdown", weaknesses=found, checks=checks),)
    page = write(report_of(ResilienceReport("shop/Deployment/web", tests=tests)), form)
    assert all(words in page for words in ("new-one", "It broke", "Repair it."))


def test_several_workloads_each_have_a_section():
    page = write(report_of(TESTS, replace(TESTS, workload="shop/Deployment/cart")), Format.HTML)
    assert {"2 workloads", "shop/web revision 7", "shop/cart revision 7"} <= set(headings(page))
    ids = re.findall(r' id="([^"]*)"', page)
    assert len(set(ids)) == len(ids) == 4


def test_tenants_text_stays_text():
    plain, hostile = (write(report_of(each), Format.HTML) for each in (TESTS, HOSTILE_TESTS))
    assert Tags(hostile).tags <= Tags(plain).tags
    assert all(target.startswith("#") for target in re.findall(r'href="([^"]*)"', hostile))
    assert (hostile.count("<script"), Tags(hostile).active, "\u202e" in hostile) == (1, set(), False)
    markdown = re.sub(r"(?ms)^(```+)[a-z]+$.*?^\1$", "", write(report_of(HOSTILE_TESTS), Format.MARKDOWN))
    assert not re.search(r"(?m)(?<!\\)<img|(?<!\\)\]\(|^# f|@ann", markdown)
    assert HOSTILE[:10] in "".join(cases(report_of(HOSTILE_TESTS)))


def plot(stage: str, *marks: PlotMark, failed: tuple[int, ...] = (0, 1, 1)) -> Plot:
    return Plot(stage, 0, 1, (RouteCounts("/", (1,) * len(failed), failed, (0,) * len(failed)),), marks)


def test_each_weakness_shows_the_stage_in_which_it_appeared():
    restarted = plot("refusal", PlotMark("probe", 2))
    repeated = plot("refusal")
    hang = plot("hangs", failed=(0, 0))
    failover = plot("failover")

    def shown(weakness):
        return plots_showing([restarted, repeated, hang, failover], all_checks()[weakness].shown_by)

    assert shown("liveness-follows-dependency") == [restarted]
    assert shown("no-reconnect") == [repeated]
    assert shown("no-timeout") == [failover]


@pytest.mark.parametrize(("failed", "lost"), [((5, 5, 0, 0), False), ((5, 5, 5, 0), True)])
def test_failures_before_a_pod_is_ready_do_not_count(failed, lost):
    start = plot("startup", PlotMark("start", 0), PlotMark("ready", 1.5), failed=failed)
    assert ("lost" in figure_of(start, None, "", is_local=False).legend) == lost
