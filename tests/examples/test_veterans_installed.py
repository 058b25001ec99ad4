"""An installed third-party plug-in is listed, and its monkey affects only targets that opted in to it."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.stories.shop import open_shop
from tools.cluster.waiting import PATIENT

ROOT = Path(__file__).parents[2]


@pytest.mark.real  # it asks the package index
def test_an_installed_plug_in_is_listed_and_affects_one_pod_that_opted_in_to_it(tmp_path: Path) -> None:
    uv = shutil.which("uv", path=f"{ROOT / '.tools/bin'}:{os.environ['PATH']}")
    assert uv, "make puts uv into .tools/bin"
    source = tmp_path / "source"
    site = tmp_path / "site"
    shutil.copytree(ROOT / "examples/veterans", source, ignore=shutil.ignore_patterns("__pycache__"))
    install = [uv, "pip", "install", "--quiet", "--no-deps", "--python", sys.executable, "--target", site, source]
    subprocess.run(install, check=True, timeout=120)

    def simian(*words: str) -> str:
        """Run ``simian`` with the example installed."""
        path = os.pathsep.join([str(site), str(ROOT)])
        env = {**os.environ, "PYTHONPATH": path, "KUBECONFIG": str(tmp_path / "kubeconfig"), "NO_COLOR": "1"}
        command = [sys.executable, "-c", "from simian_army.cli import main; main()", *words]
        done = subprocess.run(
            command, cwd=tmp_path, env=env, check=False, capture_output=True, text=True, timeout=PATIENT
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    rows = [json.loads(line) for line in simian("plugins", "--json").splitlines()]
    found = {(row["kind"], row["name"], row["error"]) for row in rows if row["origin"] == "simian-veterans 0.1.0"}
    assert found == {("monkey", "veterans", ""), ("fault", "power-cut", "")}

    with open_shop(tmp_path) as shop:
        shop.configure("{name: old-pods, use: veterans, on: kubernetes, schedule: {every: 2h}}")
        pod = shop.pods("web")[0]
        shop.label("Pod", pod, "simian-army/veterans", "enabled")
        simian("once", "old-pods")
        (deletion,) = [write for write in shop.writes() if "DELETE" in write]
        assert f"/pods/{pod}" in deletion
