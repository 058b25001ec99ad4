"""The current version supports the last release's public interface, so users can upgrade without changes."""

from typing import Any

import pytest

from tests.released.comparison import problems
from tests.released.offered import offered
from tests.released.snapshot import INTERFACE, assert_only_intended, read

Described = dict[str, Any]
GONE = object()
LOSSES: list[tuple[str, object, str]] = [
    ("commands/simian why", GONE, "command `simian why` is gone"),
    ("commands/simian once/options/4/names/1", GONE, "command `simian once`: option -c is gone"),
    ("commands/simian once/options/12/takes a value", True, "command `simian once`: option --json now takes a value"),
    ("commands/simian once/options/12/required", True, "command `simian once`: option --json is now required"),
    ("commands/simian demo/options/1", {"names": ["--x"], "required": True}, "command `simian demo` now needs --x"),
    ("commands/simian once/arguments/0", GONE, "command `simian once` takes 0 arguments, and took 1"),
    ("commands/simian demo/arguments", [{"required": True}], "command `simian demo`: argument 1 is now required"),
    ("keys/simian.yaml/monkeys[].schedule.every", GONE, "simian.yaml: key monkeys[].schedule.every is gone"),
    ("keys/simian.yaml/seed/required", True, "simian.yaml: key seed is now required"),
    ("keys/simian.yaml/dry_run/default", False, "simian.yaml: key dry_run now defaults to False instead of True"),
    ("keys/simian.yaml/monkeys[].on/words/0", GONE, "simian.yaml: key monkeys[].on no longer accepts 'aws'"),
    ("names/simian_army/Verdict", GONE, "simian_army.Verdict is gone"),
    ("names/simian_army/Verdict/attributes/0", GONE, "simian_army.Verdict.allowed is gone"),
    ("names/simian_army/Level/parameters/labels", GONE, "simian_army.Level: parameter labels is gone"),
    ("names/simian_army/Verdict/parameters/final", "required", "simian_army.Verdict: parameter final is now required"),
    ("names/simian_army/Verdict/parameters/why", "required", "simian_army.Verdict needs the new parameter why"),
    ("names/simian_army/AwsPort/methods/stop", GONE, "simian_army.AwsPort.stop is gone"),
    ("names/simian_army/AwsPort/methods/stop/target", GONE, "simian_army.AwsPort.stop: parameter target is gone"),
    ("names/simian_army/Guard/attributes/9", "price", "simian_army.Guard.price is new: released plug-ins lack it"),
    ("names/simian_army/Refused/values/exit_code", 1, "simian_army.Refused.exit_code is 1, and was 3"),
    ("names/simian_army/Gone/also a/0", GONE, "simian_army.Gone is no longer a PlatformError"),
    ("plug-ins/simian_army.faults/node-cordon", GONE, "entry point node-cordon of simian_army.faults is gone"),
    ("plug-ins/simian_army.faults/dns-fault/0", GONE, "entry point dns-fault of simian_army.faults: no parameter to"),
]
"""A place in the description of the release, what stands there today, and the line that must tell it."""


def test_released_interface_is_compatible() -> None:
    assert_only_intended(problems(read(INTERFACE), offered()))


def test_unlisted_break_fails() -> None:
    with pytest.raises(AssertionError, match="command `simian fly` is gone"):
        assert_only_intended(["command `simian fly` is gone"])


@pytest.mark.parametrize(("place", "value", "line"), LOSSES, ids=[line for *_, line in LOSSES])
def test_each_loss_is_told_in_one_line(place: str, value: object, line: str) -> None:
    released = read(INTERFACE)
    today = read(INTERFACE)
    _change(today, place, value)
    assert list(problems(released, today)) == [line]


def _change(described: Any, place: str, value: object) -> None:
    *path, last = (int(word) if word.isdigit() else word for word in place.split("/"))
    for word in path:
        described = described[word]
    if value is GONE:
        del described[last]
    elif isinstance(described, list):
        described.append(value)
    else:
        described[last] = value
