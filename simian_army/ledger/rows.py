"""Convert between events and rows of the ``events`` table, and chain the rows by their hashes.

Columns hold only text and integers, so the database returns exactly what was hashed. A row's hash covers all of its
columns and the previous row's hash, so changing a row without the fleet key breaks the chain.
"""

import hmac
import json
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import cache
from typing import Any

import msgspec

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.faults import AttemptKeys, IntentData, SubjectKeys
from simian_army.core.events.payloads.older_keys import with_todays_guards
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.entities import Json
from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.ledger.database import Row

FIRST_PREVIOUS = "0" * 64
"""The value of the ``previous`` column in the first row, which has no predecessor."""


def to_row(event: AuditEvent) -> Row:
    """Convert an event to a row, leaving out the ``hash`` column.

    ``name`` and ``scope`` are copied from the event's data for use in queries.

    Raises:
        LedgerError: the event has a naive timestamp, data that is not JSON-serializable, or text that is not valid
            Unicode.
    """
    about = AnyData.of(event)
    row = {
        "seq": event.seq,
        "at": to_timestamp(event.at),
        "run": event.run,
        "phase": str(event.phase),
        "actor": event.actor,
        "entry": event.entry,
        "target": event.target,
        "name": about.name,
        "scope": about.scope,
        "leashed": int(event.dry_run),
        "embedded": int(event.embedded),
        "config": event.config,
        "key": event.key or None,
        "data": _data_to_json(event),
        "previous": event.previous,
    }
    _check_text(row)
    return row


@cache
def to_phase(name: str) -> Phase:
    """Convert a stored phase name. This is cached, because calling the enum for every row is slow.

    A later release's phase keeps its name, but equals no member of ``Phase``, so it never ends a fault.

    Raises:
        TypeError, ValueError: no release would write this name.
    """
    if name in set(Phase) or not re.fullmatch(r"[a-z][a-z0-9_-]{0,63}", name):
        return Phase(name)
    unknown = str.__new__(Phase, name)
    unknown._name_ = name.upper()
    unknown._value_ = name
    return unknown


def from_row(row: Row) -> AuditEvent:
    """Convert a row of the ``events`` table to an event.

    Raises:
        LedgerError: the row was tampered with and is unreadable.
    """
    try:
        return AuditEvent(
            at=datetime.fromisoformat(row["at"]),
            run=row["run"],
            phase=to_phase(row["phase"]),
            actor=row["actor"],
            entry=row["entry"],
            target=row["target"],
            dry_run=bool(row["leashed"]),
            embedded=bool(row["embedded"]),
            config=row["config"],
            key=row["key"] or "",
            data=with_todays_guards(_data_from_json(row["data"])),
            seq=row["seq"],
            previous=row["previous"],
            hash=row["hash"],
        )
    except (TypeError, ValueError) as error:
        raise _unreadable(row, error) from error


def read_attempt_data(row: Row) -> tuple[datetime, IntentData]:
    """Return an event row's timestamp, and the data needed to build a summary of its fault (an ``Attempt``).

    For speed, only the keys in ``AttemptKeys`` are decoded.

    Raises:
        LedgerError: the row was tampered with and is unreadable.
    """
    try:
        return datetime.fromisoformat(row["at"]), IntentData.from_json(_data_from_json(row["data"], _ATTEMPT_KEYS))
    except (TypeError, ValueError) as error:
        raise _unreadable(row, error) from error


def read_subject_data(row: Row, column: str) -> IntentData:
    """Read the tested workloads and their location from a fault's INTENDED event.

    ``row[column]`` must hold that event's JSON data. Only the keys in ``SubjectKeys`` are decoded.

    Raises:
        LedgerError: the row was tampered with and is unreadable.
    """
    try:
        return IntentData.from_json(_data_from_json(row[column], _SUBJECT_KEYS))
    except (TypeError, ValueError) as error:
        raise _unreadable(row, error) from error


class FaultStep(Value):
    """The event fields needed to update the ledger's fault tables: which fault it is, and what happened to it.

    - ``awaits_outcome``: the event starts a fault whose outcome will be recorded later.
    - ``is_bad``: the event reports a failed outcome for the fault.
    """

    seq: int
    run: str
    target: str
    phase: Phase
    dry_run: bool
    awaits_outcome: bool
    is_bad: bool


def step_of(event: AuditEvent) -> FaultStep:
    """Reduce an event to the fields needed to update the ledger's fault tables."""
    awaits_outcome = event.phase is Phase.INTENDED and IntentData.of(event).awaits_outcome
    about = event.seq, event.run, event.target, event.phase, event.dry_run
    return FaultStep(*about, awaits_outcome, is_bad_outcome(event))


def _unreadable(row: Row, error: Exception) -> LedgerError:
    verify = simian("audit verify")
    return LedgerError(f"row {row['seq']} of the ledger cannot be read ({error}): run `{verify}`")


def add_hash(key: bytes, row: Row, seq: int, previous_hash: str) -> Row:
    """Return a copy of the row with its sequence number, the previous row's hash and its own hash."""
    row = {**row, "seq": seq, "previous": previous_hash}
    return {**row, "hash": _compute_hash(key, row)}


def has_valid_hash(key: bytes, row: Row) -> bool:
    """Recompute the row's hash with the fleet key, and return whether it matches the stored hash."""
    return hmac.compare_digest(_compute_hash(key, row).encode(), str(row["hash"]).encode(errors="replace"))


def _compute_hash(key: bytes, row: Row) -> str:
    """Return the hex-encoded HMAC-SHA256 of every column except ``hash``."""
    columns = dict(row)
    columns.pop("hash", None)
    if bytes in map(type, columns.values()):
        return ""  # a tampered column may hold bytes, which are not JSON; no stored hash is empty
    return hmac.digest(key, _encode_columns(columns), "sha256").hex()


def _encode_columns(columns: Row) -> bytes:
    """Encode string and integer columns exactly like ``canonical_json``, but four times as fast."""
    try:
        text = _COLUMNS.encode(columns)
    except UnicodeEncodeError:  # a tampered column
        text = b"\x7f"
    # msgspec does not escape non-ASCII or unprintable characters
    return text if text.isascii() and b"\x7f" not in text else canonical_json(columns).encode()


def canonical_json(value: object) -> str:
    """Return the canonical JSON for a value: sorted keys, no spaces, ASCII only.

    Raises:
        TypeError: the value is not JSON-serializable.
        ValueError: a number is not finite, or the value contains itself.
    """
    return _CANONICAL.encode(value)


def to_timestamp(moment: datetime) -> str:
    """Format a time as ISO 8601 in UTC with microseconds, so that the strings sort chronologically.

    Raises:
        LedgerError: ``moment`` is a naive datetime (it has no time zone).
    """
    if moment.tzinfo is None:
        raise LedgerError(f"the time {moment.isoformat()} has no time zone: pass an aware datetime")
    return moment.astimezone(UTC).isoformat(timespec="microseconds")


def _mapping_to_dict(value: object) -> dict[Any, Any]:
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} is not a JSON type")


_ALL_KEYS = create_decoder(dict)
_ATTEMPT_KEYS = create_decoder(AttemptKeys)
_SUBJECT_KEYS = create_decoder(SubjectKeys)
_COLUMNS = msgspec.json.Encoder(order="sorted")
# Reuse one encoder, because json.dumps would create a new one for each row.
_CANONICAL = json.JSONEncoder(sort_keys=True, separators=(",", ":"), allow_nan=False, default=_mapping_to_dict)


def _data_to_json(event: AuditEvent) -> str:
    try:
        return canonical_json(dict(event.data))
    except (TypeError, ValueError, RecursionError) as error:
        raise LedgerError(
            f"the data for the {event.phase} event in run {event.run} cannot be serialised as JSON: {error}"
        ) from error


def _data_from_json(text: str, decoder: Decoder[Any] = _ALL_KEYS) -> Json:
    try:
        data = decoder.decode(text)
    except ValueError:  # the text may contain a lone surrogate, which only the standard library accepts
        data = json.loads(text)
    if not isinstance(data, dict):
        raise TypeError("data is not a JSON object")
    return data


def _check_text(row: Row) -> None:
    for column, value in row.items():
        try:
            str(value).encode()
        except UnicodeEncodeError as error:
            raise LedgerError(f"{column} is not valid Unicode text: {error.reason}") from error
        if "\0" in str(value):  # PostgreSQL refuses it, so SQLite must not accept it either
            raise LedgerError(f"{column} contains a NUL character, which PostgreSQL cannot store")
