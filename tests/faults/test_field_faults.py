"""Faults that change one field restore it later, and preserve other changes made to the object in the meantime."""

import copy
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Target
from simian_army.core.util.errors import Conflict, Refused, Unknown
from simian_army.faults.kubernetes.common.field_change import is_same
from tests.faults.fake_port import FakePort
from tests.faults.routes import http_route, service, virtual_service

Path = tuple[str | int, ...]


@dataclass(frozen=True)
class Example:
    """A fault kind, an object for it, the path to the field that it changes, and values that others write there.

    ``nearby`` are other objects of the namespace.
    """

    fault: str
    target_kind: str
    fields: Json
    path: Path
    values: tuple[Any, ...]
    params: Json = field(default_factory=dict)
    nearby: Json = field(default_factory=dict)


CONTAINERS = [{"name": "app", "image": "app:1"}, {"name": "side", "image": "side:1"}]
IMAGE = ("spec", "containers", 0, "image")
HOST = {"type": "ExternalName", "externalName": "db.example"}
DATA = {"data": {"a": "1", "b": "2"}}
BINARY = {"binaryData": {"a": "AAEC"}}
SECRET = {"data": {"a": "dHJ1ZQ=="}}
REMOVE = {"key": "a", "change": "remove"}
EXAMPLES = [
    Example("scale-down", "deployment", {"spec": {"replicas": 4}}, ("spec", "replicas"), (4, 2, 9, 0), {"to": 1}),
    Example("job-suspend", "job", {"spec": {}}, ("spec", "suspend"), (False, None)),
    Example(
        "pod-failure", "pod", {"spec": {"containers": CONTAINERS}}, IMAGE, ("app:1", "app:2"), {"container": "app"}
    ),
    Example("dns-fault", "service", {"spec": HOST}, ("spec", "externalName"), ("db.example", "x.example")),
    Example("config-fault", "configmap", DATA, ("data", "a"), ("1", "3", "", None), {"key": "a", "value": "wrong"}),
    Example("config-fault", "configmap", DATA, ("data", "a"), ("1", "3", ""), REMOVE),
    Example("config-fault", "configmap", BINARY, ("binaryData", "a"), ("AAEC", "AAED", None), {"key": "a"}),
    Example("secret-fault", "secret", SECRET, ("data", "a"), ("dHJ1ZQ==", "bmV3", None), {"key": "a"}),
    Example("secret-fault", "secret", SECRET, ("data", "a"), ("dHJ1ZQ==", "bmV3", ""), REMOVE),
    Example(
        "route-fault",
        "virtualservice",
        {"spec": virtual_service(http_route("menu"))["spec"]},
        ("spec", "http", 0, "fault"),
        (None, {"delay": {"fixedDelay": "1s"}}),
        nearby={"service": [service("menu")]},
    ),
]
each_example = pytest.mark.parametrize("example", EXAMPLES, ids=lambda example: example.fault)


class Cluster(FakePort):
    """A cluster with the object of an example. An admission webhook may change the object while a fault is written."""

    def __init__(self, example: Example) -> None:
        super().__init__(example.target_kind, None, example.nearby, **example.fields)
        self.path = example.path
        self.webhook: Callable[[], object] = lambda: None

    def patch(self, target: Target, operations: Sequence[Json]) -> dict[str, Any]:
        if marks.is_marked(super().patch(target, operations)):
            self.webhook()
        return copy.deepcopy(self.obj)

    def read(self) -> Any:
        """Return the value of the field, None if there is none."""
        obj = self.obj
        for step in self.path:
            obj = obj[step] if isinstance(step, int) else obj.get(step, {})
        return None if obj == {} else obj

    def write(self, value: Any) -> None:
        """Write a value as somebody else would; None removes the field."""
        obj = self.obj
        for step in self.path[:-1]:
            obj = obj[step] if isinstance(step, int) else obj.setdefault(step, {})
        obj[self.path[-1]] = value
        if value is None:
            del obj[self.path[-1]]

    def without_mark(self) -> Json:
        """Return the object without its version, our mark, and empty fields."""
        obj = copy.deepcopy(self.obj)
        metadata = obj["metadata"]
        del metadata["resourceVersion"]
        metadata.get("labels", {}).pop(marks.LABEL, None)
        for ours in (marks.ANNOTATION, marks.ABOUT):
            metadata.get("annotations", {}).pop(ours, None)
        obj["metadata"] = {key: value for key, value in metadata.items() if value}
        return {key: value for key, value in obj.items() if value}


@each_example
def test_an_object_that_changes_before_the_injection_is_left_alone(example: Example) -> None:
    port = Cluster(example)
    kind, fault, mark = port.prepare(example.fault, example.params)
    port.before_patch = [port.touch]
    with pytest.raises(Conflict):
        kind.inject(fault, mark)
    port.write(next(value for value in example.values if value != port.read()))
    with pytest.raises(Conflict, match="changed since"):
        kind.inject(fault, mark)
    assert not marks.is_marked(port.obj)
    assert port.nearby["secret"] == []


@each_example
def test_a_revert_fails_after_five_tries_on_an_object_that_keeps_changing(example: Example) -> None:
    port = Cluster(example)
    before = port.without_mark()
    kind, fault, mark = port.inject(example.fault, example.params)
    port.before_patch = [port.touch] * 5
    failed = kind.revert(fault, mark)
    assert (failed.holds, "kept changing while it was being restored" in failed.detail) == (False, True)
    port.before_patch = [port.touch] * 4
    assert kind.revert(fault, mark).holds
    assert port.without_mark() == before


@each_example
def test_a_value_that_a_webhook_altered_is_reverted_at_once(example: Example) -> None:
    """A later revert would take it for somebody else's change, and keep it."""
    port = Cluster(example)
    before = port.without_mark()
    kind, fault, mark = port.prepare(example.fault, example.params)
    for value in example.values:
        port.webhook = partial(port.write, value)
        with pytest.raises(Refused, match=r"did not store the requested value for .*; reverted"):
            kind.inject(fault, mark)
        assert port.without_mark() == before
        assert port.nearby["secret"] == []
    port.before_patch = [lambda: None, *[port.touch] * 5]
    with pytest.raises(Unknown, match="kept changing while it was being restored"):
        kind.inject(fault, mark)


def test_values_of_different_types_differ() -> None:
    assert not is_same(1, True)


ACTIONS = [
    "change the field",
    "add a label",
    "remove the label",
    "remove the annotation",
    "damage the mark",
    "remove the plain words",
    "change the plain words",
]


def act(port: Cluster, action: str, value: Any) -> None:
    """Change the object as somebody else may."""
    labels, annotations = (port.obj["metadata"].setdefault(key, {}) for key in ("labels", "annotations"))
    match action:
        case "change the field":
            port.write(value)
        case "add a label":
            labels["theirs"] = "1"
        case "remove the label":
            labels.pop(marks.LABEL, None)
        case "remove the annotation":
            annotations.pop(marks.ANNOTATION, None)
        case "damage the mark" if marks.ANNOTATION in annotations:
            annotations[marks.ANNOTATION] = "damaged"
        case "remove the plain words":
            annotations.pop(marks.ABOUT, None)
        case "change the plain words":
            annotations[marks.ABOUT] = str(value)
    port.touch()


@pytest.mark.slow
@given(data=st.data())
@settings(max_examples=200)
def test_a_revert_restores_our_change_and_keeps_all_others(data: st.DataObject) -> None:
    example = data.draw(st.sampled_from(EXAMPLES))
    port = Cluster(example)
    before = port.read()
    kind, fault, mark = port.inject(example.fault, example.params)
    injected = port.read()
    for action in data.draw(st.lists(st.sampled_from(ACTIONS), max_size=6)):
        act(port, action, data.draw(st.sampled_from(example.values)))
    value = port.read()
    was_marked = marks.is_marked(port.obj)
    expected = copy.deepcopy(port)
    is_left = value == injected and not was_marked and "simian-army" not in str(injected)  # it may be somebody else's
    expected.write(before if value == injected and not is_left else value)

    assert kind.revert(fault, mark).holds is not is_left

    assert port.without_mark() == expected.without_mark()
    assert not marks.is_marked(port.obj)
    assert is_left or not marks.remove_about(port.obj)
    assert bool(port.nearby["secret"]) is (example.fault == "secret-fault" and port.read() != before)
