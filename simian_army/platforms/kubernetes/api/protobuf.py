"""Decode object metadata from protobuf, which the API server encodes four times as fast as JSON.

Only the fields that Simian Army needs are decoded. In particular, the decoder skips ``managedFields``, which makes up
most of a response.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import cache
from itertools import islice

from simian_army.core.util.conversion import convert
from simian_army.core.util.text import MAX_NAME, limited_texts
from simian_army.platforms.kubernetes.api.errors import strange
from simian_army.platforms.kubernetes.api.metadata import (
    PLAIN,
    Entry,
    Meta,
    MetadataParser,
    OwnerRef,
    Page,
    SharedLabels,
    expect_list,
)
from simian_army.platforms.kubernetes.api.request import Call

MAGIC = b"k8s\0"
"""The magic bytes at the start of every protobuf response from the API server."""


type Repeated = dict[int, tuple[bytes, ...]]
"""The raw messages in repeated protobuf fields, keyed by field tag."""


def _keys(*numbers: int) -> list[int]:
    """Convert protobuf field numbers to wire tags. The fields must be length-delimited (strings or nested messages)."""
    # A protobuf tag is the field number followed by three bits for the wire type; 2 is length-delimited.
    return [number << 3 | 2 for number in numbers]


# The numbers are from generated.proto in k8s.io/apimachinery: Unknown and TypeMeta of pkg/runtime, the others of
# pkg/apis/meta/v1.
_TYPE, _CONTENT = _keys(1, 2)
(_KIND,) = _keys(2)
_LIST_META, _ITEM = _keys(1, 2)
(_CONTINUE,) = _keys(3)
(_METADATA,) = _keys(1)
_NAME, _NAMESPACE, _UID, _CREATED, _DELETED, _LABEL, _ANNOTATION, _OWNER = _keys(1, 3, 5, 8, 9, 11, 12, 13)
_MAP_KEY, _MAP_VALUE = _keys(1, 2)
_OWNER_VERSION, _OWNER_KIND, _OWNER_NAME, _OWNER_UID = _keys(5, 1, 3, 4)
_OWNER_CONTROLS = 6 << 3
_SECONDS = 1 << 3

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MALFORMED = (ValueError, LookupError, OverflowError)


def next_page(start: bytes) -> str:
    """Extract the continue token from the first bytes of a response. Return an empty string if it is not there."""
    if not start.startswith(MAGIC):
        return ""
    try:
        _, (_, content, _) = islice(_fields(start, len(MAGIC), len(start)), 2)
        return _next_page(start, content, len(start))
    except _MALFORMED:
        return ""


def _next_page(data: bytes, start: int, end: int) -> str:
    """Return the continue token from the protobuf list response in ``data[start:end]``.

    The token comes before the items, so the rest of the response need not have arrived yet.
    """
    key, start, after = next(_fields(data, start, end), (0, 0, 0))
    if key != _LIST_META or after > end:
        raise ValueError("the list has no metadata")
    return _message(data, start, after).get(_CONTINUE, b"").decode()


def parse_protobuf_page(host: str, call: Call, body: bytes, decoder: MetadataDecoder) -> Page:
    """Parse one page of the metadata list that ``call`` requested.

    Raises:
        PlatformError: the response is not the requested list, or is truncated.
    """
    try:
        kind, start, end = _open_envelope(body)
        expect_list(host, call, body, kind)
        page = Page([], [], _next_page(body, start, end))
        items = [(start, end) for key, start, end in _fields(body, start, end) if key == _ITEM]
    except _MALFORMED as error:
        raise strange(host, call, body, f"incomplete or malformed protobuf: {error}") from error
    for number, (start, end) in enumerate(items):
        try:
            page.entries.append(decoder.decode(body, start, end))
        except _MALFORMED:
            page.unreadable.append(_name_of(body, start, end) or f"item {number}")
    return page


class MetadataDecoder:
    """Decodes the metadata of many objects.

    Values that objects have in common, such as the labels of a workload's pods, are decoded once and shared.
    """

    def __init__(self, forms: MetadataParser = PLAIN) -> None:
        self.shared = SharedLabels()
        self._forms = forms
        names = [name.encode() for name in forms.annotations.__struct_encode_fields__]
        # a long name has a two-byte length prefix
        self._annotations = tuple(bytes([len(name) >> 7] if len(name) > 127 else []) + name for name in names)
        self._text = cache(bytes.decode)
        self._time = cache(_time)
        self._labels = cache(_labels)
        self._owners = cache(_owners)
        self._annotated: dict[tuple[Sequence[bytes], Sequence[bytes]], Meta] = {}  # by encoded labels and annotations
        self._latest: tuple[bytes, Repeated] = (b"", {_LABEL: (), _ANNOTATION: (), _OWNER: ()})

    def decode(self, data: bytes, start: int, end: int) -> Entry:
        """Decode the ``PartialObjectMetadata`` message in ``data[start:end]``.

        Raises:
            ValueError, LookupError, OverflowError: the message is malformed, or lacks a required field.
        """
        key = data[start]
        size, at = _integer(data, start + 1)
        if key != _METADATA or at + size > end:
            raise ValueError("an object has no metadata")
        end = at + size
        fields, at = _single_fields(data, at, end)
        repeated = self._repeated_fields(data, at, end)
        name = fields[_NAME]
        uid = fields[_UID]
        if not 0 < len(name) <= MAX_NAME or not uid:
            raise ValueError("an object's name is invalid or its UID is missing")
        meta = Meta(
            name.decode(),
            uid.decode(),
            self._time(fields[_CREATED]),
            self._text(fields.get(_NAMESPACE, b"")),
            self._labels(repeated[_LABEL]),
            None,
            self._owners(repeated[_OWNER]),
            f"{_time(fields[_DELETED]):%Y-%m-%dT%H:%M:%SZ}" if _DELETED in fields else None,
        )
        entry = Entry(meta)
        if repeated[_ANNOTATION]:
            self._add_annotations(entry, repeated)
        return entry

    def _repeated_fields(self, data: bytes, at: int, end: int) -> Repeated:
        """Return an object's labels, annotations and owners.

        A workload's pods are listed consecutively and share these values, so the previous object's values are reused if
        the encoded bytes are identical.
        """
        latest, fields = self._latest
        after = at + len(latest)
        # A next byte above 127 starts a field numbered 16 or higher, so no more labels or owners follow.
        if data.startswith(latest, at) and (after == end or (after < end and data[after] > 127)):
            return fields
        start = at
        fields = {_LABEL: (), _ANNOTATION: (), _OWNER: ()}
        while at < end and (key := data[at]) < 128:  # the last fields are managedFields
            size, at = _integer(data, at + 1)
            if key & 7 != 2:
                _expect_integer(key)
                continue
            if key in fields:
                fields[key] += (data[at : at + size],)
            at += size
        if at > end:
            raise ValueError("an object is truncated in the middle of a field")
        self._latest = data[start:at], fields
        return fields

    def _add_annotations(self, entry: Entry, repeated: Repeated) -> None:
        needed = [message for message in repeated[_ANNOTATION] if message.startswith(self._annotations, 2)]
        if not needed:
            return

        # In some clusters, every pod has `safe-to-evict`, so decode it only once for each workload.
        key = (repeated[_LABEL], tuple(needed))
        meta = entry.metadata
        if known := self._annotated.get(key):
            meta.annotations = known.annotations
            meta.labels = known.labels
            return

        meta.annotations = convert(_texts(needed), self._forms.annotations)
        self.shared.share(self._forms.with_annotations(entry))
        self._annotated[key] = meta


def _single_fields(data: bytes, at: int, end: int) -> tuple[dict[int, bytes], int]:
    """Decode the non-repeated fields, such as the name and UID, at the start of an ``ObjectMeta`` protobuf message.

    Return their raw values by protobuf tag, and the offset at which decoding stopped. This relies on the server writing
    fields in field-number order, which puts these fields before the labels.
    """
    fields: dict[int, bytes] = {}
    while at < end and (key := data[at]) < _LABEL:  # _fields() inlined: a generator is too slow for large lists
        size = data[at + 1]
        at += 2
        if size > 127:
            size, at = _integer(data, at - 1)
        if key & 7 == 2:
            fields[key] = data[at : (at := at + size)]
        else:
            _expect_integer(key)
    return fields, at


def _open_envelope(body: bytes) -> tuple[str, int, int]:
    """Return a protobuf response's Kubernetes ``kind``, and the start and end offsets of its payload."""
    fields = {key: (start, end) for key, start, end in _fields(body, len(MAGIC), len(body))}
    kind = _message(body, *fields[_TYPE])[_KIND]
    return kind.decode(), *fields[_CONTENT]


def _message(data: bytes, start: int, end: int) -> dict[int, bytes]:
    """Return the raw field values of the protobuf message in ``data[start:end]``, keyed by tag."""
    return {key: data[start:end] for key, start, end in _fields(data, start, end)}


def _fields(data: bytes, at: int, end: int) -> Iterator[tuple[int, int, int]]:
    """Yield ``(tag, start, end)`` for each field of a protobuf message. The field's value is ``data[start:end]``.

    Raises:
        ValueError, IndexError: the message is truncated or malformed.
    """
    while at < end:
        key, start = _integer(data, at)
        size, at = _integer(data, start)
        if key & 7 == 2:
            start = at
            at = at + size
        else:
            _expect_integer(key)
        yield key, start, at
    if at > end:
        raise ValueError(f"{at - end} bytes are missing")


def _expect_integer(key: int) -> None:
    """Raise ``ValueError`` unless the protobuf tag ``key`` has the varint (integer) wire type.

    Apart from strings and nested messages, Kubernetes metadata contains only varint fields.
    """
    if key & 7:
        raise ValueError(f"field {key >> 3} has unsupported wire type {key & 7}")


def _integer(data: bytes, at: int) -> tuple[int, int]:
    """Decode the varint at offset ``at``, and return its value and the next offset.

    Each byte holds seven bits, low bits first.
    """
    value = data[at] & 127
    shift = 7
    while data[at] > 127:
        at += 1
        value |= (data[at] & 127) << shift
        shift += 7
        if shift > 70:
            raise ValueError("a varint is longer than ten bytes")
    return value, at + 1


def _texts(entries: Iterable[bytes]) -> dict[str, str]:
    """Decode a protobuf ``map<string, string>``, such as an object's labels, from its encoded key-value entries."""
    pairs = (_message(entry, 0, len(entry)) for entry in entries)
    return {pair.get(_MAP_KEY, b"").decode(): pair.get(_MAP_VALUE, b"").decode() for pair in pairs}


def _labels(entries: tuple[bytes, ...]) -> dict[str, str] | None:
    return limited_texts(_texts(entries)) or None


def _owners(messages: tuple[bytes, ...]) -> list[OwnerRef] | None:
    return [_owner(_message(message, 0, len(message))) for message in messages] or None


def _owner(fields: dict[int, bytes]) -> OwnerRef:
    version, kind, name, uid = (
        _required(fields.get(key, b"")) for key in (_OWNER_VERSION, _OWNER_KIND, _OWNER_NAME, _OWNER_UID)
    )
    controls = fields.get(_OWNER_CONTROLS)
    return OwnerRef(version, kind, name, uid, None if controls is None else controls != b"\0")


def _time(message: bytes) -> datetime:
    seconds, _ = _integer(_message(message, 0, len(message)).get(_SECONDS, b"\0"), 0)
    if not seconds:
        raise ValueError("a timestamp is missing")
    return _EPOCH + timedelta(seconds=seconds)


def _required(text: bytes) -> str:
    if not text:
        raise ValueError("an object's name, UID or kind is missing")
    return text.decode()


def _name_of(data: bytes, start: int, end: int) -> str:
    """Return the name of a malformed object, for logging; empty if the name is unreadable too."""
    try:
        metadata = _message(data, start, end)[_METADATA]
        fields = _message(metadata, 0, len(metadata))
        return "/".join(fields[key].decode(errors="replace") for key in (_NAMESPACE, _NAME) if fields.get(key))
    except _MALFORMED:
        return ""
