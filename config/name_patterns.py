"""Detect patterns for Kubernetes names that can never match, such as regular expressions.

Such a pattern is harmless in a list of inclusions, but as an exclusion it silently protects nothing.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Literal

from simian_army.core.util.text import quoted, typed

type NameKind = Literal["namespace", "node", "object"]

_GLOB = re.compile(r"!?[a-z0-9.*?\[\]!-]+")
_REGEX_SYNTAX = re.compile(r"[\^$|+\\()]|^!?\.")
_SEPARATOR = re.compile(r"(?<!!)[\s,;]+")  # spaces, commas and semicolons, but not right after a "!"


def pattern_mistakes(patterns: Sequence[str], kind: NameKind) -> Iterator[tuple[str, str, str]]:
    """Yield ``(key, message, suggestion)`` for each pattern that cannot match a name of this kind as intended."""
    for number, pattern in enumerate(patterns):
        key = f"[{number}]"
        if is_regex(pattern, kind):
            yield key, *regex_mistake(pattern, kind)
        elif not _GLOB.fullmatch(pattern):
            rule = "Kubernetes names contain only lower-case letters, digits, hyphens and dots"
            yield key, f"{quoted(pattern)} can never match: {rule}", _suggest(_SEPARATOR.split(pattern), kind)
        elif kind == "namespace" and "." in pattern:
            yield key, f"{quoted(pattern)} can never match: a namespace's name has no dots", _suggest([pattern], kind)


def is_regex(pattern: str, kind: NameKind) -> bool:
    """Return whether a pattern uses the syntax of regular expressions."""
    # Nodes are often named after their hosts, so `ip-10-0-1-5.*` is a sensible glob.
    return bool(_REGEX_SYNTAX.search(pattern)) or (".*" in pattern and kind != "node")


def regex_mistake(pattern: str, kind: NameKind) -> tuple[str, str]:
    """Return the error message for a regular expression, and the globs to use instead."""
    message = f"{quoted(pattern)} looks like a regular expression, but patterns are globs, in which * matches any text"
    exclusion = "!" if pattern.startswith("!") else ""
    globs = [exclusion + glob for glob in _as_globs(pattern.removeprefix("!"))]
    return message, _suggest(globs, kind) if globs else 'use a glob, such as "*-prod"'


def _suggest(patterns: Sequence[str], kind: NameKind) -> str:
    corrected = [_corrected(pattern, kind) for pattern in patterns]
    return f"use [{', '.join(corrected)}]" if len(corrected) > 1 else f"did you mean {corrected[0]}?"


def _as_globs(regex: str) -> list[str]:
    """Translate a simple regular expression into one glob for each alternative. Return none if it is not simple."""
    group = re.fullmatch(r"([^()|]*)\(([^()]*)\)([^()|]*)", regex)
    before, alternatives, after = group.groups() if group else ("", regex, "")

    globs = []
    for alternative in alternatives.split("|"):
        text = before + alternative + after
        if text.startswith("^") != text.endswith("$"):  # anchored at one end, so the other end matches anything
            text = f"{text}.*" if text.startswith("^") else f".*{text}"
        globs.append(re.sub(r"(\.[*+])+", "*", text.strip("^$")).replace("\\.", "."))
    return globs if all(glob and not _REGEX_SYNTAX.search(glob) for glob in globs) else []


def _corrected(pattern: str, kind: NameKind) -> str:
    """Replace anything other than a name's characters and wildcards with a hyphen, and quote the result for YAML."""
    glob = re.sub(r"[^a-z0-9.*?\[\]]+", "-", typed(pattern).lower()).strip("-")
    if kind == "namespace":
        glob = glob.replace(".", "-")
    if pattern.startswith("!"):
        glob = f"!{glob}"
    return glob if glob[:1].isalnum() and "[" not in glob else f'"{glob}"'
