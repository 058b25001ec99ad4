"""The ports that ``outbound-blackhole`` can cut off, and their usual names."""

from simian_army.core.model.resilience.addresses import DEFAULT_PORTS

DNS = 53

PORTS_BY_NAME = {**DEFAULT_PORTS, "dns": DNS, "kafka": 9092, "memcached": 11211}

LOCK_FREE_PORTS = frozenset(PORTS_BY_NAME[name] for name in ("dns", "http", "https", "redis", "memcached"))
"""The ports whose servers hold no locks for a connection, so that a silent pod cannot stall its siblings."""

_HIGHEST_PORT = 65535


def parse_port(value: int | str) -> int:
    """Return the number of a port that is given as a number or by its usual name, or raise ``ValueError``."""
    text = str(value).lower()
    number = int(text) if text.isdecimal() else PORTS_BY_NAME.get(text, 0)
    if not 0 < number <= _HIGHEST_PORT:
        raise ValueError(f"use a port from 1 to {_HIGHEST_PORT}, or one of {', '.join(sorted(PORTS_BY_NAME))}")
    return number


def describe_port(port: int) -> str:
    """Return text such as ``port 6379 (redis)``."""
    name = next((name for name, number in PORTS_BY_NAME.items() if number == port), "")
    return f"port {port} ({name})" if name else f"port {port}"
