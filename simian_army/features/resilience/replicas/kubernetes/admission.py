"""Check with a server-side dry run that the test pod is admitted, and that admission leaves it intact."""

from collections.abc import Iterator
from contextlib import suppress

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.model.kubernetes.rules import parse_quantity
from simian_army.core.model.resilience.names import SIDECAR, STEP
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.text import join_first
from simian_army.features.resilience.replicas.kubernetes.likeness import SCC
from simian_army.features.resilience.replicas.kubernetes.manifest import GATE, PodDesign
from simian_army.features.resilience.replicas.kubernetes.workload import NEEDS_LINUX, runs_on_windows
from simian_army.platforms.kubernetes.objects.facts import at, items_at

WEBHOOKS = "mutatingwebhookconfigurations.admissionregistration.k8s.io"


def expect_admission(port: KubernetesResiliencePort, manifest: Json, design: PodDesign) -> Json | None:
    """Check and return the pod that the API server would create from this manifest; None if it cannot be previewed.

    Raises:
        Refused: the pod is rejected, or is changed so that its sidecar or its isolation would not work.
    """
    if (pod := port.admit("pod", manifest)) is None:
        return None
    if runs_on_windows(pod):  # through a RuntimeClass or the namespace's node selector
        raise Refused(NEEDS_LINUX)
    if (scc := (at(pod, "metadata.annotations") or {}).get(SCC)) and design.likeness.scc not in ("", scc):
        raise Refused(
            f"OpenShift would admit the test pod under the SCC {scc}, but the real replicas use {design.likeness.scc}; "
            "run the test as a user who may not use other SCCs"
        )
    for damage in _damage(pod, design):
        suspects = list(_webhooks_for(port, pod))
        culprit = f"the mutating webhook {suspects[0]}" if len(suspects) == 1 else "a mutating webhook or policy"
        among = f" (the webhooks that apply are {join_first(suspects, 10)})" if suspects[1:] else ""
        raise Refused(
            f"{culprit}{among} {damage}; update it, or exclude the test pod from it with resilience.labels or "
            f"{setting('resilience.annotations')}"
        )
    return pod


def is_admitted(port: KubernetesResiliencePort, manifest: Json) -> bool:
    """Return whether a dry run accepts a variant of the test pod. A policy may require a long preStop sleep, say."""
    try:
        return port.admit("pod", manifest) is not None
    except Refused, PlatformError:
        return False


def lowers_limits_to_requests(pod: Json, design: PodDesign) -> bool:
    """Return whether admission has lowered a sidecar limit to its request, like GKE Autopilot without bursting."""
    requests = at(_sidecar(pod), "resources.requests") or {}
    return any(requests.get(resource) == limit for resource, limit in _lowered_limits(pod, design).items())


def expect_memory(pod: Json, design: PodDesign) -> None:
    """Check that the admitted sidecar has its memory. With less CPU it is only slower.

    Raises:
        Refused: admission has lowered the limit.
    """
    if limit := _lowered_limits(pod, design).get("memory"):
        raise Refused(
            f"a mutating webhook or policy lowers the memory limit of the test pod's sidecar from "
            f"{design.resources['limits']['memory']} to {limit}; exclude the test pod from it, or accept that limit in "
            f"{setting('resilience.sidecar_limits')}"
        )


def _sidecar(pod: Json) -> Json:
    return next((each for each in items_at(pod, "spec.initContainers") if each.get("name") == SIDECAR), {})


def _lowered_limits(pod: Json, design: PodDesign) -> dict[str, str]:
    admitted = at(_sidecar(pod), "resources.limits") or {}
    wanted = design.resources["limits"]
    return {
        name: limit for name, limit in admitted.items() if parse_quantity(limit) < parse_quantity(wanted.get(name, 0))
    }


def _damage(pod: Json, design: PodDesign) -> Iterator[str]:
    sidecar = _sidecar(pod)
    if not sidecar:
        yield "removes the test pod's sidecar"
    elif sidecar.get("restartPolicy") != "Always":
        yield "removes restartPolicy from the test pod's sidecar, so the application would never start"
    elif STEP not in (at(pod, "metadata.annotations") or {}) or not any(
        mount.get("name") == SIDECAR for mount in items_at(sidecar, "volumeMounts")
    ):
        yield "removes the annotation or the volume through which the test pod's sidecar is controlled"
    if design.isolation.gated_because and {"conditionType": GATE} not in items_at(pod, "spec.readinessGates"):
        yield "removes the readiness gate that keeps traffic away from the test pod"
    for harm, selector in design.isolation.avoided:
        if compile_selector(selector)(at(pod, "metadata.labels") or {}):
            yield f"or platforms.kubernetes.labels sets labels with which {harm}"


def _webhooks_for(port: KubernetesResiliencePort, pod: Json) -> Iterator[str]:
    """Yield the names of the mutating webhooks that may be called for a new pod. A response does not name them."""
    found = port.list_each([WEBHOOKS], "")[WEBHOOKS]
    namespace = None
    with suppress(PlatformError):
        namespace = port.find_by_name("namespace", "", at(pod, "metadata.namespace"))
    selected = {"objectSelector": pod, **({"namespaceSelector": namespace} if namespace else {})}
    for configuration in () if isinstance(found, PlatformError) else found:
        for webhook in items_at(configuration, "webhooks"):
            if any(map(_covers_new_pods, items_at(webhook, "rules"))) and all(
                compile_selector(webhook.get(field) or {})(at(obj, "metadata.labels") or {})
                for field, obj in selected.items()
            ):
                yield str(webhook.get("name"))


def _covers_new_pods(rule: Json) -> bool:
    wanted = {"operations": {"CREATE", "*"}, "apiGroups": {"", "*"}, "resources": {"pods", "*", "*/*"}}
    return not any(values.isdisjoint(rule.get(field) or ()) for field, values in wanted.items())
