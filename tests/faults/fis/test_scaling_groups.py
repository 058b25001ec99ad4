"""An experiment is denied if a group that it could affect is being released, or a candidate is not in service."""

import pytest

from simian_army.embedded.aws_additions.auto_scaling import AutoScaling
from tests.faults.fis.account import Account, stress
from tests.stories.shop import denials

pytestmark = pytest.mark.slow


def denial(account: Account) -> str:
    account.template(stress("workers", "COUNT(1)"))
    with account.app() as app:
        fired = account.run(app)
    assert account.world.writes() == []
    return str(denials(fired))


def test_experiment_waits_for_an_instance_refresh(account: Account) -> None:
    account.group("workers", 4)
    refresh = account.world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="workers")
    assert refresh["InstanceRefreshId"] in denial(account)


def test_experiment_cannot_select_a_warm_instance(account: Account) -> None:
    warm, *_ = account.group("workers", 5)
    account.world.server.addition(AutoScaling).move_to_warm_pool(warm)
    assert "warm pool" in denial(account)
