"""Build the manifest for a test pod from a workload's pod template."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from copy import deepcopy
from importlib.resources import files
from typing import Any

from simian_army.core.model import Json
from simian_army.core.resilience import SIDECAR, STEP, ResilienceSettings
from simian_army.core.values import Value, replace
from simian_army.faults.kubernetes.common.pods import containers_of
from simian_army.faults.kubernetes.resilience.addresses import Dependency, Endpoint, used_ports
from simian_army.faults.kubernetes.resilience.isolation import Isolation
from simian_army.platforms.kubernetes.facts import at, items_at

GATE = "simian-army.io/never-ready"
LOOPBACK = "127.0.1.1"
RATE, PARALLEL = 20, 4
"""The sidecar's request rate (per second) and concurrency limit. The limit avoids overloading a slow endpoint."""

_PORT_SHIFT = 20000
_LOW_PORTS = "net.ipv4.ip_unprivileged_port_start"
_WAIT_FOR_SIDECAR = """import _socket as socket, time
for _ in range(600):
    if not socket.socket(socket.AF_UNIX).connect_ex("\\0simian-test"): break
    time.sleep(0.05)
"""


class PodDesign(Value):
    """The settings shared by all test pods in a run. ``user`` is the Linux user ID that the sidecar runs as."""

    endpoint: Endpoint
    isolation: Isolation
    settings: ResilienceSettings
    user: int

    def build(self, template: Json, metadata: Json, seconds: int, dependency: Dependency | None) -> dict[str, Any]:
        """Return the manifest for a test pod that Kubernetes stops after ``seconds``.

        If ``dependency`` is given, connections to it go through the sidecar.
        """
        spec = deepcopy(template["spec"])
        labels = at(template, "metadata.labels") or {}
        for variable in (each for container in containers_of({"spec": spec}) for each in items_at(container, "env")):
            _keep_label_value(variable, labels)
        routes = list(self._redirect(spec, dependency)) if dependency else []
        for key in ("priority", "priorityClassName", "preemptionPolicy"):
            spec.pop(key, None)
        if self.isolation.priority_class:
            spec["priorityClassName"] = self.isolation.priority_class
        if self.isolation.gated_because:
            spec["readinessGates"] = [*spec.get("readinessGates", ()), {"conditionType": GATE}]
        spec["activeDeadlineSeconds"] = max(1, seconds)
        # As the first init container, the sidecar starts before all others and is stopped after them.
        spec["initContainers"] = [self._sidecar(routes), *spec.get("initContainers", ())]
        step = {"path": "step", "fieldRef": {"fieldPath": f"metadata.annotations['{STEP}']"}, "mode": 0o444}
        spec["volumes"] = [*spec.get("volumes", ()), {"name": SIDECAR, "downwardAPI": {"items": [step]}}]
        annotations = {
            **(at(template, "metadata.annotations") or {}),
            **metadata["annotations"],
            "prometheus.io/scrape": "false",
            "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
            STEP: step_text(0, "forward", RATE, PARALLEL),
        }
        metadata = {**metadata, "labels": dict(self.isolation.labels), "annotations": annotations}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def check_ports(self, template: Json, dependency: Dependency) -> Dependency:
        """Return the dependency, with ``problem`` set if the sidecar cannot listen on one of its ports."""
        spec = deepcopy(template["spec"])
        for port in sorted(used_ports(template, self.endpoint) & {*dependency.ports}):
            if not _move_port(spec, dependency, port):
                remedy = (
                    f"pass {dependency.name}:{port} to the application in an environment variable, "
                    "so that the test can substitute another port"
                )
                return replace(
                    dependency,
                    problem=f"the sidecar cannot proxy port {port}, because the application listens on it; {remedy}",
                )
        return dependency

    def _redirect(self, spec: dict[str, Any], dependency: Dependency) -> Iterator[Json]:
        """Modify the pod ``spec`` so that connections to the dependency go to the sidecar, on a loopback address.

        Yield a forwarding rule for each port, which the sidecar uses to pass connections on to the real dependency.
        """
        spec["hostAliases"] = [{"ip": LOOPBACK, "hostnames": list(dependency.aliases)}, *spec.get("hostAliases", ())]
        taken = used_ports({"spec": spec}, self.endpoint)
        for port in dependency.ports:
            is_moved = port in taken and _move_port(spec, dependency, port)
            listen = _moved(port) if is_moved else port
            yield {"address": LOOPBACK, "port": listen, "to_host": dependency.upstream, "to_port": port}
        security = spec.setdefault("securityContext", {})
        if min(dependency.ports) < 1024:
            others = [each for each in security.get("sysctls", ()) if each.get("name") != _LOW_PORTS]
            security["sysctls"] = [*others, {"name": _LOW_PORTS, "value": "0"}]

    def _sidecar(self, routes: list[Json]) -> dict[str, Any]:
        endpoint, timeout = self.endpoint, self.settings.hang.total_seconds() + 5
        spec = {"port": endpoint.port, "request": endpoint.head, "tls": endpoint.tls, "timeout": timeout}
        python = ["python3", "-I", "-S", "-c"]
        # The kubelet starts the next container when this hook returns, so the application never sees a closed port.
        hook = {"lifecycle": {"postStart": {"exec": {"command": [*python, _WAIT_FOR_SIDECAR]}}}}
        return {
            "name": SIDECAR,
            "image": self.settings.image,
            "restartPolicy": "Always",
            "command": [*python, files("simian_army.sidecar").joinpath("resilience.py").read_text("utf-8")],
            "env": [
                {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                {"name": "STEP_FILE", "value": f"/{SIDECAR}/step"},
                # Kubernetes would expand $(NAME) in a path or header.
                {"name": "SPEC", "value": json.dumps({**spec, "routes": routes}).replace("$", "\\u0024")},
            ],
            "volumeMounts": [{"name": SIDECAR, "mountPath": f"/{SIDECAR}", "readOnly": True}],
            "resources": {"requests": {"cpu": "50m", "memory": "32Mi"}, "limits": {"cpu": "500m", "memory": "64Mi"}},
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": self.user,
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            **(hook if routes else {}),
        }


def step_text(number: int, mode: str, rate: float, parallel: int, seconds: float = 0) -> str:
    """Encode an instruction for the sidecar as JSON, to be stored in the test pod's ``STEP`` annotation.

    ``Step`` in sidecar/resilience.py describes the arguments.
    """
    return json.dumps({"number": number, "mode": mode, "rate": rate, "parallel": parallel, "seconds": seconds})


def _keep_label_value(variable: dict[str, Any], labels: Mapping[str, str]) -> None:
    """If an environment variable refers to a pod label, replace the reference with the label's value.

    This is necessary because the test pod may not have that label.
    """
    found = re.fullmatch(r"metadata\.labels\['(.+)'\]", str(at(variable, "valueFrom.fieldRef.fieldPath")))
    if found and found[1] in labels:
        del variable["valueFrom"]
        variable["value"] = labels[found[1]]


def _moved(port: int) -> int:
    return 1024 + (port + _PORT_SHIFT) % 30000  # below the ephemeral ports


def _move_port(spec: Json, dependency: Dependency, port: int) -> bool:
    """Resolve a port conflict between the application and the sidecar. Return whether ``spec`` was changed.

    To proxy a dependency, the sidecar normally listens on the same port as that dependency. If the application already
    uses that port, the sidecar needs another one. This function points the application at the new port by rewriting
    ``host:port`` in its commands, arguments and environment variables.
    """
    address = re.compile(rf"(?<![-\w.])({'|'.join(map(re.escape, dependency.aliases))}):{port}(?![0-9])")
    before = deepcopy(spec)
    for container in containers_of({"spec": spec}):
        for key in ("command", "args"):
            if key in container:
                container[key] = [address.sub(rf"\1:{_moved(port)}", word) for word in container[key]]
        for variable in items_at(container, "env"):
            if "value" in variable:
                variable["value"] = address.sub(rf"\1:{_moved(port)}", variable["value"])
    return spec != before
