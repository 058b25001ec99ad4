"""Find the Services that a pod template mentions, in its variables, arguments and ConfigMaps. No Secret is read."""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.discovery import Source
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.objects.pod_settings import pod_settings
from simian_army.platforms.kubernetes.services.service_names import ServiceName, schemes_in, services_in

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


def find_references(template: Json, namespace: str, config_maps: Mapping[str, Json | Forbidden]) -> References:
    """Search a pod template, and those of its ConfigMaps whose data is in ``config_maps``."""
    readable = {name: data for name, data in config_maps.items() if not isinstance(data, Forbidden)}
    services: dict[ServiceName, Source] = {}
    schemes: dict[ServiceName, str] = {}
    for setting in pod_settings(template, readable):
        schemes.update(schemes_in(setting.text, namespace))
        for service in services_in(setting.text, namespace):
            services.setdefault(service, Source(setting.kind, setting.name))
    forbidden = [name for name, data in config_maps.items() if isinstance(data, Forbidden)]
    return References(services, forbidden, schemes)
