"""Store the release history in a JSON file that a CI pipeline preserves between runs."""

import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Literal

import msgspec

from simian_army.core.util.conversion import convert
from simian_army.core.util.errors import UsageError
from simian_army.core.util.files import lock_file, replace_file
from simian_army.core.util.text import decode, one_line
from simian_army.core.util.values import Value
from simian_army.judge.losses.history import Entry, History

LARGEST = 100_000_000
"""The maximum file size, in bytes."""


class Content(Value, forbid_unknown_fields=True):
    """The contents of a release history file. ``simian_history`` identifies the file format and gives its version."""

    simian_history: Literal[1]
    good: tuple[str, ...]
    entries: tuple[Entry, ...]


class HistoryFile(Value):
    """A ``HistoryStore`` in a JSON file. Updates are atomic, and an unreadable file is never overwritten."""

    path: Path

    def read(self) -> History:
        """Return the stored history. If the file is missing or empty, return an empty history.

        Raises:
            UsageError: the file is unreadable or is not a valid history file.
        """
        try:
            if not self.path.exists():
                return History()
            if not self.path.is_file() or self.path.stat().st_size > LARGEST:
                raise self._broken("not a regular file, or larger than 100 MB")
            text = decode(self.path.read_bytes())
            content = convert(json.loads(text), Content) if text.strip() else Content(1, (), ())
        except OSError as error:
            raise UsageError(f"{self.path} cannot be read: {error.strerror}") from error
        except (ValueError, RecursionError) as error:
            raise self._broken(one_line(str(error), 200)) from error
        return History(content.entries, content.good)

    def add(self, entry: Entry) -> None:
        """Store a comparison, replacing any earlier comparison of the same two releases."""
        self._change(lambda history: history.with_entry(entry))

    def name_good(self, release: str) -> None:
        """Mark a release as good, which makes it the baseline for later releases."""
        self._change(lambda history: history.with_good(release))

    def _change(self, change: Callable[[History], History]) -> None:
        """Update the file while holding a lock on its directory, so that concurrent updates are not lost."""
        path = self.path.resolve()  # preserves a symbolic link
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            folder = os.open(path.parent, os.O_RDONLY)
            try:
                if not lock_file(folder):
                    raise UsageError(f"cannot write {self.path}: another process has locked its directory; try again")
                history = change(self.read())
                content = msgspec.to_builtins(Content(1, history.good, history.entries))
                mode = path.stat().st_mode & 0o777 if path.exists() else 0o666
                replace_file(path, json.dumps(content, separators=(",", ":")) + "\n", mode)
            finally:
                os.close(folder)
        except OSError as error:
            raise UsageError(f"{self.path} cannot be written: {error.strerror}") from error

    def _broken(self, why: str) -> UsageError:
        advice = "restore the file from a backup, or use another file to start a new history"
        return UsageError(f"{self.path} is not a valid release history ({why}) and was left unchanged: {advice}")
