"""The results of resilience tests begin with the weaknesses, and contain no repetition."""

import re
from datetime import date

import pytest

from simian_army.core.model.resilience.model import CheckResult
from simian_army.core.util.values import replace
from simian_army.features.resilience.cli.printer import ProgressPrinter
from simian_army.features.resilience.report import dependency_legend
from simian_army.features.resilience.report.formats import write
from simian_army.report.formats import Format
from simian_army.report.model import Project
from simian_army.results.resilience import dependency_table
from simian_army.results.resilience.skipped_checks import skipped_checks
from tests.features.resilience.workers.queue_world import EXITS, NEVER, Queue
from tests.report.every_column import COLUMNS, NO_TIMEOUT, TESTS, hanging
from tests.report.markup import HOSTILE
from tests.report.tested import report_of

PAGES = [Format.HTML, Format.MARKDOWN]


@pytest.fixture
def terminal(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    ProgressPrinter(date(2026, 11, 2)).finish_report(TESTS, is_dry_run=False)
    return capsys.readouterr().out


@pytest.mark.parametrize("form", [None, *PAGES], ids=str)
def test_advice_and_reasons_appear_once(form, terminal):
    text = " ".join((write(report_of(TESTS), form) if form else terminal).split())
    for words in (NO_TIMEOUT.why, NO_TIMEOUT.advice, "node-postgres", "ioredis", "needs a cluster"):
        assert text.count(words) == 1, words
    assert "PostgreSQL at localhost" in text


def test_terminal_fits_every_column(terminal):
    for column in COLUMNS:
        lines = [line for line in terminal.splitlines() if column.heading in line]
        assert 0 < max(map(len, lines)) <= 80


@pytest.mark.parametrize("form", PAGES, ids=str)
def test_passed_checks_are_last_and_folded(form):
    page = write(report_of(TESTS), form)
    places = [page.index(words) for words in ("It hung", "recovers in 12 s", "needs a cluster", "came back")]
    assert places == sorted(places)
    assert "came back" not in re.sub(r"(?s)<details>.*?</details>", "", page)


def test_skipped_check_names_its_test_if_another_ran_it():
    other = replace(hanging(6379), checks=(CheckResult("liveness-starved", "passed", "stayed alive"),))
    (skipped,) = skipped_checks([hanging(5432), other], applies=False)
    assert skipped.tests == ["PostgreSQL at localhost:5432"]


@pytest.mark.parametrize("form", PAGES, ids=str)
def test_legend_explains_each_column_and_word(form):
    facts = dependency_table.measured_dependencies(TESTS)
    columns = dependency_legend.explain_columns(facts)
    words = dependency_legend.explain_words(facts)
    assert [each.upper() for each in columns] == list(dependency_table.heads(facts)[2:])
    assert set(words) == {"required", "fails", "hangs", "recovers", "exits", "not used", "stalls"}
    page = write(report_of(TESTS), form)
    assert all(meaning in page for meaning in (*columns.values(), *words.values()))


def test_legend_explains_a_workers_table():
    report = Queue(resumes={"failover_idle": NEVER, "outage_busy": EXITS}).run()
    facts = dependency_table.measured_dependencies(report)
    assert len(dependency_legend.explain_columns(facts)) == len(facts[0].columns)
    assert set(dependency_legend.explain_words(facts)) == {"idle", "busy", "resumes", "stuck", "exits"}


@pytest.mark.parametrize("form", PAGES, ids=str)
def test_title_names_the_project_and_its_commit(form):
    page = write(replace(report_of(TESTS), project=Project(f"catalog{HOSTILE}", "1a2b3c4", is_modified=True)), form)
    assert re.search(r"(?m)^(<h1>|# )catalog.*commit 1a2b3c4 with uncommitted changes", page)
    assert not re.search(r"(?<!\\)<img", page)
