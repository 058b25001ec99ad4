"""The checks that `simian check` runs against toxiproxy."""

import ipaddress
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from simian_army.core.model.entities import Evidence, Selector
from simian_army.core.util.errors import PlatformError
from simian_army.platforms.toxiproxy.server import ProxyServer, selected_servers


def check_answers(server: ProxyServer) -> Evidence:
    """Check that the server responds and lists its proxies."""
    before = server.unreadable
    try:
        version = server.version()
        proxies = server.proxies()
    except PlatformError as error:
        return Evidence(holds=False, detail=str(error))
    unreadable = server.unreadable - before
    left_out = f", {unreadable} skipped as unreadable" if unreadable else ""
    return Evidence(holds=True, detail=f"{server.endpoint}: toxiproxy {version}, {len(proxies)} proxies{left_out}")


def check_exposure(server: ProxyServer) -> Iterator[Evidence]:
    """Warn if the toxiproxy API, which has no authentication, is not on a loopback address."""
    if is_loopback(server.endpoint):
        return
    risk = "toxiproxy has no authentication, so any client can modify any proxy; allow access only from the agent"
    yield Evidence(holds=True, detail=f"warning: {server.endpoint} is not a loopback address, and {risk}")


def check_selector(servers: Sequence[ProxyServer], selector: Selector) -> Iterator[Evidence]:
    """Report a problem if the selector is not supported on toxiproxy or does not match any server."""
    try:
        selected = selected_servers(servers, selector)
    except PlatformError as error:
        yield Evidence(holds=False, detail=str(error))
        return
    if not selected:
        known = ", ".join(server.place for server in servers)
        yield Evidence(holds=False, detail=f"no endpoint matches {', '.join(selector.scopes)}; configured: {known}")


def is_loopback(endpoint: str) -> bool:
    """Return whether a URL points to a loopback address."""
    host = urlsplit(endpoint).hostname or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")
