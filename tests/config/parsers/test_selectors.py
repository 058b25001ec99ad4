"""Label selectors are parsed as in Kubernetes, with any placement of whitespace and commas."""

import re
from collections.abc import Iterator, Mapping

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st

from simian_army.core.model.kubernetes.label_selectors import KEY, VALUE, compile_query

TOKEN = re.compile(r"==|!=|[=!(),<>]|[^ \t\r\n=!(),<>]+")
SIGNS = ("=", "==", "!=", "<", ">")
Requirement = tuple[str, str, list[str]]


def requirements(query: str) -> Iterator[Requirement]:
    """Yield key, operator and values of each requirement, by the grammar in the package ``labels`` of Kubernetes.

    Raises:
        ValueError: the query does not follow it.
    """
    tokens = TOKEN.findall(query)
    while tokens:
        if tokens[0] == "!":
            yield take_word(tokens[1:], KEY), "!", []
            del tokens[:2]
        else:
            yield take_word(tokens, KEY), *take_condition(tokens)
        if tokens and (tokens.pop(0) != "," or not tokens):
            raise ValueError("a comma stands between two requirements")


def take_condition(tokens: list[str]) -> tuple[str, list[str]]:
    """Return operator and values."""
    if not tokens or tokens[0] == ",":
        return "exists", []
    operator = tokens.pop(0)
    if operator in ("in", "notin"):
        return operator, take_values(tokens)
    if operator not in SIGNS:
        raise ValueError("this is no operator")
    value = take_word(tokens, VALUE) if tokens and tokens[0] != "," else ""
    if operator in ("<", ">"):
        int(value)
    return operator, [value]


def take_word(tokens: list[str], allowed: re.Pattern[str]) -> str:
    if not tokens or not allowed.fullmatch(tokens[0]):
        raise ValueError("a word is missing")
    return tokens.pop(0)


def take_values(tokens: list[str]) -> list[str]:
    end = tokens.index(")")
    inside = tokens[:end]
    tokens[: end + 1] = []
    if inside[:1] != ["("]:
        raise ValueError("a list stands in parentheses")
    values = [value.strip() for value in " ".join(inside[1:]).split(",")]
    if not all(VALUE.fullmatch(value) for value in values):
        raise ValueError("this is not a valid label value")
    return values


def holds(requirement: Requirement, labels: Mapping[str, str]) -> bool:
    key, operator, values = requirement
    if operator in ("exists", "!"):
        return (key in labels) is (operator == "exists")
    if operator in ("<", ">"):
        number = labels.get(key, "")
        return number.isdecimal() and (
            int(number) < int(values[0]) if operator == "<" else int(number) > int(values[0])
        )
    return (labels.get(key) in values) is (operator in ("in", "=", "=="))


KEYS = st.sampled_from(["a", "b", "in", "!a", "! b", "shop.example/a"])
CONDITIONS = st.sampled_from(
    ["", "=", "==5", " = in", "!=", "!=a", ">5", "<40", " in ()", " in (a, 5)", " in(b)", " notin (,b)", " notin(a,5,)"]
)
WORDS = st.sampled_from(["a", "in", "notin", "5", "A/b", "-x", "²", *SIGNS, "!", "(", ")", ",", " ", "\t", "\u00a0"])
QUERIES = st.lists(st.builds("{}{}".format, KEYS, CONDITIONS), max_size=4).map(",".join) | st.lists(WORDS).map("".join)
LABELS = [{}, {"a": ""}, {"a": "5", "b": "a"}, {"a": "40", "in": "b"}, {"b": "in", "shop.example/a": "b"}]


@given(QUERIES)
@example(" ")
def test_a_query_means_what_it_means_in_kubernetes(query: str) -> None:
    # Kubernetes reads a in (x,,,) but not a in (x,,)
    assume(",," not in "".join(query.split()))
    try:
        expected = list(requirements(query))
    except ValueError:
        with pytest.raises(ValueError, match="unable to parse requirement"):
            compile_query(query)
        return
    matches = compile_query(query)
    for labels in LABELS:
        assert matches(labels) == all(holds(requirement, labels) for requirement in expected)
