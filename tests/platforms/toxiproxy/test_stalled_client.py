"""What a toxiproxy does when a toxic is removed while a client has stopped reading (its issues #558 and #412)."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.core.util.errors import PlatformError, Unknown
from tests.embedded.toxiproxy.toxiproxy_api import Client, ProbedApi
from tests.platforms.toxiproxy.stub import LATENCY, MARK, at, connected
from tools.cluster.toxi import Toxi


@pytest.fixture
def api(real_toxiproxy: str, tmp_path: Path) -> Iterator[ProbedApi]:
    """A real server with the proxies a and b. It is not shared, because it hangs afterwards."""
    with Toxi(tmp_path) as server:
        api = ProbedApi(server.url)
        for name in ("a", "b"):
            api.proxy(name)
        yield api
    api.close_echo()


def test_only_the_proxy_of_that_client_keeps_its_toxic_until_it_reads_again(api: ProbedApi) -> None:
    with connected(api.url, timeout=1.0) as toxiproxy, api.client("a") as client:
        held = [(at(api.url, name), MARK) for name in ("a", "b")]
        for target, mark in held:
            toxiproxy.add(target, mark, LATENCY)
        client.flood()
        blocked, removed = toxiproxy.remove_all(held)
        assert (removed.removed, removed.trouble) == (True, "")
        assert "a client that has stopped reading" in blocked.trouble
        while client.end(0.5)[0] == "data":
            pass
        assert [removal.trouble for removal in toxiproxy.remove_all(held)] == ["", ""]
        assert api.toxics() == set()


def test_disabling_the_proxy_before_cuts_all_its_connections_and_afterwards_makes_it_worse(api: ProbedApi) -> None:
    with connected(api.url, timeout=1.0) as toxiproxy:
        for name in ("a", "b"):
            toxiproxy.add(at(api.url, name), MARK, LATENCY)
        with api.client("a") as client, api.client("a") as other:
            client.flood()
            other.round_trip()
            api.ask("PATCH", "/proxies/a", {"enabled": False})
            assert toxiproxy.remove(at(api.url, "a"), MARK)
            assert other.end()[0] in ("closed", "reset")
        address = api.ask("GET", "/proxies/b")[1]["listen"]
        with Client(address) as client, Client(address) as other:
            client.flood()
            with pytest.raises(PlatformError, match="has stopped reading"):
                toxiproxy.remove(at(api.url, "b"), MARK)
            other.round_trip()
            with Client(address) as new:
                new.send()
                assert new.end(1)[0] == "open", "new connections hang"
                server = toxiproxy.servers[0].client
                for change in (
                    lambda: server.post("/proxies/b", json={"enabled": False}),
                    lambda: server.delete("/proxies/b"),
                ):
                    with pytest.raises(Unknown):
                        change()
                with pytest.raises(PlatformError, match="has stopped reading"):
                    server.get("/proxies/a")  # all proxies hang by now
