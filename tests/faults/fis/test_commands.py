"""The commands support experiment templates, and a fleet without the ``fis`` fault never calls FIS."""

import pytest

from simian_army.cli.check import check
from simian_army.cli.conform import conform
from simian_army.core.model.entities import Selector
from simian_army.engine.decisions.advice import CommandBuilder, never
from simian_army.platforms.aws.fis.template import KIND
from tests.faults.fis.account import OPTED_IN, Account, stress
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import only
from tests.stories.shop import denials

pytestmark = pytest.mark.slow


def printed(capsys: pytest.CaptureFixture[str]) -> str:
    return " ".join("".join(capsys.readouterr()).split())


def test_conform_reports_templates_only_in_a_fleet_with_the_fault(
    account: Account, capsys: pytest.CaptureFixture[str]
) -> None:
    action, target = stress("web")
    anything = {"a": (action, {**target, "resourceTags": {"app": "web"}})}
    account.template(stress("web"))
    account.samples.create({}, anything)
    wrong = account.samples.create(OPTED_IN, anything, stopConditions=[{"source": "none"}])
    file = account.configure()
    assert conform(config=file) == 0
    found = printed(capsys)
    assert f"{wrong} warning template-stop-condition: the template has no stop condition" in found
    assert "template-targets: the template could select resources that have not opted in (targets: a)" in found
    assert "3 targets checked: 0 errors, 2 warnings" in found

    with failing(account.world.server, "fis:ListExperimentTemplates"):
        assert conform(config=file) == 0
    assert "experiment-templates were not checked" in printed(capsys)

    file.write_text(file.read_text().replace("fault: fis", "fault: instance-stop"))
    account.world.server.asked.clear()
    conform(config=file)
    check(config=file)
    assert "fis" not in {request.service for request in account.world.server.asked}


def test_check_tries_all_but_the_start_and_the_tags(account: Account, capsys: pytest.CaptureFixture[str]) -> None:
    account.world.start()
    account.template(stress("web"))
    with failing(account.world.server, "fis:StopExperiment"):
        assert check(config=account.configure()) == 1
    found = printed(capsys)
    assert "add the action fis:StopExperiment to the IAM policy" in found
    assert "(no dry-run check exists): fis:StartExperiment, fis:TagResource, fis:UntagResource " in found
    assert "1 problem" in found


def test_database_permissions_are_optional(account: Account, capsys: pytest.CaptureFixture[str]) -> None:
    account.template(stress("web"))
    with failing(account.world.server, "rds:DescribeEvents"):
        assert check(config=account.configure()) == 0
    assert "rds:DescribeEvents" in printed(capsys)


def test_a_template_has_an_age_and_the_printed_command_opts_it_out(account: Account) -> None:
    template = account.template(stress("web"))
    with account.app(safety="{min_age: 1h}") as app:
        assert " s old; the minimum age (safety.min_age) is 1 h" in denials(account.run(app))["min-age"]
        run_aws(account.world, never(only(app.platforms["aws"], Selector(KIND)), CommandBuilder()))
    assert account.tags(template)["simian-army/opt-out"] == "true"
