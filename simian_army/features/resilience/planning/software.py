"""Recognise a dependency's software from its URL's scheme or its port."""

import re
from collections.abc import Collection

from simian_army.core.util.values import Value


class Software(Value):
    """A kind of server, with the URL ``schemes`` of its clients and its default ``ports``."""

    name: str
    schemes: tuple[str, ...] = ()
    ports: tuple[int, ...] = ()


POSTGRESQL = Software("PostgreSQL", ("postgres", "postgresql", "postgis", "pgsql", "psql"), (5432, 6432))
MYSQL = Software("MySQL", ("mysql", "mysql2", "trilogy"), (3306,))
MARIADB = Software("MariaDB", ("mariadb",))
REDIS = Software("Redis", ("redis", "rediss"), (6379,))
VALKEY = Software("Valkey", ("valkey", "valkeys"))
RABBITMQ = Software("RabbitMQ", ("amqp", "amqps", "pyamqp"), (5671, 5672))
HTTP = Software("HTTP API", ("http", "https"), (80, 443))

_KNOWN = (
    POSTGRESQL,
    MYSQL,
    MARIADB,
    REDIS,
    VALKEY,
    RABBITMQ,
    HTTP,
    Software("Cassandra", ("cassandra",), (9042,)),
    Software("Elasticsearch", ("elasticsearch",), (9200,)),
    Software("Kafka", ("kafka",), (9092,)),
    Software("Memcached", ("memcache", "memcached"), (11211,)),
    Software("MongoDB", ("mongodb",), (27017,)),
    Software("MQTT", ("mqtt", "mqtts"), (1883, 8883)),
    Software("NATS", ("nats",), (4222,)),
    Software("SMTP", ("smtp", "smtps"), (25, 465, 587)),
    Software("SQL Server", ("sqlserver", "mssql"), (1433,)),
)


def identify(scheme: str, ports: Collection[int]) -> Software | None:
    """Return the software that a scheme names, or else the only one that the ports suggest.

    The scheme may include a driver, as ``jdbc:postgresql`` and ``postgresql+asyncpg`` do.
    """
    words = set(re.split(r"[:+]", scheme.lower()))
    by_scheme = [software for software in _KNOWN if words.intersection(software.schemes)]
    by_port = [software for software in _KNOWN if set(ports).intersection(software.ports)]
    matches = by_scheme or by_port
    return matches[0] if len(matches) == 1 else None
