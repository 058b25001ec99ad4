"""Plug-ins can use the public value types as if they were frozen dataclasses."""

import dataclasses
from pprint import pformat

import pytest

import simian_army
from simian_army import Evidence, Target

VALUES = [value for name in simian_army.__all__ if dataclasses.is_dataclass(value := getattr(simian_army, name))]


def test_a_value_can_be_copied_with_changes() -> None:
    pod = Target("kubernetes", "pod", "uid-1", "web-1", "shop", "shop/Deployment/web", None, {})

    renamed = dataclasses.replace(pod, name="web-2")

    assert (renamed.name, renamed.scope, pod.name) == ("web-2", "shop", "web-1")


def test_a_value_can_be_turned_into_a_dict() -> None:
    released = {"holds": True, "detail": "2 of 2 pods", "facts": {}, "under_way": False, "ending": ""}
    assert dataclasses.asdict(Evidence(holds=True, detail="2 of 2 pods")) == {**released, "code": "other", "brief": ""}


@pytest.mark.parametrize("value", VALUES, ids=lambda value: value.__name__)
def test_the_fields_of_every_value_are_known(value: type) -> None:
    assert [field.name for field in dataclasses.fields(value)] == list(value.__match_args__)


def test_all_values_are_checked() -> None:
    assert len(VALUES) >= 18


def test_a_value_is_printed_like_any_other() -> None:
    assert pformat(Evidence(holds=True, detail="x" * 100)).startswith("Evidence(holds=True, detail='xxx")
