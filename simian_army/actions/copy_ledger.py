"""Open the source ledger for `simian audit copy`, and prevent agents from becoming leader during the copy."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.actions.open_days import open_days
from simian_army.app.context import HOW_TO_WRITE, SQLITE, Context, actor, earlier_keys, fleet_key, parse_ledger_url
from simian_army.app.lease import LeasePlace, day_locks_of, lease_of, uses_kubernetes_lease
from simian_army.config.load import insert_secrets
from simian_army.core.util.errors import LedgerError, NotLeader, UsageError
from simian_army.core.util.files import beside
from simian_army.core.util.values import Value
from simian_army.engine.outbox import Outbox
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.spool import FileSpool

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


class EarlierLedger(Value):
    """The ledger being copied.

    ``file`` is the base path for its auxiliary files, which end in ``.head``, ``.lock`` and ``.spool``.
    """

    ledger: SqlLedger
    url: str
    file: Path

    __repr__ = object.__repr__  # the default repr would expose the password


@contextmanager
def open_earlier(loaded: LoadedConfig, url: str) -> Iterator[EarlierLedger]:
    """Open the ledger to copy from. ``url`` is the value of ``--from``, in the same format as the `ledger` setting.

    Raises:
        UsageError: the ledger does not exist, cannot be read, or is the current ledger.
    """
    place = parse_ledger_url(loaded, insert_secrets(loaded.file, loaded.lines, url, "--from"))
    if place is None:
        raise UsageError(f"--from is not a valid ledger URL: {HOW_TO_WRITE}")
    url, file = place
    present = parse_ledger_url(loaded, loaded.settings.ledger.get_secret_value())
    if present and (url == present[0] or (url.startswith(SQLITE) and _is_same_file(file, present[1]))):
        raise UsageError(
            f"the source (--from) and destination are the same: set `ledger` in {loaded.file} to the new ledger's URL"
        )
    try:
        ledger = SqlLedger.open_earlier(url, fleet_key(loaded), beside(file, "head"), earlier_keys(loaded))
    except LedgerError as error:
        raise UsageError(f"--from cannot be used: {error}") from error
    with ledger:
        yield EarlierLedger(ledger, url, file)


@contextmanager
def keep_agents_out(context: Context, earlier: EarlierLedger) -> Iterator[None]:
    """Prevent all agents and commands from injecting faults, whether they use the old ledger or the new one.

    Raises:
        NotLeader: another agent or command is currently the leader.
    """
    leases = [context.lease]
    # two schemas of one database have the same lock
    if not uses_kubernetes_lease(context.loaded) and earlier.ledger.database.label != context.ledger.database.label:
        place = LeasePlace(earlier.url, beside(earlier.file, "lock"), actor())
        leases.append(lease_of(context.loaded, place, context.clock))
    with ExitStack() as closing:
        for lease in leases:
            closing.callback(lease.release)
            try:
                lease.acquire()
            except NotLeader as error:
                raise NotLeader(
                    f"nothing was copied: {error}. Stop that process first, because agents must not run during a copy"
                ) from error
        yield


def write_waiting(context: Context, earlier: EarlierLedger) -> None:
    """Copy the events that are still buffered in the old ledger's spool file to the new ledger.

    These are events, such as reverts, that could not be written because the old ledger was unavailable.

    Raises:
        LedgerError: the events cannot be read or written.
    """
    spool = FileSpool(beside(earlier.file, "spool"), context.key, context.clock, actor())
    if spool.waiting():
        outbox = Outbox(context.ledger)  # the ledger ignores duplicate events
        outbox.write(*spool.read()[0])
        if outbox.behind:
            raise LedgerError(f"the queued events in {spool.path} have not been copied yet: run this command again")


def copy_day_locks(context: Context, earlier: EarlierLedger) -> None:
    """Create the lock file of each interrupted game day. Without that file, the game day might still be running."""
    old_locks = day_locks_of(context.loaded.settings.fleet, earlier.url, earlier.file, actor(), context.clock)
    for found in open_days(earlier.ledger, context.clock.now(), old_locks):
        if found.is_running is False:
            with context.day_locks.keep(found.day.lock or found.day.id):
                pass  # the file outlasts the lock


def _is_same_file(file: Path, other: Path) -> bool:
    return file.exists() and other.exists() and file.samefile(other)
