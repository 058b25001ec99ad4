"""Read the variables that a service may load from ``.env`` files, and decide whether their values are certain.

A changed variable is passed in the environment, where it overrides every file. If the service would have loaded another
value, that could switch it to another database. Loaders differ in which files they read and in how they interpolate, so
a value is certain only if those differences cannot affect it.
"""

import io
import os
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, pairwise
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from dotenv.parser import parse_stream
from dotenv.variables import Variable, parse_variables

from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import decode
from simian_army.core.util.values import Value

DEFAULT_FILES = (".env", ".env.local")
MAX_BYTES = 128 * 1024
"""The limit for a file and for an interpolated value. Linux passes no longer variable to a process."""

_MAX_INTERPOLATED = 2 * MAX_BYTES
"""The limit for all interpolated values together. Without it, a small file of references can fill the memory."""

_MAX_REFERENCES = 100
"""In one value. python-dotenv needs quadratic time for references that are not closed."""

_TOO_LONG = (
    f"its value cannot be interpolated within the limits of {_MAX_REFERENCES} references and {MAX_BYTES // 1024} KiB "
    f"for each value, and {_MAX_INTERPOLATED // 1024} KiB in total"
)
_NEVER_LOADED = re.compile(
    r"(?<![a-z])(?:example|sample|template|dist|tpl|bak|backup|orig|old|swp|vault|keys|enc|encrypted|gpg)(?![a-z])|~"
)
_ENV_FILE = re.compile(r"\.env(?:[._-].*)?|.+\.env")
_PATH = re.compile(r"[\w./-]{1,255}")
_FILE_VARIABLES = ("DOTENV_CONFIG_PATH", "ENV_FILE", "UV_ENV_FILE", "PIPENV_DOTENV_LOCATION")
_BARE_REFERENCE = re.compile(r"\$([A-Za-z_]\w*)")
_SHELL_SYNTAX = re.compile(r"\$[\w({$]|`")
_SINGLE_QUOTED = re.compile(r"[^=]*=\s*'")
_NAME = re.compile(r"[\w.-]+")
_LEADING_NAME = re.compile(r"[^\w#]*(?:(?:export|declare|readonly|set|setenv|unset|env)[\s:]+(?:-\w+\s+)?)?([\w.-]+)")
"""Finds the name in ``URL: x``, ``unset URL``, ``declare -x URL=x`` and ``$env:URL = x``, but not in a comment."""


class VariableDefinition(NamedTuple):
    """A variable's definition. ``text`` is its value before interpolation, or the whole line unless it is parsed."""

    file: str
    number: int
    name: str
    text: str
    is_single_quoted: bool = False
    is_parsed: bool = True

    def mistake(self, message: str, suggestion: str) -> Mistake:
        """Return an error at this line, which does not show the value."""
        return Mistake(self.file, self.number, self.name, message, suggestion)


class FileVariables(Value):
    """The variables in the files that are not exported.

    - ``files``: the interpolated values in each file, by its name. Later files take precedence.
    - ``doubts``: why the service might load another value, by variable.
    - ``assumed``: the definitions of each variable that is not in a file that the user has chosen.
    - ``unreadable``, ``unparsed``: the files and the lines that would provide values, but were skipped.
    """

    files: Mapping[str, Mapping[str, str]] = {}
    doubts: Mapping[str, Mistake] = {}
    assumed: Mapping[str, Sequence[VariableDefinition]] = {}
    unreadable: Sequence[Mistake] = ()
    unparsed: Sequence[VariableDefinition] = ()

    @property
    def values(self) -> dict[str, str]:
        """The value of each variable."""
        return {name: value for values in self.files.values() for name, value in values.items()}

    def file_of(self, name: str) -> str:
        """Return the file that a variable's value comes from; empty if none defines it."""
        return next((file for file in reversed(list(self.files)) if name in self.files[file]), "")


def read_env_files(
    folder: Path, chosen: Sequence[Path], words: Sequence[str], exported: Mapping[str, str]
) -> FileVariables:
    """Read the default files in ``folder``, those that the command's ``words`` name, and the ``chosen`` ones.

    Files such as ``.env.development`` provide no values, but can contradict them. Only a chosen file settles that.

    Raises:
        ConfigError: a chosen file cannot be read.
    """
    likely = list(dict.fromkeys((*DEFAULT_FILES, *_named_in(words))))
    candidates, unreadable = _read_existing(folder, (*likely, *_other_files(folder, words, exported)))
    settled: dict[str, list[VariableDefinition]] = {}
    for file in chosen:
        settled |= group_by(_read(folder, str(file)), lambda line: line.name)
    definitions = candidates | settled
    order = list(dict.fromkeys((*likely, *map(str, chosen))))
    lines = [line for line in chain.from_iterable(definitions.values()) if line.file in order]
    parsed = [line for line in lines if line.is_parsed]
    variables = dict(exported)
    files = defaultdict[str, dict[str, str]](dict)
    assumed = defaultdict[str, list[VariableDefinition]](list)
    doubts = _unparsed(definitions)
    room = _MAX_INTERPOLATED
    for line in sorted(parsed, key=lambda line: (order.index(line.file), line.number)):
        value = _interpolate(line, variables, min(room, MAX_BYTES))
        if value and value != line.text:
            room -= len(value)
        if doubt := _find_doubt(line, value, definitions, exported, doubts):
            doubts.setdefault(line.name, doubt)
        elif unreadable and line.name not in settled:
            doubts[line.name] = unreadable[0]
        if line.name in exported:
            continue
        variables[line.name] = value or ""
        files[line.file][line.name] = line.text if value is None else value
        if line.name not in settled:
            assumed[line.name].append(line)
    return FileVariables(
        files,
        {name: doubt for name, doubt in doubts.items() if name not in exported},
        dict(assumed),
        unreadable=[mistake for mistake in unreadable if mistake.file in order],
        unparsed=[line for line in lines if not line.is_parsed and line.name not in exported],
    )


def _named_in(words: Sequence[str]) -> Iterator[str]:
    """Yield the files in options such as that of ``node --env-file=dev.env``."""
    for word, following in pairwise((*words, "")):
        option, _, value = word.partition("=")
        if option in ("--env-file", "--env-file-if-exists"):
            yield str(Path(value or following))


def _other_files(folder: Path, words: Sequence[str], exported: Mapping[str, str]) -> Iterator[str]:
    """Yield the files that the service might load instead, as with ``dotenv -e FILE`` or ``npm --prefix api start``."""
    names = sorted(path.name for path in folder.glob("*.env*"))
    yield from (name for name in names if _ENV_FILE.fullmatch(name) and not _NEVER_LOADED.search(name))
    yield from (exported[name] for name in _FILE_VARIABLES if name in exported)
    for path in map(Path, _PATH.findall(" ".join(words))):
        if _ENV_FILE.fullmatch(path.name):
            yield str(path)
        elif not path.is_absolute():
            yield from (str(parent / name) for parent in (path, *path.parents) for name in DEFAULT_FILES)


def _read_existing(folder: Path, files: Sequence[str]) -> tuple[dict[str, list[VariableDefinition]], list[Mistake]]:
    """Return the definitions of each variable, and the problems of the files that cannot be read."""
    candidates = defaultdict[str, list[VariableDefinition]](list)
    unreadable: list[Mistake] = []
    for file in dict.fromkeys(files):
        try:
            # A virtual environment is often called .env too.
            for line in _read(folder, file) if os.path.isfile(folder / file) else ():  # noqa: PTH113 - never raises
                candidates[line.name].append(line)
        except ConfigError as error:
            unreadable += error.mistakes
    return candidates, unreadable


def _read(folder: Path, file: str) -> list[VariableDefinition]:
    """Return the last definition of each variable, and the lines that name a variable but cannot be parsed."""
    parsed = {}
    unparsed: list[VariableDefinition] = []
    for name, text, (original, first), has_error in parse_stream(io.StringIO(_read_text(folder, file), newline=None)):
        if has_error or (name and not _NAME.fullmatch(name)):  # python-dotenv takes URL+=x for a variable "URL+"
            unparsed += _named_in_unparsed(file, first, original)
        elif name and text is not None:
            number = first + original.removesuffix(original.lstrip()).count("\n")
            parsed[name] = VariableDefinition(file, number, name, text, bool(_SINGLE_QUOTED.match(original)))
    return [*parsed.values(), *unparsed]


def _named_in_unparsed(file: str, first: int, text: str) -> Iterator[VariableDefinition]:
    """Yield the variable that each line names. After a stray quote, the text has several lines."""
    for number, line in enumerate(text.split("\n"), first):
        if match := _LEADING_NAME.match(line):
            yield VariableDefinition(file, number, match[1], line, is_parsed=False)


def _unparsed(definitions: Mapping[str, Sequence[VariableDefinition]]) -> dict[str, Mistake]:
    """Return a doubt for each line that we skip, but another loader may accept, as Node's does ``NAME: value``."""
    problem = "this line cannot be parsed, so the service might load another value"
    return {
        line.name: line.mistake(problem, f"write it as {line.name}=VALUE, or remove it")
        for line in chain.from_iterable(definitions.values())
        if not line.is_parsed
    }


def _read_text(folder: Path, file: str) -> str:
    def error(problem: str) -> ConfigError:
        suggestion = "export the dependency's address, or name a text file of NAME=value lines with --env-file"
        return ConfigError([Mistake(file, 0, "", problem, suggestion)])

    try:
        if not (folder / file).is_file():  # opening a pipe could block forever
            raise error("does not exist, or is not a regular file")
        with (folder / file).open("rb") as stream:
            content = stream.read(MAX_BYTES + 1)
    except OSError as cause:
        raise error(f"cannot be read: {cause.strerror}") from cause
    if len(content) > MAX_BYTES:
        raise error(f"is larger than {MAX_BYTES // 1024} KiB")
    try:
        text = decode(content, errors="surrogateescape")  # the process then receives the same bytes
    except UnicodeError as cause:
        raise error("is not a text file") from cause
    if "\0" in text:
        raise error("is not a text file")
    return text


def _interpolate(line: VariableDefinition, variables: Mapping[str, str], limit: int) -> str | None:
    """Return the most likely value, or None if its references are too many, or make it longer than ``limit``."""
    text = line.text if line.is_single_quoted else _BARE_REFERENCE.sub(r"${\1}", line.text)
    if "${" not in text:
        return text
    if text.count("${") > _MAX_REFERENCES:
        return None
    parts = [part.resolve(variables) for part in parse_variables(text)]
    return "".join(parts) if sum(map(len, parts)) <= limit else None


def _find_doubt(
    line: VariableDefinition,
    value: str | None,
    definitions: Mapping[str, Sequence[VariableDefinition]],
    exported: Mapping[str, str],
    doubts: Mapping[str, Mistake],
) -> Mistake | None:
    """Return why the service might not arrive at a line's interpolated ``value``, given the earlier ``doubts``."""
    for other in definitions[line.name]:
        if other.text != line.text:
            return _disagreement(line, other)
    if value is None:
        return _needs_export(line, _TOO_LONG)
    if not _is_unambiguous(line, definitions, exported, doubts):
        return _needs_export(line, "its value depends on how the service interpolates variables")
    return None


def _is_unambiguous(
    line: VariableDefinition,
    definitions: Mapping[str, Sequence[VariableDefinition]],
    exported: Mapping[str, str],
    doubts: Mapping[str, Mistake],
) -> bool:
    """Return whether every loader that interpolates would arrive at the same value."""

    def has_one_value(reference: Variable) -> bool:
        defined = definitions.get(reference.name, ())
        if not all(definition.is_parsed for definition in defined):
            return False
        if reference.name in exported:  # some loaders interpolate the file's value, and others the exported one
            texts = {exported[reference.name], *(each.text for each in defined)}
        elif not defined:
            return reference.default is not None and "$" not in reference.default
        elif reference.name in doubts or not any(each.file == line.file and each < line for each in defined):
            return False
        else:
            texts = {each.text for each in defined}
        # A shell replaces an empty value with the default, but python-dotenv does not.
        return len(texts) == 1 and not (reference.default and "" in texts)

    if line.is_single_quoted:  # python-dotenv interpolates even there
        return "${" not in line.text
    return "\\$" not in line.text and all(
        has_one_value(part) if isinstance(part, Variable) else not _SHELL_SYNTAX.search(part.resolve({}))
        for part in parse_variables(line.text)
    )


def _needs_export(line: VariableDefinition, problem: str) -> Mistake:
    return line.mistake(problem, f"export {line.name} with the value that the service should use")


def _disagreement(line: VariableDefinition, other: VariableDefinition) -> Mistake:
    return line.mistake(
        f"has a different value in {other.file}:{other.number}",
        f"name the file that the service uses, with --env-file {quote(line.file)} or --env-file {quote(other.file)}",
    )
