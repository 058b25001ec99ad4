"""The meaning and default value of the keys in simian.yaml."""

import json
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from random import Random

import pytest

from simian_army.app.cluster import needs_zones
from simian_army.app.limits import budget_guard, working_week
from simian_army.app.monkeys import schedule_of
from simian_army.config.platforms import Aws
from simian_army.config.reading import read_section
from simian_army.config.schema import Settings
from simian_army.core.model.params import Param
from simian_army.core.util.patterns import Scopes
from simian_army.safety.budget import Limits
from simian_army.scheduler.working_days import Rate, WorkingDays
from tests.config.complete_config import load_with
from tests.config.samples import MINIMAL, load_text

DAY = timedelta(days=1)
HOUR = timedelta(hours=1)
OTHER_SPELLINGS = {
    "seed": ("7", '"7"'),
    "monkeys[0].segment.salt": ("7", '"7"'),
    "dry_run": ('"no"', "false"),
    "platforms.kubernetes.context": ('" shop-eu "', "shop-eu"),
    "platforms.kubernetes.page_size": ('"500"', "500"),  # as from an environment variable
    "monkeys[0].hold": ("5 min", "5m"),
    "safety.min_age": ("1 hour 30 minutes", "1h30m"),
    "safety.budget.due_after": ("2 weeks", "14d"),
    "safety.budget.concurrent": ('"3"', "3"),
    "monkeys[0].select.names": ('["web-* "]', "[web-*]"),
    "monkeys[0].segment.percent": ("10 %", "10"),
    "safety.budget.max_percent": ("34%", "34"),
    "safety.budget.workdays": ("Mon\u2013Fri", "[mon, tue, wed, thu, fri]"),
    "safety.blackouts[0].weekdays": ("[saturdays to mondays, Thurs]", "[sat, sun, mon, thu]"),
    "safety.blackouts[0].daily": ("22:00 to 6:00", '"22:00-06:00"'),
    "safety.blackouts[1].dates": ("2026\u201312\u201324 \u2013 2027\u201301\u201302", "2026-12-24..2027-01-02"),
    "safety.blackouts[1].days": ("[12-24 to 01-02]", "[12-24..01-02]"),
    "monkeys[0].schedule": ('{cron: "@every 2h"}', "{every: 2h}"),  # as in a Schedule of Chaos Mesh
    "monkeys[1].schedule": ('{cron: "@daily"}', '{cron: "0 0 * * *"}'),
    "safety.blackouts[2].holidays": ("DE-BY", "{country: DE, subdivision: BY}"),
}
"""By key: what people write, and what they mean."""


OPTIONS_OF_CHAOSKUBE = {
    "weekdays": ("Sat,Sun", "[sat, sun]"),
    "daily": ("08:00-16:00, 20:00-22:00", '["08:00-16:00", "20:00-22:00"]'),
    "days": ("Apr 1,Dec 24", "[04-01, 12-24]"),
}
"""By key of a blackout: the value of an option of chaoskube, and what it means."""


def settings_with(folder: Path, key: str, value: str) -> Settings:
    return load_with(folder, {key: value}).settings


def test_what_people_write_is_read_as_they_mean_it(tmp_path: Path) -> None:
    written = load_with(tmp_path, {key: written for key, (written, _) in OTHER_SPELLINGS.items()}).settings
    meant = load_with(tmp_path, {key: meant for key, (_, meant) in OTHER_SPELLINGS.items()}).settings
    assert written == meant


@pytest.mark.slow
@pytest.mark.parametrize("key", OPTIONS_OF_CHAOSKUBE)
def test_a_blackout_takes_what_chaoskube_takes(tmp_path: Path, key: str) -> None:
    value, meant = OPTIONS_OF_CHAOSKUBE[key]
    copied = settings_with(tmp_path, "safety.blackouts", f'[{{{key}: "{value}"}}]').safety.blackouts
    assert copied == settings_with(tmp_path, "safety.blackouts", f"[{{{key}: {meant}}}]").safety.blackouts


@pytest.mark.slow
def test_every_limit_of_a_budget_reaches_the_guard(tmp_path: Path) -> None:
    budget = (
        "{concurrent: 1, per_hour: 2, per_day: 1/3, per_group: 4, per_namespace: 5, per_node: 6, per_zone: 7,"
        " per_region: 8, max_percent: 9, max_percent_namespace: 10, cooldown: 2 working days}"
    )
    guard = budget_guard(settings_with(tmp_path, "safety.budget", budget))
    assert guard.fleet == Limits(1, 2, Rate(1, 3 * DAY), 4, 5, 6, 7, 8, 9, 10, WorkingDays(2))
    pods = guard.monkeys["pods"]
    assert (pods.per_day, pods.concurrent) == (Rate(1, 2 * DAY), None), "without the defaults of the fleet"
    unlimited = "{concurrent: null, per_day: null, per_group: null, max_percent: null, cooldown: null}"
    assert budget_guard(settings_with(tmp_path, "safety.budget", unlimited)).fleet == Limits()


def test_zones_are_read_only_if_a_budget_needs_them(tmp_path: Path) -> None:
    for budget, needed in (("{per_node: 1}", False), ("{per_zone: 1}", True), ("{per_region: 1}", True)):
        assert needs_zones(load_text(tmp_path, f"{MINIMAL}safety: {{budget: {budget}}}\n").settings) is needed


def test_working_days_may_be_other_weekdays_and_leave_out_holidays(tmp_path: Path) -> None:
    """Users of kube-monkey asked for a week from Sunday to Thursday (issue 95)."""
    budget = "{workdays: [sun, mon, tue, wed, thu], holidays: {country: DE, subdivision: BY}}"
    changes = {"safety.budget": budget, "monkeys[1].schedule": '{mtbf: 1d, between: "09:00-16:00"}'}
    settings = load_with(tmp_path, changes).settings
    week = working_week(settings)
    thursday = datetime(2026, 3, 5, 12, tzinfo=UTC)
    assert week.end_of_gap(thursday, WorkingDays(1)) == thursday + 3 * DAY
    assert not week.is_working_day(date(2026, 1, 6)), "a holiday in Bavaria"
    schedule = schedule_of(settings.monkeys[1].schedule, week)
    days = [day for day in range(1, 8) if list(schedule.fires(date(2026, 3, day), week.zone, Random(1)))]
    assert days == [1, 2, 3, 4, 5], "the first is a Sunday"


@pytest.mark.slow
def test_a_region_is_meant_in_every_account_unless_one_is_named(tmp_path: Path) -> None:
    for regions, included, excluded in (
        ("[eu-*]", "210987654321/eu-west-1", "210987654321/us-east-1"),
        ('["!eu-west-1"]', "123456789012/us-east-1", "123456789012/eu-west-1"),
        ("[123456789012/eu-west-1]", "123456789012/eu-west-1", "210987654321/eu-west-1"),
    ):
        look = f"[{{cloudwatch: shop-*, regions: {regions}}}]"
        settings = load_with(tmp_path, {"monkeys[2].select": f"{{regions: {regions}}}", "safety.probes": look}).settings
        for scopes in (settings.monkeys[2].select.scopes, settings.safety.probes[0].regions):
            assert included in Scopes((scopes,))
            assert excluded not in Scopes((scopes,))


@pytest.mark.slow
def test_a_calendar_has_an_interval_and_an_age_after_which_it_is_stale(tmp_path: Path) -> None:
    blackouts = "[{ical: x.ics}, {ical: 'https://example.org/x.ics'}, {ical: 'https://example.org/x.ics', refresh: 1d}]"
    file, url, slow = settings_with(tmp_path, "safety.blackouts", blackouts).safety.blackouts
    assert file.ages == (timedelta(seconds=2), timedelta(minutes=1))
    assert url.ages == (timedelta(minutes=10), HOUR)
    assert slow.ages == (DAY, 3 * DAY)


@pytest.mark.slow
def test_the_address_for_metrics(tmp_path: Path) -> None:
    for listen, address in {"localhost:80": ("127.0.0.1", 80), "[::1]:9105": ("::1", 9105), "": None}.items():
        assert settings_with(tmp_path, "observe", f'{{listen: "{listen}"}}').observe.at == address


@pytest.mark.slow
def test_secrets_are_neither_shown_nor_part_of_the_digest(tmp_path: Path) -> None:
    def digest(secret: str, host: str = "a") -> str:
        changes = {
            "key": f"0123456789abcdef0123456789abcdef{secret}",
            "safety.probes": f"[{{http: 'http://u:{secret}@{host}/{secret}', bearer: {secret}}}]",
            "safety.blackouts": f"[{{ical: 'https://u:{secret}@{host}.example/{secret}/x.ics'}}]",
            "notices": f"[{{use: apprise, on: [announced], with: {{urls: ['json://127.0.0.1/{secret}']}}}}]",
        }
        config = load_with(tmp_path, changes)
        assert secret not in repr(config)
        assert secret not in json.dumps(config.settings.model_dump())
        return config.digest

    assert digest("hunter2") == digest("opensesame")
    assert digest("hunter2") != digest("hunter2", "another-host")


def test_regions_of_every_partition_are_known() -> None:
    regions = ("eusc-de-east-1", "us-gov-west-1", "us-isob-east-1", "cn-north-1")
    assert read_section(Aws, {"regions": regions}).regions == regions


def test_error_for_a_quoted_number_says_to_remove_the_quotes():
    with pytest.raises(ValueError, match="remove the quotes"):
        Param(int, "grace period").read("5")
