"""Recognise SQL that only reads, so that a route without writes needs no demotion. In doubt, a statement may write."""

from __future__ import annotations  # noqa: TID251

import re

# MySQL executes a comment that begins with an exclamation mark.
_LITERAL_OR_COMMENT = re.compile(rb"'[^']*'|--[^\n]*|/\*(?!!).*?(?:\*/|\Z)", re.DOTALL)
_READING_COMMAND = re.compile(
    rb"\A[\s(]*(?:\Z|(?:select|with|show|values|table|begin|start|commit|end|rollback|savepoint|release|set|reset"
    rb"|discard|deallocate|close|use|listen|unlisten)\b)"
)
_WRITING_CLAUSE = re.compile(rb"\b(?:insert|update|delete|merge|into|share)\b")

_BEFORE_PARENTHESIS = re.compile(rb'(?<![\w"`])([\w"`]+)\s*\(')
_KEYWORD_OR_READING_FUNCTION = re.compile(
    rb"select|from|join|where|and|or|not|in|exists|any|all|as|on|using|by|having|when|then|else|over|filter|union"
    rb"|values|distinct|lateral|limit|offset|cast|numeric|decimal|varchar|char|count|sum|avg|min|max|coalesce|nullif"
    rb"|ifnull|if|lower|upper|concat|length|round|abs|now|date|date_trunc|extract|row_number|random|rand|sleep|version"
    rb"|like|between|case|convert|convert_tz|database|current_\w+|set_config|generate_series|unnest|(?:pg|to|json|jsonb|array|string)_\w+"
)


def may_write(sql: bytes) -> bool:
    """Return False if these statements are known to only read. Any unfamiliar function may write."""
    code = _LITERAL_OR_COMMENT.sub(b" ", sql).lower()
    if _WRITING_CLAUSE.search(code):
        return True
    if not all(map(_READING_COMMAND.match, code.split(b";"))):
        return True
    return not all(map(_KEYWORD_OR_READING_FUNCTION.fullmatch, _BEFORE_PARENTHESIS.findall(code)))
