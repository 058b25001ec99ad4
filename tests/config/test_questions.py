"""``simian check`` warns about valid but suspicious settings, with their line numbers, and does not fail."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from simian_army.actions.check.questions import setting_questions
from simian_army.app.blackouts import blackout_guard
from simian_army.cli.check import check
from tests.config.samples import MINIMAL, load_text
from tests.engine.fakes import FakeClock
from tests.scheduler.calendars.calendar_files import ics

NOW = datetime(2026, 3, 4, 12, tzinfo=UTC)

CONFIG = """\
fleet: trial
key: only-for-this-trial-0123456789
platforms: {kubernetes: {embedded: true}}
timezone: EST
safety:
  protected: [payments]
  budget: {max_percent: 5}
  blackouts:
    - {weekdays: [sat, sun]}
    - {weekdays: mon-fri, daily: "17:00-09:00"}
    - {dates: 2025-12-20..2026-01-06}
    - {days: 01-05}
    - {ical: old.ics}
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h, between: "09:00-05:00"}, with: {fault: pod-evict}}
  - {name: typo, use: chaos, on: kubernetes, schedule: {every: 2h}, select: {names: [wbe-*]}}
  - {name: few, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: scale-down, mode: {fixed-percent: 1%}}}
"""
QUESTIONS = [
    "blackout: ical old.ics has no events in the next year",
    "4 timezone: EST is UTC-0500 all year",
    (
        "10 safety.blackouts[1].weekdays: Monday has no blackout from midnight to 09:00, because "
        "an overnight blackout belongs to the day it starts on, and Sunday is not in `weekdays`; add sun"
    ),
    "11 safety.blackouts[2].dates: 2025-12-20..2026-01-06 is in the past",
    "15 monkeys[0].schedule.between: 09:00-05:00 spans midnight; did you mean 09:00-17:00?",
    "6 safety.protected: kube-system is not protected",
    "7 safety.budget.max_percent: pods selects at most",
    "16 monkeys[1].select: typo matches no targets",
    "17 monkeys[2].with: the monkey's `mode` setting selects 0 of",
    "3 platforms.kubernetes.namespaces: the permissions required by scale-down are equivalent to cluster-admin when granted in all namespaces",
    "6 safety.protected: namespace payments does not exist",
]


def asked(folder: Path, safety: str, schedule: str = "{every: 2h}") -> list[str]:
    """Return the questions about these settings, without the names of file and line."""
    text = f"{MINIMAL.replace('{every: 2h}', schedule)}safety: {safety}\n"
    loaded = load_text(folder, text)
    found = setting_questions(loaded, blackout_guard(loaded, FakeClock()), NOW)
    return [evidence.detail.partition(" ")[2] for evidence in found]


def test_a_window_that_ends_a_minute_before_the_hour_is_a_question_wherever_it_is_written(tmp_path: Path) -> None:
    blackouts = '{blackouts: [{daily: "00:00-13:59,16:00-23:59"}, {weekdays: [sat], daily: "00:00-23:59"}]}'
    assert asked(tmp_path, blackouts, '{every: 2h, between: "09:00-16:59"}') == [
        "safety.blackouts[0].daily: 00:00-13:59 excludes the minute 13:59; did you mean 14:00?",
        "safety.blackouts[0].daily: 16:00-23:59 excludes the minute 23:59; did you mean 24:00?",
        "safety.blackouts[1].daily: 00:00-23:59 excludes the minute 23:59; to cover the whole day, omit the window",
        "monkeys[0].schedule.between: 09:00-16:59 excludes the minute 16:59; did you mean 17:00?",
    ]


def test_holidays_of_parts_of_a_country_are_a_question_until_a_part_or_none_is_named(tmp_path: Path) -> None:
    (question,) = asked(tmp_path, "{blackouts: [{holidays: GB}, {weekdays: [sat, sun]}]}")
    assert question.startswith(
        "safety.blackouts[0].holidays: "
        "`country: GB` covers only national holidays. These regional holidays do "
        "not fall within a blackout: 2026-03-17 Saint Patrick's Day (NIR), 2026-04-06 Easter Monday (ENG NIR WLS), "
    )
    assert ", 2027-03-29 Easter Monday (ENG NIR WLS), " in question, "the next year too"
    assert "2027-01-02" not in question, "a Saturday, which is a blackout anyway"
    assert question.endswith("; set a region, as in {country: GB, subdivision: ENG}, or set `subdivision: none`")
    (question,) = asked(tmp_path, "{budget: {holidays: GB}}")
    assert "safety.budget.holidays: " in question
    assert "These regional holidays are treated as working days: 2026-03-17" in question
    for fine in ("GB-ENG", "GB-none", "GB-None", "{country: GB, subdivision: none}", "FR-none", "NL"):
        assert asked(tmp_path, f"{{blackouts: [{{holidays: {fine}}}], budget: {{holidays: {fine}}}}}") == []


@pytest.mark.slow
def test_odd_settings_are_questions(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "simian.yaml"
    file.write_text(CONFIG)
    (tmp_path / "old.ics").write_bytes(ics("DTSTART;VALUE=DATE:20250101"))
    assert check(config=file, as_json=True) == 0
    answers = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    asked = [answer["detail"].removeprefix(f"{file}:") for answer in answers if answer["question"]]
    assert [question for question, expected in zip(asked, QUESTIONS, strict=True) if expected not in question] == []
    assert "safety.blackouts[3].days: 01-05 begins on 05 January" in [answer["detail"] for answer in answers]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "blackout", "warning"),
    [
        ("every: 1d", 'daily: "17:00-09:00"', "never injects"),
        ("every: 7d", "weekdays: [mon-fri]", "such as Sat 00:00"),
        ('cron: "0 10 * * sat"', "weekdays: [sat]", "never injects"),
        ('mtbf: 2d, between: "18:00-20:00"', 'daily: "17:00-09:00"', "never injects"),
        ('after: rollout, between: "18:00-20:00"', 'daily: "17:00-09:00"', "never injects"),
        ("every: 2h", "weekdays: [mon-sun]", "remove the blackouts"),
        ("every: 18h", "weekdays: [sat]", "once a day, at 00:00"),
        ("every: 5h", "weekdays: [sat]", "at 20:00, and again 4 h later"),
        ("every: 7m", "weekdays: [sat]", "`every: 6m`"),
    ],
)
def test_misleading_schedule_is_a_question(tmp_path: Path, schedule: str, blackout: str, warning: str) -> None:
    *_, question = asked(tmp_path, f"{{blackouts: [{{{blackout}}}]}}", f"{{{schedule}}}")
    assert question.startswith("monkeys[0].schedule: ")
    assert warning in question


@pytest.mark.parametrize(
    "schedule",
    [
        'every: 1d, between: "10:00-15:00"',
        "every: 1d, jitter: 12h",
        'every: 7m, between: "09:00-16:00"',
        "manual: true",
    ],
)
def test_sound_schedule_is_not_a_question(tmp_path: Path, schedule: str) -> None:
    assert not asked(tmp_path, '{blackouts: [{daily: "17:00-09:00"}]}', f"{{{schedule}}}")


@pytest.mark.parametrize(
    ("safety", "is_asked"),
    [
        ("blackouts: [{weekdays: [fri, sat]}]", True),
        ("blackouts: [{weekdays: [fri, sat]}], budget: {workdays: [sun-thu]}", False),
        ("blackouts: [{weekdays: [fri, sat, sun]}]", False),
        ("blackouts: [{weekdays: [fri], daily: '14:00-17:00'}]", False),
        ("blackouts: [{weekdays: [fri], dates: 2026-03-01..2026-06-30}]", False),
    ],
)
def test_blackouts_that_disagree_with_the_workdays_are_a_question(tmp_path: Path, safety: str, is_asked: bool) -> None:
    keys = [question.partition(":")[0] for question in asked(tmp_path, f"{{{safety}}}")]
    assert keys == (["safety.budget.workdays"] if is_asked else [])


PROXIES = """\
fleet: trial
key: only-for-this-trial-0123456789
platforms: {toxiproxy: {embedded: true}}
safety: {budget: {at_least_one: true, max_percent: %d}}
monkeys:
  - {name: slow, use: latency, on: toxiproxy, schedule: {every: 2h}, select: {names: [shop-web]}, budget: {max_percent: %d}}
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fleets", "own", "keys"),
    [(34, 100, ["safety.budget.max_percent"]), (100, 50, ["monkeys[0].budget.max_percent"]), (100, 100, [])],
)
def test_selection_that_never_passes_max_percent_is_a_question(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], fleets: int, own: int, keys: list[str]
) -> None:
    file = tmp_path / "simian.yaml"
    file.write_text(PROXIES % (fleets, own))
    check(config=file, as_json=True)
    assert re.findall(r"(\S+\.max_percent):", capsys.readouterr().out) == keys
