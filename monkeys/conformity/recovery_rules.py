"""Rules that check whether a lost pod can stop cleanly and come back."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from math import ceil

from simian_army import Json, Target
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.model.kubernetes.rules import tolerates
from simian_army.core.model.kubernetes.workload_facts import (
    BUDGET_STATUS,
    OWNER_PODS,
    RESCHEDULING,
    SERVICES,
    WEBHOOKS,
    ApiExtension,
    Obstacle,
    StrandedPod,
    budget_status_of,
    extensions_of,
    mobility_of,
)
from simian_army.monkeys.conformity.remedies import (
    POD_SPEC,
    ROLLOUT,
    SCALING,
    change_pods,
    least_pods,
    more_pods,
    pod_spec_of,
)
from simian_army.monkeys.conformity.rule import (
    ALL_WORKLOADS,
    POD,
    POD_LABELS,
    REPLICATED,
    RESTART_POLICY,
    Problem,
    Rule,
)

IS_STATIC = "mirror"
NAMESPACE_NAME = "kubernetes.io/metadata.name"
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}
UNREACHABLE_FOR_SCHEDULER = {**UNREACHABLE, "effect": "NoSchedule"}

# Kubernetes' defaults, in seconds.
DEFAULT_GRACE = 30
DEFAULT_TOLERATION = 300

_SLEEP = re.compile(r"(?:/usr)?(?:/bin/)?sleep +(\d{1,9}(?:\.\d+)?)([smh]?)")
_UNITS = {"": 1, "s": 1, "m": 60, "h": 3600}
_IDLE_STEP = re.compile(r"(?:#.*|set [-+][\w ]+|echo\b[^|>`(]*)?")
"""A step of a script that cannot start a shutdown: a blank line, a comment, a shell option or a plain message."""

_OBSTACLES = {
    Obstacle.SELECTOR: (
        "no other available node matches its node selector, node affinity and tolerations",
        "add a matching node, or relax those settings",
    ),
    Obstacle.VOLUME: (
        "no other eligible node is in the zone of its volume (claim {claim})",
        "add a node in that zone, or use storage that spans zones",
    ),
    Obstacle.LOCAL_VOLUME: (
        "its volume (claim {claim}) is available only on that node",
        "use network storage, or replicate the data to pods on other nodes",
    ),
    Obstacle.ANTI_AFFINITY: (
        "its required pod anti-affinity rules out every other eligible node",
        "add a spare node, or make the anti-affinity preferred instead of required",
    ),
}
"""The explanation and the advice for each reason why a pod cannot move."""


def check_webhook(target: Target) -> Problem | None:
    """Report a fail-closed admission webhook that intercepts the creation of its own pods, or runs in a single pod."""
    webhooks = [webhook for webhook in extensions_of(target.facts, WEBHOOKS) or () if webhook.intercepts]
    for webhook in webhooks:
        if _intercepts_own_pods(webhook, target):
            return Problem(
                f"{_describe(webhook)} and must admit the workload's own pods, so none can start once all are down; "
                f"exclude their namespace in the webhook's namespaceSelector ({NAMESPACE_NAME} NotIn [{target.scope}])"
            )
    if webhooks and least_pods(target) == 1:
        advice = more_pods(target, 2)
        return Problem(
            f"{_describe(webhooks[0])} and depends on a single pod, so no pod that the webhook selects can start "
            f"while that pod is down; {advice.detail}",
            advice.remedy,
            ("spec.replicas",),
        )
    return None


def check_other_node(target: Target) -> Problem | None:
    """Report a pod that no other node could run, or replicas that share a ReadWriteOnce claim."""
    mobility = mobility_of(target.facts)
    if mobility is None or target.facts.get(BUDGET_STATUS) is None:
        return None
    replicas = least_pods(target) or 0
    if mobility.exclusive_claims and replicas > 1:
        return Problem(
            f"all {replicas} replicas share the claim {mobility.exclusive_claims[0]}, which only one node can mount "
            "at a time (ReadWriteOnce); use a ReadWriteMany volume, or a StatefulSet with a volume for each pod",
            parts=(f"{POD_SPEC}.volumes",),
        )
    return _describe_stranded(target, mobility.stranded, mobility.ready) if mobility.stranded else None


def check_bare_pod(target: Target) -> Problem | None:
    """Report a long-running pod with neither a controller nor a `*pod-template-hash` label."""
    facts = target.facts
    if facts.get(OWNER_PODS) != 0 or facts.get(RESTART_POLICY) != "Always" or facts.get(IS_STATIC):
        return None
    return Problem(
        "the pod has no controller, so it is not replaced after an eviction or a node failure; "
        "run it in a Deployment or StatefulSet"
    )


def check_prestop(target: Target) -> Problem | None:
    """Report a preStop hook that sleeps for the whole grace period."""
    spec = pod_spec_of(target)
    grace = spec.get("terminationGracePeriodSeconds")
    if not isinstance(grace, int):
        grace = DEFAULT_GRACE
    containers = {
        f"{field}[{number}]": container
        for field in ("containers", "initContainers")  # an init container with a hook is a sidecar
        for number, container in enumerate(items_at(spec, field))
    }
    sleeps = {path: _sleep_seconds(at(container, "lifecycle.preStop")) for path, container in containers.items()}
    longest = max(sleeps.values(), default=0)
    if not longest or longest < grace:
        return None

    path = next(path for path, seconds in sleeps.items() if seconds == longest)
    needed = ceil(longest) + DEFAULT_GRACE
    detail = (
        f"the preStop hook of container {containers[path].get('name')} sleeps for {longest:g} s, which uses up the "
        f"grace period of {grace} s and leaves the container almost no time to shut down; shorten the sleep, or set "
        f"terminationGracePeriodSeconds: {needed}"
    )
    parts = (f"{POD_SPEC}.{path}.lifecycle.preStop",)
    return change_pods(target, detail, {"terminationGracePeriodSeconds": needed}, parts)


def check_dead_node(target: Target) -> Problem | None:
    """Report pods that tolerate an unreachable node forever."""
    tolerations = items_at(pod_spec_of(target), "tolerations")
    # The taint eviction controller uses the first toleration that matches, and ignores the others.
    matching = [each for each in tolerations if tolerates([{**each, "tolerationSeconds": None}], UNREACHABLE)]
    if not matching or matching[0].get("tolerationSeconds") is not None:
        return None

    problem = (
        f"the pods tolerate the taint {UNREACHABLE['key']}:NoExecute without a time limit, so they stay on a dead "
        "node and are not replaced"
    )
    parts = (f"{POD_SPEC}.tolerations",)
    others = [each for each in tolerations if each.get("key") != UNREACHABLE["key"]]
    if tolerates(others, UNREACHABLE_FOR_SCHEDULER):  # suggest no patch: only the owner knows which taints matter
        return Problem(
            f"{problem}. The toleration without a key also lets the scheduler put new pods on that node; replace it "
            "with a toleration for each taint that the pods need to tolerate",
            parts=parts,
        )

    detail = (
        f"{problem}; tolerate that taint only at the top of the list, with effect: NoExecute and "
        f"tolerationSeconds: {DEFAULT_TOLERATION}"
    )
    limited = {**UNREACHABLE, "operator": "Exists", "tolerationSeconds": DEFAULT_TOLERATION}
    return change_pods(target, detail, {"tolerations": [limited, *others]}, parts)


RULES = (
    Rule(
        "blocking-webhook",
        "error",
        "While the workload is down, its admission webhook prevents pods from starting.",
        check_webhook,
        facts=(WEBHOOKS, SERVICES, POD_LABELS, *SCALING),
        kinds=ALL_WORKLOADS,
    ),
    Rule(
        "no-other-node",
        "warning",
        "A pod is tied to its node, and cannot run on any other.",
        check_other_node,
        facts=(RESCHEDULING, BUDGET_STATUS, *SCALING),
        kinds=REPLICATED,
    ),
    Rule(
        "bare-pod",
        "warning",
        "The pod has no controller, so it is never replaced.",
        check_bare_pod,
        facts=(OWNER_PODS, RESTART_POLICY, IS_STATIC),
        kinds=(POD,),
    ),
    Rule(
        "long-prestop",
        "warning",
        "A preStop hook uses up the grace period, so the container is killed before it has shut down.",
        check_prestop,
        facts=ROLLOUT,
        kinds=ALL_WORKLOADS,
    ),
    Rule(
        "dead-node",
        "warning",
        "The pods tolerate an unreachable node forever, so they are not replaced when their node dies.",
        check_dead_node,
        facts=ROLLOUT,
        kinds=("deployment", "rollout"),
    ),
)


def _describe(webhook: ApiExtension) -> str:
    return f"the workload serves webhook {webhook.webhook} ({webhook.source}), which has failurePolicy: Fail"


def _intercepts_own_pods(webhook: ApiExtension, target: Target) -> bool:
    namespace_labels = next((level.labels for level in target.levels if level.kind == "Namespace"), None)
    if namespace_labels is None and webhook.namespace_selector:
        return False
    try:
        matches_namespace = compile_selector(webhook.namespace_selector)
        matches_object = compile_selector(webhook.object_selector)
    except ValueError:
        return False
    if not matches_namespace({**(namespace_labels or {}), NAMESPACE_NAME: target.scope}):
        return False

    labels = target.facts.get(POD_LABELS)
    blocks_creation = "pods" in webhook.intercepts and matches_object(labels if isinstance(labels, Mapping) else {})
    blocks_scheduling = "pods/binding" in webhook.intercepts and matches_object({})  # a Binding has no labels
    return blocks_creation or blocks_scheduling


def _describe_stranded(target: Target, stranded: Sequence[StrandedPod], ready: int) -> Problem:
    """Describe the node whose loss would strand the most pods."""
    lasting = [pod for pod in stranded if not pod.may_get_node] or stranded
    per_node = Counter(pod.node for pod in lasting)
    pod = min(lasting, key=lambda pod: (-per_node[pod.node], pod.name))
    cause, advice = _OBSTACLES[pod.obstacle]
    problem = f"pod {pod.name} cannot be replaced if node {pod.node} is lost: {cause.format(claim=pod.claim)}"
    if len(stranded) > 1:
        problem += f". In all, {len(stranded)} of {ready} ready pods cannot move"

    lost = per_node[pod.node]
    allowances = [budget.disruptions_allowed for budget in budget_status_of(target.facts) or ()]
    if pod.may_get_node:
        return Problem(f"{problem}. A node autoscaler may add a node; if it cannot, {advice}", severity="info")
    if lost < ready and all(allowed is None or lost <= allowed for allowed in allowances):
        return Problem(f"{problem}. Enough replicas would keep running; {advice}", severity="info")
    return Problem(f"{problem}; {advice}")


def _sleep_seconds(hook: Json) -> float:
    """Return how long a hook sleeps before it runs any command that could start the shutdown."""
    seconds = at(hook, "sleep.seconds")
    if isinstance(seconds, int):
        return seconds
    command = at(hook, "exec.command")
    if not isinstance(command, list):
        return 0

    words = [str(word) for word in command]
    is_shell = len(words) > 2 and words[0].endswith("sh") and words[-2].endswith("c")  # such as sh -ec SCRIPT
    script = words[-1] if is_shell else " ".join(words)
    total = 0.0
    for step in re.split(r"&&|[;\n]", script):
        if sleep := _SLEEP.fullmatch(step.strip()):
            total += float(sleep[1]) * _UNITS[sleep[2]]
        elif not _IDLE_STEP.fullmatch(step.strip()):
            break
    return total
