"""Generate realistic typos by changing a few characters of a valid example."""

from collections.abc import Sequence

from hypothesis import strategies as st

ODD = "²٣\u00a0\0\n\t \"'!-,;:/%[({*.0e+"
"""Characters that parsers take for something else: digits and blanks of other scripts, signs, a zero byte."""


def changed(examples: Sequence[str]) -> st.SearchStrategy[str]:
    """Return one of the examples, of which any part may be replaced by a few characters, and text of the same signs."""
    signs = sorted({*"".join(examples), *ODD})
    pieces = st.sampled_from(ODD) | st.text(st.sampled_from(signs) | st.characters(), max_size=4)
    places = st.integers(0, max(map(len, examples)))
    return st.builds(_replace_part, st.sampled_from(examples), places, places, pieces) | st.text(signs, max_size=20)


def _replace_part(text: str, start: int, end: int, piece: str) -> str:
    return text[: min(start, end)] + piece + text[max(start, end) :]
