"""A period's report says if the fleet is paused."""

from pathlib import Path

import pytest

from tests.stories.large_fleet import FAILING, open_large_fleet


@pytest.mark.slow
def test_report_mentions_a_pause(tmp_path: Path) -> None:
    with open_large_fleet(tmp_path, size=20) as fleet:
        assert "is paused" not in fleet.pipe("report", "--since", "1d").stdout

        fleet.configure(is_paused=True)
        for form in ("markdown", "html", "json"):
            report = fleet.pipe("report", "--since", "1d", "--format", form).stdout
            assert f"The fleet is paused: {len(FAILING)} failed workloads" in report
