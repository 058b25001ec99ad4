"""Read the proxies of one toxiproxy server, and add and remove toxics, verifying each change."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Any
from urllib.parse import quote, urlsplit

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.plugins.ports.toxiproxy import differences, validated
from simian_army.core.util.errors import Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.text import MAX_LENGTH
from simian_army.core.util.values import replace
from simian_army.platforms.toxiproxy.client import VERSION, QuotedName, ToxiproxyClient, bind_library, object_of
from simian_army.platforms.toxiproxy.marks import without_number

PLATFORM = "toxiproxy"
PROXY = "proxy"

OURS = "simian-"
"""The name prefix for all toxics that Simian Army adds, in any fleet."""

_FIELDS = {"name": str, "listen": str, "upstream": str, "enabled": bool, "toxics": list}
_UNQUOTED_VERSION = re.compile(rb'\{"version":\s*"?(\d+\.[\w.+-]+)"?\}')
"""Matches toxiproxy 2.6.0's ``/version`` response, which is not valid JSON."""

_PORTS = {"http": 80, "https": 443}


def id_of(endpoint: str, name: str) -> str:
    """Return a proxy's ID, which is its URL in the toxiproxy API."""
    return f"{endpoint}/proxies/{quote(name, safe='')}"


@dataclass(slots=True)
class ProxyServer:
    """One toxiproxy server. ``unreadable`` counts the malformed proxies that listings have skipped."""

    client: ToxiproxyClient
    unreadable: int = 0
    _library: Any = field(init=False, repr=False)

    def __post_init__(self) -> None:
        self._library = bind_library(self.client)

    @property
    def endpoint(self) -> str:
        """The URL of the server's API, without a trailing slash."""
        return self.client.endpoint

    @property
    def place(self) -> str:
        """The ``host:port`` of the server's API."""
        parts = urlsplit(self.endpoint)
        return parts.netloc if parts.port else f"{parts.netloc}:{_PORTS.get(parts.scheme, 0)}"

    def target_of(self, proxy: Json) -> Target:
        """Convert a proxy's JSON object to a target.

        Proxies have no owner, labels or creation time.
        """
        name = proxy["name"]
        toxics = sorted(toxic["name"] for toxic in proxy["toxics"])
        facts = {**{fact: proxy[fact] for fact in ("enabled", "listen", "upstream")}, "toxics": toxics}
        return Target(PLATFORM, PROXY, id_of(self.endpoint, name), name, self.place, "", None, {}, (), facts)

    def version(self) -> str:
        """Return the server's version, which also confirms that it is toxiproxy.

        Raises:
            PlatformError: the server cannot be reached, or is not toxiproxy.
        """
        call = self.client.call("GET", VERSION)
        answer = self._library.version()
        if len(answer) < 40 and answer.replace(b".", b"").isalnum():
            return str(answer, "ascii")  # servers before 2.6
        if unquoted := _UNQUOTED_VERSION.fullmatch(answer.strip()):
            return str(unquoted[1], "ascii")
        version = object_of(call, answer).get("version")
        if not isinstance(version, str):
            raise PlatformError(
                f"{call}: the response does not include a version, so this is not a toxiproxy server; check the "
                "endpoint"
            )
        return version

    def proxies(self) -> list[dict[str, Any]]:
        """Return the server's proxies, skipping any that are unreadable.

        Raises:
            PlatformError: the proxies cannot be listed.
        """
        return [proxy for proxy in self.listed().values() if not isinstance(proxy, str)]

    def listed(self) -> dict[str, dict[str, Any] | str]:
        """Return all proxies, keyed by name. A malformed proxy is replaced by a string that describes the problem.

        Raises:
            PlatformError: the list cannot be read.
        """
        url = "/proxies"
        proxies: dict[str, dict[str, Any] | str] = {}
        for name, proxy in object_of(self.client.call("GET", url), self.client.get(url).content).items():
            problem = _problem(name, proxy)
            proxies[name] = problem or proxy
            if problem:
                self.unreadable += 1
                warn("unreadable", endpoint=self.endpoint, proxy=name, why=problem)
        return proxies

    def get(self, name: str) -> dict[str, Any] | None:
        """Read the proxy with this name. Return None if it does not exist.

        Raises:
            PlatformError: the proxy cannot be read.
        """
        self._must_be_addressable(name)
        url = f"/proxies/{QuotedName(name)!s}"
        try:
            proxy = object_of(self.client.call("GET", url), self.client.get(url).content)
        except Gone:
            return None
        problem = _problem(name, proxy)
        if problem:
            raise PlatformError(f"{self.client.call('GET', url)}: the proxy cannot be read: {problem}")
        return proxy

    def add(self, name: str, toxics: Mapping[str, Json]) -> None:
        """Add ``toxics`` (keyed by name) to a proxy, and verify that the server stored them.

        Raises:
            Refused: a toxic is not valid, or the proxy already has a Simian Army toxic.
            Gone: there is no such proxy.
            Unknown: some toxics may have been added, possibly with different values.
        """
        wanted = {toxic_name: validated(toxic) for toxic_name, toxic in toxics.items()}
        fields = self.get(name)
        if fields is None:
            raise Gone(f"{self.endpoint}: proxy {name} not found")
        ours = [present["name"] for present in fields["toxics"] if present["name"].startswith(OURS)]
        if ours:
            raise Refused(f"{self.endpoint}: another fault is already active on the proxy {name}: {', '.join(ours)}")
        proxy = self._library.proxy(**fields)
        for number, (toxic_name, toxic) in enumerate(wanted.items()):
            try:
                with self._explain_errors(f"add {toxic_name} to {name}"):
                    proxy.add_toxic(name=toxic_name, **toxic)
            except SimianError as error:
                if not number:
                    raise
                raise Unknown(f"failed after adding {number} of {len(wanted)} toxics: {error}") from error
        self._compare(name, proxy, wanted)

    def remove(self, name: str, toxic_name: str) -> bool:
        """Remove a proxy's toxics named ``toxic_name`` (ignoring numeric suffixes), and verify that they are gone.

        Return False if there were none.

        Raises:
            Gone: there is no such proxy.
            PlatformError: a toxic is still present, or the proxy cannot be read.
        """
        present = self._names(name, toxic_name)
        problems = []
        for present_name in present:
            try:
                self.delete_toxic(name, present_name)
            except PlatformError as error:  # continue with the other toxics
                problems.append(error)
        left = self._names(name, toxic_name) if present else []
        if left and problems:
            raise problems[0]
        if left:
            raise PlatformError(f"{self.endpoint}: {name}: the toxic {left[0]} is still present after a delete request")
        return bool(present)

    def delete_toxic(self, name: str, toxic_name: str) -> bool:
        """Delete a toxic without verifying the result. Return False if the proxy or toxic does not exist.

        Raises:
            PlatformError: the request failed, or its effect is unknown.
        """
        self._must_be_addressable(name)
        proxy = self._library.proxy(name=name, listen="", upstream="", enabled=True)
        try:
            with self._explain_errors(f"remove {toxic_name} from {name}"):
                proxy.destroy_toxic(toxic_name)
        except Gone:
            return False
        return True

    def _names(self, name: str, toxic_name: str) -> list[str]:
        proxy = self.get(name)
        if proxy is None:
            raise Gone(f"{self.endpoint}: proxy {name} not found")
        return names_on(proxy, toxic_name)

    def _must_be_addressable(self, name: str) -> None:
        if not is_addressable(name):
            hint = "recreate the proxy with a name that contains no slashes or control characters"
            raise PlatformError(f"{self.endpoint}: the proxy name {name!r} cannot be used in a URL; {hint}")

    def _compare(self, name: str, proxy: Any, wanted: Mapping[str, Json]) -> None:
        """Verify that the server stored the toxics as they were sent, and raise ``Unknown`` if it did not."""
        names = ", ".join(wanted)
        try:
            with self._explain_errors(f"verify {names}"):
                added = proxy.toxics()
        except Gone:
            raise
        except SimianError as error:  # the toxics were already sent, so they may be present
            raise Unknown(f"added {names}, but could not verify the result: {error}") from error
        for toxic_name, toxic in wanted.items():
            if toxic_name not in added:
                problem = f"the server accepted the toxic {toxic_name}, but does not list it"
                raise Unknown(f"{self.endpoint}: {name}: {problem}")
            if changes := differences(toxic, vars(added[toxic_name])):
                problem = f"the toxic {toxic_name} does not have the requested settings"
                raise Unknown(f"{self.endpoint}: {name}: {problem}: {changes}")

    @contextmanager
    def _explain_errors(self, act: str) -> Iterator[None]:
        """Raise ``Unknown`` if the toxiproxy library fails to parse a response."""
        try:
            yield
        except (LookupError, TypeError, ValueError, AttributeError) as error:
            raise Unknown(
                f"{self.endpoint}: {act}: unexpected response ({error!r}); the change may have been applied"
            ) from error


def names_on(proxy: Json, toxic_name: str) -> list[str]:
    """Return the names of the proxy's toxics that match ``toxic_name`` once any numeric suffix is removed."""
    return [toxic["name"] for toxic in proxy["toxics"] if without_number(toxic["name"]) == toxic_name]


def is_addressable(name: str) -> bool:
    """Return whether a proxy with this name can be addressed in an API URL.

    The name must not contain a slash, or be ``.`` or ``..``. Percent-encoding does not help, because the server decodes
    and normalises the path before routing the request.
    """
    return 0 < len(name) <= MAX_LENGTH and "/" not in name and name not in (".", "..") and name.isprintable()


def _problem(name: str, proxy: object) -> str:
    """Return why a proxy is malformed, or an empty string if it is valid."""
    if not isinstance(proxy, dict):
        return "not an object"
    missing = [field for field, kind in _FIELDS.items() if not isinstance(proxy.get(field), kind)]
    if missing:
        return f"missing {', '.join(missing)}"
    if proxy["name"] != name:
        return "the server returned a proxy with a different name"
    if not is_addressable(name):
        return "the proxy name cannot be used in a URL"
    toxics = proxy["toxics"]
    if not all(
        isinstance(toxic, dict) and isinstance(toxic.get("name"), str) and isinstance(toxic.get("type"), str)
        for toxic in toxics
    ):
        return "a toxic is missing its name or type"
    return ""


def find_proxies(server: ProxyServer, selector: Selector) -> list[Target]:
    """Return a server's proxies that match the selector, including disabled ones, sorted by name."""
    names = Scopes((selector.names,))
    wanted = {"enabled", *selector.facts}
    return [
        replace(target, facts={name: fact for name, fact in target.facts.items() if name in wanted})
        for target in sorted(map(server.target_of, server.proxies()), key=attrgetter("name"))
        if target.name in names
    ]


def selected_servers(servers: Sequence[ProxyServer], selector: Selector) -> list[ProxyServer]:
    """Return the servers that match a selector.

    Raises:
        PlatformError: the selector has an unknown kind, or uses labels or fields.
    """
    if selector.kind != PROXY:
        raise PlatformError(f"toxiproxy: unknown target kind {selector.kind!r}; valid kinds: {PROXY}")
    if selector.labels or selector.fields:
        raise PlatformError("toxiproxy: proxies have no labels; select proxies by name")
    scopes = Scopes((selector.scopes,))
    return [server for server in servers if server.place in scopes]
