"""Parse and send PromQL queries, safely replacing placeholders such as ``$namespace`` with a target's values."""

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from simian_army.core.model.entities import Target
from simian_army.core.util.text import check_length, quoted, suggest
from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.platforms.probe_server import Pairs, ProbeResponse, ProbeServer

NAMES = ("namespace", "name", "group", "node")
"""The names of the placeholders that a query may use, such as ``namespace`` for ``$namespace``."""

NEWEST = ("latency_offset", "1ms")
"""The query parameter that makes VictoriaMetrics return current values. By default, it ignores the last 30 s."""

HINT = "PromQL info:"
"""The prefix of informational messages, which are ignored. Prometheus 2.48 to 2.53 returns them as warnings."""

_PART = r"""(?P<comment>\#[^\n]*)
      | (?P<text>"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')
      | (?P<raw>`[^`]*`)
      | (?P<open>["'`].*)
      | (?P<code>[^"'`\#]+)"""
"""Splits a PromQL query into comments, string literals and the rest (``code``). ``open`` matches an unclosed string."""

_PLACEHOLDER = re.compile(r"\$([A-Za-z_][A-Za-z0-9_]*)")
_IN_LABEL_VALUE = re.compile(rf"{_PLACEHOLDER.pattern}|\$\{{([A-Za-z_][A-Za-z0-9_]*)\}}")
"""Matches a placeholder in a label's value, including ``${namespace}``.

Outside a label's value, that form belongs to ``label_replace``.
"""

_MATCH_OPERATOR = r"(?<![=!<>~])(=|!=|=~|!~)\s*$"
"""Matches a label matcher's operator at the end of a string. Does not match ``>=`` or ``==``."""

_SELF_CONTAINED = r"\[\^?[\w.:/-]+\]|(?<=.)\{\d+(?:,\d*)?\}|\\\\[.dw-]|\(\?:"
"""Matches regex syntax that is safe next to a placeholder, because it cannot change how the inserted value is read.

This covers simple character classes (``[a-z]``), repeat counts (``x{5}``), simple escapes and non-capturing groups.
"""

_UNSAFE_PATTERN = r"[\[\]{}\\]|\(\?|^[*+?]"
"""Matches syntax in a PromQL regex, such as a flag or quantifier, that could alter what placeholders match.

This pattern also matches harmless syntax such as ``[a-z]``. Before searching with it, use ``_SELF_CONTAINED`` to
replace the harmless syntax with plain text.
"""

_PATTERN_CHARACTER = r"[\\.+*?()|\[\]{}^$]"
_MATCHER = re.compile(r"""\s*[a-zA-Z_][a-zA-Z0-9_]*\s*(?:=~|!~|!=|=)\s*(?:"(?:\\.|[^"\\\n])*"|[^\s"'`{},\\\#]+)\s*""")


class Placeholder(Value):
    """A placeholder, such as ``$namespace``, inside a PromQL string literal.

    ``quote`` is the literal's quote character, and ``pattern`` is true if the literal is a regular expression.
    """

    name: str
    quote: str
    pattern: bool

    def put(self, value: str) -> str:
        """Escape a value for this placeholder, so that PromQL treats it as literal text.

        Raises:
            ValueError: the value cannot be encoded as UTF-8.
        """
        value.encode()  # raises an error for a lone surrogate
        if self.pattern:
            value = re.sub(_PATTERN_CHARACTER, r"\\\g<0>", value)
        value = value.replace("\\", "\\\\").replace("\n", "\\n")
        return value.replace(self.quote, f"\\{self.quote}")


type Part = str | Placeholder


class Query(Value):
    """A PromQL query from the configuration, parsed into literal text and placeholders such as ``$namespace``."""

    text: str
    parts: tuple[Part, ...]

    @property
    def names(self) -> frozenset[str]:
        """The names of the query's placeholders."""
        return frozenset(part.name for part in self.parts if isinstance(part, Placeholder))

    def fill(self, values: Mapping[str, str]) -> str:
        """Return the query text with each placeholder replaced by its escaped value.

        ``values`` must have an entry for every placeholder that the query uses.

        Raises:
            ValueError: a value cannot be encoded.
        """
        return "".join(part.put(values[part.name]) if isinstance(part, Placeholder) else part for part in self.parts)


def parse(text: str, names: Sequence[str] = NAMES) -> Query:
    """Parse a PromQL query with placeholders such as ``$namespace``. ``names`` lists the allowed placeholders.

    Raises:
        ValueError: a placeholder is unknown, or is placed where its value could change the query's structure.
    """
    check_length(text)
    if not text.strip():
        raise ValueError("the query is empty")
    parts: list[Part] = []
    before = ""  # the code right before a token: a placeholder is allowed only after a match operator
    for token in re.finditer(_PART, text, re.VERBOSE | re.DOTALL):
        kind = str(token.lastgroup)
        token_text = token[0]
        if kind == "open":
            raise ValueError(f"unclosed quote at character {token.start() + 1}")
        operator = re.search(_MATCH_OPERATOR, before)
        if kind == "text" and operator and _IN_LABEL_VALUE.search(token_text):
            parts += _split_at_placeholders(token_text, names, pattern="~" in operator[1])
        else:
            _refuse_placeholders(kind, token_text, names)
            parts.append(token_text)
        before = before if kind == "comment" else token_text if kind == "code" else ""
    return Query(text, tuple(parts))


def matcher(text: str) -> Query:
    """Parse an alert label matcher, such as ``severity="page"``.

    Raises:
        ValueError: the text is not a valid matcher, or has an invalid placeholder.
    """
    check_length(text)
    if not _MATCHER.fullmatch(text):
        raise ValueError(f'{quoted(text)} is not a valid matcher; use =, !=, =~ or !~, as in severity="page"')
    return parse(text)


def _split_at_placeholders(text: str, names: Sequence[str], *, pattern: bool) -> list[Part]:
    quote = text[0]
    inner = text[1:-1]
    parts: list[Part] = [quote]
    end = 0
    for place in _IN_LABEL_VALUE.finditer(inner):
        name = _check_name(place[1] or place[2], names)
        parts += [inner[end : place.start()], Placeholder(name, quote, pattern)]
        end = place.end()
    parts += [inner[end:], quote]
    literals = [part for part in parts if isinstance(part, str)]
    if pattern and any(re.search(_UNSAFE_PATTERN, re.sub(_SELF_CONTAINED, "x", part)) for part in literals):
        rule = (
            "this regex contains a quantifier, flag, escape or character class that could change what a placeholder "
            "matches"
        )
        raise ValueError(f"{quoted(text)}: {rule}; use only simple patterns, such as [a-z0-9]+")
    if any(part.endswith("\\") for part in literals):
        raise ValueError(f"{quoted(text)}: a placeholder must not follow a backslash")
    return parts


def _refuse_placeholders(kind: str, text: str, names: Sequence[str]) -> None:
    for place in _PLACEHOLDER.finditer(text):
        if kind == "code" or place[1] in names:
            where = 'as in {namespace="$namespace"}'
            raise ValueError(f"{place[0]} is allowed only inside a quoted label value, {where}")


def _check_name(name: str, names: Sequence[str]) -> str:
    if name in names:
        return name
    if prefix := next((each for each in names if name.startswith(f"{each}_")), ""):
        raise ValueError(f"unknown placeholder ${name}; write ${{{prefix}}}{name.removeprefix(prefix)}")
    known = [f"${each}" for each in names]
    hint = suggest(f"${name}", known) or f"use one of {', '.join(known)}"
    raise ValueError(f"unknown placeholder ${name}; {hint}")


KUBERNETES = "kubernetes"


def values(target: Target) -> dict[str, str]:
    """Return the values for a PromQL query's placeholders, omitting those that do not apply to the target.

    ``group`` is the workload's name: ``web`` for ``shop/Deployment/web``.
    """
    found = {
        "namespace": target.scope if target.platform == KUBERNETES else "",
        "name": target.name,
        "group": target.group.rpartition("/")[2],
        "node": node_of(target),
    }
    return {name: value for name, value in found.items() if value}


def node_of(target: Target) -> str:
    """Return the name of the target's node, or of the target itself if it is a node; empty if there is no node."""
    if target.platform != KUBERNETES:
        return ""
    return target.name if target.kind == "node" else str(target.facts.get("node") or "")


def post_query(server: ProbeServer, path: str, form: Pairs) -> ProbeResponse:
    """POST a PromQL query and return the response.

    An extra parameter makes VictoriaMetrics include its most recent samples. If the server rejects that parameter, the
    query is sent again without it.

    Raises:
        PlatformError: the server did not respond, or its response is incomplete.
    """
    response = server.post(path, [*form, NEWEST])
    if response.status == 400 and NEWEST[0].encode() in response.body:  # Google's server rejects unknown parameters
        return server.post(path, form)
    return response


def described_warnings(server: ProbeServer, warnings: Sequence[str] | None) -> str:
    """Format the warnings in a query response as one message, or return an empty string if there are none.

    A warning means that the query's result may be incomplete.
    """
    real = [warning for warning in warnings or () if not warning.startswith(HINT)]
    return f"the server returned warnings: {server.said('; '.join(real))}" if real else ""
