"""Reconcile this pod's toxiproxy with the desired proxies and toxics."""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from http.client import HTTPConnection, HTTPException
from typing import Any

import msgspec

from simian_army.core.util.conversion import decode
from simian_army.core.util.values import Value
from simian_army.sidecar.proxy_pod.messages import ProxiedPort

API = "127.0.0.1:8474"
_TIMEOUT = 3.0  # seconds for one request
_SHORT = 5000  # ms; a longer delay is removed instead, so that the responses it holds do not outlast the fault


class Toxic(Value):
    """A toxic (an injected network disturbance) that is configured in toxiproxy, with the name of its proxy."""

    proxy: str
    name: str
    type: str
    attributes: Mapping[str, int]

    @property
    def path(self) -> str:
        """The toxic's API path."""
        return f"/proxies/{self.proxy}/toxics/{self.name}"


class ToxiproxyApi:
    """A client for toxiproxy's HTTP API. It reuses one connection, and reconnects when necessary.

    ``opened`` is the number of connections opened so far.
    """

    def __init__(self, address: str = API) -> None:
        self.opened = 0
        self._connection = HTTPConnection(address, timeout=_TIMEOUT)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request and return the response.

        Raises:
            TimeoutError: toxiproxy is running but did not respond.
            OSError: toxiproxy is not running, or rejected the request.
        """
        if self._connection.sock is None:
            self.opened += 1
        try:
            self._connection.request(method, path, None if body is None else msgspec.json.encode(body))
            response = self._connection.getresponse()
            answer = response.read()
        except TimeoutError as error:
            self.close()
            raise TimeoutError(f"toxiproxy is unresponsive: {method} {path} timed out after {_TIMEOUT:g} s") from error
        except (OSError, HTTPException) as error:
            self.close()
            raise OSError(f"the request to toxiproxy failed: {error}") from error
        if response.status >= 400:
            raise OSError(f"toxiproxy: {method} {path}: {answer.decode(errors='replace').strip()}")
        return decode(answer, Any) if answer else None


def create_proxies(api: ToxiproxyApi, ports: Iterable[ProxiedPort], toxics: Iterable[Mapping[str, Any]]) -> None:
    """Create the missing proxies and toxics. A new proxy accepts connections only after all of its toxics are set.

    Raises:
        OSError: toxiproxy is not running, did not respond, or rejected a request.
    """
    present = api.call("GET", "/proxies")
    named = {f"{toxic['type']}-{number}": toxic for number, toxic in enumerate(toxics, 1)}
    for port in ports:
        path = f"/proxies/{port.name}"
        if port.name in present:
            if present[port.name]["enabled"]:
                _add_toxics(api, path, named, {toxic["name"] for toxic in present[port.name]["toxics"]})
                continue
            api.call("DELETE", path)  # an earlier attempt did not finish
        proxy = {"name": port.name, "listen": f":{port.listen}", "upstream": port.upstream, "enabled": False}
        api.call("POST", "/proxies", proxy)
        _add_toxics(api, path, named, ())
        api.call("PATCH", path, {"enabled": True})


def _add_toxics(
    api: ToxiproxyApi, path: str, toxics: Mapping[str, Mapping[str, Any]], present: Collection[str]
) -> None:
    """Add the toxics whose names are not ``present``. They also apply to the proxy's open connections."""
    for name, toxic in toxics.items():
        if name not in present:
            api.call("POST", f"{path}/toxics", {**toxic, "name": name})


def read_toxics(api: ToxiproxyApi) -> list[Toxic]:
    """Return the toxics of all proxies.

    Raises:
        OSError: toxiproxy is not running, did not respond, or rejected the request.
    """
    proxies = api.call("GET", "/proxies").values()
    return [
        Toxic(proxy["name"], toxic["name"], toxic["type"], toxic["attributes"])
        for proxy in proxies
        for toxic in proxy["toxics"]
    ]


def zero_short_delay(api: ToxiproxyApi, toxic: Toxic) -> bool:
    """Disable a latency toxic by setting its delay to zero, and return whether that worked.

    Toxics with a delay of more than 5 seconds, including jitter, are left unchanged.

    Normally, toxiproxy must interrupt every connection to update or remove a toxic, so one stalled client can block the
    change. To avoid that, this function sends an update with a deliberately invalid ``toxicity``. toxiproxy applies the
    new delay, then rejects the request before it touches any connection. This behaviour is undocumented, so the toxic
    is read back to verify the change.

    Data that is already being delayed is not released early. The workaround is only for latency toxics: raising a
    bandwidth limit this way would crash toxiproxy.

    Raises:
        OSError: the toxic could not be read back, because toxiproxy is not running, did not respond, or rejected the
            request.
    """
    if toxic.type != "latency" or sum(toxic.attributes.values()) > _SHORT:
        return False
    with suppress(OSError):
        api.call("PATCH", toxic.path, {"attributes": {"latency": 0, "jitter": 0}, "toxicity": "not a number"})
    return not any(api.call("GET", toxic.path)["attributes"].values())


def remove_toxics(api: ToxiproxyApi, toxics: Collection[Toxic], hanging: Collection[str] = ()) -> None:
    """Remove each toxic, or delete its proxy instead if the removal could hang.

    If a client stops reading, or disconnects before its response arrives, toxiproxy hangs when removing a toxic
    (toxiproxy issue #558), and that proxy stops serving new connections. So the proxies in ``hanging`` are deleted,
    which closes their connections, and ``create_proxies`` recreates them.

    Raises:
        TimeoutError: toxiproxy hung on a proxy that was not listed in ``hanging``.
        OSError: see ``ToxiproxyApi.call``.
    """
    problem = None
    for proxy in dict.fromkeys(toxic.proxy for toxic in toxics):
        paths = [f"/proxies/{proxy}"] if proxy in hanging else [toxic.path for toxic in toxics if toxic.proxy == proxy]
        try:
            for path in paths:
                api.call("DELETE", path)
        except TimeoutError as error:
            problem = error
    if problem:
        raise problem
