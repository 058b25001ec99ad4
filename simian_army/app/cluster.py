"""Build the Kubernetes platform's settings from the configuration."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, cast

from simian_army.config.plugin_checks import configured_faults, markable_kinds
from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.plugins.ports.kubernetes import ProxyPodSettings
from simian_army.core.util.errors import UsageError
from simian_army.platforms.kubernetes.api.settings import (
    IN_CLUSTER,
    KUBE_SYSTEM,
    ClusterSettings,
    ObjectDefaults,
    OwnNames,
    own_namespace,
)
from simian_army.platforms.kubernetes.rights.permissions import needs_of

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.config.schema import Settings
    from simian_army.core.plugins.protocols import Platform
    from simian_army.platforms.kubernetes.platform import Kubernetes

KUBERNETES = "kubernetes"


def kubernetes_of(platforms: Mapping[str, Platform]) -> Kubernetes | None:
    """Return the connected Kubernetes platform, or None if no cluster is configured."""
    return cast("Kubernetes | None", platforms.get(KUBERNETES))


def is_in_cluster(settings: Settings) -> bool:
    """Return whether the fleet connects to its cluster with the credentials of the pod that it runs in."""
    kubernetes = settings.platforms.kubernetes
    return kubernetes is not None and kubernetes.context == IN_CLUSTER


def cluster_settings(loaded: LoadedConfig, url: str = "", home: str | None = None) -> ClusterSettings:
    """Return the settings for the configured cluster.

    ``url`` is the address of the embedded (simulated) cluster, if one is used. ``home`` is the namespace in which
    Simian Army itself runs, and defaults to this pod's namespace.

    Raises:
        UsageError: no cluster is configured.
    """
    settings = loaded.settings
    kubernetes = settings.platforms.kubernetes
    if kubernetes is None:
        raise UsageError("no cluster is configured: add platforms.kubernetes")
    return ClusterSettings(
        context=kubernetes.context,
        url=url,
        embedded=kubernetes.embedded,
        cluster_network=kubernetes.cluster_network,
        namespaces=kubernetes.namespaces,
        page_size=kubernetes.page_size,
        timeout=kubernetes.timeout.total_seconds(),
        zones=needs_zones(settings),
        exec=kubernetes.exec,
        search_configmaps=kubernetes.search_configmaps,
        read_all_namespaces=kubernetes.read_all_namespaces,
        own_defaults=ObjectDefaults(kubernetes.labels, kubernetes.annotations, kubernetes.proxy_pods.pull_secrets),
        proxy_pods=ProxyPodSettings(
            sidecar=kubernetes.proxy_pods.sidecar,
            toxiproxy=kubernetes.proxy_pods.toxiproxy,
            pull_secrets=kubernetes.proxy_pods.pull_secrets,
            hosts=kubernetes.proxy_pods.hosts,
            labels=kubernetes.labels,
        ),
        injector=kubernetes.injector.as_value(InjectorSettings),
        hog_image=kubernetes.hog_image,
        resilience=settings.resilience.as_settings(),
        marked=markable_kinds(settings, KUBERNETES),
        webhooks=settings.safety.protect_webhooks,
        pressure=any(probe.kind == "node_pressure" for probe in settings.safety.probes),
        rollouts=bool(settings.immune.after_rollout),
        rollback=settings.immune.rollback,
        reports=settings.observe.policy_reports,
        summaries=settings.observe.summaries,
        revisions=bool(settings.immune.after_rollout) or any(monkey.schedule.after for monkey in settings.monkeys),
        policies=bool(settings.safety.policies),
        counts_routes=bool(settings.counters and settings.counters.follows_routes),
        game_days=bool(settings.game_day_objects.monkeys),
        own=_own_names(settings, own_namespace() if home is None else home),
        keep=settings.safety.quorum.keep,
        floors=settings.safety.quorum.floors,
        uid_namespace=settings.personal.uid_namespace if settings.personal else KUBE_SYSTEM,
        is_personal=settings.personal is not None,
        is_restricted=settings.operators.restricted,
        fleet=settings.fleet,
        key=settings.key.get_secret_value().encode(),
    )


def only_namespaces(loaded: LoadedConfig) -> tuple[str, ...] | None:
    """Return the namespaces that the fleet is restricted to, or None if it reads all namespaces."""
    return needs_of(cluster_settings(loaded), configured_faults(loaded.settings, KUBERNETES)).confined


def needs_zones(settings: Settings) -> bool:
    """Return True if any selector or fault limit in the configuration refers to zones, regions or nodes."""
    budgets = (settings.safety.budget, *(monkey.budget for monkey in settings.monkeys))
    return (
        any(budget.per_zone is not None or budget.per_region is not None for budget in budgets)
        or any(monkey.select.placement for monkey in settings.monkeys)
        or any(monkey.segment and monkey.segment.zones for monkey in settings.monkeys)
    )


def _own_names(settings: Settings, home: str) -> OwnNames:
    default = home if is_in_cluster(settings) else ""
    return OwnNames(
        fleet=settings.fleet,
        lease=settings.leader.namespace or default,
        halt=settings.halt.namespace or default,
        records=settings.watchdog.namespace or default,
        configmap=settings.halt.configmap,
        creates_halt=settings.halt.is_shared,
    )
