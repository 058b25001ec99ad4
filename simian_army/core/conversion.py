"""Convert plain data to typed values in a thread-safe way."""

from __future__ import annotations

import threading
from functools import cache
from typing import Any, TypeVar

import msgspec

T = TypeVar("T")

_preparing = threading.Lock()


def convert(data: object, kind: type[T]) -> T:
    """Convert plain data to the type ``kind``. This is a thread-safe wrapper around ``msgspec.convert``.

    On its own, msgspec can crash if two threads simultaneously convert to a type that it has not seen before.

    Raises:
        msgspec.ValidationError: the data does not match the type.
    """
    _prepare(kind)  # type: ignore[arg-type]
    return msgspec.convert(data, kind)


@cache
def _prepare(kind: Any) -> None:
    # msgspec inspects a Struct on first use, and the interpreter crashes if a second thread uses it at that moment.
    with _preparing:
        msgspec.json.Decoder(kind)
