"""A toxiproxy test environment for the conformance suite. Each target is a new proxy on an embedded server."""

import json
import urllib.request
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any

from simian_army.core.model.entities import Json, Mark, Selector, Target
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.platforms.toxiproxy.marks import parse
from simian_army.platforms.toxiproxy.platform import Toxiproxy
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings
from simian_army.testing.world import OtherPlace

_TIMEOUT = 5
_ADMIN_AGENT = "simian-seed"
_ONE_MILLISECOND = {
    "type": "latency",
    "stream": "downstream",
    "toxicity": 1.0,
    "attributes": {"latency": 1, "jitter": 0},
}


class LinkWorld:
    """An embedded toxiproxy server for testing faults.

    Each target proxy starts with an unrelated toxic (a toxiproxy effect), so tests can check that faults preserve it.
    """

    fleet = "conformance"
    key = b"a key that only tests have"

    def __init__(self) -> None:
        self._server = ToxiServer()
        self._server.start()
        self._ports: list[Toxiproxy] = []
        self._target_count = 0

    def port(self) -> Any:
        """Return a new connection to the embedded toxiproxy server."""
        settings = ToxiproxySettings((self._server.url,), embedded=True, fleet=self.fleet, key=self.key)
        self._ports.append(Toxiproxy.connect(settings))
        return self._ports[-1]

    def target(self, kind: str) -> Target:
        """Create a proxy with one toxic that Simian Army does not own, and return the proxy as a target."""
        self._target_count += 1
        name = f"{kind}-{self._target_count}"
        self.add_proxy(name)
        self._add_toxic(name, "before")
        port = self.port()
        (match,) = port.find(Selector(kind, names=(name,)))
        target = port.read(match)
        if not isinstance(target, Target):
            raise AssertionError(f"{match} disappeared immediately after it was created")
        return target

    def look(self) -> Json:
        """Return a snapshot of every proxy and its toxics.

        On other platforms, snapshots omit the mark that identifies an active fault. That is not possible here, because
        the mark is part of the toxic itself.
        """
        host = self._server.url.removeprefix("http://")
        return {f"proxy {host}/{name}": proxy for name, proxy in self._proxies().items()}

    def marks(self) -> list[tuple[str, str]]:
        """Return ``(proxy, run ID)`` for each of our toxics. The run ID is parsed from the toxic's name."""
        toxics = [(proxy, toxic["name"]) for proxy, fields in self._proxies().items() for toxic in fields["toxics"]]
        return [(f"proxy {proxy}", mark.run) for proxy, name in toxics if (mark := parse(name))]

    def writes(self) -> int:
        """Return the number of successful writes by the fault under test."""
        return sum(write.code < 300 and write.user_agent != _ADMIN_AGENT for write in self._server.writes)

    def asked(self) -> list[tuple[str, ...]]:
        """Return the permissions used so far. The list is always empty, because toxiproxy has no access control."""
        return []

    def always(self) -> Collection[tuple[str, ...]]:
        """Return the permissions that are always granted. There are none, because toxiproxy has no access control."""
        return ()

    def found(self, kinds: Collection[str]) -> Sequence[tuple[Target, Mark | None]]:
        """Return the proxies that are marked as having an active fault, like ``Platform.marked``."""
        del kinds  # proxies are the only target kind
        return list(self.port().marked())

    def change(self, target: Target, before: Json) -> None:
        """Simulate a concurrent writer: add another toxic, and remove the one that the proxy was created with."""
        del before
        self._add_toxic(target.name, "meanwhile")
        self._request("DELETE", f"/proxies/{target.name}/toxics/before")

    def remove(self, target: Target) -> None:
        """Delete the proxy."""
        self._request("DELETE", f"/proxies/{target.name}")

    def clear(self, target: Target) -> None:
        """Delete the proxy if it is still there."""
        if target.name in self._proxies():
            self.remove(target)
        self._disconnect()

    def forge(self, target: Target, mark: Mark) -> None:
        """Add a toxic whose name encodes ``mark``, a forged fault record with an invalid signature."""
        self._add_toxic(target.name, f"simian-{mark.fleet}-{mark.run}-{int(mark.deadline.timestamp())}-{mark.mac[:16]}")

    def strip(self, target: Target) -> None:
        """Remove every toxic that Simian Army added to the proxy."""
        for toxic in self._proxies()[target.name]["toxics"]:
            if parse(toxic["name"]):
                self._request("DELETE", f"/proxies/{target.name}/toxics/{toxic['name']}")

    @contextmanager
    def other_places(self, target: Target) -> Iterator[Sequence[OtherPlace]]:
        """Yield a connection to a second toxiproxy server, which has a proxy with the same name as ``target``."""
        with closing(LinkWorld()) as other:
            other.add_proxy(target.name)
            yield [OtherPlace("another server", other.port(), other.writes)]

    def add_proxy(self, name: str) -> None:
        """Create a proxy without toxics."""
        self._request("POST", "/proxies", {"name": name, "listen": "127.0.0.1:0", "upstream": "127.0.0.1:9"})

    def close(self) -> None:
        """Close every connection, and stop the server."""
        self._disconnect()
        self._server.stop()

    def _disconnect(self) -> None:
        while self._ports:
            self._ports.pop().close()

    def _proxies(self) -> dict[str, Any]:
        proxies: dict[str, Any] = self._request("GET", "/proxies")
        return proxies

    def _add_toxic(self, proxy: str, name: str) -> None:
        self._request("POST", f"/proxies/{proxy}/toxics", {"name": name, **_ONE_MILLISECOND})

    def _request(self, method: str, path: str, body: Json | None = None) -> Any:
        data = json.dumps(body).encode() if body is not None else None
        request = urllib.request.Request(  # noqa: S310 - our own URL
            f"{self._server.url}{path}",
            data,
            {"User-Agent": _ADMIN_AGENT, "Content-Type": "application/json"},
            method=method,
        )
        with urllib.request.urlopen(request, timeout=_TIMEOUT) as response:  # noqa: S310 - our own URL
            text = response.read()
        return json.loads(text) if text else None
