"""Platform adapters, one package per platform, plus clients for monitoring servers.

Start with ``platform.py`` in each package. Modules with the same name have the same role on every platform.
"""

from functools import cache
from importlib.metadata import PackageNotFoundError, version


@cache
def user_agent() -> str:
    """Return the User-Agent header that identifies Simian Army in the logs of servers and proxies."""
    try:
        return f"simian-army/{version('simian-army')}"
    except PackageNotFoundError:
        return "simian-army/source"
