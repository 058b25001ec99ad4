"""Halt and resume the fleet, for `simian halt`, `simian resume` and the console."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from simian_army.agent.config_in_force import find_leader
from simian_army.app.context import Context, actor, open_context
from simian_army.app.halt_sources import halt_file, write_halt_configmap
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.model.entities import Halt
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.lost_rows import RECORD_KEY
from simian_army.safety.halts.reader import HaltReader, SourceAnswer, unreadable
from simian_army.safety.halts.sources import NO_REASON, LedgerSource

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


class Halted(Value):
    """The result of halting the fleet.

    - ``event``: the ledger event that records the halt. It is None if the halt ``is_repeat`` of the one in force.
    - ``ledger_error``: why the ledger could not be written. In that case, the halt file is used instead.
    - ``configmap``: the namespace and name of the ConfigMap that has the halt, if that was used instead of the file.
    - ``doubt``: a warning for the user if an agent might not notice the halt.
    - ``pending``: a message for each active fault that a revert cannot reliably stop, with its latest end.
    """

    reason: str
    event: AuditEvent | None = None
    ledger_error: str = ""
    configmap: str = ""
    doubt: str = ""
    pending: Sequence[str] = ()
    is_repeat: bool = False


def halt_fleet(
    loaded: LoadedConfig, reason: str, acting: str = "", *, look_for_agent: bool = True, skip_repeat: bool = False
) -> Halted:
    """Halt the fleet by writing to the ledger or, if that fails, to the file or the ConfigMap (``halt.fallback``).

    ``acting`` is recorded as the halt's author, and defaults to the current user. If ``look_for_agent`` is True, the
    result includes a warning when the halt might not reach an agent. With ``skip_repeat``, a halted fleet gets another
    halt only if that has a new reason.

    Raises:
        LedgerError: neither the ledger nor the fallback can be written.
    """
    why = reason.strip() or NO_REASON

    def is_repeat(in_force: Halt) -> bool:
        return skip_repeat and why in (NO_REASON, in_force.reason)

    try:
        with open_context(loaded, acting=acting) as context:
            halt = context.event_factory.create(Phase.HALTED, payload=HaltData(reason=why, source="cli"))
            event = context.ledger.append_halt(halt, is_repeat)
            doubt = _doubt(context) if look_for_agent else ""
            return Halted(why, event, doubt=doubt, pending=_pending(context), is_repeat=event is None)
    except LedgerError as ledger_error:
        return _halt_without_ledger(loaded, why, acting, ledger_error)


def _halt_without_ledger(loaded: LoadedConfig, reason: str, acting: str, ledger_error: LedgerError) -> Halted:
    is_shared = loaded.settings.halt.is_shared
    try:
        if is_shared:  # a file would reach only the agent in this pod, and only until it restarts
            configmap = write_halt_configmap(loaded, f"{reason}, by {acting or actor()}")
            return Halted(reason, ledger_error=str(ledger_error), configmap=configmap)
        halt_file(loaded).write(f"{reason}, by {acting}" if acting else reason)
    except SimianError as error:
        advice = "Annotate the halt ConfigMap" if is_shared else "Create the halt file"
        raise LedgerError(f"failed to halt the fleet: {ledger_error}; {error}. {advice} manually") from ledger_error
    return Halted(reason, ledger_error=str(ledger_error))


def _pending(context: Context) -> list[str]:
    try:
        open_faults = context.ledger.open_faults()
    except LedgerError:  # the halt has been recorded
        return []

    messages = []
    for event, _ in open_faults:
        intent = IntentData.of(event)
        if intent.overrun:
            latest_end = intent.deadline + timedelta(seconds=intent.overrun)
            messages.append(
                f"{intent.fault} on {target_name(event)} cannot be stopped reliably, "
                f"and may last until {format_time(latest_end)}"
            )
    return messages


def _doubt(context: Context) -> str:
    try:
        leader = find_leader(context.fleet_access)
    except SimianError as error:
        return f"cannot determine whether an agent is using this ledger: {error}"
    if leader is None and (namespace := context.loaded.settings.halt.namespace):
        return f"no agent is using this ledger, and none was found in namespace {namespace}."
    if leader is None:
        return (
            "no agent is using this ledger. If your agent runs in a cluster, set `halt.namespace` to its namespace "
            "and retry."
        )
    if leader.config is None:
        return f"the agent {leader.name} may be using a different ledger. If so, run this command on that agent's host."
    return ""


class Resumed(Value):
    """The result of resuming a halted fleet.

    ``lifted`` names the places from which a halt was removed, such as the ledger or the halt file. ``failed`` holds the
    error messages for halts that could not be removed, and ``left`` shows which halts remain.
    ``loss`` describes the loss of ledger rows that was recorded, if any.
    """

    was_halted: bool
    lifted: Sequence[str]
    failed: Sequence[str]
    left: Sequence[SourceAnswer]
    loss: str = ""

    @property
    def is_still_halted(self) -> bool:
        """True if a fleet-wide halt remains, or if a fleet-wide halt source (such as the halt file) is unreadable."""
        return bool(unreadable(self.left)) or any(map(_fleet_halts, self.left))


def resume_fleet(halts: HaltReader, reason: str) -> Resumed:
    """Lift every halt that applies to the whole fleet, then check which halts remain.

    Halts on individual namespaces are not lifted. A loss of ledger rows is recorded, because it blocks faults too.
    """
    loss = _record_loss(halts, reason)
    found = halts.survey()
    if not any(answer.trouble or _fleet_halts(answer) for answer in found):
        lifted = [LedgerSource.where] if loss else []
        return Resumed(was_halted=bool(loss), lifted=lifted, failed=[], left=found, loss=loss)
    lifted, failed = _lift(found, reason, halts.clock.now())
    return Resumed(was_halted=True, lifted=lifted, failed=failed, left=halts.survey(), loss=loss)


def _record_loss(halts: HaltReader, reason: str) -> str:
    """If the ledger has lost rows, lift its halt with an event that records the loss, and return the description."""
    source = next((source for source in halts.sources if isinstance(source, LedgerSource)), None)
    if source is None or not isinstance(ledger := source.ledger, SqlLedger):
        return ""
    with suppress(LedgerError):  # the survey of the halts reports an unavailable ledger
        if loss := ledger.unrecorded_loss():
            data = HaltData(reason=reason, source="cli", loss=loss.reason)
            ledger.append(source.event_factory.create(Phase.RESUMED, payload=data, key=RECORD_KEY + ledger.head().hash))
            ledger.update_head_file()
            return loss.reason
    return ""


def _fleet_halts(answer: SourceAnswer) -> list[Halt]:
    """Return the fleet-wide halts that were read from one source, such as the ledger or the halt file."""
    return [found for found in answer.halts if not found.scope]


def _lift(answers: Sequence[SourceAnswer], reason: str, now: datetime) -> tuple[list[str], list[str]]:
    """Lift every fleet-wide halt. Return where each lifted halt was stored, and an error message for each failure."""
    lifted: list[str] = []
    failed: list[str] = []
    for answer in answers:
        wanted = _fleet_halts(answer)
        if answer.source.name == "ledger" and not (wanted or answer.trouble):
            wanted = [Halt("nobody", "", now)]  # record the reason in the ledger, wherever the halt was set
        for found in wanted:
            try:
                answer.source.clear(found, reason)
                lifted.append(answer.source.where)
            except SimianError as error:
                failed.append(f"not lifted: {answer.source.where}: {error}; run `{answer.source.command('')}`")
    return lifted, failed
