"""Load simian.yaml and report all of its errors together, each with file, line, key and a suggestion."""

import errno
import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from simian_army.config.journeys import TextWithSecrets
from simian_army.config.mistakes import line_of, locate
from simian_army.config.model import LocatedError, Vet, fields_of, keys_of
from simian_army.config.monkey_section import MonkeySection
from simian_army.config.reading import allow_any_plugin, read_section
from simian_army.config.schema import SHORTEST_KEY, Settings
from simian_army.config.yaml_text import LARGEST, InputFile, Lines, read, read_keys
from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.text import decode
from simian_army.core.util.values import Value, replace

_REFERENCE = re.compile(r"\$\{(env|file):([^}]*)\}")
"""A reference to a secret in an environment variable or a file."""
_PLACEHOLDER = "x" * 32
"""Takes the place of a secret that was not read, so that the rest of the file is still checked."""
_SHELL_VARIABLE = re.compile(r"\$\{(\w+)\}")
_FLEET_KEY = re.compile(r"key|earlier_keys\[\d+\]")
_SECRET_KEY = re.compile(rf"{_FLEET_KEY.pattern}|ledger|observe\.token|serve\.token")
"""The keys that hold secrets.

A shell-style ``${NAME}`` is rejected in these keys. It is never expanded, so the literal text would become the secret.
"""
_TOP_LEVEL_KEY = re.compile(r"(\w+)(?:\[(\d+)\])?")
_JOURNEYS_SECTION = re.compile(r"^journeys:.*(?:\n(?:[ \t\r#].*)?$)*", re.MULTILINE)
"""The key, and the indented lines, empty lines and comments that follow it."""
_NOTIFIER_PARAMETER = re.compile(r"notices\[\d+\]\.with\.")
_STEP_TEXT = re.compile(r"journeys\.[^.]+\.steps\[\d+\]($|\.(request|headers|form|json|contains)\b)")
_FILTER = re.compile(r"(monkeys|immune\.watch)\[\d+\]\.select\.")
"""The keys of a ``select`` section. A blank reference would turn a filter off, or ``${env:APP}*`` into ``*``."""
_SCOPE = re.compile(r"(platforms\.kubernetes\.namespaces|platforms\.aws\.(regions|accounts)|safety\.protected)\b")
"""The keys that limit the whole fleet's reach. A blank reference in one is an error, but must not prevent a revert."""
_TO_REVERT = frozenset({"fleet", "key", "ledger", "platforms", "leader", "halt", "watchdog", "personal"})
"""The sections that are needed to find and revert active faults."""


class LoadedConfig(Value):
    """A configuration that has been loaded and validated.

    ``digest`` is the SHA-256 hash of its values, excluding secrets. ``secrets`` lists the files that the secrets were
    read from; call ``with_new_secrets`` to read those files again. ``warnings`` has the errors that were tolerated.
    """

    settings: Settings
    file: Path
    digest: str
    lines: Lines
    secrets: tuple[Path, ...] = ()
    _document: _Document | None = None
    warnings: tuple[Mistake, ...] = ()

    __repr__ = object.__repr__  # the default repr would expose secrets

    def with_new_secrets(self) -> LoadedConfig:
        """Return the same configuration with its secrets reloaded from their files.

        Raises:
            ConfigError: a secret cannot be read, or its value is not allowed.
        """
        return self._document.validate() if self._document else self

    def mistake(self, path: str, message: str, suggestion: str = "") -> Mistake:
        """Return a configuration error for the key at ``path``, with its file and line number."""
        return Mistake(str(self.file), line_of(self.lines, path), path, message, suggestion)

    @contextmanager
    def locating(self) -> Iterator[None]:
        """Add any missing file name and line number to a ``ConfigError`` from the ``with`` block, and re-raise it."""
        try:
            yield
        except ConfigError as error:
            mistakes = [
                mistake if mistake.line else self.mistake(mistake.path, mistake.message, mistake.suggestion)
                for mistake in error.mistakes
            ]
            raise ConfigError(mistakes) from error


def load(path: Path, vet: Vet = allow_any_plugin) -> LoadedConfig:
    """Read a config file.

    Raises:
        ConfigError: the file is invalid. The message lists every error.
    """
    return _read(path, vet).validate()


def load_for_reading(path: Path, vet: Vet = allow_any_plugin) -> LoadedConfig:
    """Read a config file for a command that sends no notifications and makes no visits.

    The secret references in notifiers and in journeys' steps are left unresolved, and parameter validation is skipped
    for any notifier that has such a reference.

    Raises:
        ConfigError: the rest of the file is invalid. The message lists every error.
    """

    def vet_unless_unresolved(kind: str, name: str, arguments: Mapping[str, Any], on: str = "") -> object:
        is_unresolved = kind == "notifier" and _REFERENCE.search(str(arguments))
        return None if is_unresolved else vet(kind, name, arguments, on)

    return replace(_read(path, vet_unless_unresolved), sends_notices=False).validate()


def load_monkeys(path: Path, vet: Vet = allow_any_plugin) -> tuple[MonkeySection, ...]:
    """Read only the monkeys from a config file, for offline commands that may have no access to secrets.

    An unreadable secret is not an error here: the monkey or section that refers to it is skipped.

    Raises:
        ConfigError: the rest of the file is invalid.
    """
    return _read(path, vet).monkeys()


def load_offline(file: InputFile, vet: Vet) -> tuple[LoadedConfig | None, list[str]]:
    """Validate a configuration without reading any secret. Each reference is replaced with a placeholder.

    A notifier's references stay as they are, so ``vet`` must not check the values of its parameters.

    If some keys do not accept a placeholder, return those keys instead of the configuration.

    Raises:
        ConfigError: another part of the file is invalid.
    """
    values, lines, text = read_keys(file)
    mistakes = list[Mistake]()
    skipped = list[str]()
    resolved = _ReferenceResolver(file.path, lines, mistakes, sends_notices=False, skipped=skipped).resolve(values)
    loaded = None
    unresolved = list[str]()
    try:
        loaded = _Document(file.path, text, resolved, lines, vet, sends_notices=False).validate()
    except ConfigError as error:
        unresolved = [mistake.path for mistake in error.mistakes if _is_about(mistake.path, skipped)]
        mistakes += [mistake for mistake in error.mistakes if mistake.path not in unresolved]
    if mistakes:
        raise ConfigError(mistakes)
    return loaded, unresolved


def load_for_serving(path: Path) -> LoadedConfig:
    """Load just the sections that the canary comparison server needs.

    These are ``comparisons``, ``serve`` and, for CloudWatch, ``platforms.aws``. All other sections are ignored, and may
    be omitted from the file.

    Raises:
        ConfigError: these sections are invalid, a key is unknown, or there is no comparison.
    """
    document = _read(path, allow_any_plugin)
    ignored_keys = keys_of(fields_of(Settings).values()) - {"comparisons", "serve"}
    platforms = document.values.get("platforms")
    aws = platforms.get("aws") if isinstance(platforms, dict) else None
    stand_ins = {  # the schema requires these keys
        "fleet": "serve",
        "key": "-" * SHORTEST_KEY,
        "platforms": {"aws": aws} if aws else {"toxiproxy": {"embedded": True}},
    }
    values = {key: value for key, value in document.values.items() if key not in ignored_keys}
    loaded = replace(document, values=values | stand_ins).validate()
    if not loaded.settings.comparisons:
        hint = f"see {manual_page('guides/releases.md#judge-canaries')}"
        raise ConfigError([loaded.mistake("comparisons", "no comparisons are configured", hint)])
    return loaded


def load_for_revert(path: Path, vet: Vet = allow_any_plugin) -> tuple[LoadedConfig, tuple[Mistake, ...]]:
    """Read a configuration for reverting faults, tolerating errors in the sections that a revert does not need.

    Invalid monkeys and sections are dropped until the rest is valid. Only the errors from the first validation are
    returned, because dropping those parts may itself cause more errors.

    Raises:
        ConfigError: a section that a revert needs is invalid.
    """
    document, syntax_errors = _read_despite_journeys(path, vet)
    document = replace(document, allows_blank_scopes=True)
    mistakes: tuple[Mistake, ...] = ()
    while True:
        try:
            loaded = document.validate()
        except ConfigError as error:
            mistakes = mistakes or error.mistakes
            document = replace(document, values=_without(document.values, error))
        else:
            return loaded, (*syntax_errors, *mistakes, *loaded.warnings)


class _Document(Value):
    """A parsed YAML file, with the line number of each value."""

    path: Path
    text: str
    values: dict[str, Any]
    lines: Lines
    vet: Vet
    sends_notices: bool = True
    allows_blank_scopes: bool = False

    def validate(self) -> LoadedConfig:
        """Insert the secrets and validate the settings. Raise one ``ConfigError`` that lists every error."""
        path = self.path
        lines = self.lines
        mistakes = list[Mistake]()  # the resolver adds an error for each reference that it cannot read
        warnings = list[Mistake]()
        tolerated = warnings if self.allows_blank_scopes else None
        resolved = _ReferenceResolver(path, lines, mistakes, self.sends_notices, tolerated).resolve(self.values)
        try:
            settings = read_section(Settings, resolved, self.vet)
        except LocatedError as error:
            # A key with an unreadable secret already has an error, so do not report it twice.
            unreadable = [mistake.path for mistake in mistakes]
            located = locate(error, path, lines)
            mistakes += [mistake for mistake in located if not _is_about(mistake.path, unreadable)]
        if mistakes:
            raise ConfigError(sorted(mistakes, key=lambda mistake: mistake.line))

        without_secrets = json.dumps(settings.model_dump(), sort_keys=True)
        digest = hashlib.sha256(without_secrets.encode()).hexdigest()
        secret_files = tuple(path.parent / name for kind, name in _REFERENCE.findall(self.text) if kind == "file")
        return LoadedConfig(settings, path, digest, lines, secret_files, self, tuple(warnings))

    def monkeys(self) -> tuple[MonkeySection, ...]:
        """Validate the file and return its monkeys, skipping any monkey or section with an unreadable secret."""
        unreadable = list[Mistake]()  # the resolver adds an error for each reference that it cannot read
        resolved = _ReferenceResolver(self.path, self.lines, unreadable).resolve(self.values)
        left_out = {_part_of(mistake.path) for mistake in unreadable}  # such as "safety" or "monkeys[0]"
        try:
            read_section(Settings, resolved, self.vet)  # only to find errors in the other parts
        except LocatedError as error:
            located = locate(error, self.path, self.lines)
            mistakes = [mistake for mistake in located if _part_of(mistake.path) not in left_out]
            if mistakes:
                raise ConfigError(mistakes) from error

        if "monkeys" in left_out:  # the whole list is an unreadable reference
            return ()
        entries = resolved.get("monkeys", ())
        readable = [entry for number, entry in enumerate(entries) if f"monkeys[{number}]" not in left_out]
        return tuple(read_section(MonkeySection, entry, self.vet) for entry in readable)


def _read(path: Path, vet: Vet) -> _Document:
    values, lines, text = read_keys(path)
    return _Document(path, text, values, lines, vet)


def _read_despite_journeys(path: Path, vet: Vet) -> tuple[_Document, tuple[Mistake, ...]]:
    """Read a file, or else the file without its ``journeys`` section, together with that section's YAML errors.

    Steps are full of braces and backslashes, and one missing pair of quotes makes the whole file invalid YAML.
    """
    text = read(path)
    try:
        values, lines, _ = read_keys(InputFile(path, text))
    except ConfigError as error:
        text = _JOURNEYS_SECTION.sub(lambda section: "\n" * section[0].count("\n"), text)  # keeps the line numbers
        values, lines, _ = read_keys(InputFile(path, text))
        return _Document(path, text, values, lines, vet), error.mistakes
    return _Document(path, text, values, lines, vet), ()


def _without(values: dict[str, Any], error: ConfigError) -> dict[str, Any]:
    """Return a copy of the configuration's values without the parts that ``error`` reports as invalid.

    An error under ``monkeys[0]`` drops that one monkey, while an error under ``safety`` drops the whole section.
    ``error`` is re-raised if a part cannot be dropped, for example because reverts need it.
    """
    remaining = dict(values)
    for mistake in error.mistakes:
        where = _TOP_LEVEL_KEY.match(mistake.path)
        if not where or _is_to_revert(mistake.path):
            raise error
        key, index = where.groups()
        if key not in values:
            raise error

        section = remaining.get(key)
        if index and isinstance(section, list):
            # Leave a None for now, so that the other errors' indexes stay valid.
            remaining[key] = [None if number == int(index) else item for number, item in enumerate(section)]
        else:
            remaining.pop(key, None)
    return {key: _without_gaps(section) for key, section in remaining.items()}


def _without_gaps(section: Any) -> Any:
    """Return a list without its None items, or any other value unchanged."""
    if not isinstance(section, list):
        return section
    return [item for item in section if item is not None]


def _part_of(path: str) -> str:
    """Return the top-level section or list item, such as ``safety`` or ``monkeys[0]``, that contains ``path``."""
    where = _TOP_LEVEL_KEY.match(path)
    return where[0] if where else ""


def _is_about(path: str, keys: Iterable[str]) -> bool:
    """Return whether a validation error at ``path`` concerns one of the configuration keys in ``keys``.

    It does if ``path`` is the key itself, a section that contains the key, or an item in the key's list.
    """
    for key in keys:
        is_key_or_parent = f"{key}.".startswith((f"{path}.", f"{path}["))
        is_item = path.startswith(f"{key}[")
        if is_key_or_parent or is_item:
            return True
    return False


def _is_to_revert(path: str) -> bool:
    """Return whether the given configuration key is in a section that is needed to revert faults."""
    where = _TOP_LEVEL_KEY.match(path)
    return where is not None and where[1] in _TO_REVERT


def insert_secrets(path: Path, lines: Lines, value: Any, where: str) -> Any:
    """Return ``value`` with each ``${env:NAME}`` and ``${file:PATH}`` replaced by the secret that it refers to.

    ``where`` is the value's key path in the file.

    Raises:
        ConfigError: a secret cannot be read.
    """
    mistakes = list[Mistake]()
    inserted = _ReferenceResolver(path, lines, mistakes).resolve(value, where)
    if mistakes:
        raise ConfigError(mistakes)
    return inserted


class _ReferenceResolver(Value):
    """Replaces ``${env:NAME}`` and ``${file:PATH}`` with their values, and adds any failures to ``mistakes``.

    If there is a list of ``tolerated`` errors, a blank reference in the fleet's scope is added to that instead. If
    there is a list of ``skipped`` keys, nothing is read, and each key with a reference is added to it.
    """

    path: Path
    lines: Lines
    mistakes: list[Mistake]
    sends_notices: bool = True
    tolerated: list[Mistake] | None = None
    skipped: list[str] | None = None

    def resolve(self, value: Any, where: str = "") -> Any:
        if isinstance(value, dict):
            return {key: self.resolve(item, f"{where}.{key}" if where else str(key)) for key, item in value.items()}
        if isinstance(value, list):
            return [self.resolve(item, f"{where}[{number}]") for number, item in enumerate(value)]
        return self._resolve_text(value, where) if isinstance(value, str) else value

    def _resolve_text(self, value: str, where: str) -> str:
        if _SECRET_KEY.fullmatch(where) and (bare := _SHELL_VARIABLE.search(value)):
            hint = f"use ${{env:{bare[1]}}} or ${{file:PATH}}"
            return self._mistake(where, f"{bare[0]} is not a valid secret reference and would not be expanded", hint)
        if not self.sends_notices and _NOTIFIER_PARAMETER.match(where):
            return value
        if _STEP_TEXT.match(where):
            text = TextWithSecrets(value)
            references = _REFERENCE.finditer(value) if self.sends_notices else ()
            text.secrets = {match[0]: self._read(match, where) for match in references}
            return text
        return _REFERENCE.sub(lambda match: self._read(match, where), value)

    def _read(self, match: re.Match[str], where: str) -> str:
        if self.skipped is not None:
            self.skipped.append(where)
            return _PLACEHOLDER
        try:
            secret = _read_secret(match[1], match[2], self.path.parent)
            if not secret.strip():
                self._check_blank(match[0], where)
            # A Secret created with `echo` ends with a newline. Existing marks are signed with a fleet key that keeps
            # the newline if it came from a variable, and drops it if it came from a file.
            return secret if _FLEET_KEY.fullmatch(where) else secret.rstrip("\r\n")
        except KeyError:
            return self._mistake(
                where, f"{match[0]} is not set", "set the environment variable before you start simian"
            )
        except UnicodeDecodeError:
            return self._mistake(where, f"{match[0]} is not UTF-8 text", "check the path")
        except OSError as error:
            hint = "check that the file is readable by the current user"
            if isinstance(error, FileNotFoundError):  # `simian init` creates a key only with a new configuration
                how = " (for a new fleet, generate a key with `openssl rand -hex 32`)" if where == "key" else ""
                hint = f"create the file{how}"
            return self._mistake(where, f"{match[0]} cannot be read: {error.strerror}", hint)

    def _check_blank(self, reference: str, where: str) -> None:
        problem = f"{reference} is empty, so faults could reach more than intended"
        mistake = Mistake(str(self.path), line_of(self.lines, where), where, problem, "give it a value, or remove it")
        if _SCOPE.match(where) and self.tolerated is not None:
            self.tolerated.append(mistake)
        elif _SCOPE.match(where) or _FILTER.match(where):
            self.mistakes.append(mistake)

    def _mistake(self, where: str, message: str, hint: str) -> str:
        self.mistakes.append(Mistake(str(self.path), line_of(self.lines, where), where, message, hint))
        return _PLACEHOLDER


def _read_secret(kind: str, name: str, folder: Path) -> str:
    if kind == "env":
        return os.environ[name]
    with (folder / name).open("rb") as file:
        content = file.read(LARGEST + 1)
    if len(content) > LARGEST:
        raise OSError(errno.EFBIG, f"the file is larger than {LARGEST // 1024} KiB")
    return decode(content).strip()
