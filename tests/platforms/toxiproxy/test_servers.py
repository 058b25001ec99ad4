"""The adapter and its library with several toxiproxy servers, and with servers that are not toxiproxy."""

from collections.abc import Callable
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
import toxiproxy as library

from simian_army.core.model.entities import Selector
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, PlatformError
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.platforms.toxiproxy.checks import check_exposure
from simian_army.platforms.toxiproxy.client import ToxiproxyClient, bind_library
from simian_army.platforms.toxiproxy.platform import Toxiproxy
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings
from simian_army.testing import FakeClock
from tests.platforms.toxiproxy.stub import MARK, at, connected, proxy
from tests.refusing import refusing_port
from tests.stub_server import Reply, hang, serving
from tools.cluster.links import Links

PROXY = Selector("proxy")


def test_all_servers_are_asked_and_one_that_is_away_is_named() -> None:
    a, b = ({"name": name, "upstream": "127.0.0.1:0"} for name in "ab")
    with ToxiServer([a]) as one, ToxiServer([a, b]) as two, refusing_port() as port:
        ids = [f"{one.url}/proxies/a", f"{two.url}/proxies/a", f"{two.url}/proxies/b"]
        with connected(one.url, two.url) as toxiproxy:
            assert [target.id for target in toxiproxy.find(PROXY)] == ids
            scope = two.url.rpartition("/")[2]
            assert [target.id for target in toxiproxy.find(replace(PROXY, scopes=(scope,)))] == ids[1:]
            assert [target.id for target in toxiproxy.find(replace(PROXY, scopes=(f"!{scope}",)))] == ids[:1]
            assert [identity.id for identity in toxiproxy.identities()] == [one.url, two.url]
            toxiproxy.add(at(two.url, "a"), MARK, {"type": "reset_peer", "attributes": {"timeout": 5}})
            assert [(target.id, mark and mark.kind) for target, mark in toxiproxy.marked()] == [
                (ids[1], "proxy-reset-peer")
            ]
            assert Links(one.url).toxics() == set()
        away = f"http://127.0.0.1:{port}"
        with connected(one.url, away, two.url, clock=FakeClock()) as toxiproxy:
            asks: list[Callable[[], object]] = [
                lambda: toxiproxy.find(PROXY),
                toxiproxy.identities,
                lambda: list(toxiproxy.marked()),
            ]
            for ask in asks:
                with pytest.raises(PlatformError, match=f"{away}/.*connection failed"):
                    ask()
            evidence = list(toxiproxy.check([]))
            assert [line.holds for line in evidence] == [True, False, True]
            assert away in evidence[1].detail


def test_an_unreadable_proxy_hides_no_other() -> None:
    bad: dict[str, Any] = {
        "enabled by a word": proxy("enabled by a word", enabled="yes"),
        "no toxics": proxy("no toxics", toxics=None),
        "a toxic has no name": proxy("a toxic has no name", toxics=[{"name": 5, "type": "latency"}]),
        "no fields": {"name": "no fields"},
        "a number": 7,
        "another name": proxy("other"),
    }
    with serving(lambda _: Reply(200, {**bad, "good": proxy("good")})) as stub, connected(stub.url) as toxiproxy:
        assert [target.name for target in toxiproxy.find(PROXY)] == ["good"]
        assert toxiproxy.unreadable == len(bad)
    with serving(lambda _: Reply(200, proxy("p", enabled=1))) as stub, connected(stub.url) as toxiproxy:
        with pytest.raises(PlatformError, match="the proxy cannot be read: missing enabled"):
            toxiproxy.read(at(stub.url, "p"))


def test_the_check_reports_a_selector_that_finds_nothing() -> None:
    with ToxiServer() as server, connected(server.url) as toxiproxy:
        for selector, words in (
            (Selector("pod"), "unknown target kind 'pod'; valid kinds: proxy"),
            (Selector("proxy", labels="a=b"), "proxies have no labels; select proxies by name"),
            (Selector("proxy", scopes=("elsewhere:*",)), "no endpoint matches elsewhere:*; configured: 127.0.0.1:"),
        ):
            answers, selects = toxiproxy.check([], [selector])
            assert (answers.holds, selects.holds) == (True, False)
            assert words in selects.detail


def test_the_check_warns_of_an_api_that_others_can_reach() -> None:
    for host, exposed in (("10.0.0.1", True), ("localhost.example", True), ("127.8.8.8", False), ("[::1]", False)):
        server: Any = SimpleNamespace(endpoint=f"http://{host}:8474")  # the URL alone is judged
        warnings = [warning.detail for warning in check_exposure(server)]
        assert ["toxiproxy has no authentication" in warning for warning in warnings] == [True] * exposed


def test_only_configured_servers_are_used() -> None:
    with ToxiServer() as configured, ToxiServer() as other, connected(configured.url) as toxiproxy:
        other.apply({"name": "p", "upstream": "127.0.0.1:0"})
        for ask in (toxiproxy.get, toxiproxy.identity, lambda target: toxiproxy.remove(target, MARK)):
            with pytest.raises(
                PlatformError, match="does not belong to any configured endpoint .*platforms.toxiproxy.endpoints"
            ):
                ask(at(other.url, "p"))
        assert [write for write in other.writes if write.user_agent.startswith("simian")] == []
    for urls in ((), ("127.0.0.1:8474",), ("ftp://a",), ("http://a/path",), ("http://me:secret@a",), ("http://a:x",)):
        with pytest.raises(ConfigError, match=r"platforms.toxiproxy.endpoints: expected URLs"):
            Toxiproxy.connect(ToxiproxySettings(urls))


def test_another_server_than_a_toxiproxy_is_recognized() -> None:
    versions = ("2.5.0", '{"version": 2.6.0}')  # plain text before 2.6, and no JSON in 2.6.0
    no_versions = ("<html>", '{"version": 5}', "ok, but a very long line that no version ever was", "")
    no_lists = ("[" * 100_000, '{"a": NaN}x', "null")
    answers = iter([*versions, *no_versions, *no_lists])
    with serving(lambda _: Reply(200, next(answers))) as stub, connected(stub.url) as toxiproxy:
        for _ in versions:
            assert toxiproxy.identities()[0].id == stub.url
        for _ in no_versions:
            with pytest.raises(PlatformError, match="check the endpoint"):
                toxiproxy.identities()
        for _ in no_lists:
            with pytest.raises(PlatformError, match=r"not from toxiproxy.*check the endpoint"):
                toxiproxy.find(PROXY)


def test_a_server_that_a_client_blocks_is_told_from_one_that_is_away() -> None:
    """While a toxic changes on a connection that nobody reads, only /version is answered."""
    blocked = serving(lambda request: Reply(200, {"version": "2.12.0"}) if request.path == "/version" else hang)
    with blocked as stub, connected(stub.url, clock=FakeClock(), timeout=0.3) as toxiproxy:
        for ask in (toxiproxy.get, lambda target: toxiproxy.servers[0].delete_toxic(target.name, "a")):
            with pytest.raises(PlatformError, match=r"client that has stopped reading.*restart toxiproxy"):
                ask(at(stub.url, "p"))
    with serving(lambda _: hang) as stub, connected(stub.url, clock=FakeClock(), timeout=0.3) as toxiproxy:
        with pytest.raises(PlatformError, match=r"no response within 0.3 s \((?!.*hang)"):
            toxiproxy.get(at(stub.url, "p"))


def test_the_library_is_bound_to_one_server_and_is_itself_not_changed() -> None:
    before = {kind: dict(vars(kind)) for kind in (library.Toxiproxy, library.Proxy)}
    bound = bind_library(ToxiproxyClient("http://127.0.0.1", 30.0, SystemClock()))
    with pytest.raises(TypeError, match="cannot switch"):
        bound.update_api_consumer("127.0.0.1", 1)
    assert {kind: dict(vars(kind)) for kind in before} == before
