"""Build the agent's container image from pinned wheels and unpacked Debian packages, without a container engine.

The image has Python, the locked dependencies and this project, but no shell and no package manager.
"""

import platform
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tools.cluster.build import CannotBuildError
from tools.packaging import debian, oci, project
from tools.packaging.project import run, uv

MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
PYTHON = f"python{debian.PYTHON}"
SITE = f"usr/local/lib/{PYTHON}/dist-packages"
CERTIFICATES = "etc/ssl/certs/ca-certificates.crt"
COMMAND = f"#!/usr/bin/{PYTHON}\nimport sys\nfrom simian_army.cli import main\nsys.exit(main())\n"
RUN = {
    "User": "65532:65532",
    "Env": [
        "PATH=/usr/local/bin:/usr/bin",
        "HOME=/tmp",
        f"SSL_CERT_FILE=/{CERTIFICATES}",
        "PYTHONDONTWRITEBYTECODE=1",
        "PYTHONUNBUFFERED=1",
    ],
    "Entrypoint": ["simian"],
    "Cmd": ["--help"],
}

NOT_IMPORTED = (
    "aiohttp", "aiohttp-retry", "aiosignal", "aiohappyeyeballs", "frozenlist", "multidict", "propcache", "yarl",
)  # fmt: skip
"""Dependencies that only kubernetes.aio needs. Nothing here imports it."""

DEPENDENCIES = ("--locked", "--no-dev", *(f"--no-emit-package={name}" for name in NOT_IMPORTED))
"""Has `uv export` say what the image consists of."""

DELETED = (
    "kubernetes/aio",
    *(f"cel_expr_python/ext/ext_{name}.*" for name in ("bindings", "encoders", "math", "proto")),
    "apprise/**/*.po",
    "boto*/**/examples-1.json*",
    "*/tests",
    "recurring_ical_events/test",
)
"""Files that nothing here reads: half of the Kubernetes client, some CEL extensions, translation sources, the examples
for boto3's manual, and tests."""


def build(file: Path, name: str, wheel: Path, architectures: Sequence[str] = debian.ARCHITECTURES) -> None:
    """Write the image ``name`` (REPOSITORY:TAG) to an OCI archive, with this wheel of the project."""
    with tempfile.TemporaryDirectory() as folder:
        trees = {architecture: Path(folder, architecture) for architecture in {own_architecture(), *architectures}}
        for architecture, tree in trees.items():
            write_system(tree / "system", architecture)
            write_dependencies(tree / "dependencies", MACHINES[architecture])
        common = Path(folder, "any")
        _write_project(common / "project", wheel)
        _write_layers(trees[own_architecture()], *(trees[key] for key in architectures), common)
        layers = {
            key: [trees[key] / "system.tar.gz", trees[key] / "dependencies.tar.gz", common / "project.tar.gz"]
            for key in architectures
        }
        file.parent.mkdir(parents=True, exist_ok=True)
        oci.write_archive(file, name, layers, RUN | {"Labels": _labels()})


def _labels() -> dict[str, str]:
    """Return what registries show: https://specs.opencontainers.org/image-spec/annotations."""
    about = project.about()
    try:
        revision = run("git", "rev-parse", "HEAD").strip()
    except CannotBuildError, OSError:
        revision = "unknown"
    labels = {
        "title": "Simian Army",
        "description": about["description"],
        "licenses": about["license"],
        "version": about["version"],
        "revision": revision,
        "source": about.get("urls", {}).get("Repository"),
    }
    return {f"org.opencontainers.image.{key}": value for key, value in labels.items() if value}


def own_architecture() -> str:
    """Return what Debian calls the architecture of this machine.

    Raises:
        CannotBuildError: the image's Python does not run here, and it has to compile the modules.
    """
    for architecture, machine in MACHINES.items():
        if (platform.system(), platform.machine()) == ("Linux", machine):
            return architecture
    raise CannotBuildError("the image is built on Linux, on amd64 or arm64; elsewhere, do it in a container")


def write_system(root: Path, architecture: str) -> None:
    """Write Debian's Python, its libraries and the certificates that it trusts."""
    debian.unpack(architecture, root)
    authorities = root / "usr/share/ca-certificates"
    bundle = root / CERTIFICATES
    bundle.parent.mkdir(parents=True)
    bundle.write_text("".join(file.read_text() for file in sorted(authorities.rglob("*.crt"))))
    shutil.rmtree(authorities)
    for name in ("python", "python3"):
        (root / "usr/bin" / name).symlink_to(PYTHON)
    (root / "etc/passwd").write_text("simian:x:65532:65532::/tmp:/sbin/nologin\n")
    (root / "tmp").mkdir()


def write_dependencies(root: Path, machine: str) -> None:
    """Write the locked dependencies. A plug-in is added by copying its package to /plugins."""
    with tempfile.NamedTemporaryFile(suffix=".txt") as locked:
        uv("export", "--no-emit-project", f"--output-file={locked.name}", *DEPENDENCIES)
        _unpack_wheels(root, "--require-hashes", f"--python-platform={machine}-manylinux_2_36", f"-r{locked.name}")
    for path in [path for pattern in DELETED for path in (root / SITE).glob(pattern)]:
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    (root / SITE / "plugins.pth").write_text("/plugins\n")


def _write_project(root: Path, wheel: Path) -> None:
    _unpack_wheels(root, str(wheel))
    command = root / "usr/local/bin/simian"
    command.parent.mkdir()
    command.write_text(COMMAND)
    command.chmod(0o755)


def _unpack_wheels(root: Path, *words: str) -> None:
    flags = ("--no-deps", "--only-binary=:all:", "--no-installer-metadata", "--link-mode=copy")
    uv("pip", "install", *flags, f"--python-version={debian.PYTHON}", f"--target={root / SITE}", *words)
    shutil.rmtree(root / SITE / "bin", ignore_errors=True)  # commands that name this machine's Python
    for record in (root / SITE).glob("*.dist-info/RECORD"):
        lines = record.read_text().splitlines(keepends=True)
        record.write_text("".join(line for line in lines if not line.startswith("bin/")))


def _write_layers(own: Path, *trees: Path) -> None:
    """Write each folder in ``trees`` as a layer beside it. The Python in the tree ``own`` does it."""
    (loader,) = own.glob("system/usr/lib*/ld-linux-*")
    (libraries,) = own.glob("system/usr/lib/*-linux-gnu")
    python = (loader, "--library-path", libraries, own / "system/usr/bin" / PYTHON, "-BP")
    environment = {
        "PYTHONHOME": str(own / "system/usr"),
        "PYTHONPATH": str(own / "dependencies" / SITE),
        "PYTHONHASHSEED": "0",
    }
    run(*python, Path(__file__).with_name("layers.py"), own, *trees, **environment)


def main(file: str, name: str, *architectures: str) -> None:
    """Build an image from the checkout as it is; by default for this machine."""
    with tempfile.TemporaryDirectory() as folder:
        build(Path(file), name, project.write_packages(Path(folder)), architectures or [own_architecture()])


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except CannotBuildError as error:
        sys.exit(str(error))
