"""The image is small, contains no secrets or shell, and lists its components."""

import gzip
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import tarfile
import tomllib
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pytest

from tests.real.cluster.agent_image import fetch_packages
from tests.stub_server import Reply, serving
from tools.cluster.build import CannotBuildError
from tools.cluster.images import Archive
from tools.packaging import debian, image, layers, oci
from tools.packaging.project import HOME, run

LARGEST = 232_000_000
PYTHON = "cp314"  # of the image


@pytest.mark.slow
def test_every_locked_dependency_has_a_wheel_for_amd64_and_arm64() -> None:
    lock = {package["name"]: package for package in tomllib.loads((HOME / "uv.lock").read_text())["package"]}
    assert [name for name in needed(lock) if not has_wheels(lock[name])] == []


def needed(lock: dict[str, Any]) -> set[str]:
    """The names of all packages that the project needs on Linux, without its extras."""
    found: set[str] = set()
    open_ = ["simian-army"]
    while open_:
        for one in lock[open_.pop()].get("dependencies", []):
            names = {one["name"], *(f"{one['name']}-{extra}" for extra in one.get("extra", []))} & set(lock)
            if "win32" not in one.get("marker", ""):
                open_ += names - found
                found |= names
    return found


def has_wheels(package: dict[str, Any]) -> bool:
    names = [wheel["url"].rpartition("/")[2] for wheel in package.get("wheels", [])]
    fit = [name for name in names if f"-{PYTHON}-manylinux" in name or "-abi3-manylinux" in name]
    return any(name.endswith("-none-any.whl") for name in names) or all(
        any(machine in name for name in fit) for machine in image.MACHINES.values()
    )


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory, built_image: Archive) -> Path:
    """The file system of the image."""
    tmp_path = tmp_path_factory.mktemp("image")
    with tarfile.open(built_image.path) as archive:
        (about,) = json.load(archive.extractfile("manifest.json") or io.BytesIO())
        for layer in about["Layers"]:
            with tarfile.open(fileobj=archive.extractfile(layer)) as content:
                content.extractall(tmp_path / "root", filter="tar")
    for folder in (tmp_path, *tmp_path.parents[:2]):
        folder.chmod(0o755)
    return tmp_path / "root"


def configuration(built: Archive) -> dict[str, Any]:
    """What the image says of itself."""
    with tarfile.open(built.path) as archive:
        (about,) = json.load(archive.extractfile("manifest.json") or io.BytesIO())
        found: dict[str, Any] = json.load(archive.extractfile(about["Config"]) or io.BytesIO())
        return found


@pytest.mark.slow
def test_the_image_is_small_runs_as_nobody_and_holds_no_shell_and_nothing_of_this_machine(
    built_image: Archive, files: Path
) -> None:
    found = configuration(built_image)["config"]
    assert (found["User"], found["Entrypoint"]) == ("65532:65532", ["simian"])
    labels = {name.rpartition(".")[2] for name in found["Labels"]}
    assert {"title", "description", "version", "revision", "licenses"} <= labels

    paths = [path for path in files.rglob("*") if not path.is_symlink()]
    assert sum(path.stat().st_size for path in paths if path.is_file()) < LARGEST
    assert {path.name for path in paths} & {"sh", "bash", "apt", "pip", "uv", "simian.key", "direct_url.json"} == set()
    assert [path for path in paths if path.stat().st_mode & 0o6000] == []
    trusted = (files / image.CERTIFICATES).read_bytes()
    own = os.environ.get("SSL_CERT_FILE")
    assert b"BEGIN CERTIFICATE" in trusted
    assert own is None or trusted != Path(own).read_bytes()


@pytest.mark.slow
def test_scanners_and_lawyers_find_every_debian_package(files: Path) -> None:
    for name in debian.PACKAGES:
        status = (files / "var/lib/dpkg/status.d" / name).read_text()
        assert re.match(rf"Package: {re.escape(name)}\nStatus: install ok installed\n", status)
        assert "\nVersion: " in status
        assert (files / "usr/share/doc" / name / "copyright").read_text()


@pytest.mark.slow
def test_a_plug_in_is_found_in_its_folder(files: Path) -> None:
    plug_in = files / "plugins"
    shutil.copytree(HOME / "examples/veterans/veterans", plug_in / "veterans")
    package = plug_in / "simian_veterans-0.1.0.dist-info"
    package.mkdir()
    (package / "METADATA").write_text("Metadata-Version: 2.1\nName: simian-veterans\nVersion: 0.1.0\n")
    (package / "entry_points.txt").write_text("[simian_army.monkeys]\nveterans = veterans:Veterans\n")
    nobody = ("--userspec=65532:65532",) if os.geteuid() == 0 else ()
    words = ("unshare", *(() if nobody else ("--map-root-user",)), "chroot", *nobody, files, "/usr/local/bin/simian")
    assert "simian-veterans 0.1.0" in run(*words, "plugins", HOME="/tmp", PATH=os.environ["PATH"])


@pytest.mark.real  # it downloads packages
@pytest.mark.parametrize("architecture", debian.ARCHITECTURES)
def test_every_library_that_a_file_links_to_is_there(tmp_path: Path, architecture: str) -> None:
    fetch_packages(architecture)
    image.write_system(tmp_path, architecture)
    image.write_dependencies(tmp_path, image.MACHINES[architecture])
    programs = [path for path in tmp_path.rglob("*") if path.is_file() and path.read_bytes()[:4] == b"\x7fELF"]
    needed = set(re.findall(r"\(NEEDED\).*\[(.*)\]", run("readelf", "--dynamic", "--wide", *programs)))
    assert "libc.so.6" in needed
    assert needed - {path.name for path in tmp_path.rglob("*")} == set()


def test_nothing_is_built_to_push_it_without_a_registry() -> None:
    done = subprocess.run(
        ["make", "--no-print-directory", "-o", ".venv/.ready", "push", "IMAGE=army:1"],
        cwd=HOME,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stdout) == (
        2,
        "specify your registry: make push IMAGE=registry.example/team/army:1\n",
    )


def test_a_layer_says_nothing_of_who_wrote_it_and_when(tmp_path: Path) -> None:
    digests = set()
    for name, time in (("one", 1), ("two", 1_000_000)):
        layer = tmp_path / name / "layer"
        for file in ("b", "a") if time == 1 else ("a", "b"):
            (layer / file).mkdir(parents=True)
            (layer / file / "text").write_text(file)
            (layer / file / "text").chmod(0o600 if time == 1 else 0o644)
            os.utime(layer / file, (time, time))
        layers.write(layer)
        digests.add(hashlib.sha256((tmp_path / name / "layer.tar.gz").read_bytes()).hexdigest())
    assert len(digests) == 1


def test_an_archive_has_an_image_for_each_architecture(tmp_path: Path) -> None:
    layer = tmp_path / "layer.tar.gz"
    layer.write_bytes(gzip.compress(b"files"))
    oci.write_archive(tmp_path / "image.tar", "example/app:1", {"amd64": [layer], "arm64": [layer]}, {"User": "1"})
    with tarfile.open(tmp_path / "image.tar") as archive:
        held = {entry.name: (archive.extractfile(entry) or io.BytesIO()).read() for entry in archive}
    for name, data in held.items():
        assert not name.startswith("blobs/") or name == f"blobs/sha256/{hashlib.sha256(data).hexdigest()}"

    def blob(about: dict[str, Any]) -> Any:
        return json.loads(held[f"blobs/{about['digest'].replace(':', '/')}"])

    (top,) = json.loads(held["index.json"])["manifests"]
    images = {one["platform"]["architecture"]: blob(blob(one)["config"]) for one in blob(top)["manifests"]}
    assert {key: one["architecture"] for key, one in images.items()} == {"amd64": "amd64", "arm64": "arm64"}
    assert images["arm64"]["rootfs"]["diff_ids"] == [f"sha256:{hashlib.sha256(b'files').hexdigest()}"]


@pytest.fixture(autouse=True)
def _own_cache(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if not request.node.get_closest_marker("real"):
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def test_a_package_that_was_replaced_comes_from_the_archive_of_old_ones() -> None:
    digest = hashlib.sha256(b"old").hexdigest()
    with serving(lambda request: Reply(200, b"old") if request.path == "/old" else Reply(404)) as server:
        urls = (f"{server.url}/new", f"{server.url}/old")
        assert [debian.download(urls, digest), debian.download(urls, digest)] == [b"old", b"old"]
    assert server.lines() == ["GET /new", "GET /old"]
    with serving(lambda _: Reply(404)) as server, pytest.raises(CannotBuildError, match="make lock"):
        debian.download((server.url,), "0" * 64)


def test_a_package_with_another_hash_is_refused() -> None:
    with serving(lambda _: Reply(200, b"other")) as server, pytest.raises(CannotBuildError, match="SHA-256"):
        debian.download((server.url,), "0" * 64)


def test_the_lock_has_every_package_for_amd64_and_arm64() -> None:
    paths = unquote(debian.LOCK.read_text()).splitlines()[1:]
    locked = [re.sub(r"_.*_", "_", path.rpartition("/")[2]) for path in paths]
    for name in debian.PACKAGES:
        assert f"{name}_all.deb" in locked or {f"{name}_amd64.deb", f"{name}_arm64.deb"} <= {*locked}
