"""Distinguish a pod's application container from its sidecars, and restrict our own containers."""

from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.fields import at, items_at

DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"

MESH_PROXIES = ("istio-proxy", "linkerd-proxy", "kuma-sidecar", "consul-dataplane")
"""The names of the containers that service meshes inject."""

KNOWN_SIDECARS = (*MESH_PROXIES, "cloud-sql-proxy", "cloudsql-proxy", "daprd", "gke-gcsfuse-sidecar", "vault-agent")
"""Names such as ``envoy`` or ``nginx`` are left out, because those containers may be the application."""


def restricted_context() -> dict[str, Any]:
    """Return the ``securityContext`` settings that all our unprivileged containers share."""
    return {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }


def native_sidecars(pod: Json) -> list[dict[str, Any]]:
    """Return the init containers that keep running alongside the application."""
    return [each for each in items_at(pod, "spec.initContainers") if each.get("restartPolicy") == "Always"]


def long_running_containers(pod: Json) -> list[dict[str, Any]]:
    """Return a pod's regular containers, followed by its native sidecars."""
    return [*items_at(pod, "spec.containers"), *native_sidecars(pod)]


def default_container(pod: Json) -> str:
    """Return the name of the regular container that most likely runs the application.

    As in kubectl, an annotation that names a missing container is ignored.
    """
    names = [str(container.get("name")) for container in items_at(pod, "spec.containers")]
    annotated = (at(pod, "metadata.annotations") or {}).get(DEFAULT_CONTAINER)
    if annotated in names:
        return str(annotated)
    applications = [name for name in names if name not in KNOWN_SIDECARS]
    return next(iter(applications or names), "")
