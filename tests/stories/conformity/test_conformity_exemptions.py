"""The conformity guard honours a monkey's exemptions on AWS, for the resources that the monkey selects."""

import pytest

from simian_army.embedded.aws import CloudServer
from tests.platforms.aws.databases import CLUSTER, OPT_IN, make
from tests.platforms.aws.world import World, quick_botocore
from tests.stories.aws_account import Account
from tests.stories.shop import denials, run_monkey


@pytest.fixture(scope="module")
def server():
    with CloudServer() as started, quick_botocore():
        yield started


RULES = """{name: rules, use: conformity, on: aws, schedule: {every: 1h}, select: SELECT, with: {rules: [database-zones],
  exemptions: [{rule: database-zones, reason: it is being replaced, until: 2099-12-31}]}}"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("select", "is_exempt"),
    [
        ("{zones: [eu-west-1a]}", True),
        ("{zones: [eu-west-1b]}", False),
        ("{regions: [eu-west-1]}", True),
        ("{labels: 'cost:team=shop'}", True),
        ("{labels: 'cost:team=bank'}", False),
    ],
)
def test_exemption_follows_the_selector(server, tmp_path, monkeypatch, select, is_exempt):
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    server.reset()
    account = Account(World(server), tmp_path / "simian.yaml")
    make(account.world, CLUSTER, tags={**OPT_IN, "cost:team": "shop"}, zones="aa")
    account.configure(more="safety: {conformity: [database-zones]}")
    rules = RULES.replace("SELECT", select)
    account.config.write_text(account.config.read_text().replace("monkeys: [", f"monkeys: [{rules}, "))
    with account.agent() as app:
        assert list(denials(run_monkey(app, "failovers"))) == ([] if is_exempt else ["conformity"])
