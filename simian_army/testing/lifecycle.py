"""Drive a fault through its lifecycle as the agent does: prepare, record, inject, observe and revert."""

import json
import threading
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

from simian_army.core.events.fault_events import fault_json, fault_of_json
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model import marks
from simian_army.core.model.entities import NOTHING, Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import Conflict
from simian_army.core.util.values import PublicValue
from simian_army.testing.diff import changed_paths, json_error, path_text, revert_errors
from simian_army.testing.port_failures import CallWatcher
from simian_army.testing.world import SkipsTime, World

RUN = "conformity"
"""The run ID of the faults under test. Like a real run ID, it is ten characters long."""

HOLD = timedelta(minutes=10)
TIME_LIMIT = 15.0
"""Seconds to wait for a fault to take effect, or for its revert to complete."""

_POLL_INTERVAL = 0.02


class Nonconformity(AssertionError):
    """Raised when a fault kind violates its contract. The message states what was expected and what happened."""


def expect(condition: object, message: str) -> None:
    """Raise ``Nonconformity`` with ``message`` unless ``condition`` is true."""
    if not condition:
        raise Nonconformity(message)


def expect_unchanged(before: Json, after: Json, action: str) -> None:
    """Check that two snapshots are the same.

    Raises:
        Nonconformity: the snapshots differ. The message names ``action`` as the cause, and lists up to five changed
            fields.
    """
    changed = changed_paths(before, after)
    expect(not changed, f"{action} changed {', '.join(map(path_text, changed[:5]))}")


def require_evidence(result: Evidence) -> Evidence:
    """Check and return the result of ``observe`` or ``revert``.

    Raises:
        Nonconformity: the result is not an ``Evidence``.
    """
    expect(isinstance(result, Evidence), f"observe() and revert() must return Evidence, got {result!r}")
    return result


class FaultHarness(PublicValue):
    """A test harness that prepares, injects and reverts one kind of fault.

    - ``make``: the class that implements the fault.
    - ``world``: the test environment, such as a simulated cluster.
    - ``params``: the fault's parameters in this test case.
    - ``target_kind``: the kind of target to create. Defaults to the kind that the class declares.
    - ``others``: the harnesses for this fault's other test cases.
    """

    make: Callable[[Any], FaultKind]
    world: World
    params: Json = NOTHING
    target_kind: str = ""
    clock: Clock = SystemClock()
    others: Sequence[FaultHarness] = ()
    targets: list[Target] = []  # noqa: RUF012 - msgspec copies it

    def kind(self, probe: CallWatcher | None = None) -> FaultKind:
        """Create a fresh instance of the fault kind, as a new process would. ``probe`` watches its platform calls."""
        port = self.world.port()
        return self.make(probe.wrap(port) if probe else port)

    def probe(self) -> CallWatcher:
        """Return a watcher that records calls to the platform without simulating any failures."""
        return CallWatcher(self.world.writes)

    def target(self) -> Target:
        """Create a new target on the test platform, and remember it for ``clear``."""
        self.targets.append(self.world.target(self.target_kind or self.kind().target_kind))
        return self.targets[-1]

    def fault(self, target: Target | None = None) -> Fault:
        """Build a fault for ``target`` without calling ``prepare``. If no target is given, a new one is created."""
        kind = self.kind()
        fault = Fault(
            kind.name, target or self.target(), self.params, hold=min(HOLD, FaultOptions.of(kind).longest_hold)
        )
        return replace(fault, others=self._also_affected(kind, fault))

    def prepared(self, target: Target | None = None) -> Fault:
        """Build a fault, call the fault kind's ``prepare`` method, and return the fault with its undo data."""
        fault = self.fault(target)
        kind = self.kind()
        undo = kind.prepare(fault)
        expect(
            undo is not None or not kind.reversible,
            "the fault is reversible, but prepare() returned None; return {} if the revert needs no undo data",
        )
        error = "" if undo is None else json_error("undo", undo)
        expect(not error, error)
        return replace(fault, undo=undo)

    def mark(self, fault: Fault, run: str = RUN) -> Mark:
        """Return the signed mark (annotation or tag) that the agent would put on the target to record this fault."""
        deadline = self.clock.now() + fault.hold
        about = f"Simian Army test, run {run}"
        unsigned = Mark(self.world.fleet, run, fault.kind, deadline, fault.undo or {}, "", about)
        return marks.sign(self.world.key, unsigned, fault.target)

    def struck(self) -> tuple[Fault, Mark]:
        """Prepare and inject a new fault, and return the fault and its signed record (``Mark``)."""
        fault = self.prepared()
        mark = self.mark(fault)
        self.kind().inject(fault, mark)
        return fault, mark

    def seen(self, fault: Fault) -> Evidence:
        """Call ``observe`` on a new instance of the fault's class, and return the result."""
        return require_evidence(self.kind().observe(fault))

    def written(self, fault: Fault) -> Fault:
        """Return the fault as another process would read it from the ledger.

        The copy has been through a JSON round trip, which drops ``Target.labels`` and ``Target.facts``.
        """
        text = json.dumps(fault_json(fault, self.clock.now() + fault.hold), allow_nan=False)
        return fault_of_json(fault.target.id, json.loads(text))[0]

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        """Revert the fault from its ledger record, using a fresh instance of the fault kind.

        Retry while the revert is in progress, for up to ``TIME_LIMIT``. Skip the wait for a fault's ``overrun``.
        """
        kind = self.kind()
        recorded = self.written(fault)

        def try_once() -> Evidence:
            try:
                return kind.revert(recorded, mark)
            except Conflict as error:  # the target changed concurrently; the agent retries in this case too
                return Evidence(holds=False, detail=f"Conflict: {error}", under_way=True)

        overrun = FaultOptions.of(kind).overrun
        if not (overrun and isinstance(self.world, SkipsTime)):
            return self.settled(try_once)

        first = require_evidence(try_once())
        if not first.under_way:
            return first
        with self.world.later(fault.hold + overrun):
            return self.settled(try_once)

    def settled(self, ask: Callable[[], Evidence]) -> Evidence:
        """Poll ``ask`` until it reports success or failure, or ``TIME_LIMIT`` expires, and return the last result."""
        deadline = self.clock.monotonic() + TIME_LIMIT
        while (result := require_evidence(ask())).under_way and not result.holds and self.clock.monotonic() < deadline:
            self.clock.wait(threading.Event(), _POLL_INTERVAL)
        return result

    def restored(self, fault: Fault, mark: Mark, before: Json, when: str) -> None:
        """Revert the fault, then check that the platform matches the snapshot ``before`` and that the mark was removed.

        Raises:
            Nonconformity: the revert or the check fails; the message begins with ``when``.
        """
        result = self.revert(fault, mark)
        expect(result.holds, f"{when}: the revert failed: {result.detail}")
        self.check_restored(mark, before, when)

    def check_restored(self, mark: Mark, before: Json, when: str) -> None:
        """Check that a successful revert restored the platform to the snapshot ``before``.

        Also check that ``mark``, the annotation or tag that records the fault, was removed from every object.

        Raises:
            Nonconformity: the platform was not restored, or the mark remains. The message is prefixed with ``when``,
                which describes the scenario being tested.
        """
        errors = revert_errors(before, before, before, self.world.look())
        expect(not errors, f"{when}: the revert reported success, but {'; '.join(errors[:5])}")
        self.unmarked(mark, f"{when}: the revert reported success")

    def runs(self) -> list[str]:
        """Return the run ID of every fault mark on the test platform."""
        return [run for _, run in self.world.marks()]

    def unmarked(self, mark: Mark, when: str) -> None:
        """Check that the mark has been removed from every object.

        Raises:
            Nonconformity: an object still has the mark. The message is prefixed with ``when``, which describes the
                scenario being tested.
        """
        marked = [name for name, run in self.world.marks() if run == mark.run]
        expect(not marked, f"{when}, but the fault's mark was not removed from {', '.join(marked)}")

    def clear(self) -> None:
        """Remove every target that this harness created."""
        while self.targets:
            self.world.clear(self.targets.pop())

    def _also_affected(self, kind: FaultKind, fault: Fault) -> Sequence[Target]:
        reach = kind.blast_radius(fault)
        selectors = (reach,) if isinstance(reach, Selector) else reach or ()
        if not selectors:
            return []
        port = self.world.port()
        found = {target.id: target for selector in selectors for target in port.find(selector)}
        return [target for target in found.values() if target.id != fault.target.id]
