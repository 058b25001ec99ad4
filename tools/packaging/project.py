"""The project's metadata from pyproject.toml, and its Python package."""

import os
import shutil
import subprocess
import tomllib
from pathlib import Path
from typing import Any

from tools.cluster.build import CannotBuildError

HOME = Path(__file__).parents[2]
TOOLS = "tools/packaging/tools.txt"
"""The versions and hashes of uv, and of hatchling with all that it needs."""


def about() -> dict[str, Any]:
    """Return the table ``project`` of pyproject.toml."""
    found: dict[str, Any] = tomllib.loads((HOME / "pyproject.toml").read_text())["project"]
    return found


def repository() -> str:
    """Return where the image is published: in the registry of the repository that pyproject.toml names."""
    source: str = about().get("urls", {}).get("Repository", "")
    return source.lower().replace("https://github.com/", "ghcr.io/") or "simian-army"


def write_packages(folder: Path) -> Path:
    """Write the source archive and the wheel into a folder, and return the wheel."""
    uv("build", f"--build-constraints={TOOLS}", "--require-hashes", "--no-create-gitignore", f"--out-dir={folder}")
    (wheel,) = folder.glob("*.whl")
    return wheel


def uv(*words: str) -> str:
    """Run uv in the checkout, and return what it prints."""
    program = shutil.which("uv", path=f"{HOME / '.tools/bin'}:{os.environ['PATH']}")
    if not program:
        raise CannotBuildError("there is no uv on PATH; make puts it into .tools/bin")
    return run(program, "--quiet", *words)


def run(*words: str | Path, **environment: str) -> str:
    """Run a program in the checkout, with these variables if there are any, and return what it prints."""
    done = subprocess.run(words, cwd=HOME, env=environment or None, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CannotBuildError(f"`{' '.join(map(str, words))[:300]}` failed:\n{(done.stdout + done.stderr)[-3000:]}")
    return done.stdout
