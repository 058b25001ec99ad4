"""A toxiproxy adapter connected to a server, and proxies in the API's response format."""

from contextlib import closing
from datetime import UTC, datetime
from typing import Any

from simian_army.core.model.entities import Mark, Target
from simian_army.platforms.toxiproxy.platform import Toxiproxy
from simian_army.platforms.toxiproxy.server import id_of
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings
from tests.stub_server import Reply

FLEET = "shop-eu"
KEY = b"a key of the fleet"
MARK = Mark(FLEET, "abcdefgh27", "proxy-latency", datetime(2030, 1, 1, tzinfo=UTC), {}, "")
LATENCY = {"type": "latency", "stream": "downstream", "toxicity": 1.0, "attributes": {"latency": 50, "jitter": 0}}


def connected(*urls: str, **options: Any) -> closing[Toxiproxy]:
    """Connect the adapter to ``urls``; without real waits if a clock is given."""
    clock = options.pop("clock", None)
    settings = ToxiproxySettings(urls, **{"fleet": FLEET, "key": KEY, "timeout": 30.0, **options})
    return closing(Toxiproxy.connect(settings, clock))


def at(url: str, name: str) -> Target:
    """The proxy of that name on that server as a target, without asking the server."""
    return Target("toxiproxy", "proxy", id_of(url, name), name, url.rpartition("/")[2], "", None, {})


def proxy(name: str, *toxics: str, **more: Any) -> dict[str, Any]:
    """A proxy with latency toxics of these names, as the API answers it."""
    fields = {"listen": "127.0.0.1:1", "upstream": "127.0.0.1:2", "enabled": True}
    return {"name": name, **fields, "toxics": [{**LATENCY, "name": toxic} for toxic in toxics], **more}


def proxies(*found: dict[str, Any]) -> Reply:
    """The list of proxies."""
    return Reply(200, {proxy["name"]: proxy for proxy in found})


def toxi_error(status: int, message: str) -> Reply:
    """An error as the server words it."""
    return Reply(status, {"error": message, "status": status})
