"""Reach an agent that runs in a cluster, from a machine that cannot open the agent's ledger.

``halt.namespace`` names the agent's namespace, which holds its halt ConfigMap and its Lease.
"""

from collections.abc import Mapping
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any

from simian_army.agent.config_in_force import config_in_force
from simian_army.agent.leader.kubernetes import KubernetesLeaseStore
from simian_army.app.context import Context
from simian_army.app.halt_sources import CLUSTER_TIMEOUT
from simian_army.app.watchdog import read_records
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, SimianError, WrongPlace
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations
from simian_army.platforms.kubernetes.records.own_objects import OwnLease

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


class ClusterHalt(Value):
    """The result of setting the halt annotation on ``configmap``, which is given as namespace/name.

    ``error`` is empty on success. ``has_agent`` is True if an agent of this fleet holds the Lease in that cluster.
    """

    configmap: str
    error: str = ""
    has_agent: bool = False


def halt_cluster_agent(loaded: LoadedConfig, reason: str) -> ClusterHalt:
    """Halt an in-cluster agent by annotating its halt ConfigMap, which is in the namespace ``halt.namespace``.

    Nothing is changed if the cluster's UID differs from the configured ``cluster_uid``. If we lack permission to read
    the UID, the halt goes ahead.
    """
    halt = loaded.settings.halt
    expected = loaded.settings.platforms.cluster_uid
    configmap = f"{halt.namespace}/{halt.configmap}"
    try:
        with closing(_connect(loaded)) as port:
            with suppress(Forbidden):  # halting the wrong cluster does less harm than failing to halt the right one
                if expected and (found := port.cluster_uid()) != expected:
                    raise WrongPlace(
                        f"the kubeconfig context points to cluster {found}, but `cluster_uid` is {expected}"
                    )
            port.set(halt.namespace, halt.configmap, reason)
            with suppress(SimianError):
                return ClusterHalt(configmap, has_agent=bool(_lease_holder(loaded, port)))
    except SimianError as error:
        return ClusterHalt(configmap, str(error))
    return ClusterHalt(configmap)


def agent_with_other_ledger(context: Context) -> str:
    """Return the name of the fleet's in-cluster agent if it does not share this process's ledger.

    Otherwise, return an empty string.
    """
    if not context.loaded.settings.halt.namespace:
        return ""
    with closing(_connect(context.loaded)) as port:
        holder = _lease_holder(context.loaded, port)
    return str(holder["actor"]) if holder and config_in_force(context.fleet_access, holder) is None else ""


def revert_doubt(context: Context) -> str:
    """Return a warning if `simian revert` on this machine might not find all faults injected by an in-cluster agent.

    If the agent uses a different ledger, the command has to rely on the watchdog's records. It then needs access to
    those records, and the key that the agent signed them with. Return an empty string if there is no such problem.
    """
    try:
        if not (agent := agent_with_other_ledger(context)):
            return ""
    except SimianError:
        return ""  # the revert itself reports an unreachable cluster
    problem = f"the agent {agent} uses a different ledger"
    if not context.loaded.settings.watchdog.namespace:
        return f"{problem}; set `watchdog.namespace` so that the agent's active faults can be listed"
    records = read_records(context.loaded, context.ledger, context.clock)
    if records.error:
        return f"{problem}, and the watchdog's records cannot be read: {records.error}"
    return f"{problem} and a different fleet key; set `key` to the agent's key" if records.foreign else ""


def _connect(loaded: LoadedConfig) -> HaltAnnotations:
    kubernetes = loaded.settings.platforms.kubernetes
    cluster = ClusterSettings(context=kubernetes.context if kubernetes else "", timeout=CLUSTER_TIMEOUT)
    return HaltAnnotations.connect(cluster, SystemClock())


def _lease_holder(loaded: LoadedConfig, port: HaltAnnotations) -> Mapping[str, Any]:
    settings = loaded.settings
    namespace = settings.leader.namespace or settings.halt.namespace
    store = KubernetesLeaseStore(lambda: OwnLease(port.client), namespace, settings.fleet, "", SystemClock(), 0)
    return store.holder()
