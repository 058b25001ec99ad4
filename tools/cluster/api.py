"""A plain JSON client for the API server, so that tests do not depend on the client under test."""

import json
import ssl
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Any

import urllib3

Obj = dict[str, Any]
PATCHES: dict[type, str] = {list: "application/json-patch+json", dict: "application/merge-patch+json"}


class ApiSaidError(Exception):
    """An error response from the API server. ``code`` is the HTTP status."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class Api:
    """One user's client for one API server. The caller supplies complete paths, including the namespace."""

    def __init__(self, server: str, ca: Path | None, token: str) -> None:
        self.server = server
        self.token = token
        self._trust = ssl.create_default_context(cafile=ca)
        # Tests poll, and a TLS handshake costs both sides more CPU time than most requests do.
        self._pool = urllib3.PoolManager(ssl_context=self._trust, maxsize=32, retries=False, timeout=60)

    def raw(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> bytes:
        """Send one request and return the response body.

        Raises:
            ApiSaidError: the status was 400 or more.
            ConnectionError: there was no response.
        """
        defaults = {"Authorization": f"Bearer {self.token}", "User-Agent": "simian-tests"}
        content = None
        if body is not None:
            defaults["Content-Type"] = "application/json"
            content = json.dumps(body).encode()
        try:
            response = self._pool.urlopen(method, self.server + path, body=content, headers=defaults | (headers or {}))
        except urllib3.exceptions.HTTPError as error:
            raise ConnectionError(str(error)) from error
        if response.status >= HTTPStatus.BAD_REQUEST:
            raise ApiSaidError(response.status, response.data.decode(errors="replace")[:1000])
        return response.data

    def get(self, path: str) -> Obj:
        """GET as JSON."""
        return self._json("GET", path)

    def create(self, path: str, obj: Obj) -> Obj:
        """POST ``obj``; one that is already there (409) is read and returned instead."""
        try:
            return self._json("POST", path, obj)
        except ApiSaidError as said:
            if said.code != 409:
                raise
        try:
            return self.get(f"{path}/{obj['metadata']['name']}")
        except ApiSaidError as said:  # it was just deleted
            if said.code != 404:
                raise
            return self.create(path, obj)

    def patch(self, path: str, change: Obj | list[Obj]) -> Obj:
        """Merge patch from a dict, JSON patch from a list."""
        return self._json("PATCH", path, change, {"Content-Type": PATCHES[type(change)]})

    def delete(self, path: str) -> None:
        """DELETE; one that is not there (404) is fine."""
        try:
            self.raw("DELETE", path)
        except ApiSaidError as said:
            if said.code != 404:
                raise

    def items(self, path: str) -> Iterator[Obj]:
        """The items of a list; ``path`` may hold a query."""
        yield from self.get(path)["items"]

    def _json(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Obj:
        found: Obj = json.loads(self.raw(method, path, body, headers) or b"{}")
        return found
