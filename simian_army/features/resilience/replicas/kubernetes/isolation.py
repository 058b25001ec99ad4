"""Isolate a test pod from Services, controllers and disruption budgets, but keep it subject to access policies."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence

from simian_army.core.model import marks
from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import Labels, compile_selector
from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.kubernetes.mesh import MESH_LABELS
from simian_army.features.resilience.replicas.kubernetes.scheduling import repelling_selectors
from simian_army.features.resilience.replicas.kubernetes.surroundings import Surroundings
from simian_army.features.resilience.replicas.kubernetes.workload import HASH, Workload, owner_selector
from simian_army.platforms.kubernetes.objects.facts import at, items_at

PLUGIN_POLICIES = ("ciliumnetworkpolicies.cilium.io", "networkpolicies.crd.projectcalico.org")
CLUSTER_POLICIES = (
    "ciliumclusterwidenetworkpolicies.cilium.io",
    "globalnetworkpolicies.crd.projectcalico.org",
    "adminnetworkpolicies.policy.networking.k8s.io",
)
"""The cluster-wide policy resources of network plugins. ``PLUGIN_POLICIES`` lists the namespaced ones.

Changing a label of the test pod could change which policies apply to the pod. We do not parse the selectors of these
policies, so we keep every label whose key appears anywhere in a policy's spec.
"""

SELECTS_ALL = "a PodDisruptionBudget would select the test pod no matter which labels the pod has"
_ALWAYS_MATCHES = "its selector matches the pod even without the workload's labels"
_SUFFIX = "simian-test"


class Isolation(Value):
    """The labels that keep the test pod from being taken for a real replica.

    - ``gated_because``: why a Service or disruption budget still selects the pod, if one does. A readiness gate must
      then keep the pod unready.
    - ``budgets``: the names of the disruption budgets that select the pod.
    - ``avoided``: the selectors that must not match the pod, each with what a match would do.
    """

    labels: Mapping[str, str]
    gated_because: str = ""
    budgets: Sequence[str] = ()
    avoided: Sequence[tuple[str, Json]] = ()

    @property
    def keeps_identity(self) -> bool:
        """True if the pod keeps labels by which monitoring may count it as one of the service's pods."""
        return self.gated_because not in ("", SELECTS_ALL)


def isolate(
    port: KubernetesResiliencePort,
    workload: Workload,
    services: Sequence[Json],
    around: Surroundings,
    is_balanced: Callable[[Json], bool],
) -> Isolation:
    """Choose the test pod's labels, so that it gets no traffic and no controller counts it as a replica.

    ``is_balanced`` returns whether a load balancer may target a Service's pods directly.

    Raises:
        Refused: the test pod would receive traffic, or affect how real replicas are scaled or scheduled.
    """
    settings = port.resilience_settings()
    budgets = port.list_namespace("poddisruptionbudget", workload.namespace)
    forbidden = list(_forbidden_selectors(workload, around.autoscalers))
    gated = [
        *(
            (_title("Service", each), {"matchLabels": pairs})
            for each in services
            if (pairs := at(each, "spec.selector"))
        ),
        *((_title("PodDisruptionBudget", each), at(each, "spec.selector")) for each in budgets),
    ]
    spread = [each.get("labelSelector") for each in items_at(workload.template, "spec.topologySpreadConstraints")]
    selectors = [*(selector for _, selector in (*gated, *forbidden)), *spread]
    original = {**workload.labels, **settings.labels, marks.LABEL: "true"}
    labels, needed = _relabel(original, selectors, _label_needs(port, workload.namespace, original, around))

    def why_selected(selector: Json | None) -> str:
        return next((needed[key] for key in _keys(selector) if key in needed), "")

    for harm, selector in forbidden:
        if compile_selector(selector)(labels):
            raise Refused(f"{harm}, because {why_selected(selector) or _ALWAYS_MATCHES}")
    selecting = selecting_services(services, labels)
    reasons = [why_selected({"matchLabels": at(each, "spec.selector")}) or _ALWAYS_MATCHES for each in selecting]
    for service, why in zip(selecting, reasons, strict=True):
        for reason in _ignores_gates(service, is_balanced):
            raise Refused(f"{_title('Service', service)} would send traffic to the test pod ({reason}), and {why}")
    counting = [each for each in budgets if compile_selector(at(each, "spec.selector"))(labels)]
    # A budget that selects every pod needs the gate too, but the pod is then not mistaken for a workload pod.
    reasons += sorted(
        (why_selected(at(each, "spec.selector")) or SELECTS_ALL for each in counting), key=SELECTS_ALL.__eq__
    )
    avoided = [
        (f"{owner} would select the test pod", each) for owner, each in gated if not compile_selector(each)(labels)
    ]
    names = [str(at(each, "metadata.name")) for each in counting]
    return Isolation(labels, next(iter(reasons), ""), names, [*avoided, *forbidden])


def _title(kind: str, obj: Json) -> str:
    return f"{kind} {at(obj, 'metadata.name')}"


def _forbidden_selectors(workload: Workload, autoscalers: Sequence[Json]) -> Iterator[tuple[str, Json]]:
    """Yield the selectors against which a readiness gate does not help, each with the harm that a match would do."""
    for replica_set in workload.replica_sets:
        yield f"{_title('ReplicaSet', replica_set)} would adopt the test pod", at(replica_set, "spec.selector")
    selectors = {
        (owner.get("kind"), owner.get("name")): owner_selector(replica_set)
        for replica_set in workload.replica_sets
        for owner in items_at(replica_set, "metadata.ownerReferences")
    }
    for autoscaler in autoscalers:  # KEDA scales through such an object too
        scaled = at(autoscaler, "spec.scaleTargetRef") or {}
        if selector := selectors.get((scaled.get("kind"), scaled.get("name"))):
            yield (
                f"{_title('HorizontalPodAutoscaler', autoscaler)} would count the test pod as an idle replica",
                selector,
            )
    for selector in repelling_selectors(workload.template, workload.namespace):
        yield "the workload's required anti-affinity would keep real replicas away from the test pod", selector


def _relabel(
    original: Labels, selectors: Sequence[Json | None], why_needed: Callable[[str, Labels], str]
) -> tuple[Labels, Mapping[str, str]]:
    """Return labels that match as few of the selectors as possible, and why each label that is in the way must stay.

    A label gets another value, because admission policies often require its key. It is removed only if that is the way
    to escape a selector.
    """
    labels = dict(original)
    needed = dict[str, str]()
    keys = sorted({key for selector in selectors for key in _keys(selector)} & original.keys() - {marks.LABEL})
    for key in keys:
        value = f"{original[key][: 62 - len(_SUFFIX)]}-{_SUFFIX}".lstrip("-")
        changed = _without(labels, key) if key.endswith(HASH) else {**labels, key: value}
        if reason := why_needed(key, changed):
            needed[key] = reason
        else:
            labels = changed
    matchers = [compile_selector(selector) for selector in selectors]
    for key in (each for each in keys if each not in needed):
        without = _without(labels, key)
        if {each for each in matchers if each(without)} < {each for each in matchers if each(labels)}:
            if reason := why_needed(key, without):
                needed[key] = reason
            else:
                labels = without
    return labels, needed


def _without(labels: Labels, key: str) -> dict[str, str]:
    return {name: value for name, value in labels.items() if name != key}


def _keys(selector: Json | None) -> Iterator[str]:
    yield from (selector or {}).get("matchLabels") or ()
    yield from (str(each.get("key")) for each in items_at(selector or {}, "matchExpressions"))


def _label_needs(
    port: KubernetesResiliencePort, namespace: str, original: Labels, around: Surroundings
) -> Callable[[str, Labels], str]:
    """Return a function that checks whether a setting, a network policy or a mesh relies on one of the pod's labels.

    The returned function takes the key of the label to change and the pod's labels after the change. It returns the
    reason why the label must stay as it is, or an empty string if it can be changed.
    """
    settings = port.resilience_settings()
    policies = [
        *((_title("NetworkPolicy", each), each) for each in port.list_namespace("networkpolicy", namespace)),
        *((_title("SecurityGroupPolicy", each), each) for each in around.security_groups),
        *(
            (_title(resource, each), each)
            for resource, found in around.mesh_policies.items()
            if not isinstance(found, PlatformError)
            for each in found
        ),
    ]
    others = {**port.list_each(PLUGIN_POLICIES, namespace), **port.list_each(CLUSTER_POLICIES, "")}
    others |= {resource: found for resource, found in around.mesh_policies.items() if isinstance(found, PlatformError)}

    def why_needed(key: str, changed: Labels) -> str:
        if key in settings.keep_labels or key in settings.labels:
            return f"resilience.{'labels' if key in settings.labels else 'keep_labels'} lists the label {key}"
        if key.endswith(HASH):  # no policy can rely on a value that changes with each revision
            return ""
        if key in MESH_LABELS:
            return f"the service mesh relies on the label {key}"
        for title, policy in policies:
            matchers = (compile_selector(each) for each in _pod_selectors(policy) if key in _keys(each))
            if any(matches(original) != matches(changed) for matches in matchers):
                return f"{title} relies on the label {key}"
        return _plugin_need(others, key)

    return why_needed


def _plugin_need(policies: Mapping[str, Sequence[Json] | PlatformError], key: str) -> str:
    for resource, found in policies.items():
        if isinstance(found, PlatformError):
            return f"Simian Army cannot list {resource} to check whether they rely on the label {key}"
        for policy in found:
            if key in json.dumps([policy.get("spec"), policy.get("specs")]):
                return f"{_title(resource, policy)} might depend on the label {key}"
    return ""


def _pod_selectors(policy: Json) -> Iterator[Json | None]:
    yield at(policy, "spec.podSelector")
    yield at(policy, "spec.selector")  # in Istio's policies
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for rule in items_at(policy, f"spec.{direction}"):
            yield from (peer.get("podSelector") for peer in items_at(rule, peers))


def _ignores_gates(service: Json, is_balanced: Callable[[Json], bool]) -> Iterator[str]:
    if at(service, "spec.publishNotReadyAddresses"):
        yield "publishNotReadyAddresses is set"
    if is_balanced(service):
        yield "a load balancer may target the Service's pods directly"
