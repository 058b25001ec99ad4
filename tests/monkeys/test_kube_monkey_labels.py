"""kube-monkey's labels set how often and how many of a workload's pods are selected. Invalid labels select none."""

from random import Random

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from simian_army import Level, Pace, Target
from simian_army.monkeys.chaos import ChaosMonkey

ENROLLED = {"kube-monkey/identifier": "web"}


def labels(mtbf: str = "1", mode: str = "", value: str = "") -> dict[str, str]:
    given = {"mtbf": mtbf, "kill-mode": mode, "kill-value": value}
    return {**ENROLLED, **{f"kube-monkey/{key}": text for key, text in given.items() if text}}


def pods(
    deployment: dict[str, str], pod: dict[str, str] = ENROLLED, namespace: dict[str, str] | None = None
) -> list[Target]:
    """Return the four pods of a Deployment with these labels."""
    levels = (
        Level("ReplicaSet", "web-1", pod),
        Level("Deployment", "web", deployment),
        Level("Namespace", "shop", namespace or {}),
    )
    return [
        Target("kubernetes", "pod", f"uid-{n}", f"web-{n}", "shop", "shop/Deployment/web", None, pod, levels)
        for n in range(4)
    ]


def select(members: list[Target]) -> tuple[Pace | str | None, int]:
    """Return how often these pods are affected, or why not, and how many of them."""
    monkey = ChaosMonkey(labels="kube-monkey")
    return monkey.pace(members), monkey.want(members, Random(0))


@pytest.mark.parametrize(
    ("given", "days", "count"),
    [
        (labels("2"), 2, 1),
        (labels("3d", "fixed", "2"), 3, 2),
        (labels("4h", "fixed", "9"), 4 / 24, 4),
        (labels("20m", "fixed-percent", "60"), 20 / 1440, 2),
        (labels("1", "fixed-percent", "24"), 1, 0),
        (labels("1", "kill-all", "nonsense"), 1, 4),
    ],
)
def test_the_labels_set_pace_and_number(given: dict[str, str], days: float, count: int) -> None:
    assert select(pods(given)) == (Pace(days), count)


def test_random_max_percent_is_any_number_up_to_the_percentage() -> None:
    monkey = ChaosMonkey(labels="kube-monkey")
    members = pods(labels("1", "random-max-percent", "50"))
    assert {monkey.want(members, Random(seed)) for seed in range(200)} == {0, 1, 2}


def test_labels_of_the_workload_come_before_those_of_its_pods() -> None:
    old_pod = labels("1", "kill-all")
    assert select(pods(labels("7"), old_pod)) == (Pace(7), 1)
    assert select(pods(ENROLLED, old_pod)) == (Pace(1), 4)
    assert "neither the pod nor its workload has the label kube-monkey/mtbf" in str(
        select(pods(ENROLLED, namespace=labels("1")))[0]
    )


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        (ENROLLED, "neither the pod nor its workload has the label kube-monkey/mtbf"),
        (labels("0"), "kube-monkey/mtbf=0 on Deployment web is not a valid duration"),
        (labels("\u0661"), "is not a valid duration"),
        (
            labels("1", "all"),
            "kube-monkey/kill-mode=all on Deployment web is invalid: the value must be one of fixed, ",
        ),
        (labels("1", "fixed"), "kube-monkey/kill-mode=fixed requires the label kube-monkey/kill-value"),
        (labels("1", "fixed", "0"), "kube-monkey/kill-value=0 on Deployment web"),
        (labels("1", "fixed-percent", "101"), "is invalid: mode fixed-percent requires an integer from 1 to 100"),
        ({**labels(), "kube-monkey/identifier": "cart"}, "is cart on Deployment web and web on ReplicaSet web-1"),
    ],
)
def test_a_missing_or_invalid_label_selects_no_pod(given: dict[str, str], reason: str) -> None:
    pace, count = select(pods(given))
    assert isinstance(pace, str) and reason in pace and pace.startswith("kube-monkey: ")
    assert count == 0


@pytest.mark.parametrize(
    ("deployment", "pod", "place"),
    [
        (labels(), {"app": "web"}, "the pod"),
        ({"kube-monkey/mtbf": "1"}, ENROLLED, "the pod's workload"),  # the ReplicaSet only copies the pod's labels
    ],
)
def test_identifier_is_required_on_workload_and_pods(
    deployment: dict[str, str], pod: dict[str, str], place: str
) -> None:
    pace, count = select(pods(deployment, pod))
    assert f"kube-monkey/identifier is missing on {place};" in str(pace)
    assert count == 0


def test_pods_with_different_labels_are_not_selected() -> None:
    pace, count = select([*pods(ENROLLED, labels("1"))[:2], *pods(ENROLLED, labels("2"))[2:]])
    assert "have different values" in str(pace) and count == 0


TEXTS = (
    st.text(max_size=8) | st.from_regex(r"[0-9]{1,6}[dhms%]?", fullmatch=True) | st.sampled_from(["fixed", "kill-all"])
)


@settings(max_examples=50)
@given(st.dictionaries(st.sampled_from(["identifier", "mtbf", "kill-mode", "kill-value"]), TEXTS))
@example({"identifier": "web", "mtbf": "9" * 6})
def test_any_text_in_the_labels_gives_a_pace_or_a_reason(given_: dict[str, str]) -> None:
    written = {f"kube-monkey/{key}": value for key, value in given_.items()}
    pace, count = select(pods(written, written))
    assert 0 <= count <= 4
    assert (isinstance(pace, Pace) and pace.mean >= 1 / 1440) or (isinstance(pace, str) and count == 0)
