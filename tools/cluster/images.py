"""Write a container image as a docker-archive, without a registry or docker."""

import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sysconfig
import tarfile
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Archive:
    """An image in a docker-archive."""

    name: str
    path: Path


def write_busybox(file: Path, names: Sequence[str]) -> None:
    """Write an image with these names and Debian's static busybox, which sleeps if it gets no command."""
    said = subprocess.run(["busybox", "--list"], check=True, capture_output=True, text=True)
    program = Path(shutil.which("busybox") or "/bin/busybox").read_bytes()
    tools = sorted({*said.stdout.split()} - {"busybox"})
    config = {"Cmd": ["sleep", "2147483647"], "Env": ["PATH=/bin"], "WorkingDir": "/"}
    with _image(file, names, config) as layer:
        for folder, mode in (("bin", 0o755), ("etc", 0o755), ("tmp", 0o1777)):
            _add(layer, folder, mode=mode, type=tarfile.DIRTYPE)
        _add(layer, "bin/busybox", program)
        for tool in tools:
            _add(layer, f"bin/{tool}", type=tarfile.SYMTYPE, linkname="busybox")


def write_toxiproxy(file: Path, name: str, program: Path) -> None:
    """Write an image like the official one of toxiproxy, which runs as root unless the pod says otherwise."""
    config = {"Entrypoint": ["/toxiproxy"], "Cmd": ["-host=0.0.0.0"], "Env": ["LOG_LEVEL=info"]}
    with _image(file, [name], config) as layer:
        _add(layer, "toxiproxy", program.read_bytes())


def write_programs(archive: Archive, contents: Mapping[str, Path | bytes], config: Mapping[str, object]) -> None:
    """Write an image with files, given by their path in the image, and the libraries of this machine they link to."""
    libraries = _shared_libraries({file for file in contents.values() if isinstance(file, Path)})
    with _image(archive.path, [archive.name], config) as layer:
        _add(layer, "tmp", mode=0o1777, type=tarfile.DIRTYPE)
        for name, file in sorted({**libraries, **contents}.items()):
            if isinstance(file, bytes):
                _add(layer, name.lstrip("/"), file)
            else:  # Python ignores bytecode if the time of its source has changed.
                _add(layer, name.lstrip("/"), file.read_bytes(), mtime=int(file.stat().st_mtime))


def add_layer(image: Archive, file: Path, contents: Mapping[str, bytes]) -> Archive:
    """Write a copy of an image with one more layer, which has these files, given by their path in the image."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as layer:
        for name, data in contents.items():
            _add(layer, name, data)

    with tarfile.open(image.path) as original, tarfile.open(file, "w") as copy:
        (manifest,) = json.loads(_read(original, "manifest.json"))
        config = json.loads(_read(original, manifest["Config"]))
        config["rootfs"]["diff_ids"].append(f"sha256:{hashlib.sha256(packed.getvalue()).hexdigest()}")
        for name in manifest["Layers"]:
            _add(copy, name, _read(original, name))
        manifest |= {"Config": "config.json", "Layers": [*manifest["Layers"], "added.tar"]}
        _add(copy, "added.tar", packed.getvalue())
        _add(copy, "config.json", json.dumps(config).encode())
        _add(copy, "manifest.json", json.dumps([manifest]).encode())
    return Archive(image.name, file)


def _shared_libraries(files: set[Path]) -> dict[str, Path]:
    """Return the libraries that the files link to, except those that are among the files."""
    binaries = [file for file in files if (file.suffix == ".so" or file.stat().st_mode & 0o100) and _is_elf(file)]
    # An image has no ld.so.cache, so prefer the system's libraries to those that only this machine's cache names.
    environment = os.environ | {"LD_LIBRARY_PATH": f"/lib/{sysconfig.get_config_var('MULTIARCH')}"}
    # It fails for static programs.
    listing = subprocess.run(["ldd", *binaries], env=environment, capture_output=True, text=True, check=False)
    names = map(os.path.normpath, re.findall(r"(/\S+) \(0x", listing.stdout))
    return {name: Path(name) for name in names if Path(name) not in files}


def _is_elf(file: Path) -> bool:
    with file.open("rb") as opened:
        return opened.read(4) == b"\x7fELF"


@contextmanager
def _image(file: Path, names: Sequence[str], config: Mapping[str, object]) -> Iterator[tarfile.TarFile]:
    """Provide an image's only layer, and write the image when the block ends."""
    with tempfile.TemporaryFile() as files:  # not in memory: a released application can take a gigabyte
        with tarfile.open(fileobj=files, mode="w") as layer:
            yield layer
        _write(file, names, files, config)


def _write(file: Path, names: Sequence[str], files: io.BufferedRandom, run: Mapping[str, object]) -> None:
    files.seek(0)
    digest = hashlib.file_digest(files, "sha256").hexdigest()
    layer = tarfile.TarInfo(f"{digest}.tar")
    layer.size = files.tell()
    files.seek(0)
    root = {"type": "layers", "diff_ids": [f"sha256:{digest}"]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "config": run, "rootfs": root}).encode()
    config_name = f"{hashlib.sha256(config).hexdigest()}.json"
    manifest = [{"Config": config_name, "RepoTags": list(names), "Layers": [layer.name]}]
    with tarfile.open(file, "w") as archive:
        _add(archive, config_name, config)
        archive.addfile(layer, files)
        _add(archive, "manifest.json", json.dumps(manifest).encode())


def _read(archive: tarfile.TarFile, name: str) -> bytes:
    file = archive.extractfile(name)
    if file is None:
        raise FileNotFoundError(f"{name} is not a file in the image's archive")
    return file.read()


def _add(archive: tarfile.TarFile, name: str, data: bytes = b"", mode: int = 0o755, **fields: object) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(data)
    entry.mode = mode
    for field, value in fields.items():
        setattr(entry, field, value)
    archive.addfile(entry, io.BytesIO(data))
