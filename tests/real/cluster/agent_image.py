"""Build the agent's image from this source tree, using a cache that all checkouts share."""

import fcntl
import hashlib
import subprocess
import sys
from pathlib import Path

from tools.cluster import build
from tools.cluster.images import Archive
from tools.cluster.waiting import CLOCK
from tools.packaging import image

NAME = "simian.local/simian-army:test"
TREE = build.HERE.parents[1]
SOURCES = (
    "config", "docs", "monkeys", "safety", "scheduler", "simian_army", "tools/packaging",
    "CHANGELOG.md", "LICENSE", "README.md", "pyproject.toml", "uv.lock",
)  # fmt: skip
KEPT = 3 * 3600
"""Seconds for which an unused image stays in the cache: several checkouts share it."""


def built() -> Archive:
    """Return the image of this tree for this machine, built if its sources have changed.

    Raises:
        CannotBuildError: a step failed; the text says why.
    """
    cache = build.cache() / "agent-image"
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        file = cache / f"image-{_digest(*SOURCES)}.tar"
        if not file.exists():
            build.say("building the agent's image (half a minute) ...")
            new = cache / "new.tar"
            fetch_packages(image.own_architecture())
            image.main(str(new), NAME)
            new.rename(file)
            _remove_unused(cache)
        file.touch()
    return Archive(NAME, file)


def fetch_packages(architecture: str) -> None:
    """Get Debian's packages into the cache. Like all downloads of real parts, that is a process of its own.

    Raises:
        CannotBuildError: a download failed.
    """
    fetch = f"from tools.packaging import debian; list(debian.packages({architecture!r}))"
    done = subprocess.run([sys.executable, "-c", fetch], cwd=TREE, capture_output=True, text=True, check=False)
    if done.returncode:
        raise build.CannotBuildError(done.stderr.strip().rpartition("\n")[2])


def _remove_unused(cache: Path) -> None:
    """Remove what no checkout has used for some hours."""
    for old in cache.glob("image-*.tar"):
        if old.stat().st_mtime < CLOCK.now().timestamp() - KEPT:
            old.unlink()


def _digest(*names: str) -> str:
    """Return a digest of these files, and of all files in these folders."""
    digest = hashlib.sha256()
    for place in (TREE / name for name in names):
        for file in sorted(place.rglob("*")) if place.is_dir() else [place]:
            if file.is_file() and "__pycache__" not in file.parts and not file.name.startswith("test_"):
                digest.update(f"{file.relative_to(TREE)}\0{file.stat().st_size}\0".encode() + file.read_bytes())
    return digest.hexdigest()[:12]
