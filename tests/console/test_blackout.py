"""The current blackout, in the console and in ``simian status``."""

import json
from datetime import date, timedelta

import pytest

from simian_army.console import now
from tests.console.visitor import visiting
from tests.stories.shop import Shop, monkey
from tools.command import run_simian

pytestmark = pytest.mark.slow

PODS = monkey("pods", "pod-evict", schedule='{cron: "0 10 * * *"}')
RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 1h}}"


def shown(shop: Shop) -> list[str]:
    with visiting(shop) as visitor:
        return [visitor.get().text, " ".join(run_simian("status", cwd=shop.folder).stdout.split())]


def day(shop: Shop, days_ahead: int) -> date:
    return shop.clock.now().date() + timedelta(days=days_ahead)


def test_freeze_is_named_with_the_next_run_that_it_allows(shop: Shop) -> None:
    freeze = f"{day(shop, -1)}..{day(shop, 3)}"
    after = day(shop, 4)
    shop.configure(PODS, RULES, safety=f"blackouts: [{{dates: {freeze}}}]")
    for text in shown(shop):
        assert f"{freeze}] until {after:%a %F} 00:00 UTC" in text
        assert f"pods at {after:%a %F} 10:00 UTC" in text
    blackout = json.loads(run_simian("status", "--json", cwd=shop.folder).stdout)["blackout"]
    assert list(blackout["next_runs"]) == ["pods"], "a read-only monkey ignores blackouts"


def test_event_in_a_calendar_postpones_the_next_run(shop: Shop) -> None:
    event = f"UID:a\nSUMMARY:Launch\nDTSTART;VALUE=DATE:{day(shop, -1):%Y%m%d}\nDTEND;VALUE=DATE:{day(shop, 3):%Y%m%d}"
    (shop.folder / "a.ics").write_text(f"BEGIN:VCALENDAR\nBEGIN:VEVENT\n{event}\nEND:VEVENT\nEND:VCALENDAR\n")
    shop.configure(PODS, safety="blackouts: [{ical: a.ics}]")
    for text in shown(shop):
        assert ("Launch" in text, f"pods at {day(shop, 3):%a %F} 10:00 UTC" in text) == (True, True)


def test_later_blackout_is_not_mentioned(shop: Shop) -> None:
    shop.configure(PODS, safety=f"blackouts: [{{dates: {day(shop, 5)}}}]")
    assert [text for text in shown(shop) if "BLACKOUT" in text or "Blackout" in text] == []


def test_calendar_that_has_not_been_read_is_unknown(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise TimeoutError

    monkeypatch.setattr(now, "read_blackout", fail)
    with visiting(shop) as visitor:
        assert "Unknown: faults are denied while a calendar cannot be read" in visitor.get().text
