"""Write the Compose files of the sidecar and the test container, which Compose reads from its standard input."""

from collections.abc import Collection, Iterable
from typing import Any

import msgspec

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.names import TEST_VARIABLE
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.compose.dependencies import ComposeRedirect
from simian_army.features.resilience.replicas.compose.service import ComposeService
from simian_army.features.resilience.replicas.harness_command import COMPOSE_MODULES, harness_command
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK

LABEL = "simian-army.io/test"

_NOBODY = "65534:65534"
_FOR_SIDECAR = ("dns", "dns_opt", "dns_search", "external_links")
_NETWORK_SETTINGS = ("networks", "ports", "expose", "links", "extra_hosts", "hostname", "domainname", "mac_address")
"""Docker rejects these in a shared network namespace. Other containers could also resolve a ``hostname``."""

_PROJECT_SETTINGS = ("build", "depends_on", "develop", "profiles", "scale", "label_file", "pre_stop")
"""The Compose settings that the test container does not get. A shutdown test therefore runs no ``pre_stop`` hook."""


class Documents(Value):
    """The files of a temporary ``project``. Everything that they create has the ``LABEL`` with the project's name.

    ``login_port`` is the container's port that a login command needs to reach, or 0.
    """

    service: ComposeService
    project: str
    is_worker: bool = False
    login_port: int = 0

    @property
    def sidecar_name(self) -> str:
        """The name of the sidecar's container."""
        return f"{self.project}-sidecar"

    @property
    def container_name(self) -> str:
        """The name of the test container."""
        return f"{self.project}-app"

    def sidecar(self, image: str, redirect: ComposeRedirect | None) -> bytes:
        """Return the sidecar's file. It joins the service's networks without its aliases and fixed addresses."""
        networks = self._resources("networks", self.service.definition.networks, self.service.inventory.networks)
        settings = {
            **{key: self._original[key] for key in _FOR_SIDECAR if key in self._original},
            "image": image,
            "entrypoint": harness_command(*COMPOSE_MODULES),
            "networks": list(networks),
            "extra_hosts": [f"{name}:{address}" for name, address in self._hosts(redirect)],
            "sysctls": self._sysctls(for_network=True),
            "stdin_open": True,
            "logging": {"driver": "none"},
            "user": _NOBODY,
            "read_only": True,
            "cap_drop": ["ALL"],
            "security_opt": ["no-new-privileges"],
        }
        if self.login_port:
            settings["ports"] = [f"{LOOPBACK}::{self.login_port}"]  # the engine chooses a free port
        return self._encode(self.sidecar_name, settings, networks=networks)

    def container(self, redirect: ComposeRedirect | None) -> bytes:
        """Return the test container's file."""
        service = self.service
        dropped = (*_FOR_SIDECAR, *_NETWORK_SETTINGS, *_PROJECT_SETTINGS)
        marker = {} if self.is_worker else {TEST_VARIABLE: "1"}  # a worker would switch its consumer off
        settings: dict[str, Any] = {
            **{key: value for key, value in self._original.items() if key not in dropped},
            "image": service.image.id,
            "environment": {**service.definition.environment, **marker},
            "network_mode": f"container:{self.sidecar_name}",
            "sysctls": self._sysctls(for_network=False),
            "ulimits": self._ulimits(),
            "deploy": {"resources": service.definition.deploy.get("resources", {})},
            "logging": {"driver": "json-file"},
        }
        if redirect and redirect.command:
            settings["entrypoint"] = redirect.command.words
            settings["command"] = []
            settings["environment"] |= redirect.command.environment
        mounted = (each.source for each in service.definition.volumes if each.type == "volume" and each.source)
        return self._encode(
            self.container_name,
            settings,
            volumes=self._resources("volumes", mounted, service.inventory.volumes),
            secrets=service.project.document.get("secrets", {}),
            configs=service.project.document.get("configs", {}),
        )

    @property
    def _original(self) -> Json:
        settings: Json = self.service.project.document["services"][self.service.name]
        return settings

    def _hosts(self, redirect: ComposeRedirect | None) -> list[tuple[str, str]]:
        service = self.service
        links = service.definition.link_aliases
        own_names = (name for name in service.names_of(service.name) if name not in dict(service.definition.hosts))
        usual = [
            *((name, LOOPBACK) for name in own_names),  # or else its health check might reach the user's container
            *((alias, address) for alias, other in links.items() for address in service.addresses_of(other)),
            *service.definition.hosts,
        ]
        redirected = redirect.hosts if redirect else ()
        return [*redirected, *(each for each in dict.fromkeys(usual) if each[0] not in dict(redirected))]

    def _sysctls(self, *, for_network: bool) -> Json:
        sysctls = self._original.get("sysctls", {})
        return {name: value for name, value in sysctls.items() if name.startswith("net.") == for_network}

    def _ulimits(self) -> Json:
        """Restore the limits of 0, which Compose omits from its output but requires in its input."""
        limits = self._original.get("ulimits", {})
        return {
            name: {"soft": 0, "hard": 0} | each if isinstance(each, dict) else each for name, each in limits.items()
        }

    def _resources(self, section: str, keys: Iterable[str], existing: Collection[str]) -> Json:
        """Refer to the networks or volumes that exist, and declare a temporary one in place of each other one."""
        resources = {}
        for key in keys:
            original = self.service.project.document[section][key]
            if original.get("external") or original["name"] in existing:
                resources[key] = {"name": original["name"], "external": True}
            else:
                resources[key] = {**original, "name": f"{self.project}_{key}", "labels": {LABEL: self.project}}
                resources[key].pop("ipam", None)  # parallel replicas cannot all have the same subnet
        return resources

    def _encode(self, name: str, settings: Json, **sections: Json) -> bytes:
        common = {
            "container_name": name,
            "labels": {LABEL: self.project},  # with the service's labels, a proxy such as Traefik would route to it
            "pull_policy": "never",
            "restart": "no",
            "healthcheck": {"disable": True},
        }
        return msgspec.json.encode({"services": {name: {**settings, **common}}, **sections}).replace(b"$", b"$$")
