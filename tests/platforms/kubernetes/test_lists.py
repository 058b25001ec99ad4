"""Lists are read to the last page, and an unreadable object does not hide the others."""

import json
from typing import Any

import pytest
import structlog

from simian_army.core.model import marks
from simian_army.core.model.entities import Selector
from simian_army.core.model.targets import annotation_key
from simian_army.core.util.errors import PlatformError
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.metadata import parse_page
from simian_army.platforms.kubernetes.api.request import Call
from tests.platforms.kubernetes.stub import FakeApi, connected, meta, obj, page, pod, status
from tests.stub_server import Reply, Request, serving

LIST_PODS = Call("list", POD, "shop", partial=True)
PARTIAL = Call("list", POD, partial=True)
WHOLE = Call("list", POD)
PAGES = {"": page([pod("a", "shop")], "2"), "2": page([pod("b", "shop")], "3"), "3": page([pod("c", "shop")])}


def test_a_list_whose_snapshot_expired_is_read_again_from_the_start() -> None:
    expired = iter([True, True, False])

    def answer(request: Request) -> Reply:
        token = request.query.get("continue", "")
        return status(410, "the continue parameter is too old") if token == "3" and next(expired) else PAGES[token]

    with serving(answer) as server, structlog.testing.capture_logs() as logs:
        with connected(server.url, page_size=1) as cluster:
            assert [entry.metadata.name for entry in cluster.finder.lists.all(LIST_PODS)] == ["a", "b", "c"]
        assert [request.query["limit"] for request in server.requests] == ["1"] * 9
    assert [log["event"] for log in logs] == ["restarted", "restarted"]


def test_a_list_without_an_end_is_an_error() -> None:
    def always_expired(request: Request) -> Reply:
        return status(410, "too old") if request.query.get("continue") else PAGES[""]

    for answer, words in ((always_expired, "too old"), (lambda _: page([], "same"), "sent a duplicate continue token")):
        with serving(answer) as server, connected(server.url) as cluster:
            with pytest.raises(PlatformError, match=words):
                cluster.finder.lists.all(LIST_PODS)


UNREADABLE: tuple[Any, ...] = (
    None,
    {"kind": "Pod"},
    {"metadata": meta("x", uid="")},
    {"metadata": meta("x", creationTimestamp="2026-01-02T03:04:05")},
    {"metadata": meta("x", labels={"a": 1})},
    {"metadata": meta("x", ownerReferences=[{"apiVersion": "v1", "kind": "A", "name": "a"}])},
)


def list_of(call: Call, *items: Any) -> bytes:
    kind = "PartialObjectMetadataList" if call.partial else "PodList"
    return json.dumps({"kind": kind, "metadata": {}, "items": items}).encode()


def test_an_unreadable_object_is_left_out_and_named() -> None:
    good = pod("a", "shop", managedFields=[{"x": 1}], fieldOfALaterVersion={})
    for call in (PARTIAL, WHOLE):
        found = parse_page("host", call, list_of(call, good, *UNREADABLE, pod("b", "shop")))
        assert [entry.metadata.name for entry in found.entries] == ["a", "b"]
        assert found.unreadable == ["item 1", "item 2", "x", "x", "x", "x"]
    with serving(lambda _: page([pod("a", "shop"), pod("b", "shop", labels=[])])) as server:
        with connected(server.url) as cluster, structlog.testing.capture_logs() as logs:
            assert len(cluster.finder.lists.all(LIST_PODS)) == 1
            assert cluster.unreadable == 1
    assert [(log["event"], log["name"]) for log in logs] == [("unreadable", "shop/b")]


def test_another_answer_than_the_list_is_an_error() -> None:
    for answer in (b'{"kind": "PodList", "metadata": {}, "items": []}', b'{"kind": "Status", "metadata": {}}'):
        with pytest.raises(PlatformError, match="host: list pods: not a Kubernetes API response"):
            parse_page("host", PARTIAL, answer)
    empty = b'{"kind": "PartialObjectMetadataList", "metadata": {}, "items": null}'
    assert parse_page("host", PARTIAL, empty).entries == []


OPT_IN = "chaos.alpha.kubernetes.io/enabled"


def test_configured_annotations_are_read_as_labels_on_every_level() -> None:
    deployment = obj("apps/v1", "Deployment", meta("web", "shop", annotations={OPT_IN: "true"}))
    replicaset = obj("apps/v1", "ReplicaSet", meta("web-1", "shop", deployment))
    annotations = {OPT_IN: "maybe", "secret": "x", marks.ANNOTATION: "{}"}
    owned = pod("a", "shop", replicaset, labels={"app": "web"}, annotations=annotations)
    namespace = obj("v1", "Namespace", meta("shop", annotations={OPT_IN: "false"}))
    with serving(FakeApi([deployment, replicaset, owned, namespace])) as server:
        for configured in ((), (OPT_IN,)):

            def labels(value: str, configured: tuple[str, ...] = configured) -> dict[str, str]:
                return {annotation_key(key): value for key in configured}

            with connected(server.url, namespaces=("shop",)) as cluster:
                cluster.read_annotations(configured)
                (listed,) = cluster.find(Selector("pod"))
                for target in (listed, cluster.read(listed)):
                    assert target is not None
                    assert target.labels == {"app": "web", **labels("maybe")}
                    assert [level.labels for level in target.levels] == [{}, labels("true"), labels("false")]
