"""Test files are independent of each other. `.importlinter` has the other import rules; it cannot match `test_*`."""

import re
from pathlib import Path

TESTS = Path(__file__).parent
IMPORTS_TEST_FILE = re.compile(r"^\s*(?:from|import) tests\b.*\btest_\w+", re.MULTILINE)


def test_no_file_imports_a_test_file() -> None:
    files = [str(file.relative_to(TESTS)) for file in TESTS.rglob("*.py") if IMPORTS_TEST_FILE.search(file.read_text())]
    assert files == [], "move the shared code into a helper module next to the tests"
