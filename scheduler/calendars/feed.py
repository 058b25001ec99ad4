"""A blackout calendar backed by an iCalendar file or URL, fetched in the background and cached until it expires."""

import hashlib
import logging
import threading
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import unquote, urlsplit
from zoneinfo import ZoneInfo

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.files import replace_file
from simian_army.core.util.text import span
from simian_army.core.util.threads import start_thread
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.scheduler.calendars.blackout_windows import LOOK_AHEAD

if TYPE_CHECKING:
    from simian_army.scheduler.calendars.events import CalendarEvents, Event
from simian_army.scheduler.local_time import round_up_to_minute

ANSWER_TIMEOUT = 5.0
"""The seconds that a caller waits for a fetch. The blackout guard is such a caller, and holds up a run meanwhile."""

PARSE_TIMEOUT = 30.0  # further seconds for parsing: it takes up to 4 s of CPU time, and the agent may be busy

RETRY_DELAY = 10.0
"""The fewest seconds between the starts of two fetches after a failure, so that a failing server is not flooded."""

HUNG_AFTER = 60.0
"""The seconds after which a running fetch is abandoned and another may start. This exceeds both timeouts together."""


class CalendarFeed(Struct, eq=False):
    """The events from one iCalendar file or URL.

    Every event that is not cancelled counts as a blackout, including tentative events and those marked as free. Any
    method may raise ``CalendarError`` if no fetch has succeeded within ``max_age``.

    Args:
        name: the calendar's name in messages, with any secrets removed from its URL.
        fetch: a function that returns the calendar's contents, or raises ``OSError`` or ``ValueError``.
        refresh: how long to cache the calendar before fetching it again.
        max_age: how long the cached calendar remains usable while fetches fail.
        copy: the on-disk cache that preserves the last valid version across restarts.
    """

    name: str
    fetch: Callable[[], bytes]
    clock: Clock
    refresh: timedelta
    max_age: timedelta
    copy: CalendarCopy | None = None
    _fetched: FetchedCalendar | None = None
    _last_fetch: Fetch | None = None
    _lock: threading.RLock = field(default_factory=threading.RLock)

    def covers(self, moment: datetime, zone: ZoneInfo) -> bool:
        """Return whether ``moment`` falls within any of the calendar's events."""
        return bool(self._events_at(moment, zone))

    def free_from(self, moment: datetime, zone: ZoneInfo) -> datetime | None:
        """Return the first time at or after ``moment`` that no event covers.

        Return None if there is no such time within 400 days.
        """
        candidate = moment
        while (end := self._covered_until(candidate, zone)) > candidate:
            candidate = round_up_to_minute(end)
            if candidate > moment + LOOK_AHEAD:
                return None
        return candidate

    def describe(self, moment: datetime, zone: ZoneInfo) -> str:
        """Return the feed's name, followed by the titles of any events in progress at ``moment``."""
        summaries = sorted({event.name for event in self._events_at(moment, zone) if event.name})
        return f"{self} ({', '.join(summaries)})" if summaries else str(self)

    def next_event(self, moment: datetime, zone: ZoneInfo) -> str:
        """Describe the next event and its start time, or return an empty string if there is none within a year."""
        try:
            event = self._current_events().next_after(moment, zone)
        except CalendarError as error:
            raise CalendarError(f"{self}: {error}") from error
        if not event:
            return ""
        return f"{event.name or 'an event'} from {format_time(event.start, TimeForm.WEEKDAY_MINUTE, zone=zone)}"

    def __str__(self) -> str:
        """Return a label such as ``ical freeze.ics``."""
        return f"ical {self.name}"

    def ending_early(self, moment: datetime, zone: ZoneInfo) -> str:
        """Describe the first event that seems to end a minute early, or return an empty string if there is none.

        End times are exclusive, so an event that ends just before a quarter hour (13:59 instead of 14:00) probably
        leaves an unintended gap in the blackout.
        """
        event = self._current_events().ending_early(moment, zone)
        if not event:
            return ""
        return f"{event.name or 'an event'} ends on {format_time(event.end, TimeForm.WEEKDAY_MINUTE, zone=zone)}"

    def _covered_until(self, moment: datetime, zone: ZoneInfo) -> datetime:
        try:
            return self._current_events().covered_until(moment, zone)
        except CalendarError as error:
            raise CalendarError(f"{self}: {error}") from error

    def _events_at(self, moment: datetime, zone: ZoneInfo) -> list[Event]:
        try:
            return self._current_events().at(moment, zone)
        except CalendarError as error:
            raise CalendarError(f"{self}: {error}") from error

    def _current_events(self) -> CalendarEvents:
        """Return the events, fetching the calendar first if it is due for a refresh."""
        with self._lock:
            self._load_copy()
            if self._fetched and self._age(self._fetched) < self.refresh:
                return self._fetched.events
            fetch = self._start_fetch()
        self._wait_for(fetch, ANSWER_TIMEOUT)
        if fetch.received.is_set() and self._usable_events() is None:
            self._wait_for(fetch, ANSWER_TIMEOUT + PARSE_TIMEOUT)
        events = self._usable_events()
        if events is None:
            raise CalendarError(f"{self._describe_failure(fetch)}; faults are blocked until the calendar can be read")
        return events

    def _wait_for(self, fetch: Fetch, limit: float) -> None:
        """Wait until the fetch is done, or has been running for ``limit`` seconds."""
        self.clock.wait(fetch.done, fetch.started + limit - self.clock.monotonic())

    def _usable_events(self) -> CalendarEvents | None:
        """Return the events of the latest valid calendar, or None if there is none or it has expired."""
        fetched = self._fetched
        return fetched.events if fetched and self._age(fetched) < self.max_age else None

    def _describe_failure(self, fetch: Fetch) -> str:
        if fetch.error:
            problem = fetch.error
        elif fetch.received.is_set():
            problem = f"the calendar was not parsed within {PARSE_TIMEOUT:g} s"
        else:
            problem = f"no response within {ANSWER_TIMEOUT:g} s"
        if self._fetched is None:
            return problem
        age = self._age(self._fetched)
        return f"{problem}; the cached copy has expired ({span(age)} old, maximum {span(self.max_age)})"

    def _age(self, fetched: FetchedCalendar) -> timedelta:
        """Return the age of a fetched calendar. Setting the wall clock back does not reduce the age."""
        by_monotonic_clock = timedelta(seconds=self.clock.monotonic() - fetched.at_monotonic)
        return max(self.clock.now() - fetched.at, by_monotonic_clock)

    def _start_fetch(self) -> Fetch:
        """Start a fetch and return it, or return the previous fetch if it is still running or has just failed."""
        now = self.clock.monotonic()
        last = self._last_fetch
        if last is not None and now - last.started < last.blocks_others_for:
            return last
        self._last_fetch = fetch = Fetch(now)
        start_thread(lambda: self._run_fetch(fetch))
        return fetch

    def _run_fetch(self, fetch: Fetch) -> None:
        try:
            # Read the clocks first: changes published during the fetch may be missing from the response.
            at = self.clock.now()
            at_monotonic = self.clock.monotonic()
            text = self.fetch()
            fetch.received.set()
            fetched = self._parse(text, at, at_monotonic)
            with self._lock:
                self._fetched = fetched
            if self.copy:
                self.copy.write(text, at)
        except (OSError, ValueError) as error:
            fetch.error = str(error)
        except Exception as error:  # the calendar is third-party input, so report any failure
            fetch.error = f"the calendar cannot be read: {type(error).__name__}"
            logging.getLogger(__name__).exception("failed to read calendar %s", self.name)
        finally:
            fetch.done.set()

    def _parse(self, text: bytes, at: datetime, at_monotonic: float) -> FetchedCalendar:
        digest = _digest(text)
        previous = self._fetched
        from simian_army.scheduler.calendars.events import CalendarEvents

        events = previous.events if previous and previous.digest == digest else CalendarEvents.parse(text, at)
        return FetchedCalendar(events, digest, at, at_monotonic)

    def _load_copy(self) -> None:
        """Load the copy cached by an earlier process, unless it has expired or its timestamp is in the future."""
        if self._fetched is not None or self.copy is None:
            return
        text, at = self.copy.read()
        now = self.clock.now()
        if at is None:
            return
        age = now - at
        if not timedelta(0) <= age < self.max_age:
            return
        at_monotonic = self.clock.monotonic() - age.total_seconds()
        try:
            self._fetched = self._parse(text, at, at_monotonic)
        except ValueError:
            return  # the next fetch reports the problem


class FetchedCalendar(Value):
    """A calendar that was fetched successfully.

    The time of the fetch is stored twice: ``at`` is the wall-clock time, and ``at_monotonic`` is in monotonic seconds.
    """

    events: CalendarEvents
    digest: str
    at: datetime
    at_monotonic: float


class Fetch(Struct):
    """One attempt to fetch the calendar.

    ``received`` is set once the text has arrived, and ``done`` once it has been parsed or the attempt has failed.
    ``started`` is the start time in seconds on the monotonic clock, and ``error`` is empty on success.
    """

    started: float
    received: threading.Event = field(default_factory=threading.Event)
    done: threading.Event = field(default_factory=threading.Event)
    error: str = ""

    @property
    def blocks_others_for(self) -> float:
        """The minimum delay, in seconds, between the start of this fetch and the start of the next one."""
        if not self.done.is_set():
            return HUNG_AFTER
        return RETRY_DELAY if self.error else 0.0


class CalendarCopy(Value):
    """A calendar cached on disk: one line with the fetch time, followed by the file's contents.

    The cache's only purpose is to avoid a fetch after a restart, so errors are logged or ignored.
    """

    file: Path

    @classmethod
    def for_url(cls, url: str, folder: Path) -> CalendarCopy:
        """Return the cache entry for ``url`` in ``folder``. The file name is a hash, because the URL may be secret."""
        return cls(folder / f"{hashlib.sha256(url.encode()).hexdigest()[:16]}.ics")

    def read(self) -> tuple[bytes, datetime | None]:
        """Return the cached calendar and its fetch time. The time is None if there is no usable copy."""
        try:
            first_line, _, text = self.file.read_bytes().partition(b"\n")
            at = datetime.fromisoformat(first_line.decode())
        except OSError, ValueError:
            return b"", None
        return text, (at if at.tzinfo else None)

    def write(self, text: bytes, at: datetime) -> None:
        """Replace the cached calendar atomically. Write errors are logged instead of raised."""
        try:
            self.file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(self.file, at.isoformat().encode() + b"\n" + text, durable=False)
        except OSError as error:
            logging.getLogger(__name__).warning(
                "cannot write the calendar cache file %s: %s", self.file, error.strerror
            )


def _digest(text: bytes) -> str:
    """Hash the calendar, ignoring DTSTAMP lines, which many servers set to the time of the request."""
    lines = b"\n".join(line for line in text.splitlines() if not line.startswith(b"DTSTAMP"))
    return hashlib.sha256(lines).hexdigest()


LIMIT = 4 << 20
"""The maximum size of a calendar, in bytes. It allows ten years of daily events of over 1 kB each."""

_TOO_LARGE = f"the calendar is larger than {LIMIT >> 20} MiB: use one that contains only blackout events"


def fetcher(ical: str, folder: Path, timeout: float) -> Callable[[], bytes]:
    """Return a function that reads the calendar ``ical`` each time it is called.

    The returned function raises ``OSError`` if the calendar cannot be read, and ``ValueError`` if the calendar is too
    large or the server redirects to an unsafe URL.

    Args:
        ical: an HTTP URL, a ``file:`` URL or a path.
        folder: the base directory for relative paths.
        timeout: the time limit for the entire download, in seconds.
    """
    parts = urlsplit(ical)
    if parts.scheme in ("http", "https"):
        return lambda: _read_url(ical, timeout)
    path = folder / (unquote(parts.path) if parts.scheme == "file" else ical)
    return lambda: _read_file(path)


def _read_url(url: str, timeout: float) -> bytes:
    from simian_army.core.util.http_client import HttpError, download

    try:
        response = download(url, "text/calendar", timeout=timeout, limit=LIMIT)
    except HttpError as error:
        if error.code == "too large":
            raise ValueError(_TOO_LARGE) from None
        raise OSError(f"the request to the server failed: {error}") from None
    if not 200 <= response.status < 300:
        raise OSError(f"the server returned {response.status}")
    return response.body


def _read_file(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            return _check_size(file.read(LIMIT + 1))
    except OSError as error:
        raise OSError(f"the file cannot be read: {error.strerror}") from error


def _check_size(data: bytes) -> bytes:
    if len(data) > LIMIT:
        raise ValueError(_TOO_LARGE)
    return data
