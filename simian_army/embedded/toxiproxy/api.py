"""The HTTP API of the embedded toxiproxy, with one ``Api`` method per route."""

import json
from collections.abc import Awaitable, Callable, Mapping
from random import Random
from typing import Any

from simian_army.embedded.toxiproxy.http_protocol import Reply, Request, cleaned
from simian_army.embedded.toxiproxy.json_values import ApiError, Json, flag, object_of, text, value_of
from simian_army.embedded.toxiproxy.proxy import Proxy, must_be_local
from simian_army.embedded.toxiproxy.toxics import change, toxic_of

VERSION = "embedded"
_JSON = {"Content-Type": "application/json"}
_PLAIN = {"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"}
type _Route = Callable[[Api, tuple[str, ...], bytes], Awaitable[Reply]]


class Api:
    """The toxiproxy HTTP API: holds all proxies by name, and handles the requests that read and change them."""

    def __init__(self, rng: Random) -> None:
        self.proxies: dict[str, Proxy] = {}
        self._rng = rng

    async def answer(self, request: Request) -> Reply:
        """Handle one request. API errors are returned as HTTP responses instead of being raised."""
        if cleaned(request.path) != request.path:
            return Reply(301, headers={"Location": cleaned(request.path)})
        routes, names = _find_routes(request.path)
        if not routes:
            return Reply(404, b"404 page not found\n", _PLAIN)
        route = routes.get(request.method)
        if route is None:
            return Reply(405)
        if request.headers.get("user-agent", "").startswith("Mozilla/"):
            return Reply(403, b"User agent not allowed\n", _PLAIN)
        try:
            return await route(self, names, request.body)
        except ApiError as error:
            return Reply(error.status, _to_json({"error": error.text, "status": error.status}) + b"\n", _PLAIN)

    async def close(self) -> None:
        """Stop every proxy."""
        for proxy in self.proxies.values():
            await proxy.stop()

    async def version(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Return the version of the server."""
        del names, body
        text = f'{{"version": "{VERSION}"}}\n'.encode()
        return Reply(200, text, {"Content-Type": "application/json;charset=utf-8"})

    async def reset(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Start every proxy, and remove all toxics."""
        del names, body
        for proxy in self.proxies.values():
            if not proxy.enabled:
                proxy.start()
            for toxic in tuple(proxy.toxics):
                proxy.remove(toxic)
        return Reply(204)

    async def list(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Return all proxies."""
        del names, body
        return _json_reply({name: self.proxies[name].as_json() for name in sorted(self.proxies)})

    async def create(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Create a proxy."""
        del names
        return _json_reply(self.add_proxy(object_of(value_of(body), "a proxy")).as_json(), 201)

    def add_proxy(self, settings: Mapping[str, Any]) -> Proxy:
        """Create a proxy, and start it unless ``enabled`` is false.

        Raises:
            ApiError: a field is missing or invalid, or the name is taken.
        """
        name = text(settings, "name")
        listen = text(settings, "listen")
        upstream = text(settings, "upstream")
        enabled = flag(settings, "enabled", default=True)
        for field, value in (("name", name), ("upstream", upstream)):
            if not value:
                raise ApiError(400, f"missing required field: {field}")
        if name in self.proxies:
            raise ApiError(409, "proxy already exists")
        must_be_local(listen)
        proxy = Proxy(name, listen, upstream, self._rng)
        if enabled:
            proxy.start()
        self.proxies[name] = proxy
        return proxy

    async def populate(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Create or replace each proxy in a list. A replaced proxy loses its toxics."""
        del names
        done: list[Json] | None = None
        try:
            proxies = _proxy_list(value_of(body))
            done = []
            for settings in proxies:
                done.append((await self._create_or_replace(settings)).as_json())
        except ApiError as error:
            return _json_reply({"error": error.text, "status": error.status, "proxies": done}, error.status)
        return _json_reply({"proxies": done or None}, 201)

    async def _create_or_replace(self, settings: Json) -> Proxy:
        old = self.proxies.get(settings["name"])
        if old is None:
            return self.add_proxy(settings)
        if not old.differs(text(settings, "listen"), settings["upstream"]):
            return old
        await old.stop()
        proxy = Proxy(old.name, text(settings, "listen"), settings["upstream"], self._rng)
        if flag(settings, "enabled", default=True):
            proxy.start()
        self.proxies[old.name] = proxy
        return proxy

    async def show(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Return one proxy."""
        del body
        return _json_reply(self._proxy(names).as_json())

    async def update(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Change a proxy's addresses, or enable or disable it.

        Changing an address restarts the proxy, which closes its connections but keeps its toxics.
        """
        proxy = self._proxy(names)
        settings = object_of(value_of(body), "a proxy")
        listen = text(settings, "listen", proxy.listen)
        upstream = text(settings, "upstream", proxy.upstream)
        enabled = flag(settings, "enabled", default=proxy.enabled)
        if proxy.differs(listen, upstream):
            await proxy.stop()
            proxy.listen = listen
            proxy.upstream = upstream
        if enabled and not proxy.enabled:
            proxy.start()
        if not enabled:
            await proxy.stop()
        return _json_reply(proxy.as_json())

    async def delete(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Remove a proxy."""
        del body
        proxy = self._proxy(names)
        await proxy.stop()
        del self.proxies[proxy.name]
        return Reply(204)

    async def toxics(self, names: tuple[str, ...], body: bytes) -> Reply:
        """List a proxy's toxics."""
        del body
        return _json_reply(self._proxy(names).as_json()["toxics"])

    async def toxic_create(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Add a toxic to a proxy."""
        proxy = self._proxy(names)
        toxic = toxic_of(value_of(body))
        proxy.add(toxic)
        return _json_reply(toxic.as_json())

    async def toxic_show(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Return one toxic."""
        del body
        return _json_reply(self._proxy(names).find(names[1]).as_json())

    async def toxic_update(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Change a toxic."""
        proxy = self._proxy(names)
        toxic = proxy.find(names[1])
        change(toxic, value_of(body))
        proxy.changed(toxic)
        return _json_reply(toxic.as_json())

    async def toxic_delete(self, names: tuple[str, ...], body: bytes) -> Reply:
        """Remove a toxic."""
        del body
        proxy = self._proxy(names)
        proxy.remove(proxy.find(names[1]))
        return Reply(204)

    def _proxy(self, names: tuple[str, ...]) -> Proxy:
        proxy = self.proxies.get(names[0])
        if proxy is None:
            raise ApiError(404, "proxy not found")
        return proxy


_ROUTES: Mapping[tuple[str, ...], Mapping[str, _Route]] = {
    ("version",): {"GET": Api.version},
    ("reset",): {"POST": Api.reset},
    ("populate",): {"POST": Api.populate},
    ("proxies",): {"GET": Api.list, "POST": Api.create},
    ("proxies", "*"): {"GET": Api.show, "POST": Api.update, "PATCH": Api.update, "DELETE": Api.delete},
    ("proxies", "*", "toxics"): {"GET": Api.toxics, "POST": Api.toxic_create},
    ("proxies", "*", "toxics", "*"): {
        "GET": Api.toxic_show,
        "POST": Api.toxic_update,
        "PATCH": Api.toxic_update,
        "DELETE": Api.toxic_delete,
    },
}


def _find_routes(path: str) -> tuple[Mapping[str, _Route], tuple[str, ...]]:
    """Match a URL path against the API's routes.

    Return the route's handlers, keyed by HTTP method, and any proxy and toxic names taken from the path. Both are empty
    if no route matches.
    """
    steps = tuple(path[1:].split("/"))
    for pattern, routes in _ROUTES.items():
        pairs = list(zip(pattern, steps, strict=False))
        if len(pattern) == len(steps) and all(step and expected in ("*", step) for expected, step in pairs):
            return routes, tuple(step for expected, step in pairs if expected == "*")
    return {}, ()


def _proxy_list(value: Any) -> list[Json]:
    if value is not None and not isinstance(value, list):
        raise ApiError(400, "bad request body: json: proxies must be a list")
    proxies = [object_of(item, "a proxy") for item in value or ()]
    for number, settings in enumerate(proxies, 1):
        for field in ("name", "upstream"):
            if not text(settings, field):
                raise ApiError(400, f"missing required field: {field} at proxy {number}")
        must_be_local(text(settings, "listen"))
    return proxies


def _json_reply(value: Any, status: int = 200) -> Reply:
    return Reply(status, _to_json(value), _JSON)


def _to_json(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode(errors="replace")
