"""`make mutants` inverts the right comparisons, detects failing tests, and needs an explanation for each survivor."""

from pathlib import Path

import pytest

from tests.safety.mutants.__main__ import SURVIVORS, modules
from tests.safety.mutants.flips import flips
from tests.safety.mutants.running import Job, file_of, noticed

SOURCE = """
class Guard:
    def __call__(self, a, b):
        if not a or a <= b < 3:
            return a in b
        return a == b
"""


def test_every_comparison_is_flipped_both_at_its_limit_and_as_a_whole() -> None:
    assert [(flip.text, flip.change) for flip in flips("x", SOURCE)] == [
        ("not a or a <= b < 3", "or → and"),
        ("not a", "not → (nothing)"),
        ("a <= b < 3", "<= → < (the 1.)"),
        ("a <= b < 3", "<= → > (the 1.)"),
        ("a <= b < 3", "< → <= (the 2.)"),
        ("a <= b < 3", "< → >= (the 2.)"),
        ("a in b", "in → not in"),
        ("a == b", "== → !="),
    ]
    assert {flip.where for flip in flips("x", SOURCE)} == {"Guard.__call__"}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")  # pytest's workers are, and Python 3.12 warns
def test_a_flip_is_noticed_and_the_module_as_it_is_passes() -> None:
    guard = "simian_army.safety.protected"
    tests = (("tests/safety/test_guards.py", "-k", "protected"),)
    flip, *_ = flips(guard, Path(file_of(guard)).read_text())
    assert dict(noticed([Job(guard, None, tests), Job(guard, flip.make_tree(), tests)], 2)) == {0: False, 1: True}


def test_every_survivor_is_explained_and_still_there() -> None:
    there = {str(flip) for module in modules() for flip in flips(module, Path(file_of(module)).read_text())}
    rows = [line for line in SURVIVORS.read_text().splitlines() if line.startswith("| simian_army.")]
    for row in rows:
        flip, _, reason = row.removesuffix(" |").rpartition(" | ")
        assert f"{flip} |" in there
        assert len(reason) > 20
