"""The coverage matrix that the console and the reports share."""

import re
from pathlib import Path
from urllib.parse import unquote

from simian_army.ledger.ledger import SqlLedger
from simian_army.report import markdown, web_page
from simian_army.report.matrix import matrix_of
from simian_army.report.periods import read_period
from simian_army.results.fleet.coverage import STATES, Cell
from tests.report.coverage_rows import coverage_of, row
from tests.report.markup import HOSTILE, Tags
from tests.report.recording import NOON, Recorder, record_eviction

PASSED = Cell("passed", run="run-1")
FAILED = Cell("failed", "2 of 3 pods were ready", "run-2")
NEVER = Cell("never run")


def cell_links(page: str) -> list[str]:
    return list(map(unquote, re.findall(r'<td><a [^>]*href="#([^"]*)"', page)))


def test_workloads_are_grouped_by_owner_with_failures_first() -> None:
    coverage = coverage_of(
        row("ads", "growth", evict=PASSED),
        row("legacy", evict=PASSED),
        row("login", "growth", "store", evict=PASSED),
        row("cart", "store", evict=PASSED),
        row("web", "store", evict=FAILED),
    )
    assert [(group.owner, [line.name for line in group.lines]) for group in matrix_of(coverage).groups] == [
        ("store", ["shop/web", "shop/cart"]),
        ("growth", ["shop/ads"]),
        ("growth, store", ["shop/login"]),
        ("(no owner)", ["shop/legacy"]),
    ]


def test_unused_columns_and_workloads_without_opt_in_are_folded() -> None:
    coverage = coverage_of(row("web", evict=PASSED, drain=NEVER), row("cart", opted_in=False))

    matrix = web_page.render_matrix(matrix_of(coverage), "prod", in_console=False)
    unfolded = re.sub(r"(?s)<details.*?</details>", "", matrix)
    table = "\n".join(line for line in markdown.write_coverage([coverage]).splitlines() if line.startswith("|"))

    for shown in (unfolded, table):
        assert [word for word in ("shop/web", "evict", "shop/cart", "drain") if word in shown] == ["shop/web", "evict"]


def test_open_failure_stays_in_sight_after_an_opt_out() -> None:
    matrix = matrix_of(coverage_of(row("web", opted_in=False, evict=FAILED)))
    assert (matrix.counts, matrix.folded) == ({"failed": 1}, ())


def test_each_result_has_its_own_symbol() -> None:
    cells = [*(Cell(state, run="run") for state in STATES), Cell("passed", run="run", qualifier="unmeasured")]
    (group,) = matrix_of(coverage_of(row("web", **{f"fault{n}": cell for n, cell in enumerate(cells)}))).groups
    assert len({mark.symbol for mark in group.lines[0].marks if mark}) == len(cells)


def test_filter_keeps_the_owners_totals() -> None:
    coverage = coverage_of(row("web", "store", evict=PASSED), row("cart", "store", evict=NEVER))
    (group,) = matrix_of(coverage, coverage.workloads[:1]).groups
    assert (group.totals.tested, group.totals.opted_in) == (1, 2)


def test_failed_cell_in_a_file_links_to_its_own_workloads_weakness() -> None:
    page = web_page.write_coverage([coverage_of(row("cart", evict=FAILED), row("web", evict=FAILED, delete=PASSED))])
    failures = ["prod-failure-shop/cart", "prod-failure-shop/web"]
    assert cell_links(page) == failures
    assert re.findall(r'<tr id="(prod-failure[^"]*)"', page) == failures


def test_cell_in_a_period_report_links_only_to_a_row_about_its_run(tmp_path: Path) -> None:
    coverage = coverage_of(
        row("web", evict=PASSED, delete=Cell("passed", run="earlier")),
        row("cart", evict=PASSED),  # the report has no row for this workload
    )
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        record_eviction(Recorder(ledger), PASSED.run)
        page = web_page.write_period(read_period(ledger, NOON, NOON, "prod", coverage=coverage))

    assert cell_links(page) == re.findall(r'<tr id="(target[^"]*)"', page) == ["target-shop/Deployment/web"]


def test_names_and_details_stay_text() -> None:
    hostile = coverage_of(row(HOSTILE, HOSTILE, evict=Cell("failed", f'">{HOSTILE}', f'">{HOSTILE}')))
    plain = coverage_of(row("web", "store", evict=FAILED))
    tags = Tags(web_page.write_coverage([hostile]))
    assert tags.tags - {"code"} <= Tags(web_page.write_coverage([plain])).tags
    assert tags.active == set()
