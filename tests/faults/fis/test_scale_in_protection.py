"""No fault takes down an instance that is protected from scale-in, directly or through FIS, unless its monkey may."""

import pytest

from simian_army.forecast.why import why
from simian_army.platforms.aws.fis import template as fis
from tests.faults.fis.account import Account, stress, tagged
from tests.stories.shop import denials

pytestmark = pytest.mark.slow

ACCEPT = "params: {accept: [scale-in-protection]}"
REBOOT_ONE = tagged("ec2:reboot-instances", fis.INSTANCE, "workers", "COUNT(1)")


def test_only_the_unprotected_instance_is_terminated(account: Account) -> None:
    *busy, idle = account.group("workers", 4)
    account.world.protect("workers", *busy)
    with account.app(fault="fault: instance-terminate") as app:
        (answer,) = why(app.engine.context, app.monkeys_by_name, busy[0])
        (taken,) = account.run(app).taken
    assert [verdict.guard for verdict in answer.decisions if not verdict.allowed] == ["instance-terminate"]
    assert taken.fault.target.name == idle


@pytest.mark.parametrize("fault", ["instance-terminate", "fis"])
def test_the_monkey_can_override_the_protection(account: Account, fault: str) -> None:
    account.world.protect("workers", *account.group("workers", 4))
    account.template(REBOOT_ONE)
    with account.app(fault=f"fault: {fault}") as app:
        assert "scale-in-protection" in str(denials(account.run(app)))
    assert account.world.writes() == []

    with account.app(fault=f"fault: {fault}, {ACCEPT}") as app:
        (taken,) = account.run(app).taken
    assert "scale-in protection" in str(taken.warnings)


@pytest.mark.parametrize(("action", "is_allowed"), [(REBOOT_ONE, False), (stress("workers", "COUNT(1)"), True)])
def test_one_protected_candidate_denies_an_experiment_that_could_take_it_down(account, action, is_allowed) -> None:
    busy, *_ = account.group("workers", 4)
    account.world.protect("workers", busy)
    account.template(action)
    with account.app() as app:
        assert bool(account.run(app).taken) is is_allowed
