"""If the configuration points to another AWS account or toxiproxy server after a crash, the fault stays open."""

import re
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from simian_army.actions.check.identities import check_identities
from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.values import replace
from simian_army.embedded.aws import ACCOUNT, REGION
from simian_army.testing import CloudWorld, LinkWorld
from tests.platforms.aws.world import quick_botocore
from tests.stories.shop import KEY, FakeWatchdog, denials, monkey, run_monkey
from tools.command import run_simian

OTHER_ACCOUNT = "210987654321"
SAFETY = "{min_age: 0s, budget: {max_percent: 100}}"


def configure(folder: Path, platform: str, *monkeys: str) -> None:
    settings = f"fleet: shop\nkey: {KEY}\ndry_run: false\nsafety: {SAFETY}\nplatforms: {{{platform}}}\n"
    (folder / "simian.yaml").write_text(f"{settings}monkeys: [{', '.join(monkeys)}]\n")


def inject_and_crash(folder: Path) -> None:
    with open_context(read_config(folder / "simian.yaml")) as context, build_app(context) as app:
        app.fault_holder.watchdog = FakeWatchdog()
        context.lease.acquire()
        outcome = run_monkey(app, "held")
        assert outcome.taken, denials(outcome)


def assert_stays_open(folder: Path, *places: str) -> None:
    for command in (("revert", "--all"), ("halt",)):
        done = run_simian(*command, cwd=folder)
        assert done.returncode == 1
        assert all(place in done.stderr for place in places), done.stderr


def test_another_toxiproxy_server(tmp_path: Path) -> None:
    with closing(LinkWorld()) as eu, closing(LinkWorld()) as us:
        for world in (eu, us):
            world.add_proxy("db")
        urls = [world.port().servers[0].endpoint for world in (eu, us)]
        right, wrong = (f'toxiproxy: {{endpoints: ["{url}"], opt_in: ["*"]}}' for url in urls)
        configure(tmp_path, right, "{name: held, use: latency, on: toxiproxy, hold: 1h, schedule: {every: 2h}}")
        inject_and_crash(tmp_path)

        configure(tmp_path, wrong)
        assert_stays_open(tmp_path, *urls)

        configure(tmp_path, right)
        assert (run_simian("revert", "--all", cwd=tmp_path).returncode, eu.marks()) == (0, [])


@pytest.mark.slow
def test_another_aws_account(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "embedded")
    with quick_botocore(), closing(CloudWorld()) as world:
        world._tag(world.target("instance"), {"simian-army/chaos": "enabled"})
        aws = f"regions: [{REGION}], endpoint: '{world.port().settings.endpoint}'"
        right = f"aws: {{{aws}, accounts: ['{ACCOUNT}']}}"
        configure(tmp_path, right, monkey("held", "instance-stop", on="aws", hold="1h"))
        inject_and_crash(tmp_path)

        role = "arn:aws:iam::{account}:role/simian"
        configure(tmp_path, f"aws: {{{aws}, accounts: ['{OTHER_ACCOUNT}'], role: '{role}'}}")
        assert_stays_open(tmp_path, ACCOUNT, OTHER_ACCOUNT)

        configure(tmp_path, right)
        assert (run_simian("revert", "--all", cwd=tmp_path).returncode, world.marks()) == (0, [])


def test_hint_lists_unexpected_accounts_as_yaml(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    accounts = [OTHER_ACCOUNT, "012345670123"]
    with quick_botocore(), closing(CloudWorld()) as world:
        endpoint = world.port().settings.endpoint
        configure(tmp_path, f"aws: {{regions: [{REGION}], endpoint: '{endpoint}', accounts: ['{ACCOUNT}']}}")
        with open_context(read_config(tmp_path / "simian.yaml")) as context, build_app(context) as app:
            aws = app.platforms["aws"]
            (identity,) = aws.identities()
            monkeypatch.setattr(type(aws), "identities", lambda _: [replace(identity, id=each) for each in accounts])
            with pytest.raises(ConfigError) as caught:
                check_identities(app)
    (mistake,) = caught.value.mistakes
    (setting,) = re.findall(r"accounts: \[.*\]", mistake.suggestion)
    assert (mistake.path, yaml.safe_load(setting)) == ("platforms.aws.accounts", {"accounts": accounts})
