"""A batch of toxics is removed with one listing before and one after, and one failure does not block the rest."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field, replace

import pytest

from simian_army.core.model.entities import Mark, Target
from simian_army.core.plugins.ports.toxiproxy import Removal
from simian_army.platforms.toxiproxy import batch
from simian_army.platforms.toxiproxy.platform import Toxiproxy
from simian_army.testing import FakeClock
from tests.platforms.toxiproxy.stub import MARK, at, connected, proxies, proxy, toxi_error
from tests.refusing import refusing_port
from tests.stub_server import Reply, Request, StubServer, serving

NAMES = ("p0", "p1", "p2", "p3")


@dataclass
class ProxyServer:
    """A server with four proxies. ``removals`` answer the removal from one of them instead, ``lists`` the lists, in
    order; None answers as usual."""

    removals: dict[str, Callable[[str, str], Reply | None]] = field(default_factory=dict)
    lists: list[Reply | None] = field(default_factory=list)
    toxics: dict[str, list[str]] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def __call__(self, request: Request) -> Reply:
        with self.lock:
            if request.method == "GET":
                instead = self.lists.pop(0) if self.lists else None
                return instead or proxies(*(proxy(name, *toxics) for name, toxics in self.toxics.items()))
            _, _, name, _, toxic = request.path.split("/")
            return self.removals.get(name, lambda *_: None)(name, toxic) or self.remove(name, toxic)

    def remove(self, name: str, toxic: str) -> Reply:
        if toxic not in self.toxics.get(name, []):
            return toxi_error(404, "toxic not found")
        self.toxics[name].remove(toxic)
        return Reply(204)


def add_toxics(toxiproxy: Toxiproxy, stub: StubServer, server: ProxyServer) -> list[tuple[Target, Mark]]:
    """Put a toxic of ours on each of the proxies, beside one of somebody else."""
    marked = [(at(stub.url, name), replace(MARK, run=f"aaaaaaaaa{number}")) for number, name in enumerate(NAMES, 2)]
    for target, mark in marked:
        server.toxics[target.name] = ["theirs", toxiproxy.toxic(target, mark)]
    return marked


def remove_all(server: ProxyServer, before: Callable[[], object] = lambda: None) -> tuple[list[Removal], list[str]]:
    """Add and remove the toxics; return what became of each, and the requests."""
    with serving(server) as stub, connected(stub.url, clock=FakeClock()) as toxiproxy:
        marked = add_toxics(toxiproxy, stub, server)
        before()
        return toxiproxy.remove_all(marked), stub.lines()


def test_each_toxic_is_removed_with_one_request_between_two_lists() -> None:
    server = ProxyServer()
    removals, requests = remove_all(server)
    assert [(removal.removed, removal.trouble) for removal in removals] == [(True, "")] * 4
    assert list(server.toxics.values()) == [["theirs"]] * 4
    assert (requests[0], requests[-1], len(requests)) == ("GET /proxies", "GET /proxies", 6)
    server = ProxyServer()
    removals, requests = remove_all(server, server.toxics.clear)
    assert requests == ["GET /proxies"], "where nothing of ours is left one list is proof"
    assert [(removal.removed, removal.trouble, removal.proxy) for removal in removals] == [(False, "", None)] * 4


def test_the_list_afterwards_says_what_was_removed_whatever_was_answered() -> None:
    server = ProxyServer()

    def remove_and_fail(name: str, toxic: str) -> Reply:
        server.remove(name, toxic)
        return toxi_error(500, "broken")

    def delete_the_proxy(name: str, _: str) -> Reply:
        del server.toxics[name]
        return toxi_error(404, "proxy not found")

    for answer, words in (
        (toxi_error(500, "broken"), "500 broken; the change may have been applied"),
        (Reply(204), "p3: the toxic simian-"),
        (Reply(302, "", {"Location": "/reset"}), "check the endpoint"),
    ):
        server.removals = {"p1": remove_and_fail, "p2": delete_the_proxy, "p3": lambda *_, answer=answer: answer}
        removals, requests = remove_all(server)
        assert [removal.removed for removal in removals] == [True, True, True, False]
        assert [words in removal.trouble for removal in removals] == [False, False, False, True]
        assert [removal.proxy is None for removal in removals[:3]] == [False, False, True]
        assert not [line for line in requests if "reset" in line]


def test_without_a_readable_list_nothing_is_proved() -> None:
    failed = [toxi_error(500, "broken")] * 3
    for answers in (failed, [Reply(200, "<html>")]):
        removals, requests = remove_all(ProxyServer(lists=list(answers)))
        assert not [line for line in requests if line.startswith("DELETE")]
        assert all("GET http://127.0.0.1" in removal.trouble and not removal.removed for removal in removals)
    removals, _ = remove_all(ProxyServer(lists=[None, *failed]))
    assert all("the removal was requested but could not be verified" in removal.trouble for removal in removals)
    unreadable = proxies(proxy("p0"), proxy("p1", toxics=[7]), proxy("p2"), proxy("p3"))
    for lists in ([unreadable], [None, unreadable]):
        removals, _ = remove_all(ProxyServer(lists=list(lists)))
        assert ["the proxy p1 cannot be read" in removal.trouble for removal in removals] == [False, True, False, False]


def test_what_is_not_sent_in_time_follows_with_the_next_attempt(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batch, "MAX_REQUESTS", 1)
    clock = FakeClock()

    def take_long(*_: object) -> None:
        clock.ticks += batch.SEND_FOR / 2 + 0.1

    server = ProxyServer(dict.fromkeys(NAMES, take_long))
    with serving(server) as stub, connected(stub.url, clock=clock, timeout=60.0) as toxiproxy:
        marked = add_toxics(toxiproxy, stub, server)
        first = toxiproxy.remove_all(marked)
        second = toxiproxy.remove_all(marked)
    assert [(removal.removed, removal.under_way) for removal in first] == [(True, False)] * 2 + [(False, True)] * 2
    postponed = "p2: removal of the toxic was postponed, because this batch exceeded its 10 s time limit"
    assert postponed in first[2].trouble
    assert [removal.removed for removal in second] == [False, False, True, True]


def test_removals_are_sent_together_and_a_server_that_is_away_keeps_back_no_other() -> None:
    together = threading.Barrier(4, timeout=20)
    server = ProxyServer()

    def wait_for_all(request: Request) -> Reply:
        if request.method == "DELETE":
            together.wait()
        return server(request)

    with refusing_port() as port, serving(wait_for_all) as stub, serving(server) as not_configured:
        away = f"http://127.0.0.1:{port}"
        with connected(away, stub.url, clock=FakeClock()) as toxiproxy:
            marked = add_toxics(toxiproxy, stub, server)
            bad_run = (marked[3][0], replace(MARK, run="no run"))
            others = [(at(away, "p"), MARK), (at(not_configured.url, "p"), MARK), bad_run]
            removals = toxiproxy.remove_all([*others, *marked])
        assert not_configured.requests == []
    words = ["connection failed", "does not belong to any configured endpoint", "not a valid toxic name"]
    assert [word in removal.trouble for word, removal in zip(words, removals[:3], strict=True)] == [True] * 3
    assert [removal.removed for removal in removals[3:]] == [True] * 4
