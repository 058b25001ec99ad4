"""Which namespaces, accounts or servers are in scope when several lists of patterns apply."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.core.util.patterns import Scopes

NAMES = st.text(alphabet="abc-", min_size=1, max_size=4)
PATTERNS = st.lists(st.text(alphabet="abc-*!", min_size=1, max_size=4), max_size=4).map(tuple)


def test_plain_names_are_known_without_asking_the_platform() -> None:
    assert Scopes((("a", "b", "!b"), ("*",))).exact() == ("a",)
    assert Scopes((("shop-*",), ("shop-a", "other"))).exact() == ("shop-a",)
    assert Scopes((("a",), ("b",))).exact() == (), "nothing, rather than everything"
    assert Scopes((("shop-*", "a"),)).exact() is None


@pytest.mark.slow
@settings(max_examples=50)
@given(st.lists(PATTERNS, max_size=3).map(tuple), st.lists(NAMES, max_size=6))
def test_the_exact_names_are_those_that_are_meant(lists: tuple[tuple[str, ...], ...], names: list[str]) -> None:
    scopes = Scopes(lists)
    exact = scopes.exact()
    assert exact is None or scopes.among(names) == set(exact) & set(names)
