"""Read a CSV or JSON file into rows that map column names to raw string values."""

import codecs
import csv
import io
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import counted, decode, typed
from simian_army.judge.metrics.cells import is_number
from simian_army.judge.metrics.exports import reject_known_export
from simian_army.judge.metrics.prometheus import parse_saved_response

TIME_NAMES = ("time", "timestamp", "date", "datetime", "ts", "epoch", "unixtime")
"""Names of the time column, in order of preference."""

EXAMPLE = "use a header such as `time,latency,errors`, followed by one line per sample"
SEPARATORS = {",": "commas", ";": "semicolons", "\t": "tabs", "|": "vertical bars"}
MAX_BYTES = 256 << 20
MAX_TITLE_LINES = 20

MAX_VALUES = 3_000_000
"""The most values in one file. Comparing two such files takes about 45 s, and 1.5 GB of memory."""

_AS_CP1252 = "simian-army-cp1252"
"""The error handler for CSV files. Excel writes cp1252 in western locales, where ``500 µs`` must keep its unit."""

_ARCHIVES = {
    b"\x1f\x8b": "is compressed: decompress it with gunzip",
    b"PK\x03\x04": "is a spreadsheet or a ZIP archive: export the data as CSV, or extract the archive",
}
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?[,;\t]*\r?\n', re.IGNORECASE)
_TIME_DECORATION = re.compile(r"\((utc|s|ms)\)|[\W_]")


class Row(NamedTuple):
    """A row's cells, keyed by column name. ``place`` locates the row for error messages."""

    place: str
    cells: Mapping[str, str]


def read_rows(file: Path) -> tuple[list[Row], str]:
    """Return a file's rows and its column separator. For a JSON file, the separator is reported as a comma.

    Raises:
        UsageError: the file cannot be read, or is not in a supported format.
    """
    text = _read_text(file)
    reject_known_export(file, text)
    if text.lstrip()[:1] in ("[", "{"):
        _check_values(file, text.count(","))
        return list(_json_rows(file, text)), ","
    try:
        skipped, separator = _find_header(text)
        _check_values(file, text.count(separator) + text.count("\n"))
        return list(_csv_rows(file, text, skipped, separator)), separator
    except csv.Error as error:
        raise UsageError(f"{file} is not valid CSV ({error}): {EXAMPLE}") from error


def time_columns(names: Sequence[str]) -> list[str]:
    """Return the columns with a timestamp-like name, such as ``Time (UTC)`` or ``@timestamp``, best match first."""
    bare = {name: _TIME_DECORATION.sub("", name.lower()) for name in names}
    found = [name for wanted in TIME_NAMES for name in names if bare[name] == wanted]
    return sorted(found, key=lambda name: name.lower() not in TIME_NAMES)


def _check_values(file: Path, count: int) -> None:
    if count > MAX_VALUES:
        raise UsageError(f"{file} has more than {MAX_VALUES:,} values: export fewer metrics, or a shorter time range")


def _read_text(file: Path) -> str:
    try:
        with file.open("rb") as stream:
            content = stream.read(MAX_BYTES + 1)
    except OSError as error:
        raise UsageError(f"{file} cannot be read: {error.strerror}") from error
    if len(content) > MAX_BYTES:
        raise UsageError(f"{file} exceeds the limit of {MAX_BYTES >> 20} MiB: export a shorter time range")
    for signature, problem in _ARCHIVES.items():
        if content.startswith(signature):
            raise UsageError(f"{file} {problem}")
    text = decode(content, errors=_AS_CP1252)
    if "\0" in text:
        raise UsageError(f"{file} is not a text file: save it as UTF-8")
    return text


def _find_header(text: str) -> tuple[int, str]:
    """Find the header row of a CSV file, and return ``(zero-based line number, column separator)``."""
    declared = _SEPARATOR_LINE.match(text)
    separators = declared[1] if declared else SEPARATORS
    candidates = [
        (number, separator, [typed(cell) for cell in next(csv.reader([line], delimiter=separator))])
        for number, line in enumerate(islice(io.StringIO(text, newline=None), MAX_TITLE_LINES))
        if line.strip(" \n,;\t") and not (declared and number == 0)
        for separator in separators
    ]
    for number, separator, names in candidates:
        if time_columns(names) and sum(map(bool, names)) > 1:
            return number, separator
    first = [each for each in candidates if each[0] == candidates[0][0]]
    number, separator, _ = max(first, key=lambda each: len(each[2]), default=(0, ",", []))
    return number, separator


def _csv_rows(file: Path, text: str, skipped: int, separator: str) -> Iterator[Row]:
    source = islice(io.StringIO(text, newline=None), skipped, None)
    lines = csv.reader(source, delimiter=separator, skipinitialspace=True, strict=True)
    header = [typed(name) for name in next(lines, [])]
    while header and not header[-1]:
        header.pop()
    names = [name for name in header if name]
    if len(names) != len(set(names)) or any(map(is_number, names)):
        raise UsageError(
            f"{file}:{skipped + 1}: invalid header (column names must be unique and must not be numbers): {EXAMPLE}"
        )
    for cells in lines:
        place = f"{file}:{skipped + lines.line_num}"
        if not "".join(cells).strip() or cells[: len(header)] == header:  # concatenated exports repeat the header
            continue
        if len(cells) < len(header) or "".join(cells[len(header) :]).strip():
            fix = f"separate the values with {SEPARATORS.get(separator, separator)}, as in the header"
            raise UsageError(
                f"{place} has {counted(len(cells), 'value')}, "
                f"but the header has {counted(len(header), 'column')}: {fix}"
            )
        named = list(zip(header, map(str.strip, cells), strict=False))
        if any(cell and not name for name, cell in named):
            raise UsageError(f"{place} has a value in an unnamed column: name the column, or remove it")
        yield Row(place, {name: cell for name, cell in named if name})


def _json_rows(file: Path, text: str) -> Iterator[Row]:
    try:
        document = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UsageError(f"{file} is not JSON: {error}") from error
    if isinstance(document, dict) and document.get("status") in ("success", "error"):
        for name, samples in parse_saved_response(str(file), text).items():
            yield from (Row(f"{file}, time {time:.0f}", {"time": str(time), name: value}) for time, value in samples)
        return
    if not isinstance(document, list) or not all(isinstance(row, dict) for row in document):
        raise UsageError(
            f'{file} must contain a list of samples, such as [{{"time": "2026-05-04T10:00:00Z", "latency": 0.1}}]'
        )
    for number, row in enumerate(document, 1):
        yield Row(f"{file}, sample {number}", {name.strip(): str(value).strip() for name, value in row.items()})


def _read_as_cp1252(error: UnicodeError) -> tuple[str, int]:
    assert isinstance(error, UnicodeDecodeError)  # noqa: S101 - the handler is used only for decoding
    return error.object[error.start : error.end].decode("cp1252", "replace"), error.end


codecs.register_error(_AS_CP1252, _read_as_cp1252)
