"""Imitate a read-only MySQL or MariaDB server, by making one session read-only after its login.

A pooler could give that session to another client. So it is changed only if the server reports the same connection ID
and version as the greeting, which a pooler writes itself.
"""

from __future__ import annotations  # noqa: TID251

import re
from enum import Enum, auto

from simian_army.features.resilience.harness.databases.session import HEAD, Evidence, NotUnderstood, Session
from simian_army.features.resilience.harness.databases.sql import may_write
from simian_army.features.resilience.harness.messages import ENCRYPTED, MYSQL, POOLED, UNSUPPORTED

_GREETING = re.compile(rb"\x0a(?P<version>\d[ -~]*)\0(?P<id>.{4}).{8}\0(?P<low>..)...(?P<high>..)", re.DOTALL)
_MARIADB_PREFIX = b"5.5.5-"  # only in the greeting

# Capabilities, which apply if both sides set them
_COMPRESSION = 1 << 5 | 1 << 26
_PROTOCOL_41 = 1 << 9
_TLS = 1 << 11
_SINGLE_EOF = 1 << 24
_QUERY_ATTRIBUTES = 1 << 27
_NO_ATTRIBUTES = b"\0\1"

# The first byte of a command, and of a reply
_QUERY = b"\x03"
_CHANGE_USER = b"\x11"
_PREPARE = b"\x16"
_EXECUTE = (b"\x17", b"\xfa")  # the latter is MariaDB's bulk execution
_RESET = b"\x1f"
_OK = b"\0"
_EOF = b"\xfe"
_ERROR = b"\xff"

_IDENTIFY = b"SELECT CONCAT('session ', CONNECTION_ID(), ' of ', VERSION())"
"""ProxySQL answers a plain ``SELECT CONNECTION_ID()`` itself, with the ID from its greeting."""

_MAKE_READ_ONLY = b"SET SESSION TRANSACTION READ ONLY"
_SESSION_ERROR = b"\xff\x00\x07#25006"  # 1792
_SERVER_ERROR = (
    b"\xff\x0a\x05#HY000The %b server is running with the --read-only option so it cannot execute this statement"
)

_ROLE_QUERY = re.compile(
    rb"(@@|@@global\.|['%])(super_|innodb_)?read_only\b|show\s+(slave|replica)\s+status", re.IGNORECASE
)
"""The server still answers these as a primary."""

_TEMPORARY_TABLE = re.compile(rb"\s*create\s+temporary\b", re.IGNORECASE)
"""A read-only server allows this, while a read-only session does not."""

_INVALID_STATEMENT = b"simian_read_write"
"""Replaces a statement that a read-only server refuses, so that the server returns an error in its place."""

_REWRITES = (
    (rb"(\s*)start\s+transaction\b[\w\s,]*\bread\s+write\b", _INVALID_STATEMENT),
    (rb"(\s*set\s+(session\s+)?transaction\b[\w\s,]*\bread\s+)write\b", b"ONLY"),
    (rb"(\s*set\s+(session\s+|@@|@@session\.)?(tx|transaction)_read_only\s*=\s*)\w+", b"1"),
    (rb"(\s*select\s+)@@(session\.)?(tx|transaction)_read_only\s*\Z", b"0"),
)
"""Statements that would undo or reveal the session's setting, and what replaces the part after the first group."""


class _State(Enum):
    """The message that a session is waiting for."""

    GREETING = auto()
    CREDENTIALS = auto()
    LOGIN_REPLY = auto()
    IDENTITY = auto()
    RESET_REPLY = auto()
    SETTING_REPLY = auto()
    COMMAND = auto()


class MysqlSession(Session):
    """A connection that speaks MySQL's classic protocol."""

    protocol = MYSQL

    def __init__(self, evidence: Evidence, *, is_demoted: bool) -> None:
        super().__init__(evidence, is_demoted=is_demoted)
        self._state = _State.GREETING
        self._identity = b""
        self._capabilities = 0
        self._held_reply = b""
        self._awaited_eofs = 0
        self._is_direct = False
        self._has_prepared_write = False

    def _call_size(self, data: bytes) -> int | None:
        return 4 + int.from_bytes(data[:3], "little") if len(data) >= 4 else None

    def _reply_size(self, data: bytes) -> int | None:
        if self._state == _State.GREETING and not b"\0\0\x0a".startswith(
            data[2:5]
        ):  # a greeting is short, and comes first
            raise NotUnderstood
        return self._call_size(data)

    def _rewrite_call(self, message: bytes) -> bytes:
        if self._state == _State.GREETING:
            raise NotUnderstood
        if self._state == _State.CREDENTIALS:
            self._read_login(message[4:])
            return message
        is_command = message[3] == 0
        if not is_command:
            return message
        if self._state in (_State.LOGIN_REPLY, _State.IDENTITY):  # our statements can no longer come first
            self._note_obstacle(UNSUPPORTED)
        return self._rewrite_command(message)

    def _read_login(self, payload: bytes) -> None:
        self._capabilities &= int.from_bytes(payload[:4], "little")
        if self._capabilities & _TLS:
            self._note_obstacle(ENCRYPTED)
            raise NotUnderstood
        if self._capabilities & _COMPRESSION or not self._capabilities & _PROTOCOL_41:
            raise NotUnderstood
        if self.is_demoted:
            self._state = _State.LOGIN_REPLY
        else:
            self._state = _State.COMMAND
            self.replies.pass_through()

    def _rewrite_command(self, message: bytes) -> bytes:
        command = message[4:5]
        if command in (_QUERY, _PREPARE):
            return self._rewrite_statement(message)
        if command in _EXECUTE and self._has_prepared_write:
            self._note_possible_write()
        elif command == _CHANGE_USER and self._is_direct:  # this and a reset both undo the setting
            self._state = _State.LOGIN_REPLY
        elif command == _RESET and self._is_direct and self._state == _State.COMMAND:
            self._state = _State.RESET_REPLY
            return message + self._query(_MAKE_READ_ONLY)
        return message

    def _rewrite_statement(self, message: bytes) -> bytes:
        sql = message[5:].removeprefix(_NO_ATTRIBUTES)
        if len(message) == HEAD or may_write(sql):
            self._note_possible_write()
            self._has_prepared_write |= message[4:5] == _PREPARE
        if not self._is_direct:
            return message
        if _ROLE_QUERY.search(sql):
            self._note_role_query()
        if _TEMPORARY_TABLE.match(sql):
            self._note_obstacle(UNSUPPORTED)
        for pattern, replacement in _REWRITES:
            if match := re.match(pattern, sql, re.IGNORECASE):
                padded = (match[1] + replacement).ljust(match.end())
                return message.removesuffix(sql) + padded + sql[match.end() :]
        return message

    def _rewrite_reply(self, message: bytes) -> bytes:
        payload = message[4:]
        if self._state == _State.GREETING:
            self._read_greeting(payload)
        elif self._state == _State.LOGIN_REPLY and payload.startswith(_OK):
            return self._identify(message)
        elif self._state == _State.IDENTITY:
            return self._read_identity(payload)
        elif self._state == _State.RESET_REPLY:
            self._held_reply = message
            self._state = _State.SETTING_REPLY
            return b""
        elif self._state == _State.SETTING_REPLY:
            return self._finish_setup("" if payload.startswith(_OK) else UNSUPPORTED)
        elif self._is_direct and _is_rejection(payload) and len(message) < HEAD:
            self._note_rejection()
            server = b"MariaDB" if b"MariaDB" in self._identity else b"MySQL"
            return _packet(_SERVER_ERROR % server, number=message[3])
        return message

    def _read_greeting(self, payload: bytes) -> None:
        if not (greeting := _GREETING.match(payload)):
            raise NotUnderstood
        self._note_recognised()
        self._state = _State.CREDENTIALS
        self._capabilities = int.from_bytes(greeting["low"] + greeting["high"], "little")
        connection_id = int.from_bytes(greeting["id"], "little")
        self._identity = b"session %d of %b" % (connection_id, greeting["version"].removeprefix(_MARIADB_PREFIX))

    def _identify(self, login_reply: bytes) -> bytes:
        """Ask the server which session this is. The client waits for the reply to its login meanwhile."""
        self._held_reply = login_reply
        self._is_direct = False
        if self.evidence.obstacle:
            return self._finish_setup(self.evidence.obstacle)
        self._state = _State.IDENTITY
        self._awaited_eofs = 1 if self._capabilities & _SINGLE_EOF else 2
        self.own_calls += self._query(_IDENTIFY)
        return b""

    def _read_identity(self, payload: bytes) -> bytes:
        self._is_direct |= payload[1:] == self._identity
        self._awaited_eofs -= payload.startswith(_EOF)
        if self._awaited_eofs and not payload.startswith((_OK, _ERROR)):
            return b""
        # A pooler's ID can match by chance, so one mismatch counts for all connections.
        if self.evidence.obstacle or not self._is_direct:
            return self._finish_setup(POOLED)
        self._state = _State.SETTING_REPLY
        self.own_calls += self._query(_MAKE_READ_ONLY)
        return b""

    def _finish_setup(self, obstacle: str) -> bytes:
        """Return the reply that the client is waiting for."""
        self._state = _State.COMMAND
        if obstacle:
            self._is_direct = False
            self._note_obstacle(obstacle)
        else:
            self._note_read_only()
        return self._held_reply

    def _query(self, sql: bytes) -> bytes:
        attributes = _NO_ATTRIBUTES if self._capabilities & _QUERY_ATTRIBUTES else b""
        return _packet(_QUERY + attributes + sql, number=0)


def _is_rejection(payload: bytes) -> bool:
    return payload.startswith(_SESSION_ERROR) or (payload.startswith(_ERROR) and _INVALID_STATEMENT in payload)


def _packet(payload: bytes, number: int) -> bytes:
    return len(payload).to_bytes(3, "little") + bytes([number]) + payload
