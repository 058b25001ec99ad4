"""Read and write YAML. The parser returns plain JSON types with line numbers, and rejects tags and aliases."""

import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from yaml.reader import ReaderError

from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.remote_user import RemoteUser, remote_user
from simian_army.core.util.text import decode

LARGEST = 1 << 20
"""The maximum file size in bytes."""

HOW_TO_WRITE = "create a configuration with `simian init -c FILE`, or pass an existing one with -c FILE"
"""The hint to show if the configuration file is missing or empty."""

DEEPEST = 50
"""The maximum nesting depth of sections and lists. A real configuration has fewer than ten levels."""

MOST_VALUES = 50_000
"""The maximum number of keys and values in a file. Without a limit, a huge file could take half a minute to parse."""

STDIN = Path("/dev/stdin")
"""The name for ``-`` in messages and in the ledger. Unlike ``-``, it can be an argument of a suggested command."""

Lines = dict[str, int]


class InputFile(NamedTuple):
    """The name and the text of a file that is read only once, since it may be a pipe."""

    path: Path
    text: str


class _Loader(yaml.SafeLoader):
    """A YAML loader that produces only JSON types and rejects tags. ``on`` and ``22:00`` are read as strings."""

    depth = count = 0

    def compose_node(self, parent: yaml.Node | None, index: Any) -> yaml.Node:
        """Compose a node, rejecting tags, deep nesting and too many values.

        Raises:
            YAMLError: the node has a tag, such as ``!shop``, or the file exceeds the maximum nesting depth
                (``DEEPEST``) or number of keys and values (``MOST_VALUES``).
        """
        event = self.peek_event()  # type: ignore[no-untyped-call]
        if getattr(event, "tag", None):
            raise yaml.MarkedYAMLError(problem="tags (!name) are not supported", problem_mark=event.start_mark)
        if self.depth > DEEPEST:
            raise yaml.MarkedYAMLError(problem="lists or mappings are nested too deeply", problem_mark=event.start_mark)
        self.count += 1
        if self.count > MOST_VALUES:
            problem = f"the file is too large (more than {MOST_VALUES} keys and values)"
            raise yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)
        self.depth += 1
        node = super().compose_node(parent, index)
        self.depth -= 1
        return node


# PyYAML follows YAML 1.1, which reads the key `on` as true, and 22:00 as a base-60 number.
_Loader.yaml_implicit_resolvers = {}
_Loader.add_implicit_resolver("tag:yaml.org,2002:null", re.compile(r"^(?:null|~|)$"), ["n", "~", ""])
_Loader.add_implicit_resolver("tag:yaml.org,2002:bool", re.compile(r"^(?:true|false)$"), list("tf"))
# longer numbers stay text: Python refuses to convert thousands of digits
_Loader.add_implicit_resolver("tag:yaml.org,2002:int", re.compile(r"^-?(?:0|[1-9][0-9]{0,17})$"), list("-0123456789"))
_Loader.add_implicit_resolver("tag:yaml.org,2002:float", re.compile(r"^-?[0-9]{1,18}\.[0-9]+$"), list("-0123456789"))

_QUOTED = "put a string in quotes if it begins with one of these characters: * & ! % @ `"
_COLON = "write keys and values as KEY: VALUE, with a space after the colon"
_TABS = "use spaces, not tabs"
_FENCE = "remove the Markdown code fence (```), or put the text in quotes"
_FIXES = (
    (r"'\t'", _TABS),
    ("'`'", _FENCE),
    ("end of stream", "add the missing closing quote"),
    ("stream end", "check for an unclosed bracket, or an unquoted string that begins with !"),
    ("cannot start any token", _QUOTED),
    ("undefined alias", _QUOTED),
    ("tags", _QUOTED),
    ("expected ' '", _QUOTED),
    ("alphabetic or numeric", _QUOTED),
    ("expected ':'", _COLON),
    ("<document start>", _COLON),
    (
        "mapping values",
        "put the string in quotes if it contains a colon, or check the previous line for a missing colon or space",
    ),
    ("another document", "keep only one YAML document in the file (--- starts a new document)"),
    ("block end", "indent this line to match the lines around it"),
)
"""Advice for parser errors, keyed by a substring of the parser's message."""

_TYPOGRAPHIC_QUOTES = tuple("\u201c\u201d\u201e\xab\xbb\u2018\u2019\u201a")
"""The "smart quotes" that word processors and chat apps substitute for plain ones."""

_INVISIBLE = re.compile(r"[\xa0\xad\u200b-\u200f\u2060\ufeff]")
"""Invisible characters that are common in text pasted from web pages and chat apps.

YAML does not treat them as whitespace.
"""

_NO_TEXT = re.compile(r"[\0\ud800-\udfff]")
"""Characters that a YAML escape can produce, but that files, HTTP headers and databases reject."""


def read(path: Path, how_to_write: str = HOW_TO_WRITE, sender: RemoteUser | None = None) -> str:
    """Return the text of a configuration file. ``how_to_write`` is the advice to show if the file is missing.

    With a ``sender``, only the files that this user of ``kubectl simian`` has sent exist.

    Raises:
        ConfigError: the file is missing, unreadable, too large or not UTF-8.
    """
    try:
        content = sender.files[str(path)] if sender else _read_start(path)
        if len(content) > LARGEST:
            problem = f"the file exceeds the {LARGEST // 1024} KiB size limit: check that this is the right file"
            raise _error(path, 0, problem)
        return decode(content)
    except (FileNotFoundError, KeyError) as error:
        raise _error(path, 0, "no such file", how_to_write) from error
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise _error(path, line, "not UTF-8 text", "save the file as UTF-8") from error
    except OSError as error:
        raise _error(path, 0, f"cannot be read: {error.strerror}") from error


def read_input(path: Path, how_to_write: str) -> InputFile:
    """Read a file that a command line names: ``-`` is stdin, and ``kubectl simian`` sends the user's own file.

    Raises:
        ConfigError: the file is missing, unreadable, too large or not UTF-8.
    """
    path = STDIN if path == Path("-") else path
    return InputFile(path, read(path, how_to_write, remote_user()))


def parse(path: Path, text: str, how_to_write: str = HOW_TO_WRITE) -> tuple[Any, Lines]:
    """Parse YAML text, and return its values and the line number of each key.

    Raises:
        ConfigError: the text is not valid YAML, or contains several documents, aliases or duplicate keys.
    """
    try:
        loader = _Loader(text)
        node = loader.get_single_node()
    except yaml.YAMLError as error:
        raise _unreadable(path, text, error) from error
    if node is None:
        raise _error(path, 1, "the file is empty", how_to_write)
    reader = _Reader(path)
    reader.read(node)
    if reader.mistakes:
        raise ConfigError(reader.mistakes)
    return loader.construct_document(node), reader.lines


def read_keys(file: Path | InputFile, how_to_write: str = HOW_TO_WRITE) -> tuple[dict[str, Any], Lines, str]:
    """Read a YAML file, and return its top-level mapping, the line number of each key, and the raw text.

    ``how_to_write`` is a hint for error messages that explains how to create a valid file.

    Raises:
        ConfigError: the file cannot be read or parsed, or does not contain a mapping.
    """
    path, text = file if isinstance(file, InputFile) else (file, read(file, how_to_write))
    values, lines = parse(path, text, how_to_write)
    if not isinstance(values, dict):
        raise _error(path, 1, "the file must contain a YAML mapping", how_to_write)
    return values, lines, text


def paste_hint(text: str, line: int) -> str:
    """Return the fix for a syntax error on this line if a fence, tab or invisible character explains it.

    This reads the text itself, because PyYAML's C parser does not name the character.
    """
    nearby_lines = text.splitlines()[max(0, line - 2) : line]
    if any(map(_INVISIBLE.search, nearby_lines)):
        return "this line or the previous one contains an invisible character; retype both lines"
    for nearby_line in reversed(nearby_lines):
        if nearby_line.lstrip().startswith("```"):
            return _FENCE
        if nearby_line.lstrip(" -").startswith("\t"):
            return _TABS
    return ""


def _read_start(path: Path) -> bytes:
    """Return just enough of a file to detect that it is too large. A pipe has no size to check beforehand."""
    if path == STDIN and sys.stdin:  # opening it again would fail for a socket
        return sys.stdin.buffer.read(LARGEST + 1)
    with path.open("rb") as file:
        return file.read(LARGEST + 1)


def _unreadable(path: Path, text: str, error: yaml.YAMLError) -> ConfigError:
    """Convert a YAML parser error to a ``ConfigError`` that gives the line number and the most likely fix."""
    if isinstance(error, ReaderError):
        line = text.count("\n", 0, error.position) + 1
        problem = f"invalid YAML: the file contains the control character {error.character:#x}"
        return _error(path, line, problem, "remove the character, or save the file as UTF-8")

    problem = str(getattr(error, "problem", None) or error)
    mark = getattr(error, "problem_mark", None)
    opened = getattr(error, "context_mark", None)  # where the unfinished quote, bracket or block begins
    if "end of stream" in problem or "stream end" in problem:  # the opening line is more helpful than the last line
        mark = opened or mark
    line = mark.line + 1 if mark else 0

    # Each of these suggestions is more specific than the one before, and replaces it.
    fix = next((fix for part, fix in _FIXES if part in problem), "")
    if opened and "expected ','" in problem:
        fix = f"add a comma, or close the bracket opened on line {opened.line + 1}"
    return _error(path, line, f"invalid YAML: {problem}", paste_hint(text, line) or fix)


class _Reader:
    """Collects the line number of each key in a document, and any YAML constructs that are not allowed."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.lines = Lines()
        self.mistakes = list[Mistake]()
        self.seen = set[int]()

    def read(self, node: yaml.Node, where: str = "") -> None:
        self.lines[where] = node.start_mark.line + 1
        if id(node) in self.seen:
            self._refuse(
                node,
                where,
                "aliases (&name, *name) are not supported",
                "replace each alias with the value that it refers to",
            )
            return
        self.seen.add(id(node))
        if isinstance(node, yaml.ScalarNode):
            self._check_text(node, where)
        if isinstance(node, yaml.SequenceNode):
            for number, item in enumerate(node.value):
                self.read(item, f"{where}[{number}]")
        if isinstance(node, yaml.MappingNode):
            self._read_keys(node, where)

    def _check_text(self, node: yaml.ScalarNode, where: str) -> None:
        if _NO_TEXT.search(node.value):
            self._refuse(node, where, "contains a control character", "remove the escape sequence")
        if node.style is None and node.value[:1] in _TYPOGRAPHIC_QUOTES:
            problem = f"{node.value[0]} is not a YAML quotation mark, so it would become part of the value"
            self._refuse(node, where, problem, 'use straight quotes (")')

    def _read_keys(self, node: yaml.MappingNode, where: str) -> None:
        known = set[str]()
        for key, value in node.value:
            if not isinstance(key, yaml.ScalarNode):
                self._refuse(key, where, "a key must be a plain string", "quote strings that begin with { or [")
                continue
            if not key.value.isprintable():
                self._refuse(key, where, "a key contains a non-printable character", "remove the character")
                continue
            key.tag = "tag:yaml.org,2002:str"
            path = f"{where}.{key.value}" if where else str(key.value)
            if key.value in known:
                self._refuse(key, path, "duplicate key", "keep only one")
            known.add(key.value)
            self.read(value, path)
            self.lines[path] = key.start_mark.line + 1

    def _refuse(self, node: yaml.Node, where: str, message: str, hint: str) -> None:
        self.mistakes.append(Mistake(str(self.path), node.start_mark.line + 1, where, message, hint))


def _error(path: Path, line: int, message: str, hint: str = "") -> ConfigError:
    return ConfigError([Mistake(str(path), line, "", message, hint)])


class _Plain(yaml.SafeDumper):
    """A dumper that repeats values instead of using anchors."""

    def ignore_aliases(self, data: Any) -> bool:
        del data
        return True


def documents(objects: Sequence[Mapping[str, Any]]) -> str:
    """Serialise the objects as YAML, with one document for each object."""
    return yaml.dump_all(objects, Dumper=_Plain, sort_keys=False, explicit_start=True, allow_unicode=True)
