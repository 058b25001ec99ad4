"""Write Kubernetes Events, which users can see with `kubectl describe` and `kubectl get events`."""

from datetime import UTC
from typing import Any

from simian_army.core.model.targets import ObjectReference
from simian_army.core.plugins.ports.kubernetes import ObjectEvent
from simian_army.core.util.errors import Conflict
from simian_army.core.util.patterns import Scopes
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import EVENT, find_kind
from simian_army.platforms.kubernetes.api.request import Call

REPORTER = "simian-army"

WITHOUT_NAMESPACE = "default"
"""The namespace for Events about nodes and other cluster-scoped objects."""


def write_event(client: KubernetesClient, namespaces: tuple[str, ...], event: ObjectEvent) -> None:
    """Create an Event unless one with this name exists. Events outside the configured ``namespaces`` are dropped.

    Raises:
        Forbidden, Refused, PlatformError: the Event was not created.
        Unknown: there was no response.
    """
    about = _completed(event.about)
    namespace = about.namespace or WITHOUT_NAMESPACE
    if namespace not in Scopes((namespaces,)):
        return
    try:
        client.act(Call("create", EVENT, namespace, body=_manifest(event, about, namespace)))
    except Conflict:
        return


def _completed(about: ObjectReference) -> ObjectReference:
    """Complete an object reference that has no API version, so that it can be used in an Event.

    For example, Simian Army's kind name ``pod`` becomes the kind ``Pod`` with the API version ``v1``.
    """
    if about.api_version:
        return about
    kind = find_kind(about.kind)
    namespace = about.namespace if kind.namespaced else ""
    return about._replace(api_version=kind.api_version, kind=kind.name, namespace=namespace)


def _manifest(event: ObjectEvent, about: ObjectReference, namespace: str) -> dict[str, Any]:
    at = event.at.astimezone(UTC)
    seconds = f"{at:%Y-%m-%dT%H:%M:%SZ}"
    involved = {"apiVersion": about.api_version, "kind": about.kind, "name": about.name, "uid": about.uid}
    return {
        "apiVersion": EVENT.api_version,
        "kind": EVENT.name,
        "metadata": {"name": event.name, "namespace": namespace},
        "involvedObject": {**involved, **({"namespace": about.namespace} if about.namespace else {})},
        "type": "Warning" if event.is_warning else "Normal",
        "reason": event.reason,
        "message": event.message,
        "action": event.reason,
        "reportingComponent": REPORTER,
        "reportingInstance": event.reporter,
        # some tools sort by the old fields, others by the new one
        "source": {"component": REPORTER},
        "eventTime": f"{at:%Y-%m-%dT%H:%M:%S.%fZ}",
        "firstTimestamp": seconds,
        "lastTimestamp": seconds,
        "count": 1,
    }
