"""Choose where to store the fleet's lease: a Kubernetes Lease, the PostgreSQL ledger, or a file next to the ledger.

Game day locks are stored in PostgreSQL or in a file, never in a Kubernetes Lease.
"""

import os
import secrets
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.agent.leader.kubernetes import KubernetesLeaseStore
from simian_army.agent.leader.lease import LeaseStore, RenewedLease
from simian_army.app.day_locks import LOCK_LASTS, DayLocks
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.values import Value
from simian_army.ledger.url import is_postgres
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings, own_namespace

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.platforms.kubernetes.records.own_objects import OwnLease


class LeasePlace(Value):
    """Where the leader lease can be stored, and the holder name to use when acquiring it.

    ``ledger`` is the database URL, ``lock`` is the path of the lock file, and ``actor`` is the name to record as the
    holder.
    """

    ledger: str
    lock: Path
    actor: str

    __repr__ = object.__repr__  # the default repr would expose the ledger's password


def lease_of(loaded: LoadedConfig, place: LeasePlace, clock: Clock) -> RenewedLease:
    """Return the fleet's leader lease. It connects to its store on first use."""
    settings = loaded.settings
    renew_every = settings.leader.renew.total_seconds()
    duration = settings.leader.lasts(settings.platforms.timeout)
    return RenewedLease(_store(loaded, place, clock, duration), clock, duration, renew_every)


def day_locks_of(fleet: str, url: str, file: Path, actor: str, clock: Clock) -> DayLocks:
    """Return the locks that show whether the process running a game day is still alive.

    ``file`` is the base path for the lock files. If ``url`` points to a PostgreSQL ledger, each lock is also taken on
    the server, so that other machines can see it.
    """

    def on_server(name: str) -> LeaseStore:
        from simian_army.agent.leader.postgres import PostgresLeaseStore

        # losing the lock in a server restart is harmless, because the ledger lets only one leader write
        return PostgresLeaseStore(url, f"{fleet} {name}", actor, clock, LOCK_LASTS, waits_for_new_server=False)

    return DayLocks(file, actor, clock, on_server if is_postgres(url) else None)


def uses_kubernetes_lease(loaded: LoadedConfig) -> bool:
    """Return whether leader election uses a Kubernetes Lease, rather than a lock that is tied to the ledger."""
    cluster = loaded.settings.platforms.kubernetes
    return bool(loaded.settings.leader.namespace) or (cluster is not None and cluster.context == IN_CLUSTER)


def _store(loaded: LoadedConfig, place: LeasePlace, clock: Clock, duration: float) -> LeaseStore:
    settings = loaded.settings
    timeout = settings.leader.renew.total_seconds() * 3 / 4  # a request must finish before the next one is due
    cluster = settings.platforms.kubernetes
    context = cluster.context if cluster else ""
    if uses_kubernetes_lease(loaded):
        identity = f"{place.actor}/{os.getpid()}/{secrets.token_hex(4)}"
        namespace = settings.leader.namespace or own_namespace()
        connect = partial(_connect, loaded, namespace, ClusterSettings(context=context, timeout=timeout), clock)
        return KubernetesLeaseStore(connect, namespace, settings.fleet, identity, clock, duration)
    if is_postgres(place.ledger):
        from simian_army.agent.leader.postgres import PostgresLeaseStore

        return PostgresLeaseStore(place.ledger, settings.fleet, place.actor, clock, duration, timeout)

    return FileLeaseStore(place.lock, place.actor, clock)


def _connect(loaded: LoadedConfig, namespace: str, cluster: ClusterSettings, clock: Clock) -> OwnLease:
    from simian_army.platforms.kubernetes.records.own_objects import OwnLease

    if not namespace:
        problem = "the Lease needs a namespace, but this pod's namespace is unknown"
        raise ConfigError(
            [loaded.mistake("leader.namespace", problem, "set this key or the SIMIAN_NAMESPACE environment variable")]
        )
    return OwnLease.connect(cluster, clock)
