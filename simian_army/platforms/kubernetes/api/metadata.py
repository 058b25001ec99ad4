"""Parse the metadata of Kubernetes objects. If one object in a list is malformed, the others are still parsed."""

from datetime import datetime
from functools import cache
from typing import Annotated, Any, TypedDict

import msgspec
from msgspec import Struct, field

from simian_army.core.model.kubernetes.do_not_disrupt import DO_NOT_DISRUPT, SAFE_TO_EVICT
from simian_army.core.model.marks import ANNOTATION, CREATED_FOR, LABEL
from simian_army.core.model.owner_retests import ANALYSED, RETEST
from simian_army.core.model.resilience.names import POD_PREFIX
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import OPT_OUT, annotation_key
from simian_army.core.util.conversion import Decoder, convert, create_decoder
from simian_army.core.util.text import MAX_NAME, limited, limited_texts
from simian_army.platforms.kubernetes.api.errors import decode_response, strange
from simian_army.platforms.kubernetes.api.request import Call

Name = Annotated[str, msgspec.Meta(min_length=1)]


class OwnerRef(Struct, gc=False, frozen=True, rename="camel"):
    """An entry in ``ownerReferences``."""

    api_version: Name
    kind: Name
    name: Name
    uid: Name
    controller: bool | None = None


class ReadAnnotations(Struct, gc=False):
    """The annotations that are parsed from every object's metadata."""

    fault: str | None = field(default=None, name=ANNOTATION)
    created_for: str | None = field(default=None, name=CREATED_FOR)
    opt_out: str | None = field(default=None, name=OPT_OUT)
    spare_on: str | None = field(default=None, name=SPARE_ON)
    do_not_disrupt: str | None = field(default=None, name=DO_NOT_DISRUPT)
    safe_to_evict: str | None = field(default=None, name=SAFE_TO_EVICT)
    retest: str | None = field(default=None, name=RETEST)
    analysed: str | None = field(default=None, name=ANALYSED)


class Meta(Struct, gc=False, rename="camel"):
    """The metadata fields that we use. All others, notably ``managedFields``, are skipped while parsing."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=MAX_NAME)]
    uid: Name
    creation_timestamp: Annotated[datetime, msgspec.Meta(tz=True)]
    namespace: str = ""
    labels: dict[str, str] | None = None
    annotations: ReadAnnotations | None = None
    owner_references: list[OwnerRef] | None = None
    deletion_timestamp: str | None = None

    def controller(self) -> OwnerRef | None:
        """Return the object's controlling owner, or None if it has none.

        Overly long values in the reference are truncated, because the API server does not validate them. A test pod
        names its workload as its controller only so that it can be drained, and must not count as one of its replicas.
        """
        for ref in self.owner_references or ():
            if ref.controller and not (ref.kind in ("Deployment", "Rollout") and self._is_test_pod()):
                return ref if len(ref.kind) + len(ref.name) + len(ref.api_version) <= MAX_NAME else _limited(ref)
        return None

    def _is_test_pod(self) -> bool:
        return self.name.startswith(POD_PREFIX) and LABEL in (self.labels or ())


def _limited(ref: OwnerRef) -> OwnerRef:
    version, kind, name = (limited(text, MAX_NAME) for text in (ref.api_version, ref.kind, ref.name))
    return OwnerRef(version, kind, name, ref.uid, ref.controller)


class Entry(Struct, gc=False):
    """One item in a Kubernetes list response. ``whole`` is the full object, or None if only metadata was requested."""

    metadata: Meta
    whole: dict[str, Any] | None = None


class Cursor(Struct, gc=False):
    """The ``metadata`` of a list response, which holds the continue token for the next page."""

    next: str | None = field(default=None, name="continue")


class _RawList(Struct, gc=False):
    kind: str
    metadata: Cursor
    items: list[msgspec.Raw] | None = None


class Page(Struct, gc=False):
    """One page of a Kubernetes list response.

    It contains the objects, the names of any objects that could not be parsed, and the token for the next page.
    """

    entries: list[Entry]
    unreadable: list[str]
    next: str


class SharedLabels:
    """Saves memory by letting objects share one copy of identical labels and owner references.

    A workload can have thousands of pods, all with the same labels and owner.
    """

    def __init__(self) -> None:
        self._labels: dict[tuple[tuple[str, str], ...], dict[str, str]] = {}
        self._owners: dict[tuple[OwnerRef, ...], list[OwnerRef]] = {}
        self._scopes: dict[str, str] = {}

    def share(self, entry: Entry) -> None:
        """Intern the entry's labels and owner references, so that identical values are stored only once."""
        meta = entry.metadata
        if meta.labels:
            meta.labels = self._labels.setdefault(tuple(meta.labels.items()), meta.labels)
        if meta.owner_references:
            meta.owner_references = self._owners.setdefault(tuple(meta.owner_references), meta.owner_references)
        meta.namespace = self._scopes.setdefault(meta.namespace, meta.namespace)


_OWNERS_ANNOTATIONS = (
    ("opt_out", annotation_key(OPT_OUT)),
    ("spare_on", annotation_key(SPARE_ON)),
    ("do_not_disrupt", annotation_key(DO_NOT_DISRUPT)),
    ("safe_to_evict", annotation_key(SAFE_TO_EVICT)),
    ("retest", annotation_key(RETEST)),
    ("analysed", annotation_key(ANALYSED)),
)
"""The annotations that protect an object from faults, and those with which its owner acts on a failure.

The parser stores them with the object's labels, so that the same code can check both. In each pair, the first item is
the ``ReadAnnotations`` attribute to read, and the second is the label key to write.
"""


class MetadataParser:
    """Parses object metadata, skipping most annotations because they can be as large as the object itself.

    Only the ``ReadAnnotations`` and those listed in ``annotations`` are parsed. The listed annotations and
    ``_OWNERS_ANNOTATIONS`` are also copied into the parsed labels, so that they can be checked like labels.
    """

    def __init__(self, annotations: tuple[str, ...] = ()) -> None:
        # A selector may name an annotation that is always parsed, and msgspec rejects two fields with one name.
        annotations = tuple(key for key in annotations if key not in ReadAnnotations.__struct_encode_fields__)
        others = [(f"other{number}", annotation_key(key)) for number, key in enumerate(annotations)]
        self._notes = (*_OWNERS_ANNOTATIONS, *others)
        self.annotations: type[ReadAnnotations] = _annotations_with(annotations) if annotations else ReadAnnotations
        entry: Any = _entry_with(self.annotations) if annotations else Entry
        quick: list[tuple[str, Any] | tuple[str, Any, Any]] = [
            ("kind", str),
            ("metadata", Cursor),
            ("items", list[entry] | None, None),
        ]
        self.entry = entry
        self.quick: Decoder[Any] = create_decoder(msgspec.defstruct("Quick", quick, gc=False))
        self.one: Decoder[Entry] = create_decoder(entry)

    def with_annotations(self, entry: Entry) -> Entry:
        """Copy some of an object's annotations into its labels, so that callers only need to check the labels.

        Only ``_OWNERS_ANNOTATIONS`` and the annotations named in the parser's constructor are copied. ``entry`` is
        modified in place.
        """
        if entry.metadata.labels:
            entry.metadata.labels = limited_texts(entry.metadata.labels)
        annotations = entry.metadata.annotations
        if annotations is None:
            return entry
        values = {key: value for name, key in self._notes if (value := getattr(annotations, name)) is not None}
        if values:
            entry.metadata.labels = {**(entry.metadata.labels or {}), **limited_texts(values)}
        return entry


def _annotations_with(annotations: tuple[str, ...]) -> Any:
    fields = [
        (f"other{number}", str | None, msgspec.field(default=None, name=key)) for number, key in enumerate(annotations)
    ]
    return msgspec.defstruct("Annotations", fields, bases=(ReadAnnotations,), gc=False)


def _entry_with(annotations: Any) -> Any:
    field: Any = ("annotations", annotations | None, None)
    meta = msgspec.defstruct("Meta", [field], bases=(Meta,), gc=False, rename="camel")
    return msgspec.defstruct("Entry", [("metadata", meta)], bases=(Entry,), gc=False, kw_only=True)


class _WorkloadMetadata(TypedDict, total=False):
    name: Any
    generateName: Any
    namespace: Any
    uid: Any
    resourceVersion: Any
    generation: Any
    creationTimestamp: Any
    deletionTimestamp: Any
    deletionGracePeriodSeconds: Any
    labels: Any
    annotations: Any
    ownerReferences: Any
    finalizers: Any


class _Workload(TypedDict, total=False):
    apiVersion: Any
    kind: Any
    metadata: _WorkloadMetadata
    spec: Any
    status: Any


WHOLE: Decoder[Any] = create_decoder(dict[str, Any])
WORKLOAD: Decoder[Any] = create_decoder(_Workload)
"""Decodes a workload or a pod without ``metadata.managedFields``, which is often more than half of it."""

PLAIN = MetadataParser()
"""The default metadata parser, which skips all annotations except the ``ReadAnnotations``."""

_raw_list = create_decoder(_RawList)
_PARSE_ERRORS = (msgspec.DecodeError, UnicodeDecodeError)


def parse_page(
    host: str,
    call: Call,
    body: bytes,
    forms: MetadataParser = PLAIN,
    whole: Decoder[Any] = WHOLE,
) -> Page:
    """Parse one page of a Kubernetes list response. ``whole`` is the JSON decoder to use for full objects.

    Raises:
        PlatformError: the response is not the requested list.
    """
    try:
        quick = forms.quick.decode(body)
        objects = None if call.partial else _list_decoder(whole).decode(body).items
    except _PARSE_ERRORS:
        return _parse_each(host, call, body, forms, whole)
    expect_list(host, call, body, quick.kind)
    entries = [forms.with_annotations(entry) for entry in quick.items or ()]
    if objects:
        entries = [Entry(entry.metadata, obj) for entry, obj in zip(entries, objects, strict=True)]
    return Page(entries, [], quick.metadata.next or "")


def parse_metadata(obj: object, forms: MetadataParser = PLAIN) -> Meta | None:
    """Extract the metadata from a full Kubernetes object, or return None if it cannot be parsed."""
    try:
        entry: Entry = convert(obj, forms.entry)
        return forms.with_annotations(entry).metadata
    except msgspec.ValidationError:
        return None


@cache
def _list_decoder(whole: Decoder[Any]) -> Decoder[Any]:
    item: Any = whole.type
    return create_decoder(msgspec.defstruct("Objects", [("items", list[item] | None, None)]))


def _parse_each(host: str, call: Call, body: bytes, forms: MetadataParser, whole: Decoder[Any]) -> Page:
    """Parse the items one by one, which is slower, but lets a malformed item be skipped."""
    raw_list = decode_response(host, call, body, _raw_list)
    expect_list(host, call, body, raw_list.kind)
    entries: list[Entry] = []
    unreadable: list[str] = []
    for number, raw in enumerate(raw_list.items or ()):
        try:
            entry = forms.with_annotations(forms.one.decode(raw))
            entries.append(entry if call.partial else Entry(entry.metadata, whole.decode(raw)))
        except _PARSE_ERRORS:
            unreadable.append(_name_of(raw) or f"item {number}")
    return Page(entries, unreadable, raw_list.metadata.next or "")


def expect_list(host: str, call: Call, body: bytes, kind: str) -> None:
    """Raise an error if the response is not the kind of list that ``call`` requested."""
    if not (kind == "PartialObjectMetadataList" if call.partial else kind.endswith("List")):
        raise strange(host, call, body, f"its kind is {kind!r}")


def _name_of(raw: msgspec.Raw) -> str:
    try:
        metadata = WHOLE.decode(raw).get("metadata")
    except _PARSE_ERRORS:
        return ""
    if not isinstance(metadata, dict):
        return ""
    return "/".join(limited(str(metadata[key]), MAX_NAME) for key in ("namespace", "name") if metadata.get(key))
