"""However large the fleet is, each everyday command fits on one screen."""

from collections.abc import Iterator

import pytest

from simian_army.app.queries import outlook
from tests.stories.large_fleet import LargeFleet, open_large_fleet
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.slow

LINES = 30
COLUMNS = 100

SCREENS = [
    # the command, whether the fleet is paused, and a text that shows that the command has done its job
    ("status", False, "8 failing workloads"),
    ("status", True, "PAUSED"),
    ("coverage", False, "8 failing"),
    ("report --since 7d", True, "8 workloads failing"),
    ("plan", True, "8 blocked by a failure"),
    ("why payments/api", True, "no room"),
    ("why media/api", True, "paused"),
    ("why payments", False, "blocked by a failure"),
    ("conform", False, "last-fault"),
    ("conform --owner payments", False, "2 errors"),
    ("once rules", False, "last-fault"),
    ("once pods", True, "NOT TESTED"),
    ("inject pod-delete payments/api", False, "NOT TESTED"),
    ("inject pod-delete media/api", False, "PASSED"),
    ("once pods", False, "PASSED"),
]
"""The commands share one fleet, so those that inject a fault come last."""


@pytest.fixture(scope="module", params=[200, pytest.param(2000, marks=pytest.mark.exhaustive)])
def fleet(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[LargeFleet]:
    with (
        open_large_fleet(tmp_path_factory.mktemp("fleet"), request.param) as fleet,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(outlook, "LONGEST_CHECK", 10 * BUSY)  # on a busy machine, `plan` would stop checking early
        yield fleet


@pytest.mark.parametrize(("command", "is_paused", "expected"), SCREENS)
def test_command_fits_on_one_screen(fleet: LargeFleet, command: str, is_paused: bool, expected: str) -> None:
    fleet.configure(is_paused=is_paused)
    done = fleet.terminal(*command.split())
    screen = done.stdout + done.stderr
    print(screen)
    assert expected in " ".join(screen.split())
    assert len(screen.splitlines()) <= LINES
    assert [line for line in screen.splitlines() if len(line) > COLUMNS] == []
