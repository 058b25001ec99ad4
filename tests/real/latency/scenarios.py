"""The callers in `make latency`, and the faults that they are exposed to."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

from tests.real.latency import readme
from tools.cluster.api import Obj
from tools.weaknesses.frameworks import ADVISED, DATABASE, REDIS_URL
from tools.weaknesses.images import CONFIGURED_NGINX
from tools.weaknesses.services import BACKEND, POSTGRES, REDIS, SERVERS, Dependency, Service

ROUTE = "/products"
OUTSIDE_SERVICE = "outside-redis"
"""The ExternalName Service for a Redis server outside the cluster."""

Expectation = Literal["slower", "fails", "falls back", "not exposed", "undone"]
"""With ``undone``, a controller restores the Service's selector soon after the fault has changed it."""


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
    declared_dependency: str = ""
    backend: Service | None = None
    """The workload behind ``target``, unless it is one of the callers' standard ``dependencies``."""

    @property
    def namespace(self) -> str:
        return f"latency-{self.name}"

    @property
    def is_outside(self) -> bool:
        return self.target == OUTSIDE_SERVICE

    @property
    def monkey_type(self) -> str:
        return "chaos" if self.is_outside else "latency"

    def monkeys(self) -> list[Obj]:
        """Return the monkeys' configuration. Their namespace and schedule are set when the chart is installed."""
        delay = {"latency": self.delay_ms}
        monkey = {
            "name": self.name,
            "use": self.monkey_type,
            "on": "kubernetes",
            "select": {"names": [self.target]},
            "hold": f"{self.hold_seconds}s",
            "traffic": False,  # the criteria are about the callers
            "restart_callers" if self.restarts_callers else "callers": True,
            "with": {"fault": "dependency-latency", "params": delay} if self.is_outside else delay,
        }
        return [monkey]

    def opt_in_commands(self) -> list[list[str]]:
        """Return the arguments of the kubectl commands with which the owners opt in."""
        callers = [f"deployment/{name}" for name in self.callers]
        backends = [] if self.is_outside else [f"deployment/{self.target}"]
        commands = [
            ["label", f"service/{self.target}", *backends, *callers, f"simian-army/{self.monkey_type}=enabled"],
            ["label", *callers, "simian-army/chaos=enabled"],  # allows restarts
            ["annotate", *callers, f"simian-army/request={ROUTE}"],
        ]
        if self.declared_dependency:
            commands.append(["annotate", *callers, f"simian-army/dependencies={self.declared_dependency}"])
        return [["-n", self.namespace, *command] for command in commands]

    def once_arguments(self) -> list[str]:
        """Return the monkey to run, followed by any options."""
        return [self.name]


class ReadmeScenario(Scenario):
    """A scenario with only the example's monkeys, labels, annotations and command."""

    namespace = readme.NAMESPACE
    monkeys = staticmethod(readme.monkeys)
    opt_in_commands = staticmethod(readme.opt_in_commands)
    once_arguments = staticmethod(readme.once_arguments)


_GRACEFUL = Service("", replicas=3, readiness_path="/healthz")
"""A caller with a preStop sleep. The default ``max_percent`` of 34 allows no eviction from fewer than three pods."""


def python_caller(url: str, *dependencies: Dependency, **variables: str) -> Service:
    return replace(
        _GRACEFUL,
        runtime="python-clients",
        command=("python3", "-m", "gunicorn", "--bind=:8080", "--threads=20", "--chdir=/config", "caller"),
        files={"caller.py": Path(__file__).with_name("caller.py").read_text()},
        env={"DEPENDENCY_URL": url, **variables},
        dependencies=dependencies,
    )


_REDIS_PY = python_caller(REDIS_URL, REDIS)
_PSYCOPG = python_caller(DATABASE, POSTGRES)
_URLLIB3 = python_caller(f"http://{BACKEND.address}/products", BACKEND)
_NODE_POSTGRES = replace(
    _GRACEFUL, runtime="express", port=3000, env={"DATABASE_URL": DATABASE, **ADVISED}, dependencies=(POSTGRES,)
)
_IMPATIENT = python_caller(REDIS_URL, REDIS, TIMEOUT="1")
_WITH_FALLBACK = python_caller(REDIS_URL, REDIS, TIMEOUT="1", FALLBACK="1")
_WEAK_WEB = python_caller("http://search:8080/products", TIMEOUT="0.25")
NGINX_GATEWAY = replace(
    _GRACEFUL,
    runtime="nginx",
    command=CONFIGURED_NGINX,
    files={"nginx.conf": Path(__file__).with_name("nginx.conf").read_text()},
    dependencies=(BACKEND,),
)

# The longest come first, so that the others run alongside them.
_SCENARIOS = (
    Scenario("postgres", POSTGRES.host, {"psycopg": _PSYCOPG, "node-postgres": _NODE_POSTGRES}),
    Scenario("outside", OUTSIDE_SERVICE, {"redis-py": python_caller(f"redis://{OUTSIDE_SERVICE}:6379")}),
    Scenario("redis", REDIS.host, {"redis-py": _REDIS_PY}),
    Scenario("http", BACKEND.host, {"urllib3": _URLLIB3}),
    Scenario("nginx", BACKEND.host, {"nginx": NGINX_GATEWAY}, hold_seconds=30, declared_dependency=BACKEND.address),
    Scenario("fallback", REDIS.host, {"redis-py": _WITH_FALLBACK}, "falls back", delay_ms=1500, hold_seconds=30),
    Scenario("timeout", REDIS.host, {"redis-py": _IMPATIENT}, "fails", delay_ms=1500, hold_seconds=30),
    ReadmeScenario("readme", "search", {"web": _WEAK_WEB}, "fails", backend=SERVERS["backend"]),
    Scenario("no-restart", POSTGRES.host, {"psycopg": _PSYCOPG}, "not exposed", restarts_callers=False),
    Scenario("self-heal", REDIS.host, {"redis-py": _REDIS_PY}, "undone"),
)
SCENARIOS = {scenario.name: scenario for scenario in _SCENARIOS}
