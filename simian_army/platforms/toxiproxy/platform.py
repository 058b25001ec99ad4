"""The toxiproxy platform: find proxies, read them, and add and remove toxics."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from simian_army.core.model.entities import Evidence, Health, Identity, Json, Mark, Selector, Target
from simian_army.core.model.server_clock import read_clocks
from simian_army.core.plugins.ports.toxiproxy import Removal
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import PlatformError, SimianError, WrongPlace
from simian_army.core.util.values import Value, replace
from simian_army.platforms.toxiproxy.batch import Toxic, remove_toxics
from simian_army.platforms.toxiproxy.checks import check_answers, check_exposure, check_selector
from simian_army.platforms.toxiproxy.client import ToxiproxyClient
from simian_army.platforms.toxiproxy.marks import marked_toxics, names_for, toxic_name
from simian_army.platforms.toxiproxy.server import PLATFORM, ProxyServer, find_proxies, id_of, selected_servers
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings


class Toxiproxy(Value):
    """A fleet's toxiproxy servers. Implements ``Platform`` and ``ToxiproxyPort``. Thread-safe."""

    settings: ToxiproxySettings
    servers: tuple[ProxyServer, ...]
    name: str = PLATFORM

    @classmethod
    def connect(cls, settings: ToxiproxySettings, clock: Clock | None = None) -> Toxiproxy:
        """Create clients for the servers in ``settings``. No connection is opened until the first request.

        Raises:
            ConfigError: an endpoint cannot be used.
        """
        clock = clock or SystemClock()
        clients = [ToxiproxyClient(url, settings.timeout, clock) for url in settings.urls()]
        return cls(settings, tuple(ProxyServer(client) for client in clients))

    def close(self) -> None:
        """Close the idle connections."""
        for server in self.servers:
            server.client.close()

    @property
    def unreadable(self) -> int:
        """The number of unreadable entries skipped so far while listing proxies."""
        return sum(server.unreadable for server in self.servers)

    def find(self, selector: Selector) -> list[Target]:
        found = _each(selected_servers(self.servers, selector), partial(find_proxies, selector=selector))
        return [target for targets in found for target in targets]

    def parts(self, selector: Selector) -> Sequence[Selector]:
        return [replace(selector, scopes=(server.place,)) for server in selected_servers(self.servers, selector)]

    def read(self, target: Target) -> Target | None:
        proxy = self.get(target)
        return None if proxy is None else self._server(target).target_of(proxy)

    def health(self, target: Target, *, floors: bool = False) -> Health:
        del floors  # a proxy has no group with a minimum size
        proxy = self.get(target)
        if proxy is None:
            return Health(whole=False, ready=0, wanted=1, detail=f"{target} is gone")
        enabled = proxy["enabled"]
        return Health(enabled, int(enabled), 1, f"{target} is {'enabled' if enabled else 'disabled'}")

    def identity(self, target: Target) -> Identity:
        server = self._server(target)
        return replace(self._identity(server), clock=read_clocks(server.client.dated, server.client.clock))

    def identities(self) -> Sequence[Identity]:
        return tuple(_each(self.servers, self._identity))

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        """Yield ``(proxy, mark)`` for each of this fleet's active faults.

        The mark is the fault's record, decoded from a toxic's name, or None if its signature is invalid.
        """
        del scopes  # the configured servers are all there are
        failed: list[PlatformError] = []

        def proxies_of(server: ProxyServer) -> list[dict[str, Any]]:
            try:
                return server.proxies()
            except PlatformError as error:  # continue with the other servers
                failed.append(error)
                return []

        for server, proxies in zip(self.servers, _each(self.servers, proxies_of), strict=True):
            for proxy in proxies:
                target = server.target_of(proxy)
                for name, mark in marked_toxics(self.settings, server.endpoint, proxy):
                    yield (target if mark else replace(target, facts={"mark": name})), mark
        if failed:
            raise failed[0]

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterator[Evidence]:
        del kinds  # toxiproxy has no permissions to check
        yield from _each(self.servers, check_answers)
        for server in self.servers:
            yield from check_exposure(server)
        for selector in selectors:
            yield from check_selector(self.servers, selector)

    def get(self, target: Target) -> dict[str, Any] | None:
        return self._server(target).get(target.name)

    def toxic(self, target: Target, mark: Mark) -> str:
        return toxic_name(self.settings.key, self._server(target).endpoint, target.name, mark)

    def add(self, target: Target, mark: Mark, toxic: Json) -> None:
        self._server(target).add(target.name, {self.toxic(target, mark): toxic})

    def add_all(self, target: Target, mark: Mark, toxics: Sequence[Json]) -> None:
        names = names_for(self.toxic(target, mark), [toxic["type"] for toxic in toxics])
        self._server(target).add(target.name, dict(zip(names, toxics, strict=True)))

    def remove(self, target: Target, mark: Mark) -> bool:
        return self._server(target).remove(target.name, self.toxic(target, mark))

    def remove_all(self, toxics: Sequence[tuple[Target, Mark]]) -> list[Removal]:
        results: dict[int, Removal] = {}
        by_server: defaultdict[str, list[tuple[int, Toxic]]] = defaultdict(list)
        for index, (target, mark) in enumerate(toxics):
            try:
                by_server[self._server(target).endpoint].append((index, (target.name, self.toxic(target, mark))))
            except SimianError as error:  # one unknown server or broken mark must not block the others
                results[index] = Removal(trouble=str(error))
        servers = [server for server in self.servers if server.endpoint in by_server]

        def clear(server: ProxyServer) -> list[Removal]:
            return remove_toxics(server, [toxic for _, toxic in by_server[server.endpoint]])

        for server, removals in zip(servers, _each(servers, clear), strict=True):
            results.update(zip((index for index, _ in by_server[server.endpoint]), removals, strict=True))
        return [results[index] for index in range(len(toxics))]

    def _server(self, target: Target) -> ProxyServer:
        for server in self.servers:
            if target.id == id_of(server.endpoint, target.name):
                return server
        known = ", ".join(server.endpoint for server in self.servers)
        hint = "add the server's URL to platforms.toxiproxy.endpoints"
        raise WrongPlace(f"toxiproxy: {target.id} does not belong to any configured endpoint ({known}); {hint}")

    def _identity(self, server: ProxyServer) -> Identity:
        server.version()
        return Identity(self.name, server.endpoint, server.endpoint, self.settings.embedded)


def _each[T](servers: Sequence[ProxyServer], read: Callable[[ProxyServer], T]) -> list[T]:
    """Call ``read`` concurrently for each server, and return the results in order.

    If any calls fail, raise the error from the first failing server in the list.
    """
    if len(servers) < 2:
        return [read(server) for server in servers]
    with ThreadPoolExecutor(min(len(servers), 16), "toxiproxy") as pool:
        return list(pool.map(read, servers))
