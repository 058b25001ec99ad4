"""Find the libraries that a project lists in its package manifests, such as ``package.json`` or ``go.mod``.

The result only narrows the advice, so a manifest that cannot be read is skipped.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from simian_army.core.util import conversion
from simian_army.core.util.text import decode
from simian_army.features.resilience.planning.languages import Language
from simian_army.features.resilience.planning.libraries import LIBRARIES, Library

MAX_BYTES = 1_000_000
"""Even a requirements file with the hash of every wheel is smaller."""

_MANIFESTS: Mapping[Language, tuple[str, ...]] = {
    "Go": ("go.mod",),
    "Java": ("pom.xml", "build.gradle", "build.gradle.kts", "gradle/libs.versions.toml"),
    "Node.js": ("package.json",),
    "Python": ("pyproject.toml", "requirements*.txt", "requirements/*.txt", "Pipfile", "setup.cfg", "setup.py"),
    "Ruby": ("Gemfile",),
}
_COMMENT = re.compile(r"(?<!\S)(?:#|//)[^\r\n]*|<!--.*?(?:-->|\Z)", re.DOTALL)
_NAME = re.compile(r"[\w./-]+")
_MAJOR_VERSION = re.compile(r"/v\d+$")
"""Ends the path of a Go module, as in ``github.com/jackc/pgx/v5``."""


class _PackageJson(msgspec.Struct):
    dependencies: dict[str, object] = {}


def find_libraries(folder: Path) -> frozenset[Library]:
    """Return the known libraries that the folder's manifests name."""
    libraries: set[Library] = set()
    for language, text in _read_manifests(folder):
        # Other parts of package.json can mention a rival library, as a script called "redis" does.
        packages = _npm_dependencies(text) if language == "Node.js" else _names_in(text)
        candidates = [library for library in LIBRARIES if library.language == language]
        libraries.update(library for library in candidates if packages.intersection(library.packages))
    return frozenset(libraries)


def _read_manifests(folder: Path) -> Iterator[tuple[Language, str]]:
    for language, patterns in _MANIFESTS.items():
        for pattern in patterns:
            with suppress(OSError):
                yield from ((language, _read(file)) for file in folder.glob(pattern))


def _read(file: Path) -> str:
    try:
        # Opening a named pipe would block.
        content = file.read_bytes() if file.is_file() and file.stat().st_size <= MAX_BYTES else b""
    except OSError:
        return ""
    return decode(content, errors="replace")  # package names are ASCII


def _npm_dependencies(text: str) -> set[str]:
    try:
        return set(conversion.decode(text, _PackageJson).dependencies)
    except msgspec.DecodeError, RecursionError:
        return set()


def _names_in(text: str) -> set[str]:
    names = _NAME.findall(_COMMENT.sub(" ", text).lower().replace("_", "-"))
    return {_MAJOR_VERSION.sub("", name) for name in names}
