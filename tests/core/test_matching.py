"""LabelSelector objects match as the Kubernetes documentation describes. tests/config/parsers covers selector strings."""

from typing import Any

import pytest

from simian_army.core.model.kubernetes.label_selectors import compile_query, compile_selector, selector_to_query

LABELS: dict[str, dict[str, str]] = {"none": {}, "empty": {"a": ""}, "x": {"a": "x"}, "y": {"a": "y", "b": "5"}}


def expression(operator: str, *values: str) -> dict[str, Any]:
    return {"matchExpressions": [{"key": "a", "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("selector", "matching"),
    [
        ({}, "none empty x y"),
        ({"matchLabels": None}, "none empty x y"),
        ({"matchLabels": {"a": "x"}}, "x"),
        ({"matchLabels": {"b": "5"}, **expression("In", "x", "y")}, "y"),
        (expression("In", "x", "y"), "x y"),
        (expression("NotIn", "x", ""), "none y"),
        (expression("Exists"), "empty x y"),
        (expression("DoesNotExist"), "none"),
    ],
)
def test_a_selector_means_the_same_as_an_object_and_as_a_query(selector: dict[str, Any], matching: str) -> None:
    for matches in (compile_selector(selector), compile_query(selector_to_query(selector))):
        assert [name for name, labels in LABELS.items() if matches(labels)] == matching.split()


def test_a_missing_selector_matches_nothing_and_a_wrong_one_is_refused_with_its_wrong_part() -> None:
    assert not any(map(compile_selector(None), LABELS.values()))
    wrong: list[tuple[Any, str]] = [
        ("app=web", "'app=web' is not a valid label selector"),
        ({"matchLabels": ["a"]}, r"matchLabels: \['a'\] is not a mapping of label keys to values"),
        ({"matchExpressions": {"key": "a"}}, "is not a list"),
        ({"matchExpressions": [{"operator": "In"}]}, "has no key"),
        ({"matchExpressions": [{"key": "a", "operator": "In", "values": "x"}]}, "'x' is not a list of values"),
        (expression("Gt", "1"), '"Gt" is not a valid label selector'),
    ]
    for selector, message in wrong:
        for read in (compile_selector, selector_to_query):
            with pytest.raises(ValueError, match=message):
                read(selector)
