"""The libraries that our advice covers, and the package names by which a project's manifests list them."""

from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.languages import Language
from simian_army.features.resilience.planning.software import (
    MARIADB,
    MYSQL,
    POSTGRESQL,
    RABBITMQ,
    REDIS,
    VALKEY,
    Software,
)


class Library(Value):
    """A library that connects to ``servers``. Any of its ``packages``, in lower case, shows that a project uses it.

    Without packages, any service in its language may use it. Without servers, it is not a client library.
    ``pools`` has the drivers whose own pool this library replaces, so that advice about their pool does not apply.
    """

    language: Language
    packages: tuple[str, ...] = ()
    servers: tuple[Software, ...] = ()
    pools: tuple[Library, ...] = ()

    def fits(self, language: Language, server: Software | None) -> bool:
        """Return whether a service may use this library. An unknown language or server excludes nothing."""
        fits_language = language in ("", self.language)
        fits_server = not (server and self.servers) or server in self.servers
        return fits_language and fits_server


_POSTGRESQL = (POSTGRESQL,)
_MYSQL = (MYSQL, MARIADB)
_SQL = (*_POSTGRESQL, *_MYSQL)
_REDIS = (REDIS, VALKEY)

NET_HTTP = Library("Go")
GO_MYSQL = Library("Go", ("github.com/go-sql-driver/mysql", "gorm.io/driver/mysql"), _MYSQL)
LIB_PQ = Library("Go", ("github.com/lib/pq",), _POSTGRESQL)
PGX = Library("Go", ("github.com/jackc/pgx", "gorm.io/driver/postgres"), _POSTGRESQL)

_SPRING_STARTERS = "spring-boot-starter-jdbc", "spring-boot-starter-data-jdbc", "spring-boot-starter-data-jpa"
HIKARICP = Library("Java", ("hikaricp", *_SPRING_STARTERS), _SQL)

NODE_HTTP = Library("Node.js")
BULLMQ = Library("Node.js", ("bullmq",), _REDIS)
IOREDIS = Library("Node.js", ("ioredis",), _REDIS)
MYSQL2 = Library("Node.js", ("mysql2",), _MYSQL)
NODE_POSTGRES = Library("Node.js", ("pg", "pg-pool"), _POSTGRESQL)
NODE_REDIS = Library("Node.js", ("redis", "@redis/client"), _REDIS)
TYPEORM = Library("Node.js", ("typeorm",), _SQL)
WITHOUT_ADVICE = (
    Library("Node.js", ("knex", "sequelize"), _SQL, pools=(MYSQL2, NODE_POSTGRES)),
    Library("Node.js", ("mariadb", "mysql"), _MYSQL),
    Library("Node.js", ("postgres",), _POSTGRESQL),
)
"""Libraries that are recognised only so that their users get no advice for another one."""

GUNICORN = Library("Python")  # often installed by a Dockerfile instead of a manifest
ASYNCPG = Library("Python", ("asyncpg",), _POSTGRESQL)
CELERY = Library("Python", ("celery",), (*_REDIS, RABBITMQ))
DJANGO = Library("Python", ("django",), _SQL)
PSYCOPG = Library("Python", ("psycopg", "psycopg-binary", "psycopg-pool", "psycopg2", "psycopg2-binary"), _POSTGRESQL)
REDIS_PY = Library("Python", ("redis", "django-redis"), _REDIS)
RQ = Library("Python", ("rq", "django-rq"), _REDIS)
SQLALCHEMY = Library("Python", ("sqlalchemy", "flask-sqlalchemy", "sqlmodel"), _SQL)

ACTIVE_RECORD = Library("Ruby", ("activerecord", "rails"), _SQL)

LIBRARIES = (
    *(GO_MYSQL, LIB_PQ, PGX, HIKARICP, ACTIVE_RECORD),
    *(BULLMQ, IOREDIS, MYSQL2, NODE_POSTGRES, NODE_REDIS, TYPEORM, *WITHOUT_ADVICE),
    *(ASYNCPG, CELERY, DJANGO, PSYCOPG, REDIS_PY, RQ, SQLALCHEMY),
)
"""The libraries that have packages."""
