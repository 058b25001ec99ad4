"""A release is complete, and its files are reproducible."""

import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.real.cluster import agent_image
from tools.packaging import project, release
from tools.packaging.project import HOME

PARTS = """
from pathlib import Path
from tools.packaging import project, release
dist = Path("dist")
project.write_packages(dist)
release.write_chart(dist, "ghcr.io/example/simian-army")
release.write_bill_of_materials(dist)
"""


@pytest.mark.parametrize("given", [(), ("9.9.9",)])
def test_another_version_than_that_of_the_commit_is_refused(given: tuple[str, ...]) -> None:
    with pytest.raises(SystemExit, match=r"RELEASING\.md"):
        release.main(*given)


@pytest.mark.real  # it asks the package index, and installs Helm
@pytest.mark.slow
def test_the_same_sources_give_the_same_files_in_another_folder_and_later(tmp_path: Path) -> None:
    one, other = (build_in(tmp_path / folder) for folder in ("one", "another/place"))
    assert one.keys() == {
        "simian-army.tgz",
        "simian_army.tar.gz",
        "simian_army-py3-none-any.whl",
        "install.yaml",
        "sbom.cdx.json",
    }
    assert one == other


def build_in(folder: Path) -> dict[str, str]:
    """The files that are cheap to build, by name without version, and their digests."""
    for name in (*agent_image.SOURCES, "helm", "tools/cluster", "tools/__init__.py"):
        source = HOME / name
        copy = folder / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, copy, symlinks=True, copy_function=shutil.copy)
        else:
            shutil.copy(source, copy)
    path = f"{HOME / '.tools/bin'}:{os.environ['PATH']}"
    environment = {**os.environ, "PYTHONPATH": str(folder), "PATH": path}
    subprocess.run([sys.executable, "-c", PARTS], cwd=folder, env=environment, check=True, timeout=240)
    version = f"-{project.about()['version']}"
    files = (folder / "dist").iterdir()
    return {file.name.replace(version, ""): hashlib.sha256(file.read_bytes()).hexdigest() for file in files}
