"""Convert plain data, JSON and YAML to typed values in a thread-safe way.

msgspec inspects a type on first use, and caches the result on the type before it is complete. If a second thread uses
the type at that moment, the interpreter crashes. Every first use therefore takes one lock here, and ruff bans the
functions of msgspec that inspect types everywhere else. That includes decoders created at import, because threads
import modules too, and modules share types.
"""

import threading
from collections.abc import Hashable
from functools import cache
from types import UnionType
from typing import Any, Protocol, overload

import msgspec

_preparing = threading.Lock()


class Decoder[T](Hashable, Protocol):
    """A JSON decoder for one type, as returned by ``create_decoder``."""

    @property
    def type(self) -> Any: ...

    def decode(self, text: str | bytes | bytearray | msgspec.Raw, /) -> T: ...


def convert[T](data: object, kind: type[T]) -> T:
    """Convert plain data to the type ``kind``.

    Raises:
        msgspec.ValidationError: the data does not match the type.
    """
    # Two generic aliases can be equal and still have separate caches, so pass the one that was inspected.
    prepared: type[T] = _prepare(kind).type  # type: ignore[arg-type]
    return msgspec.convert(data, prepared)  # noqa: TID251


def decode[T](text: str | bytes, kind: type[T]) -> T:
    """Parse JSON as the type ``kind``.

    Raises:
        msgspec.DecodeError: the text is not valid JSON, or does not match the type.
    """
    decoder: Decoder[T] = _prepare(kind)  # type: ignore[arg-type]
    return decoder.decode(text)


def decode_yaml[T](text: str | bytes, kind: type[T]) -> T:
    """Parse YAML as the type ``kind``.

    Raises:
        msgspec.DecodeError: the text is not valid YAML, or does not match the type.
    """
    return convert(msgspec.yaml.decode(text), kind)  # noqa: TID251


@overload
def create_decoder[T](kind: type[T]) -> Decoder[T]: ...
@overload
def create_decoder(kind: UnionType) -> Decoder[Any]: ...
def create_decoder(kind: Any) -> Decoder[Any]:
    """Return a new JSON decoder for the type ``kind``. Using the decoder takes no lock."""
    with _preparing:
        return msgspec.json.Decoder(kind)  # noqa: TID251


def create_schema(kind: Any) -> dict[str, Any]:
    """Return the JSON Schema of the type ``kind``."""
    with _preparing:
        return msgspec.json.schema(kind)  # noqa: TID251


_prepare = cache(create_decoder)
