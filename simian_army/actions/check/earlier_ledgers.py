"""Detect that a fleet has switched to a new ledger and left state behind in the old one.

Changing `ledger` in the configuration starts an empty ledger. The earlier ledger's halts, blocked workloads and active
faults are then lost, unless they are copied with `simian audit copy`.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.app.context import SQLITE, Context, local_ledger_path
from simian_army.app.lease import uses_kubernetes_lease
from simian_army.config.load import LoadedConfig, load_for_revert
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import ConfigData
from simian_army.core.util.errors import ConfigError, LedgerError
from simian_army.core.util.files import beside
from simian_army.core.util.log import warn
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value
from simian_army.ledger.head import HeadFile
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.watchdog.state import has_ended


class ForgottenLedger(Value):
    """An earlier ledger whose events are missing from the current one.

    - ``place``: its URL, or the path of its ``.head`` file if the database itself cannot be found.
    - ``in_force``: descriptions of anything in the earlier ledger that is still in effect, such as ``2 active faults``.
    - ``present_has_events``: the current ledger has events of its own, so the earlier one cannot be copied into it.
    """

    place: str
    in_force: tuple[str, ...]
    present_has_events: bool

    def __str__(self) -> str:
        if not self.place.startswith(SQLITE):
            return f"the configured ledger is empty, but {self.place} indicates that a different ledger was used before"
        return (
            f"the previous ledger, {self.place}, has {' and '.join(self.in_force) or 'events'} that the "
            "current ledger lacks"
        )

    @property
    def advice(self) -> str:
        """The suggested fix."""
        command = simian("audit copy --from {}", self.place if self.place.startswith(SQLITE) else "URL")
        to = " to a new, empty ledger" if self.present_has_events else ""
        return (
            f"copy the previous ledger{to} with `{command}`; or, if you do not need the old events, "
            f"move {self.place.removeprefix(SQLITE)} to another directory"
        )


def find_forgotten(context: Context) -> Iterator[ForgottenLedger]:
    """Yield this fleet's previous ledgers whose events were not copied to the current ledger.

    If the current ledger already has events, an earlier one is reported only if something in it is still in effect,
    such as a halt or an active fault. Only the directories of the configuration file and the current ledger are
    searched.

    Raises:
        LedgerError: the current ledger cannot be read.
    """
    present = local_ledger_path(context.loaded)
    present_has_events = context.ledger.last_seq() > 0
    folders = {context.loaded.file.absolute().parent, present.parent}
    for path in sorted(path for folder in folders for path in folder.glob("*.head")):
        head = None
        with suppress(LedgerError):  # it belongs to a fleet with a different key
            head = HeadFile(path, context.ledger.keys).read()
        if head is None or context.ledger.has_row(head):
            continue
        file = path.with_suffix("")
        if file == present or not file.is_file():
            if not present_has_events:
                yield ForgottenLedger(str(path), (), present_has_events)
            continue
        url = f"{SQLITE}{file}"
        with (
            suppress(LedgerError),
            SqlLedger.open_earlier(url, context.key, path, context.ledger.keys.earlier) as ledger,
        ):
            if _is_of(context.loaded, ledger, file):
                in_force = tuple(_in_force(context, ledger, file))
                if in_force or not present_has_events:
                    yield ForgottenLedger(url, in_force, present_has_events)


def refuse_to_forget(context: Context) -> None:
    """Refuse to inject faults if switching to a new, empty ledger would lose state such as an active halt.

    If only the history of past faults would be lost, log a warning instead.

    Raises:
        ConfigError: the previous ledger has state that still applies.
    """
    for forgotten in find_forgotten(context):
        if forgotten.present_has_events:
            continue
        if forgotten.in_force:
            raise ConfigError([context.loaded.mistake("ledger", str(forgotten), forgotten.advice)])
        warn(
            "the ledger is new, so earlier faults do not count towards limits or cooldowns",
            why=str(forgotten),
            next=forgotten.advice,
        )


def _is_of(loaded: LoadedConfig, ledger: SqlLedger, file: Path) -> bool:
    """Guess whether ``ledger`` belongs to the fleet that is configured in ``loaded``.

    Being in the same directory is not enough, because several fleets can share one.
    """
    for event in ledger.read({"phase": Phase.CONFIGURED}, newest_first=True):
        return Path(ConfigData.of(event).file).name == loaded.file.name
    return not any(_is_of_another_fleet(loaded, file, path) for path in loaded.file.absolute().parent.glob("*.y*ml"))


def _is_of_another_fleet(loaded: LoadedConfig, ledger: Path, config: Path) -> bool:
    """Return whether ``config`` is the configuration of another fleet that uses this ledger."""
    try:
        other, _ = load_for_revert(config)
        return other.settings.fleet != loaded.settings.fleet and local_ledger_path(other) == ledger
    except ConfigError, LedgerError:
        return False


def _in_force(context: Context, ledger: SqlLedger, file: Path) -> Iterator[str]:
    """Describe any running agent, active faults, blocked groups or halt in a previously used ledger.

    ``file`` is the ledger's path, which is used to find its lock file.
    """
    lock = beside(file, "lock")
    if not uses_kubernetes_lease(context.loaded) and FileLeaseStore(lock, "", context.clock).is_taken():
        yield "a running agent"
    held = [intent for intent, _ in ledger.open_faults() if _is_held(context, intent)]
    if held:
        yield counted(len(held), "active fault")
    if stopped := ledger.stopped_groups():
        yield counted(len(stopped), "blocked group")
    if halt := ledger.halted():
        yield f"a halt ({halt.author}: {halt.reason})"


def _is_held(context: Context, intent: AuditEvent) -> bool:
    """Return whether a fault recorded in one of the fleet's earlier ledgers may still be active.

    Look for the revert in the current ledger, because an agent may have reverted the fault after the fleet switched
    ledgers. The agent does not need the old ledger for that: it can find the fault from a watchdog record, or from an
    annotation or tag on the target.
    """
    if not IntentData.of(intent).is_held or intent.embedded != context.loaded.settings.platforms.embedded:
        return False
    return not has_ended(context.ledger, intent.run, intent.target)
