"""Manage Simian Army's own objects in a cluster: its Deployments, Lease, halt ConfigMap and Secrets."""

from functools import partial
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Gone, PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.auth import login
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import decode_object
from simian_army.platforms.kubernetes.api.kinds import CONFIGMAP, KINDS, LEASE, POD, SECRET
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations


class OwnLease(Value):
    """Reads and writes the Lease that agents use for leader election.

    It has its own connections, so that slow list requests never delay a renewal.

    Every method may raise ``Forbidden`` or ``PlatformError``. Methods that write may also raise ``Refused``,
    ``Conflict`` or ``Unknown``.
    """

    client: KubernetesClient

    @classmethod
    def connect(cls, settings: ClusterSettings, clock: Clock) -> OwnLease:
        """Load the credentials named in the settings. The connection is opened by the first request.

        Raises:
            ConfigError, PlatformError: the kubeconfig context or API server URL is missing or unusable.
        """
        return cls(KubernetesClient(partial(login, settings), settings.timeout, clock, settings.own_defaults))

    def get_lease(self, namespace: str, name: str) -> dict[str, Any] | None:
        """Return a Lease as JSON; None if there is none."""
        try:
            return self._send(Call("get", LEASE, namespace, name))
        except Gone:
            return None

    def create_lease(self, namespace: str, lease: Json) -> None:
        """Create a Lease. Raise ``Conflict`` if it already exists."""
        self.client.act(Call("create", LEASE, namespace, body=lease))

    def replace_lease(self, lease: Json) -> dict[str, Any]:
        """Replace a Lease if its UID and resourceVersion are unchanged, and return the updated Lease.

        Raises:
            Conflict, Gone: the Lease was changed or deleted, and nothing was replaced.
        """
        metadata = lease["metadata"]
        return self._send(Call("update", LEASE, metadata["namespace"], metadata["name"], body=lease))

    def _send(self, call: Call) -> dict[str, Any]:
        # reads are not retried either: callers have a deadline and poll
        lease = decode_object(self.client.host, call, self.client.act(call))
        if not isinstance(lease.get("metadata"), dict):
            raise PlatformError(f"{self.client.host}: {call}: the response has no metadata; is the URL correct?")
        return lease


_DEPLOYMENT = KINDS["deployment"]


class OwnObjects(Value):
    """Stops and removes Simian Army's own objects during an uninstall. Objects that do not exist are ignored."""

    lists: ObjectLists

    def halt(self, namespace: str, name: str, reason: str) -> None:
        """Halt the fleet by annotating the halt ConfigMap, which is created if necessary."""
        HaltAnnotations(self.lists.client).set(namespace, name, reason)

    def stop(self, namespace: str, deployment: str) -> None:
        """Scale a Deployment to 0."""
        change = {"spec": {"replicas": 0}}
        self._act_unless_gone(Call("patch", _DEPLOYMENT, namespace, deployment, body=change, merge=True))

    def pods(self, namespace: str, deployment: str) -> list[str]:
        """Return the names of a Deployment's remaining pods, including terminating ones."""
        obj = self.lists.client.read_object(Call("get", _DEPLOYMENT, namespace, deployment))
        if obj is None:
            return []
        query = (("labelSelector", selector_to_query(at(obj, "spec.selector"))),)
        return [
            entry.metadata.name for entry in self.lists.all(Call("list", POD, namespace, query=query, partial=True))
        ]

    def remove_lease(self, namespace: str, name: str) -> None:
        """Delete a Lease."""
        self._act_unless_gone(Call("delete", LEASE, namespace, name))

    def remove_halt(self, namespace: str, name: str) -> None:
        """Delete the halt ConfigMap."""
        self._act_unless_gone(Call("delete", CONFIGMAP, namespace, name))

    def _act_unless_gone(self, call: Call) -> None:
        try:
            self.lists.client.act(call)
        except Gone:
            return


class OwnSecrets(Value):
    """Reads and writes Simian Army's own Secrets, and never logs their contents. Implements ``SecretsPort``."""

    lists: ObjectLists

    def get_secret(self, namespace: str, name: str) -> dict[str, Any] | None:
        return self.lists.client.read_object(Call("get", SECRET, namespace, name))

    def list_secrets(self, namespace: str, labels: str) -> list[dict[str, Any]]:
        call = Call("list", SECRET, namespace, query=(("labelSelector", labels),))
        return [entry.whole for entry in self.lists.all(call) if entry.whole]

    def create_secret(self, namespace: str, secret: Json) -> None:
        self.lists.client.act(Call("create", SECRET, namespace, body=secret))

    def patch_secret(self, namespace: str, name: str, change: Json) -> None:
        self.lists.client.act(Call("patch", SECRET, namespace, name, body=change, merge=True))

    def delete_secret(self, namespace: str, name: str) -> None:
        try:
            self.lists.client.act(Call("delete", SECRET, namespace, name))
        except Gone:
            return
        except (PlatformError, Refused) as error:  # it still exists, so the error must not count as a refusal
            raise PlatformError(f"the Secret {namespace}/{name} could not be deleted: {error}") from error
