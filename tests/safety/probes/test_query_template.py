"""A target's values are escaped in queries, so they cannot change a query's meaning."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.platforms.promql import matcher, parse

TEXT = st.text(st.characters(exclude_categories=["Cs"])) | st.text("\\\"'`$.*+?|()[]{}^\n n,=~!x")


def unquote(text: str) -> str:
    """Return what a Go string literal means; nothing may follow it."""
    quote = text[0]
    rest = text[1:]
    meaning = ""
    while rest[0] != quote:
        assert rest[0] != "\n"
        if rest[0] != "\\":
            meaning = meaning + rest[0]
            rest = rest[1:]
            continue
        assert rest[1] in ("\\", "n", quote)
        meaning = meaning + ("\n" if rest[1] == "n" else rest[1])
        rest = rest[2:]
    assert rest == quote
    return meaning


@pytest.mark.slow
@given(TEXT, st.sampled_from("\"'"))
def test_in_a_label_any_value_is_itself(value: str, quote: str) -> None:
    query = parse(f'sum(up{{a={quote}pre-$name{quote}, b="b"}}) > 0 # c')
    filled = query.fill({"name": value})
    before = "sum(up{a="
    after = ', b="b"}) > 0 # c'
    assert filled.startswith(before) and filled.endswith(after)
    assert unquote(filled[len(before) : -len(after)]) == f"pre-{value}"


@given(TEXT, TEXT)
def test_in_a_pattern_any_value_matches_only_itself(value: str, other: str) -> None:
    filled = parse('up{a=~"($name|x-$group)"}').fill({"name": value, "group": other})
    pattern = re.compile(unquote(filled.removeprefix("up{a=~").removesuffix("}")))
    assert pattern.fullmatch(value)
    assert pattern.fullmatch(f"x-{other}")
    assert not pattern.fullmatch(f"{value}y{other}")


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("$name", "$name is allowed only inside a quoted label value"),
        ('up{$name="x"}', "is allowed only inside"),
        ("up{a=`$name`}", "is allowed only inside"),
        ('label_replace(up, "a", "$name", "b", ".*")', "is allowed only inside"),
        ('up # "$name"', "is allowed only inside"),
        ('up{a="$nmae"}', "unknown placeholder $nmae; did you mean $name?"),
        ('up{a="$pod_name_of_it"}', "use one of $namespace, $name, $group, $node"),
        ('up{a="\\\\$name"}', "must not follow a backslash"),
        ('up{a=~"[$name]"}', "what a placeholder matches"),
        ('up{a=~"[[a]$name]"}', "what a placeholder matches"),
        ('up{a=~"(?i)$name"}', "what a placeholder matches"),
        ('up{a=~"$name+"}', "what a placeholder matches"),
        ('up{a=~"$name{2}"}', "what a placeholder matches"),
        ('up{a=~"x{$name}"}', "what a placeholder matches"),
        ('up{a=~"\\\\Qx$name"}', "what a placeholder matches"),
        ('up{a="b}', "unclosed quote at character 6"),
        ("  ", "the query is empty"),
    ],
)
def test_a_value_where_it_could_mean_more_is_refused(query: str, message: str) -> None:
    with pytest.raises(ValueError, match=re.escape(message)):
        parse(query)


@pytest.mark.parametrize("rest", ["-[0-9a-zA-Z]+(-[0-9a-zA-Z]+)", "-[a-z0-9]{8,10}-[^-]{5}", r"(?:-\\w+){2}"])
def test_pod_name_patterns_may_follow_a_placeholder(rest: str) -> None:
    filled = parse(f'up{{pod=~"$group{rest}"}}').fill({"group": "web"})
    pattern = re.compile(unquote(filled.removeprefix("up{pod=~").removesuffix("}")))
    assert pattern.fullmatch("web-7c9d5b6f48-x2kqp")
    assert not pattern.fullmatch("web-primary-7c9d5b6f48-x2kqp")


def test_a_query_without_values_stays_as_it_is() -> None:
    for text in ('label_replace(up, "a", "$1-$x", "b", "(.*)")', 'up{a=~"b$"} # it\'s "fine"', "up{a=`\\d+`}"):
        query = parse(text)
        assert (query.names, query.fill({})) == (frozenset(), text)
    assert parse('up{a="$name", b!= \'$node\', c!~"$group-.*"}').names == {"name", "node", "group"}


def test_a_matcher_is_a_name_an_operator_and_a_value() -> None:
    for text in ('severity="page"', "severity=page", ' a =~ "b|c" ', 'namespace!="$namespace"', 'a=""'):
        assert matcher(text).text == text
    for text in ("", "severity", "='x'", "namespace=$namespace", 'a="b", c="d"', 'a="b" or c', 'a="'):
        with pytest.raises(ValueError, match=r"is not a valid matcher|is allowed only inside"):
            matcher(text)
