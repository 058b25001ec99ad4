"""Make text safe for a terminal or a CI log. Labels, annotations and the output of tested processes are untrusted.

A CI runner treats certain text in a job's output as a command, which can forge annotations or hide the rest of the log.
"""

import re

CONTROL_CHARACTERS = dict.fromkeys(
    (*range(9), *range(10, 32), *range(127, 160), *range(0x2028, 0x202F), *range(0x2066, 0x206A))
)
"""For ``str.translate``: removes the characters that move the cursor, break a line or reorder its text."""

GUTTER = "  | "
"""Precedes each further line of a message, so that it cannot pass for a message of its own."""

# GitHub Actions accepts ::command:: after any whitespace. It accepts ##[command] anywhere in a line, as Azure Pipelines
# and TeamCity do with ##vso[...] and ##teamcity[...]. GitLab's markers need control characters.
_AT_START = re.compile(r"^([^\S\n]*):(?=:.*::)", re.MULTILINE)
_ANYWHERE = re.compile(r"#(?=#[A-Za-z]{0,10}\[)")


def safe_line(text: str) -> str:
    """Return text as one line without control characters or CI commands."""
    return without_commands(text if text.isprintable() else text.translate(CONTROL_CHARACTERS))


def message_lines(text: str) -> list[str]:
    """Split a message into lines, and mark all but the first with ``GUTTER``. Leading line breaks stay empty lines."""
    message = text.lstrip("\n")
    first, *rest = message.rstrip("\n").split("\n")
    return [*[""] * (len(text) - len(message)), first, *(f"{GUTTER}{line}".rstrip() for line in rest)]


def without_commands(text: str) -> str:
    """Insert a space into each CI command in a text of any number of lines, so that the runner ignores it."""
    text = _AT_START.sub(r"\1: ", text) if "::" in text else text
    return _ANYWHERE.sub("# ", text) if "##" in text else text


def json_without_commands(document: str) -> str:
    """Return an equivalent JSON document in which a CI runner finds no command."""
    return _ANYWHERE.sub(r"\\u0023", document) if "##" in document else document
