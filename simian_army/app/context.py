"""Open the resources that every command needs: the configuration, the ledger and the lease."""

import getpass
import hashlib
import hmac
import os
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from simian_army.agent.config_in_force import FleetAccess
from simian_army.app.actors import kubectl_actor
from simian_army.app.day_locks import DayLocks
from simian_army.app.lease import LeasePlace, day_locks_of, lease_of
from simian_army.config.compared_settings import compared_settings
from simian_army.config.plugin_checks import check_use
from simian_army.core.events.backends import Lease
from simian_army.core.events.event import EventFactory, Listener
from simian_army.core.model.waivers import Waiver, new_waiver
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import LedgerError, Mistake, NoLedger, SimianError
from simian_army.core.util.files import beside
from simian_army.core.util.printed_commands import CONTEXT, EMBEDDED, Destination, set_destination, simian
from simian_army.core.util.remote_user import remote_user
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.schema import is_up_to_date
from simian_army.ledger.spool import FileSpool
from simian_army.ledger.url import is_postgres
from simian_army.monitoring.event_listeners import NotifyingSpool
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


SQLITE = "sqlite:///"
HOW_TO_WRITE = f"use {SQLITE}simian.db, or postgresql://USER:${{env:NAME}}@HOST/DATABASE"


class Context(Value):
    """The resources that commands share.

    - ``spool`` buffers events while the ledger is unreachable.
    - ``listeners`` are called with every event that this process writes. More can be added.
    """

    loaded: LoadedConfig
    ledger: SqlLedger
    lease: Lease
    event_factory: EventFactory
    clock: Clock
    spool: NotifyingSpool
    listeners: list[Listener]

    @property
    def key(self) -> bytes:
        """The fleet's secret key, used to sign the ledger, watchdog records, and fault annotations and tags."""
        return fleet_key(self.loaded)

    @property
    def fleet_access(self) -> FleetAccess:
        """The dependencies needed to find the fleet's leader."""
        settings = compared_settings(self.loaded)
        return FleetAccess(self.lease, self.ledger, self.spool, self.event_factory, self.clock, settings, self.zone)

    @property
    def day_locks(self) -> DayLocks:
        """The game day locks. A process holds a game day's lock for as long as it is running that game day."""
        settings = self.loaded.settings
        file = local_ledger_path(self.loaded)
        url = settings.ledger.get_secret_value()
        return day_locks_of(settings.fleet, url, file, self.event_factory.actor, self.clock)

    @property
    def zone(self) -> ZoneInfo:
        """The fleet's time zone."""
        return ZoneInfo(self.loaded.settings.timezone)

    def is_led(self) -> bool | None:
        """Return whether the fleet has a leader, or None if that cannot be determined. This may take seconds."""
        try:
            return self.lease.is_held()
        except SimianError:
            return None

    def waiver(self, what: Iterable[str] | None, reason: str) -> Waiver | None:
        """Return this user's waiver of the limits in ``what``, or None if there are none.

        Raises:
            UsageError: ``safety.waivable`` does not allow the waiver, or the reason is missing.
        """
        return new_waiver(what, self.event_factory.actor, reason, self.loaded.settings.safety.waivable)


def read_config(path: Path) -> LoadedConfig:
    """Read the configuration, and check it against the installed plug-ins.

    Raises:
        ConfigError: the configuration is invalid. The message lists every error.
    """
    from simian_army.config.load import load

    loaded = load(path, check_use)
    set_destination(_destination(loaded))
    return loaded


def read_config_for_reading(path: Path) -> LoadedConfig:
    """Read the configuration without the notifiers' secrets, for a read-only command that sends no notifications.

    Raises:
        ConfigError: the configuration is invalid. The message lists every error.
    """
    from simian_army.config.load import load_for_reading

    loaded = load_for_reading(path, check_use)
    set_destination(_destination(loaded))
    return loaded


def read_config_for_revert(path: Path) -> tuple[LoadedConfig, tuple[Mistake, ...]]:
    """Read only the parts of the configuration that a revert needs.

    Return that configuration, along with any errors in the parts that were left out.

    Raises:
        ConfigError: a part that a revert needs is invalid.
    """
    from simian_army.config.load import load_for_revert

    loaded, left_out = load_for_revert(path, check_use)
    set_destination(_destination(loaded))
    return loaded, left_out


def _destination(loaded: LoadedConfig) -> Destination:
    """Return the configuration file, cluster, time zone and owner labels for this process's commands and messages."""
    platforms = loaded.settings.platforms
    zone = ZoneInfo(loaded.settings.timezone)
    owner_labels = loaded.settings.owner_labels
    if platforms.embedded:
        return Destination(loaded.file, EMBEDDED, EMBEDDED, zone=zone, owner_labels=owner_labels)
    kube_context = platforms.kubernetes.context if platforms.kubernetes else ""
    is_personal = loaded.settings.personal is not None
    profile = platforms.aws.profile if platforms.aws else ""
    context = CONTEXT if kube_context == IN_CLUSTER else kube_context
    return Destination(loaded.file, context, profile, is_personal, zone, owner_labels=owner_labels)


@contextmanager
def open_context(
    loaded: LoadedConfig,
    *,
    listener: Listener | None = None,
    clock: Clock | None = None,
    trust: bool = True,
    acting: str = "",
) -> Iterator[Context]:
    """Open the ledger (the database of events) and yield a ``Context`` that uses it. The ledger is closed on exit.

    - ``listener`` is called with every event that is written through this context.
    - ``trust=False`` opens the ledger even if its last row was not signed with the fleet's key. Use this to verify a
      ledger that may have been altered.
    - ``acting`` is the name recorded as the author of events and as the holder of the leader lease. It defaults to the
      current user.

    Raises:
        LedgerError: the ledger cannot be opened.
    """
    settings = loaded.settings
    clock = clock or SystemClock()
    acting = acting or actor()
    listeners = [listener] if listener else []
    url, file = _ledger_place(loaded)
    head = beside(file, "head")
    with SqlLedger.open(
        url, fleet_key(loaded), earlier_keys=earlier_keys(loaded), listeners=listeners, check_key=trust, head=head
    ) as ledger:
        lease = lease_of(loaded, LeasePlace(url, beside(file, "lock"), acting), clock)
        event_factory = EventFactory(clock, acting, loaded.digest, settings.platforms.embedded)
        try:
            key_in_force = ledger.key_in_force() if settings.earlier_keys else None
            spool = NotifyingSpool(replace(spool_of(loaded, clock), earlier_key=key_in_force), listeners)
            yield Context(loaded, ledger, lease, event_factory, clock, spool, listeners)
        finally:
            lease.release()


@contextmanager
def open_to_read(loaded: LoadedConfig) -> Iterator[SqlLedger]:
    """Open the ledger without creating or changing anything.

    Raises:
        LedgerError: the ledger does not exist, cannot be opened, or has not been migrated.
    """
    url, file = _ledger_place(loaded)
    with SqlLedger.open_earlier(url, fleet_key(loaded), beside(file, "head"), earlier_keys(loaded)) as ledger:
        with ledger.database.read() as connection:
            if not is_up_to_date(connection):
                raise LedgerError(f"the database schema is out of date; run `{simian('status')}` to migrate it")
        yield ledger


def actor() -> str:
    """Return the actor for the ledger: ``user@host``, or the Kubernetes name of a ``kubectl simian`` user."""
    if operator := remote_user():
        return kubectl_actor(operator.name, is_verified=operator.is_verified)
    try:
        user = getpass.getuser()
    except KeyError, OSError:
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def fleet_key(loaded: LoadedConfig) -> bytes:
    """Return the secret key that signs the ledger, the watchdog's records, and the fault annotations and tags."""
    return loaded.settings.key.get_secret_value().encode()


def earlier_keys(loaded: LoadedConfig) -> list[bytes]:
    """Return the keys that the fleet key has replaced. Only the ledger may use them."""
    return [key.get_secret_value().encode() for key in loaded.settings.earlier_keys]


def fleet_seed(loaded: LoadedConfig) -> str:
    """Return the seed for all random choices. Unless ``seed`` is set, it is derived from the fleet key.

    A second stored secret could be lost, which would change the plans.
    """
    fleet = loaded.settings.fleet
    derived = hmac.new(fleet_key(loaded), f"seed {fleet}".encode(), hashlib.sha256).hexdigest()[:16]
    return loaded.settings.seed or derived


def spool_of(loaded: LoadedConfig, clock: Clock) -> FileSpool:
    """Return the file that buffers events while the ledger is unreachable.

    Raises:
        LedgerError: the ledger URL is invalid.
    """
    file = local_ledger_path(loaded)
    return FileSpool(beside(file, "spool"), fleet_key(loaded), clock, actor())


def local_ledger_path(loaded: LoadedConfig) -> Path:
    """Return the base path for the ledger's local files, such as its lock file and spool, and for cached calendars.

    For SQLite, this is the path of the database file.

    Raises:
        LedgerError: the ledger URL is invalid.
    """
    return _ledger_place(loaded)[1]


def _ledger_place(loaded: LoadedConfig) -> tuple[str, Path]:
    """Return the ledger's URL and the base path for its local files."""
    place = parse_ledger_url(loaded, loaded.settings.ledger.get_secret_value())
    if place is None:
        raise NoLedger(str(loaded.mistake("ledger", "is not a valid ledger URL", HOW_TO_WRITE)))
    return place


def parse_ledger_url(loaded: LoadedConfig, url: str) -> tuple[str, Path] | None:
    """Return a ledger's full URL and the base path for its local files, or None if the URL is not a ledger URL.

    A relative SQLite path is resolved against the configuration's directory. For PostgreSQL, the base path is that
    directory joined with the fleet's name.
    """
    folder = loaded.file.parent
    if url.startswith(SQLITE) and url not in (SQLITE, f"{SQLITE}:memory:"):
        file = (folder / url.removeprefix(SQLITE)).absolute()
        return f"{SQLITE}{file}", file
    if is_postgres(url):
        return url, (folder / loaded.settings.fleet).absolute()
    return None
