"""Find the objects that a workload's tests rely on: the workload, its dependencies' Services, and their backends."""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.core.model.resilience.overlaps import Footprint
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Forbidden
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.services.declared_dependencies import (
    HOST_AND_PORT,
    MAX_LOOKUPS,
    declared_dependencies,
)
from simian_army.platforms.kubernetes.services.service_backends import read_endpoints
from simian_army.platforms.kubernetes.services.service_names import ServiceName, named_services

_POD_LABELS = "spec.template.metadata.labels"


def read_footprint(port: KubernetesResiliencePort, workload: Target, known: Iterable[str]) -> Footprint:
    """Return a workload's footprint, without the objects that we may not read.

    Its dependencies are the ``known`` ones, and the Services that its annotations or its pod template name.

    Raises:
        PlatformError: the cluster cannot be read.
    """
    footprint: dict[str, str] = {}
    for name, service in _read_services(port, workload, known):
        keys = (at(service, "metadata.uid"), f"{name.namespace}/Service/{name.name}", *_backends(port, name, service))
        footprint |= dict.fromkeys(keys, f"the dependency {name.namespace}/{name.name}")
    return footprint | {workload.group: "the workload"}


def _read_services(
    port: KubernetesResiliencePort, workload: Target, known: Iterable[str]
) -> Iterator[tuple[ServiceName, Json]]:
    namespace = workload.scope
    obj = port.get(workload) or {}
    template = at(obj, "spec.template") or {}
    declared = declared_dependencies(namespace, at(obj, ANNOTATIONS) or {}, at(template, ANNOTATIONS) or {})
    hosts = (each.partition(".") for each in (*declared, *known) if HOST_AND_PORT.fullmatch(each))
    listed = [ServiceName(rest or namespace, name) for name, _, rest in hosts if "." not in rest]
    names = dict.fromkeys([*listed, *sorted(named_services(template, namespace))])
    for local in port.list_namespace("service", namespace) if names else ():
        if (name := ServiceName(namespace, at(local, "metadata.name"))) in names:
            yield name, local
    for name in [each for each in names if each.namespace != namespace][:MAX_LOOKUPS]:
        with suppress(Forbidden):  # any word with a dot looks like a Service in another namespace
            if service := port.find_by_name("service", *name):
                yield name, service


def _backends(port: KubernetesResiliencePort, name: ServiceName, service: Json) -> Iterator[str]:
    """Yield the IDs of the pods behind a Service, and the names of their groups."""
    if not (selector := at(service, "spec.selector")):
        with suppress(Forbidden):
            yield from read_endpoints(port, {name: service}).get(name, ())
        return
    scopes = (at(service, "metadata.namespace"),)
    with suppress(Forbidden):
        for pod in port.find(Selector("pod", scopes, ",".join(f"{key}={value}" for key, value in selector.items()))):
            yield from filter(None, (pod.id, pod.group))
    for kind in ("deployment", "statefulset"):  # the fault may have left no running pod
        with suppress(Forbidden):
            owners = port.find(Selector(kind, scopes, facts=(_POD_LABELS,)))
            yield from (each.group for each in owners if selecting_services([service], each.facts[_POD_LABELS] or {}))
