"""Faults are denied during a blackout of the fleet or an affected workload, and the reason shows when it ends."""

import time as host_time
from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from simian_army.app.blackouts import blackout_guard
from simian_army.config.load import load
from simian_army.core.model.entities import Decision, Level, Target
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import CalendarError
from simian_army.safety.blackout import BlackoutGuard
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow, NamedCalendar
from simian_army.scheduler.windows import DailyWindow, DateRange
from tests.safety.scenes import allowed, denied, node, pod, scene

BERLIN = ZoneInfo("Europe/Berlin")
NOON = datetime(2026, 3, 4, 12, tzinfo=BERLIN)  # a Wednesday
WEEKEND = BlackoutWindow(weekdays=frozenset({5, 6}))
NIGHT = BlackoutWindow(daily=DailyWindow(time(17), time(9)))
MARCH = BlackoutWindow(dates=(DateRange(date(2026, 3, 1), date(2026, 3, 31)),))
CALENDARS = {"freeze": NamedCalendar("freeze", (MARCH,)), "nights": NamedCalendar("nights", (NIGHT,))}


def check(
    *windows: BlackoutWindow, target: Target | None = None, at: datetime = NOON, reach: Sequence[Target] = ()
) -> Decision:
    guard = BlackoutGuard(windows, BERLIN, CALENDARS)
    return guard(scene(target, now=at.astimezone(UTC), blast_radius=reach))


def with_calendar(name: str) -> Target:
    return pod(levels=(Level("Namespace", "shop", {"simian-army/calendar": name}),))


def test_a_blackout_of_the_fleet_denies_everything_until_it_ends() -> None:
    assert denied(check(WEEKEND, NIGHT, at=NOON.replace(hour=18, minute=30)), final=True) == (
        f"Wed 2026-03-04 18:30 CET falls within the blackout [{NIGHT}], so faults are denied until Thu 2026-03-05 09:00 CET"
    )
    assert allowed(check(WEEKEND, NIGHT)) == (
        f"Wed 2026-03-04 12:00 CET is outside all blackout windows: [{WEEKEND}] and [{NIGHT}]"
    )
    assert allowed(check()) == "not applicable: no blackouts are configured"


def test_blackouts_that_follow_one_another_are_one() -> None:
    reason = denied(check(WEEKEND, NIGHT, at=datetime(2026, 3, 7, 8, tzinfo=BERLIN)), final=True)
    assert reason.endswith(
        f"in the blackout [{WEEKEND}] and [{NIGHT}], so faults are denied until Mon 2026-03-09 09:00 CET"
    )
    assert denied(check(BlackoutWindow()), final=True).endswith("until more than 400 days from now")


def test_an_end_in_the_hour_that_comes_twice_names_its_zone() -> None:
    window = BlackoutWindow(daily=DailyWindow(time(2), time(2, 30)))
    second = datetime(2026, 10, 25, 1, 10, tzinfo=UTC)
    assert check(window, at=second).reason.endswith("until Sun 2026-10-25 02:30 CET")
    assert check(window, at=second - timedelta(hours=1)).reason.endswith("until Sun 2026-10-25 02:30 CEST")


def test_a_window_may_be_for_some_monkeys_and_in_a_zone_of_its_own() -> None:
    guard = BlackoutGuard((BlackoutWindow(dates=MARCH.dates, monkeys=frozenset({"late"})),), BERLIN)
    assert allowed(guard(scene(now=NOON, entry="pods")))
    assert denied(guard(scene(now=NOON, entry="late")), final=True)
    tokyo = BlackoutWindow(daily=DailyWindow(time(20), time(21)), zone=ZoneInfo("Asia/Tokyo"))
    assert denied(check(tokyo), final=True).endswith(
        "[20:00-21:00 in Asia/Tokyo], so faults are denied until Wed 2026-03-04 13:00 CET"
    )


def test_a_team_chooses_a_calendar_by_a_label() -> None:
    assert denied(check(target=with_calendar("freeze"))) == (
        "Wed 2026-03-04 12:00 CET falls within the blackout [calendar freeze (2026-03-01..2026-03-31)]"
        " chosen by Namespace shop, so faults are denied until Wed 2026-04-01 00:00 CEST"
    )
    assert denied(check(target=node(), reach=(pod("other"), with_calendar("freeze")))), "everything that it harms"
    assert denied(check(MARCH, target=with_calendar("nights")), final=True), "it only adds to those of the fleet"
    assert allowed(check(NIGHT, target=with_calendar("nights"))).endswith(
        "is outside all blackout windows: [17:00-09:00] and [calendar nights] chosen by Namespace shop"
    )


def test_an_unknown_calendar_denies() -> None:
    verdict = check(target=with_calendar("freez"))
    assert denied(verdict) == (
        "simian-army/calendar=freez on Namespace shop refers to an unknown calendar (available: freeze, nights)"
    )
    assert verdict.fix and verdict.fix.text.endswith("did you mean freeze?")


class UnreadableCalendar:
    def covers(self, moment: datetime, zone: ZoneInfo) -> bool:
        raise CalendarError("ical freeze.ics: the server returned 503")

    def free_from(self, moment: datetime, zone: ZoneInfo) -> datetime | None:
        raise CalendarError("ical freeze.ics: the server returned 503")

    def describe(self, moment: datetime, zone: ZoneInfo) -> str:
        return "ical freeze.ics"


def test_a_calendar_that_cannot_be_read_denies_unless_the_rest_of_its_window_is_over() -> None:
    unreadable = BlackoutWindow(weekdays=frozenset({2}), calendars=(UnreadableCalendar(),))
    assert denied(check(unreadable), final=True) == (
        "cannot determine whether Wed 2026-03-04 12:00 CET falls within a blackout: "
        "ical freeze.ics: the server returned 503"
    )
    assert allowed(check(unreadable, at=NOON + timedelta(days=1)))
    assert (
        "[2026-03-01..2026-03-31], so faults are denied until an unknown time: ical freeze.ics"
        in check(unreadable, MARCH).reason
    )


@pytest.mark.parametrize("zone_of_this_machine", ["UTC", "Pacific/Apia"])
def test_working_hours_are_those_of_the_configured_zone(
    zone_of_this_machine: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "simian.yaml"
    file.write_text(
        "fleet: shop\ntimezone: Europe/Berlin\nkey: 0123456789abcdef0123456789abcdef\n"
        "platforms: {kubernetes: {context: here, cluster_uid: x}}\n"
        'safety: {blackouts: [{daily: "17:00-09:00"}, {weekdays: [sat, sun]}, {holidays: DE}]}\n'
    )
    guard = blackout_guard(load(file), SystemClock())
    moments = {
        "2026-03-27 08:00": True,
        "2026-03-27 07:59": False,
        "2026-03-27 16:00": False,
        "2026-03-28 12:00": False,  # a Saturday
        "2026-03-30 07:00": True,  # summer time has begun
        "2026-04-03 12:00": False,  # Good Friday
    }
    try:
        with monkeypatch.context() as machine:
            machine.setenv("TZ", zone_of_this_machine)
            host_time.tzset()
            assert {at: guard(scene(now=datetime.fromisoformat(f"{at}Z"))).allowed for at in moments} == moments
    finally:
        host_time.tzset()
