"""Force-close faults that cannot be reverted (`simian revert --force`), and report what remains on their targets."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Protocol, cast

from simian_army.core.events.event import AuditEvent, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.origin import check_origin
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.plugins.protocols import FaultKind, Platform
from simian_army.core.util.errors import Refused, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.engine.hold import FaultHolder


class ObjectGetter(Protocol):
    """A platform that can fetch the object behind a target.

    All built-in platforms can do this, but the `Platform` protocol does not require it.
    """

    def get(self, target: Any) -> dict[str, Any] | None:
        """Fetch the target's current state from its platform, or return None if the target no longer exists."""
        ...


class ForceClose(Value):
    """Closes active faults in the ledger without reverting them. This needs no lease, and no guard is consulted."""

    fault_holder: FaultHolder
    platforms: Mapping[str, Platform]

    def force(self, run: str, author: str, reason: str, request: int | None = None) -> Sequence[AuditEvent]:
        """Close a run's stuck faults (those whose revert keeps failing), or all its active faults if none is stuck.

        Return the CLOSED events, each of which lists the changes that remain on its target.

        Raises:
            Refused: the run has no active fault.
            LedgerError: the events could not be written, so nothing was closed.
        """
        ledger = self.fault_holder.context.ledger
        open_faults = [(event, phase) for event, phase in ledger.open_faults() if event.run == run]
        to_close = [(event, phase) for event, phase in open_faults if phase is Phase.STUCK] or open_faults
        if not to_close:
            hint = f"`{simian('status')}` lists active faults, and `{simian('audit')}` lists past faults"
            raise Refused(f"run {run} has no active faults: {hint}")
        details = EndData(is_forced=True, author=author, reason=reason, request=request)
        closed = ledger.append(*(self._closed(event, phase, details) for event, phase in to_close))
        for event, _ in to_close:
            self._drop(event)
        return closed

    def _closed(self, event: AuditEvent, phase: Phase, details: EndData) -> AuditEvent:
        """Return the CLOSED event for a fault, given its INTENDED event and its latest ``phase``."""
        run = Run(event.run, event.entry, event.at, "")
        intent = IntentData.of(event)
        left = list(self._left(event))
        data = EndData(fault=intent.fault, is_test=intent.is_test, was=str(phase), left=left, target=intent.target)
        closed = self.fault_holder.context.event_factory.create(Phase.CLOSED, run, payload=data | details)
        return replace(closed, target=event.target)

    def _left(self, event: AuditEvent) -> Iterator[str]:
        """Describe the changes that a fault has left on its target, or why they cannot be determined."""
        try:
            fault, _ = fault_of(event)
        except (KeyError, TypeError, ValueError) as error:
            yield f"the fault's ledger event cannot be parsed ({error!r}): check {event.target} manually"
            return
        kind = self.fault_holder.context.kinds.get(fault.kind)
        platform = self.platforms.get(fault.target.platform)
        if kind is None or platform is None:
            yield (
                f"either the {fault.kind} fault type or the {fault.target.platform} platform is not loaded: check the "
                "target manually"
            )
            return
        yield from leftovers(kind, platform, fault, event.run)

    def _drop(self, event: AuditEvent) -> None:
        """Stop tracking the fault as active, so that its revert is not retried."""
        try:
            fault, deadline = fault_of(event)
        except KeyError, TypeError, ValueError:
            return  # the fault holder never took over a fault that cannot be read
        run = Run(event.run, event.entry, event.at, "")
        unsigned = Mark("", event.run, fault.kind, deadline, {}, "")
        self.fault_holder.drop(HeldFault(run, fault, unsigned, deadline, 0.0))


def leftovers(kind: FaultKind, platform: Platform, fault: Fault, run: str) -> Iterator[str]:
    """Yield lines of text that describe what an unreverted fault has left on its target.

    The lines cover the fault's effect, each field that it changed, and its mark (the signed annotation or tag that
    records the fault on the target).
    """
    try:
        obj = cast("ObjectGetter", platform).get(fault.target)
        if obj is None:
            check_origin(platform, fault)
            yield f"{fault.target} no longer exists, so there is nothing to clean up"
            return
        effect = kind.observe(fault)
    except SimianError as error:
        yield f"{fault.target} could not be read: {error}"
        return
    yield f"the fault's effect is {'still' if effect.holds else 'not'} present: {effect.detail}"
    for path in kind.restores:
        yield _describe_field(path, obj, fault, effect)
    yield _describe_mark(platform, fault, run)


def _describe_field(path: str, obj: Mapping[str, Any], fault: Fault, effect: Evidence) -> str:
    undo = fault.undo or {}
    key = path if path in undo else path.rpartition(".")[2]
    now = at(obj, path)
    if key not in undo and isinstance(now, Mapping):
        return f"{path} has {', '.join(now) or 'nothing'}"
    if key not in undo:
        return f"{path} is {_text(now)}"
    before = undo[key]
    if now == before or (now is None and before in (False, None)):
        return f"{path} has its original value: {_text(before)}"
    state = "the value set by the fault" if effect.holds else "neither the original value nor the one set by the fault"
    return f"{path} is {_text(now)} ({state}); the original value was {_text(before)}"


def _describe_mark(platform: Platform, fault: Fault, run: str) -> str:
    try:
        marks = [mark for target, mark in platform.marked() if target.id == fault.target.id]
    except SimianError as error:
        return f"cannot read the target's fault annotation or tag: {error}"
    if not marks:
        return "the target has no fault annotation or tag from this fleet"
    mark = marks[0]
    if mark is None:
        return "the target's fault annotation or tag is malformed or is not signed with the configured key"
    return (
        "the target still has the fault annotation or tag from this run"
        if mark.run == run
        else f"the target has a fault annotation or tag from another run ({mark.run})"
    )


def _text(value: Any) -> str:
    return "not set" if value is None else json.dumps(value, default=str)
