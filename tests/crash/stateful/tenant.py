"""Another user with write access to nodes, whose changes must be preserved and whose forged marks must be ignored."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from simian_army.core.model import marks
from tests.crash.stateful.expectations import (
    CHANGED,
    Expectations,
    HeldFault,
    fields_of,
    has_effect,
    is_genuine,
    uid_of,
)
from tests.crash.stateful.memory_platform import FLEET, Node, Server


@dataclass
class Tenant:
    """Changes nodes, and adapts the expectations. ``is_over`` says whether a run has ended on a node for good."""

    server: Server
    expectations: Expectations
    is_over: Callable[[str, str], bool]

    def change_field(self, node: Node, name: str, value: object) -> None:
        """Set a field of the spec."""
        node["spec"][name] = value
        self._changed(node)
        unmarked = self.expectations.unmarked.get(uid_of(node))
        if unmarked and not has_effect(node, unmarked.kind):
            del self.expectations.unmarked[uid_of(node)]
        fault = self.expectations.held.get(uid_of(node))
        if fault is None or fault.field != name:
            self.expectations.fields[uid_of(node)][name] = value
            return
        injected = CHANGED[fault.kind][1]
        is_ours = value == injected  # nobody can tell it from ours
        fault.allowed = [fault.before, injected] if is_ours else [value]
        fault.overridden = not is_ours

    def change_label(self, node: Node, name: str, value: str | None) -> None:
        """Set a label; None removes it."""
        labels = node["metadata"]["labels"]
        labels.pop(name, None)
        labels.update({name: value} if value is not None else {})
        self._changed(node)
        self.expectations.fields[uid_of(node)]["labels"] = fields_of(node)["labels"]

    def delete(self, node: Node) -> None:
        """Delete the node."""
        del self.server.nodes[node["metadata"]["name"]]
        self.expectations.forget(uid_of(node))
        self.expectations.disturb()

    def remove_mark(self, node: Node, *, label: bool, annotation: bool) -> None:
        """Remove the mark, or a part of it. Either part is enough for the fault to be reverted."""
        uid = uid_of(node)
        metadata = node["metadata"]
        fault = self.expectations.held.get(uid_of(node))
        if label:
            metadata["labels"].pop(marks.LABEL, None)
            self.expectations.foreign_labels.discard(uid)
        if annotation:
            (metadata.get("annotations") or {}).pop(marks.ANNOTATION, None)
            self.expectations.foreign_marks.pop(uid, None)
        self._changed(node)
        if fault is None:
            return
        fault.must_end = fault.must_end and not fault.delayed  # only its mark tells of a delayed one
        if marks.is_marked(node):
            return
        if fault.delayed:
            self._take_over(node, fault)
            return
        self._release(node, fault)
        if has_effect(node, fault.kind):
            self.expectations.unmarked[uid] = fault

    def write_mark(self, node: Node, text: str) -> None:
        """Write any text as the mark, with its label."""
        uid = uid_of(node)
        metadata = node["metadata"]
        fault = self.expectations.held.get(uid)
        metadata["labels"][marks.LABEL] = "true"
        metadata["annotations"] = {**(metadata.get("annotations") or {}), marks.ANNOTATION: text}
        self.expectations.foreign_marks.setdefault(uid, set()).add(text)
        self.expectations.foreign_labels.add(uid)
        self.expectations.unmarked.pop(uid, None)
        self._changed(node)
        if is_genuine(text, uid):
            self._repeat(node, text)
        elif (mark := marks.from_text(text)) and mark.fleet != FLEET:  # another fleet's mark is left alone
            self._take_over(node, fault)
        elif fault is not None:
            fault.must_end = fault.must_end and not fault.delayed

    def _repeat(self, node: Node, text: str) -> None:
        """Adapt the expectations to an old mark of ours, which has been written again."""
        uid = uid_of(node)
        fault = self.expectations.held.get(uid_of(node))
        _, old = self.expectations.known_marks[text]
        if fault and fault.run == old.run:
            return
        self._take_over(node, fault)
        if self.is_over(old.run, uid):
            return
        # somebody may still have to end that run: its fault may have been injected late
        now = self.expectations.clock.monotonic()
        value = fields_of(node)[old.field]
        allowed = [value, old.before, *old.allowed]
        self.expectations.held[uid] = HeldFault(
            old.run, old.kind, text, value, allowed, now, now, delayed=True, must_end=False
        )

    def _take_over(self, node: Node, fault: HeldFault | None) -> None:
        """Expect the node to stay as it is, with whatever a fault has left on it."""
        self.expectations.taken_over.add(uid_of(node))
        if fault:
            self._release(node, fault)

    def _release(self, node: Node, fault: HeldFault) -> None:
        """End a fault with the value that it has set: without its mark, that value may be somebody else's."""
        fault.allowed = fault.possible
        self.expectations.end(node)

    def _changed(self, node: Node) -> None:
        self.server.touch(node)
        self.expectations.disturb()


def change_mark(text: str, name: str, value: Any) -> str:
    """Return a mark with one field changed, written as ours are."""
    return json.dumps({**json.loads(text), name: value}, sort_keys=True, separators=(",", ":"))
