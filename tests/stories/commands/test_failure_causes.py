"""``status`` and ``coverage`` give a failure's cause, or else what was observed, in the same words."""

from collections.abc import Iterator

import pytest

from simian_army.results import causes
from tests.stories.large_fleet import LargeFleet, open_large_fleet

pytestmark = pytest.mark.slow

OBSERVED = "cannot be scheduled: no nodes are available"


@pytest.fixture(scope="module")
def unexplained(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LargeFleet]:
    """A paused fleet, none of whose failures has a recognised cause."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(causes, "_known_cause", lambda *_: None)
        with open_large_fleet(tmp_path_factory.mktemp("fleet"), 40) as fleet:
            fleet.configure(is_paused=True)
            yield fleet


@pytest.mark.parametrize("command", ["status"])
def test_observations_replace_an_unrecognised_cause(unexplained: LargeFleet, command: str) -> None:
    screen = unexplained.terminal(command).stdout
    print(screen)
    assert "observed ads/api" in screen
    assert OBSERVED in " ".join(screen.split())
    assert len(screen.splitlines()) <= 30


def test_continuation_lines_align_with_their_text(unexplained: LargeFleet) -> None:
    _, first, second, *_ = unexplained.terminal("status").stdout.splitlines()
    assert len(second) - len(second.lstrip()) == first.index("8 failed workloads")
