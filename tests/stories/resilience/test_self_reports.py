"""A colleague's published summary appears in every view, but affects no decision."""

import json
from datetime import timedelta

import pytest

from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.results.resilience.published import ANNOTATION
from tests.stories.published_summaries import publish
from tests.stories.resilience_results import DRAINS, DROPS, DROPS_REQUESTS, record_test, replace_measurement
from tests.stories.rollouts import ROLLOUT_CRD
from tests.stories.shop import EVICT_PODS, Shop, workload
from tools.command import run_simian


@pytest.fixture(autouse=True)
def opted_in(shop: Shop):
    shop.opt_in_to_tests("web")
    shop.configure()


def simian(shop, *words):
    return run_simian(*words, "-c", str(shop.config), cwd=shop.folder)


def coverage(shop):
    """Return the whole table, and the row of shop/web."""
    table = json.loads(simian(shop, "coverage", "--json").stdout)
    return table, next(row for row in table["workloads"] if row["name"] == "shop/web")


@pytest.mark.slow
def test_result_from_another_ledger_is_self_reported(shop, monkeypatch):
    replace_measurement(monkeypatch, lambda _progress: DROPS_REQUESTS)
    assert simian(shop, "test", "shop/web", "--only", "shutdown").returncode == 1
    table, row = coverage(shop)
    assert (row["state"], row["self_reported"]["is_in_ledger"], table["self_reported"]) == ("failed", True, 0)

    shop.configure(more="ledger: sqlite:///colleague.db")

    table, row = coverage(shop)
    assert (row["self_reported"]["result"], row["self_reported"]["weaknesses"]) == ("failed", [DROPS])
    assert (row["state"], table["tested"], table["failed"], table["self_reported"]) == ("never run", 0, 0, 1)
    assert DROPS in simian(shop, "coverage").stdout
    for file in ("coverage.html", "coverage.md"):
        simian(shop, "coverage", "-o", str(shop.folder / file))
        assert DROPS in (shop.folder / file).read_text()


def test_forged_pass_changes_nothing_else(shop):
    record_test(shop, DROPS_REQUESTS)
    shop.clock.off += timedelta(minutes=1)
    before, weak = coverage(shop)
    ready = simian(shop, "ready", "shop/web")
    publish(shop, DRAINS)
    publish(shop, DRAINS, name="checkout")
    after, row = coverage(shop)
    assert (row["self_reported"]["result"], after["self_reported"]) == ("passed", 2)
    assert row | {"self_reported": None} == weak
    assert [after[key] for key in ("tested", "passed", "failed")] == [
        before[key] for key in ("tested", "passed", "failed")
    ]
    assert simian(shop, "ready", "shop/web").returncode == ready.returncode


@pytest.mark.slow
def test_self_reported_pass_does_not_satisfy_fail_under(shop):
    publish(shop, DRAINS)
    assert simian(shop, "coverage", "--fail-under", "1").returncode == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("test", "change", "expected"),
    [
        (DRAINS, {}, ("passed", True)),
        (DRAINS, {"revision": "7"}, ("outdated", False)),
        (DRAINS, {"age": timedelta(days=31)}, ("outdated", False)),
        (DRAINS, {"uid": "before-the-restore"}, ("ignored", False)),
        (DRAINS, {"age": timedelta(days=-1)}, ("ignored", False)),
        (DROPS_REQUESTS, {"revision": "7"}, ("failed", False)),
        (ResilienceTest("startup", is_complete=True), {}, ("inconclusive", False)),
    ],
)
def test_summary_is_compared_with_the_workload(shop, test, change, expected):
    publish(shop, test, **change)
    reported = coverage(shop)[1]["self_reported"]
    assert (reported["result"], reported["is_current"]) == expected


@pytest.mark.slow
def test_exemption_applies_when_the_summary_is_read(shop):
    publish(shop, DROPS_REQUESTS)
    shop.annotate("Deployment", "web", f"simian-army/exempt.{DROPS}", "a batch job, until 2999-01-01")
    reported = coverage(shop)[1]["self_reported"]
    assert (reported["weaknesses"], reported["exempt_weaknesses"]) == ([], [DROPS])


@pytest.mark.slow
def test_invalid_summary_is_named_but_not_printed(shop):
    shop.annotate("Deployment", "web", ANNOTATION, "\n::error::forged" * 5000)
    done = simian(shop, "coverage")
    assert (done.returncode, "ignored" in done.stdout, "forged" in done.stdout) == (0, True, False)
    assert coverage(shop)[0]["self_reported"] == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("monkeys", "subject"), [((), "shop/web"), ((EVICT_PODS,), "shop/web"), ((EVICT_PODS,), "shop")]
)
def test_why_shows_the_summary(shop, monkeys, subject):
    shop.configure(*monkeys)
    publish(shop, DROPS_REQUESTS)
    document = json.loads(simian(shop, "why", subject, "--json").stdout)
    assert [(each["workload"], each["weaknesses"]) for each in document["self_reported"]] == [
        ("shop/Deployment/web", [DROPS])
    ]
    assert document["failed"] == []
    assert DROPS in simian(shop, "why", subject).stdout


@pytest.mark.slow
def test_why_reads_rollouts_too(shop):
    rollout = workload("Rollout", "api", {}) | {"apiVersion": "argoproj.io/v1alpha1"}
    rollout["metadata"]["annotations"] = {ANNOTATION: "invalid"}
    shop.create(ROLLOUT_CRD, rollout)
    document = json.loads(simian(shop, "why", "shop/api", "--json").stdout)
    assert [(each["workload"], each["result"]) for each in document["self_reported"]] == [
        ("shop/Rollout/api", "ignored")
    ]
