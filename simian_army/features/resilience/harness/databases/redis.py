"""Imitate a replica of Redis or Valkey, which have no read-only sessions.

A write command gets an unknown name, and a script runs as a read-only one. The server's error then takes the reply's
place, aborts a transaction as on a replica, and only has to be reworded.

Unlike a real replica, this also rejects scripts that use ``PUBLISH`` or ``PFCOUNT``.
"""

from __future__ import annotations  # noqa: TID251

import re

from simian_army.features.resilience.harness.databases.session import HEAD, Evidence, NotUnderstood, Session
from simian_army.features.resilience.harness.messages import REDIS, UNSUPPORTED

_BULK = b"\x24"  # the harness's source may contain no dollar sign
_WITH_LENGTH = _BULK + b"=!"
_SINGLE_LINE = b"*+-:_#,(%~>|"
_LENGTH = re.compile(rb"-1|\d{1,10}")

_WRITE = re.compile(
    rb"append|bitfield|bitop|copy|(decr|incr)(by|byfloat)?|del(ex|ifeq)?|p?expire(at)?|flush(all|db)|move|migrate"
    rb"|persist|rename(nx)?|restore(-asking)?|sort|swapdb|unlink|get(del|ex|set)|mset(ex|nx)?|p?setex|set(bit|nx|range)?"
    rb"|geo(add|radius|radiusbymember|searchstore)|pf(add|debug|merge)"
    rb"|h(del|getdel|getex|incrby|incrbyfloat|mset|persist|p?expire(at)?|set|setex|setnx)"
    rb"|b?(lmove|lmpop|lpop|rpop|rpoplpush)|[lr]pushx?|l(insert|rem|set|trim)"
    rb"|s(add|move|pop|rem)|[sz](diff|inter|union)store|b?z(mpop|popmax|popmin)"
    rb"|z(add|incrby|rangestore|rem|remrangeby(lex|rank|score))"
    rb"|x(ack|ackdel|add|autoclaim|claim|del|delex|group|readgroup|setid|trim)"
    rb"|json\.(arr(append|insert|pop|trim)|clear|del|merge|m?set|numincrby)"
)
_SCRIPTS = (b"eval", b"evalsha", b"fcall")
_UNKNOWN_COMMAND = b"simian-write"

# Redis has no error codes beyond the first word.
_REJECTION = re.compile(
    rb"-ERR (unknown command .simian-write[^\r]*|Write commands are not allowed from read-only scripts\.?"
    rb"|Can not execute a script with write flag using \*_ro command\.)"
)
_NO_READ_ONLY_SCRIPTS = re.compile(rb"-(ERR unknown command .|NOPERM [^\r]*')(eval|evalsha|fcall)_ro\b")  # before 7.0
_READ_ONLY_ERROR = b"-READONLY You can't write against a read only replica."


class RedisSession(Session):
    """A connection that speaks RESP2 or RESP3. Each element of an array counts as a message."""

    protocol = REDIS

    def __init__(self, evidence: Evidence, *, is_demoted: bool) -> None:
        super().__init__(evidence, is_demoted=is_demoted)
        self._command: bytes | None = None
        self._has_written = False
        if not is_demoted:
            self.replies.pass_through()

    def _call_size(self, data: bytes) -> int | None:
        if not data.startswith((b"*", _BULK)):  # an inline command
            raise NotUnderstood
        return self._reply_size(data)

    def _reply_size(self, data: bytes) -> int | None:
        if data[0] not in _WITH_LENGTH + _SINGLE_LINE:
            raise NotUnderstood
        end = data.find(b"\r\n")
        if end < 0:
            if len(data) == HEAD:
                raise NotUnderstood
            return None
        if data[0] in _SINGLE_LINE:
            return end + 2
        if not _LENGTH.fullmatch(data, 1, end):
            raise NotUnderstood
        length = int(data[1:end])
        return end + 2 if length < 0 else end + 2 + length + 2

    def _rewrite_call(self, message: bytes) -> bytes:
        if message.startswith(b"*"):
            self._command = None
            return message
        word = message.partition(b"\r\n")[2][:-2].lower()
        if self._command is None:
            self._command = word
            return self._rewrite_command(word) or message
        if self._command == b"info" and word == b"replication":
            self._note_role_query()
        return message

    def _rewrite_command(self, name: bytes) -> bytes:
        """Return the element that replaces a command's name; empty if it stays."""
        self._note_recognised()
        self._note_read_only()
        # Many clients send INFO when they connect, only to see whether the server has finished loading.
        if name == b"role" or (name == b"info" and self._has_written):
            self._note_role_query()
        if not (name in _SCRIPTS or _WRITE.fullmatch(name)):
            return b""
        self._has_written = True
        self._note_possible_write()
        replacement = name + b"_ro" if name in _SCRIPTS else _UNKNOWN_COMMAND
        return b"%b%d\r\n%b\r\n" % (_BULK, len(replacement), replacement)

    def _rewrite_reply(self, message: bytes) -> bytes:
        if rejection := _REJECTION.match(message):
            self._note_rejection()
            return _READ_ONLY_ERROR + message[rejection.end() :]
        if _NO_READ_ONLY_SCRIPTS.match(message):
            self._note_obstacle(UNSUPPORTED)
        return message
