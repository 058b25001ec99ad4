"""Imitate a PostgreSQL standby, with a startup parameter that makes one session read-only.

A ``SET`` would stay on a connection that PgBouncer then gives to another client. A pooler refuses a startup parameter,
ignores it, or tracks it for each client. The parameter also survives a pool's ``DISCARD ALL``.

Unlike a real standby, the session still accepts ``pg_notify``.
"""

from __future__ import annotations  # noqa: TID251

import re

from simian_army.features.resilience.harness.databases.session import Evidence, NotUnderstood, Session
from simian_army.features.resilience.harness.databases.sql import may_write
from simian_army.features.resilience.harness.messages import ENCRYPTED, POOLED, POSTGRESQL, UNSUPPORTED

_VERSION_3 = b"\0\3"
_ENCRYPTION_REQUESTS = (b"\0\0\0\x08\x04\xd2\x16\x2f", b"\0\0\0\x08\x04\xd2\x16\x30")  # TLS and GSSAPI
_LONGEST_STARTUP = 10_000  # the server's own limit

_PARAMETER = b"default_transaction_read_only"
_READ_ONLY_ERROR = b"\0C25006\0"

_ROLE_QUERY = re.compile(rb"pg_is_in_recovery|in_hot_standby|pg_stat_wal_receiver|pg_last_(wal|xact)_", re.IGNORECASE)
"""The server still answers these as a primary."""

_WRITABLE_DEFAULT = re.compile(
    rb"\s*set\s+(session\s+characteristics\s+as\s+transaction\s+read\s+write\s*"
    rb"|(session\s+)?default_transaction_read_only[\s=][\s\w=']*)(;[\s;]*)?",
    re.IGNORECASE,
)
_COMMENTS = rb"(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)*"
_TRANSACTION = rb"(begin\s*;\s*)?(begin|start\s+transaction|set\s+transaction)\b[\w\s,]*\b"
_WRITABLE_TRANSACTION = re.compile(
    _COMMENTS + rb"(" + _TRANSACTION + rb"read\s+write"
    rb"|(begin\s*;\s*)?set\s+transaction_read_only\s*(=|to)\s*'?(off|false))\b",
    re.IGNORECASE,
)
_SERIALIZABLE_TRANSACTION = re.compile(_COMMENTS + _TRANSACTION + rb"serializable\b", re.IGNORECASE)

_INVALID_READ_WRITE = b"simian_read_write"
_INVALID_SERIALIZABLE = b"simian_serializable"
_STANDBY_ERRORS = {
    _INVALID_READ_WRITE: b"cannot set transaction read-write mode during recovery",
    _INVALID_SERIALIZABLE: b"cannot use serializable mode in a hot standby",
}
"""Each key replaces a statement that a standby refuses. The server's syntax error then gets the standby's message."""


class PostgresqlSession(Session):
    """A connection that speaks version 3 of PostgreSQL's protocol."""

    protocol = POSTGRESQL

    def __init__(self, evidence: Evidence, *, is_demoted: bool) -> None:
        super().__init__(evidence, is_demoted=is_demoted)
        self._is_negotiating = False
        self._has_started = False
        self._is_ready = False
        self._has_prepared_write = False

    def _call_size(self, data: bytes) -> int | None:
        if self._has_started:
            return _typed_size(data)
        if len(data) < 8:
            return None
        size = int.from_bytes(data[:4], "big")
        is_startup = data[4:6] == _VERSION_3 and 8 < size <= _LONGEST_STARTUP
        if not (is_startup or data.startswith(_ENCRYPTION_REQUESTS)):
            raise NotUnderstood
        return size

    def _reply_size(self, data: bytes) -> int | None:
        return 1 if self._is_negotiating else _typed_size(data)

    def _rewrite_call(self, message: bytes) -> bytes:
        if not self._has_started:
            return self._rewrite_startup(message)
        kind = message[:1]
        if kind == b"Q":
            return self._rewrite_statement(message, start=5)
        if kind == b"P":  # the statement follows its name
            return self._rewrite_statement(message, start=message.find(0, 5) + 1)
        if kind == b"F" or (kind == b"B" and self._has_prepared_write):  # a function call, or a prepared statement
            self._note_possible_write()
        return message

    def _rewrite_startup(self, message: bytes) -> bytes:
        if message in _ENCRYPTION_REQUESTS:
            self._note_recognised()
            self._is_negotiating = True
            return message
        if b"\0user\0" not in b"\0" + message[8:] or not message.endswith(b"\0\0"):
            raise NotUnderstood
        self._note_recognised()
        self._has_started = True
        if not self.is_demoted:
            self.replies.pass_through()
            return message
        return _with_size(message[4:-1] + _PARAMETER + b"\0on\0\0")

    def _rewrite_statement(self, message: bytes, start: int) -> bytes:
        sql, terminator, rest = message[start:].partition(b"\0")
        if not terminator or may_write(sql):
            self._note_possible_write()
            is_named = start > 6
            self._has_prepared_write |= is_named
        if not self.is_demoted or _typed_size(message) != len(message):
            return message
        if _ROLE_QUERY.search(sql):
            self._note_role_query()
        if _WRITABLE_TRANSACTION.match(sql):
            sql = _INVALID_READ_WRITE
        elif _SERIALIZABLE_TRANSACTION.match(sql):
            sql = _INVALID_SERIALIZABLE
        elif _WRITABLE_DEFAULT.fullmatch(sql):  # a standby accepts this, and stays read-only
            sql = b"SET " + _PARAMETER + b" TO DEFAULT"
        else:
            return message
        return message[:1] + _with_size(message[5:start] + sql + terminator + rest)

    def _rewrite_reply(self, message: bytes) -> bytes:
        if self._is_negotiating:
            self._is_negotiating = False
            if message != b"N":
                self._note_obstacle(ENCRYPTED)
                raise NotUnderstood
        elif message.startswith(b"E"):
            return self._rewrite_error(message)
        elif message.startswith(b"S"):
            return self._rewrite_parameter(message)
        elif message.startswith(b"Z"):
            self._is_ready = True
            self._note_read_only()
        return message

    def _rewrite_error(self, message: bytes) -> bytes:
        if _READ_ONLY_ERROR in message:
            self._note_rejection()
        elif not self._is_ready and _PARAMETER in message:
            self._note_obstacle(POOLED)
        elif _typed_size(message) == len(message):
            for statement, error in _STANDBY_ERRORS.items():
                if statement in message:
                    self._note_rejection()
                    return b"E" + _with_size(b"SERROR\0VERROR\0C0A000\0M" + error + b"\0\0")
        return message

    def _rewrite_parameter(self, message: bytes) -> bytes:
        """Report a standby's parameters. Since version 14, clients read the server's role from them."""
        setting = message[5:]
        if setting == _PARAMETER + b"\0off\0":
            self._note_obstacle(UNSUPPORTED if self._is_ready else POOLED)
            raise NotUnderstood
        if setting == _PARAMETER + b"\0on\0":
            return b"S" + _with_size(_PARAMETER + b"\0off\0")
        if setting == b"in_hot_standby\0off\0":
            return b"S" + _with_size(b"in_hot_standby\0on\0")
        return message


def _typed_size(data: bytes) -> int | None:
    if len(data) < 5:
        return None
    size = int.from_bytes(data[1:5], "big")
    if size < 4:
        raise NotUnderstood
    return 1 + size


def _with_size(body: bytes) -> bytes:
    return (4 + len(body)).to_bytes(4, "big") + body
