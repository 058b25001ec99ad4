"""Reduce the ways in which people write a dependency to its host and port, without any password."""

import re
from urllib.parse import urlsplit

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted

DEFAULT_PORTS = {
    "amqp": 5672,
    "amqps": 5671,
    "http": 80,
    "https": 443,
    "mariadb": 3306,
    "mongodb": 27017,
    "mysql": 3306,
    "mysql2": 3306,
    "nats": 4222,
    "postgres": 5432,
    "postgresql": 5432,
    "redis": 6379,
    "rediss": 6379,
}

SCHEME = re.compile(r"^(?:jdbc:)?([a-z][a-z0-9]*)(\+\w+)?://", re.IGNORECASE)


def parse_dependency(text: str, *, is_in_cluster: bool = False) -> tuple[str | None, str]:
    """Return a dependency's scheme, which is None unless the text is a URL, and its host with any port.

    Raises:
        UsageError: the text does not show the host.
    """
    if text.removeprefix(":").isdecimal():
        if is_in_cluster:
            raise UsageError(f"the dependency {quoted(text)} needs a host in a cluster, as in cache:6379")
        return None, f"localhost:{text.removeprefix(':')}"
    if "@" not in text and "://" not in text:
        return None, text.replace("[::1]", "localhost")
    return _parse_url(text)


def _parse_url(text: str) -> tuple[str, str]:
    """Return a dependency's scheme and address. No error quotes the URL, which may contain a password."""
    advice = "name each server as --dependency HOST:PORT"
    prefix = SCHEME.match(text)
    scheme = prefix[1].lower() if prefix else ""
    credentials, _, location = text[prefix.end() if prefix else 0 :].rpartition("@")
    try:
        url = urlsplit(f"//{location.partition(';')[0]}")
        port = url.port or DEFAULT_PORTS.get(scheme)
    except ValueError:
        raise UsageError(f"a dependency's URL has an invalid port, or several hosts; {advice}") from None
    # After a "?" or ";", the "@" may belong to a password parameter, whose end would be taken for the host.
    if not url.hostname or not port or re.search("[?;][^?;=]*=", credentials) or (prefix and prefix[2] == "+srv"):
        raise UsageError(f"a dependency's URL does not show its host and port; {advice}")
    return scheme, f"{'localhost' if url.hostname == '::1' else url.hostname}:{port}"
