"""Parse YAML the way kubectl does, and record line numbers for use in error messages."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import yaml
from msgspec import Struct, field

_Loader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

DEEPEST = 200
"""The maximum nesting depth. The C parser crashes at tens of thousands of levels, and real CRDs have fewer than 100."""

MOST_VALUES = 4_000_000
"""The maximum number of keys and values in a file with its aliases expanded. Real manifests have 100,000 per MiB."""

CHARACTERS_PER_VALUE = 100
"""A long string counts as several values, because each of its aliases is processed again."""


class TooLargeError(yaml.MarkedYAMLError):
    """The file exceeds ``DEEPEST`` or ``MOST_VALUES``."""

    def __init__(self, problem: str, mark: Any) -> None:
        super().__init__(problem=problem, problem_mark=mark)


class LocatedMapping(dict[str, Any]):
    """A YAML mapping in a manifest, with the line number of each key."""

    lines: Mapping[str, int] = {}


class Items(list[Any]):
    """A list in a manifest, with the line number of each item."""

    lines: Sequence[int] = ()


def _wrong_tag(node: yaml.Node) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(
        problem=f"the value is not a valid {node.tag.rpartition(':')[2]}", problem_mark=node.start_mark
    )


class ManifestLoader(_Loader):  # type: ignore[misc]
    """A YAML loader that infers types as kubectl does. Keys, dates, times and versions such as 1.2.3 stay strings."""

    yaml_implicit_resolvers: dict[str, Any] = {}  # noqa: RUF012 - PyYAML declares it this way
    bool_values = {**_Loader.bool_values, "y": True, "n": False}  # noqa: RUF012

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:  # noqa: FBT001, FBT002 - as PyYAML calls it
        """Construct a value, raising a YAML error if it does not match its tag, as in ``!!int abc``."""
        try:
            return super().construct_object(node, deep)
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise _wrong_tag(node) from error

    def construct_section(self, node: yaml.MappingNode) -> Iterator[LocatedMapping]:
        """Construct a mapping that records the line number of each key."""
        section = LocatedMapping()
        yield section  # PyYAML fills it in later, which avoids recursion
        if not isinstance(node, yaml.MappingNode):
            raise _wrong_tag(node)
        self.flatten_mapping(node)
        keys = [self._key(key) for key, _ in node.value]
        section.update(zip(keys, (self.construct_object(value) for _, value in node.value), strict=True))
        section.lines = {name: key.start_mark.line + 1 for name, (key, _) in zip(keys, node.value, strict=True)}

    def construct_items(self, node: yaml.SequenceNode) -> Iterator[Items]:
        """Construct a list that records the line number of each item."""
        items = Items()
        yield items
        if not isinstance(node, yaml.SequenceNode):
            raise _wrong_tag(node)
        items.extend(self.construct_object(item) for item in node.value)
        items.lines = [item.start_mark.line + 1 for item in node.value]

    def _key(self, node: yaml.Node) -> str:
        if not isinstance(node, yaml.ScalarNode):
            raise yaml.MarkedYAMLError(problem="a key must be a plain string", problem_mark=node.start_mark)
        value = self.construct_object(node)
        return str(value).lower() if isinstance(value, bool) else str(node.value)


ManifestLoader.add_constructor("tag:yaml.org,2002:map", ManifestLoader.construct_section)
ManifestLoader.add_constructor("tag:yaml.org,2002:seq", ManifestLoader.construct_items)

_DIGITS = "0123456789"
# the first match wins; longer numbers are floats, because Python refuses to parse them as integers
for _tag, _text, _first in (
    ("null", "~|null|Null|NULL|", ["~", "n", "N", ""]),
    ("bool", "y|Y|yes|Yes|YES|true|True|TRUE|on|On|ON|n|N|no|No|NO|false|False|FALSE|off|Off|OFF", "yYtToOnNfF"),
    ("int", r"[-+]?(0|0b[01_]{1,60}|0o?[0-7_]{1,20}|0x[0-9a-fA-F_]{1,15}|[1-9][0-9_]{0,17})", f"-+{_DIGITS}"),
    ("float", r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?", f"-+.{_DIGITS}"),
    ("merge", "<<", "<"),
):
    ManifestLoader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"(?:{_text})$"), list(_first))


def read_documents(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the first line number and the content of each document.

    Raises:
        YAMLError: a document is invalid, or exceeds a limit. The limits are checked before it is built.
    """
    loader = ManifestLoader(text)
    expansion = _Expansion()
    try:
        for event in yaml.parse(text, _Loader):
            expansion.add(event)
            if isinstance(event, yaml.DocumentEndEvent) and loader.check_node():
                node = loader.get_node()
                yield node.start_mark.line + 1, loader.construct_document(node)
    finally:
        loader.dispose()


class _Extent(Struct):
    """The ``values`` that a node expands to, and the ``depth`` to which its collections are nested."""

    values: int
    depth: int = 0


class _Expansion(Struct):
    """Measures what a file would expand to. It reads only the parser's events, so it takes linear time.

    ``parents`` holds each open collection, with the ``total`` number of values that preceded it.
    """

    total: int = 0
    anchors: dict[str | None, _Extent] = field(default_factory=dict)
    parents: list[tuple[_Extent, int]] = field(default_factory=list)

    def add(self, event: yaml.Event) -> None:
        """Count an event, and raise ``TooLargeError`` if the file then exceeds a limit."""
        depth = 0
        if isinstance(event, yaml.ScalarEvent):
            extent = self.anchors[event.anchor] = _Extent(1 + len(event.value) // CHARACTERS_PER_VALUE)
            self.total += extent.values
        elif isinstance(event, yaml.AliasEvent):
            extent = self.anchors.get(event.anchor, _Extent(1))  # the loader reports an undefined alias
            self.total += extent.values
            depth = extent.depth
        elif isinstance(event, yaml.CollectionStartEvent):
            # An alias within the collection that it refers to would expand without end.
            extent = self.anchors[event.anchor] = _Extent(MOST_VALUES)
            self.parents.append((extent, self.total))
            self.total += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            extent, total_before = self.parents.pop()
            extent.values = self.total - total_before
            extent.depth += 1
            depth = extent.depth

        if depth and self.parents:
            parent, _ = self.parents[-1]
            parent.depth = max(parent.depth, depth)
        if len(self.parents) + depth > DEEPEST:
            problem = f"lists or mappings are nested more than {DEEPEST} levels deep"
            raise TooLargeError(problem, event.start_mark)
        if self.total > MOST_VALUES:
            problem = f"the file expands to more than {MOST_VALUES:,} keys and values"
            raise TooLargeError(problem, event.start_mark)


_NUMBER = re.compile(r"\[(\d+)\]")


def line_of(content: Any, path: str, default: int) -> int:
    """Return the line of the field at a path such as ``spec.containers[0].image``.

    If the field is missing, return the line of its closest parent, or ``default`` if no part of the path exists.
    """
    line = default
    while step := _first_step(content, path):
        key, path = step
        line = content.lines[key]
        content = content[key]
    return line


def _first_step(content: Any, path: str) -> tuple[Any, str] | None:
    """Split a field path into its first key or index and the remainder. Return None if ``content`` lacks that key."""
    if isinstance(content, Items):
        match = _NUMBER.match(path)
        if not match or int(match[1]) >= len(content):
            return None
        return int(match[1]), path[match.end() :].removeprefix(".")
    if not isinstance(content, LocatedMapping):
        return None
    keys = [key for key in content.lines if path == key or path.startswith((f"{key}.", f"{key}["))]
    key = max(keys, key=len, default=None)  # keys may have dots, such as app.kubernetes.io/name
    return None if key is None else (key, path[len(key) :].removeprefix("."))
