"""The real nodes that the tests in this directory share."""

from collections.abc import Iterator

import pytest

from tests.real.cluster import machine
from tests.real.cluster.build import CONTROL_PLANE, require
from tests.real.e2e.processes import no_process_stays
from tests.real.harness.dns import serve_names
from tests.real.latency.world import Shop, open_shop
from tools.cluster import build
from tools.cluster.images import Archive


@pytest.fixture(scope="session")
def shop(built_image: Archive, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    """A Service on two dedicated real nodes, shared by all tests in this directory."""
    machine.ready()
    require(*CONTROL_PLANE, build.node, build.toxiproxy, build.helm, build.coredns)
    folder = tmp_path_factory.mktemp("fleet")
    with no_process_stays(folder), open_shop(built_image, folder) as shop:
        yield shop


@pytest.fixture(scope="session")
def dns(shop: Shop) -> None:
    """Cluster DNS on the shop's nodes."""
    serve_names(shop.node)
