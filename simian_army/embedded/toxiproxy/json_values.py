"""Parse JSON requests to the embedded toxiproxy as strictly as the real server does, and with the same errors."""

import json
import struct
from collections.abc import Mapping
from typing import Any

type Json = dict[str, Any]
_INT64 = 1 << 63


class ApiError(Exception):
    """An error response: its status code and the text of its ``error`` field."""

    def __init__(self, status: int, text: str) -> None:
        self.status = status
        self.text = text
        super().__init__(f"{status} {text}")


def bad_body(problem: str) -> ApiError:
    """Return the 400 error for an invalid request body."""
    return ApiError(400, f"bad request body: {problem}")


def value_of(body: bytes) -> Any:
    """Return the first JSON value in a request body, ignoring any trailing data.

    Raises:
        ApiError: the body does not start with valid JSON.
    """
    try:
        text = body.decode().lstrip(" \t\r\n")
        if not text:
            raise bad_body("EOF")
        return json.JSONDecoder(parse_constant=_no_constant).raw_decode(text)[0]
    except (ValueError, RecursionError) as error:
        raise bad_body(str(error)) from error


def object_of(value: Any, what: str) -> Json:
    """Check that ``value`` is a JSON object, and return it with lower-case keys. Null counts as an empty object.

    ``what`` is the object's name in error messages.

    Raises:
        ApiError: the value is not an object.
    """
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise bad_body(f"json: {what} must be an object")
    # The real server is written in Go, whose JSON decoder matches field names case-insensitively.
    return {name.lower(): member for name, member in value.items()}


def text(members: Mapping[str, Any], name: str, default: str = "") -> str:
    """Read the string field ``name`` from a JSON object. Return ``default`` if it is missing or null.

    Raises:
        ApiError: the value is not a string.
    """
    return _member(members, name, default, "a string")


def flag(members: Mapping[str, Any], name: str, *, default: bool) -> bool:
    """Read the boolean field ``name`` from a JSON object. Return ``default`` if it is missing or null.

    Raises:
        ApiError: the value is not a boolean.
    """
    return _member(members, name, default, "true or false")


def _member[T](members: Mapping[str, Any], name: str, default: T, expected: str) -> T:
    """Read a field from a JSON object, checking that it has the same type as ``default``."""
    value = members.get(name)
    if value is None:
        return default
    if not isinstance(value, type(default)):
        raise bad_body(f"json: {name} must be {expected}")
    return value


def integer(members: Mapping[str, Any], name: str, default: int = 0) -> int:
    """Read the integer field ``name`` from a JSON object. Return ``default`` if it is missing or null.

    Raises:
        ApiError: the value is not a 64-bit integer.
    """
    value = members.get(name)
    if value is None:
        return default
    if isinstance(value, bool) or not isinstance(value, int) or not -_INT64 <= value < _INT64:
        raise bad_body(f"json: {name} must be an integer")
    return value


def float32(members: Mapping[str, Any], name: str, default: float) -> float:
    """Return the number in ``members[name]``, rounded to 32-bit precision.

    The result uses the shortest decimal form of that 32-bit float: 0.1 rather than 0.10000000149.

    Raises:
        ApiError: the value is not a number, or is too large.
    """
    value = members.get(name)
    if value is None:
        return default
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise bad_body(f"json: {name} must be a number")
    try:
        packed = struct.pack("f", value)
    except (OverflowError, struct.error) as error:
        raise bad_body(f"json: {name} is too large") from error
    exact = struct.unpack("f", packed)[0]
    short = next(
        number for digits in range(1, 10) if struct.pack("f", number := float(f"{exact:.{digits}g}")) == packed
    )
    return int(short) if short.is_integer() else short


def _no_constant(name: str) -> Any:
    # The wording is that of Go's JSON parser, which rejects NaN and Infinity.
    raise ValueError(f"invalid character {name[0]!r} looking for beginning of value")
