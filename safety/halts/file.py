"""The halt file, which halts the fleet while it exists.

The file's content is the reason for the halt, and the file's owner is reported as the halt's author.
"""

import os
import pwd
import shlex
import stat
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import ClassVar

from simian_army.core.model.entities import Halt
from simian_army.core.util.files import replace_file
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.safety.halts.sources import NO_REASON, Unreadable

LONGEST_REASON = 2000  # bytes; the file is read ten times a second, and its content appears in every denial


class FileSource(Value):
    """Halts the fleet while ``path`` exists, even if the file is empty. ``every`` is the poll interval in seconds."""

    path: Path
    name: ClassVar[str] = "file"
    platform: ClassVar[str] = ""
    every: ClassVar[float] = 0.1

    @property
    def where(self) -> str:
        return f"the file {self.path}"

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        del scopes
        try:
            return self._read()
        except FileNotFoundError:
            return {}
        except OSError as error:
            raise Unreadable(
                f"{self.where}: {error.strerror or error}; make the file readable by the current user"
            ) from error

    def write(self, reason: str) -> None:
        """Halt the fleet by writing the halt file, which is on disk by the time this call returns.

        Raises:
            Unreadable: the file cannot be written.
        """
        try:
            replace_file(self.path, reason + "\n", 0o644)
        except OSError as error:
            raise Unreadable(f"{self.where} cannot be written: {error.strerror or error}") from error

    def clear(self, halt: Halt, reason: str) -> None:
        del halt, reason
        try:
            self.path.unlink(missing_ok=True)
        except OSError as error:
            raise Unreadable(f"{self.where} cannot be removed: {error.strerror or error}") from error

    def command(self, scope: str) -> str:
        del scope
        return f"rm {shlex.quote(str(self.path))}"

    def _read(self) -> Mapping[str, Halt]:
        # O_NONBLOCK, because opening a named pipe would otherwise hang.
        descriptor = os.open(self.path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            status = os.fstat(descriptor)
            if not stat.S_ISREG(status.st_mode):
                raise Unreadable(f"{self.where} is not a regular file: remove it, or set halt.file to another path")
            text = os.read(descriptor, LONGEST_REASON).decode(errors="replace")
        finally:
            os.close(descriptor)
        reason = " ".join(text.split()) or NO_REASON
        at = datetime.fromtimestamp(status.st_mtime, UTC)
        ends = f"run `{simian('resume --reason TEXT')}` or remove {self.path} to lift the halt"
        return {"": Halt(_user_name(status.st_uid), reason, at, self.name, ends=ends)}


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"
