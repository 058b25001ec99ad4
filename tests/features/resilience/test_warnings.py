"""Behaviour that is reported next to the verdict, but fails no test."""

from dataclasses import replace
from datetime import date, timedelta

import pytest

from simian_army.features.resilience.cli.document import as_document
from simian_army.features.resilience.cli.printer import ProgressPrinter
from simian_army.results.base.run_record import RunRecord
from simian_army.results.resilience.result import report_result
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import World

pytestmark = pytest.mark.slow

QUICK = {"reconnect": timedelta(seconds=15), "outage": timedelta(seconds=20)}
WRITE = ("POST /products",)
LOSES_WRITES = App(has_fallback=True)
LOST = "write-succeeds-without-dependency"


def warnings(test):
    return [(warning.id, warning.route) for warning in test.warnings]


def test_a_write_that_succeeds_without_its_store_is_a_warning(capsys):
    world = World(LOSES_WRITES, paths=WRITE, **QUICK)
    world.fail("refusal")
    report = world.reports[-1]

    document = as_document("web", RunRecord("run", planned_tests=[report]), report_result(report), date.min)
    ProgressPrinter(date.min).finish_report(report, is_dry_run=False)

    assert document["verdict"]["result"] == "passed"
    assert [(warning["id"], warning["dependency"]) for warning in document["warnings"]] == [(LOST, "cache")]
    assert LOST in capsys.readouterr().out


@pytest.mark.parametrize(
    ("app", "paths", "need"), [(App(), WRITE, ""), (LOSES_WRITES, WRITE, "optional"), (LOSES_WRITES, ["/products"], "")]
)
def test_failed_writes_optional_stores_and_reads_get_no_warning(app, paths, need):
    assert not World(app, paths=paths, need=need, **QUICK).fail("refusal").warnings


@pytest.mark.parametrize(("paths", "found"), [(WRITE, []), (["/products"], ["readiness-follows-dependency"])])
def test_only_a_read_shows_that_a_dependency_is_dispensable(paths, found):
    test = World(replace(LOSES_WRITES, readiness_uses_store=True), paths=paths, **QUICK).fail("refusal")
    assert [weakness.id for weakness in test.weaknesses] == found


@pytest.mark.parametrize(
    ("call", "retries", "expected"),
    [
        (b"POST / HTTP/1.1\r\n\r\n", (0.1,), [("write-is-retried", "/products")]),
        (b"POST / HTTP/1.1\r\n\r\n", (), []),
        (b"POST / HTTP/1.1\r\nidempotency-key: 1\r\n\r\n", (0.1,), []),
        (b"PUT / HTTP/1.1\r\n\r\n", (0.1,), []),
    ],
)
def test_a_repeated_post_needs_an_idempotency_key(call, retries, expected):
    test = World(App(store_speaks_http=True, http_call=call, retries=retries), **QUICK).fail("error_response")
    assert warnings(test) == expected


@pytest.mark.parametrize(("workers", "expected"), [(4, [("stalls-other-routes", "/")]), (1000, [])])
def test_a_stalled_bystander_is_a_warning(workers, expected):
    test = World(App(workers=workers, timeout=NEVER), paths=("/", "/products"), **QUICK).fail("pile_up")
    assert warnings(test) == expected
