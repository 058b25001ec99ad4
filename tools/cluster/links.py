"""A toxiproxy client that lets tests create and inspect proxies without using our own adapter."""

import json
from http.client import HTTPConnection
from typing import Any
from urllib.parse import quote, urlsplit


class Links:
    """One server, embedded or real, by the URL of its API."""

    upstream = "127.0.0.1:0"
    """The proxies' upstream, where nothing listens."""

    def __init__(self, url: str) -> None:
        self.url = url

    def raw(
        self, method: str, path: str, body: bytes | None = None, **headers: str
    ) -> tuple[int, dict[str, str], bytes]:
        """Send a request, and return the status, the headers by lower-case name, and the body."""
        connection = HTTPConnection(urlsplit(self.url).netloc, timeout=30)
        try:
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            return answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read()
        finally:
            connection.close()

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> list[Any]:
        """Send a JSON request, and return the status and the body, parsed if it is JSON."""
        sent = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        status, _, content = self.raw(method, path, sent, **headers)
        try:
            return [status, json.loads(content)]
        except ValueError:
            return [status, content.decode()]

    def proxy(self, name: str = "p", **more: Any) -> Any:
        """Create a proxy on a free port of loopback."""
        wanted = {"name": name, "listen": "127.0.0.1:0", "upstream": self.upstream, **more}
        status, proxy = self.ask("POST", "/proxies", wanted)
        assert status == 201, proxy
        return proxy

    def toxic(self, kind: str = "latency", proxy: str = "p", **more: Any) -> None:
        """Add a toxic as another client would. ``more`` holds its attributes and other fields."""
        fields = {"name": "t", "stream": "downstream", "toxicity": 1.0}
        wanted = {name: more.pop(name, value) for name, value in fields.items()}
        status, toxic = self.ask("POST", f"/proxies/{proxy}/toxics", {**wanted, "type": kind, "attributes": more})
        assert status == 200, toxic

    def proxies(self) -> Any:
        """Return the proxies by name, with their toxics."""
        return self.ask("GET", "/proxies")[1]

    def toxics(self) -> set[str]:
        """Return ``proxy/toxic`` of every toxic there is."""
        return {f"{name}/{toxic['name']}" for name, proxy in self.proxies().items() for toxic in proxy["toxics"]}

    def clear(self) -> None:
        """Delete every proxy. One with a slash in its name cannot be deleted."""
        for name in self.proxies():
            self.ask("DELETE", f"/proxies/{quote(name)}")
