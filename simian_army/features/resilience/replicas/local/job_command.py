"""Run the user's job command on this machine, wherever the worker runs."""

import os
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.features.resilience.planning.jobs import JobEnd
from simian_army.features.resilience.replica import NotTested
from simian_army.features.resilience.replicas.local.addresses import Command
from simian_army.features.resilience.replicas.local.process import Process
from simian_army.features.resilience.replicas.local.watcher import describe_output


class RunningJob(Struct):
    """Implements ``Job`` for a process that ``started`` at this Unix time."""

    process: Process
    started: float
    clock: Clock
    notify: Callable[[str], None]

    @property
    def age(self) -> float:
        """The seconds since the command started."""
        return self.clock.now().timestamp() - self.started

    @property
    def end(self) -> JobEnd | None:
        """How the command ended, or None while it is waiting."""
        end = self.process.exit
        return JobEnd(end.at - self.started, end.code) if end else None

    def show_output(self) -> None:
        """Show the command's state and its last lines."""
        state = self.process.exit or f"is still waiting after {self.age:.0f} s"
        self.notify(f"the job command {state}{describe_output(self.process.last_lines()) or ', without output'}")


class JobCommand(Struct):
    """Implements ``Jobs``. ``notify`` shows a message to the user."""

    command: Command
    timeout: float
    clock: Clock
    notify: Callable[[str], None]
    _cleanup: ExitStack = field(default_factory=ExitStack)

    def submit(self) -> RunningJob:
        """Start the command, or raise ``NotTested``."""
        try:
            process = Process(self.command, self._output_file(), self.clock)
        except OSError as error:
            raise NotTested(f"the job command cannot be started: {error.strerror}; check --job") from error
        self._cleanup.callback(process.kill)
        return RunningJob(process, self.clock.now().timestamp(), self.clock, self.notify)

    def close(self) -> None:
        """End the commands and their descendants, and delete their output."""
        self._cleanup.close()

    def _output_file(self) -> Path:
        descriptor, name = tempfile.mkstemp(prefix="simian-job-", suffix=".log")
        os.close(descriptor)
        self._cleanup.callback(Path(name).unlink, missing_ok=True)
        return Path(name)
