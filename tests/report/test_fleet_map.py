"""The map of a fleet in the period report."""

import re
from pathlib import Path
from urllib.parse import unquote

import pytest

from simian_army.ledger.ledger import SqlLedger
from simian_army.report import web_page
from simian_army.report.periods import read_period
from simian_army.results.fleet.coverage import Cell, WorkloadCoverage
from tests.report.coverage_rows import coverage_of, row
from tests.report.recording import NOON


def period_report(folder: Path, *workloads: WorkloadCoverage) -> str:
    with SqlLedger.open(f"sqlite:///{folder}/simian.db", b"a key of 16 bytes") as ledger:
        return web_page.write_period(read_period(ledger, NOON, NOON, "prod", coverage=coverage_of(*workloads)))


@pytest.fixture
def page(tmp_path: Path) -> str:
    return period_report(
        tmp_path,
        row("ads", "growth", evict=Cell("passed", run="run-1")),
        row("cart", "store", opted_in=False),
        row("web", "store", evict=Cell("failed", "2 of 3 pods were ready", "run-2")),
    )


def test_each_workload_has_a_labelled_link_to_its_row(page: str) -> None:
    squares = re.findall(r'<a href="#([^"]*)" aria-label="([^"]*)"', page)

    assert [label for _, label in squares] == ["shop/web: failing", "shop/cart: not opted in", "shop/ads: passed"]
    assert {unquote(address) for address, _ in squares} <= set(re.findall(r' id="([^"]*)"', page))


def test_small_map_names_its_squares(page: str) -> None:
    assert "</b> shop/ads</a>" in page


def test_report_opens_with_the_failures_the_totals_and_the_map(page: str) -> None:
    parts = ["2 of 3 pods were ready", "Totals by team", 'class="teams', 'class="matrix"']
    assert sorted(parts, key=page.index) == parts


def test_totals_of_many_owners_are_not_collapsed(tmp_path: Path) -> None:
    page = period_report(tmp_path, *(row(f"api-{number}", f"team-{number}") for number in range(30)))
    assert "team-29</th>" in re.sub(r"(?s)<details.*?</details>", "", page)
