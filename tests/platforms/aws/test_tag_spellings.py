"""Users may spell their tags ``simian-army:``, because AWS sometimes rejects a ``/``."""

import pytest

from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.tag_spellings import usual_tags, with_usual_tags
from simian_army.safety.opt_in import consent
from tests.platforms.aws.world import World, named

OPTED_IN = {"simian-army:chaos": "enabled"}


@pytest.mark.parametrize(
    ("tags", "is_allowed"),
    [
        (OPTED_IN, True),
        ({**OPTED_IN, "simian-army/chaos": "enabled"}, True),
        ({**OPTED_IN, "simian-army/chaos": "disabled"}, False),
        ({"simian-army:chaos": "no", "simian-army/chaos": "enabled"}, False),
        ({"simian-army:chaos.instance-stop": "enabled"}, True),
        ({"simian-army:chaos.task-stop": "enabled", "simian-army/chaos": "enabled"}, False),
        ({**OPTED_IN, "simian-army:opt-out": "true", "simian-army/opt-out": "false"}, False),
        ({**OPTED_IN, "simian-army:opt-out": "false", "simian-army/opt-out": "true"}, False),
        ({**OPTED_IN, "simian-army:calendar": "sales"}, True),
        ({**OPTED_IN, "simian-army:calendar": "sales", "simian-army/calendar": "payroll"}, False),
    ],
)
def test_stricter_spelling_wins(tags: dict[str, str], is_allowed: bool) -> None:
    instance = with_usual_tags(Target("aws", "instance", "arn", "i-1", "", "", None, tags))
    assert consent("chaos", "instance-stop", instance).allowed is is_allowed


def test_marks_have_only_one_spelling() -> None:
    tags = {"simian-army:held": "true", "simian-army:fault.shop.1": "text"}
    assert usual_tags(tags) == tags


@pytest.mark.slow
def test_selectors_and_groups_match_both_spellings(world: World) -> None:
    names = {world.start({key: "tills"}) for key in ("simian-army/group", "simian-army:group")}
    world.start({"simian-army:group": "other"})
    with world.connected() as aws:
        for query in ("simian-army/group=tills", "simian-army:group=tills"):
            assert {target.name for target in aws.find(Selector("instance", labels=query))} == names
        assert [aws.health(named(aws, name)).ready for name in names] == [2, 2]
