"""Run a command on several fleets in parallel, and print one result line for each.

Each fleet gets a thread, so a fleet that fails or hangs does not delay the others.
"""

import glob
import os
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, as_completed, wait
from contextlib import suppress
from functools import partial
from pathlib import Path

from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.printed_commands import UNKNOWN, Destination, set_destination, thread_destination
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value
from simian_army.terminal import output

SUFFIXES = (".yaml", ".yml")

KEEP_ORDER = 1.0
"""How long to hold back results, in seconds, so that fleets are printed in the order given on the command line.

After this time, results are printed as they arrive.
"""

TIMEOUT = 120.0
"""Seconds to wait for a fleet's result. This is a backstop for operations without a timeout, such as file reads."""


class FleetResult(Value):
    """The outcome of a command for one fleet, as one line of text and an exit code."""

    summary: str
    exit_code: int = 0


class _Failure(FleetResult):
    """The result for a fleet on which the command failed.

    Its ``summary`` may span several lines.
    """


def is_several(paths: Sequence[Path]) -> bool:
    """Return True if ``-c`` names several files, or any folder or pattern, even one with a single file."""
    return len(paths) > 1 or os.path.isdir(paths[0]) or bool(_matches(paths[0]))  # noqa: PTH112 - Path.is_dir raises if access is denied


def for_each_fleet(paths: Sequence[Path], act: Callable[[Path], FleetResult], failure: str, *, as_json: bool) -> int:
    """Call ``act`` with each fleet's configuration file in parallel, and return the worst exit code.

    Print a result line for each fleet, followed by any output from ``act``. In JSON output, a ``config_file`` field
    identifies the fleet. If any fleets failed, a final line lists them; ``failure`` is the start of that line, such as
    "not halted".
    """
    files = config_files(paths)
    printed = {file: output.Captured([], []) for file in files}
    set_destination(UNKNOWN)  # threads started by a fleet's thread do not inherit its destination
    running = {in_background(partial(_run, act, file, printed[file])): file for file in files}
    codes = dict[Path, int]()
    width = max(len(str(file)) for file in files) + 1
    for file, result in _results(running):
        codes[file] = result.exit_code
        _print(file, result, printed[file], width, as_json=as_json)
    if failed := [str(file) for file in files if codes[file]]:
        output.print_error(f"{failure} ({len(failed)} of {output.count(len(files), 'fleet')}): {', '.join(failed)}")
    return 1 if 1 in codes.values() else max(codes.values())


def config_files(paths: Sequence[Path]) -> list[Path]:
    """Expand patterns, and folders into their YAML files, without duplicates.

    A pattern or folder without files stays in the list, so that it is reported as an error later.
    """
    files: dict[str, Path] = {}
    for path in (match for each in paths for match in _matches(each) or [each]):
        found: list[Path] = []
        with suppress(OSError):  # not a folder, or not readable
            found = sorted(file for file in path.iterdir() if file.suffix.lower() in SUFFIXES and file.name[0] != ".")
        for file in found or [path]:
            files.setdefault(os.path.abspath(file), file)  # noqa: PTH100 - keep symlinks: the ledger path is relative to the link
    return list(files.values())


def for_all(command: str, paths: Sequence[Path]) -> str:
    """Return a ``simian`` command line with a ``-c`` option for each of these files and folders."""
    return f"simian {command} {' '.join(f'-c {shlex.quote(str(path.absolute()))}' for path in paths)}"


def _matches(pattern: Path) -> list[Path]:
    """Expand a pattern that no shell has expanded, such as a quoted one. An existing path is never a pattern."""
    return [] if os.path.lexists(pattern) else sorted(map(Path, glob.glob(str(pattern))))  # noqa: PTH207 - Path.glob rejects absolute patterns


def _run(act: Callable[[Path], FleetResult], file: Path, printed: output.Captured) -> FleetResult:
    with thread_destination(Destination(file)), output.capturing(printed):
        try:
            if file.is_dir():
                return _Failure(f"the directory has no readable {' or '.join(SUFFIXES)} files", UsageError.exit_code)
            return act(file)
        except SimianError as error:
            return _Failure(str(error), error.exit_code)
        except Exception as error:  # noqa: BLE001 - one fleet's error must not abort the others
            return _Failure(f"{type(error).__name__}: {error}", 1)


def _results(running: Mapping[Future[FleetResult], Path]) -> Iterator[tuple[Path, FleetResult]]:
    pending = dict(running)
    with output.working(f"contacting {output.count(len(pending), 'fleet')} ..."):
        done, _ = wait(pending, KEEP_ORDER)
    yield from [(pending.pop(future), future.result()) for future in running if future in done]
    with suppress(TimeoutError):
        for future in as_completed(list(pending), TIMEOUT - KEEP_ORDER):
            yield pending.pop(future), future.result()
    for file in pending.values():
        yield file, _Failure(f"timed out after {TIMEOUT:g} s", 1)


def _print(file: Path, result: FleetResult, printed: output.Captured, width: int, *, as_json: bool) -> None:
    is_error = isinstance(result, _Failure)
    if as_json:
        error = [{"error": result.summary, "exit_code": result.exit_code}] if is_error else []
        for document in [*printed.documents, *error]:
            output.dump({"config_file": str(file), **document})
        if result.exit_code or printed.lines:
            output.note(f"{file}: {result.summary}")
    else:
        first, *more = result.summary.splitlines() or [""]
        first = f"error: {first}" if is_error else first
        output.say_unwrapped(f"{f'{file}:':<{width}} {first}", "red" if result.exit_code else "")
        for text in more:
            output.say(f"  {text}", "red")
    output.replay(printed.lines, "  ")
