"""Report faults that this process cannot revert because they are in another cluster, account or server."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from simian_army.agent.config_in_force import find_leader
from simian_army.app.context import open_context
from simian_army.app.platforms import connect
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.origin import check_origin
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError, SimianError, WrongPlace
from simian_army.core.util.printed_commands import simian

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


def still_open(fault: Fault, run: str, reason: str) -> str:
    """Return a message saying that a fault is still active in another cluster, account or server.

    ``reason`` describes the mismatch between the fault's location and the current connection.
    """
    force = simian("revert {} --force --reason TEXT", run)
    return (
        f"{fault.kind} on {fault.target} (run {run}) is still active: {reason}. "
        f"If the target's cluster, account or server was deleted, close the fault with `{force}`"
    )


def stuck_elsewhere(ledger: Ledger, run: str = "") -> list[str]:
    """Describe each fault that the agent could not revert because it is in another cluster, account or server.

    If ``run`` is empty, faults from all runs are included.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    messages = {}
    for intent, phase in ledger.open_faults():
        if phase is Phase.STUCK and run in ("", intent.run):
            for event in ledger.query(run=intent.run, phase=Phase.STUCK):
                reason = EndData.of(event).coded_detail
                if event.target == intent.target and reason.code is Code.WRONG_PLACE:
                    messages[intent.seq] = still_open(fault_of(intent)[0], intent.run, reason.text)
    return list(messages.values())


def held_elsewhere(loaded: LoadedConfig) -> list[str]:
    """Describe each active fault that is out of reach because it is in another cluster, account or server.

    If an agent is running, it performs the reverts, so report the faults that it could not reach. Otherwise, report
    the faults that this process cannot reach.

    Return an empty list if the ledger or the platforms are unavailable, because `simian halt` must work without them.
    """
    with suppress(SimianError), open_context(loaded) as context, ExitStack() as closing:
        held = [intent for intent, _ in context.ledger.open_faults() if IntentData.of(intent).is_held]
        if held and find_leader(context.fleet_access):  # the agent reverts them through its own connections
            return stuck_elsewhere(context.ledger)
        if held and not loaded.settings.platforms.embedded:
            platforms = connect(loaded, context.clock, closing).platforms
            return list(_out_of_reach(platforms, held))
    return []


def _out_of_reach(platforms: Mapping[str, Platform], intents: list[AuditEvent]) -> Iterator[str]:
    platforms = dict(platforms)
    reached = set[tuple[object, ...]]()
    for intent in intents:
        try:
            fault, _ = fault_of(intent)
        except KeyError, TypeError, ValueError:
            continue  # `simian revert` reports an unreadable intent
        target = fault.target
        platform = platforms.get(target.platform)
        place = (target.platform, fault.origin or target.scope)
        if platform is None or place in reached:
            continue
        try:
            if platform.read(target) is None:
                check_origin(platform, fault)
            reached.add(place)
        except WrongPlace as error:
            yield still_open(fault, intent.run, str(error))
        except PlatformError:
            del platforms[target.platform]  # do not wait for its timeout once per fault
