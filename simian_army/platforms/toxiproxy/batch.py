"""Remove several faults' toxics from one server in a single batch.

The server's proxies are listed only twice: once before the removals and once after.
"""

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from msgspec import Struct, field

from simian_army.core.plugins.ports.toxiproxy import Removal
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.platforms.toxiproxy.client import Blocked
from simian_army.platforms.toxiproxy.server import ProxyServer, names_on

MAX_REQUESTS = 8
"""The maximum number of concurrent requests to remove toxics."""

SEND_FOR = 10.0
"""The time limit for sending a batch of removal requests, in seconds. The next attempt removes any remaining toxics."""

type Proxies = Mapping[str, dict[str, Any] | str]
"""Maps each proxy name to the proxy's fields, or to an error message if the proxy cannot be read."""

type Toxic = tuple[str, str]
"""A ``(proxy name, toxic name)`` pair that identifies the toxics of one fault.

A fault's toxics are named ``NAME.1``, ``NAME.2`` and so on. The pair holds just ``NAME``.
"""


def remove_toxics(server: ProxyServer, toxics: Sequence[Toxic]) -> list[Removal]:
    """Remove these toxics and return the result for each, in the same order."""
    names = list(dict.fromkeys(proxy for proxy, _ in toxics))
    try:
        before = _read(server, names)
    except SimianError as error:
        return [Removal(trouble=str(error)) for _ in toxics]
    present = {toxic: _names(before, toxic) for toxic in toxics}
    if not any(present.values()):
        return [_absent(server, before, toxic) for toxic in toxics]
    removal = ToxicRemoval(server, server.client.clock)
    removal.send([(toxic[0], name) for toxic, found in present.items() for name in found])
    try:
        after = _read(server, names)
    except SimianError as error:
        unknown = Removal(trouble=f"the removal was requested but could not be verified: {error}")
        return [unknown if present[toxic] else _absent(server, before, toxic) for toxic in toxics]
    return [removal.result(toxic, after) if present[toxic] else _absent(server, before, toxic) for toxic in toxics]


class ToxicRemoval(Struct):
    """Removes toxics from a toxiproxy server in parallel, and records which requests failed."""

    server: ProxyServer
    clock: Clock
    _errors: dict[Toxic, str] = field(default_factory=dict)
    _unsent: set[Toxic] = field(default_factory=set)

    def send(self, toxics: Sequence[Toxic]) -> None:
        """Delete these toxics in parallel, without retries. Stop sending requests after ``SEND_FOR`` seconds."""
        deadline = self.clock.monotonic() + SEND_FOR

        def remove(toxic: Toxic) -> None:
            if self.clock.monotonic() > deadline:
                self._unsent.add(toxic)
                return
            try:
                self.server.delete_toxic(*toxic)
            except SimianError as error:  # the listing afterwards determines the result
                self._errors[toxic] = str(error)

        with ThreadPoolExecutor(min(MAX_REQUESTS, len(toxics)), "remove-toxics") as pool:
            list(pool.map(remove, toxics))

    def result(self, toxic: Toxic, after: Proxies) -> Removal:
        """Return the result of removing a toxic, based on the state of the proxies after the request."""
        left = [(toxic[0], name) for name in _names(after, toxic)]
        if not left:
            proxy = _absent(self.server, after, toxic)
            return Removal(proxy.proxy, removed=True, trouble=proxy.trouble)
        place = f"{self.server.endpoint}: {toxic[0]}"
        if any(name in self._unsent for name in left):
            return Removal(
                trouble=(
                    f"{place}: removal of the toxic was postponed, because this batch exceeded its {SEND_FOR:g} s "
                    "time limit"
                ),
                under_way=True,
            )
        still_there = f"{place}: the toxic {left[0][1]} is still present after a delete request"
        return Removal(trouble=self._errors.get(left[0]) or still_there)


def _read(server: ProxyServer, names: Sequence[str]) -> Proxies:
    """Fetch all proxies from the server.

    If a hung proxy blocks the list request, fetch only the proxies in ``names``, with one request each.

    Raises:
        PlatformError: the server cannot be read.
    """
    try:
        return server.listed()
    except Blocked:
        with ThreadPoolExecutor(min(MAX_REQUESTS, len(names)), "read-proxies") as pool:
            proxies = dict(zip(names, pool.map(lambda name: _read_one(server, name), names), strict=True))
        return {name: proxy for name, proxy in proxies.items() if proxy is not None}


def _read_one(server: ProxyServer, name: str) -> dict[str, Any] | str | None:
    try:
        return server.get(name)
    except SimianError as error:
        return str(error)


def _names(proxies: Proxies, toxic: Toxic) -> list[str]:
    proxy = proxies.get(toxic[0])
    return names_on(proxy, toxic[1]) if isinstance(proxy, dict) else []


def _absent(server: ProxyServer, proxies: Proxies, toxic: Toxic) -> Removal:
    """Build the ``Removal`` result for a toxic that was not found on its proxy.

    The result holds the proxy's current state, or an error message if the proxy could not be read.
    """
    proxy = proxies.get(toxic[0])
    if isinstance(proxy, str):
        call = server.client.call("GET", "/proxies")
        return Removal(trouble=f"{call}: the proxy {toxic[0]} cannot be read: {proxy}")
    return Removal(proxy)
