"""Calendar feeds are refreshed on time. A cached copy is used until it is stale, after which faults are denied."""

import threading
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from simian_army.config.blackouts import shown
from simian_army.core.util.errors import CalendarError
from simian_army.scheduler.calendars import feed as feeds
from simian_army.scheduler.calendars.events import CalendarEvents
from simian_army.scheduler.calendars.feed import LIMIT, CalendarCopy, CalendarFeed, fetcher
from tests.engine.fakes import FakeClock
from tests.scheduler.calendars.calendar_files import FREEZE, ics
from tests.stub_server import Answer, Reply, close, serving
from tools.cluster.waiting import until

BERLIN = ZoneInfo("Europe/Berlin")
NOW = datetime(2026, 3, 4, 12, tzinfo=UTC)
"""The calendar has a freeze at this time."""
REFRESH = 600
STALE = 3600


class Clock(FakeClock):
    """Its time stands still, but threads are really waited for."""

    def wait(self, event: threading.Event, seconds: float) -> bool:
        return event.wait(max(0.0, seconds))


@dataclass
class Source:
    """Where the calendar is read from; raises ``error`` if there is one."""

    text: bytes = ics(FREEZE)
    error: Exception | None = None
    reads: int = 0

    def __call__(self) -> bytes:
        self.reads += 1
        if self.error:
            raise self.error
        return self.text


def calendar(
    source: Callable[[], bytes], clock: Clock | None = None, copy: Path | None = None, name: str = "freeze.ics"
) -> CalendarFeed:
    refresh = timedelta(seconds=REFRESH)
    stale = timedelta(seconds=STALE)
    return CalendarFeed(name, source, clock or Clock(), refresh, stale, CalendarCopy(copy) if copy else None)


def test_a_calendar_is_read_again_when_it_is_due_and_counts_until_it_is_stale() -> None:
    source = Source()
    clock = Clock()
    feed = calendar(source, clock)
    assert feed.covers(NOW, BERLIN)
    clock.advance(REFRESH - 1)
    assert feed.covers(NOW, BERLIN)
    assert source.reads == 1
    source.text = ics()
    clock.advance(2)
    assert not feed.covers(NOW, BERLIN)
    source.error = OSError("the server returned 503")
    clock.advance(STALE - 1)
    assert not feed.covers(NOW, BERLIN)
    clock.advance(2)
    clock.wall -= timedelta(hours=2)  # a wall clock that is set back makes no copy younger
    with pytest.raises(CalendarError) as caught:
        feed.covers(NOW, BERLIN)
    assert str(caught.value).startswith("ical freeze.ics: the server returned 503; the cached copy has expired")
    assert str(caught.value).endswith("(1 h 1 s old, maximum 1 h); faults are blocked until the calendar can be read")
    source.error = None
    with pytest.raises(CalendarError):
        feed.covers(NOW, BERLIN)  # after a failure it is not read again at once
    clock.advance(feeds.RETRY_DELAY)
    assert not feed.covers(NOW, BERLIN)


def test_a_blackout_is_named_after_its_event_and_ends_with_the_last_of_several() -> None:
    feed = calendar(Source())
    assert feed.describe(NOW, BERLIN) == "ical freeze.ics (Change freeze)"
    assert feed.describe(NOW + timedelta(days=1), BERLIN) == "ical freeze.ics"
    spring = "DTSTART;VALUE=DATE:20260301\nDTEND;VALUE=DATE:20260615"
    summer = "DTSTART:20260614T220000Z\nDTEND:20260701T100030Z"
    several = calendar(Source(ics(FREEZE, spring, summer)))
    assert several.free_from(NOW, BERLIN) == datetime(2026, 7, 1, 10, 1, tzinfo=UTC)
    every_day = calendar(Source(ics("DTSTART;VALUE=DATE:20260301\nRRULE:FREQ=DAILY")))
    assert every_day.free_from(NOW, BERLIN) is None


def test_the_copy_on_disk_serves_the_next_process_until_it_is_stale(tmp_path: Path) -> None:
    copy = tmp_path / "simian.db.calendars" / "x.ics"
    clock = Clock()
    assert calendar(Source(), clock, copy).covers(NOW, BERLIN)
    until("the copy to be written", copy.exists)
    assert copy.stat().st_mode & 0o077 == 0, "nobody else can read it"
    unreachable = Source(error=OSError("away"))
    clock.advance(STALE / 2)
    assert calendar(unreachable, clock, copy).covers(NOW, BERLIN)
    clock.advance(STALE / 2 + 1)
    from_the_future = f"{clock.now() + timedelta(hours=1)}\n".encode() + ics(FREEZE)
    broken = f"{clock.now()}\nx".encode()
    for content in (copy.read_bytes(), from_the_future, broken, b""):
        copy.write_bytes(content)
        with pytest.raises(CalendarError, match="away"):
            calendar(unreachable, clock, copy).covers(NOW, BERLIN)


SECRET = "/private-0123456789/freeze.ics"


def download(url: str) -> CalendarFeed:
    """Return a calendar at a secret path, with a user and a password."""
    url = url.replace("http://", "http://ann:se%3Acret@") + SECRET
    return calendar(fetcher(url, Path(), 60), name=shown(url))


def test_a_download_uses_the_password_of_its_url_but_not_after_a_redirect() -> None:
    with serving(lambda _: Reply(200, ics(FREEZE))) as other:
        redirect = Reply(302, headers={"Location": other.url + SECRET})
        with serving(lambda _: redirect) as first:
            assert download(first.url).covers(NOW, BERLIN)
    assert first.requests[0].headers["authorization"] == "Basic YW5uOnNlOmNyZXQ="
    assert other.requests[0].path == SECRET
    assert "authorization" not in other.requests[0].headers


@pytest.mark.parametrize(
    ("reply", "reason"),
    [
        (Reply(404), "the server returned 404"),
        (Reply(200, b"x" * (LIMIT + 1)), "larger than 4 MiB"),
        (Reply(200, ics(FREEZE), {"Transfer-Encoding": "chunked"}), "the server"),
        (close, "the request to the server failed"),
    ],
    ids=["status", "size", "broken", "no answer"],
)
def test_a_failed_download_is_explained_without_the_secrets_of_its_url(reply: Answer, reason: str) -> None:
    with serving(lambda _: reply) as server, pytest.raises(CalendarError, match=reason) as caught:
        download(server.url).covers(NOW, BERLIN)
    assert f"{server.url}/...: " in str(caught.value)
    assert "private" not in str(caught.value) and "cret" not in str(caught.value)


def test_a_redirect_is_followed_only_to_http() -> None:
    with serving(lambda request: Reply(302, headers={"Location": f"ftp://{request.headers['host']}/x"})) as server:
        with pytest.raises(CalendarError, match="redirected from http to ftp"):
            download(server.url).covers(NOW, BERLIN)


def test_a_slow_server_is_waited_for_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feeds, "ANSWER_TIMEOUT", 0.3)
    go = threading.Event()
    clock = Clock()
    source = Source()
    feed = calendar(lambda: source() if go.wait(60) else b"", clock)
    for _ in range(2):
        with pytest.raises(
            CalendarError, match="no response within 0.3 s; faults are blocked until the calendar can be read"
        ):
            feed.covers(NOW, BERLIN)
        clock.advance(1)
    go.set()
    until("the answer", lambda: feed._fetched)
    assert feed.covers(NOW, BERLIN)
    assert source.reads == 1


def slow_parser(monkeypatch: pytest.MonkeyPatch, clock: Clock, seconds: float) -> threading.Event:
    """Make parsing take this long on the clock. It ends when the returned event is set, or is waited for long enough."""
    parse = CalendarEvents.parse
    may_finish = threading.Event()
    has_begun = threading.Event()
    ends = clock.monotonic() + seconds

    def parse_slowly(text: bytes, now: datetime) -> CalendarEvents:
        has_begun.set()
        may_finish.wait(60)
        return parse(text, now)

    def wait(event: threading.Event, limit: float) -> bool:
        assert has_begun.wait(60)
        if not event.is_set() and clock.monotonic() + limit >= ends:
            may_finish.set()
            event.wait(60)
        return event.is_set()

    monkeypatch.setattr(CalendarEvents, "parse", parse_slowly)
    monkeypatch.setattr(clock, "wait", wait)
    return may_finish


def test_parsing_does_not_count_towards_the_read_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock()
    slow_parser(monkeypatch, clock, 2 * feeds.ANSWER_TIMEOUT)
    assert calendar(Source(), clock).covers(NOW, BERLIN)


def test_parsing_has_its_own_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock()
    may_finish = slow_parser(monkeypatch, clock, 3600)
    with pytest.raises(CalendarError, match="not parsed within"):
        calendar(Source(), clock).covers(NOW, BERLIN)
    may_finish.set()


def test_valid_copy_is_used_while_a_new_version_is_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    source = Source()
    clock = Clock()
    feed = calendar(source, clock)
    assert feed.covers(NOW, BERLIN)
    source.text = ics()
    clock.advance(REFRESH)
    may_finish = slow_parser(monkeypatch, clock, 2 * feeds.ANSWER_TIMEOUT)
    assert feed.covers(NOW, BERLIN)
    may_finish.set()


def test_a_file_is_read_from_the_folder_of_the_configuration(tmp_path: Path) -> None:
    file = tmp_path / "change freeze.ics"
    file.write_bytes(b"a calendar")
    for path in ("change freeze.ics", str(file), f"file://{tmp_path}/change%20freeze.ics"):
        assert fetcher(path, tmp_path, 1)() == b"a calendar"
    with pytest.raises(OSError, match="cannot be read: Is a directory"):
        fetcher(".", tmp_path, 1)()


@pytest.fixture
def inline_fetch(monkeypatch):
    """Fetch calendars in the calling thread, so that no timeout applies."""
    monkeypatch.setattr(feeds, "start_thread", lambda fetch: fetch())


@pytest.mark.usefixtures("inline_fetch")
def test_unreadable_calendar_has_no_known_free_time():
    feed = calendar(Source(error=OSError("away")))
    with pytest.raises(CalendarError, match="freeze.ics"):
        feed.free_from(NOW, BERLIN)


@pytest.mark.usefixtures("inline_fetch")
def test_unexpected_fetch_error_blocks_faults():
    source = Source(error=RuntimeError("a bug"))
    with pytest.raises(CalendarError, match="RuntimeError"):
        calendar(source).covers(NOW, BERLIN)
    assert source.reads == 1


def test_oversized_file_is_rejected(tmp_path):
    (tmp_path / "freeze.ics").write_bytes(b"x" * (LIMIT + 1))
    with pytest.raises(ValueError, match="larger than"):
        fetcher("freeze.ics", tmp_path, 1)()


@pytest.mark.slow
def test_ten_years_of_daily_events_are_read(tmp_path):
    days = [NOW + timedelta(days=number) for number in range(-1826, 1827)]
    events = "".join(
        f"BEGIN:VEVENT\r\nUID:{day:%Y%m%d}\r\nDTSTART:{day:%Y%m%d}T110000Z\r\nDTEND:{day:%Y%m%d}T130000Z\r\n"
        f"DESCRIPTION:{'x' * 900}\r\nEND:VEVENT\r\n"
        for day in days
    )
    (tmp_path / "freeze.ics").write_text(f"BEGIN:VCALENDAR\r\n{events}END:VCALENDAR\r\n")
    parsed = CalendarEvents.parse(fetcher("freeze.ics", tmp_path, 1)(), NOW)
    assert parsed.at(NOW, BERLIN)
    assert not parsed.at(NOW + timedelta(hours=2), BERLIN)


def test_calendar_with_too_many_lines_is_not_parsed():
    with pytest.raises(ValueError, match="lines"):
        CalendarEvents.parse(b"BEGIN:VCALENDAR\r\n" + b"X-A:1\r\n" * 200_001 + b"END:VCALENDAR\r\n", NOW)
