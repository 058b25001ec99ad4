"""The services of `make fleet`, and the monkeys that run against them."""

from dataclasses import replace

from tests.real.cluster import agent_image
from tools.cluster.api import Obj
from tools.weaknesses.services import Service

_CALLER = Service("go", redis="redis:6379")
SERVICES = {
    "web": Service("go", replicas=2, warm_up=60),  # its test lasts long enough to be interrupted
    "cart": replace(_CALLER, replicas=2),
    "orders": replace(_CALLER, env={"FALLBACK": "1"}),
    "search": replace(_CALLER, flaw="keeps-closed-connection"),
    "billing": replace(_CALLER, replicas=2, readiness_path=""),  # a late probe would change a pod's resource version
}
SOUND = ("web", "cart", "orders")
BYSTANDER = "billing"
WEAK = "search"
WEAKNESS = "no-reconnect"
"""A slow Redis can imitate this weakness, so the agent must distinguish the real one from its own fault."""

OPTED_IN = {
    "chaos": ("web", "cart"),
    "latency": ("redis", "orders"),  # orders is measured as a caller, and survives the delay
    "resilience": (*SOUND, WEAK),
}
"""The workloads that have opted in to each monkey."""

# Faults come together, and leave gaps of seven minutes. Tests have another interval, so faults meet different steps.
_MONKEYS: dict[str, Obj] = {
    "resilience": {"schedule": {"every": "3m"}},
    "conformity": {"schedule": {"every": "5m"}},
    "chaos": {"schedule": {"every": "10m"}, "traffic": False, "callers": False, "with": {"fault": "pod-evict"}},
    "latency": {
        "schedule": {"every": "10m"},
        "select": {"names": ["redis", BYSTANDER]},
        "hold": "2m",
        "traffic": False,
        "with": {"latency": "1500ms"},  # exceeds the callers' timeout of 1 s
    },
}
OUTAGE_SECONDS = 20
"""A service with a fallback passes only if the outage is long enough for its readiness probe to fail, here 16 s."""
_TEST_LIMITS = {"hang": "10s", "reconnect": "20s", "outage": f"{OUTAGE_SECONDS}s"}
"""Shorter than the defaults, so that a test fits between two faults."""
SETTINGS = {
    "safety": {"budget": {"cooldown": "0s", "max_percent": 100, "per_day": 1000}},
    "resilience": {"image": agent_image.NAME, **_TEST_LIMITS},
    "monkeys": [{"name": kind, "use": kind, "on": "kubernetes", **settings} for kind, settings in _MONKEYS.items()],
}
