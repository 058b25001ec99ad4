"""The output of ``simian test`` points to each weakness's section of the manual."""

from datetime import date
from pathlib import Path

import pytest

from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.features.resilience.cli.printer import ProgressPrinter
from simian_army.features.resilience.registry import all_checks


def sections(capsys: pytest.CaptureFixture[str], weakness: str) -> list[str]:
    test = ResilienceTest(SHUTDOWN, weaknesses=(Weakness(weakness, "evidence", "advice"),))
    report = ResilienceReport("shop/Deployment/web", "1", (test,))
    ProgressPrinter(date(2027, 1, 1)).finish_report(report, is_dry_run=False)
    return [line.removeprefix("See ") for line in capsys.readouterr().out.splitlines() if ".md#" in line]


@pytest.mark.parametrize("weakness", all_checks())
def test_output_names_a_section_that_exists(capsys: pytest.CaptureFixture[str], weakness: str) -> None:
    (section,) = sections(capsys, weakness)
    page, _, anchor = section.rpartition("#")
    assert anchor == weakness
    assert f"\n### {weakness}\n" in Path(page).read_text()


def test_weakness_from_another_version_has_no_section(capsys: pytest.CaptureFixture[str]) -> None:
    assert sections(capsys, "from-the-future") == []
