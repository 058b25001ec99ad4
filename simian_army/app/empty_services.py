"""Read whether a workload's Services have any ready pod."""

from collections.abc import Sequence
from datetime import timedelta

from simian_army.core.evidence.service_outages import EmptyService
from simian_army.core.model.entities import Json, Selector
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.pods import pod_group
from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.core.model.targets import group_as_target
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.platforms.kubernetes.counted_workloads import read_manifest
from simian_army.platforms.kubernetes.objects.facts import at, items_at, ready
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.workloads.workload_facts import is_for_clients


def find_empty_service(cluster: Kubernetes, max_tolerance: timedelta | None, group: str) -> EmptyService | None:
    """Return a Service that selects all of a workload's pods, and has no ready pod of any workload.

    A Service that selects only some, such as a database's primary, may be meant to be empty for a while.

    Raises:
        PlatformError: the cluster could not be read.
    """
    namespace = group_as_target(group).scope
    pods = cluster.find(Selector("pod", (namespace,)))
    own = [pod for pod in pods if pod_group(pod) == group and not pod.facts.get("made")]
    if not own:
        return None

    manifest = read_manifest(cluster, own[0])
    services: Sequence[Json] = cluster.list_namespace("service", namespace)
    template_labels = at(manifest, "spec.template.metadata.labels")
    for labels in filter(None, (template_labels, *(pod.labels for pod in own))):
        services = selecting_services(services, labels)
    empty = sorted(str(at(service, "metadata.name")) for service in services if _is_empty(cluster, service))
    if not empty:
        return None
    limits = limits_of_workload(manifest, max_tolerance)
    tolerance = limits.tolerance if limits.may_relax else None
    return EmptyService(f"{namespace}/{empty[0]}", tolerance or 0.0)


def _is_empty(cluster: Kubernetes, service: Json) -> bool:
    ports = items_at(service, "spec.ports")
    is_only_for_metrics = bool(ports) and not any(map(is_for_clients, ports))
    if is_only_for_metrics or at(service, "spec.publishNotReadyAddresses"):
        return False
    query = selector_to_query({"matchLabels": at(service, "spec.selector")})
    backends = cluster.list_namespace("pod", at(service, "metadata.namespace"), query)
    return not any(ready(pod) and not at(pod, "metadata.deletionTimestamp") for pod in backends)
