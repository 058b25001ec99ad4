"""Each parser either accepts its input, or rejects it quickly with a short error message."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.config.observe import listen_address
from simian_army.core.model import marks
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.model.server_clock import server_date
from simian_army.core.model.targets import resolve
from simian_army.core.util.amounts import Amount
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.text import MAX_LENGTH, normalize_server_url, whole_number
from simian_army.platforms import promql
from simian_army.platforms.aws import groups, tag_queries
from simian_army.platforms.toxiproxy import marks as toxic_names
from simian_army.scheduler.calendars.holidays import YearlyRange
from simian_army.scheduler.cron import Cron
from simian_army.scheduler.windows import DailyWindow, DateRange, parse_weekdays
from simian_army.scheduler.working_days import Rate, WholeDays, WorkingDays
from tests.config.parsers.texts import changed


class Parser(NamedTuple):
    """A function, texts that it reads, and its documented error. Without one it returns None for other text."""

    parse: Callable[[str], object]
    examples: tuple[str, ...]
    error: type[Exception] | tuple[()] = ValueError


WEB = Target("kubernetes", "pod", "uid-1", "web-1", "shop", "shop/Deployment/web", None, {})
ARN = "arn:aws:ec2:eu-west-1:123456789012:instance/i-0a1b"
PARSERS = {
    "duration": Parser(parse_duration, ("1d2h30m", "90s")),
    "weekdays": Parser(parse_weekdays, ("sat-mon", "Monday")),
    "daily window": Parser(DailyWindow.parse, ("17:00-09:00",)),
    "dates": Parser(DateRange.parse, ("2026-12-20..2027-01-06", "2026-12-24", "2026-W52")),
    "days of the year": Parser(YearlyRange.parse, ("12-20..01-06", "02-29", "Dec 24")),
    "cron expression": Parser(Cron.parse, ("*/15 8-18/2 1,15 jan-mar *", "0 9 * * mon-fri")),
    "rate": Parser(Rate.parse, ("1/3", "0.25", "20")),
    "working days": Parser(WorkingDays.parse, ("2 working days",)),
    "whole days": Parser(WholeDays.parse, ("5 working days", "5d")),
    "amount": Parser(Amount.parse, ("50 %", "2")),
    "whole number": Parser(whole_number, ("5", "120"), ()),
    "label query": Parser(compile_query, ("app=web,tier in (a, b),!old,n>5",)),
    "tag query": Parser(tag_queries.parse, ('app=web,"a b" in (a, "b c"),!old',), PlatformError),
    "query of a probe": Parser(promql.parse, ('sum(up{a=~"$name-.*", b!="x"}) > 0 # `c`',)),
    "matcher": Parser(promql.matcher, ('severity=~"page|$name"',)),
    "target": Parser(partial(resolve, found=[WEB]), ("deploy/web", "pod shop/web-1", "ns/shop"), UsageError),
    "address": Parser(listen_address, ("127.0.0.1:9105", "[::1]:9105")),
    "server": Parser(normalize_server_url, ("https://shop-eu.example:6443/k8s", "http://[::1]:80")),
    "ARN": Parser(groups.arn_of, (ARN,), PlatformError),
    "group on AWS": Parser(groups.parse_group, ("123456789012/eu-west-1/Tag/web",), ()),
    "date of a server": Parser(
        lambda header: server_date(header, 0, 0),
        ("Wed, 04 Mar 2026 12:00:00 GMT", "Wed, 04 Mar 99999999999999999999 12:00:00 +0100"),
        (),
    ),
    "mark": Parser(marks.from_text, ('{"deadline":"2026-05-06T07:08:09+00:00","fleet":"f","undo":{}}',), ()),
    "mark on a toxic": Parser(toxic_names.parse, ("simian-shop-abcdefgh27-1778051289-0123456789abcdef",), ()),
}
TEXTS = {name: changed(parser.examples) for name, parser in PARSERS.items()}
SPLITTING = ("server", "ARN", "group on AWS", "date of a server")
"""The parsers that only split their text, which is quick at any length."""
WORDS_OF_PYTHON = (
    "invalid literal",
    "int()",
    "Exceeds the limit",
    "Invalid isoformat",
    "cast to integer",
    "Invalid IPv6",
)


def refusal(parser: Parser, text: str) -> str:
    """Return the message with which a text is refused; empty if it is read. Other errors fail the test."""
    try:
        parser.parse(text)
    except parser.error as error:
        return str(error)
    return ""


@pytest.mark.slow
@pytest.mark.parametrize("name", PARSERS)
@given(data=st.data())
def test_any_text_is_read_or_refused_in_a_short_sentence(name: str, data: st.DataObject) -> None:
    message = refusal(PARSERS[name], data.draw(TEXTS[name]))
    assert len(message) < 600
    assert not [words for words in WORDS_OF_PYTHON if words in message]


@pytest.mark.parametrize("name", [name for name in PARSERS if name not in SPLITTING])
def test_text_beyond_the_limit_is_refused(name: str) -> None:
    parser = PARSERS[name]
    for example in parser.examples:
        for text in (example * MAX_LENGTH, example + "9" * MAX_LENGTH, ",".join([example] * MAX_LENGTH)):
            message = refusal(parser, text)
            assert len(message) < 600
            assert message or parser.parse(text) is None
