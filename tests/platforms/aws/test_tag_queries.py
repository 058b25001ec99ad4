"""Label selectors match AWS tags as they would Kubernetes labels, and are filtered at the server where possible."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.util.errors import PlatformError
from simian_army.platforms.aws.tag_queries import TagRequirement, filters, holds, parse

TAGS = {"app": "shop", "tier": "a", "Name": "my server", "Cost Center": "a=b, (c)", "empty": ""}
SELECTORS = {
    "": True,
    "app==shop": True,
    "missing!=bank": True,
    "tier in (a,b)": True,
    "missing notin (a)": True,
    "app=shop,tier in (a,b),! missing,env!=prod": True,
    '"Cost Center"="a=b, (c)",Name in (x, "my server")': True,
    "empty=": True,
    "App=shop": False,
    "app!=shop": False,
    "tier notin (a)": False,
    "!app": False,
    "app=shop,team": False,
    "app=s*": False,
}


def test_a_selector_means_what_it_means_in_kubernetes() -> None:
    assert {text: holds(parse(text), TAGS) for text in SELECTORS} == SELECTORS


def test_a_selector_that_cannot_be_read_is_an_error_that_names_the_part() -> None:
    for text, part in (
        ("app=shop,tier in (a", "tier in (a"),
        ("tier in (a,)", "tier in (a,)"),
        ("app=shop,", "''"),
        ("=shop", "=shop"),
        ("app=two words", "app=two words"),
        ('app="open', 'app="open'),
    ):
        with pytest.raises(PlatformError, match=f"at '?{re.escape(part)}'?"):
            parse(text)


def test_the_filters_for_aws() -> None:
    """AWS takes each filter name once, at most 200 values, and * and ? as wildcards; Auto Scaling cannot escape them."""
    assert filters(parse("app=a*?,tier in (b,a),team,owner,tier in (b,c),!x,env!=prod"), wild=True) == [
        {"Name": "tag:app", "Values": [r"a\*\?"]},
        {"Name": "tag:tier", "Values": ["a", "b"]},
        {"Name": "tag-key", "Values": ["team"]},
    ]
    assert filters(parse("app=a*,tier=b"), wild=False) == [{"Name": "tag:tier", "Values": ["b"]}]
    assert filters([TagRequirement("app", frozenset(map(str, range(201))))], wild=True) == []


TEXT = st.text("ab", max_size=3)
REQUIREMENTS = st.lists(
    st.builds(TagRequirement, TEXT.filter(bool), st.none() | st.frozensets(TEXT, min_size=1), st.booleans())
)


@pytest.mark.slow
@given(REQUIREMENTS, st.dictionaries(TEXT.filter(bool), TEXT))
def test_the_filters_leave_out_nothing_that_the_selector_means(
    requirements: list[TagRequirement], tags: dict[str, str]
) -> None:
    if holds(requirements, tags):
        for wanted in filters(requirements, wild=True):
            key = wanted["Name"].removeprefix("tag:")
            assert set(wanted["Values"]) & (set(tags) if key == "tag-key" else {tags[key]})
