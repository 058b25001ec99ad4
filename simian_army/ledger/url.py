"""Parse a database URL.

The format is ``sqlite:///FILE`` or ``postgresql://USER:PASSWORD@HOST:PORT/DATABASE?OPTION=VALUE``. As in libpq, the
scheme may be ``postgres``, and several servers may be listed as ``HOST:PORT,HOST:PORT``.
"""

import re
from urllib.parse import parse_qsl, quote, unquote

from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value

_SERVER = r"(?:\[[^/?,]+\]|[^/:?,]*)(?::\d*)?"
_PATTERN = re.compile(
    rf"""
    (?P<backend>\w+)(?:\+(?P<driver>\w+))?://
    (?:(?P<user>[^:/]*)(?::(?P<password>[^@]*))?@)?
    (?P<servers>{_SERVER}(?:,{_SERVER})*)
    (?:/(?P<database>[^?]*))?
    (?:\?(?P<options>.*))?
    """,
    re.VERBOSE,
)


_DRIVERS = {"sqlite": "pysqlite", "postgresql": "psycopg"}
"""The supported driver for each database. Others, such as drivers for encrypted SQLite, are rejected."""


class DatabaseUrl(Value):
    """A parsed database URL. Any part that the URL does not include is empty.

    ``servers`` is the text between the login and the database. ``options`` holds the query parameters as
    ``(name, value)`` pairs, because a name may appear more than once. ``str()`` masks the password and omits the
    options.
    """

    backend: str
    user: str
    password: str
    servers: str
    database: str
    options: tuple[tuple[str, str], ...]

    def __str__(self) -> str:
        user = quote(self.user, safe=" +") + (":***" if self.password else "") + "@" if self.user else ""
        return f"{self.backend}://{user}{self.servers}/{self.database}"

    __repr__ = __str__


def is_postgres(url: str) -> bool:
    """Return whether a ledger URL has one of PostgreSQL's schemes."""
    return url.startswith("postgres")


def parse_url(url: str) -> DatabaseUrl:
    """Parse a database URL.

    Raises:
        LedgerError: the URL is invalid, or its database or driver is not supported. The message does not repeat the
            URL, which may contain a password.
    """
    match = _PATTERN.fullmatch(url)
    if match is None:
        raise LedgerError("`ledger` is not a valid database URL: use a URL such as sqlite:///simian.db")
    backend, driver, user, password, servers, database, options = (part or "" for part in match.groups())
    backend = "postgresql" if backend == "postgres" else backend
    if servers and url.count("@") > 1:  # messages would show the end of the password as the host
        raise LedgerError(
            "ledger: percent-encode special characters in the user name and password (use %40 for @ and %25 for %)"
        )
    if backend not in _DRIVERS or driver not in {"", _DRIVERS[backend]}:
        name = f"{backend}+{driver}" if driver else backend
        raise LedgerError(f"ledger: {name} is not supported: use sqlite:///FILE or postgresql://USER:PASSWORD@HOST/DB")
    login = unquote(user), unquote(password)
    return DatabaseUrl(backend, *login, servers, unquote(database), tuple(parse_qsl(options)))
