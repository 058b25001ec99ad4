"""Any metadata decodes to the same values from protobuf as from JSON."""

import json
from contextlib import suppress
from datetime import datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.model.targets import OPT_OUT, annotation_key
from simian_army.core.util.errors import PlatformError
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.metadata import MetadataParser, Page, parse_page
from simian_army.platforms.kubernetes.api.protobuf import MetadataDecoder, parse_protobuf_page
from simian_army.platforms.kubernetes.api.request import Call
from tests.platforms.kubernetes.protobuf_answers import encoded_list, field, metadata, time_message
from tests.platforms.kubernetes.stub import pod

PODS = Call("list", POD, partial=True)
LONG = "long/" + "x" * 300
FORMS = MetadataParser(("team", LONG))

text = st.text(max_size=3)
name = st.text(min_size=1, max_size=200) | text  # an empty one makes an object unreadable
time = st.datetimes(datetime(1970, 1, 2), datetime(9999, 1, 1)).map(lambda time: f"{time:%Y-%m-%dT%H:%M:%SZ}")
owner = st.fixed_dictionaries(
    {"apiVersion": name, "kind": name, "name": name, "uid": name}, optional={"controller": st.booleans()}
)
annotation = st.sampled_from((OPT_OUT, "kubernetes.io/config.mirror", "team", "teams", LONG)) | text
metadatas = st.fixed_dictionaries(
    {"name": name, "uid": name, "creationTimestamp": st.none() | time},
    optional={
        "namespace": text,
        "labels": st.dictionaries(text, name, min_size=1),
        "annotations": st.dictionaries(annotation, name, min_size=1),
        "ownerReferences": st.lists(owner, min_size=1, max_size=3),
        "deletionTimestamp": time,
    },
)


def read(body: bytes) -> Page:
    """The page in this answer."""
    return parse_protobuf_page("host", PODS, body, MetadataDecoder(FORMS))


def values(page: Page) -> list[dict[str, Any]]:
    """The metadata of each object; annotations that we do not need may be there or not."""
    found = [msgspec.to_builtins(entry.metadata) for entry in page.entries]
    return [{**item, "annotations": {k: v for k, v in (item["annotations"] or {}).items() if v}} for item in found]


@pytest.mark.slow
@given(st.lists(metadatas, max_size=4), text)
def test_protobuf_and_json_say_the_same(objects: list[dict[str, Any]], token: str) -> None:
    items = [{"metadata": item} for item in objects]
    answer = {"kind": "PartialObjectMetadataList", "metadata": {"continue": token}, "items": items}
    in_json = parse_page("host", PODS, json.dumps(answer).encode(), FORMS)
    in_protobuf = read(encoded_list(map(metadata, objects), token))
    assert values(in_protobuf) == values(in_json)
    assert (in_protobuf.unreadable, in_protobuf.next) == (in_json.unreadable, in_json.next)


def test_similar_pods_keep_their_own_labels_and_annotations() -> None:
    pods = [("web", "true"), ("web", "true"), ("web", "false"), ("cart", "true")]
    base = pod("a", "shop")["metadata"]
    encoded = [metadata({**base, "labels": {"app": app}, "annotations": {OPT_OUT: value}}) for app, value in pods]
    labels = [entry.metadata.labels for entry in read(encoded_list(encoded, "")).entries]
    assert labels == [{"app": app, annotation_key(OPT_OUT): value} for app, value in pods]


GOOD = [metadata(pod(name, "shop", pod("owner", "shop"), labels={"app": "web"})["metadata"]) for name in "abc"]
BODY = encoded_list(GOOD, "next")


@pytest.mark.slow
@given(st.integers(0, len(BODY) - 1), st.integers(0, 9), st.binary(max_size=9))
def test_a_damaged_answer_raises_no_other_error(start: int, length: int, inserted: bytes) -> None:
    with suppress(PlatformError):
        read(BODY[:start] + inserted + BODY[start + length :])


def test_an_object_that_cannot_be_read_hides_no_other() -> None:
    good = GOOD[0]
    created = field(8, time_message("2026-01-02T03:04:05Z"))
    bad = {
        "shop/\ufffd": good.replace(field(1, "a"), field(1, b"\xff"), 1),
        "shop/a": good.replace(created, field(8, field(1, 1 << 60))),
        "item 2": good[:2],
        "item 3": b"",
    }
    page = read(encoded_list([*bad.values(), good]))
    assert (len(page.entries), page.unreadable) == (1, list(bad))


def test_a_cut_answer_is_never_a_short_list() -> None:
    without_position = encoded_list(GOOD).replace(b"\x1a\0", b"\x1a\1", 1)
    for damaged in (without_position, *(BODY[:end] for end in range(4, len(BODY) - 4))):
        with pytest.raises(PlatformError, match="not a Kubernetes API response"):
            read(damaged)
