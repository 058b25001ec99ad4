"""Remove a fault's change from text that another writer has since edited, such as a configuration file.

This works like ``patch --reverse``: changed lines are recognised by their content, plus enough surrounding lines to
make the match unique. A merge by position, as in diff3, would restore a line to the wrong section if two sections had
been swapped.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from itertools import pairwise

from simian_army.core.util.values import Value

UNKNOWN_HOST = "simian-army.invalid"
"""A host name that never resolves (RFC 6761)."""

# Sentinel lines for the start and end of a text. They are lone surrogates, which cannot occur in the text itself.
_START = "\ud800"
_END = "\ud801"


def revert_lines(before: str, after: str, current: str) -> str | None:
    """Undo one change in the text ``current``, keeping all other edits.

    The change to undo is the diff between ``before`` and ``after``. Return ``current`` unchanged if it no longer
    contains any of that diff. Return None if undoing the change conflicts with the other edits.
    """
    original = _lines(before)
    injected = _lines(after)
    text = _join(_lines(current))
    edits: list[tuple[int, int, str]] = []
    for hunk in _hunks(injected, original):
        if edit := _locate(hunk, injected, original, text):
            edits.append(edit)
        elif hunk.start == hunk.end and _is_still_deleted(hunk, before, after, current):
            return None
    edits.sort()
    if any(left[1] > right[0] for left, right in pairwise(edits)):
        return None
    for start, end, restored in reversed(edits):
        text = text[:start] + restored + text[end:]
    merged = "\n".join(text.split("\n")[2:-2])
    added = _count(after) - _count(before)
    if added.keys() & (_count(merged) - _count(before)).keys() or merged.count(UNKNOWN_HOST) > before.count(
        UNKNOWN_HOST
    ):
        return None
    return merged


def has_original_lines(before: str, after: str, current: str) -> bool:
    """Return True if every line that the fault removed is present again in ``current``.

    ``before`` is the original text, and ``after`` is the text that the fault wrote.
    """
    removed = _count(before) - _count(after)
    missing = _count(before) - _count(current)
    return current == before or (shares_lines(before, current) and not removed.keys() & missing.keys())


def shares_lines(left: str, right: str) -> bool:
    """Return whether two texts have a non-blank line in common."""
    return bool(_count(left) & _count(right))


class _Hunk(Value):
    """A diff hunk: the fault replaced the ``original`` lines with lines ``start`` to ``end`` of the new text."""

    start: int
    end: int
    original: Sequence[str]


def _hunks(injected: Sequence[str], original: Sequence[str]) -> Iterator[_Hunk]:
    for tag, start, end, first, last in SequenceMatcher(None, injected, original).get_opcodes():
        if tag == "equal":
            continue
        if end - start == last - first and all(UNKNOWN_HOST in line for line in injected[start:end]):
            # hosts are replaced line by line, so adjacent lines do not depend on each other
            yield from (_Hunk(number, number + 1, [line]) for number, line in enumerate(original[first:last], start))
        else:
            yield _Hunk(start, end, original[first:last])


def _locate(hunk: _Hunk, injected: Sequence[str], original: Sequence[str], text: str) -> tuple[int, int, str] | None:
    """Find the lines that the fault changed (``hunk``) in ``text``.

    Return their start and end offsets, and the original text to put back. Return None if they are missing or occur more
    than once.
    """
    first, last = (hunk.start - 1, hunk.end + 1) if hunk.start == hunk.end else (hunk.start, hunk.end)
    injected_text = _join(injected)
    original_text = _join(original)
    while _find_only(block := _join(injected[first:last]), injected_text) is None or block in original_text:
        first, last = (first - 1, last) if first else (first, last + 1)
    offset = _find_only(block, text)
    if offset is None:
        return None
    start, end = (offset + len(_join(injected[first:line])) for line in (hunk.start, hunk.end))
    return start, end, _join(hunk.original)[1:]


def _is_still_deleted(hunk: _Hunk, before: str, after: str, current: str) -> bool:
    """Return whether all the lines that the fault deleted are still missing from ``current``.

    Always return False if the original text was a single line, because any value written since then is treated as a
    replacement for that line.
    """
    deleted = _count("\n".join(hunk.original))
    return bool(deleted) and _count(before).total() > 1 and not deleted & (_count(current) - _count(after))


def _find_only(block: str, text: str) -> int | None:
    offset = text.find(block)
    return offset if offset >= 0 and offset == text.rfind(block) else None


def _lines(text: str) -> list[str]:
    return [_START, *(text.split("\n") if text else ()), _END]


def _join(lines: Sequence[str]) -> str:
    """Join the lines with a line break before and after each one, so that a search matches whole lines only."""
    return "\n".join(("", *lines, ""))


def _count(text: str) -> Counter[str]:
    """Count the lines that are not blank. Indentation and line endings are ignored, since editors may change them."""
    return Counter(filter(None, map(str.strip, text.split("\n"))))
