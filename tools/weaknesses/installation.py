"""Install software by package name into the cache, once for each set of versions."""

import fcntl
import hashlib
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable
from importlib.metadata import distributions
from pathlib import Path

from tools.cluster import build

PYTHON = Path("/usr/bin/python3")
"""Debian's interpreter, which the images contain."""


def install_once(name: str, inputs: Iterable[str | Path], install: Callable[[Path], object]) -> Path:
    """Return a folder in the cache that ``install`` has filled. It runs again if an input's text changes."""
    digest = hashlib.sha256()
    for each in inputs:
        digest.update((each.read_bytes() if isinstance(each, Path) else each.encode()) + b"\0")
    folder = build.cache() / "software" / f"{name}-{digest.hexdigest()[:12]}"
    done = folder.with_name(f"{folder.name}.done")
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (done.exists() and folder.exists()):
            build.say(f"installing {name} into {folder} (once) ...")
            done.unlink(missing_ok=True)
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            install(folder)
            done.touch()
    return folder


def pip_install(name: str, *requirements: str) -> Path:
    """Return a folder with these wheels and those they require, compiled to bytecode for ``PYTHON``."""
    version = run(PYTHON, "--version").split()[1]

    def install(folder: Path) -> None:
        wheels = ("--python-version", version, "--only-binary", ":all:", "--no-compile")
        pip = (Path(sys.base_prefix, "bin/python3"), "-m", "pip")  # a virtual environment may have no pip
        run(*pip, "install", "--quiet", *wheels, "--target", folder, *requirements)
        # It fails for templates and examples that are not valid Python.
        subprocess.run([PYTHON, "-m", "compileall", "-qq", folder], check=False)

    return install_once(name, (version, *requirements), install)


def pip_versions(folder: Path, *packages: str) -> dict[str, str]:
    """Return the versions of packages in a folder from ``pip_install``."""
    return {name: next(iter(distributions(name=name, path=[str(folder)]))).version for name in packages}


def npm_install(name: str, sources: Path) -> Path:
    """Return a folder with the manifests in ``sources``, and the ``node_modules`` that they lock."""
    manifests = sources / "package.json", sources / "package-lock.json"

    def install(folder: Path) -> None:
        for file in manifests:
            shutil.copy(file, folder)
        run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=folder)

    return install_once(name, manifests, install)


def unpack_debian(folder: Path, packages: Iterable[str]) -> None:
    """Download Debian packages into a folder and unpack them there, so that no system service starts."""
    run("apt-get", "update", "-q")  # mirrors drop the versions in an old list
    run("apt-get", "download", *packages, cwd=folder)
    for archive in folder.glob("*.deb"):
        run("dpkg", "--extract", archive, folder)


def debian_versions(*packages: str) -> dict[str, str]:
    """Return the versions of installed Debian packages."""
    return {name: run("dpkg-query", "--show", "--showformat=${Version}", name) for name in packages}


def which(program: str) -> Path:
    """Return the file of a program on PATH. Raises CannotBuildError if there is none."""
    found = shutil.which(program)
    if found is None:
        raise build.CannotBuildError(f"{program} is not on PATH")
    return Path(found).resolve()


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """Run an installer, and return its output. Raises CannotBuildError if it is missing or fails."""
    which(str(command[0]))
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=3600, check=False)
    if done.returncode:
        output = (done.stdout + done.stderr)[-2000:]
        raise build.CannotBuildError(f"`{' '.join(map(str, command))}` failed:\n{output}")
    return done.stdout.strip()
