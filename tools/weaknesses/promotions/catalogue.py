"""The services, each with its library's defaults and after following our advice."""

from dataclasses import dataclass, replace
from pathlib import Path

from tools.weaknesses.local import PATH
from tools.weaknesses.promotions.servers import Kind, shop_url
from tools.weaknesses.promotions.software import INSTALLERS, SOURCES, Program

ROUTE = 'POST /orders {"item":"tea"}'


@dataclass(frozen=True)
class Service:
    """A service that writes once per request. ``runtime`` names its folder in ``SOURCES``.

    Its program selects the ``library``, and reads the ``flags`` as environment variables.
    """

    name: str
    runtime: str
    library: str
    server: Kind
    flags: tuple[str, ...] = ()

    @property
    def is_advised(self) -> bool:
        """True if the service follows our advice, and must therefore recover."""
        return "ADVISED" in self.flags

    @property
    def folder(self) -> Path:
        """The working directory."""
        return SOURCES / self.runtime

    def install(self) -> Program:
        """Return the service's program, and install it if necessary."""
        return INSTALLERS[self.runtime]()

    def environment(self, port: int, server_port: int, home: Path) -> dict[str, str]:
        """Return the complete environment."""
        return {
            "PATH": PATH,
            "HOME": str(home),
            "TMPDIR": str(home),
            "PYTHONDONTWRITEBYTECODE": "1",
            "PORT": str(port),
            "DATABASE_URL": shop_url(self.server, server_port),
            "LIBRARY": self.library,
            **dict.fromkeys(self.flags, "1"),
            **self.install().environment,
        }


def _with_advised(service: Service) -> tuple[Service, Service]:
    return service, replace(service, name=f"{service.name}-advised", flags=(*service.flags, "ADVISED"))


SERVICES = {
    service.name: service
    for service in (
        *_with_advised(Service("psycopg-pool", "python", "psycopg", "postgres")),
        *_with_advised(Service("asyncpg", "python", "asyncpg", "postgres")),
        *_with_advised(Service("sqlalchemy-postgres", "python", "sqlalchemy", "postgres")),
        *_with_advised(Service("sqlalchemy-serializable", "python", "sqlalchemy", "postgres", ("SERIALIZABLE",))),
        Service("django", "python", "django", "postgres"),
        *_with_advised(Service("django-persistent", "python", "django", "postgres", ("PERSISTENT",))),
        *_with_advised(Service("pgx", "go", "pgx", "postgres")),
        *_with_advised(Service("lib-pq", "go", "pq", "postgres")),
        Service("lib-pq-lifetime", "go", "pq", "postgres", ("LIFETIME",)),
        *_with_advised(Service("hikaricp", "java", "hikaricp", "postgres")),
        Service("node-postgres", "node", "pg", "postgres"),
        *_with_advised(Service("node-postgres-transactions", "node", "pg", "postgres", ("TRANSACTIONS",))),
        *_with_advised(Service("typeorm", "node", "typeorm", "postgres")),
        *_with_advised(Service("sqlalchemy-mariadb", "python", "sqlalchemy", "mariadb")),
        *_with_advised(Service("go-mysql", "go", "mysql", "mariadb")),
        Service("mysql2", "node", "mysql2", "mariadb"),
        *_with_advised(Service("mysql2-transactions", "node", "mysql2", "mariadb", ("TRANSACTIONS",))),
        *_with_advised(Service("redis-py", "python", "redis", "redis")),
        *_with_advised(Service("ioredis", "node", "ioredis", "redis")),
        *_with_advised(Service("node-redis", "node", "redis", "redis")),
    )
}
