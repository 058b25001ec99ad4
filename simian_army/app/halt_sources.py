"""Set up the sources that can signal a halt (an emergency stop).

A halt can be set in the ledger or in a local file. In a cluster, it can also be set in a ConfigMap or on a namespace.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from simian_army.app.cluster import KUBERNETES, is_in_cluster, kubernetes_of, only_namespaces
from simian_army.app.context import Context, open_context
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import LedgerError, SimianError, UsageError
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings, own_namespace
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations
from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.kubernetes import ConfigMapSource, FleetHaltSource, NamespaceSource
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.recorder import HaltRecorder
from simian_army.safety.halts.sources import BrokenSource, HaltSource, LedgerSource

if TYPE_CHECKING:
    from collections.abc import Mapping

    from simian_army.config.load import LoadedConfig
    from simian_army.core.plugins.protocols import Platform

CLUSTER_TIMEOUT = 3.0
"""How many seconds a CLI command waits for the API server when it checks whether the fleet is halted."""


def halt_reader(context: Context, platforms: Mapping[str, Platform], closing: ExitStack) -> HaltReader:
    """Return a reader that checks the ledger, the halt file and the cluster for a halt (an emergency stop).

    The reader reuses the existing connections. Newly detected halts are recorded in the ledger.
    """
    loaded = context.loaded
    ledger = context.ledger
    event_factory = context.event_factory
    sources: list[HaltSource] = [LedgerSource(ledger, event_factory), halt_file(loaded)]
    if kubernetes := kubernetes_of(platforms):
        port = HaltAnnotations(kubernetes.client, kubernetes.settings.page_size, only_namespaces(loaded))
        sources += _cluster_sources(loaded, port)
    sources += _home_sources(loaded, context.clock, closing)
    return HaltReader(sources, context.clock, HaltRecorder(ledger, event_factory))


@contextmanager
def open_halts(loaded: LoadedConfig, context: Context | None = None) -> Iterator[HaltReader]:
    """Yield a reader that checks whether the fleet is halted, for commands that do not need a full ``App``.

    If no ``context`` is given, this function opens the ledger itself. If the ledger is down, the reader still checks
    the halt file and the cluster.
    """
    with ExitStack() as closing:
        ledger_source: HaltSource
        try:
            context = context or closing.enter_context(open_context(loaded))
            ledger_source = LedgerSource(context.ledger, context.event_factory)
        except LedgerError as error:
            ledger_source = BrokenSource(LedgerSource.name, LedgerSource.where, str(error))
        cluster_sources = _connect_cluster_sources(loaded, SystemClock(), closing)
        cluster_sources += _home_sources(loaded, SystemClock(), closing)
        halts = HaltReader([ledger_source, halt_file(loaded), *cluster_sources], SystemClock())
        closing.callback(halts.close)
        yield halts


def halt_file(loaded: LoadedConfig) -> FileSource:
    """Return the ``FileSource`` for the configured halt file. The fleet is halted for as long as that file exists."""
    return FileSource((loaded.file.parent / loaded.settings.halt.file).absolute())


def write_halt_configmap(loaded: LoadedConfig, reason: str) -> str:
    """Set a halt in the ConfigMap that the fleet's agents read, and return its namespace and name.

    Raises:
        SimianError: the ConfigMap cannot be reached or written.
    """
    halt = loaded.settings.halt
    namespace = _configmap_namespace(loaded)
    with ExitStack() as closing:
        _connect_to_configmap(loaded, SystemClock(), closing).set(namespace, halt.configmap, reason)
    return f"{namespace}/{halt.configmap}"


def _home_sources(loaded: LoadedConfig, clock: Clock, closing: ExitStack) -> list[HaltSource]:
    """Return the shared ConfigMap of agents that inject faults only into AWS, or into another cluster than theirs."""
    if _uses_configmap(loaded) or not loaded.settings.halt.is_shared:
        return []
    try:
        return [_configmap_source(loaded, _connect_to_configmap(loaded, clock, closing))]
    except SimianError as error:
        return [_broken_configmap(loaded, error)]


def _connect_to_configmap(loaded: LoadedConfig, clock: Clock, closing: ExitStack) -> HaltAnnotations:
    kubernetes = loaded.settings.platforms.kubernetes
    context = kubernetes.context if kubernetes and loaded.settings.halt.namespace else IN_CLUSTER
    port = HaltAnnotations.connect(ClusterSettings(context=context, timeout=CLUSTER_TIMEOUT), clock)
    closing.callback(port.close)
    return port


def _connect_cluster_sources(loaded: LoadedConfig, clock: Clock, closing: ExitStack) -> list[HaltSource]:
    """Connect to the cluster, and return its halt sources: the places where a user can set an emergency stop.

    Return an empty list for an embedded (simulated) cluster. It runs inside another process, so we cannot connect to
    it.
    """
    kubernetes = loaded.settings.platforms.kubernetes
    if kubernetes is None or kubernetes.embedded:
        return []

    try:
        cluster = ClusterSettings(context=kubernetes.context, page_size=kubernetes.page_size, timeout=CLUSTER_TIMEOUT)
        port = HaltAnnotations.connect(cluster, clock, only_namespaces(loaded))
    except SimianError as error:
        namespaces = BrokenSource(NamespaceSource.name, NamespaceSource.where, str(error), KUBERNETES)
        if not _uses_configmap(loaded):
            return [namespaces]
        return [_broken_configmap(loaded, error), namespaces]
    closing.callback(port.close)
    return _cluster_sources(loaded, port)


def _cluster_sources(loaded: LoadedConfig, port: HaltAnnotations) -> list[HaltSource]:
    namespaces = NamespaceSource(port, KUBERNETES)
    halt = loaded.settings.halt
    if not _uses_configmap(loaded):
        fleets = loaded.settings.personal.halt_namespaces if loaded.settings.personal else ()
        return [*(FleetHaltSource(port, each, halt.configmap) for each in fleets), namespaces]
    return [_configmap_source(loaded, port), namespaces]


def _configmap_source(loaded: LoadedConfig, port: HaltAnnotations) -> HaltSource:
    try:
        return ConfigMapSource(port, _configmap_namespace(loaded), loaded.settings.halt.configmap)
    except UsageError as error:
        return _broken_configmap(loaded, error)


def _broken_configmap(loaded: LoadedConfig, error: SimianError) -> BrokenSource:
    where = f"the annotation simian-army/halt on configmap {loaded.settings.halt.configmap}"
    return BrokenSource(ConfigMapSource.name, where, str(error))


def _configmap_namespace(loaded: LoadedConfig) -> str:
    if namespace := loaded.settings.halt.namespace or own_namespace():
        return namespace
    raise UsageError("this pod's namespace is unknown: set halt.namespace or the SIMIAN_NAMESPACE environment variable")


def _uses_configmap(loaded: LoadedConfig) -> bool:
    """Return True if a ConfigMap can halt the fleet. This requires in-cluster credentials or ``halt.namespace``."""
    return bool(loaded.settings.halt.namespace) or is_in_cluster(loaded.settings)
