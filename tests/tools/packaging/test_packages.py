"""The wheel is one complete package, works alongside similarly named ones, and opens no connection on import."""

import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.capabilities import needs_cel
from tests.sources import HOME, source_files

pytestmark = pytest.mark.slow

FOLDERS = ("monkeys", "scheduler", "safety", "config")
"""Folders of the repository that are linked into the package; most projects have one of these names, too."""


def tracked(*patterns: str) -> list[Path]:
    if not (shutil.which("git") and (HOME / ".git").exists()):
        pytest.skip("only git knows which files are ours, and this is no clone")
    said = subprocess.run(["git", "ls-files", *patterns], cwd=HOME, capture_output=True, text=True, check=True)
    return [HOME / line for line in said.stdout.splitlines() if (HOME / line).is_file()]


def python(code: str, *, folder: Path = HOME) -> None:
    """Run code in a process of its own, which also finds the modules of this folder."""
    environment = {**os.environ, "PYTHONPATH": str(folder)}
    subprocess.run([sys.executable, "-c", code], check=True, cwd=folder, env=environment, timeout=120)


@pytest.mark.real  # it asks the package index
@pytest.mark.parametrize("built", [["--wheel"], []], ids=["from the checkout", "from the source archive"])
def test_the_wheel_has_every_module_in_one_package(tmp_path: Path, built: list[str]) -> None:
    uv = shutil.which("uv", path=f"{HOME / '.tools/bin'}:{os.environ['PATH']}")
    assert uv, "make puts uv into .tools/bin"
    subprocess.run([uv, "build", "--quiet", *built, "--out-dir", tmp_path, HOME], check=True, timeout=240)
    (wheel,) = tmp_path.glob("*.whl")
    with zipfile.ZipFile(wheel) as file:
        names = set(file.namelist())
        texts = {name: file.read(name).decode() for name in names if name.endswith(".md")}
        (description,) = [file.read(name).decode() for name in names if name.endswith("/METADATA")]
    assert "make demo" in description
    assert re.findall(r"\]\((?!https://)[^)]*", description) == [], "a package index cannot resolve these"
    assert {*map(str, source_files()), "simian_army/py.typed"} <= names
    pages = {str(file.relative_to(HOME)) for file in (HOME / "simian_army/report/templates").iterdir()}
    assert pages <= names
    manual = {f"simian_army/manual/{page.relative_to(HOME / 'docs')}" for page in HOME.glob("docs/**/*.md")}
    assert texts.keys() == manual, "the manual, and no developer notes"
    for page, text in texts.items():
        links = re.findall(r"\]\((?!https?:)([^#)]+)", text)
        assert {os.path.normpath(Path(page).parent / link) for link in links} <= names, page
    assert {str(file.relative_to(HOME)) for file in HOME.glob("simian_army/console/[st]*/*")} <= names
    folders = {name.partition("/")[0] for name in names}
    assert {folder for folder in folders if not folder.endswith(".dist-info")} == {"simian_army"}


@needs_cel
def test_importing_everything_makes_no_client_and_opens_no_socket() -> None:
    python("""
import importlib, pkgutil, socket, botocore.session
def no(*args, **more): raise AssertionError("a socket or a client at import")
socket.socket.connect = botocore.session.Session.create_client = no
import simian_army
for found in pkgutil.walk_packages(simian_army.__path__, "simian_army."):
    importlib.import_module(found.name)
""")


def test_no_plug_in_loads_a_module_a_second_time_by_another_name() -> None:
    python("""
import os, sys
from collections import Counter
from importlib.metadata import distribution
points = distribution("simian-army").entry_points
assert len(points) > 25, points
for point in points:
    point.load()
files = Counter(os.path.realpath(module.__file__) for module in [*sys.modules.values()] if getattr(module, "__file__", None))
ours = [file for file in files if file.startswith(os.getcwd()) and not file.startswith((sys.prefix, sys.base_prefix))]
twice = [file for file in ours if files[file] > 1]
assert not twice, twice
""")


@pytest.mark.parametrize("start", [["-m", "simian_army"], ["-c", "from simian_army.cli import main; main()"]])
def test_it_works_beside_packages_with_the_names_of_its_folders(tmp_path: Path, start: list[str]) -> None:
    for name in FOLDERS:
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text(f"raise ImportError('this {name} is another')")
    (tmp_path / "map.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: web}}")
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    for command in (["plugins"], ["conform", "-f", "map.yaml"]):
        subprocess.run([sys.executable, *start, *command], cwd=tmp_path, env=environment, check=True, timeout=60)


def test_nothing_names_a_machine_or_a_private_registry() -> None:
    words = ("/" + "root/", "/" + "work/main", "/" + "home/", "artifact" + "ory", "nexus" + ".")
    found = [f"{file}: {word}" for file in tracked() for word in words if word in file.read_text(errors="ignore")]
    assert found == []
