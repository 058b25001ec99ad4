"""The invariants of the stateful tests, checked independently of the product from the writes that it makes.

- A fault is injected once, after its intent and the watchdog's acknowledgement, and not while another holds its node.
- A node without an active fault has its original fields, or those that other writers set.
- A held fault ends on time, and ends early only for a reason.
- A fault whose mark was removed completely keeps its effect, and is reported as stuck, never as reverted. Only the
  process that injected it may still restore its field, once, before the watchdog is due, and never for a cordon.
"""

from collections.abc import Callable, Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Mark
from simian_army.core.model.marks import verify_for_id  # by name: a test replaces it for the product
from simian_army.engine.revert import BACKOFF, HEAD_START
from simian_army.faults.kubernetes.common import nodes
from simian_army.recovery.watchdog.client import HEARTBEAT_TIMEOUT
from simian_army.recovery.watchdog.service import AGENT_TIMEOUT
from simian_army.testing import FakeClock
from tests.crash.stateful.memory_platform import FLEET, INJECTED_SIZE, KEY, Node, Server, Write, target_of

OPT_OUT = "simian-army/opt-out"
CHANGED = {"resize": ("size", INJECTED_SIZE), "cordon": ("unschedulable", True)}
"""The field that each held fault changes, and the value that it sets."""

OUR_ANNOTATIONS = (marks.ANNOTATION, marks.ABOUT, nodes._ADDED, *nodes._KEEP_NODE)
"""The mark, and what keeps autoscalers from deleting a cordoned node."""

TOLERANCE = 5.0
"""Seconds that the end of a fault may take."""

TWO_RECOVERIES = 130.0
"""Seconds in which an agent finds a fault that the ledger does not know of."""

NEVER = float("inf")
LONG_AGO = float("-inf")


@dataclass
class HeldFault:
    """A fault on its node. ``before`` is the value of its field before, ``allowed`` are those that the field may have
    once the fault has ended.

    ``must_end`` says that it must end in time, ``undisturbed`` that nothing has happened since that could end it early.
    ``overridden`` says that others have changed the field.
    """

    run: str
    kind: str
    text: str
    before: Any
    allowed: list[Any]
    injected_at: float
    deadline: float
    delayed: bool = False
    must_end: bool = True
    undisturbed: bool = False
    overridden: bool = False
    failed_at: float = LONG_AGO

    @property
    def field(self) -> str:
        return CHANGED[self.kind][0]

    @property
    def possible(self) -> list[Any]:
        """The values that the field may have now."""
        return [*self.allowed, *([] if self.overridden else [CHANGED[self.kind][1]])]


@dataclass
class Expectations:
    """Observes all writes. ``problems`` is what was wrong.

    ``objection`` returns why a fault must not be injected, ``is_expected`` whether the ledger or a record names a fault
    on a node. ``unmarked`` are the faults that have lost their mark and whose effect nobody has touched since.
    ``taken_over`` are the nodes on which a fault can no longer be found: another mark has replaced its own, or it was
    injected after its run had ended and then lost its mark. ``restorable`` are the faults that the process which
    injected them, identified by the first item, may still revert without a mark.
    """

    clock: FakeClock
    objection: Callable[[Write], str]
    is_expected: Callable[[str], bool]
    fields: dict[str, dict[str, Any]] = field(default_factory=dict)
    held: dict[str, HeldFault] = field(default_factory=dict)
    unmarked: dict[str, HeldFault] = field(default_factory=dict)
    restorable: dict[str, tuple[str, HeldFault]] = field(default_factory=dict)
    taken_over: set[str] = field(default_factory=set)
    foreign_marks: dict[str, set[str]] = field(default_factory=dict)
    foreign_labels: set[str] = field(default_factory=set)
    known_marks: dict[str, tuple[str, HeldFault]] = field(default_factory=dict)
    injected: set[tuple[str, str]] = field(default_factory=set)
    problems: list[str] = field(default_factory=list)
    undisturbed: bool = True

    def node_created(self, node: Node) -> None:
        self.fields[uid_of(node)] = fields_of(node)

    def before_injection(self, write: Write, node: Node) -> None:
        mark = write.mark
        assert mark is not None
        if reason := self.objection(write):
            self._report(f"{write.uid} was affected by {mark.run} ({mark.kind}) although {reason}")
        if (mark.run, write.uid) in self.injected:
            self._report(f"{write.uid} was affected twice by {mark.run}")
        self.injected.add((mark.run, write.uid))
        if write.operations is None:
            return
        if write.uid in self.held:
            self._report(f"{write.uid} was affected by {mark.run} while {self.held[write.uid].run} holds it")
        self._hold(write, mark, node)

    def _hold(self, write: Write, mark: Mark, node: Node) -> None:
        now = self.clock.monotonic()
        remaining = (mark.deadline - self.clock.now()).total_seconds()
        before = fields_of(node)[CHANGED[mark.kind][0]]
        text = marks.to_text(mark)
        times = (now, now + remaining, write.delayed)
        fault = HeldFault(mark.run, mark.kind, text, before, [before], *times, undisturbed=self.undisturbed)
        self.held[write.uid] = fault
        if mark.kind != "cordon" and not write.delayed:
            self.restorable[write.uid] = (write.sender, fault)
        self.known_marks[text] = (write.uid, fault)

    def after_write(self, write: Write, node: Node | None) -> None:
        if node is None:
            self.forget(write.uid)
            return
        if write.mark:
            return
        fault = self.held.get(write.uid)
        injector, restorable = self.restorable.pop(write.uid, ("", None))
        if fault is None and restorable and write.sender == injector and self._note_restored(restorable, node):
            return
        if fault is None:
            self._check_cleaned(write, node)
            return
        early = fault.deadline - self.clock.monotonic()
        if fault.undisturbed and early > 0.01:
            self._report(f"{write.sender} ended {fault.run} on {write.uid} {early:.2f} s early for no reason")
        if not marks.is_marked(node):
            self.foreign_marks.pop(write.uid, None)
            self.foreign_labels.discard(write.uid)
            self.end(node)

    def _note_restored(self, fault: HeldFault, node: Node) -> bool:
        """Accept a write that restored the field of a fault without a mark in time. Return False for any other."""
        uid = uid_of(node)
        had_effect = self.fields[uid][fault.field] == CHANGED[fault.kind][1]
        is_in_time = self.clock.monotonic() < fault.deadline + HEAD_START
        is_unmarked = uid not in self.foreign_marks and uid not in self.foreign_labels
        if not (had_effect and is_in_time and is_unmarked and fields_of(node)[fault.field] == fault.before):
            return False
        self.fields[uid][fault.field] = fault.before
        self.unmarked.pop(uid, None)
        return True

    def _check_cleaned(self, write: Write, node: Node) -> None:
        """Check a write to a node that no fault holds, which is allowed only where a fault may still have to end.

        It may remove our annotations. It may restore a field only together with a mark that others have put there.
        """
        uid = write.uid
        has_foreign = bool(self.foreign_marks.pop(uid, None)) or uid in self.foreign_labels
        if not ((has_foreign or _only_removes_annotations(write)) and self.is_expected(uid)):
            self._report(f"{write.sender} wrote to {uid}, which is not held: {write.operations}")
        if not has_foreign:
            return
        self.foreign_labels.discard(uid)
        fields = fields_of(node)
        self.fields[uid].update(
            {name: fields[name] for name, value in CHANGED.values() if self.fields[uid][name] == value}
        )

    def write_failed(self, write: Write) -> None:
        if write.uid in self.held and write.mark is None:
            self.held[write.uid].failed_at = self.clock.monotonic()

    def end(self, node: Node) -> None:
        """End the fault on a node: nobody of ours will touch it any more."""
        uid = uid_of(node)
        fields = fields_of(node)
        fault = self.held.pop(uid)
        if fields[fault.field] not in fault.allowed:
            self._report(
                f"{uid}: {fault.field} is {fields[fault.field]!r} after {fault.run}, not one of {fault.allowed}"
            )
        self.fields[uid][fault.field] = fields[fault.field]

    def forget(self, uid: str) -> None:
        """Forget a node that is gone."""
        for known in (self.fields, self.held, self.unmarked, self.restorable, self.foreign_marks):
            known.pop(uid, None)
        self.foreign_labels.discard(uid)

    def disturb(self) -> None:
        """Take note that something has happened that may end faults early."""
        for fault in self.held.values():
            fault.undisturbed = False

    def check_nodes(self, nodes: Iterable[Node]) -> list[str]:
        """Return all that is wrong, with the nodes as they are now."""
        return [*self.problems, *(problem for node in nodes for problem in self._check_node(node))]

    def _check_node(self, node: Node) -> Iterator[str]:
        uid = uid_of(node)
        fields = fields_of(node)
        fault = self.held.get(uid)
        for name, expected in self.fields[uid].items():
            possible = fault.possible if fault and fault.field == name else [expected]
            if fields[name] not in possible:
                yield f"{uid}: {name} is {fields[name]!r}, and should be one of {possible}"
        text = marks.mark_text(node)
        if text is not None and text not in {*([fault.text] if fault else []), *self.foreign_marks.get(uid, ())}:
            yield f"{uid} has a mark that nobody put there: {text}"
        if marks.has_mark_label(node) and not fault and uid not in self.foreign_labels:
            yield f"{uid} has our label and is not held"

    def _report(self, problem: str) -> None:
        self.problems.append(f"at {self.clock.monotonic():.2f}: {problem}")


@dataclass
class Uptime:
    """Since when each process has run, and the platform and the ledger have worked, without a break; ``NEVER`` if they
    do not. ``reverter`` is the agent or the watchdog."""

    clock: FakeClock
    agent: float = NEVER
    watchdog: float = NEVER
    reverter: float = NEVER
    network: float = LONG_AGO
    ledger: float = LONG_AGO
    woke_up: float = LONG_AGO
    halted: float = NEVER
    opted_out: dict[str, float] = field(default_factory=dict)
    agent_gone: float = NEVER
    watchdog_gone: float = NEVER

    def note(self, **running: bool) -> None:
        """Take note of what runs now."""
        now = self.clock.monotonic()
        for name, runs in running.items():
            setattr(self, name, min(getattr(self, name), now) if runs else NEVER)
        self.agent_gone = min(self.agent_gone, now) if self.agent == NEVER else NEVER
        self.watchdog_gone = min(self.watchdog_gone, now) if self.watchdog == NEVER else NEVER

    def find_overdue(self, expectations: Expectations, server: Server) -> list[str]:
        """Return the faults that should have ended by now, each once."""
        now = self.clock.monotonic()
        overdue = []
        for uid, fault in expectations.held.items():
            reasons = [
                f"{reason} at {due:.2f}" for reason, due in self._due(uid, fault, server) if now > due + TOLERANCE
            ]
            if reasons and fault.must_end:
                fault.must_end = False
                overdue.append(f"at {now:.2f}: {fault.run} ({fault.kind}) still holds {uid}: {'; '.join(reasons)}")
        return overdue

    def _due(self, uid: str, fault: HeldFault, server: Server) -> Iterator[tuple[str, float]]:
        """Yield each reason for the fault to end, and since when somebody could have ended it."""
        possible = max(self.network, self.woke_up, fault.failed_at + BACKOFF[1], fault.injected_at)
        by_agent = max(possible, self.agent)
        if fault.delayed:
            yield "it was injected late", max(by_agent, self.ledger) + TWO_RECOVERIES
            return
        yield "its deadline was", max(possible, self.reverter, fault.deadline)
        yield "the fleet was halted", max(by_agent, self.halted)
        node = server.node(uid)
        if node and target_of(node).labels.get(OPT_OUT) == "true":
            yield "its owner opted out", max(by_agent, self.opted_out.get(uid, NEVER))
        yield "its watchdog was lost", max(by_agent, self.watchdog_gone) + HEARTBEAT_TIMEOUT
        yield "its agent was lost", max(possible, self.watchdog, self.agent_gone) + AGENT_TIMEOUT


def fields_of(node: Node) -> dict[str, Any]:
    """Return everything on a node but its version, and what our faults add to it."""
    labels = {key: value for key, value in node["metadata"]["labels"].items() if key != marks.LABEL}
    found = node["metadata"].get("annotations") or {}
    annotations = {key: value for key, value in found.items() if key not in OUR_ANNOTATIONS}
    spec = deepcopy(node["spec"])
    unschedulable = bool(spec.get("unschedulable"))
    return {**spec, "unschedulable": unschedulable, "labels": labels, "annotations": annotations}


def has_effect(node: Node, kind: str) -> bool:
    """Return whether a node has the value that a held fault of this kind sets."""
    name, value = CHANGED[kind]
    return bool(fields_of(node)[name] == value)


def has_another_mark(node: Node, run: str) -> bool:
    """Return whether a node has the mark of another fleet, or a genuine mark of another run."""
    text = marks.mark_text(node) or ""
    mark = marks.from_text(text)
    return mark is not None and (mark.fleet != FLEET or (mark.run != run and is_genuine(text, uid_of(node))))


def our_annotations(node: Node) -> list[str]:
    """Return the annotations on a node that faults add alongside their mark."""
    return [key for key in node["metadata"].get("annotations") or {} if key in OUR_ANNOTATIONS[1:]]


def _only_removes_annotations(write: Write) -> bool:
    changes = [operation for operation in write.operations or () if operation["op"] != "test"]
    return all(change["op"] == "remove" and change["path"].startswith("/metadata/annotations/") for change in changes)


def is_genuine(text: str, uid: str) -> bool:
    """Return whether the fleet wrote this mark for this node."""
    mark = marks.from_text(text)
    return mark is not None and verify_for_id(KEY, mark, uid, FLEET)


def uid_of(node: Node) -> str:
    return str(node["metadata"]["uid"])
