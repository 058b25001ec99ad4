"""The fixtures ``shop``, whose directory represents the agent's pod, and ``laptop``."""

import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.kubectl.laptop import CURRENT_AGENT, Laptop, agent_pod
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, open_shop


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    (tmp_path / "pod").mkdir()
    with open_shop(tmp_path / "pod") as shop:
        shop.configure(EVICT_PODS, CORDON_NODES)
        yield shop


@pytest.fixture
def laptop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Laptop:
    for name in ("bin", "laptop"):
        (tmp_path / name).mkdir()
    kubectl = tmp_path / "bin/kubectl"
    kubectl.write_text(f'#!/bin/sh\nexec "{sys.executable}" -IS "{Path(__file__).with_name("fake_kubectl.py")}" "$@"\n')
    kubectl.chmod(0o755)
    (tmp_path / "calls").touch()
    cluster = {
        "log": str(tmp_path / "calls"),
        "folder": str(tmp_path / "pod"),
        "program": CURRENT_AGENT,
        "namespace": "simian-army",
        "is_reachable": True,
        "may_exec": True,
        "user": "ada@example.com",
        "pods": [agent_pod("agent-1")],
        "configmaps": [],
    }
    (tmp_path / "cluster.json").write_text(json.dumps(cluster))
    monkeypatch.setenv("FAKE_CLUSTER", str(tmp_path / "cluster.json"))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    return Laptop(tmp_path / "laptop", tmp_path / "cluster.json")
