"""How a service under test is described, the real servers that it can depend on, and pairs of our own services."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from tools.cluster.api import Obj
from tools.weaknesses.images import GUNICORN, JAVA

Server = Literal["postgres", "mariadb", "redis", "backend", "balancer"]
Group = Literal["own", "framework", "application"]

LIVENESS_PERIOD = 4
LIVENESS_FAILURES = 3

# Services for the same Redis. The sidecar cannot simply listen on port 80, or on the application's own port.
CACHE = "cache:6379"
ON_LOW_PORT = "sessions:80"
ON_OWN_PORT = "prices:8080"

ADDRESSES: Mapping[Server, tuple[str, ...]] = {
    "postgres": ("postgres:5432",),
    "mariadb": ("mariadb:3306",),
    "redis": ("redis:6379", CACHE, ON_LOW_PORT, ON_OWN_PORT),
    "backend": ("backend:80",),
}
"""The Services in front of each real server. They select the label ``app=SERVER``."""


@dataclass(frozen=True)
class Dependency:
    """The address that a service connects to, and the real server behind it."""

    address: str
    server: Server
    optional: bool = False
    """True if the service's owner declares it optional."""
    database: str = ""
    """An empty PostgreSQL database to create for the service. ``shop`` always exists, with the table ``products``."""

    @property
    def host(self) -> str:
        """The name of its Service."""
        return self.address.partition(":")[0]


POSTGRES = Dependency("postgres:5432", "postgres")
"""Its superuser is ``shop``, and any password is accepted."""
MARIADB = Dependency("mariadb:3306", "mariadb")
"""It has the database ``shop`` with the table ``products``, and accepts any user."""
REDIS = Dependency("redis:6379", "redis")
BACKEND = Dependency("backend:80", "backend")
"""An HTTP server with /healthz, /products, and /slow, which takes 2 s."""
BALANCER = Dependency("prices:80", "balancer")
"""HAProxy in front of an HTTP server with /prices. It runs only as a local process."""


@dataclass(frozen=True)
class Service:
    """A Deployment, and a Service on the same port. The defaults describe a sound one of our own; see ``STOCK``."""

    runtime: str
    """The name of its image."""
    command: tuple[str, ...] = ()
    """Replaces the image's command."""
    port: int = 8080
    routes: tuple[str, ...] = ("/products",)
    """The paths that its clients GET, or ``METHOD PATH BODY``. Empty if it does not speak HTTP."""
    dependencies: tuple[Dependency, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    secret: Mapping[str, str] = field(default_factory=dict)
    """Variables that come from a Secret."""
    config_map: Mapping[str, str] = field(default_factory=dict)
    """Variables that come from a ConfigMap."""
    files: Mapping[str, str] = field(default_factory=dict)
    """The text of each file in /config, by name. Only /tmp is writable."""
    init: tuple[str, ...] = ()
    """The command of an init container with the same image, variables and volumes."""
    container: Obj = field(default_factory=dict)
    """Fields of the container, such as probes. They replace the generated ones."""
    pod: Obj = field(default_factory=dict)
    """Fields of the pod's spec. They replace the generated ones."""
    replicas: int = 1
    grace_period: int = 15
    pre_stop: bool = True
    """True for a preStop sleep of 6 s."""
    readiness_path: str = "/ready"
    """The path of a readiness probe that runs every 2 s, or empty for none."""
    liveness_path: str = ""
    """The path of a liveness probe with a window of 12 s, or empty for none."""
    startup_probe: bool = True
    """True if a startup probe holds back the probe of ``liveness_path``."""

    # Settings of our own programs; see their source in programs/.
    flaw: str = ""
    redis: str = ""
    """One of the addresses of Redis. It is also the default of ``dependencies``."""
    https: bool = False
    warm_up: int = 0

    def __post_init__(self) -> None:
        if self.redis and not self.dependencies:
            object.__setattr__(self, "dependencies", (Dependency(self.redis, "redis"),))

    @property
    def is_http(self) -> bool:
        """True if it speaks HTTP."""
        return bool(self.routes)

    @property
    def route_options(self) -> list[str]:
        """The options of ``simian test`` that name its routes."""
        return [word for route in self.routes for word in ("--request", route)]

    @property
    def optional_options(self) -> list[str]:
        """The options of ``simian test`` that declare its optional dependencies."""
        return [word for each in self.dependencies if each.optional for word in ("--optional", each.host)]


@dataclass(frozen=True)
class Entry:
    """A named service in the catalogue."""

    name: str
    group: Group
    service: Service
    twin: str = ""
    """For a weak or stock service, the name of its fixed or advised version."""
    weakness: str = ""
    """The weakness that we built into a service of our own."""
    is_local_only: bool = False
    """True if it is observed and tested as a local process, and never on the node."""


STOCK = Service("", pre_stop=False, readiness_path="", grace_period=30)
"""Kubernetes' defaults: no probes and no hook. Describe other people's software with ``replace(STOCK, ...)``."""

_IS_INITIALIZED = {"exec": {"command": ["cat", "/tmp/ready"]}, "periodSeconds": 2, "failureThreshold": 150}
SERVERS: Mapping[Server, Service] = {
    # Without a readiness probe, a stopped or frozen PostgreSQL stays behind its Service.
    "postgres": replace(
        STOCK, runtime="postgres", port=5432, routes=(), grace_period=1, container={"startupProbe": _IS_INITIALIZED}
    ),
    "mariadb": Service("mariadb", port=3306, routes=(), pre_stop=False),
    "redis": Service("redis", port=6379, routes=(), pre_stop=False),
    "backend": Service("go", pre_stop=False),
    "balancer": Service("haproxy", port=80),
}

# Commands for ``Testbed.exec("postgres", ...)``. The pod and its data remain.
STOP_POSTGRES = ("pg_ctl", "stop", "--mode=fast")
START_POSTGRES = ("pg_ctl", "start", "--log=/tmp/log")


def http_probe(path: str, port: int, **timing: int) -> Obj:
    """Return a probe with Kubernetes' default timing, except for the given fields."""
    return {"httpGet": {"path": path, "port": port}, **timing}


def with_pre_stop_sleep(service: Service) -> Service:
    """Return the service with the patch that ``simian test`` prints for requests that are dropped on shutdown."""
    container = {**service.container, "lifecycle": {"preStop": {"sleep": {"seconds": 5}}}}
    return replace(service, container=container, grace_period=service.grace_period + 5)


@dataclass(frozen=True)
class Pair:
    """A sound service, and a variant for which ``simian test`` should report ``weakness`` and nothing else."""

    weakness: str
    weak: Service
    fixed: Service

    @property
    def name(self) -> str:
        """A name that is unique among the pairs."""
        return f"{self.fixed.runtime}-{self.weakness}"


def _pair(weakness: str, fixed: Service, **mistake: object) -> Pair:
    return Pair(weakness, replace(fixed, **mistake), fixed)  # type: ignore[arg-type]


_NODE = Service("node", pre_stop=False)  # its signal handler waits instead
_SLOW_NODE = Service("node", env={"SHUTDOWN_DELAY": "0", "LATENCY": "7"}, grace_period=30)  # outlasts the preStop sleep
_TIDY_NODE = Service("node", env={"SHUTDOWN_DELAY": "0", "LATENCY": "0.1", "CLEANUP": "5"}, grace_period=30)
_GO = Service("go", redis=ON_LOW_PORT, https=True, liveness_path="/healthz")
_GO_WITH_FALLBACK = Service(
    "go", redis=CACHE, dependencies=(Dependency(CACHE, "redis", optional=True),), env={"FALLBACK": "1"}
)
_GUNICORN = Service("gunicorn", redis=CACHE, liveness_path="/healthz")
PAIRS = (
    _pair("no-reconnect", _GO, flaw="keeps-closed-connection"),
    _pair("keeps-dead-connections", _GO, flaw="keeps-silent-connection"),
    _pair("no-timeout", _GUNICORN, flaw="default-timeout"),
    _pair("liveness-starved", _GUNICORN, command=GUNICORN),  # one synchronous worker
    _pair("optional-dependency-is-required", _GO_WITH_FALLBACK, flaw="no-fallback"),
    _pair("readiness-follows-dependency", _GO_WITH_FALLBACK, readiness_path="/health"),
    _pair("needs-dependency-to-start", _GO_WITH_FALLBACK, flaw="checks-redis-at-start"),
    _pair(
        "liveness-follows-dependency",
        Service("java", redis=CACHE, liveness_path="/healthz"),
        liveness_path="/health",
    ),
    _pair("crashes-without-dependency", replace(_NODE, redis=ON_OWN_PORT), flaw="unhandled-error"),
    _pair("killed-while-starting", Service("java", warm_up=25, liveness_path="/healthz"), startup_probe=False),
    _pair("ready-too-early", Service("go", warm_up=15), readiness_path="/healthz"),
    _pair("cuts-requests-in-flight", _SLOW_NODE, flaw="does-not-wait"),
    _pair("cuts-keep-alive-connections", _TIDY_NODE, flaw="keeps-connections-open"),
    # The image has no sleep program.
    _pair(
        "prestop-hook-fails", _TIDY_NODE, container={"lifecycle": {"preStop": {"exec": {"command": ["sleep", "6"]}}}}
    ),
    _pair("grace-period-too-short", _TIDY_NODE, grace_period=8),
    _pair("ignores-sigterm", _NODE, flaw="no-signal-handler"),
    # The shell is process 1, and does not forward signals.
    _pair("ignores-sigterm", Service("java"), command=("sh", "-c", f"{' '.join(JAVA)}; echo stopped")),
    _pair("drops-requests-on-shutdown", Service("nginx"), pre_stop=False),
    _pair("drops-requests-on-shutdown", _NODE, flaw="closes-immediately"),
    _pair("drops-requests-on-shutdown", Service("gunicorn"), pre_stop=False),
    _pair("drops-requests-on-shutdown", replace(SERVERS["redis"], pre_stop=True), pre_stop=False),
)
"""The slowest come first, so that the tests of a round end at about the same time."""

BY_NAME = {pair.name: pair for pair in PAIRS}
