"""An in-memory platform, with nodes for real fault kinds to change and a network that can fail in several ways."""

import itertools
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import timedelta
from enum import StrEnum
from typing import Any, ClassVar, Protocol, cast

from simian_army.core.fault_options import FaultKinds
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Health, Identity, Json, Mark, Selector, Target
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import Conflict, Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.patches import json_patch
from simian_army.faults.kubernetes.common.base import KubernetesFault
from simian_army.faults.kubernetes.common.reverts import UndoPatch, restore
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.kubernetes.pod_delete import PodDelete
from simian_army.platforms.kubernetes.records import marks as kubernetes_marks
from simian_army.testing import FakeClock

KEY = b"simulation-key"
FLEET = "test"
POOLS = {"north": ("north-1", "north-2", "north-3"), "south": ("south-1", "south-2", "south-3")}
NAMES = tuple(name for names in POOLS.values() for name in names)
REPLACED_AFTER = 5.0
"""Seconds until a pool has a new node in place of a missing one."""

Node = dict[str, Any]


class Network(StrEnum):
    """How the platform answers."""

    WORKS = "works"
    UNREACHABLE = "unreachable"
    LOSES_ANSWERS = "writes are carried out, and their answers are lost"
    DELAYS_WRITES = "writes get no answer, and are carried out later"
    REFUSES_WRITES = "writes are refused"


@dataclass(frozen=True)
class Write:
    """A write to a node by an agent or a watchdog: a JSON patch, or a deletion if there are no ``operations``.
    ``mark`` is that of the fault if the write injects one."""

    sender: str
    uid: str
    operations: Sequence[Json] | None
    mark: Mark | None
    delayed: bool = False


class Observer(Protocol):
    """Is told of all that happens to nodes."""

    def node_created(self, node: Node) -> None: ...

    def before_injection(self, write: Write, node: Node) -> None: ...

    def after_write(self, write: Write, node: Node | None) -> None: ...

    def write_failed(self, write: Write) -> None: ...


@dataclass
class Server:
    """The nodes by name. ``delayed`` are writes that will be carried out later; ``writes`` counts those that were."""

    clock: FakeClock
    observer: Observer
    network: Network = Network.WORKS
    nodes: dict[str, Node] = field(default_factory=dict)
    delayed: list[Write] = field(default_factory=list)
    writes: int = 0
    _missing_since: dict[str, float] = field(default_factory=dict)
    _numbers: Iterator[int] = field(default_factory=itertools.count)

    def __post_init__(self) -> None:
        for name in NAMES:
            self._create(name)

    def _create(self, name: str) -> None:
        metadata = {"name": name, "uid": f"{name}-{next(self._numbers)}", "labels": {"simian-army/chaos": "enabled"}}
        node = self.nodes[name] = {"kind": "Node", "metadata": metadata, "spec": {"size": 3, "note": "new"}}
        self.touch(node)
        self.observer.node_created(node)

    def touch(self, node: Node) -> None:
        """Give a node a new version, as every change does."""
        node["metadata"]["resourceVersion"] = str(next(self._numbers))

    def replace_missing(self) -> None:
        """Create a new node for each that has been missing for a while."""
        now = self.clock.monotonic()
        for name in NAMES:
            if name in self.nodes:
                self._missing_since.pop(name, None)
            elif now - self._missing_since.setdefault(name, now) >= REPLACED_AFTER:
                self._create(name)

    def node(self, uid: str) -> Node | None:
        return next((node for node in self.nodes.values() if node["metadata"]["uid"] == uid), None)

    def check_reachable(self) -> None:
        if self.network is Network.UNREACHABLE:
            raise PlatformError("the platform cannot be reached")

    def send(self, write: Write) -> None:
        """Carry out a write as far as the network allows."""
        if self.network in (Network.UNREACHABLE, Network.REFUSES_WRITES):
            self.observer.write_failed(write)
        self.check_reachable()
        if self.network is Network.REFUSES_WRITES:
            raise Refused("the platform refuses all changes")
        if self.network is Network.DELAYS_WRITES:
            self.observer.write_failed(write)
            self.delayed.append(replace(write, delayed=True))
            raise Unknown("no answer, and the write is still under way")
        try:
            self._carry_out(write)
        finally:
            if self.network is Network.LOSES_ANSWERS:
                self.observer.write_failed(write)
                raise Unknown("no answer")

    def carry_out_delayed(self) -> None:
        """Carry out the delayed writes, in order. Those that do not apply any more change nothing."""
        writes = self.delayed
        self.delayed = []
        for write in writes:
            try:
                self._carry_out(write)
            except PlatformError:
                continue

    def _carry_out(self, write: Write) -> None:
        node = self.node(write.uid)
        if node is None:
            raise Gone("no such node, or another with its name")
        name = node["metadata"]["name"]
        changed = self._patched(node, write)
        if write.mark:
            self.observer.before_injection(write, deepcopy(node))
        self.writes += 1
        del self.nodes[name]
        if changed:
            self.nodes[name] = changed
            self.touch(changed)
        self.observer.after_write(write, changed)

    def _patched(self, node: Node, write: Write) -> Node | None:
        if write.operations is None:
            return None
        try:
            return json_patch(node, [dict(operation) for operation in write.operations])
        except ApiError as error:
            raise Conflict(str(error)) from error


@dataclass
class MemoryPlatform:
    """What an agent reads from the server, as ``simian_army.Platform`` asks for it."""

    server: Server
    name: str = "memory"

    def find(self, selector: Selector) -> Sequence[Target]:
        self.server.check_reachable()
        return [target_of(node) for node in self.server.nodes.values()]

    def read(self, target: Target) -> Target | None:
        self.server.check_reachable()
        node = self.server.node(target.id)
        return target_of(node) if node else None

    def health(self, target: Target, *, floors: bool = False) -> Health:
        self.server.check_reachable()
        names = POOLS[target.scope]
        present = sum(name in self.server.nodes for name in names)
        return Health(present == len(names), present, len(names), "counted")

    def identity(self, target: Target) -> Identity:
        return self.identities()[0]

    def identities(self) -> Sequence[Identity]:
        self.server.check_reachable()
        return [Identity("memory", "memory-1", "here")]

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        self.server.check_reachable()
        for node in [node for node in self.server.nodes.values() if marks.has_mark_label(node)]:
            text = marks.mark_text(node)
            target = target_of(node)
            mark = marks.from_text(text) if text is not None else None
            if mark is not None and mark.fleet != FLEET:
                continue
            if mark is None or not marks.verify(KEY, mark, target, FLEET):
                yield replace(target, facts={"mark": text or ""}), None
                continue
            yield target, mark


def target_of(node: Node) -> Target:
    metadata: Mapping[str, Any] = node["metadata"]
    pool = metadata["name"].partition("-")[0]
    return Target(
        platform="memory",
        kind="node",
        id=metadata["uid"],
        name=metadata["name"],
        scope=pool,
        group=f"{pool}/NodePool/{pool}",
        created=FakeClock().now() - timedelta(days=1),
        labels=dict(metadata["labels"]),
        facts={"resourceVersion": metadata["resourceVersion"]},
        replaced=True,
    )


@dataclass
class Port:
    """What the fault kinds of one process can do. ``step`` is called before and after each write, and may end the
    process."""

    server: Server
    process: str
    step: Callable[[str], None]
    injecting: Mark | None = None

    def get(self, target: Target) -> Node | None:
        self.server.check_reachable()
        return deepcopy(self.server.node(target.id))

    def patch(self, target: Target, operations: Sequence[Json]) -> Node:
        self._send(Write(self.process, target.id, operations, self.injecting))
        return self.server.node(target.id) or {}

    def patch_all(self, requests: Sequence[tuple[Target, Sequence[Json]]]) -> list[Node | SimianError | None]:
        return [self._result(*request) for request in requests]

    def _result(self, target: Target, operations: Sequence[Json]) -> Node | SimianError:
        try:
            return self.patch(target, operations)
        except SimianError as error:
            return error

    def listed(self, kind: str, labels: str = "", fields: Sequence[tuple[str, str]] = ()) -> dict[str, Node]:
        self.server.check_reachable()
        nodes = [node for node in self.server.nodes.values() if not labels or marks.has_mark_label(node)]
        nodes = [node for node in nodes if not fields or node["spec"].get("unschedulable")]
        return {node["metadata"]["uid"]: deepcopy(node) for node in nodes}

    def delete(self, target: Target, grace: int | None = None, version: str = "") -> None:
        node = self.server.node(target.id)
        if node is not None and version not in ("", node["metadata"]["resourceVersion"]):
            raise Conflict(f"{target} changed since it was read")
        self._send(Write(self.process, target.id, None, self.injecting))

    def mark(self, obj: Json, mark: Mark) -> list[Json]:
        return kubernetes_marks.add_mark(obj, mark)

    def unmark(self, obj: Json, mark: Mark) -> list[Json]:
        uid = obj["metadata"]["uid"]
        return kubernetes_marks.remove_mark(obj, mark, lambda found: marks.verify_for_id(KEY, found, uid, FLEET))

    @contextmanager
    def injection(self, mark: Mark) -> Iterator[None]:
        """Have every write within it count as the injection of this fault."""
        self.injecting = mark
        try:
            yield
        finally:
            self.injecting = None

    def _send(self, write: Write) -> None:
        self.step("before a write")
        self.server.send(write)
        self.step("after a write")


class Observed(KubernetesFault):
    """Reports which writes inject a fault, and which reverts fail before they can write."""

    platform = "memory"

    def inject(self, fault: Fault, mark: Mark) -> None:
        with cast("Port", self.port).injection(mark):
            super().inject(fault, mark)  # type: ignore[misc]

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        port = cast("Port", self.port)
        if port.server.network is Network.UNREACHABLE:
            # The revert fails on its first read, so the server never sees its write. The retry backs off all the same.
            port.server.observer.write_failed(Write(port.process, fault.target.id, (), None))
        return super().revert(fault, mark)  # type: ignore[misc]


class Cordon(Observed, NodeCordon):
    """``node-cordon`` on this platform."""

    name = "cordon"


class Delete(Observed, PodDelete):
    """``pod-delete`` on this platform."""

    name = "delete"


INJECTED_SIZE = 0


class SetSize(KubernetesFault):
    """Set the size of a node to 0. The size before may be any number, and the revert restores it if it is still 0."""

    restores = ("spec.size",)
    undo: ClassVar[Mapping[str, str]] = {"size": "the size before"}
    permissions = ()

    def prepare(self, fault: Fault) -> Json | None:
        return {"size": self._read(fault)["spec"]["size"]}

    def inject(self, fault: Fault, mark: Mark) -> None:
        node = self._read(fault)
        before = (fault.undo or {})["size"]
        self.port.patch(fault.target, [*self.port.mark(node, mark), *_change_size(before, INJECTED_SIZE)])

    def observe(self, fault: Fault) -> Evidence:
        node = self.port.get(fault.target)
        return Evidence(bool(node and node["spec"]["size"] == INJECTED_SIZE), "read the size")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return restore(self.port, fault, mark, lambda node: UndoPatch(self.restore_size(fault, node), "restored"))

    def restore_size(self, fault: Fault, node: Json) -> list[Json]:
        has_effect = node["spec"]["size"] == INJECTED_SIZE
        return _change_size(INJECTED_SIZE, (fault.undo or {})["size"]) if has_effect else []

    def _read(self, fault: Fault) -> Json:
        node = self.port.get(fault.target)
        if node is None or marks.is_marked(node) or node["spec"]["size"] == INJECTED_SIZE:
            raise Refused(f"{fault.target}: gone, held, or has this size already")
        return node


def _change_size(before: object, after: object) -> list[Json]:
    path = "/spec/size"
    return [{"op": "test", "path": path, "value": before}, {"op": "replace", "path": path, "value": after}]


class Resize(Observed, SetSize):
    """The same, on this platform. As with every plug-in, the engine checks its revert with ``observe``."""

    name = "resize"


def fault_kinds(port: Port) -> FaultKinds:
    """Return every fault kind of this platform. The engine treats only ``Cordon`` as built in."""
    kinds = (kind(cast("Any", port)) for kind in (Cordon, Delete, Resize))
    return FaultKinds({kind.name: cast("FaultKind", kind) for kind in kinds}, built_in={Cordon.name})
