"""A file with any encoding or content is either parsed, or rejected with a list of errors."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.app.monitoring import start_monitoring
from simian_army.config.load import load
from simian_army.config.yaml_text import DEEPEST, documents, parse
from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.text import decode
from tests.config.parsers.texts import changed

FILE = Path("simian.yaml")
TEXT = st.text(st.characters(exclude_categories=["Cs"]))


@given(TEXT.filter(lambda text: not text.startswith("\ufeff")))
def test_text_is_the_same_in_every_encoding(text: str) -> None:
    little = "\ufeff".encode("utf-16-le")
    big = "\ufeff".encode("utf-16-be")
    contents = [
        text.encode(),
        text.encode("utf-8-sig"),
        little + text.encode("utf-16-le"),
        big + text.encode("utf-16-be"),
    ]
    assert {decode(content) for content in contents} == {text}


LETTERS = st.characters(exclude_categories=["C", "Z", "Pi", "Pf", "Ps"])  # without the quotes of word processors
WORDS = st.text(LETTERS | st.sampled_from("yn012:#-'\" ~"), max_size=6)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(10**17), 10**17) | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.slow
@given(VALUES)
def test_values_are_read_as_they_were_written(values: Any) -> None:
    assert parse(FILE, documents([{"values": values}]))[0] == {"values": values}


CONFIG = """\
fleet: shop-eu
key: 0123456789abcdef0123456789abcdef
timezone: Europe/Berlin
platforms: {kubernetes: {context: shop-eu, cluster_uid: 5f1c, namespaces: ["shop-*", "!shop-test"]}}
safety:
  blackouts: [{weekdays: sat-sun}, {daily: "17:00-09:00"}, {days: 12-20..01-06}, {ical: "https://shop.example/a.ics"}]
  budget: {per_day: 1/3, cooldown: 2 working days}
  probes: [{prometheus: "http://prometheus.shop:9090", query: 'sum(up{namespace="$namespace"})', min: 1}]
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {cron: 0 9 * * mon-fri}, select: {labels: "tier in (a,b)"}}
  - {name: more, use: chaos, on: kubernetes, schedule: {every: 2h, between: "09:00-16:00"}, stages: {steps: [1, 5%]}}
"""


@pytest.fixture(scope="module")
def write(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Write a configuration and return its path."""
    path = tmp_path_factory.mktemp("config") / "simian.yaml"

    def write_text(text: str) -> Path:
        path.write_bytes(text.encode(errors="surrogatepass"))
        return path

    return write_text


def test_the_configuration_is_valid(write: Callable[[str], Path]) -> None:
    assert len(load(write(CONFIG)).settings.monkeys) == 2


def mistakes(path: Path) -> tuple[Mistake, ...]:
    """Return the mistakes in a configuration."""
    try:
        load(path)
    except ConfigError as error:
        return error.mistakes
    return ()


@pytest.mark.slow
@settings(max_examples=settings().max_examples // 2)
@given(text=changed([CONFIG]))
def test_a_changed_configuration_is_valid_or_refused_with_its_lines(text: str, write: Callable[[str], Path]) -> None:
    for mistake in mistakes(write(text)):
        assert mistake.message
        assert mistake.line <= text.count("\n") + 1


@pytest.mark.slow
@pytest.mark.parametrize("text", ["a: " + "[" * 100_000, "- " * 100_000, "a: " + "{a: " * 60 + "1" + "}" * 60])
def test_deep_nesting_is_refused_with_its_line(text: str) -> None:
    with pytest.raises(ConfigError, match=r"^simian.yaml:2: .*nested too deeply$"):
        parse(FILE, f"\n{text}")
    assert parse(FILE, "[" * DEEPEST + "]" * DEEPEST)


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('labels: "tier in (a,b)"', 'zones: ["*", "! eu-west-1a"]', "'! eu-west-1a' is not a valid exclusion"),
        ("https://shop.example/a.ics", "https://[shop/a.ics", "the URL has an invalid host or port"),
        ("https://shop.example/a.ics", "https://shop:x/a.ics", "the URL has an invalid host or port"),
        ("sat-sun", f'"{"sat," * 10_000}"', "is too long: the limit is 10000 characters"),
        ("5f1c", '"${file:/dev/zero}"', "${file:/dev/zero} cannot be read: the file is larger than 1024 KiB"),
        ("cluster_uid: 5f1c", 'server: "https://shop:99999"', "'https://shop:99999' is not a valid server URL"),
    ],
)
def test_a_mistake_says_what_is_wrong(write: Callable[[str], Path], old: str, new: str, message: str) -> None:
    with pytest.raises(ConfigError, match=re.escape(message)):
        load(write(CONFIG.replace(old, new)))


def test_the_password_of_the_ledger_may_have_brackets(write: Callable[[str], Path]) -> None:
    loaded = load(write(f'{CONFIG}ledger: "postgresql://simian:hunter[2@db.example/simian"\n'))
    with start_monitoring(loaded, lambda _: None) as monitoring:
        assert monitoring.mask("hunter[2 was refused") == "*** was refused"
