"""The toxiproxy adapter finds proxies, and adds and removes toxics, on both the embedded server and a real one.

The server accepts any value, so toxics are validated before they are sent, and read back afterwards.
"""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from structlog.testing import capture_logs

from simian_army.core.model.entities import Identity, Selector
from simian_army.core.plugins.ports.toxiproxy import validated
from simian_army.core.util.errors import Gone, PlatformError, Refused, Unknown
from simian_army.embedded.toxiproxy.server import ToxiServer
from tests.platforms.toxiproxy.stub import LATENCY, MARK, at, connected, proxy, toxi_error
from tests.stub_server import Reply, Request, serving
from tools.cluster.links import Links

PROXY = Selector("proxy")


def test_a_proxy_is_described(links: Links) -> None:
    made = links.proxy("shop-cart")
    links.toxic(proxy="shop-cart", name="theirs")
    with connected(links.url, embedded=True) as toxiproxy:
        (found,) = toxiproxy.find(replace(PROXY, facts=("upstream", "unknown")))
        facts = {"enabled": True, "upstream": made["upstream"]}
        assert found == replace(at(links.url, "shop-cart"), facts=facts)
        read = toxiproxy.read(found)
        assert read is not None
        assert dict(read.facts) == {**facts, "listen": made["listen"], "toxics": ["theirs"]}
        assert toxiproxy.identity(found) == Identity("toxiproxy", links.url, links.url, embedded=True)
        (evidence,) = toxiproxy.check([], [PROXY])
        assert evidence.holds
        assert evidence.detail.startswith(f"{links.url}: toxiproxy ")
        assert evidence.detail.endswith("1 proxies")
        assert toxiproxy.health(found).whole is True
        links.ask("POST", "/proxies/shop-cart", {"enabled": False})
        health = toxiproxy.health(found)
        assert (health.whole, health.ready, health.wanted) == (False, 0, 1)
        links.clear()
        assert toxiproxy.health(found).detail.endswith("is gone")


def test_another_fleet_neither_sees_a_toxic_as_its_own_nor_adds_a_second(links: Links) -> None:
    links.proxy("p")
    with connected(links.url) as toxiproxy, connected(links.url, fleet="shop-eu-2") as other_fleet:
        target = at(links.url, "p")
        nobody = at(links.url, "none")
        toxiproxy.add(target, MARK, {**LATENCY, "toxicity": 0.3})
        (toxic,) = links.proxies()["p"]["toxics"]
        assert (toxic["attributes"], toxic["toxicity"]) == (LATENCY["attributes"], 0.3)
        assert list(other_fleet.marked()) == []
        with pytest.raises(Refused, match="another fault is already active on the proxy p: simian-shop-eu-"):
            other_fleet.add(target, replace(MARK, fleet="shop-eu-2"), LATENCY)
        for change in (lambda: toxiproxy.add(nobody, MARK, LATENCY), lambda: toxiproxy.remove(nobody, MARK)):
            with pytest.raises(Gone, match="proxy none not found"):
                change()


def test_one_mark_may_have_several_toxics(links: Links) -> None:
    links.proxy("p")
    links.toxic(proxy="p", name="theirs")
    with connected(links.url) as toxiproxy:
        target = at(links.url, "p")
        toxics = [{"type": "bandwidth", "attributes": {"rate": 50}}, {**LATENCY, "stream": "upstream"}]
        for remove in (toxiproxy.remove, lambda target, mark: toxiproxy.remove_all([(target, mark)])[0].removed):
            toxiproxy.add_all(target, MARK, toxics)
            name = toxiproxy.toxic(target, MARK)
            assert links.toxics() == {"p/theirs", f"p/{name}.1", f"p/{name}.2"}
            assert [mark and mark.kind for _, mark in toxiproxy.marked()] == ["proxy-latency"]
            links.ask("DELETE", f"/proxies/p/toxics/{name}.1")
            assert remove(target, MARK), "the others are found without the first"
            assert links.toxics() == {"p/theirs"}
        toxiproxy.add_all(target, MARK, [LATENCY])
        assert links.toxics() == {"p/theirs", f"p/{name}"}, "earlier releases know a delay alone"


def test_names_with_any_characters_work(links: Links) -> None:
    names = ["a b", "ü", "a%2Fb", "a?b#c", "a;b&c=d", "...", "a\\b", "'\"", "~-_.!*()"]
    for name in names:
        links.proxy(name)
    with connected(links.url) as toxiproxy:
        found = {target.name: target for target in toxiproxy.find(PROXY)}
        assert set(found) == set(names)
        for name in names:
            assert toxiproxy.read(found[name]) is not None
            toxiproxy.add(found[name], MARK, LATENCY)
            assert {target.name for target, mark in toxiproxy.marked() if mark} == {name}
            assert toxiproxy.remove(found[name], MARK)


def test_a_forged_mark_is_reported_and_left_alone(links: Links) -> None:
    for name in ("a", "b"):
        links.proxy(name)
    with connected(links.url) as toxiproxy:
        a = at(links.url, "a")
        b = at(links.url, "b")
        copied = toxiproxy.toxic(a, MARK)
        longer = toxiproxy.toxic(b, replace(MARK, deadline=datetime(2031, 1, 1, tzinfo=UTC)))
        for toxic in (copied, "simian-shop-eu-nonsense", longer.replace("-1924992000-", "-1924992999-")):
            links.toxic(proxy="b", name=toxic)
        with capture_logs() as logs:
            assert [(target.name, mark) for target, mark in toxiproxy.marked()] == [("b", None)] * 3
        assert [log["event"] for log in logs] == ["forged"] * 3
        assert not toxiproxy.remove(b, MARK)
        assert len(links.toxics()) == 3


def test_a_proxy_whose_name_fits_into_no_path_is_left_out() -> None:
    """The real toxiproxy accepts such names too, and can never delete them: tests/embedded/toxiproxy/probes_api.py."""
    names = ("a/b", "a/../good", "..", ".", "a\nb")
    with ToxiServer([{"name": name, "upstream": "127.0.0.1:0"} for name in ("good", *names)]) as server:
        with connected(server.url) as toxiproxy, capture_logs() as logs:
            assert [target.name for target in toxiproxy.find(PROXY)] == ["good"]
            assert toxiproxy.unreadable == len(names)
            assert {log["event"] for log in logs} == {"unreadable"}
            target = at(server.url, "a/../good")
            for ask in (toxiproxy.get, lambda target: toxiproxy.add(target, MARK, LATENCY)):
                with pytest.raises(PlatformError, match="cannot be used in a URL"):
                    ask(target)
            with pytest.raises(PlatformError, match="cannot be used in a URL"):
                toxiproxy.remove(target, MARK)


TOXIC: dict[str, Any] = {"type": "latency", "attributes": {"latency": 5}}


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"type": "wish"}, "unknown toxic type 'wish'; valid types: bandwidth, latency"),
        ({"stream": "UPSTREAM"}, "stream is 'UPSTREAM'; allowed: downstream or upstream"),
        ({"toxicity": 7}, "toxicity is 7; use a number, above 0, up to 1"),
        ({"toxicity": True}, "toxicity is True"),
        ({"attributes": {"latency": -1}}, "latency is -1; use a whole number of milliseconds from 0 to 60000"),
        ({"attributes": {"latency": 1.5}}, "latency is 1.5"),
        ({"attributes": {"delay": 5}}, "a latency toxic has no attribute delay; valid attributes: latency, jitter"),
        ({"attributes": [5]}, "allowed keys: latency, jitter"),
        ({"name": "x"}, "unknown toxic field name"),
        ({"type": "slicer", "attributes": {}}, "`average_size` must be greater than `size_variation`"),
    ],
)
def test_a_toxic_that_makes_no_sense_is_refused(change: dict[str, Any], words: str) -> None:
    with pytest.raises(Refused, match=words):
        validated({**TOXIC, **change})


@pytest.mark.parametrize(
    ("change", "answer", "words"),
    [
        ({"attributes": {"latency": 0, "jitter": 0}}, None, "does not have the requested settings: .*latency': 0"),
        ({"toxicity": 0.5}, None, "toxicity 0.5 instead of 1"),
        ({"stream": "upstream"}, None, "stream 'upstream' instead of 'downstream'"),
        ({"name": "x"}, None, "does not list it"),
        ({}, toxi_error(403, "no"), "added .*, but could not verify the result"),
        ({}, Reply(200, "what?"), "added .*, but could not verify the result"),
        ({}, Reply(404, "page"), "added .*, but could not verify the result"),
    ],
)
def test_a_toxic_that_is_not_on_the_server_as_it_was_sent_may_have_any_effect(
    change: dict[str, Any], answer: Reply | None, words: str
) -> None:
    toxics: list[dict[str, Any]] = []

    def respond(request: Request) -> Reply:
        if request.method == "POST":
            toxics.append({**request.body, **change})
            return Reply(200, request.body)
        if toxics and answer:
            return answer
        return Reply(200, toxics if request.path.endswith("/toxics") else proxy("p", toxics=toxics))

    with serving(respond) as stub, connected(stub.url) as toxiproxy:
        with pytest.raises(Unknown, match=words):
            toxiproxy.add(at(stub.url, "p"), MARK, LATENCY)


def test_toxics_that_were_added_before_one_failed_may_have_an_effect() -> None:
    posts = iter([Reply(200, {}), toxi_error(400, "bad")])
    with serving(lambda request: next(posts) if request.method == "POST" else Reply(200, proxy("p"))) as stub:
        with (
            connected(stub.url) as toxiproxy,
            pytest.raises(Unknown, match="after adding 1 of 3 toxics: .*400 bad"),
        ):
            toxiproxy.add_all(at(stub.url, "p"), MARK, [LATENCY] * 3)


def test_a_toxic_that_is_still_there_was_not_removed() -> None:
    def respond(request: Request) -> Reply:
        return Reply(200, proxy("p", name) if request.method == "GET" else "")

    with serving(respond) as stub, connected(stub.url) as toxiproxy:
        target = at(stub.url, "p")
        name = toxiproxy.toxic(target, MARK)
        with pytest.raises(PlatformError, match="is still present"):
            toxiproxy.remove(target, MARK)
