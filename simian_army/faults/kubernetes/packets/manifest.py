"""The manifest of an injector pod. The chart's admission policy rejects any more privileged one."""

import math
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from msgspec import json, structs

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.model.entities import Json
from simian_army.core.model.targets import OPT_OUT
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.packets.refusals import tcp_ports
from simian_army.injector.messages import COMMAND, LEASE, NAMESPACES, InjectorSpec

CONTAINER = "injector"

START_WITHIN = 30
"""Seconds for an injector to start. It finds its pod by IP address, which another pod may get later."""


def addresses(pod: Json, field: str) -> list[str]:
    """Return a pod's ``podIP`` or ``hostIP``, followed by that of the other family in a dual-stack cluster."""
    listed = [entry.get("ip") for entry in items_at(pod, ("status", f"{field}s"))]
    return list(dict.fromkeys(filter(None, [value_at(pod, ("status", field)), *listed])))


def blackhole_spec(pod: Json, now: datetime, deadline: datetime) -> InjectorSpec:
    """Return the argument that makes an injector drop a pod's packets."""
    return InjectorSpec(
        address=pod["status"]["podIP"],
        exempt=tuple(addresses(pod, "hostIP")),
        start_by=now.timestamp() + START_WITHIN,
        until=deadline.timestamp(),
        seconds=max(1.0, (deadline - now).total_seconds()),
    )


def delay_specs(
    service: Json, pods: Sequence[Json], delay_ms: int, now: datetime, deadline: datetime
) -> list[InjectorSpec]:
    """Return the arguments that make each pod's injector delay a Service's replies, except those to its other pods."""
    specs = list[InjectorSpec]()
    for pod in pods:
        spec = blackhole_spec(pod, now, deadline)
        peers = [address for other in pods if other is not pod for address in addresses(other, "podIP")]
        specs.append(
            structs.replace(spec, exempt=(*spec.exempt, *peers), delay_ms=delay_ms, ports=tcp_ports(service, pod))
        )
    return specs


def exempt_probes(spec: InjectorSpec, pod: Json, node: Json, settings: InjectorSettings) -> InjectorSpec:
    """Also exempt the addresses from which the kubelet may probe a pod. The kernel need not choose ``hostIP``."""
    entries = items_at(node, ("status", "addresses"))
    node_addresses = {entry["address"] for entry in entries if entry["type"] in ("InternalIP", "ExternalIP")}
    node_addresses -= set(addresses(pod, "podIP"))  # on AWS, a node may also list the addresses of its pods
    return structs.replace(spec, exempt=tuple(sorted({*spec.exempt, *node_addresses, *settings.exempt})))


def injector_metadata(name: str, namespace: str, labels: Mapping[str, str]) -> dict[str, Any]:
    """Return an injector's metadata. It has no owner, because Kubernetes deletes a pod owned by another namespace."""
    return {"name": name, "namespace": namespace, "labels": {**MANAGED, OPT_OUT: "true", **labels}}


def injector_pod_spec(spec: InjectorSpec, node: str, image: str, settings: InjectorSettings) -> dict[str, Any]:
    """Return the spec of the pod that applies a fault on this node."""
    container = {
        "name": CONTAINER,
        "image": image,
        "command": list(COMMAND),
        "args": [json.encode(spec).decode()],
        # The pod bypasses the scheduler, and the kubelet of a full node rejects any request, so the default is none.
        "resources": {"requests": {"cpu": f"{settings.cpu_millicores}m", "memory": "0"}, "limits": {"memory": "128Mi"}},
        "volumeMounts": [{"name": "netns", "mountPath": NAMESPACES, "readOnly": True}],
        "securityContext": _security_context(settings),
    }
    cleanup_seconds = math.ceil(LEASE + spec.delay_ms / 1000)
    return {
        "nodeName": node,
        # A killed injector leaves an idle qdisc, which it removes when it is restarted.
        "restartPolicy": "OnFailure" if spec.delay_ms else "Never",
        "activeDeadlineSeconds": math.ceil(spec.seconds) + cleanup_seconds,
        "terminationGracePeriodSeconds": cleanup_seconds,
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "tolerations": [{"operator": "Exists"}],
        "containers": [container],
        "volumes": [{"name": "netns", "hostPath": {"path": settings.netns_path, "type": "Directory"}}],
    }


def _security_context(settings: InjectorSettings) -> Json:
    context: dict[str, object] = {
        "runAsUser": 0,  # other users lose their capabilities when the program starts
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "seccompProfile": {"type": "RuntimeDefault"},
        "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN", "SYS_ADMIN"]},
    }
    if settings.selinux_type:
        context["seLinuxOptions"] = {"type": settings.selinux_type}
    if settings.apparmor_unconfined:
        context["appArmorProfile"] = {"type": "Unconfined"}
    return context
