"""`simian coverage --dependency` answers "what breaks if redis fails?"."""

import json
from datetime import timedelta

import pytest

from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.util.values import replace
from tests.stories.published_summaries import HANGS, SLOWS_DOWN, add_users_of_redis, deployment, publish, record
from tests.stories.shop import Shop
from tools.command import run_simian


@pytest.fixture(autouse=True)
def redis(shop: Shop):
    shop.configure()
    add_users_of_redis(shop)


def simian(shop, name, *options):
    return run_simian("coverage", "--dependency", name, *options, "-c", str(shop.config), cwd=shop.folder)


def impact(shop, name="shop/redis", *options):
    document = json.loads(simian(shop, name, "--json", *options).stdout)
    return [{row["name"]: row for row in document[key]} for key in ("measured", "self_reported", "untested")]


@pytest.mark.parametrize("name", ["shop/redis", "redis.shop.svc.cluster.local"])
def test_direct_users_are_listed_with_what_was_measured(shop, name):
    measured, reported, untested = impact(shop, name)
    assert {name: row["harm"] for name, row in measured.items()} == {
        "shop/web": ["fails", "hangs", "cannot restart"],
        "shop/cart": ["slows down"],
    }
    assert measured["shop/web"]["effects"]["failover"] is None
    assert [bool(row["outdated"]) for row in measured.values()] == [False, True]
    assert (list(reported), list(untested)) == (["shop/checkout"], ["shop/mail", "shop/search"])


@pytest.mark.slow
def test_text_has_the_age_and_counts_self_reports_separately(shop):
    lines = [" ".join(line.split()) for line in simian(shop, "shop/redis").stdout.splitlines()]
    assert "shop/checkout - fails hangs not measured cannot restart 3 d ago" in lines
    assert (
        "2 of 2 measured workloads affected. 1 fails, 1 hangs, 1 slows down, 1 cannot restart; 1 self-reported; 2 untested"
        in " ".join(lines)
    )


@pytest.mark.slow
def test_service_with_the_same_name_elsewhere_is_another_dependency(shop):
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "billing"}})
    shop.create(deployment("own", "redis", "billing"), deployment("remote", "redis.shop", "billing"))
    record(shop, HANGS, "own", "billing")
    record(shop, replace(HANGS, dependency="redis.shop"), "remote", "billing")
    assert list(impact(shop, "shop/redis", "-n", "billing")[0]) == ["billing/remote"]


@pytest.mark.slow
def test_summary_does_not_replace_a_result_in_the_ledger(shop):
    record(shop, HANGS, "mail")
    publish(shop, SLOWS_DOWN, name="mail", age=timedelta(minutes=-1))
    measured, reported, _ = impact(shop)
    assert ("hangs" in measured["shop/mail"]["harm"], reported["shop/mail"]["harm"]) == (True, ["slows down"])


@pytest.mark.slow
def test_attempt_without_measurements_is_untested(shop):
    record(shop, ResilienceTest("dependency", "redis", "the baseline fails"), "gateway")
    assert "the baseline fails" in impact(shop)[2]["shop/gateway"]["evidence"]


@pytest.mark.slow
def test_external_host(shop):
    assert [list(each) for each in impact(shop, "db.example.com")] == [[], [], ["shop/search"]]


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ("",),
        ("redis",),
        ("shop/redis:http",),
        ("shop/rediss",),
        ("shop/redis", "--fail-under", "5"),
        ("shop/redis", "--owner", "x"),
    ],
)
def test_bad_input_is_a_usage_error(shop, words):
    done = simian(shop, *words)
    assert (done.returncode, done.stdout) == (2, "")
