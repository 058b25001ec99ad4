"""The ``safety.blackouts`` and ``calendars`` sections of simian.yaml: periods when no faults may start."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Annotated, Any, Literal
from urllib.parse import urlsplit

from simian_army.config.key_types import Days, Duration, Names, Ranges, Some, Windows, read_each
from simian_army.config.model import (
    BeforeValidator,
    Field,
    LocatedError,
    SecretStr,
    Section,
    field_validator,
    model_validator,
)
from simian_army.config.timezones import Zone
from simian_army.core.util.text import split_url, suggest_or_list
from simian_army.scheduler.calendars.holidays import (
    PUBLIC,
    PublicHolidays,
    YearlyDays,
    YearlyRange,
    find_holidays_mistake,
)

REFRESH = {"url": timedelta(minutes=10), "file": timedelta(seconds=2)}
STALE = {"url": timedelta(hours=1), "file": timedelta(minutes=1)}
"""How long to cache an iCalendar feed by default. URLs and local files have different defaults.

The feed is reloaded every ``REFRESH``, and the cached copy expires after ``STALE``.
"""

WORDS = ("weekdays", "daily", "dates", "days", "holidays", "ical", "calendar")
"""The keys that define when a blackout applies. At least one is required."""

NO_PART = "none"
"""The value of ``subdivision`` that selects only nationwide holidays."""

_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,39}")


def _parse_days(value: object) -> object:
    return YearlyDays(read_each(lambda day: YearlyRange.parse(str(day)))(value))


class HolidaysSection(Section):
    """The public holidays of a country, or of one of its states or provinces."""

    country: str = Field(
        description="Two-letter country code. You can also use the shorthand `holidays: DE`, or `holidays: DE-BY` "
        "to include a state's holidays."
    )
    subdivision: str = Field(
        default="",
        description="State or province code, or `none` for nationwide holidays only.",
    )
    categories: Names = Field(
        default=PUBLIC, description="Holiday categories, as defined in the Python `holidays` library."
    )

    @model_validator(mode="before")
    @classmethod
    def _expand_country(cls, value: Any) -> Any:
        if value is False:  # Helm and PyYAML parse NO as a boolean
            raise ValueError('false is not a country code: YAML reads NO (Norway) as false, so write "NO" in quotes')
        if not isinstance(value, str):
            return value
        country, _, subdivision = value.partition("-")
        return {"country": country, "subdivision": subdivision}

    @model_validator(mode="after")
    def _check_country(self) -> HolidaysSection:
        key, message, hint = find_holidays_mistake(self.public_holidays)
        if message:
            raise LocatedError([(key, message, hint)])
        return self

    @property
    def public_holidays(self) -> PublicHolidays:
        """Return the ``PublicHolidays`` calendar for this section's country, subdivision and categories."""
        subdivision = "" if self.subdivision.lower() == NO_PART else self.subdivision
        return PublicHolidays(self.country, subdivision, self.categories)


class BlackoutSection(Section):
    """One blackout window: a period without faults. It applies whenever all of its conditions match.

    ``ical`` is treated as a secret, because a calendar's URL may contain an access token.
    """

    weekdays: Days = Field(default=frozenset(), description="Days of the week on which the blackout applies.")
    daily: Windows | None = Field(
        default=None,
        description="Daily time ranges. End times are exclusive. An overnight range belongs to the day it starts on.",
    )
    dates: Ranges | None = Field(
        default=None,
        description="A date (`2026-12-24`), a week (`2026-W52`), an inclusive range (`FROM..TO`), or a list of these.",
    )
    days: Annotated[YearlyDays, BeforeValidator(_parse_days)] | None = Field(
        default=None, description="Dates that recur every year: `12-24`, `Dec 24`, `12-20..01-06`, or a list of these."
    )
    holidays: HolidaysSection | None = Field(
        default=None, description="Country whose public holidays are blackout days."
    )
    ical: SecretStr | None = Field(
        default=None,
        shown=lambda ical: shown(ical.get_secret_value()),
        description="iCalendar URL, or a path relative to the configuration file. Each event is a blackout.",
    )
    refresh: Duration | None = Field(
        default=None,
        ge=timedelta(seconds=1),
        description="Refresh interval for `ical`. Defaults to 10m for a URL and 2s for a file.",
    )
    stale: Duration | None = Field(
        default=None,
        description=(
            "How long a cached copy of the calendar stays valid. Must be longer than `refresh`. "
            "Defaults to three times `refresh`, with a minimum of 1h for a URL and 1m for a file."
        ),
    )
    calendar: str = Field(default="", description="Name of an entry in `calendars`.")
    zone: Zone = Field(default="", description="IANA time zone of this window. Defaults to the top-level `timezone`.")
    monkeys: Annotated[Names, Some] = Field(
        default=(),
        description="Monkeys that this window applies to, and `by_hand` for faults without a monkey. Defaults to all.",
    )

    @field_validator("ical")
    @classmethod
    def _check_ical(cls, value: SecretStr | None) -> SecretStr | None:
        if value is not None:
            _check_ical_location(value.get_secret_value())
        return value

    @model_validator(mode="after")
    def _check_keys(self) -> BlackoutSection:
        """Require at least one condition, and check that ``refresh`` and ``stale`` suit the ``ical`` calendar."""
        if not any(getattr(self, word) for word in WORDS):
            raise ValueError(f"the blackout has no conditions: set {', '.join(WORDS[:-1])} or {WORDS[-1]}")
        if self.ical is None:
            for key in ("refresh", "stale"):
                if getattr(self, key) is not None:
                    raise LocatedError([(key, f"`{key}` requires `ical`", "add `ical`, or remove this key")])
            return self

        refresh, stale = self.ages
        if stale <= refresh:
            message = "the cached calendar would expire before its next refresh"
            raise LocatedError([("stale", message, "make `stale` longer than `refresh`")])
        return self

    @property
    def origin(self) -> Literal["url", "file"]:
        """Return ``url`` if the calendar in ``ical`` is given as a URL, and ``file`` otherwise."""
        return "url" if self.ical is not None and urlsplit(self.ical.get_secret_value()).netloc else "file"

    @property
    def ages(self) -> tuple[timedelta, timedelta]:
        """Return the calendar's refresh interval, and the age at which its cached copy becomes stale."""
        refresh = self.refresh if self.refresh is not None else REFRESH[self.origin]
        stale = self.stale if self.stale is not None else max(STALE[self.origin], 3 * refresh)
        return refresh, stale


def shown(ical: str) -> str:
    """Return a calendar's path or URL for display.

    A URL is shortened to its scheme and host, because the rest may contain secrets.
    """
    parts = urlsplit(ical)
    if not parts.netloc:
        return ical
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}/..."


def unknown_names(
    blackouts: Sequence[BlackoutSection], calendars: Mapping[str, Sequence[BlackoutSection]], monkeys: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Check that the blackouts refer only to calendars and monkeys that exist, and that the calendars are valid.

    Yield each error as ``(key, message, suggestion)``.
    """
    for number, blackout in enumerate(blackouts):
        where = f"safety.blackouts[{number}]"
        if blackout.calendar and blackout.calendar not in calendars:
            yield (
                f"{where}.calendar",
                f"unknown calendar {blackout.calendar!r}",
                suggest_or_list(blackout.calendar, calendars),
            )
        for name in set(blackout.monkeys) - set(monkeys):
            yield f"{where}.monkeys", f"unknown monkey {name!r}", suggest_or_list(name, monkeys)
    for name, windows in calendars.items():
        yield from _check_calendar(name, windows)


def _check_calendar(name: str, windows: Sequence[BlackoutSection]) -> Iterator[tuple[str, str, str]]:
    where = f"calendars.{name}"
    if not _NAME.fullmatch(name):
        hint = "use at most 40 lower-case letters, digits and hyphens, because the name is used as a label value"
        yield where, f"{name!r} is not a valid calendar name", hint
    if not windows:
        yield where, "the calendar is empty", "add a window, or remove the calendar"
    for number, blackout in enumerate(windows):
        for word in ("calendar", "monkeys"):
            if getattr(blackout, word):
                hint = f"move this key to the safety.blackouts entry that has `calendar: {name}`"
                yield f"{where}[{number}].{word}", f"`{word}` is not allowed inside a calendar definition", hint


def _check_ical_location(ical: str) -> None:
    """Raise ``ValueError`` unless ``ical`` is a file path, or an http, https or file URL."""
    if ical and not any(split_url(ical)):  # all parts are empty if the URL cannot be parsed
        raise ValueError("the URL has an invalid host or port: use https://HOST/PATH")
    scheme, separator, rest = ical.partition("://")
    if not separator:  # a file path
        if not ical.strip():
            raise ValueError("specify the calendar's file path or URL")
        return
    if scheme in ("webcal", "webcals"):
        raise ValueError(f"{scheme}:// URLs are not supported: use https:// instead")
    if scheme not in ("http", "https", "file"):
        raise ValueError(f"{scheme}:// is not supported: use a file path, or an https, http or file URL")
    if any(character.isspace() or not character.isprintable() for character in rest):
        raise ValueError("a URL cannot contain spaces: encode them as %20")
    has_host = bool(urlsplit(ical).netloc)
    needs_host = scheme != "file"
    if has_host != needs_host:
        fix = "use https://HOST/PATH" if needs_host else "use file:///PATH"
        raise ValueError(f"invalid calendar URL: {fix}")
