"""Shared text helpers: durations, untrusted text, URLs and "did you mean" suggestions."""

import codecs
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import timedelta
from difflib import SequenceMatcher, get_close_matches
from functools import lru_cache
from itertools import chain
from math import floor, log10
from urllib.parse import SplitResult, urlsplit

SHOWN = 60
"""The maximum number of characters shown from untrusted text."""

MAX_LENGTH = 10_000
"""The maximum number of characters in an input such as a query, selector, cron expression, label or annotation.

Tenants write some of these inputs, so the time that it takes to parse one must be bounded.
"""

MAX_NAME = 253
"""The maximum length of a Kubernetes object's name."""

_WHOLE_NUMBER = re.compile(r"[0-9]{1,18}")

PLAIN = re.compile(r"[A-Za-z0-9_./-]{0,128}")  # the characters allowed in labels; AWS tags may contain anything

_TYPOGRAPHIC = str.maketrans(
    dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2212", "-") | dict.fromkeys("\xa0\u2009\u202f", " ")
)
"""Typographic dashes and spaces that word processors and chat apps substitute for plain ones."""

UNITS = ((86400, "d"), (3600, "h"), (60, "min"), (1, "s"))

OTHER_NAMES = {
    "burn-cpu": "cpu-hog",
    "cordon-node": "node-cordon",
    "cpu-stress": "cpu-hog",
    "dns-error": "dns-fault",
    "drain-nodes": "node-drain",
    "ec2-stop-by-id": "instance-stop",
    "ec2-terminate-by-id": "instance-terminate",
    "fail-dns": "dns-fault",
    "kill-pod": "pod-delete",
    "memory-stress": "memory-hog",
    "pod-cpu-hog": "cpu-hog",
    "pod-dns-error": "dns-fault",
    "pod-kill": "pod-delete",
    "pod-memory-hog": "memory-hog",
    "pod-network-partition": "network-partition",
    "run-command": "exec",
    "shutdown-instance": "instance-terminate",
    "stop-instances": "instance-stop",
    "stress-cpu": "cpu-hog",
    "terminate-instances": "instance-terminate",
    "terminate-pods": "pod-delete",
}
"""Maps other tools' fault names to ours, for "did you mean" suggestions.

The names come from Chaos Mesh, LitmusChaos, Chaos Toolkit and Netflix's Simian Army.
"""

SIMILAR = 0.6


def suggest(name: str, known: Iterable[str], similarity: float = SIMILAR) -> str:
    """Return a suggestion such as ``did you mean minutes?`` for ``minuts``; empty if no known name is similar.

    Fault names from other chaos tools are translated to ours. For any other hyphenated name, every word must be similar
    to the corresponding word in the suggestion. A looser match would be unsafe, because faults with similar names, such
    as ``pod-kill`` and ``pod-failure``, can have different effects.
    """
    meant = closest(name, known, similarity)
    return meant and f"did you mean {meant}?"


def closest(name: str, known: Iterable[str], similarity: float = SIMILAR) -> str:
    """Return the known name that the user most likely meant by ``name``; empty if none is similar."""
    names = list(known)
    same = OTHER_NAMES.get(name.lower().replace("_", "-"), "")
    if same in names:
        return same
    similar = [match for match in get_close_matches(name, names, n=3, cutoff=similarity) if _same_words(name, match)]
    return similar[0] if similar else ""


def similar_faults(name: str, known: Sequence[str]) -> list[str]:
    """Return the faults that have ``name`` as one of their words, such as ``latency``, or else the closest one."""
    return [fault for fault in known if name in fault.split("-")] or list(filter(None, [closest(name, known)]))


def suggest_or_list(name: str, known: Iterable[str]) -> str:
    """Return a "did you mean" suggestion for a mistyped name or, if no name is similar, a list of all known names."""
    names = list(known)
    return suggest(name, names) or f"available: {', '.join(names) or 'none'}"


def _same_words(name: str, match: str) -> bool:
    words = name.split("-")
    others = match.split("-")
    if len(words) != len(others):
        return "-" not in name or "-" not in match
    return all(_is_typo(word, other) for word, other in zip(words, others, strict=True))


def _is_typo(word: str, other: str) -> bool:
    if word != other and (word.endswith(other) or other.endswith(word)):
        return False  # "uncordon" is not a typo for "cordon"
    return SequenceMatcher(None, word, other).ratio() >= SIMILAR


@lru_cache(maxsize=1024)
def span(length: timedelta) -> str:
    """Format a duration, such as ``1 d 2 h`` or ``1 min 30 s``.

    Fractions of a second are dropped, except from a short duration that a user could have typed, such as ``0.5 s``.
    """
    if timedelta(0) < length < timedelta(seconds=10) and not length % timedelta(milliseconds=1):
        return f"{length.total_seconds():g} s"
    rest = max(0, int(length.total_seconds()))
    parts: list[str] = []
    for size, unit in UNITS:
        count, rest = divmod(rest, size)
        if count:
            parts.append(f"{count} {unit}")
    return " ".join(parts) or "0 s"


def age(length: timedelta) -> str:
    """Format a duration in its largest whole unit, such as ``3 h``.

    The result is deliberately coarse, so that targets of a similar age get identical denial messages, which can then be
    grouped.
    """
    seconds = int(length.total_seconds())
    for size, unit in UNITS:
        if seconds >= size:
            return f"{seconds // size} {unit}"
    return "0 s"


def quoted(value: object) -> str:
    """Quote untrusted text: on one line, without control characters, and truncated to 60 characters.

    For a value that is not a string, such as a number, return its ``repr``.
    """
    text = value if isinstance(value, str) else repr(value)
    if len(text) > SHOWN:
        length = len(text) if len(text) <= MAX_LENGTH else f"over {MAX_LENGTH}"
        return f"{text[:SHOWN]!r}… ({length} characters)"
    return repr(value)


def is_quoted_number(value: object) -> bool:
    """Return True for a string that YAML would have read as a number if it had no quotes."""
    return isinstance(value, str) and re.fullmatch(r"-?(0|[1-9][0-9]{0,17})(\.[0-9]+)?", value) is not None


def maybe_quoted(text: str) -> str:
    """Format the key or value of a label or tag, quoting it if it is long or contains special characters."""
    return text if PLAIN.fullmatch(text) else quoted(text)


def printable(value: object) -> str:
    """Replace each line break or control character, including bidirectional controls, with a space."""
    text = str(value)
    return text if text.isprintable() else "".join(letter if letter.isprintable() else " " for letter in text)


def one_line(text: str, most: int) -> str:
    """Return printable text with whitespace collapsed, truncated to ``most`` characters with a trailing ``…``."""
    line = " ".join(printable(text).split())
    return line if len(line) <= most else f"{line[: most - 1]}…"


def join_first(texts: Sequence[str], most: int, separator: str = ", ") -> str:
    """Join the first ``most`` strings, and append the number of strings that were omitted.

    For example, the result may be ``a, b and 3 more`` or ``a; b; and 3 more``.
    """
    more = len(texts) - most
    rest = f"{separator if ';' in separator else ' '}and {more} more" if more > 0 else ""
    return separator.join(texts[:most]) + rest


def tally(labels: Iterable[str], most: int = 5) -> str:
    """Count the items of a long list by their labels, such as owners or reasons: ``7 cooling down, 1 opted out``.

    The largest counts come first. Several labels beyond the first ``most`` are added up as ``3 others``.
    """
    counts = Counter(labels).most_common()
    texts = [f"{count} {label}" for label, count in counts]
    if len(counts) > most + 1:
        texts[most:] = [counted(sum(count for _, count in counts[most:]), "other")]
    return ", ".join(texts)


def typed(text: str) -> str:
    """Replace typographic dashes and spaces with plain ones, and strip surrounding whitespace."""
    return text.translate(_TYPOGRAPHIC).strip()


def check_length(text: str) -> None:
    """Reject text that is too long to parse quickly.

    Raises:
        ValueError: the text is longer than ``MAX_LENGTH``.
    """
    if len(text) > MAX_LENGTH:
        raise ValueError(f"{quoted(text)} is too long: the limit is {MAX_LENGTH} characters")


def limited(text: str, most: int = MAX_LENGTH) -> str:
    """Truncate untrusted text to ``most + 1`` characters, deliberately one more than the limit.

    Truncating limits the cost of processing the text, and the extra character ensures that ``check_length`` still
    rejects it. Every platform applies this function to an object's labels, annotations, tags and owner names before any
    other code sees them.
    """
    return text[: most + 1]


def limited_texts(texts: dict[str, str]) -> dict[str, str]:
    """Return labels, annotations or tags with any overlong keys and values truncated (see ``limited``)."""
    if max(map(len, chain(texts, texts.values())), default=0) <= MAX_LENGTH:  # fast path: this runs for every object
        return texts
    return {limited(key): limited(text) for key, text in texts.items()}


def whole_number(text: str) -> int | None:
    """Parse up to 18 ASCII digits. Return None for any other text, including non-ASCII digits such as ``²``."""
    return int(text) if _WHOLE_NUMBER.fullmatch(text) else None


def decimal_text(value: float, digits: int = 6) -> str:
    """Format a number with this many significant digits, such as ``1434`` or ``0.0000125`` for three.

    Digits before the point are never rounded away. Only a number that would be too long to read gets an exponent.
    """
    if not 1e-12 <= abs(value) < 1e15:  # also 0, infinity and NaN
        return f"{value:.{digits}g}"
    decimals = max(0, digits - 1 - floor(log10(abs(value))))
    text = f"{value:.{decimals}f}"
    return text.rstrip("0").rstrip(".") if decimals else text


def signed_text(value: float, digits: int = 6) -> str:
    """Format a number like ``decimal_text``, but always with its sign."""
    text = decimal_text(value, digits)
    return text if text.startswith("-") else f"+{text}"


def counted(number: int, noun: str) -> str:
    """Format a number with its noun, such as ``1 group`` or ``2 groups``."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def plural(kind: str) -> str:
    """Return the plural of a target kind: ``pods`` for ``pod``, and ``proxies`` for ``proxy``."""
    return f"{kind[:-1]}ies" if kind.endswith(("xy", "cy")) else f"{kind}s"


_ENCODINGS = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}


def decode(content: bytes, errors: str = "strict") -> str:
    """Decode a file as UTF-8, or as UTF-16 if it has a UTF-16 byte-order mark, which PowerShell's ``>`` writes.

    ``errors`` names the handler for invalid bytes, as in ``bytes.decode``.

    Raises:
        UnicodeDecodeError: the file has a different encoding.
    """
    encoding = next((name for mark, name in _ENCODINGS.items() if content.startswith(mark)), "utf-8")
    return content.decode(encoding, errors)


DEFAULT_PORTS = {"http": 80, "https": 443}


def split_url(url: str) -> SplitResult:
    """Split a URL. If its host or port is invalid, all parts are empty."""
    try:
        parts = urlsplit(url)
        # urlsplit() validates the port only when it is accessed.
        return parts if parts.port != 0 else urlsplit("")
    except ValueError:
        return urlsplit("")


def normalize_server_url(url: str) -> str:
    """Normalise a server's URL: lower-case host, explicit port and no trailing slash.

    Raises:
        ValueError: the URL is not a valid server URL.
    """
    parts = split_url(url)
    if parts.scheme not in DEFAULT_PORTS or not parts.hostname or parts.query or parts.fragment or "@" in parts.netloc:
        raise ValueError(f"{quoted(url)} is not a valid server URL: use a value such as https://shop-eu.example:6443")
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    return f"{parts.scheme}://{host}:{parts.port or DEFAULT_PORTS[parts.scheme]}{parts.path.rstrip('/')}"


def is_same_server(url: str, other_url: str) -> bool:
    """Return True if both URLs point to the same server, or False if they differ or either is invalid."""
    try:
        return normalize_server_url(url) == normalize_server_url(other_url)
    except ValueError:
        return False
