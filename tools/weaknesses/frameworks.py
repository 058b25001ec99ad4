"""Stock frameworks with their default settings, each with a version that follows the advice of ``simian test``.

Every advised version has the preStop patch. ADVISED=1 turns on the changes to its code in programs/frameworks/.
"""

from collections.abc import Iterator
from dataclasses import replace

from tools.weaknesses.framework_images import SOURCES
from tools.weaknesses.images import CONFIGURED_NGINX
from tools.weaknesses.services import (
    BACKEND,
    MARIADB,
    POSTGRES,
    REDIS,
    STOCK,
    Dependency,
    Entry,
    Service,
    http_probe,
    with_pre_stop_sleep,
)

DATABASE = f"postgresql://shop@{POSTGRES.address}/shop"
REDIS_URL = f"redis://{REDIS.address}"
ADVISED = {"ADVISED": "1"}
QUICK_ROUTE = ("/products",)
"""Few real services have a slow route that a test could use."""


def _stock(runtime: str, port: int, dependency: Dependency) -> Service:
    """Return a service with both probes as `helm create` writes them, on a path that does not use the dependency."""
    probes = dict.fromkeys(("livenessProbe", "readinessProbe"), http_probe("/healthz", port))
    routes = ("/products", "/slow")
    return replace(STOCK, runtime=runtime, port=port, routes=routes, dependencies=(dependency,), container=probes)


def _spring() -> tuple[Service, Service]:
    probes = {
        "startupProbe": http_probe("/actuator/health/liveness", 8080, periodSeconds=3, failureThreshold=100),
        "livenessProbe": http_probe("/actuator/health/liveness", 8080),
        "readinessProbe": http_probe("/actuator/health/readiness", 8080),
    }
    url = f"jdbc:postgresql://{POSTGRES.address}/shop"
    env = {"SPRING_DATASOURCE_URL": url, "SPRING_DATASOURCE_USERNAME": "shop"}
    timeouts = {
        "SPRING_DATASOURCE_URL": f"{url}?socketTimeout=3",
        "SPRING_DATASOURCE_HIKARI_CONNECTIONTIMEOUT": "2000",
        "SPRING_DATASOURCE_HIKARI_VALIDATIONTIMEOUT": "1000",
    }
    stock = replace(_stock("spring", 8080, POSTGRES), env=env, container=probes)
    return stock, replace(stock, env=env | timeouts)


def _django() -> tuple[Service, Service]:
    command = ("python3", "-m", "gunicorn", "django_shop", "--bind=:8000", "--workers=3")
    stock = replace(_stock("django", 8000, POSTGRES), command=command, secret={"DATABASE_URL": DATABASE})
    return stock, replace(stock, command=(*command, "--worker-class=gevent"), env=ADVISED)


def _fastapi() -> tuple[Service, Service]:
    command = ("python3", "-m", "uvicorn", "fastapi_shop:app", "--host=0.0.0.0")
    url = DATABASE.replace("postgresql:", "postgresql+psycopg:")
    timeouts = "connect_timeout=2&tcp_user_timeout=3000&keepalives_idle=2&keepalives_interval=1"
    stock = replace(_stock("fastapi", 8000, POSTGRES), command=command, config_map={"DATABASE_URL": url})
    return stock, replace(stock, config_map={"DATABASE_URL": f"{url}?{timeouts}"}, env=ADVISED)


def _express_pg() -> tuple[Service, Service]:
    stock = replace(_stock("express", 3000, POSTGRES), env={"DATABASE_URL": DATABASE})
    return stock, replace(stock, env={**stock.env, **ADVISED})


def _express_ioredis() -> tuple[Service, Service]:
    """The stock version runs under npm, which does not let the server finish its shutdown."""
    direct = replace(_stock("express", 3000, REDIS), env={"REDIS_URL": REDIS_URL})
    return replace(direct, command=("npm", "start")), replace(direct, env={**direct.env, **ADVISED})


def _express_mysql2() -> tuple[Service, Service]:
    env = {"MYSQL_URL": f"mysql://shop@{MARIADB.address}/shop"}
    stock = replace(_stock("express", 3000, MARIADB), routes=QUICK_ROUTE, env=env)
    return stock, replace(stock, env=env | ADVISED)


def _aiohttp() -> tuple[Service, Service]:
    command = ("python3", "aiohttp_shop.py")
    env = {"DATABASE_URL": DATABASE}
    stock = replace(_stock("aiohttp", 8080, POSTGRES), command=command, routes=QUICK_ROUTE, env=env)
    return stock, replace(stock, env=env | ADVISED)


def _puma() -> tuple[Service, Service]:
    """The advised version has a TCP liveness probe, because waiting requests occupy all five threads."""
    stock = replace(_stock("puma", 9292, POSTGRES), routes=QUICK_ROUTE, env={"DATABASE_URL": DATABASE})
    probes = {**stock.container, "livenessProbe": {"tcpSocket": {"port": stock.port}}}
    return stock, replace(stock, env={"DATABASE_URL": f"{DATABASE}?connect_timeout=2", **ADVISED}, container=probes)


def _go_pgx() -> tuple[Service, Service]:
    stock = replace(_stock("pgx", 8080, POSTGRES), env={"DATABASE_URL": DATABASE})
    return stock, replace(stock, env={"DATABASE_URL": f"{DATABASE}?connect_timeout=2&pool_max_conns=20", **ADVISED})


def _nginx() -> tuple[Service, Service]:
    files = {"nginx.conf": (SOURCES / "nginx.conf").read_text()}
    stock = replace(_stock("nginx", 8080, BACKEND), command=CONFIGURED_NGINX, files=files)
    return stock, replace(stock, files={**files, "advised.conf": "proxy_connect_timeout 2s;\nproxy_read_timeout 4s;\n"})


def _haproxy() -> tuple[Service, Service]:
    config = (SOURCES / "haproxy.cfg").read_text()
    timeouts = "    timeout connect 1s\n    timeout server 4s\n"  # they join the last section, which is the backend
    stock = replace(_stock("haproxy", 8080, BACKEND), files={"haproxy.cfg": config})
    return stock, replace(stock, files={"haproxy.cfg": config + timeouts})


def _with_redis(service: Service, *, optional: bool) -> Service:
    """Return the service with Redis as a second dependency, and one route that uses both."""
    dependencies = (*service.dependencies, replace(REDIS, optional=optional))
    return replace(service, routes=QUICK_ROUTE, dependencies=dependencies, env={**service.env, "REDIS_URL": REDIS_URL})


def _entries() -> Iterator[Entry]:
    frameworks = {
        "spring": _spring(),
        "django": _django(),
        "fastapi": _fastapi(),
        "express-pg": _express_pg(),
        "express-ioredis": _express_ioredis(),
        "express-mysql2": _express_mysql2(),
        "aiohttp": _aiohttp(),
        "puma": _puma(),
        "go-pgx": _go_pgx(),
        "nginx": _nginx(),
        "haproxy": _haproxy(),
    }
    for name, (stock, advised) in frameworks.items():
        yield Entry(name, "framework", stock, twin=f"{name}-advised")
        yield Entry(f"{name}-advised", "framework", with_pre_stop_sleep(advised))

    stock_aiohttp, _ = frameworks["aiohttp"]
    yield Entry("aiohttp-pg-redis", "framework", _with_redis(stock_aiohttp, optional=False))
    _, advised_express = frameworks["express-pg"]
    yield Entry("express-pg-cache", "framework", with_pre_stop_sleep(_with_redis(advised_express, optional=True)))


ENTRIES = tuple(_entries())
