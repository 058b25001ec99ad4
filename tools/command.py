"""Run a ``simian`` command line in this process, with the same behaviour and output but no start-up cost.

Tests of signals, crashes and process exit start a real process instead.
"""

import io
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir, contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from simian_army.cli import main


@dataclass(frozen=True)
class Done:
    """A command's result, in the form that ``subprocess.run`` returns."""

    returncode: int
    stdout: str
    stderr: str


class _Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def run_simian(*words: str, cwd: Path, typed: str = "", **env: str) -> Done:
    """Run ``simian`` with these arguments in a folder, with extra environment variables and ``typed`` as input."""
    return _run(words, cwd, typed, env, io.StringIO())


def run_in_terminal(*words: str, cwd: Path, columns: int = 100) -> Done:
    """Run ``simian`` as if stdout were a terminal of this width, without colours."""
    return _run(words, cwd, "", {"COLUMNS": str(columns), "NO_COLOR": "1"}, _Terminal())


def _run(words: Sequence[str], cwd: Path, typed: str, env: Mapping[str, str], out: io.StringIO) -> Done:
    err = io.StringIO()
    code = 0
    with (
        chdir(cwd),
        _environment(env),
        patch.object(sys, "argv", ["simian", *words]),
        patch.object(sys, "stdin", io.StringIO(typed)),
        redirect_stdout(out),
        redirect_stderr(err),
    ):
        try:
            main()
        except SystemExit as end:
            code = int(end.code or 0)
    return Done(code, out.getvalue(), err.getvalue())


@contextmanager
def _environment(variables: Mapping[str, str]) -> Iterator[None]:
    """Set these variables, and restore them. ``patch.dict`` would briefly empty the environment for other threads."""
    before = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
