"""The embedded toxiproxy behaves like a real one, except as listed in simian_army/embedded/README.md."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.embedded.toxiproxy.server import ToxiServer
from tests.embedded.toxiproxy import probes_api, probes_flow
from tests.embedded.toxiproxy.toxiproxy_api import ProbedApi
from tools.cluster.toxi import Toxi

PROBES = {**probes_api.probe, **probes_flow.probe}


@pytest.mark.parametrize("name", PROBES)
def test_the_embedded_server_answers_as_written_down(name: str) -> None:
    with ToxiServer() as server, ProbedApi(server.url) as api:
        PROBES[name].check_embedded(api)


@pytest.fixture(scope="module")
def server(real_toxiproxy: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Toxi]:
    """A server of its own: some probes leave proxies that can never be deleted."""
    with Toxi(tmp_path_factory.mktemp("probed")) as server:
        yield server


@pytest.mark.parametrize("name", PROBES)
def test_the_real_server_answers_as_written_down(name: str, server: Toxi) -> None:
    with ProbedApi(server.url) as api:
        PROBES[name].check_real(api)


def test_the_docs_name_the_reason_for_each_difference() -> None:
    docs = (Path(__file__).parents[3] / "simian_army" / "embedded" / "README.md").read_text()
    assert [probe.why for probe in PROBES.values() if probe.why not in docs] == []
