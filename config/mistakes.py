"""Parse a YAML file into a configuration object, and find the line number of each error."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from simian_army.config.model import LocatedError, Section
from simian_army.config.reading import read_section
from simian_army.config.yaml_text import InputFile, Lines, read_keys
from simian_army.core.util.errors import ConfigError, Mistake


def read_model[S: Section](
    file: Path | InputFile,
    model: type[S],
    how_to_write: str,
    prepare: Callable[[dict[str, Any], Lines], dict[str, Any]] = lambda values, _lines: values,
) -> tuple[S, Lines, str]:
    """Read a YAML file into an instance of ``model``. Return (instance, line number of each key, file text).

    ``how_to_write`` is the advice to show if the file is missing or is not a mapping. ``prepare`` may modify the values
    before they are validated.

    Raises:
        ConfigError: the file is invalid. The message lists every error.
    """
    path = file.path if isinstance(file, InputFile) else file
    values, lines, text = read_keys(file, how_to_write)
    try:
        return read_section(model, prepare(values, lines)), lines, text
    except LocatedError as error:
        raise ConfigError(locate(error, path, lines)) from error


def locate(error: LocatedError, path: Path, lines: Lines) -> list[Mistake]:
    """Convert validation errors to configuration errors that have a file and line number, sorted by line."""
    mistakes = [Mistake(str(path), line_of(lines, key), key, message, hint or "") for key, message, hint in error.found]
    return sorted(mistakes, key=lambda mistake: mistake.line)


def line_of(lines: Lines, where: str) -> int:
    """Return the line number of the key at the path ``where``, or of its closest parent if the key is missing."""
    while where and where not in lines:
        where = re.sub(r"(\.[^.\[]*|\[\d+\]|^[^.\[]+)$", "", where)
    return lines.get(where, 1)
