"""Send test requests to a pod that is cut off from a dependency, and to one of its siblings as a control.

Through the Service, the other pods would dilute the effect, and hide it once the pod turns unready.
"""

from collections.abc import Iterator
from datetime import timedelta
from functools import partial

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.services import named_ports_of, resolve_port
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.request_stream import MIN_RATE, RequestSource
from simian_army.platforms.kubernetes.objects.facts import at, items_at, ready
from simian_army.platforms.kubernetes.objects.siblings import find_siblings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import REQUEST, ServiceAddress, find_workload_address
from simian_army.safety.probes.traffic import ServiceClient, reachable


class PodClient(ServiceClient):
    """Sends requests to one pod's own address. The address's ``name`` describes that pod's part in the fault."""

    @property
    def name(self) -> str:
        """The name under which this pod appears in results. It has no pod name, so that a retest can match it."""
        return self.address.name


def find_pod_traffic(
    cluster: Kubernetes, clock: Clock, target: Target, max_tolerance: timedelta | None
) -> Iterator[RequestSource | Reason]:
    """Yield a ``RequestSource`` for the target pod and for a sibling, or the reason why they get no requests."""
    workload, service = find_workload_address(cluster, target, target)
    if isinstance(service, Reason):
        yield replace(service, text=f"{target.group}: {service}")
        return
    if not service.path and service.other_protocol:
        yield Reason(
            Code.NO_SERVICE, f"{target.group}: it speaks {service.other_protocol}, so it gets no test requests"
        )
        return
    if not service.path:
        yield Reason(Code.NO_ROUTE, f"{target.group}: it has no {REQUEST} annotation")
        return
    try:
        pod = cluster.get(target) or {}
        siblings = list(filter(ready, find_siblings(cluster, pod)))
        services = cluster.list_namespace("service", target.scope)
    except SimianError as error:
        yield Reason(Code.UNREADABLE, f"{target.group}: {error}")
        return

    name = service.name.partition("/")[2]
    ports = [port for each in services if at(each, "metadata.name") == name for port in items_at(each, "spec.ports")]
    port = next((port for port in ports if port["port"] == service.port), {})
    limits = limits_of_workload(workload, max_tolerance)

    own = reachable(_address_of(pod, port, replace(service, name=f"the cut-off pod of {target.group}")), cluster)
    if isinstance(own, Reason):
        yield replace(own, text=f"{target.group}: {own}")
        return
    # Requests may wait for the dependency, so a long timeout times them, and a low rate leaves the pod's workers free.
    client = PodClient(own, clock, shortest_timeout=HANG, limits=replace(limits, tolerance=None))
    yield replace(
        client.source(target.group), rate=MIN_RATE, is_cut_off=True, has_left=partial(_has_left, cluster, pod)
    )

    for sibling in siblings[:1]:
        other = reachable(_address_of(sibling, port, replace(service, name=f"another pod of {target.group}")), cluster)
        if isinstance(other, Reason):
            yield other
        else:
            source = PodClient(other, clock, limits=limits).source(target.group)
            yield replace(source, has_left=partial(_has_left, cluster, sibling))


def _has_left(cluster: Kubernetes, pod: Json) -> bool:
    """Return True if a pod is being deleted, or is gone. If it cannot be read, its failures still count."""
    try:
        current = cluster.find_by_name("pod", at(pod, "metadata.namespace"), at(pod, "metadata.name")) or {}
    except SimianError:
        return False
    is_same_pod = at(current, "metadata.uid") == at(pod, "metadata.uid")  # a StatefulSet reuses the name
    has_ended = at(current, "status.phase") in ("Failed", "Succeeded")
    return not is_same_pod or has_ended or bool(at(current, "metadata.deletionTimestamp"))


def _address_of(pod: Json, service_port: Json, service: ServiceAddress) -> ServiceAddress | Reason:
    address = at(pod, "status.podIP")
    number = resolve_port(service_port, named_ports_of(pod)) if service_port else None
    if not (address and number):
        return Reason(Code.NO_SERVICE, "the pod has no address, or lacks its Service's port")
    return replace(service, ip=address, port=number)
