"""A cloud group's recovery is measured against its size and members before the fault."""

import pytest

from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.membership import Membership, PriorMembership
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.databases import health_of_members

ORDERS = Group("123456789012/eu-west-1", "DBCluster", "orders")


@pytest.mark.parametrize(
    ("serving", "size", "has_recovered", "lacks_replacement"),
    [
        ({"a": 4, "lost": 4}, 8, False, True),
        ({"a": 4, "new": 2}, 8, False, False),
        ({"a": 4, "new": 2, "newer": 2}, 8, True, False),
        ({"a": 4, "new": 4}, 16, True, False),
        ({"a": 4}, 4, True, True),
        ({"a": 8}, 8, True, True),
        ({"a": 8}, 16, True, True),
        ({"new": 4}, 4, True, False),
    ],
)
def test_smaller_size_must_serve_without_the_lost_member(
    serving: dict[str, int], size: int, has_recovered: bool, lacks_replacement: bool
) -> None:
    before = PriorMembership(("a", "lost"), size=8, loses_member=True, lost="lost")
    now = Membership(tuple(serving), serving, size)
    assert (before.has_recovered(now), before.lacks_replacement(now)) == (has_recovered, lacks_replacement)


@pytest.mark.parametrize(("serving", "lacks_replacement"), [("ab", False), ("a", True), ("an", False)])
def test_experiment_needs_a_replacement_only_for_a_member_that_is_gone(serving: str, lacks_replacement: bool) -> None:
    before = PriorMembership(("a", "b"), size=8, loses_member=True)
    now = Membership(tuple(serving), dict.fromkeys(serving, 8), size=8)
    assert before.lacks_replacement(now) is lacks_replacement


@pytest.mark.parametrize(
    ("cluster", "instances", "has_recovered"),
    [
        ("available", {"a": "available", "b": "available", "new": "creating"}, True),
        ("available", {"a": "available", "b": "deleting"}, True),
        ("available", {"a": "available"}, True),
        ("available", {"a": "available", "b": "rebooting", "new": "available"}, False),
        ("available", {"new": "creating"}, False),
        ("failing-over", {"a": "available", "b": "available"}, False),
    ],
)
def test_database_needs_its_original_members(cluster: str, instances: dict[str, str], has_recovered: bool) -> None:
    group = str(ORDERS)
    before = health_of_members(ORDERS, "arn", {"a": "available", "b": "available"}, {"orders": "available"})
    target = Target("aws", "database", "arn", "orders", ORDERS.scope, group, None, {})
    fault = Fault("db-failover", target, memberships={group: PriorMembership(before.membership.members)})

    now = health_of_members(ORDERS, "arn", instances, {"orders": cluster})
    assert now.after(fault, group).whole is has_recovered
