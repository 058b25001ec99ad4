"""The mode sets how many targets are selected, and the seed determines which. All targets are equally likely."""

from collections import Counter
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army import Target
from simian_army.monkeys.random_draw import count_for, group_of, shuffled, shuffled_by_group


def pods(*groups: str) -> list[Target]:
    """Return a pod for each name of a group; the empty name stands for a pod without one."""
    return [Target("kubernetes", "pod", f"uid-{n}", str(n), "shop", group, None, {}) for n, group in enumerate(groups)]


def uids(targets: Any) -> list[str]:
    return [target.id for target in targets]


@pytest.mark.parametrize(
    ("mode", "size", "count"),
    [
        ({"fixed": 1}, 10, 1),
        ({"fixed": 7}, 3, 3),
        ({"fixed-percent": 33}, 3, 0),
        ({"fixed-percent": 34}, 3, 1),
        ("all", 7, 7),
        ("one-per-group", 7, 2),
    ],
)
def test_a_mode_selects_this_many_targets(mode: Any, size: int, count: int) -> None:
    assert count_for(mode, grouped=True)(pods(*"ababababab"[:size]), Random("0")) == count


def test_random_max_percent_selects_every_percentage_equally_often() -> None:
    count = count_for({"random-max-percent": 9})
    targets = pods(*"a" * 100)
    counts = Counter(count(targets, Random(str(seed))) for seed in range(2000))
    assert sorted(counts) == list(range(10))
    assert chi_square(counts) < 27.9


def chi_square(counts: Counter[Any]) -> float:
    """Return how uneven the counts are: with 10 values above 27.9 in one of 1,000 cases, if they are equally likely."""
    expected = counts.total() / len(counts)
    return sum((count - expected) ** 2 for count in counts.values()) / expected


@pytest.mark.parametrize(
    ("mode", "message"),
    [
        ("some", "mode: 'some' is not one of fixed: N, fixed-percent: P"),
        ("one-per-group", "mode: 'one-per-group' is not one of"),
        ({"fixed": 1, "fixed-percent": 1}, "is not one of"),
        ({"fixed": 0}, "mode.fixed: 0 is not a positive integer"),
        ({"fixed-percent": 101}, "mode.fixed-percent: 101 is not an integer from 1 to 100"),
        ({"random-max-percent": -1}, "mode.random-max-percent: -1 is not an integer from 1 to 100"),
    ],
)
def test_an_invalid_mode_is_named_with_what_is_allowed(mode: Any, message: str) -> None:
    with pytest.raises(ValueError) as error:  # noqa: PT011 - the message is compared below
        count_for(mode)
    assert message in str(error.value)


def test_a_seed_gives_the_same_order_in_every_release() -> None:
    assert uids(shuffled(pods(*"aabbc"), Random("shop-eu/pods"))) == ["uid-3", "uid-0", "uid-1", "uid-2", "uid-4"]
    assert uids(shuffled_by_group(pods(*"aabbc"), Random("shop-eu/pods"))) == [
        "uid-3",
        "uid-4",
        "uid-0",
        "uid-2",
        "uid-1",
    ]


GROUPS = st.lists(st.sampled_from(["", "a", "b", "c"]), max_size=20)


@given(GROUPS, st.text(max_size=5), st.randoms(use_true_random=False))
def test_the_order_depends_on_the_seed_alone(groups: list[str], seed: str, other: Random) -> None:
    targets = pods(*groups)
    for shuffle in (shuffled, shuffled_by_group):
        order = uids(shuffle(targets, Random(seed)))
        assert sorted(order) == sorted(uids(targets))
        assert uids(shuffle(other.sample(targets, len(targets)), Random(seed))) == order


@pytest.mark.slow
@given(GROUPS, st.text(max_size=5))
def test_each_group_comes_once_before_any_comes_twice(groups: list[str], seed: str) -> None:
    order = [group_of(target) for target in shuffled_by_group(pods(*groups), Random(seed))]
    sizes = Counter(order)
    for turn in range(1, max(sizes.values(), default=0) + 1):
        in_turn = sorted(group for group, size in sizes.items() if size >= turn)
        assert sorted(order[: len(in_turn)]) == in_turn
        del order[: len(in_turn)]


@pytest.mark.slow
def test_all_targets_are_equally_likely_and_so_are_groups_of_any_size() -> None:
    targets = pods(*"a" * 10)
    orders = [uids(shuffled(targets, Random(str(seed)))) for seed in range(2000)]
    for place in (0, -1):
        assert chi_square(Counter(order[place] for order in orders)) < 27.9
    one_large = pods(*["large"] * 9, "small")
    first = Counter(shuffled_by_group(one_large, Random(str(seed)))[0].group for seed in range(2000))
    assert abs(first["small"] - 1000) < 100
