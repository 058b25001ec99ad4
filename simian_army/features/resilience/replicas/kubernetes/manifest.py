"""Build the manifest for a test pod from a workload's pod template."""

import re
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import restricted_context
from simian_army.core.model.resilience.names import SIDECAR, STEP
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.harness.messages import HEADER_FOLDER, Forward, Step, encode
from simian_army.features.resilience.replicas.harness_command import PYTHON, harness_command
from simian_army.features.resilience.replicas.harness_spec import harness_spec
from simian_army.features.resilience.replicas.kubernetes.dependencies import Redirect
from simian_army.features.resilience.replicas.kubernetes.downward_api import keep_label_values
from simian_army.features.resilience.replicas.kubernetes.endpoint import RequestTarget, used_ports
from simian_army.features.resilience.replicas.kubernetes.environment import set_variables
from simian_army.features.resilience.replicas.kubernetes.isolation import Isolation
from simian_army.features.resilience.replicas.kubernetes.likeness import Likeness
from simian_army.features.resilience.replicas.kubernetes.resources import budget_with_sidecar
from simian_army.features.resilience.replicas.kubernetes.scheduling import relax_anti_affinity
from simian_army.features.resilience.replicas.kubernetes.secret_headers import volume_source
from simian_army.features.resilience.replicas.kubernetes.telemetry import tag_telemetry
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

GATE = "simian-army.io/never-ready"
LOOPBACK = "127.0.1.1"
_BLOCK_AUTOSCALERS = ("karpenter.sh/do-not-disrupt", "karpenter.sh/do-not-evict")
_HEADERS = f"{SIDECAR}-headers"
_PORT_SHIFT = 20000
_LOW_PORTS = "net.ipv4.ip_unprivileged_port_start"
# A pod's /dev/shm is writable, and survives a container's restart. An emptyDir would too, but it blocks kubectl drain.
_START_MARKER = (
    {"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}},
    {"name": "START_MARKER", "value": f"/dev/shm/{SIDECAR}-$(POD_UID)"},  # noqa: S108
)
_WAIT_FOR_SIDECAR = """import _socket as socket, time
for _ in range(600):
    if not socket.socket(socket.AF_UNIX).connect_ex("\\0simian-test"): break
    time.sleep(0.05)
"""


class PodDesign(Value):
    """The settings shared by all test pods in a run.

    - ``user``, ``resources``: the Linux user ID that the sidecar runs as, and its requests and limits.
    - ``priority_class``: empty for the cluster's default.
    - ``variables``: the environment variables that the workload's annotation sets.
    """

    target: RequestTarget
    isolation: Isolation
    settings: ResilienceSettings
    user: int
    resources: Json
    priority_class: str
    likeness: Likeness
    variables: Mapping[str, str]

    def build(
        self, template: Json, metadata: Json, seconds: int, step: Step, dependency: Redirect | None
    ) -> dict[str, Any]:
        """Return the manifest for a test pod that Kubernetes stops after ``seconds``.

        Its sidecar begins with ``step``. If ``dependency`` is given, connections to it go through the sidecar.
        """
        pod = {"metadata": deepcopy(template.get("metadata") or {}), "spec": deepcopy(template["spec"])}
        spec = pod["spec"]
        labels = at(template, "metadata.labels") or {}
        self.likeness.apply(spec)
        label_values = keep_label_values(spec, labels)
        set_variables(pod, self.variables)
        tag_telemetry(pod)
        relax_anti_affinity(spec, labels)
        forwards = list(self._redirect(spec, dependency)) if dependency else []
        for key in ("priority", "priorityClassName", "preemptionPolicy"):
            spec.pop(key, None)
        spec.pop("schedulingGroup", None)  # the test pod must not join the real pods' gang
        if self.priority_class:
            spec["priorityClassName"] = self.priority_class
        if self.isolation.gated_because:
            spec["readinessGates"] = [*spec.get("readinessGates", ()), {"conditionType": GATE}]
        spec["activeDeadlineSeconds"] = max(1, seconds)
        # As the first init container, the sidecar starts before all others and is stopped after them.
        spec["initContainers"] = [self._sidecar(forwards), *spec.get("initContainers", ())]
        spec |= budget_with_sidecar(spec, self.resources)
        step_file = {"path": "step", "fieldRef": {"fieldPath": f"metadata.annotations['{STEP}']"}, "mode": 0o444}
        spec["volumes"] = [*spec.get("volumes", ()), {"name": SIDECAR, "downwardAPI": {"items": [step_file]}}]
        if headers := self.target.secret_headers:
            spec["volumes"].append({"name": _HEADERS, **volume_source(headers)})
        annotations = {
            **self._annotations(template, at(pod, "metadata.annotations") or {}),
            **label_values,
            **self.likeness.annotations,
            **metadata["annotations"],
            STEP: encode(step),
        }
        # kubectl drain refuses to evict a pod without a controller, but a disruption budget that selects the pod
        # adds up the replicas of its pods' controllers, and would count those of a Rollout twice.
        role = {} if self.isolation.budgets else {"controller": True}
        owners = [{**owner, **role} for owner in metadata.get("ownerReferences", ())]
        metadata = {
            **metadata,
            "labels": dict(self.isolation.labels),
            "annotations": annotations,
            "ownerReferences": owners,
        }
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def check_ports(self, template: Json, dependency: Redirect) -> Redirect:
        """Return the dependency with only the ports that the sidecar can listen on, or else with a ``problem``.

        A port that both the application and the dependency declare, such as one for metrics, is left out unless the
        application may be calling it.
        """
        if dependency.problem:
            return dependency
        spec = deepcopy(template["spec"])
        endpoint = self.target.endpoint
        shared = sorted(used_ports(template, endpoint) & {*dependency.ports})
        blocked = [port for port in shared if not _move_port(spec, dependency, port)]
        ports = tuple(port for port in dependency.ports if port not in blocked)
        for port in blocked:
            if port in (dependency.named_ports or (endpoint.port,)) or not ports:
                problem = (
                    f"the sidecar cannot proxy port {port}, because the application listens on it; pass "
                    f"{dependency.name}:{port} to the application in an environment variable, so that the test can "
                    "substitute another port"
                )
                return replace(dependency, problem=problem)
        return replace(dependency, ports=ports)

    def _annotations(self, template: Json, tagged: Mapping[str, str]) -> dict[str, str]:
        original = at(template, "metadata.annotations") or {}
        return {
            **{key: value for key, value in tagged.items() if key not in _BLOCK_AUTOSCALERS},
            "prometheus.io/scrape": "false",
            "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
            **{key: original[key] for key in self.settings.keep_annotations if key in original},
            **self.settings.annotations,
        }

    def _redirect(self, spec: dict[str, Any], dependency: Redirect) -> Iterator[Forward]:
        """Modify the pod ``spec`` so that connections to the dependency go to the sidecar, on a loopback address.

        Yield a forwarding rule for each port, which the sidecar uses to pass connections on to the real dependency.
        """
        spec["hostAliases"] = [{"ip": LOOPBACK, "hostnames": list(dependency.aliases)}, *spec.get("hostAliases", ())]
        taken = used_ports({"spec": spec}, self.target.endpoint)
        for port in dependency.ports:
            is_moved = port in taken and _move_port(spec, dependency, port)
            listen = _moved(port) if is_moved else port
            yield Forward(LOOPBACK, listen, dependency.upstream, port)
        security = spec.setdefault("securityContext", {})
        if min(dependency.ports) < 1024:
            others = [each for each in security.get("sysctls", ()) if each.get("name") != _LOW_PORTS]
            security["sysctls"] = [*others, {"name": _LOW_PORTS, "value": "0"}]

    def _sidecar(self, forwards: list[Forward]) -> dict[str, Any]:
        target = self.target
        secret = [each.name for each in target.secret_headers]
        spec = harness_spec(
            target.endpoint,
            self.settings,
            target.host,
            target.headers,
            forwards,
            tls=target.tls,
            probe_headers=target.probe_headers,
            secret_headers=secret,
        )
        mounts = {SIDECAR: f"/{SIDECAR}", **({_HEADERS: HEADER_FOLDER} if secret else {})}
        # The kubelet starts the next container when this hook returns, so the application never sees a closed port.
        hook = {"lifecycle": {"postStart": {"exec": {"command": [*PYTHON, _WAIT_FOR_SIDECAR]}}}}
        return {
            "name": SIDECAR,
            "image": self.settings.image,
            "restartPolicy": "Always",
            "command": harness_command(),
            "env": [
                {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                {"name": "STEP_FILE", "value": f"/{SIDECAR}/step"},
                # Kubernetes would expand $(NAME) in a path or header.
                {"name": "SPEC", "value": encode(spec).replace("$", "\\u0024")},
                *(deepcopy(_START_MARKER) if spec.writes else ()),
            ],
            "volumeMounts": [{"name": name, "mountPath": path, "readOnly": True} for name, path in mounts.items()],
            "resources": deepcopy(self.resources),
            "securityContext": {
                "runAsNonRoot": True,
                "runAsUser": self.user,
                **restricted_context(),
                # An SCC sets the profile itself, or else, like anyuid, may forbid every profile.
                **({} if self.likeness.scc else {"seccompProfile": {"type": "RuntimeDefault"}}),
            },
            **(hook if forwards else {}),
        }


def _moved(port: int) -> int:
    return 1024 + (port + _PORT_SHIFT) % 30000  # below the ephemeral ports


def _move_port(spec: Json, dependency: Redirect, port: int) -> bool:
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
