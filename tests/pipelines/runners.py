"""Emulate the GitHub and GitLab runners: run action.yml and .gitlab/simian-army.yml as shell scripts."""

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

HOME = Path(__file__).parents[2]
ACTION = HOME / "action.yml"
JOBS = HOME / ".gitlab/simian-army.yml"
BIN = Path(sys.executable).parent


@dataclass(frozen=True)
class Done:
    """How a step or a job ended. ``outputs`` and ``summary`` are those of a step on GitHub."""

    code: int
    log: str
    outputs: Mapping[str, str]
    summary: str


class GitHub:
    """A runner of GitHub, whose workspace is a folder of the test."""

    def __init__(self, workspace: Path, **env: str) -> None:
        self.workspace = workspace
        self.temp = workspace / "runner"
        self.temp.mkdir()
        self.env = env

    def install(self) -> None:
        """Run the step that installs the package. Without it, the tests' own ``simian`` runs."""
        done = self.end(self.start("Install", ""))
        assert done.code == 0, done.log

    def use(self, command: str, inputs: Mapping[str, str] | None = None, **env: str) -> Done:
        """Run the step that runs a command, with more ``inputs`` of the action."""
        return self.end(self.start("Run", command, inputs, **env))

    def start(
        self, name: str, command: str, inputs: Mapping[str, str] | None = None, **env: str
    ) -> subprocess.Popen[str]:
        """Start a step as GitHub does, without a terminal."""
        action = yaml.safe_load(ACTION.read_text())
        defaults = {key: about.get("default", "") for key, about in action["inputs"].items()}
        values = {f"inputs.{key}": value for key, value in {**defaults, "command": command, **(inputs or {})}.items()}
        (step,) = (step for step in action["runs"]["steps"] if step["name"] == name)
        script = self.temp / "script.sh"
        script.write_text(f"enable -n mapfile readarray || true\n{step['run']}")  # as in macOS's Bash 3.2
        for file in ("output", "summary"):
            (self.temp / file).write_text("")
        given = {key: expand(value, values) for key, value in step.get("env", {}).items()}
        runner = {
            "GITHUB_ACTION_PATH": str(HOME),
            "GITHUB_OUTPUT": str(self.temp / "output"),
            "GITHUB_STEP_SUMMARY": str(self.temp / "summary"),
            "RUNNER_TEMP": str(self.temp),
        }
        return subprocess.Popen(
            ["env", "--default-signal=INT", "bash", "--noprofile", "--norc", "-eo", "pipefail", script],
            cwd=self.workspace,
            env={**shell_environment(), **runner, **self.env, **env, **given},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def end(self, started: subprocess.Popen[str]) -> Done:
        """Wait until a step is over."""
        assert started.stdout
        with started:
            log = started.stdout.read()
        lines = (self.temp / "output").read_text().splitlines()
        outputs = dict(line.split("=", 1) for line in lines)
        return Done(started.returncode, log, outputs, (self.temp / "summary").read_text())


def gitlab(job: Mapping[str, Any], folder: Path, *parts: str, **env: str) -> Done:
    """Run a job that extends one of ours in a folder, by default only its script, and not what installs the package."""
    job = extended(job, yaml.safe_load(JOBS.read_text()))
    lines = [
        line for part in parts or ("script",) for line in ([job[part]] if isinstance(job[part], str) else job[part])
    ]
    done = subprocess.run(
        ["bash", "-eo", "pipefail", "-c", "\n".join(lines)],
        cwd=folder,
        env={**shell_environment(), **job.get("variables", {}), **env},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=540,
        check=False,
    )
    return Done(done.returncode, done.stdout + done.stderr, {}, "")


def extended(job: Mapping[str, Any], others: Mapping[str, Any]) -> dict[str, Any]:
    """Return a job with what it extends, merged as GitLab does: keys of mappings are kept, anything else is replaced."""
    job = dict(job)
    name = job.pop("extends", None)
    return _merged(extended(others[name], others), job) if name else job


def _merged(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    both = {key: _merged(old[key], value) for key, value in new.items() if isinstance(value, dict) and key in old}
    return {**old, **new, **both}


def expand(text: str, values: Mapping[str, str]) -> str:
    """Replace GitHub's expressions in a text, which must all be among ``values``."""
    return re.sub(r"\$\{\{ (.*?) \}\}", lambda found: values[found[1]], str(text))


def shell_environment() -> dict[str, str]:
    """Return the environment of the tests, with their ``simian`` on its path."""
    return {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"}
