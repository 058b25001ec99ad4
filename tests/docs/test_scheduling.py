"""The blackout examples in docs/guides/schedule.md match their comments, and the stated limits match the code."""

import re
from datetime import UTC, datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from simian_army.app.blackouts import blackout_guard
from simian_army.config.blackouts import REFRESH, STALE
from simian_army.config.load import LoadedConfig, load
from simian_army.core.util.clock import SystemClock
from simian_army.safety.blackout import CALENDAR
from tests.safety.scenes import pod, scene
from tests.scheduler.calendars.calendar_files import FREEZE, ics

PAGE = (Path(__file__).parents[2] / "docs" / "guides/schedule.md").read_text()
TEXT = PAGE[PAGE.index("## Blackouts") : PAGE.index("## Select targets")]
REFERENCE = (Path(__file__).parents[2] / "docs" / "reference/configuration.md").read_text()
EXAMPLES = re.findall(r"```yaml\n(.*?)```", TEXT, re.DOTALL)
HOUSE = """\
fleet: shop
timezone: Europe/Berlin
key: 0123456789abcdef0123456789abcdef
platforms: {kubernetes: {context: here, cluster_uid: x}}
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: pod-evict}}
  - {name: late, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: pod-evict}}
"""


def loaded(folder: Path) -> LoadedConfig:
    """Load the examples as one file."""
    (folder / "simian.yaml").write_text(HOUSE + "".join(EXAMPLES))
    (folder / "freeze.ics").write_bytes(ics(FREEZE))
    return load(folder / "simian.yaml")


def test_the_examples_load(tmp_path: Path) -> None:
    settings = loaded(tmp_path).settings
    assert len(settings.safety.blackouts) == EXAMPLES[0].count("- {")
    assert set(settings.calendars) == {"audit", "trading-hours"}


@pytest.mark.parametrize(
    ("moment", "entry", "free"),
    [
        ("2026-03-03T10:00", "pods", True),
        ("2026-03-07T10:00", "pods", False),
        ("2026-03-06T14:30", "pods", False),
        ("2027-12-22T10:00", "pods", False),
        ("2028-08-15T10:00", "pods", False),
        ("2026-03-04T10:00", "pods", False),
        ("2026-03-03T12:30", "pods", False),
        ("2026-03-03T12:30", "late", True),
        ("2026-11-03T10:00", "late", False),
        ("2026-11-03T10:00", "pods", True),
    ],
)
def test_the_windows_are_quiet_as_their_comments_say(tmp_path: Path, moment: str, entry: str, free: bool) -> None:
    guard = blackout_guard(loaded(tmp_path), SystemClock())
    at = datetime.fromisoformat(moment).replace(tzinfo=ZoneInfo("Europe/Berlin")).astimezone(UTC)
    verdict = guard(scene(now=at, entry=entry))
    assert verdict.allowed is free, verdict.reason


def test_a_tenant_chooses_as_told(tmp_path: Path) -> None:
    assert f"`{CALENDAR}: trading-hours`" in TEXT
    guard = blackout_guard(loaded(tmp_path), SystemClock())
    trading = datetime(2026, 3, 3, 15, 30, tzinfo=ZoneInfo("Europe/Berlin"))
    assert guard(scene(pod(), now=trading)).allowed
    assert not guard(scene(pod(labels={CALENDAR: "trading-hours"}), now=trading)).allowed


def test_the_limits_are_those_of_the_code() -> None:
    limits = [REFRESH["url"], STALE["url"], REFRESH["file"], STALE["file"]]
    assert [limit.seconds for limit in limits] == [600, 3600, 2, 60]
    assert "Defaults to 10m for a URL and 2s for a file" in REFERENCE
    assert "Defaults to three times `refresh`, with a minimum of 1h for a URL and 1m for a file" in REFERENCE
