"""Build the components that revert faults without a ledger.

They are used by `simian leave`, and by `simian revert` during a ledger outage.
"""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING

from simian_army.app.cluster import cluster_settings, kubernetes_of
from simian_army.app.context import actor, fleet_key, spool_of
from simian_army.app.kubernetes_events import TellRevert, telling_reverts
from simian_army.app.platforms import connect, load_faults
from simian_army.app.watchdog import record_store
from simian_army.core.events.event import EventFactory, Phase, unique_key
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import ConfigError, LedgerError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.faults.kubernetes.secret_fault.secret_backup import SOURCE_ANNOTATION, LeftoverBackups
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import MetadataParser
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, own_namespace
from simian_army.platforms.kubernetes.records.own_objects import OwnObjects
from simian_army.platforms.kubernetes.workloads.finder import Finder
from simian_army.recovery.uninstall import Uninstaller
from simian_army.recovery.watchdog.kubernetes_secrets import SecretRecordStore
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.recovery.watchdog.store import RecordStore
from simian_army.recovery.without_ledger import LedgerlessRevert, RevertedFault

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.core.plugins.protocols import Platform
    from simian_army.ledger.spool import FileSpool
    from simian_army.platforms.kubernetes.platform import Kubernetes


class LedgerlessContext(Value):
    """The dependencies of `simian revert` while the ledger is down.

    ``spool`` buffers events until the ledger is back, and is None if the ledger URL is invalid. ``tell`` writes
    Kubernetes Events.
    """

    ledgerless_revert: LedgerlessRevert
    event_factory: EventFactory
    spool: FileSpool | None
    tell: TellRevert

    def report_revert(self, reverted: RevertedFault, reason: str) -> str:
        """Record a revert while the ledger is down. The event waits in the spool file until the ledger is back.

        Return an error message, or an empty string on success.
        """
        fault = reverted.orphan.fault
        why = Reason(Code.REQUESTED, reason)
        self.tell(reverted.orphan.run, fault, reverted.orphan.mark.deadline, why)
        if self.spool is None:
            return "the revert was not recorded: the `ledger` setting is not a valid database URL"
        data = EndData(why=why, detail=reverted.proof.detail, fault=fault.kind, is_test=fault.is_test, is_late=True)
        event = self.event_factory.create(Phase.REVERTED, reverted.orphan.run, fault.target, data)
        try:
            self.spool.add(replace(event, key=unique_key(event)))
        except LedgerError as error:
            return f"the revert was not recorded: {error}"
        return ""


@contextmanager
def open_without_ledger(loaded: LoadedConfig, clock: Clock | None = None) -> Iterator[LedgerlessContext]:
    """Connect to the platforms and open the watchdog's record store, without opening the ledger.

    Raises:
        ConfigError: a platform cannot be used as configured.
    """
    clock = clock or SystemClock()
    with ExitStack() as closing:
        platforms = connect(loaded, clock, closing).platforms
        spool = None
        with suppress(LedgerError):
            spool = spool_of(loaded, clock)
        event_factory = EventFactory(clock, actor(), loaded.digest, loaded.settings.platforms.embedded)
        ledgerless_revert = _ledgerless_revert(loaded, clock, platforms, record_store(loaded, platforms))
        tell = closing.enter_context(telling_reverts(loaded, platforms, clock))
        yield LedgerlessContext(ledgerless_revert, event_factory, spool, tell)


@contextmanager
def open_uninstaller(loaded: LoadedConfig, clock: Clock | None = None) -> Iterator[Uninstaller]:
    """Open the connections needed to uninstall the fleet from its cluster, without opening the ledger.

    Raises:
        ConfigError: the fleet is not installed in a Kubernetes cluster, or a platform cannot be used as configured.
    """
    clock = clock or SystemClock()
    with ExitStack() as closing:
        platforms = connect(loaded, clock, closing).platforms
        kubernetes = kubernetes_of(platforms)
        records = record_store(loaded, platforms)
        if kubernetes is None or not isinstance(records, SecretRecordStore):
            hint = f"stop the agent, then run `{simian('revert --all')}`"
            problem = "nothing to remove: this installation has no Kubernetes objects"
            raise ConfigError([loaded.mistake("platforms.kubernetes", problem, hint)])
        yield Uninstaller(
            names=replace(cluster_settings(loaded).own, home=own_namespace() or records.namespace),
            objects=OwnObjects(kubernetes.finder.lists),
            records=records,
            ledgerless_revert=_ledgerless_revert(loaded, clock, platforms, records),
            leftover_finders=[leftovers.find for leftovers in _secret_backups(kubernetes)],
            clock=clock,
            reports=kubernetes.policy_reports() if kubernetes.settings.reports else None,
            summaries=kubernetes.summary_configmaps() if kubernetes.settings.summaries else None,
            has_game_days=kubernetes.settings.game_days,
        )


def _ledgerless_revert(
    loaded: LoadedConfig, clock: Clock, platforms: Mapping[str, Platform], records: RecordStore
) -> LedgerlessRevert:
    signed_records = SignedRecords(fleet_key(loaded), loaded.settings.fleet, records, clock)
    kubernetes = kubernetes_of(platforms)
    in_cluster = kubernetes is not None and kubernetes.settings.context == IN_CLUSTER
    cluster_uid = "" if in_cluster else loaded.settings.platforms.cluster_uid
    return LedgerlessRevert(platforms, load_faults(platforms), signed_records, clock, cluster_uid)


def _secret_backups(kubernetes: Kubernetes) -> list[LeftoverBackups]:
    """Return a finder for the Secret backups that faults have left behind, as a one-item list.

    The list is empty if no configured fault changes Secrets. In that case, no backups exist, and this process has no
    permission to list Secrets.
    """
    settings = kubernetes.settings
    if "secret" not in settings.marked:
        return []
    lists = ObjectLists(kubernetes.client, settings.page_size, MetadataParser((SOURCE_ANNOTATION,)))
    return [LeftoverBackups(Finder(lists, Catalog(kubernetes.client), settings.namespaces), settings.fleet)]
