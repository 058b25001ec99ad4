"""Fakes for tests that need no server: a manually advanced clock, and a Kubernetes client that holds one object."""

import copy
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from simian_army.core.model.entities import Json, Mark, Target
from simian_army.core.util.errors import Conflict, Gone, SimianError
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.patches import json_patch
from simian_army.platforms.kubernetes.records import marks

NOW = datetime(2026, 3, 4, 12, 0, tzinfo=UTC)

type Obj = dict[str, Any]


@dataclass
class FakeClock:
    """A clock that moves only when the test advances it. ``wait`` advances the clock and returns immediately."""

    wall: datetime = NOW
    ticks: float = 1000.0

    def now(self) -> datetime:
        """Return the time in UTC."""
        return self.wall

    def monotonic(self) -> float:
        """Return the monotonic time in seconds."""
        return self.ticks

    def wait(self, event: threading.Event, seconds: float) -> bool:
        """Advance the clock by ``seconds``, and return whether ``event`` is set."""
        self.advance(seconds)
        return event.is_set()

    def advance(self, seconds: float) -> None:
        """Advance both the wall clock and the monotonic clock."""
        self.wall += timedelta(seconds=seconds)
        self.ticks += seconds


@dataclass
class OnePort:
    """A fake ``KubernetesPort`` that holds one object.

    ``obj`` is that object, or None. The object's metadata must include ``name``, ``uid`` and ``resourceVersion``.
    ``acts`` records the operations performed on it. Before each patch, the next function in ``before_patch`` is removed
    from the list and called. That function can modify the object to simulate a concurrent writer.
    """

    obj: Obj | None
    acts: list[tuple[Any, ...]] = field(default_factory=list)
    before_patch: list[Callable[[], object]] = field(default_factory=list)
    clock: FakeClock = field(default_factory=FakeClock)

    def get(self, target: Target) -> dict[str, Any] | None:
        """Return a copy of the object, or None if there is none with the target's UID."""
        if self.obj is None or self.obj["metadata"]["uid"] != target.id:
            return None
        return copy.deepcopy(self.obj)

    def evict(self, target: Target, grace: int | None = None) -> None:
        """Record the eviction, and mark the object as being deleted."""
        self.acts.append(("evict", target.id, grace))
        self._begin_deletion(target)

    def delete(self, target: Target, grace: int | None = None, version: str = "") -> None:
        """Record the deletion, and mark the object as being deleted."""
        self.acts.append(("delete", target.id, grace, version))
        self._begin_deletion(target)

    def patch(self, target: Target, operations: Sequence[Json]) -> dict[str, Any]:
        """Apply a JSON patch.

        Raises:
            Gone: this fake does not hold the target's object.
            Conflict: the patch does not apply.
        """
        if self.before_patch:
            self.before_patch.pop(0)()
        changed = self._patched(target, operations)
        changed["metadata"] = {k: v for k, v in changed["metadata"].items() if v not in ({}, None)}
        self.obj = changed
        self.touch()
        self.acts.append(("patch", target.id))
        return copy.deepcopy(changed)

    def try_patch(self, target: Target, operations: Sequence[Json]) -> None:
        """Dry-run a patch: raise the same errors as ``patch``, but change nothing."""
        self._patched(target, operations)

    def patch_all(self, wishes: Sequence[tuple[Target, Sequence[Json]]]) -> list[Obj | SimianError | None]:
        """Apply the patches in order, and return the patched object or the error for each."""
        results: list[Obj | SimianError | None] = []
        for target, operations in wishes:
            try:
                results.append(self.patch(target, operations))
            except SimianError as error:
                results.append(error)
        return results

    def listed(self, kind: str, labels: str = "", fields: Sequence[tuple[str, str]] = ()) -> dict[str, Obj]:
        """Raise ``AssertionError``, because this fake does not support listing."""
        raise AssertionError(f"OnePort does not support listing (kind={kind}, labels={labels}, fields={fields})")

    def mark(self, obj: Json, mark: Mark) -> list[Json]:
        """Return the JSON patch operations that label and annotate the object as having an active fault."""
        return marks.add_mark(obj, mark)

    def unmark(self, obj: Json, mark: Mark) -> list[Json]:
        """Return the JSON patch operations that remove a fault's mark from the object. Signatures are not verified."""
        return marks.remove_mark(obj, mark)

    def touch(self) -> None:
        """Give the object a new resourceVersion, as any write does."""
        if self.obj is not None:
            self.obj["metadata"]["resourceVersion"] = str(int(self.obj["metadata"]["resourceVersion"]) + 1)

    def _patched(self, target: Target, operations: Sequence[Json]) -> Obj:
        if self.get(target) is None or self.obj is None:
            raise Gone(str(target))
        try:
            return json_patch(copy.deepcopy(self.obj), [dict(operation) for operation in operations])
        except ApiError as error:
            raise Conflict(str(error)) from error

    def _begin_deletion(self, target: Target) -> None:
        if self.get(target) is None or self.obj is None:
            raise Gone(str(target))
        self.obj["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
