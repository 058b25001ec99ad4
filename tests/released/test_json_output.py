"""Scripts that read the last release's JSON output keep working: no key, type or enumerated value changes."""

import pytest

from tests.released.json_output import describe, differences
from tests.released.json_sessions import Output, run_sessions
from tests.released.offered import offered
from tests.released.snapshot import INTERFACE, JSON_OUTPUT, assert_only_intended, read


def uncovered(description, outputs):
    """Return the commands that have ``--json`` and none of the outputs."""
    with_json = {
        name.removeprefix("simian ")
        for name, command in description["commands"].items()
        if any("--json" in option["names"] for option in command["options"])
    }
    assert "once" in with_json
    return with_json - {name.partition(":")[0] for name in outputs}


@pytest.mark.slow
def test_json_of_every_command_is_compatible(tmp_path):
    today = describe(run_sessions(tmp_path))
    assert not uncovered(offered(), today), "add these commands to json_sessions.py"
    assert_only_intended(differences(read(JSON_OUTPUT), today))


def test_snapshot_covers_every_command():
    assert not uncovered(read(INTERFACE), read(JSON_OUTPUT))


@pytest.mark.parametrize(
    ("exit_code", "documents", "lost"),
    [
        (0, [{"steps": [{"state": "done", "number": 2, "why": "reworded", "new": 1}]}], []),
        (0, [{"steps": [{"state": "done", "why": "ok"}]}], ["steps[].number: number"]),
        (0, [{"steps": [{"state": "done", "number": "1", "why": "ok"}]}], ["steps[].number: number"]),
        (0, [{"steps": [{"state": "over", "number": 1, "why": "ok"}]}], ["steps[].state = done"]),
        (0, [{"steps": [{"state": "done", "number": 1, "why": "ok"}]}, {}], ["one document"]),
        (3, [{"steps": [{"state": "done", "number": 1, "why": "ok"}]}], ["exit code 0"]),
    ],
    ids=["compatible", "key removed", "type changed", "value renamed", "second document", "exit code"],
)
def test_differences(exit_code, documents, lost):
    released = describe([Output("gameday", 0, [{"steps": [{"state": "done", "number": 1, "why": "ok"}]}])])
    today = describe([Output("gameday", exit_code, documents)])
    assert differences(released, today) == [f"gameday: {fact}" for fact in lost]
