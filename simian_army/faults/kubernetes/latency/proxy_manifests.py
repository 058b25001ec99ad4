"""Manifests for the proxy pods' Deployment and PodDisruptionBudget."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import restricted_context
from simian_army.core.model.targets import OPT_OUT
from simian_army.core.plugins.ports.kubernetes import ProxyPodSettings
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.faults.kubernetes.common.objects import items_at
from simian_army.faults.kubernetes.common.pods import USER
from simian_army.sidecar.proxy_pod.messages import (
    ANNOTATIONS_FILE,
    FOLDER,
    READY_PROBE,
    SPEC_VARIABLE,
    ProxySpec,
    listening_probe,
)

COUNT = 2
"""The number of proxy pods, chosen so that no pod is a single point of failure for the Service."""

CONTROLLER = "sidecar"
"""The name of the controller's container. It is the same in the pods of earlier releases, whose logs we also read."""

_FORWARDER = "forwarder"
_TOXIPROXY = "toxiproxy"
_FIRST_FREE_PORT = 1024  # only root may listen on lower ports
_SPARE_SECONDS = 15  # for the last measurement, before and after open connections are drained

_NO_MESH_LABELS = {"sidecar.istio.io/inject": "false", "kuma.io/sidecar-injection": "disabled"}
_NO_MESH_ANNOTATIONS = {"linkerd.io/inject": "disabled"}
"""Annotations that stop a service mesh from injecting its sidecar in namespaces where injection is the default."""

_MOVABLE = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}
"""The annotation that lets the cluster autoscaler evict a proxy pod even though the pod has a local volume."""

TAKEN_LABELS = frozenset({*MANAGED, OPT_OUT, *_NO_MESH_LABELS, "pod-template-hash"})
"""Labels that are always set on proxy pods, and whose values cannot be overridden."""

_NOT_WINDOWS = {
    "nodeSelectorTerms": [
        {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "NotIn", "values": ["windows"]}]}
    ]
}
"""Our images need Linux, but a Windows backend's tolerations would admit the proxy pods to its nodes."""

_specs = create_decoder(ProxySpec)


class ProxyPodPlan(Value):
    """The configuration of a fault's proxy pods.

    ``named_ports`` maps container port names to port numbers, and ``user`` is the UID that the pods run as.
    """

    spec: ProxySpec
    named_ports: Mapping[str, int]
    user: int = USER
    tolerations: Sequence[Json] = ()


def pod_labels(selector: Json, settings: ProxyPodSettings) -> dict[str, str]:
    """Return the labels of the proxy pods that have this selector."""
    return {**settings.labels, **MANAGED, **selector, OPT_OUT: "true", **_NO_MESH_LABELS}


def tolerations_of(backends: Sequence[Json]) -> list[Json]:
    """Return the distinct tolerations of the Service's pods, so that proxy pods can run wherever those can.

    Tolerations for node conditions are omitted: a DaemonSet's would let proxy pods start on a cordoned or failing node.
    """
    tolerations = list[Json]()
    for pod in backends:
        for toleration in items_at(pod, ("spec", "tolerations")):
            is_for_condition = str(toleration.get("key")).startswith("node.kubernetes.io/")
            if not is_for_condition and toleration not in tolerations:
                tolerations.append(toleration)
    return tolerations


def deployment(metadata: Json, labels: Json, plan: ProxyPodPlan, settings: ProxyPodSettings) -> dict[str, Any]:
    """Return the manifest of the proxy Deployment.

    The pods inherit the annotations in ``metadata``. The Deployment uses ``labels`` as its pod selector.
    """
    pod_metadata = {
        "labels": pod_labels(labels, settings),
        "annotations": {**metadata["annotations"], **_NO_MESH_ANNOTATIONS, **_MOVABLE},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": dict(metadata),
        "spec": {
            "replicas": COUNT,
            "selector": {"matchLabels": dict(labels)},
            "template": {"metadata": pod_metadata, "spec": _pod_spec(labels, plan, settings)},
        },
    }


def pod_of(manifest: Json) -> dict[str, Any]:
    """Build a Pod from the Deployment's template, for validation in a dry run.

    The Pod gets a placeholder owner reference, because some admission policies reject pods that have no owner.
    """
    template = manifest["spec"]["template"]
    metadata = manifest["metadata"]
    name = metadata["name"]
    namespace = metadata["namespace"]
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
    metadata = {**template["metadata"], "name": name, "namespace": namespace, "ownerReferences": [owner]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def disruption_budget(metadata: Json, labels: Json) -> dict[str, Any]:
    """Return the PodDisruptionBudget that keeps one proxy pod running if both pods' nodes are drained."""
    spec = {"minAvailable": 1, "selector": {"matchLabels": dict(labels)}}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": dict(metadata), "spec": spec}


def spec_of(pod: Json) -> ProxySpec | None:
    """Return the spec that a pod's controller was given, or None if it cannot be read."""
    variables = [
        variable.get("value", "")
        for container in pod["spec"]["containers"]
        for variable in container.get("env") or ()
        if variable.get("name") == SPEC_VARIABLE
    ]
    try:
        return _specs.decode(variables[0]) if variables else None
    except msgspec.DecodeError:
        return None


def _pod_spec(labels: Json, plan: ProxyPodPlan, settings: ProxyPodSettings) -> dict[str, Any]:
    security: dict[str, Any] = {
        "runAsNonRoot": True,
        "runAsUser": plan.user,
        "runAsGroup": USER,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    lowest = min(port.listen for port in plan.spec.ports)
    if lowest < _FIRST_FREE_PORT:  # one of the sysctls that Pod Security `restricted` allows
        security["sysctls"] = [{"name": "net.ipv4.ip_unprivileged_port_start", "value": str(lowest)}]
    return {
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": int(plan.spec.drain) + _SPARE_SECONDS,
        "securityContext": security,
        "imagePullSecrets": [{"name": name} for name in settings.pull_secrets],
        "tolerations": list(plan.tolerations),
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": _NOT_WINDOWS}},
        "topologySpreadConstraints": [
            {
                "maxSkew": 1,
                "topologyKey": "kubernetes.io/hostname",
                "whenUnsatisfiable": "DoNotSchedule",
                # otherwise an unschedulable node would prevent the second pod from starting
                "nodeTaintsPolicy": "Honor",
                "labelSelector": {"matchLabels": dict(labels)},
            }
        ],
        # native sidecars stop after the main container, in reverse order, so each can rely on the earlier ones
        "initContainers": [
            {**container, "restartPolicy": "Always"}
            for container in (_forwarder(settings.sidecar, plan.spec), _toxiproxy(settings.toxiproxy))
        ],
        "containers": [_controller(settings.sidecar, plan)],
        "volumes": [
            {"name": "orders", "downwardAPI": {"items": [_annotations_file()]}},
            {"name": "memory", "emptyDir": {"sizeLimit": "1Mi"}},
        ],
    }


def _forwarder(image: str, spec: ProxySpec) -> dict[str, Any]:
    return {
        "name": _FORWARDER,
        "image": image,
        "command": ["python", "-m", "simian_army.sidecar.forwarder"],
        "env": [_variable(spec)],
        # After each start, the pod stays unready and gets no connections until the forwarder is listening.
        "startupProbe": {
            "exec": {"command": list(listening_probe(spec.ports))},
            "periodSeconds": 1,
            "timeoutSeconds": 5,
            "failureThreshold": 60,
        },
        "resources": _resources("50m", "32Mi", "1", "256Mi"),
        "securityContext": restricted_context(),
        "volumeMounts": [{"name": "memory", "mountPath": FOLDER}],
    }


def _toxiproxy(image: str) -> dict[str, Any]:
    return {
        "name": _TOXIPROXY,
        "image": image,
        "args": ["-host=127.0.0.1"],  # only the controller may use its API
        "resources": _resources("50m", "32Mi", "1", "256Mi"),
        "securityContext": restricted_context(),
    }


def _controller(image: str, plan: ProxyPodPlan) -> dict[str, Any]:
    return {
        "name": CONTROLLER,
        "image": image,
        "command": ["python", "-m", "simian_army.sidecar"],
        "env": [_variable(plan.spec)],
        "ports": [{"name": name, "containerPort": number} for name, number in plan.named_ports.items()],
        "readinessProbe": {
            "exec": {"command": list(READY_PROBE)},
            "periodSeconds": 1,
            "timeoutSeconds": 5,
        },
        "resources": _resources("50m", "48Mi", "500m", "128Mi"),
        "securityContext": restricted_context(),
        "volumeMounts": [
            {"name": "orders", "mountPath": ANNOTATIONS_FILE.rpartition("/")[0], "readOnly": True},
            {"name": "memory", "mountPath": FOLDER},
        ],
    }


def _variable(spec: ProxySpec) -> dict[str, Any]:
    # Escape "$", because Kubernetes expands $(NAME) in environment variables.
    return {"name": SPEC_VARIABLE, "value": msgspec.json.encode(spec).decode().replace("$", "\\u0024")}


def _annotations_file() -> dict[str, Any]:
    return {"path": ANNOTATIONS_FILE.rpartition("/")[2], "fieldRef": {"fieldPath": "metadata.annotations"}}


def _resources(cpu: str, memory: str, most_cpu: str, most_memory: str) -> dict[str, Any]:
    return {"requests": {"cpu": cpu, "memory": memory}, "limits": {"cpu": most_cpu, "memory": most_memory}}
