"""The reference implementation of the ``blackout`` guard."""

from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, time, timedelta
from functools import lru_cache
from typing import Any
from zoneinfo import ZoneInfo

import holidays

from tests.safety.oracle.case import PREFIX, Case, Config, Event, harmed, labels_by_level

WEEKDAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
DAY = timedelta(days=1)
SHORTEST_GAP = timedelta(minutes=15)  # between two occurrences of a generated window


class UnknownError(Exception):
    """It cannot be known."""


def blackout(case: Case) -> bool:
    """No window of the fleet for this monkey covers now, and no calendar that anything harmed chooses."""
    config = case.config
    scene = case.scene
    windows = [
        window for window in config.safety.get("blackouts", ()) if scene.entry in window.get("monkeys", [scene.entry])
    ]
    if case.waives("hours"):
        windows = [part for window in windows for part in _each_range(window) if not _is_waived(case, part)]
    try:
        if any(covers(config, window, scene.now, config.zone) for window in windows):
            return False
        return not any(_calendar_covers(config, name, scene.now) for name in _chosen_calendars(case))
    except UnknownError:
        return False


def _each_range(window: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [{**window, "daily": daily} for daily in _listed(window["daily"])] if "daily" in window else [window]


def _is_waived(case: Case, window: Mapping[str, Any]) -> bool:
    """It has only times of day and weekdays, and has been active ever since the injection."""
    scene = case.scene
    moment = scene.injected_at if scene.held else scene.now
    if moment is None or not window.keys() <= {"daily", "weekdays", "zone"}:
        return False
    while moment < scene.now:
        if not covers(case.config, window, moment, case.config.zone):
            return False
        moment += SHORTEST_GAP
    return covers(case.config, window, scene.now, case.config.zone)


def _chosen_calendars(case: Case) -> list[str]:
    affected = [case.target, *harmed(case.scene.blast_radius)]
    found = [labels for target in affected for _, labels in labels_by_level(target) if labels]
    return [labels[f"{PREFIX}calendar"] for labels in found if f"{PREFIX}calendar" in labels]


def _calendar_covers(config: Config, name: str, now: datetime) -> bool:
    if name not in config.settings.get("calendars", {}):
        raise UnknownError
    return any(covers(config, window, now, config.zone) for window in config.settings["calendars"][name])


def covers(config: Config, window: Mapping[str, Any], now: datetime, zone: ZoneInfo) -> bool:
    """Everything in the window must hold. Over midnight, its days are those on which it started."""
    zone = ZoneInfo(window["zone"]) if "zone" in window else zone
    local = now.astimezone(zone)
    days = _start_days(window["daily"], local) if "daily" in window else [local.date()]
    return not _all([lambda day=day: not _covers_from(config, window, now, zone, day) for day in days])


def _start_days(daily: Any, local: datetime) -> list[date]:
    """Return the days on which the times of day that hold now started."""
    today = local.date()
    at = local.time()
    found = []
    for start, end in map(_daily, _listed(daily)):
        if start <= at and (at < end or end < start):
            found.append(today)
        elif at < end < start:
            found.append(today - DAY)
    return found


def _listed(value: Any) -> list[str]:
    """Several values are a list, or text with commas."""
    return [part.strip() for part in value.split(",")] if isinstance(value, str) else value


def _covers_from(config: Config, window: Mapping[str, Any], now: datetime, zone: ZoneInfo, day: date) -> bool:
    conditions = [
        lambda: _covers_day(window, day),
        lambda: "ical" not in window or _has_event(config, window["ical"], now, zone),
        lambda: (
            "calendar" not in window
            or any(covers(config, inner, now, zone) for inner in config.settings["calendars"][window["calendar"]])
        ),
        lambda: "holidays" not in window or is_holiday(window["holidays"], day),
    ]
    return _all(conditions)


def _all(conditions: Sequence[Callable[[], bool]]) -> bool:
    """If one does not hold, it does not matter that another is unknown."""
    unknown = None
    for condition in conditions:
        try:
            if not condition():
                return False
        except UnknownError as error:
            unknown = error
    if unknown:
        raise unknown
    return True


def _covers_day(window: Mapping[str, Any], day: date) -> bool:
    if "weekdays" in window and WEEKDAYS[day.weekday()] not in window["weekdays"]:
        return False
    if "dates" in window and not any(_is_in_dates(text, day) for text in _listed(window["dates"])):
        return False
    return "days" not in window or any(_is_in_yearly_range(text, day) for text in _listed(window["days"]))


def _is_in_dates(text: str, day: date) -> bool:
    """A date, a range of dates, or a week from Monday to Sunday."""
    if "W" in text:
        year, week, _ = day.isocalendar()
        return text == f"{year}-W{week:02}"
    first, _, last = text.partition("..")
    return date.fromisoformat(first) <= day <= date.fromisoformat(last or first)


@lru_cache
def _daily(text: str) -> tuple[time, time]:
    start, end = (time.fromisoformat(part) for part in text.split("-"))
    return start, end


def _is_in_yearly_range(text: str, day: date) -> bool:
    if text[0].isalpha():
        return text == f"{day:%b} {day.day}"
    first, _, last = text.partition("..")
    last = last or first
    this = f"{day:%m-%d}"
    return first <= this <= last if first <= last else this >= first or this <= last


def is_holiday(settings: Any, day: date) -> bool:
    """Return whether the day is a public holiday there.

    Raises:
        UnknownError: the library knows no holiday of that year.
    """
    country, _, short_part = settings.partition("-") if isinstance(settings, str) else (settings["country"], "", "")
    names = {} if isinstance(settings, str) else settings
    part = names.get("subdivision", short_part)
    known = _public_holidays(
        country, None if part in ("", "none") else part, tuple(names.get("categories", ())), day.year
    )
    if not known:
        raise UnknownError
    return day in known


@lru_cache
def _public_holidays(country: str, part: str | None, categories: tuple[str, ...], year: int) -> frozenset[date]:
    more: dict[str, Any] = {"categories": categories} if categories else {}
    return frozenset(holidays.country_holidays(country, subdiv=part, years=year, **more))


def _has_event(config: Config, name: str, now: datetime, zone: ZoneInfo) -> bool:
    if name not in config.calendars:
        raise UnknownError
    return any(_event_covers(event, now, zone) for event in config.calendars[name] if not event.cancelled)


def _event_covers(event: Event, now: datetime, zone: ZoneInfo) -> bool:
    moment = datetime.combine(now.astimezone(zone).date(), time(0), event.start.tzinfo) if event.days else now
    starts = (event.start + timedelta(weeks=week) for week in range(event.weeks))
    return any(start <= moment < start + event.length for start in starts)
