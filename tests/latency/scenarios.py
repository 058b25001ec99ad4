"""The callers in `make latency`, and the faults that they are exposed to."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

from tools.cluster.api import Obj
from tools.weaknesses.frameworks import ADVISED, DATABASE, REDIS_URL
from tools.weaknesses.services import BACKEND, POSTGRES, REDIS, Dependency, Service

ROUTE = "/products"
OUTSIDE_SERVICE = "outside-redis"
"""The ExternalName Service for a Redis server outside the cluster."""

Expectation = Literal["slower", "fails", "falls back", "not exposed"]


@dataclass(frozen=True)
class Scenario:
    """One run of a monkey against the Service ``target``.

    Each scenario has its own namespace, because the default cooldown allows a workload only one fault an hour.
    """

    name: str
    target: str
    callers: Mapping[str, Service]
    expectation: Expectation = "slower"
    delay_ms: int = 300
    hold_seconds: int = 60
    restarts_callers: bool = True

    @property
    def namespace(self) -> str:
        return f"latency-{self.name}"

    @property
    def is_outside(self) -> bool:
        return self.target == OUTSIDE_SERVICE

    @property
    def monkey_type(self) -> str:
        return "chaos" if self.is_outside else "latency"

    @property
    def monkey(self) -> Obj:
        """The monkey's configuration."""
        delay = {"latency": self.delay_ms}
        return {
            "name": self.name,
            "use": self.monkey_type,
            "on": "kubernetes",
            "select": {"namespaces": [self.namespace], "names": [self.target]},
            "schedule": {"cron": "0 0 29 2 *"},  # a schedule is required, but only `simian once` should start a run
            "hold": f"{self.hold_seconds}s",
            "restart_callers" if self.restarts_callers else "callers": True,
            "with": {"fault": "dependency-latency", "params": delay} if self.is_outside else delay,
        }


_GRACEFUL = Service("", replicas=3, readiness_path="/healthz")
"""A caller with a preStop sleep. The default ``max_percent`` of 34 allows no eviction from fewer than three pods."""


def _python(url: str, *dependencies: Dependency, **variables: str) -> Service:
    return replace(
        _GRACEFUL,
        runtime="python-clients",
        command=("python3", "-m", "gunicorn", "--bind=:8080", "--threads=20", "--chdir=/config", "caller"),
        files={"caller.py": Path(__file__).with_name("caller.py").read_text()},
        env={"DEPENDENCY_URL": url, **variables},
        dependencies=dependencies,
    )


_REDIS_PY = _python(REDIS_URL, REDIS)
_PSYCOPG = _python(DATABASE, POSTGRES)
_URLLIB3 = _python(f"http://{BACKEND.address}/products", BACKEND)
_NODE_POSTGRES = replace(
    _GRACEFUL, runtime="express", port=3000, env={"DATABASE_URL": DATABASE, **ADVISED}, dependencies=(POSTGRES,)
)
_IMPATIENT = _python(REDIS_URL, REDIS, TIMEOUT="1")
_WITH_FALLBACK = _python(REDIS_URL, REDIS, TIMEOUT="1", FALLBACK="1")

# The longest come first, so that the others run alongside them.
_SCENARIOS = (
    Scenario("postgres", POSTGRES.host, {"psycopg": _PSYCOPG, "node-postgres": _NODE_POSTGRES}),
    Scenario("outside", OUTSIDE_SERVICE, {"redis-py": _python(f"redis://{OUTSIDE_SERVICE}:6379")}),
    Scenario("redis", REDIS.host, {"redis-py": _REDIS_PY}),
    Scenario("http", BACKEND.host, {"urllib3": _URLLIB3}),
    Scenario("fallback", REDIS.host, {"redis-py": _WITH_FALLBACK}, "falls back", delay_ms=1500, hold_seconds=30),
    Scenario("timeout", REDIS.host, {"redis-py": _IMPATIENT}, "fails", delay_ms=1500, hold_seconds=30),
    Scenario("no-restart", POSTGRES.host, {"psycopg": _PSYCOPG}, "not exposed", restarts_callers=False),
)
SCENARIOS = {scenario.name: scenario for scenario in _SCENARIOS}
