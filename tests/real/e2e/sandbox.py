"""Start `simian sandbox`, and run the commands that it prints as if in a second terminal."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tools.cluster.waiting import PATIENT, until

OWN_KUBECONFIG = "this is: [no kubeconfig"
"""What the user's own file holds: whoever reads it fails."""


@dataclass(frozen=True)
class Sandbox:
    process: subprocess.Popen[bytes]
    folder: Path
    env: dict[str, str]

    @property
    def output(self) -> str:
        """What it has printed so far, with each command on one line."""
        return re.sub(r"\\\n +", "", (self.folder / "output").read_text())

    @property
    def url(self) -> str:
        return str(re.findall(r"The console is at\s+(\S+)", self.output)[-1])

    @property
    def files(self) -> Path:
        return Path(re.findall(r"export KUBECONFIG=(\S+)", self.output)[0]).parent

    @property
    def log(self) -> str:
        return (self.files / "agent.log").read_text()

    def printed(self, word: str = "") -> list[str]:
        """Return the commands that it has printed; only those with this word, if one is given."""
        return [line for line in re.findall(r"^   (\S.*)", self.output, re.MULTILINE) if word in ("", *line.split())]

    def paste(self, *commands: str, path: str = "/usr/bin:/bin") -> subprocess.CompletedProcess[str]:
        """Run commands in a second terminal, which begins in another folder, after those that prepare it."""
        script = "\n".join([*self.printed("cd"), *self.printed("export"), *commands])
        env = {**self.env, "PATH": path}
        return subprocess.run(
            ["/bin/bash", "-ec", script], cwd="/", env=env, capture_output=True, text=True, timeout=PATIENT, check=False
        )

    def interrupt(self) -> int:
        """Press Ctrl-C, and return the exit code."""
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(90)


@contextmanager
def started(command: str, folder: Path) -> Iterator[Sandbox]:
    """Type the command in a folder that is also the user's home. Its browser copies its first page into `opened`."""
    (folder / "kubeconfig").write_text(OWN_KUBECONFIG)
    browser = folder / "browser"
    browser.write_text(f'#!/bin/sh\ncat "${{1#file://}}" >> {folder}/opened\n')
    browser.chmod(0o700)
    places = {"HOME": folder, "TMPDIR": folder, "KUBECONFIG": folder / "kubeconfig", "BROWSER": browser}
    env = {**os.environ, "PATH": "/usr/bin:/bin", **{name: str(place) for name, place in places.items()}}
    with (
        (folder / "output").open("wb") as out,
        # Linux divides CPU time between sessions, so a separate session keeps other tests from starving the shop.
        subprocess.Popen(
            command.split(), cwd=folder, env=env, stdout=out, stderr=out, start_new_session=True
        ) as process,
    ):
        try:
            sandbox = Sandbox(process, folder, env)
            until("the sandbox", lambda: "Ctrl-C in this terminal" in sandbox.output or process.poll() is not None, 120)
            assert process.poll() is None, sandbox.output
            yield sandbox
        finally:
            process.kill()
