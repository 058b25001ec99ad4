"""Use the discovery API to look up a kind's API path from its name."""

import threading
from typing import Any
from urllib.parse import quote

from msgspec import Struct, field

from simian_army.core.util.errors import PlatformError
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import KINDS, Kind
from simian_army.platforms.kubernetes.api.request import Call

KEPT = 30.0
"""How long to cache the list of API groups, in seconds."""


class Catalog(Struct):
    """Looks up Kubernetes resource kinds by API group and name, and caches successful lookups."""

    client: KubernetesClient
    _known: dict[tuple[str, str], Kind] = field(default_factory=dict)
    _groups: tuple[float, dict[str, list[str]]] = field(default=(float("-inf"), {}))
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        self._known = {(kind.group, kind.name): kind for kind in KINDS.values() if not kind.optional}

    def find(self, api_version: str, name: str) -> Kind | None:
        """Look up the kind ``name`` through the discovery API, or return None if it is not installed.

        The result uses an API version that the server supports, which may differ from ``api_version``.

        Raises:
            Forbidden, PlatformError: the discovery API cannot be read.
        """
        group, _, version = api_version.rpartition("/")
        with self._lock:
            known = self._known.get((group, name))
            if known is None:
                known = self._discover(group, version, name)
            if known is not None:
                self._known[group, name] = known
            return known

    def serves(self, kind: Kind) -> bool:
        """Return whether a kind is installed.

        Checking for its API group is not enough, because Argo CD and Argo Rollouts share a group.

        Raises:
            Forbidden, PlatformError: the discovery API cannot be read.
        """
        return kind.group in self.groups() and self.find(kind.api_version, kind.name) is not None

    def groups(self) -> dict[str, list[str]]:
        """Return the versions of each served API group, with the preferred version first.

        The result is cached for 30 s.

        Raises:
            Forbidden, PlatformError: the discovery API cannot be read.
        """
        read_at, known = self._groups
        if self.client.clock.monotonic() - read_at >= KEPT:
            groups = self._read("apis").get("groups")
            if not isinstance(groups, list):
                raise PlatformError(f"{self.client.host}: /apis does not list API groups; is the URL correct?")
            known = {str(group["name"]): _versions(group) for group in groups if isinstance(group, dict)}
            self._groups = self.client.clock.monotonic(), known
        return known

    def _discover(self, group: str, version: str, name: str) -> Kind | None:
        found = self._find_in_version(group, version, name)
        if found is not None or not group:
            return found
        # the owner reference may name a version that is no longer served
        preferred = self._read("apis", group).get("preferredVersion")
        other = preferred.get("version") if isinstance(preferred, dict) else None
        return self._find_in_version(group, other, name) if isinstance(other, str) and other != version else None

    def _find_in_version(self, group: str, version: str, name: str) -> Kind | None:
        resources = self._read(*(("apis", group) if group else ("api",)), version).get("resources")
        for resource in resources if isinstance(resources, list) else ():
            if isinstance(resource, dict) and resource.get("kind") == name and "/" not in str(resource.get("name")):
                return Kind(group, version, str(resource["name"]), name, namespaced=bool(resource.get("namespaced")))
        return None

    def _read(self, *parts: str) -> dict[str, Any]:
        path = "".join(f"/{quote(part, safe='')}" for part in parts)  # the parts come from untrusted objects
        return self.client.read_object(Call("get", path=path)) or {}


def _versions(group: dict[str, Any]) -> list[str]:
    """Return the versions of an API group, the preferred one first."""
    found = (group.get("preferredVersion"), *(group.get("versions") or ()))
    return list(dict.fromkeys(str(entry["version"]) for entry in found if isinstance(entry, dict)))
