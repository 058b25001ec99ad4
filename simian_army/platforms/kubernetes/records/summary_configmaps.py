"""Write and delete the ConfigMaps in which a fleet publishes a summary of each namespace."""

from datetime import datetime

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import Gone
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import CONFIGMAP, NAMESPACE
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import summary_name
from simian_army.platforms.kubernetes.objects.facts import at

SUMMARY_LABEL = "simian-army/summary"
"""The label by which readers find the ConfigMaps, since they do not know the fleet's name, which is its value."""

SUMMARY_KEY = "summary.json"
UPDATED_KEY = "updated"

_APPLY_OPTIONS = (("fieldManager", "simian-army"), ("force", "true"))  # force overwrites a tenant's edits


class SummaryConfigMaps(Value):
    """One fleet's summary ConfigMaps. ``patterns`` selects the namespaces that the fleet manages.

    Every method may raise ``PlatformError``, and methods that write may also raise ``Refused``.
    """

    lists: ObjectLists
    fleet: str
    patterns: tuple[str, ...]

    def namespaces(self) -> list[str]:
        """Return the namespaces that get a summary."""
        scopes = Scopes((self.patterns,))
        if (exact := scopes.exact()) is not None:
            return list(exact)
        namespaces = [entry.metadata for entry in self.lists.all(Call("list", NAMESPACE, partial=True))]
        return sorted(scopes.among(namespace.name for namespace in namespaces if not namespace.deletion_timestamp))

    def publish(self, namespace: str, summary: str, now: datetime) -> None:
        """Write a namespace's summary, unless its ConfigMap already has exactly this text.

        This uses server-side apply, because RBAC cannot limit a POST to one name.
        """
        client = self.lists.client
        name = summary_name(self.fleet)
        stored = client.read_object(Call("get", CONFIGMAP, namespace, name), retry=False)
        if stored and self._is_current(stored, summary):
            return
        labels = {"app.kubernetes.io/managed-by": "simian-army", SUMMARY_LABEL: self.fleet}
        configmap = {
            "apiVersion": CONFIGMAP.api_version,
            "kind": CONFIGMAP.name,
            "metadata": {"name": name, "namespace": namespace, "labels": labels},
            "data": {SUMMARY_KEY: summary, UPDATED_KEY: now.isoformat(timespec="seconds")},
        }
        body = client.defaults.add_to(configmap)
        client.act(Call("patch", CONFIGMAP, namespace, name, query=_APPLY_OPTIONS, body=body, apply=True))

    def remove(self) -> None:
        """Delete the ConfigMap in every namespace."""
        run_in_parallel(self._delete, self.namespaces())

    def _is_current(self, stored: Json, summary: str) -> bool:
        labels = at(stored, "metadata.labels") or {}
        data = stored.get("data") or {}
        return labels.get(SUMMARY_LABEL) == self.fleet and data.get(SUMMARY_KEY) == summary and UPDATED_KEY in data

    def _delete(self, namespace: str) -> None:
        try:
            self.lists.client.act(Call("delete", CONFIGMAP, namespace, summary_name(self.fleet)))
        except Gone:
            return
