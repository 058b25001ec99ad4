"""Keep the test pod from preempting, outranking or repelling other pods."""

from collections.abc import Iterator
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import Labels, compile_selector
from simian_army.core.model.resilience.model import Detail
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Forbidden, PlatformError, Refused
from simian_army.core.util.printed_commands import kubectl
from simian_army.platforms.kubernetes.objects.facts import at, items_at

PRIORITY_CLASSES = "priorityclasses.scheduling.k8s.io"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
UNCHECKED_PRIORITY = Detail(
    "Not checked: whether the test pod could preempt pods with a negative priority. "
    f"That needs permission to list {PRIORITY_CLASSES}."
)
_ROLE = "simian-army-priority-classes"


def choose_priority_class(port: KubernetesResiliencePort, replica: Json) -> str:
    """Return a PriorityClass that preempts no pod and does not outrank ``replica``; empty if the default is one.

    ``replica`` is a pod or a pod template. The API server rejects a pod whose ``preemptionPolicy`` differs from that of
    its PriorityClass, so the policy can only be set through the class.

    Raises:
        Refused: there is no such class, or the classes cannot be listed.
    """
    found = port.list_each([PRIORITY_CLASSES], "")[PRIORITY_CLASSES]
    if isinstance(found, PlatformError):
        raise Refused(f"cannot determine whether the test pod could preempt another pod: {found}")
    classes = sorted(found, key=lambda each: int(each["value"]))
    lowest = min([0, *(int(each["value"]) for each in classes)])  # pods without a class may have priority 0
    default = next((each for each in classes if each.get("globalDefault")), {"value": 0})
    own = next(
        (each for each in classes if at(each, "metadata.name") == at(replica, "spec.priorityClassName")), default
    )
    highest = int(own["value"] if (priority := at(replica, "spec.priority")) is None else priority)

    def is_harmless(each: Json) -> bool:
        return int(each["value"]) <= (highest if each.get("preemptionPolicy") == "Never" else min(lowest, highest))

    if is_harmless(default):
        return ""
    for each in filter(is_harmless, classes):
        return str(at(each, "metadata.name"))
    raise Refused(
        "with every PriorityClass, the test pod could preempt other pods or outrank the real replicas; "
        f"add a PriorityClass with preemptionPolicy: Never and a value of at most {highest}"
    )


def may_list_priority_classes(port: KubernetesResiliencePort) -> bool:
    """Return False if listing PriorityClasses is forbidden, as it is for a user who has only namespaced roles."""
    return not isinstance(port.list_each([PRIORITY_CLASSES], "")[PRIORITY_CLASSES], Forbidden)


def expect_harmless_default(admitted: Json | None, replica: Json) -> None:
    """Check the default priority, which the test pod gets if the PriorityClasses cannot be listed.

    ``admitted`` is the test pod as a server-side dry run returned it, or None if there was no dry run.

    Raises:
        Refused: the pod might outrank ``replica``, or preempt a pod whose priority is not negative.
    """
    priority = at(admitted or {}, "spec.priority")
    highest = at(replica, "spec.priority")
    if highest is None and not at(replica, "spec.priorityClassName"):  # a template that gets the default too
        highest = priority
    never_preempts = at(admitted or {}, "spec.preemptionPolicy") == "Never"
    if priority is not None and highest is not None and priority <= (highest if never_preempts else min(0, highest)):
        return
    role = kubectl("create clusterrole {} --verb=list --resource={}", _ROLE, PRIORITY_CLASSES)
    binding = kubectl("create clusterrolebinding {} --clusterrole={} --group=GROUP", _ROLE, _ROLE)
    raise Refused(
        "with the default priority, the test pod might preempt other pods or outrank the real replicas, and you may "
        f"not list PriorityClasses to choose another; ask an administrator to run `{role}` and, for your group, "
        f"`{binding}`"
    )


def relax_anti_affinity(spec: dict[str, Any], labels: Labels) -> None:
    """Remove the required anti-affinity from a pod ``spec``, because it also keeps other pods off the pod's node.

    A term that selects the workload itself, whose pods have these ``labels``, is dropped, so that the test pod is not
    drawn to the nodes that new replicas need. Any other term becomes a preference.
    """
    rules = at(spec, "affinity.podAntiAffinity") or {}
    for term in rules.pop(REQUIRED, None) or ():
        if not compile_selector(term.get("labelSelector"))(labels):
            rules[PREFERRED] = [*(rules.get(PREFERRED) or ()), {"weight": 100, "podAffinityTerm": term}]


def repelling_selectors(template: Json, namespace: str) -> Iterator[Json]:
    """Yield the selectors of the pods in ``namespace`` that a replica with this template refuses to run next to."""
    labels = at(template, "metadata.labels") or {}
    for term in items_at(template, f"spec.affinity.podAntiAffinity.{REQUIRED}"):
        is_elsewhere = (
            namespace not in (term.get("namespaces") or [namespace]) and term.get("namespaceSelector") is None
        )
        if (selector := term.get("labelSelector")) is not None and not is_elsewhere:
            # The API server adds these requirements when it creates a pod.
            added = [
                {"key": key, "operator": operator, "values": [labels[key]]}
                for field, operator in (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn"))
                for key in term.get(field) or ()
                if key in labels
            ]
            yield {**selector, "matchExpressions": [*items_at(selector, "matchExpressions"), *added]}
