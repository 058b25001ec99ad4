"""Byte-compile the modules that the agent imports, and write the layers of its image.

The image's own Python runs this file, so the output is byte-for-byte reproducible on every machine.
"""

import gzip
import importlib
import os
import sys
import tarfile
from pathlib import Path
from py_compile import PycInvalidationMode
from py_compile import compile as compile_file

IMPORTED = (
    "apprise", "apscheduler.schedulers.background", "boto3.session", "holidays", "icalendar", "kubernetes.config",
    "msgspec.json", "prometheus_client", "psycopg", "recurring_ical_events", "sqlite3", "structlog", "toxiproxy",
    "typer", "tzdata.zoneinfo", "websocket",
)  # fmt: skip
"""The modules that commands import. A read-only file system cannot cache bytecode, and all of it would be 60 MB."""

GENERATED = ("kubernetes/client/api", "kubernetes/client/models")
"""Generated classes, of which only bytecode without docstrings is kept: a third of the size."""


def main(own: Path, *trees: Path) -> None:
    """Write TREE/LAYER.tar.gz for each folder TREE/LAYER. The Python that runs this is in the tree ``own``."""
    imported = _imported(own)
    for tree in trees:
        for layer in [path for path in sorted(tree.iterdir()) if path.is_dir()]:
            for name in imported:
                if name.startswith(f"{layer.name}/") and (tree / name).exists():
                    _compile(tree / name, layer)
            if layer.name == "project":
                for file in sorted(layer.rglob("*.py")):
                    _compile(file, layer)
            for file in sorted(file for name in GENERATED for file in layer.rglob(f"{name}/*.py")):
                _compile(file, layer, to=str(file.with_suffix(".pyc")), optimize=2)
                file.unlink()
            write(layer)


def _imported(tree: Path) -> list[str]:
    """Return the source files that commands import, as paths in the tree."""
    for name in IMPORTED:
        importlib.import_module(name)
    files = [getattr(module, "__file__", None) or "" for module in sys.modules.values()]
    return sorted(
        file.removeprefix(f"{tree}/") for file in files if file.startswith(f"{tree}/") and file.endswith(".py")
    )


def _compile(file: Path, layer: Path, to: str | None = None, optimize: int = 0) -> None:
    os.utime(file, (0, 0))  # bytecode names its source's time, and so do the entries of a layer
    mode = PycInvalidationMode.TIMESTAMP
    shown = f"/{file.relative_to(layer)}"
    compile_file(str(file), to, shown, doraise=True, optimize=optimize, invalidation_mode=mode)


def write(layer: Path) -> None:
    """Pack a folder into a reproducible .tar.gz next to it."""
    with (
        layer.with_name(f"{layer.name}.tar.gz").open("wb") as file,
        gzip.GzipFile("", "wb", 6, file, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w") as archive,
    ):
        for path in sorted(layer.rglob("*")):
            archive.add(path, path.relative_to(layer), recursive=False, filter=_plain)


def _plain(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """Strip an entry's owner and modification time."""
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    entry.mode = 0o1777 if entry.name == "tmp" else 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
    return entry


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
