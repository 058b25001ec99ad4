"""Marks on nodes and pods are found by label, trusted only if signed for that object, and removed only by their run."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Mark, Target
from simian_army.core.util.errors import PlatformError
from tests.marks import signed as signed_mark
from tests.platforms.kubernetes.stub import FakeApi, Obj, connected, meta, namespace, obj, pod
from tests.stub_server import serving

NODE = Target("kubernetes", "node", "uid--n1", "n1", "", "", None, {})


def signed(fleet: str = "test", run: str = "run-1") -> Mark:
    fault = Fault("node-cordon", NODE, undo={"unschedulable": False})
    return signed_mark(b"secret", fleet, run, fault, datetime(2026, 1, 2, tzinfo=UTC))


def marked_node(name: str, text: str | None) -> Obj:
    annotations: Obj = {} if text is None else {"annotations": {marks.ANNOTATION: text}}
    return obj("v1", "Node", meta(name, labels={marks.LABEL: "true"}, **annotations))


def test_marks_are_found_in_former_namespaces_too_and_although_one_cannot_be_listed() -> None:
    marked_pod = pod("left", "old", labels={marks.LABEL: "true"}, annotations={marks.ANNOTATION: "?"})
    with serving(FakeApi([namespace("old"), marked_pod], {"/api/v1/namespaces/shop/pods"})) as server:
        with connected(server.url, namespaces=("shop",)) as cluster:
            found = cluster.marked(["old", "shop"])
            target, mark = next(found)
            assert (target.name, target.facts, mark) == ("left", {"mark": "?"}, None)
            with pytest.raises(PlatformError, match="list pods shop"):
                next(found)
        with connected(server.url, namespaces=("shop*",)) as cluster:
            assert [target.name for target, _ in cluster.marked(["old"])] == ["left"]
            assert list(cluster.marked()) == []


def test_a_revert_removes_its_own_mark_and_damaged_ones() -> None:
    with serving(FakeApi([])) as server, connected(server.url) as cluster:
        for text, removed in (
            (marks.to_text(signed()), True),
            (marks.to_text(signed(run="run-2")), False),
            (marks.to_text(signed(fleet="other")), False),
            (marks.to_text(replace(signed(), run="changed")), True),
            ("damaged", True),
            (None, True),
        ):
            operations = cluster.unmark(marked_node("n1", text), signed())
            assert [operation["op"] for operation in operations] == (
                ["test"] + ["remove"] * (1 if text is None else 2) if removed else []
            )
