"""The toxiproxy servers that the fleet uses, and how to connect to them."""

from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.text import split_url
from simian_army.core.util.values import Value


class ToxiproxySettings(Value):
    """The toxiproxy settings. ``endpoints`` lists the servers' API URLs, such as ``http://127.0.0.1:8474``.

    ``timeout`` is the request timeout in seconds. ``fleet`` and ``key`` are used to name and sign toxics.
    """

    endpoints: tuple[str, ...]
    embedded: bool = False
    timeout: float = 3.0
    fleet: str = ""
    key: bytes = b""

    __repr__ = object.__repr__  # the default repr would reveal the key

    def urls(self) -> tuple[str, ...]:
        """Return the distinct endpoints, without trailing slashes.

        Raises:
            ConfigError: the list is empty, or an endpoint is not a server URL.
        """
        urls = tuple(dict.fromkeys(endpoint.rstrip("/") for endpoint in self.endpoints))
        invalid = [url for url in urls if not _is_server(url)]
        if invalid or not urls:
            text = f"expected URLs such as http://127.0.0.1:8474, got {', '.join(invalid) or 'an empty list'}"
            raise ConfigError([Mistake("simian.yaml", 0, "platforms.toxiproxy.endpoints", text)])
        return urls


def _is_server(url: str) -> bool:
    parts = split_url(url)
    is_valid = parts.scheme in ("http", "https") and bool(parts.hostname)
    return is_valid and not (parts.path or parts.query or parts.fragment or parts.username or parts.password)
