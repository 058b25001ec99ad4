"""``status`` and ``coverage`` give a failure's cause, or else what was observed, in the same words."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.cli.common.summary_output import print_observations
from simian_army.core.evidence.causes import CauseCode
from simian_army.results.base.explanation import Explanation
from simian_army.results.explain import causes
from tests.stories.large_fleet import LargeFleet, open_large_fleet

pytestmark = pytest.mark.slow

OBSERVED = "could not be scheduled: no nodes are available"


@pytest.fixture(scope="module")
def unexplained(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LargeFleet]:
    """A paused fleet, none of whose failures has a recognised cause."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(causes, "_known_cause", lambda *_: None)
        with open_large_fleet(tmp_path_factory.mktemp("fleet"), 40) as fleet:
            patch.undo()  # the ledger has the causes now
            fleet.configure(is_paused=True)
            yield fleet


@pytest.mark.parametrize("command", ["status", "coverage"])
def test_observations_replace_an_unrecognised_cause(unexplained: LargeFleet, command: str) -> None:
    screen = unexplained.terminal(command).stdout
    print(screen)
    assert "observed ads/api" in screen
    assert OBSERVED in " ".join(screen.split())
    assert len(screen.splitlines()) <= 30


def test_continuation_lines_align_with_their_text(unexplained: LargeFleet) -> None:
    _, _, first, second, *_ = unexplained.terminal("status").stdout.splitlines()
    assert len(second) - len(second.lstrip()) == first.index("8 failed workloads")


def test_a_teams_coverage_labels_the_observation(unexplained: LargeFleet) -> None:
    assert "ads/api: observed: Its new pod" in unexplained.terminal("coverage", "--owner", "ads").stdout


def test_coverage_names_the_cause_only_for_people(tmp_path: Path) -> None:
    with open_large_fleet(tmp_path, 20) as fleet:
        screen = fleet.terminal("coverage").stdout
        of_team = fleet.terminal("coverage", "--owner", "ads").stdout
        [weakness] = json.loads(fleet.pipe("coverage", "--json").stdout)["workloads"][0]["weaknesses"]
    assert screen.count("no room") == 8
    assert "ads/api: no room" in of_team
    assert weakness["name"] == "failed pod-evict"
    assert "explanation" not in weakness


def test_details_name_workloads_without_their_kind(unexplained: LargeFleet) -> None:
    screen = unexplained.terminal("status", "--verbose").stdout
    assert "pods of ads/api were ready" in screen
    assert "/Deployment/" not in screen


def test_long_observation_ends_with_a_whole_sentence(capsys: pytest.CaptureFixture[str]) -> None:
    observed = "No new pod was created. Then" + " more" * 40
    print_observations([("shop/web", Explanation("It failed.", observed, cause_code=CauseCode.UNKNOWN))], most=1)
    assert capsys.readouterr().out == "observed shop/web: No new pod was created.\n"
