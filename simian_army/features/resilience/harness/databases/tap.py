"""Choose a connection's protocol by its first byte, and let that protocol's session read or rewrite the data."""

from __future__ import annotations  # noqa: TID251

from simian_army.features.resilience.harness.databases.mysql import MysqlSession
from simian_army.features.resilience.harness.databases.postgresql import PostgresqlSession
from simian_army.features.resilience.harness.databases.redis import RedisSession
from simian_army.features.resilience.harness.databases.session import Evidence, Session
from simian_army.features.resilience.harness.messages import ENCRYPTED

_BY_FIRST_CALL: dict[bytes, type[Session]] = {b"\0": PostgresqlSession, b"*": RedisSession}
_TLS_HANDSHAKE = b"\x16"


class Taps:
    """Opens a tap for each connection to one dependency, and collects their ``evidence``."""

    def __init__(self) -> None:
        self.evidence = Evidence()

    def open(self, *, is_demoted: bool) -> Tap:
        """Return the tap for a new connection."""
        return Tap(self.evidence, is_demoted=is_demoted)


class Tap:
    """The data of one connection. Unless that ``is_demoted``, no byte is changed or held back."""

    def __init__(self, evidence: Evidence, *, is_demoted: bool) -> None:
        self._evidence = evidence
        self._is_demoted = is_demoted
        self._is_new = True
        self._session: Session | None = None

    def call(self, data: bytes) -> bytes:
        """Return what the server gets instead of the client's data, which is empty at the end."""
        if self._is_new and data.startswith(_TLS_HANDSHAKE):
            self._evidence.obstacle = ENCRYPTED
        if not (session := self._session_for(_BY_FIRST_CALL.get(data[:1]))):
            return data
        rewritten = session.calls.feed(data)
        return rewritten if self._is_demoted else data

    def reply(self, data: bytes) -> bytes:
        """Return what the client gets instead of the server's data, which is empty at the end."""
        if not (session := self._session_for(MysqlSession)):  # only this server speaks first
            return data
        rewritten = session.replies.feed(data)
        return rewritten if self._is_demoted else data

    def take_own_calls(self) -> bytes:
        """Return what to send to the server because of its latest reply."""
        if not self._session:
            return b""
        own_calls = self._session.own_calls
        self._session.own_calls = b""
        return own_calls

    def close(self) -> None:
        """Record that the connection has ended."""
        if self._session:
            self._evidence.open.discard(self._session)

    def _session_for(self, kind: type[Session] | None) -> Session | None:
        if self._is_new and kind:
            self._session = kind(self._evidence, is_demoted=self._is_demoted)
        self._is_new = False
        return self._session
