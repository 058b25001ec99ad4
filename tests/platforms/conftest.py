"""The embedded and real servers of the three platforms."""

from collections.abc import Iterator
from functools import partial

import pytest

from simian_army.embedded.aws import CloudServer
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from tests.platforms.aws.world import World, quick_botocore
from tests.platforms.kubernetes.grounds import Ground, OpenApi
from tools.cluster.links import Links
from tools.cluster.plane import Cluster
from tools.cluster.world import node

# tests/conftest.py marks only those that ask for a real server by its name
ON_CLUSTER = [
    pytest.mark.real,
    pytest.mark.timeout(900, func_only=True),  # the first test may build kwok
    pytest.mark.xdist_group("real_cluster"),
]


@pytest.fixture(scope="module", autouse=True)
def botocore_is_quick() -> Iterator[None]:
    """Have botocore retry without waiting."""
    with quick_botocore():
        yield


@pytest.fixture(scope="session")
def cloud() -> Iterator[CloudServer]:
    with CloudServer() as server:
        yield server


@pytest.fixture
def world(cloud: CloudServer) -> World:
    """An empty AWS."""
    cloud.reset()
    return World(cloud)


@pytest.fixture(scope="session")
def embedded_cluster() -> Iterator[KubeServer]:
    with KubeServer([node("node-0", {})], startup=0.05) as server:
        yield server


@pytest.fixture
def embedded_ground(embedded_cluster: KubeServer) -> Iterator[Ground]:
    url = embedded_cluster.url
    with Ground(OpenApi(url), partial(ClusterSettings, url=url, embedded=True)) as ground:
        yield ground


@pytest.fixture
def real_ground(real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ground]:
    monkeypatch.setenv("KUBECONFIG", str(real_cluster.kubeconfig_of("admin")))
    with Ground(real_cluster.api("admin"), partial(ClusterSettings, context=real_cluster.context)) as ground:
        yield ground


@pytest.fixture(params=["embedded_ground", pytest.param("real_ground", marks=ON_CLUSTER)])
def ground(request: pytest.FixtureRequest) -> Ground:
    """A namespace of its own, on the embedded and on a real cluster."""
    ground: Ground = request.getfixturevalue(request.param)
    return ground


@pytest.fixture(scope="session")
def embedded_toxiproxy() -> Iterator[str]:
    with ToxiServer() as server:
        yield server.url


@pytest.fixture(params=["embedded_toxiproxy", pytest.param("real_toxiproxy", marks=pytest.mark.real)])
def links(request: pytest.FixtureRequest) -> Iterator[Links]:
    """An empty toxiproxy, embedded and real."""
    links = Links(request.getfixturevalue(request.param))
    links.clear()
    yield links
    links.clear()
