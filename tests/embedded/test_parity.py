"""The embedded API server responds like a real one, except as listed in simian_army/embedded/README.md."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from simian_army.core.model.entities import Selector
from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from tests.embedded import probes_apply, probes_objects, probes_requests
from tests.embedded.kubernetes_api import NODE, ProbedApi
from tests.platforms.kubernetes.grounds import OpenApi
from tests.platforms.kubernetes.stub import connected
from tools.cluster.plane import Cluster
from tools.cluster.world import node

PROBES = {**probes_requests.probe, **probes_objects.probe, **probes_apply.probe}
FORGOTTEN = probes_objects.forgotten


@pytest.fixture(scope="module")
def server() -> Iterator[KubeServer]:
    with KubeServer([node(NODE, {})], startup=0.05) as server:
        yield server


@pytest.mark.slow
@pytest.mark.parametrize("name", [*PROBES, *FORGOTTEN])
def test_the_embedded_server_answers_as_written_down(name: str, server: KubeServer) -> None:
    with ProbedApi(OpenApi(server.url), ClusterSettings, forget=server.expire) as api:
        {**PROBES, **FORGOTTEN}[name].check_embedded(api)


@pytest.mark.parametrize("name", PROBES)
def test_the_real_server_answers_as_written_down(name: str, real_cluster: Cluster) -> None:
    with ProbedApi(real_cluster.admin, ClusterSettings) as api:
        PROBES[name].check_real(api)


def test_the_docs_name_the_reason_for_each_difference() -> None:
    docs = (Path(__file__).parents[2] / "simian_army" / "embedded" / "README.md").read_text()
    assert [probe.why for probe in PROBES.values() if probe.why not in docs] == []


@pytest.mark.slow
def test_many_clients_at_once_lose_nothing(server: KubeServer) -> None:
    def create(client: int) -> None:
        api = OpenApi(server.url)
        for number in range(10):
            api.create("/api/v1/namespaces/default/configmaps", {"metadata": {"name": f"c-{client}-{number}"}})

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(create, range(8)))
    names = [configmap["metadata"]["name"] for configmap in server.objects("ConfigMap")]
    assert len([name for name in names if name.startswith("c-")]) == 80


def test_it_listens_on_loopback_and_the_users_kubeconfig_is_not_read(
    server: KubeServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    assert server._http.server_address[0] == "127.0.0.1"
    (tmp_path / "config").write_text("this: [is, no kubeconfig")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    with connected(server.url, embedded=True) as cluster:
        assert cluster.find(Selector("namespace"))
        assert cluster.identities()[0].embedded
