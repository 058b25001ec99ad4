"""The chaos monkey chooses one fault for each target, in proportion to the faults' weights."""

from collections import Counter
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army import Fault, Monkey, Target
from simian_army.monkeys.chaos import ChaosMonkey

EVICT = {"fault": "pod-evict", "weight": 3}
DELETE = {"fault": "pod-delete"}


def pods(count: int) -> list[Target]:
    """Return pods of three Deployments."""
    return [
        Target("kubernetes", "pod", f"uid-{n}", str(n), "shop", f"shop/Deployment/{n % 3}", None, {})
        for n in range(count)
    ]


def test_every_target_is_proposed_so_that_the_next_replaces_a_denied_one() -> None:
    monkey: Monkey = ChaosMonkey("pod-delete", params={"grace": 0})
    assert monkey.needs.faults == ("pod-delete",)
    assert monkey.want(pods(9), Random("0")) == 1
    faults: list[Any] = list(monkey.propose(pods(9), Random("0")))
    assert sorted(fault.target.id for fault in faults) == [f"uid-{n}" for n in range(9)]
    assert {(fault.kind, str(fault.params), fault.slot) for fault in faults} == {("pod-delete", "{'grace': 0}", "")}
    as_a_list = ChaosMonkey(faults=[{"fault": "pod-delete", "params": {"grace": 0}}])
    assert faults == list(as_a_list.propose(pods(9), Random("0")))


def test_one_per_group_names_the_group_of_each_fault() -> None:
    monkey = ChaosMonkey(mode="one-per-group", faults=[EVICT, DELETE])
    faults = list(monkey.propose(pods(9), Random("0")))
    assert monkey.want(pods(9), Random("0")) == 3
    assert {fault.slot for fault in faults[:3]} == {f"shop/Deployment/{n}" for n in range(3)}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("applicable", "shares"),
    [
        ({"pod-evict", "pod-delete", "exec"}, {"pod-evict": 0.6, "pod-delete": 0.2, "exec": 0.2}),
        ({"pod-evict", "exec"}, {"pod-evict": 0.75, "exec": 0.25}),
    ],
)
def test_faults_are_selected_by_weight_among_those_that_apply(applicable: set[str], shares: dict[str, float]) -> None:
    def first_applicable(fault: Fault) -> str:
        return next(option.kind for option in (fault, *fault.instead) if option.kind in applicable)

    faults = ChaosMonkey(faults=[EVICT, DELETE, {"fault": "exec"}]).propose(pods(4000), Random("a seed"))
    counts = Counter(map(first_applicable, faults))
    assert counts.keys() == shares.keys()
    assert all(abs(counts[name] / 4000 - share) < 0.04 for name, share in shares.items())


@settings(max_examples=30)
@given(st.integers(), st.lists(st.integers(0, 11), unique=True))
def test_the_fault_of_a_target_depends_on_the_seed_alone(seed: int, selected: list[int]) -> None:
    monkey = ChaosMonkey(faults=[EVICT, DELETE])
    faults = {fault.target.id: fault for fault in monkey.propose(pods(12), Random(seed))}
    for fault in monkey.propose([pods(12)[n] for n in selected], Random(seed)):
        assert fault == faults[fault.target.id]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"fault": ""}, "fault: '' is not a valid fault name"),
        ({"params": [1]}, "params: [1] is not a mapping"),
        ({"faults": []}, "faults: must be a non-empty list of {fault: NAME, weight: N, params: {...}}, not []"),
        ({"faults": [DELETE, {}]}, "faults[1].fault: None is not a valid fault name"),
        (
            {"faults": [{"fault": "exec", "wieght": 2}]},
            "faults[0]: unknown key 'wieght' (valid keys: fault, weight, params); did you mean weight?",
        ),
        ({"faults": [{"fault": "exec", "weight": 0}]}, "faults[0].weight: 0 is not an integer from 1 to 1000000"),
        ({"faults": [{"fault": "exec", "weight": "2"}]}, "faults[0].weight: '2' is not an integer from 1 to 1000000; remove the quotes"),
        ({"faults": [{"fault": "exec", "params": 3}]}, "faults[0].params: 3 is not a mapping"),
        ({"faults": [DELETE], "fault": "exec"}, "faults: cannot be combined with `fault`; move `fault` into the `faults` list"),
        ({"labels": "kubemonkey"}, "labels: 'kubemonkey' is not supported; the only valid value is kube-monkey"),
        ({"labels": "kube-monkey", "mode": "all"}, "labels: cannot be combined with `mode`"),
    ],
)  # fmt: skip
def test_an_invalid_parameter_is_named_with_what_is_allowed(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError) as error:  # noqa: PT011 - the message is compared below
        ChaosMonkey(**arguments)
    assert message in str(error.value)
