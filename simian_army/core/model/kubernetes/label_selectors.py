"""Match labels against label queries (``app=web,tier in (a,b)``) and Kubernetes LabelSelector objects."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from simian_army.core.util.text import check_length, quoted

type Labels = Mapping[str, str]
type LabelMatcher = Callable[[Labels], bool]
"""A function that returns whether a set of labels matches."""

type Requirement = tuple[str, str, tuple[str, ...]]
"""A selector requirement: its key, operator (``In``, ``NotIn``, ``Exists`` or ``DoesNotExist``) and values."""

_DNS_LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_NAME = r"[A-Za-z0-9](?:[-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?(?![-A-Za-z0-9_.])"
_KEY = rf"(?:{_DNS_LABEL}(?:\.{_DNS_LABEL})*/)?{_NAME}"
_VALUE = rf"(?:{_NAME})?"
KEY = re.compile(_KEY)
VALUE = re.compile(_VALUE)
_INTEGER = re.compile(r"-?[0-9]{1,18}")
_BLANKS = " \t\r\n"
_ANY_BLANKS = rf"[{_BLANKS}]*+"  # possessive: backtracking over thousands of blanks would take minutes
_REQUIREMENT = (
    rf"{_ANY_BLANKS}(?:(?P<absent>!){_ANY_BLANKS}(?P<absent_key>{_KEY})"
    rf"|(?P<key>{_KEY}){_ANY_BLANKS}(?:(?P<sign>==|=|!=|>|<){_ANY_BLANKS}(?P<value>{_VALUE})"
    rf"|(?<=[{_BLANKS}])(?P<word>in|notin){_ANY_BLANKS}\((?P<values>[^()]*)\))?){_ANY_BLANKS}(?:,(?=.)|$)"
)
_UNLISTED_VALUE = "*"  # not a valid label value, so it represents all those that a selector does not list
_AS_QUERY = {
    "In": "{key} in ({values})",
    "NotIn": "{key} notin ({values})",
    "Exists": "{key}",
    "DoesNotExist": "!{key}",
}


def compile_query(query: str) -> LabelMatcher:
    """Return a function that matches labels against a query such as ``app=web,tier in (a,b),!old``.

    An empty query matches everything.

    Raises:
        ValueError: the query is invalid.
    """
    matchers = [_requirement_matcher(match) for match in _requirements_of_query(query)]
    return lambda labels: all(matches(labels) for matches in matchers)


def query_keys(query: str) -> list[str]:
    """Return the distinct keys in a label query.

    Raises:
        ValueError: the query is invalid.
    """
    return list(dict.fromkeys(match["absent_key"] or match["key"] for match in _requirements_of_query(query)))


def compile_selector(selector: Mapping[str, Any] | None) -> LabelMatcher:
    """Return a function that matches labels against a LabelSelector.

    If ``selector`` is None, no labels match. An empty selector matches everything.

    Raises:
        ValueError: the selector is malformed or has an unknown operator.
    """
    if selector is None:
        return lambda _: False
    pairs = _read_match_labels(selector)
    matchers = [_operator_matcher(*requirement) for requirement in _read_match_expressions(selector)]
    return lambda labels: all(labels.get(k) == v for k, v in pairs) and all(matches(labels) for matches in matchers)


def selector_implies(narrow: Mapping[str, Any], wide: Mapping[str, Any]) -> bool:
    """Return whether all labels that match the LabelSelector ``narrow`` also match ``wide``.

    Raises:
        ValueError: a selector is malformed or has an unknown operator.
    """
    given = _read_requirements(narrow)
    for key, operator, values in _read_requirements(wide):
        is_required = _operator_matcher(key, operator, values)
        matchers = []
        candidates = {*values, _UNLISTED_VALUE}
        for given_key, given_operator, given_values in given:
            if given_key == key:
                matchers.append(_operator_matcher(key, given_operator, given_values))
                candidates.update(given_values)

        for labels in ({}, *({key: value} for value in candidates)):
            if all(matches(labels) for matches in matchers) and not is_required(labels):
                return False
    return True


def selector_to_query(selector: Mapping[str, Any] | None) -> str:
    """Convert a LabelSelector to a label query, such as ``app=web,tier in (a,b)``.

    None becomes the empty query, which matches everything, because queries have no syntax for matching nothing.

    Raises:
        ValueError: the selector is malformed or has an unknown operator.
    """
    if selector is None:
        return ""
    parts = [f"{key}={value}" for key, value in _read_match_labels(selector)]
    for key, operator, values in _read_match_expressions(selector):
        if operator not in _AS_QUERY:
            raise _unknown_operator(operator)
        parts.append(_AS_QUERY[operator].format(key=key, values=",".join(values)))
    return ",".join(parts)


def _requirements_of_query(query: str) -> Iterator[re.Match[str]]:
    check_length(query)
    position = 0 if query.strip(_BLANKS) else len(query)
    while position < len(query):
        match = re.compile(_REQUIREMENT).match(query, position)  # compiled on first use, then cached by re
        if match is None:
            found = quoted(query[position:])
            raise ValueError(
                f"unable to parse requirement: expected a label selector such as app=web, but found {found}"
            )
        yield match
        position = match.end()


def _read_requirements(selector: Mapping[str, Any]) -> list[Requirement]:
    equalities = [(key, "In", (value,)) for key, value in _read_match_labels(selector)]
    return [*equalities, *_read_match_expressions(selector)]


def _read_match_labels(selector: Mapping[str, Any]) -> list[tuple[str, str]]:
    if not isinstance(selector, Mapping):
        raise ValueError(f"{selector!r} is not a valid label selector")
    pairs = selector.get("matchLabels") or {}
    if not isinstance(pairs, Mapping):
        raise ValueError(f"matchLabels: {pairs!r} is not a mapping of label keys to values")
    return sorted(pairs.items())


def _read_match_expressions(selector: Mapping[str, Any]) -> Iterator[Requirement]:
    expressions = selector.get("matchExpressions") or ()
    if not isinstance(expressions, list | tuple):
        raise ValueError(f"matchExpressions: {expressions!r} is not a list")
    for expression in expressions:
        if not isinstance(expression, Mapping) or not isinstance(expression.get("key"), str):
            raise ValueError(f"matchExpressions: {expression!r} has no key")
        values = expression.get("values") or ()
        if not isinstance(values, list | tuple):
            raise ValueError(f"matchExpressions: {values!r} is not a list of values")
        yield expression["key"], str(expression.get("operator")), tuple(map(str, values))


def _requirement_matcher(match: re.Match[str]) -> LabelMatcher:
    if match["absent"]:
        return _operator_matcher(match["absent_key"], "DoesNotExist", ())
    if match["word"]:
        values = tuple(value.strip(_BLANKS) for value in match["values"].split(","))
        for value in values:
            if not VALUE.fullmatch(value):
                raise ValueError(f"unable to parse requirement: {quoted(value)} is not a valid label value")
        return _operator_matcher(match["key"], "In" if match["word"] == "in" else "NotIn", values)
    if match["sign"] in (">", "<"):
        return _number_matcher(match["key"], match["sign"], match["value"])
    if match["sign"]:
        return _operator_matcher(match["key"], "NotIn" if match["sign"] == "!=" else "In", (match["value"],))
    return _operator_matcher(match["key"], "Exists", ())


def _number_matcher(key: str, sign: str, limit: str) -> LabelMatcher:
    if not _INTEGER.fullmatch(limit):
        raise ValueError(f"unable to parse requirement: for 'Gt', 'Lt' operators, {limit!r} must be an integer")

    def matches(labels: Labels) -> bool:
        value = labels.get(key, "")
        return bool(_INTEGER.fullmatch(value)) and (int(value) > int(limit) if sign == ">" else int(value) < int(limit))

    return matches


def _operator_matcher(key: str, operator: str, values: tuple[str, ...]) -> LabelMatcher:
    if operator == "In":
        return lambda labels: labels.get(key) in values
    if operator == "NotIn":
        return lambda labels: labels.get(key) not in values
    if operator == "Exists":
        return lambda labels: key in labels
    if operator == "DoesNotExist":
        return lambda labels: key not in labels
    raise _unknown_operator(operator)


def _unknown_operator(operator: str) -> ValueError:
    return ValueError(f'"{operator}" is not a valid label selector operator')
