"""Write metadata in protobuf as an API server does."""

from collections.abc import Iterable
from datetime import datetime
from typing import Any

Obj = dict[str, Any]


def integer(value: int) -> bytes:
    """Seven bits a byte, the lowest first."""
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + integer(value >> 7)


def field(number: int, value: int | str | bytes | None) -> bytes:
    """A field; nothing for None."""
    if value is None:
        return b""
    if isinstance(value, int):
        return integer(number << 3) + integer(value)
    content = value.encode() if isinstance(value, str) else value
    return integer(number << 3 | 2) + integer(len(content)) + content


def time_message(value: str | None) -> bytes:
    return field(1, int(datetime.fromisoformat(value).timestamp())) + field(2, 0) if value else b""


def texts(number: int, values: dict[str, str] | None) -> bytes:
    return b"".join(field(number, field(1, key) + field(2, value)) for key, value in sorted((values or {}).items()))


def owner(ref: Obj) -> bytes:
    names = field(1, ref["kind"]) + field(3, ref["name"]) + field(4, ref["uid"]) + field(5, ref["apiVersion"])
    return names + field(6, ref.get("controller"))


def metadata(values: Obj) -> bytes:
    """The ``ObjectMeta`` of an object."""
    deleted = values.get("deletionTimestamp")
    return b"".join(
        (
            field(1, values.get("name", "")),
            field(2, "generated-"),
            field(3, values.get("namespace", "")),
            field(4, ""),
            field(5, values.get("uid", "")),
            field(6, "1234"),
            field(7, 300),
            field(8, time_message(values.get("creationTimestamp"))),
            field(9, time_message(deleted) if deleted else None),
            texts(11, values.get("labels")),
            texts(12, values.get("annotations")),
            *(field(13, owner(ref)) for ref in values.get("ownerReferences") or ()),
            field(17, field(1, "kubelet") + field(7, "{}" * 100)),
        )
    )


def encoded_list(items: Iterable[bytes], token: str = "") -> bytes:
    """A page of a list with the metadata of these objects."""
    head = field(1, field(1, "") + field(2, "1234") + field(3, token))
    return envelope("PartialObjectMetadataList", head + b"".join(field(2, field(1, item)) for item in items))


def envelope(kind: str, content: bytes) -> bytes:
    """What stands around each object and list."""
    return b"k8s\0" + field(1, field(1, "meta.k8s.io/v1") + field(2, kind)) + field(2, content) + b'\x1a\0"\0'
