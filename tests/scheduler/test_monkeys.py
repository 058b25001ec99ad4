"""Looking up a monkey by an unknown name lists the available ones."""

from zoneinfo import ZoneInfo

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.scheduler.monkeys import Monkeys


@pytest.mark.parametrize(
    ("disabled", "hint"),
    [({}, "available: none"), ({"pods": "its plug-in cannot be loaded"}, "did you mean pods? available: pods")],
)
def test_an_unknown_name_is_answered_with_all_monkeys(disabled: dict[str, str], hint: str) -> None:
    monkeys = Monkeys({}, disabled, {}, ZoneInfo("UTC"), "", {}, {})
    with pytest.raises(UsageError) as caught:
        monkeys.get("pod")
    assert str(caught.value) == f"the configuration has no monkey named pod; {hint}"
