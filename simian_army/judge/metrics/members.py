"""Replace ``$members`` in a query, as in ``pod=~"$members"``, with the names of the pods or instances to measure."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.platforms.promql import Placeholder, Query, parse

MEMBERS = "$members"

_STRING = r"""(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')"""
_SELECTOR = re.compile(rf"""\{{(?:{_STRING}|[^{{}}"'])*\}}""")
_OPERATOR_AND_VALUE = re.compile(rf"(=~|!~|!=|=)\s*({_STRING})")

_SUFFIXES = ("", "-0", "-x2kqp", "-7c9d5b6f48-x2kqp")
"""Examples of the suffixes that Kubernetes appends to a workload's name to form pod names."""


class Members(Value):
    """The names of the pods or instances on one side of a comparison, and their ``scope``, such as a namespace.

    If ``are_patterns`` is True, ``*`` in a name is a wildcard.
    """

    names: tuple[str, ...]
    scope: str = ""
    are_patterns: bool = False


def parse_members(text: str) -> Query:
    """Parse a PromQL query that contains the placeholder ``$members``, and optionally ``$namespace``.

    Raises:
        ValueError: ``$members`` is missing, or is in a position where a substituted pod or instance name could alter
            the query's meaning.
    """
    example = 'add a matcher such as {pod=~"$members"}'
    if MEMBERS not in text:
        raise ValueError(f"the query must use $members to select the group to measure: {example}")
    if "$name" in text.replace("$namespace", ""):
        raise ValueError(f"the query must measure a whole group, so use $members instead of $name: {example}")
    query = parse(text, ("members", "namespace"))
    if any(part.name == "members" and not part.pattern for part in query.parts if isinstance(part, Placeholder)):
        raise ValueError('$members must be used with the =~ operator, as in {pod=~"$members"}')
    return query


def fill_members(query: Query, members: Members) -> str:
    """Return the query text with its placeholders filled in.

    ``$members`` becomes a regular expression that matches the given pod or instance names, and ``$namespace`` becomes
    their namespace (``members.scope``).
    """

    def put(part: Placeholder, name: str) -> str:
        return ".*".join(map(part.put, name.split("*"))) if members.are_patterns else part.put(name)

    def fill(part: Placeholder) -> str:
        if part.name == "namespace":
            return part.put(members.scope)
        return f"({'|'.join(put(part, name) for name in members.names)})"

    return "".join(fill(part) if isinstance(part, Placeholder) else part for part in query.parts)


def refuse_overlap(first: str, second: str, names: Iterable[str]) -> None:
    """Raise an error if the two queries select the same series, as ``web-.*`` and ``web-primary-.*`` do.

    A series that is on both sides of a comparison would hide a regression. To detect an overlap, this function builds
    typical pod names from ``names`` and tests them against both queries.

    Raises:
        UsageError: a label value matches both queries.
    """
    likely = [name + suffix for name in names for suffix in _SUFFIXES]
    for one, other in zip(_SELECTOR.findall(first), _SELECTOR.findall(second), strict=False):
        matchers = zip(_OPERATOR_AND_VALUE.findall(one), _OPERATOR_AND_VALUE.findall(other), strict=False)
        shared = [next(_shared_values(a, b, likely), None) for a, b in matchers if a != b]
        if shared and None not in shared:
            fix = 'use an exact pattern, such as "$members" or, for pods, "$members-[a-z0-9]+-[a-z0-9]+"'
            raise UsageError(
                f"the two groups' queries return some of the same series, such as {quoted(shared[0])}: {fix}"
            )


def _shared_values(one: tuple[str, str], other: tuple[str, str], likely: Iterable[str]) -> Iterator[str]:
    """Yield example label values that match both PromQL regex matchers.

    Each matcher is a tuple of an operator and a quoted pattern. The values in ``likely`` are tried first.
    """
    if (one[0], other[0]) != ("=~", "=~"):
        return
    patterns = [text[1:-1].replace("\\\\", "\\") for _, text in (one, other)]
    literal = [re.sub(r"[()\\]", "", re.sub(r"\.[*+]", "x", pattern)) for pattern in patterns]
    with suppress(re.error):  # Prometheus uses RE2, and reports an invalid pattern itself
        first, second = map(re.compile, patterns)
        yield from (value for value in (*likely, *literal) if first.fullmatch(value) and second.fullmatch(value))
