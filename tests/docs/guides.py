"""Follow a page of the manual: read its examples, and run its commands against embedded clusters."""

import json
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import yaml

from simian_army.cli.kubectl.arguments import parse_command, parse_invocation
from tests.stories.shop import Shop
from tools.cluster.waiting import PATIENT
from tools.command import Done, run_simian
from tools.docs.tables import DOCS

UID = "5f1c0a52-8a0e-4c39-9d50-4b8f7a2f5c11"
"""What the stand-in for kubectl prints when a command reads the cluster's UID or the fleet key."""

RECORDER = f"""
record() {{ printf '%s\\t' "$@" >&2; echo >&2; }}
kubectl() {{ record kubectl "$@"; echo {UID}; }}
helm() {{ record helm "$@"; }}
simian() {{ record simian "$@"; }}
"""


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL)


def commands(page: str, folder: Path | None = None) -> list[list[str]]:
    """Return the page's commands as bash expands them. Only files are written: in `folder`, or else thrown away."""
    script = RECORDER + "".join(blocks(page, "sh"))
    with tempfile.TemporaryDirectory() as scratch:
        done = subprocess.run(
            ["bash", "-euc", script], cwd=folder or scratch, capture_output=True, text=True, check=True, timeout=PATIENT
        )
    return [line.rstrip("\t").split("\t") for line in done.stderr.splitlines()]


def simian(words: list[str], folder: Path) -> Done:
    """Run a `simian` command, which must succeed. For `kubectl simian`, the folder stands for the agent's pod."""
    arguments = words[words.index("simian") + 1 :]
    if words[0] == "kubectl":
        invocation = parse_invocation(arguments)
        assert parse_command(invocation), "the plug-in accepts the command"
        arguments = list(invocation.words)
    done = run_simian(*arguments, cwd=folder)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def label(shop: Shop, words: list[str]) -> None:
    """Carry out `kubectl label KIND NAME KEY=VALUE`, or the same with several `KIND/NAME`."""
    *objects, pair = words[words.index("label") + 1 :]
    for kind, name in (one.split("/") for one in objects) if "/" in objects[0] else [objects]:
        shop.label(kind.capitalize(), name, *pair.split("="))


def name_contexts(folder: Path, shops: dict[str, Shop]) -> Path:
    """Write a kubeconfig with a context for each of these clusters, and no other."""
    kubeconfig = {
        "clusters": [{"name": name, "cluster": {"server": shop.server.url}} for name, shop in shops.items()],
        "users": [{"name": "me", "user": {}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": "me"}} for name in shops],
    }
    (folder / "kubeconfig").write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **kubeconfig}))
    return folder / "kubeconfig"


def go_live(shop: Shop, config: dict[str, Any], file: Path) -> None:
    """Write a configuration with the cluster's UID, and without blackouts, so that tests pass at any hour."""
    config["dry_run"] = False
    config["platforms"]["kubernetes"]["cluster_uid"] = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    config.get("safety", {}).pop("blackouts", None)
    file.write_text(yaml.safe_dump(config))
