"""Run the Argo CD hook from examples/ without a cluster."""

import os
import shutil
import subprocess
from pathlib import Path

import yaml

from tests.real.cluster.policy import needs

HOOK = Path(__file__).parents[2] / "examples/argo-cd/pre-sync.yaml"
POD = yaml.safe_load(HOOK.read_text())["spec"]["template"]


def run_hook(url: str, token: str, **changed: str) -> subprocess.CompletedProcess[str]:
    """Run the command of the Job here, with the environment of its container."""
    if not shutil.which("curl"):
        needs("curl is not installed")
    (container,) = POD["spec"]["containers"]
    given = {each["name"]: each.get("value", token) for each in container["env"]}
    env = {"PATH": os.environ["PATH"], **given, "SIMIAN_URL": url, **changed}
    return subprocess.run(container["command"], env=env, capture_output=True, text=True, timeout=120, check=False)
