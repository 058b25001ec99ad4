"""Find the Services that a pod template mentions, in its variables, arguments and ConfigMaps. No Secret is read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.errors import Forbidden
from simian_army.core.model import Json
from simian_army.core.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.resilience.discovery import Source
from simian_army.core.text import join_first
from simian_army.core.values import Value
from simian_army.platforms.kubernetes.facts import at, items_at
from simian_army.platforms.kubernetes.service_names import ServiceName, schemes_in, services_in
from simian_army.resilience.replicas.kubernetes.workload import Workload

MAX_CONFIG_MAPS = 50


class References(Value):
    """The names that may be Services, each with the first place that mentions it.

    ``forbidden`` has the names of the ConfigMaps that could not be searched, and ``schemes`` the scheme of each
    name that occurs in a URL.
    """

    services: Mapping[ServiceName, Source] = {}
    forbidden: Sequence[str] = ()
    schemes: Mapping[ServiceName, str] = {}

    def notes(self) -> Iterator[str]:
        """Yield a note if a ConfigMap could not be searched."""
        if self.forbidden:
            yield (
                f"Not searched for dependencies: ConfigMap {join_first(self.forbidden, 5)}. "
                "That needs permission to get configmaps."
            )


def read_references(port: KubernetesResiliencePort, workload: Workload) -> References:
    """Search the pod template, and the keys that it uses of each ConfigMap.

    Raises:
        PlatformError: a request failed for another reason than a missing permission.
    """
    config_maps = port.config_maps(workload.namespace, used_config_maps(workload.template)[:MAX_CONFIG_MAPS])
    return find_references(workload.template, workload.namespace, config_maps)


def used_config_maps(template: Json) -> list[str]:
    """Return the names of the ConfigMaps that a pod template refers to."""
    return list(dict.fromkeys(name for name, _ in _used_keys(template)))


def find_references(template: Json, namespace: str, config_maps: Mapping[str, Json | Forbidden]) -> References:
    """Search a pod template, and those of its ConfigMaps whose data is in ``config_maps``."""
    texts = list(_own_texts(template))
    for name, keys in _used_keys(template):
        if not isinstance(data := config_maps.get(name, {}), Forbidden):
            texts += [(Source("configmap", name), data.get(key)) for key in keys or data]
    services: dict[ServiceName, Source] = {}
    schemes: dict[ServiceName, str] = {}
    for source, text in texts:
        if isinstance(text, str):
            schemes.update(schemes_in(text, namespace))
            for service in services_in(text, namespace):
                services.setdefault(service, source)
    forbidden = [name for name, data in config_maps.items() if isinstance(data, Forbidden)]
    return References(services, forbidden, schemes)


def _containers(template: Json) -> Sequence[Json]:
    return (*items_at(template, "spec.containers"), *items_at(template, "spec.initContainers"))


def _own_texts(template: Json) -> Iterator[tuple[Source, object]]:
    for container in _containers(template):
        for variable in items_at(container, "env"):
            yield Source("environment", str(variable.get("name"))), variable.get("value")
        for word in (*(container.get("command") or ()), *(container.get("args") or ())):
            yield Source("argument", str(container.get("name"))), word


def _used_keys(template: Json) -> Iterator[tuple[str, Sequence[str]]]:
    """Yield the name of each ConfigMap that the template refers to, and the keys that it uses; none means all."""
    for container in _containers(template):
        for source in items_at(container, "envFrom"):
            if name := at(source, "configMapRef.name"):
                yield str(name), ()
        for variable in items_at(container, "env"):
            if name := at(variable, "valueFrom.configMapKeyRef.name"):
                yield str(name), (str(at(variable, "valueFrom.configMapKeyRef.key")),)
    volumes = items_at(template, "spec.volumes")
    for source in (*volumes, *(each for volume in volumes for each in items_at(volume, "projected.sources"))):
        if name := at(source, "configMap.name"):
            yield str(name), [str(each.get("key")) for each in items_at(source, "configMap.items")]
