"""Log messages, and mask secrets in text. structlog is slow to import, so it is imported on first use."""

import re
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping
from typing import Any
from urllib.parse import unquote

from simian_army.core.util.log_lines import json_without_commands, without_commands
from simian_army.core.util.text import printable

JSON_LINES = threading.Event()
"""A flag that indicates that stderr is a JSON log. While it is set, every line written to stderr must be JSON."""

BEFORE_MESSAGE: list[Callable[[], None]] = []
"""Functions to call before each message is logged, so that a CLI command can clear its status line first."""


def warn(event: str, **words: str) -> None:
    """Log a warning that may need a person's attention."""
    _logger().warning(event, **words)


def error(event: str) -> None:
    """Log a fatal error before the process exits."""
    _logger().error(event)


def info(event: str, **words: str) -> None:
    """Log an informational message."""
    _logger().info(event, **words)


def as_single_lines(_logger: object, _method: str, fields: MutableMapping[str, Any]) -> Mapping[str, Any]:
    """Replace line breaks and control characters in each field. A structlog processor, for use before the renderer."""
    return {name: printable(value) if isinstance(value, str) else value for name, value in fields.items()}


def as_inert_text(_logger: object, _method: str, line: Any) -> str:
    """Disarm the CI commands in a log line. A structlog processor, for use after the renderer."""
    return json_without_commands(line) if line.startswith("{") else without_commands(line)


def _logger() -> Any:
    # Imported lazily: structlog pulls in rich and pygments, an eighth of a command's startup time.
    import structlog

    for call in BEFORE_MESSAGE:
        call()
    if not structlog.is_configured():  # by default it writes to stdout, which would corrupt JSON output
        *processors, renderer = structlog.get_config()["processors"]
        structlog.configure(
            processors=[*processors, as_single_lines, renderer, as_inert_text],
            logger_factory=lambda *_: structlog.PrintLogger(sys.stderr),
        )
    return structlog.get_logger()


MIN_LENGTH = 6  # characters; a shorter part of a URL may be a common word, and hiding it protects nothing


def secret_masker(*secrets: Any) -> Callable[[str], str]:
    """Return a function that replaces secrets in a string with ``***``.

    ``secrets`` are strings, possibly nested in lists and mappings. A part of a secret, such as the token in a URL, is
    masked even if it appears without the rest.
    """
    parts = {part for secret in secrets for text in _strings(secret) for part in _parts(text)}
    if not parts:
        return lambda text: text
    # Longest first, so that a secret is masked as a whole before one of its parts can match.
    pattern = re.compile("|".join(re.escape(part) for part in sorted(parts, key=len, reverse=True)))
    return lambda text: pattern.sub("***", text)


def mask_secrets(text: str, secrets: Iterable[str]) -> str:
    """Replace each secret in the text with ``***``. Short secrets are not replaced inside a longer word or number."""
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        exact = re.escape(secret)
        alone = rf"(?:(?<!\w)(?<!\w\.)|(?<=%\w\w)){exact}(?!\.?\w)"
        text = re.sub(exact if len(secret) >= MIN_LENGTH else alone, "***", text)
    return text


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    if isinstance(value, Mapping):
        value = list(value.values())
    if isinstance(value, list | tuple | set | frozenset):
        for item in value:
            yield from _strings(item)


def _parts(text: str) -> Iterator[str]:
    for form in {text, unquote(text)}:
        yield from (part for part in [form, *re.split(r"[/:@?&=#,\s]+", form)] if len(part) >= MIN_LENGTH)
