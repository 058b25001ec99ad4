"""Compute the file paths and line fingerprints that link findings to source code.

GitHub uses both, and GitLab uses only the paths.
"""

import re
from array import array
from collections import Counter
from collections.abc import Collection, Mapping
from os.path import abspath
from pathlib import Path

WINDOW = 100
FACTOR = 37
END_OF_FILE = "\uffff"
_INDENT = re.compile(r"[ \t]+")


def path_in_repository(file: str) -> str:
    """Return a file's path relative to the root of its git repository.

    Outside a repository, the path is relative to the current directory, or absolute if the file is not under that
    directory.
    """
    place = Path(abspath(file))  # noqa: PTH100 - resolve() would leave the repository through a link
    top = next((folder for folder in place.parents if (folder / ".git").exists()), Path.cwd())
    return (place.relative_to(top) if place.is_relative_to(top) else place).as_posix()


def hash_lines(text: str, lines: Collection[int]) -> Mapping[int, str]:
    """Return a fingerprint for each of the given lines. GitHub uses fingerprints to track findings as a file changes.

    A fingerprint has the form ``hash:count``. The hash covers 100 characters, starting at the beginning of the line and
    skipping spaces and tabs. The count distinguishes lines that have the same hash.

    The algorithm must match GitHub's ``upload-sarif`` action, which recomputes fingerprints and warns if they differ.
    """
    dense = _INDENT.sub("", text.replace("\r\n", "\n").replace("\r", "\n")) + END_OF_FILE
    units = array("H", dense.encode("utf-16-le", "surrogatepass") + bytes(2 * WINDOW))
    hashes: dict[int, str] = {}
    seen = Counter[int]()
    start = 0
    for number, line in enumerate(dense.split("\n"), 1):
        window = units[start : start + WINDOW]
        key = hash(window.tobytes())
        seen[key] += 1
        if number in lines:
            value = 0
            for unit in window:
                value = value * FACTOR + unit
            hashes[number] = f"{value % 2**64:x}:{seen[key]}"
        start += len(line.encode("utf-16-le", "surrogatepass")) // 2 + 1
    return hashes
