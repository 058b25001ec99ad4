"""Parse tag queries, such as ``app=shop,tier in (a,b)``.

AWS evaluates part of each query as a server-side filter, and the rest is evaluated locally.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from simian_army.core.model.tag_spellings import spellings, usual_tags
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import check_length, quoted
from simian_army.core.util.values import Value

_KEY = r'(?:"[^"]*"|[^\s,()"!=]+)'
_VALUE = r'(?:"[^"]*"|[^\s,()"]*)'
_ITEM = r'(?:"[^"]*"|[^\s,()"]+)'
_REQUIREMENT = rf"""(?x)\s*(?:
        !\s*(?P<absent>{_KEY})
      | (?P<key>{_KEY})\s*(?P<sign>==|=|!=)\s*(?P<value>{_VALUE})
      | (?P<one>{_KEY})\s+(?P<set>in|notin)\s*\(\s*(?P<values>{_ITEM}(?:\s*,\s*{_ITEM})*)\s*\)
      | (?P<there>{_KEY})
    )\s*(?P<end>,|$)"""
_WILD = r"([*?])"
_MAX_VALUES = 200  # the maximum that AWS accepts in one filter


class TagRequirement(Value):
    """A requirement that the tag ``key`` has one of ``values``, or any value if ``values`` is None.

    ``wanted=False`` negates the requirement.
    """

    key: str
    values: frozenset[str] | None
    wanted: bool = True


def parse(query: str) -> tuple[TagRequirement, ...]:
    """Parse a tag query, such as ``app=shop,tier in (a,b),env!=prod,team,!x``, into its requirements.

    A resource matches only if it meets all of them.

    As in Kubernetes, ``!=`` and ``notin`` also match if the tag is missing. Keys and values that contain spaces, commas
    or parentheses must be in double quotes, as must keys that contain ``=`` or ``!``.

    Raises:
        PlatformError: the query has a syntax error.
    """
    try:
        check_length(query)
    except ValueError as error:
        raise PlatformError(f"aws: invalid tag query: {error}") from error
    needs: list[TagRequirement] = []
    position = 0
    more = bool(query.strip())
    while more:
        match = re.compile(_REQUIREMENT).match(query, position)
        need = _parse_requirement(match) if match else None
        if match is None or need is None:
            raise PlatformError(
                f"aws: cannot parse the tag query {quoted(query)} at {quoted(query[position:].strip())}; "
                "use key=value, key!=value, key in (a,b), key notin (a,b), key or !key, "
                "and put double quotes around text with spaces or commas"
            )
        needs.append(need)
        position = match.end()
        more = match["end"] == ","
    return tuple(needs)


def holds(needs: Sequence[TagRequirement], tags: Mapping[str, str]) -> bool:
    """Return whether the tags meet all requirements. Matching is case-sensitive and has no wildcards."""
    tags = usual_tags(tags)
    return all(_has_tag(need, tags) is need.wanted for need in needs)


def filters(needs: Sequence[TagRequirement], *, wild: bool, is_literal: bool = False) -> list[dict[str, Any]]:
    """Convert the requirements to AWS API filters. The filters may match too many resources, but never too few.

    Set ``wild`` if the service treats ``*`` and ``?`` in values as wildcards. Those characters are then escaped.
    Our own tags match in both spellings, unless the requirements are to be taken literally.
    """
    filters_by_name: dict[str, list[str]] = {}
    for need in needs:
        keys = (need.key,) if is_literal else spellings(need.key)
        if need.values is None or len(keys) > 1:  # a filter for a value can name only one key
            name = "tag-key"
            values = sorted(keys)
        else:
            name = f"tag:{need.key}"
            values = sorted(need.values)
        # AWS does not document how it combines two filters with the same name, so the second is checked locally.
        if need.wanted and name not in filters_by_name and _can_filter(values, wild=wild):
            filters_by_name[name] = [re.sub(_WILD, r"\\\1", value) if wild else value for value in values]
    return [{"Name": name, "Values": values} for name, values in filters_by_name.items()]


def tag_is(key: str, value: str) -> TagRequirement:
    """Return a requirement that the tag has exactly this value."""
    return TagRequirement(key, frozenset({value}))


def _parse_requirement(found: re.Match[str]) -> TagRequirement | None:
    if found["absent"]:
        need = TagRequirement(_unquote(found["absent"]), None, wanted=False)
    elif found["there"]:
        need = TagRequirement(_unquote(found["there"]), None)
    elif found["key"]:
        need = TagRequirement(
            _unquote(found["key"]), frozenset({_unquote(found["value"])}), wanted=found["sign"] != "!="
        )
    else:
        values = frozenset(_unquote(item) for item in re.findall(_ITEM, found["values"]))
        need = TagRequirement(_unquote(found["one"]), values, wanted=found["set"] == "in")
    return need if need.key else None


def _has_tag(need: TagRequirement, tags: Mapping[str, str]) -> bool:
    key = spellings(need.key)[0]
    return key in tags and (need.values is None or tags[key] in need.values)


def _can_filter(values: Sequence[str], *, wild: bool) -> bool:
    # AWS does not document how to escape a backslash, nor what an empty value matches, so these are not sent
    strange = "\\" if wild else "\\*?"
    return len(values) <= _MAX_VALUES and all(values) and not any(set(strange) & set(value) for value in values)


def _unquote(text: str) -> str:
    return text[1:-1] if text.startswith('"') else text
