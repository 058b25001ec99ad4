"""The fixtures ``helm`` and ``release``."""

from typing import TYPE_CHECKING

import pytest

from tests.helm.chart import HOME, KEY, RELEASE, Helm
from tests.helm.release import RECORDS, SHOP, Release
from tests.real.cluster.build import require
from tools.cluster import build
from tools.cluster.node import RESTRICTED, Node

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def helm(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Helm:
    monkeypatch.setenv("SIMIAN_KEY", KEY)
    require(build.helm)
    return Helm(build.helm(), tmp_path)


@pytest.fixture
def release(real_node: Node, agents_image: str, helm: Helm) -> Iterator[Release]:
    """A release that is ready to install, and the application ``sick``, which tests give a failing image."""
    for name in (HOME, SHOP):
        real_node.namespace(name, RESTRICTED)
    made = Release(real_node, helm, [])
    made.deploy("sick")
    made.add_volume()
    yield made
    made.run("uninstall", RELEASE, "--no-hooks", "--ignore-not-found")  # after a failure
    for name in (HOME, SHOP, RECORDS):
        real_node.remove_namespace(name)
