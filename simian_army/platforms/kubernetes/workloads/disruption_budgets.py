"""Read the lower limits on a workload's pod count: PodDisruptionBudgets and autoscaler minimums."""

import json
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property

from simian_army.core.model.entities import NOTHING, Fix, Floor, Json
from simian_army.core.model.fixes import KEEP_MIN_REPLICAS, more_members
from simian_army.core.model.kubernetes.label_selectors import LabelMatcher, compile_selector
from simian_army.core.model.kubernetes.workload_facts import SCALED_OBJECT, Autoscaler
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import AUTOSCALER, BUDGET, FLOORS, PDB
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.workloads.blocked_budgets import allows_unready_eviction, failure_of

type Label = tuple[str, str]
"""A label's key and value."""


def _is_label(pair: tuple[object, object]) -> bool:
    """Return whether the key and value are both strings. A manifest file may contain other types."""
    return all(isinstance(part, str) for part in pair)


class Budget(Value):
    """A PodDisruptionBudget.

    ``selects`` tests whether a pod's labels match the budget's selector, and is None if the selector cannot be parsed.
    ``label`` is one of the labels that the selector requires, if any, and is used to index the budget.
    """

    scope: str
    name: str
    selects: LabelMatcher | None
    whole: Json = NOTHING
    label: Label | None = None


class Budgets(Value):
    """An index of PodDisruptionBudgets, for quickly finding the ones that cover a workload.

    Checking thousands of budgets against each workload would be slow, so the ``known`` mapping indexes them by
    namespace, and then by one label from each selector. It omits namespaces whose budgets could not be read.
    """

    known: Mapping[str, Mapping[Label | None, Sequence[Budget]]]

    def over(self, scope: str, labels: Mapping[str, str] | None) -> list[Budget] | None:
        """Return the budgets that select pods with ``labels``, sorted by name; None if they cannot be determined."""
        if labels is None or scope not in self.known:
            return None
        known = self.known[scope]
        found = [budget for label in (None, *filter(_is_label, labels.items())) for budget in known.get(label, ())]
        selecting = [budget for budget in found if budget.selects and budget.selects(labels)]
        # An unreadable budget may be the one that protects these pods.
        some_unreadable = any(budget.selects is None for budget in found)
        return None if some_unreadable and not selecting else sorted(selecting, key=lambda budget: budget.name)


def list_budgets(lists: ObjectLists, scopes: Collection[str], *, wide: bool) -> Budgets:
    """Return the PodDisruptionBudgets in these namespaces.

    If ``wide`` is True, list them cluster-wide. Otherwise, list each namespace separately.
    """
    namespaces = ([""] if wide else sorted(scopes)) if scopes else []
    lists_found = run_in_parallel(lambda namespace: _list_budgets(lists, namespace), namespaces)
    readable = [namespace for namespace, found in zip(namespaces, lists_found, strict=True) if found is not None]
    known: dict[str, dict[Label | None, list[Budget]]]
    known = {scope: {} for scope in (scopes if readable == [""] else readable)}
    for budget in (budget for found in lists_found for budget in found or ()):
        known.setdefault(budget.scope, {}).setdefault(budget.label, []).append(budget)
    return Budgets(known)


def _list_budgets(lists: ObjectLists, namespace: str) -> list[Budget] | None:
    try:
        return lists.collect(Call("list", BUDGET, namespace), _parse_budget)
    except PlatformError as error:
        warn("unreadable", resource=BUDGET.plural, name=namespace or "all", reason=str(error))
        return None


def _parse_budget(entry: Entry) -> Budget:
    scope = entry.metadata.namespace
    name = entry.metadata.name
    whole = _keep_needed(entry)
    try:
        # policy/v1: an empty selector selects every pod of the namespace, a missing one selects none
        selects = compile_selector(at(whole, "spec.selector"))
        needed = at(whole, "spec.selector.matchLabels") or {}
        return Budget(scope, name, selects, whole, next(filter(_is_label, needed.items()), None))
    except ValueError as error:
        warn("unreadable", resource=BUDGET.plural, name=f"{scope}/{name}", reason=str(error))
        return Budget(scope, name, None)


def healthy_pods_needed(budget: Json, pods: int) -> int:
    """Return how many pods must stay healthy according to a budget's spec. Percentages are rounded up.

    Raises:
        ValueError: the spec has no valid limit.
    """
    least = budget.get("minAvailable")
    most = budget.get("maxUnavailable")
    if least is not None:
        return Amount.parse(least).of(pods)
    return pods if most is None else max(0, pods - Amount.parse(most).of(pods))


def has_number(spec: Json) -> bool:
    """Return False if a budget sets neither limit. Kubernetes then expects no pods, and allows no evictions."""
    return spec.get("minAvailable") is not None or spec.get("maxUnavailable") is not None


def healthy_status(spec: Json, pods: int) -> Json:
    """Return the status that a budget would have if it selected this many pods, all of them healthy."""
    if not has_number(spec):
        return {"currentHealthy": pods, "desiredHealthy": 0, "expectedPods": 0, "disruptionsAllowed": 0}
    try:
        needed = healthy_pods_needed(spec, pods)
    except ValueError:
        return {}  # like a budget that its controller has not processed yet
    counts = {"currentHealthy": pods, "desiredHealthy": needed, "expectedPods": pods}
    return {**counts, "disruptionsAllowed": max(0, pods - needed)}


type Scaled = tuple[str, str, str]
"""Namespace, kind and name of a workload."""


def scaled_by(autoscaler: Json) -> Scaled:
    """Return the workload that a HorizontalPodAutoscaler scales."""
    target = at(autoscaler, "spec.scaleTargetRef") or {}
    return str(at(autoscaler, "metadata.namespace")), str(target.get("kind")), str(target.get("name"))


def autoscaler_of(autoscaler: Json) -> Autoscaler:
    """Return a HorizontalPodAutoscaler's minimum and maximum replicas, and where the minimum is configured.

    If KEDA manages the autoscaler, the minimum is configured in the ScaledObject that owns it.
    """
    spec = at(autoscaler, "spec") or {}
    least = spec.get("minReplicas", 1)
    most = spec.get("maxReplicas") or 0
    for owner in at(autoscaler, "metadata.ownerReferences") or ():
        if owner.get("kind") == SCALED_OBJECT:
            return Autoscaler(SCALED_OBJECT, str(owner.get("name")), "spec.minReplicaCount", least, most)
    return Autoscaler(AUTOSCALER.name, str(at(autoscaler, "metadata.name")), "spec.minReplicas", least, most)


class LimitedWorkload(Value):
    """A workload to check against PodDisruptionBudgets and autoscalers.

    ``wanted`` is its desired pod count. ``labels`` are the labels of the pod to be disrupted, and ``ready`` is whether
    that pod is ready.
    """

    scope: str
    kind: str
    name: str
    labels: Mapping[str, str]
    ready: bool
    wanted: int = 0


class Limit(Value, dict=True):
    """The PodDisruptionBudgets or autoscalers in a namespace, or the reason why they could not be listed."""

    kind: str
    found: Sequence[Json] = ()
    problem: str = ""

    @cached_property
    def matchers(self) -> list[LabelMatcher]:
        """Each budget's selector. A namespace's workloads are all checked against them, so they are compiled once."""
        return [_compile_or_match_all(budget) for budget in self.found]


def list_limits(lists: ObjectLists, scope: str, kinds: Sequence[str]) -> list[Limit]:
    """List a namespace's PodDisruptionBudgets and autoscalers. Errors are returned in the result, not raised."""

    def read() -> list[Limit]:
        return run_in_parallel(lambda kind: _list_limit(lists, scope, kind), list(kinds))

    return lists.client.shared(("limits", scope, *kinds), read)


def floors(limits: Sequence[Limit], workload: LimitedWorkload, ready: int | None) -> tuple[Floor, ...]:
    """Return how many more pods the workload may lose under each budget and autoscaler.

    ``ready`` is the workload's current number of ready pods, or None if unknown.
    """
    result: list[Floor] = []
    for limit in limits:
        if limit.problem:
            kind = FLOORS[limit.kind].name
            fix = Fix("other", f"make sure that the agent can list {kind}s")
            result.append(Floor(kind, None, f"{kind}s cannot be read: {limit.problem}", fix))
            continue
        result += _budgets(limit, workload, ready) if limit.kind == PDB else _autoscalers(limit.found, workload, ready)
    return tuple(result)


def _list_limit(lists: ObjectLists, scope: str, kind: str) -> Limit:
    try:
        return Limit(kind, lists.collect(Call("list", FLOORS[kind], scope), _keep_needed))
    except Gone:
        return Limit(kind)  # not served here, so there are none
    except PlatformError as error:
        return Limit(kind, problem=str(error))


def _keep_needed(entry: Entry) -> Json:
    """Return the entry's full object, minus large, unused fields such as ``managedFields``."""
    obj = entry.whole or {}
    metadata = {"namespace": entry.metadata.namespace, "name": entry.metadata.name}
    metadata |= {name: at(obj, f"metadata.{name}") for name in ("generation", "ownerReferences")}
    return {"metadata": metadata, "spec": obj.get("spec"), "status": obj.get("status")}


def _budgets(limit: Limit, workload: LimitedWorkload, ready: int | None) -> list[Floor]:
    found = [budget for budget, selects in zip(limit.found, limit.matchers, strict=True) if selects(workload.labels)]
    selecting = [(f"PDB {workload.scope}/{at(budget, 'metadata.name')}", budget) for budget in found]
    if len(selecting) < 2:
        return [_budget(name, budget, workload, ready) for name, budget in selecting]
    names = " and ".join(name for name, _ in selecting)
    reason = "the eviction API refuses to evict a pod covered by more than one PodDisruptionBudget"
    fix = Fix("other", f"change the selectors of {names} so that only one of them matches the pod")
    return [Floor(names, 0, f"{names} select the same pod, and {reason}", fix)]


def _compile_or_match_all(budget: Json) -> LabelMatcher:
    try:
        return compile_selector(at(budget, "spec.selector"))
    except ValueError:
        return lambda _: True  # _budget reports the invalid selector


def _budget(name: str, budget: Json, workload: LimitedWorkload, ready: int | None) -> Floor:
    """Return how many disruptions a PodDisruptionBudget allows.

    This makes the same checks as the Kubernetes eviction API, in the same order.
    """
    try:
        compile_selector(at(budget, "spec.selector"))
    except ValueError as error:
        fix = Fix("other", f"correct the selector of {name}")
        return Floor(name, None, f"{name}: invalid selector: {error}", fix)
    counts = [at(budget, f"status.{field}") for field in ("disruptionsAllowed", "currentHealthy", "desiredHealthy")]
    if not all(isinstance(count, int) for count in counts):
        return Floor(name, None, f"{name}: the status does not report how many disruptions are allowed")
    allowed, healthy, needed = counts
    detail = f"{name}: {counted(allowed, 'disruption')} allowed, {healthy} healthy, {needed} needed"
    if not workload.ready and allows_unready_eviction(budget, healthy, needed):
        return Floor(name, max(allowed, 1), f"{detail}, but this pod can be evicted because it is not ready")
    if unreliable := _unreliable_status(name, budget):
        return unreliable
    expected = at(budget, "status.expectedPods")
    if ready is not None and ready < healthy and isinstance(expected, int) and expected <= workload.wanted:
        # The budget selects only this workload's pods, and its controller has not noticed yet that some are gone.
        return Floor(name, min(allowed, ready - needed), f"{detail}, but only {ready} are ready now")

    pods = expected or healthy
    if ready is not None and ready <= healthy and isinstance(pods, int):
        # With a number as minAvailable, expectedPods omits the pods that the workload wants but could not create.
        pods = max(pods, healthy + workload.wanted - ready)
    return Floor(name, allowed, detail, _fix_for(budget, pods, workload))


def _unreliable_status(name: str, budget: Json) -> Floor | None:
    """Return a limit without room if the controller has failed to update the budget's counts, or has not yet."""
    if failure := failure_of(budget):
        fix = Fix("command" if failure.command else "other", failure.advice, value=failure.command or None)
        return Floor(name, 0, f"{name} allows no evictions, because its pods cannot be counted ({failure.reason})", fix)
    generation = at(budget, "metadata.generation") or 0
    observed = at(budget, "status.observedGeneration") or 0
    if observed < generation:
        return Floor(name, 0, f"{name}: the status is out of date (generation {generation}, observed {observed})")
    return None


def _fix_for(budget: Json, pods: object, workload: LimitedWorkload) -> Fix | None:
    """Suggest a fix if a PodDisruptionBudget blocks every eviction even when all pods are healthy.

    ``pods`` is the number of pods that the budget covers. Return None if the budget does not have this problem.
    """
    spec = at(budget, "spec") or {}
    try:
        if not isinstance(pods, int) or healthy_pods_needed(spec, pods) < pods:
            return None
        if pods == 1 and workload.wanted > 1:  # as an operator protects a database's primary
            return Fix("other", "choose another of the workload's pods: this one has its own PodDisruptionBudget")
        if pods == 1 and healthy_pods_needed(spec, 2) < 2:  # a budget that protects a single pod is justified
            return more_members(f"{workload.scope}/{workload.kind}/{workload.name}", "pods", pods, 2)
    except ValueError:
        return None
    name = str(at(budget, "metadata.name"))
    change = {"spec": {"minAvailable": None, "maxUnavailable": 1}}
    text = f"set maxUnavailable: 1 in PodDisruptionBudget {workload.scope}/{name} (it currently blocks every eviction)"
    if pods == 1:
        return Fix("other", f"{text}, but only if it is safe to evict the workload's single pod at any time")
    template = "patch poddisruptionbudget {} --namespace {} --type merge --patch {}"
    return Fix("command", text, value=kubectl(template, name, workload.scope, json.dumps(change)))


def _autoscalers(found: Sequence[Json], workload: LimitedWorkload, ready: int | None) -> list[Floor]:
    own = [autoscaler for autoscaler in found if scaled_by(autoscaler)[1:] == (workload.kind, workload.name)]
    return [_autoscaler(autoscaler, workload, ready) for autoscaler in own]


def _autoscaler(autoscaler: Json, workload: LimitedWorkload, ready: int | None) -> Floor:
    name = f"HPA {workload.scope}/{at(autoscaler, 'metadata.name')}"
    minimum = at(autoscaler, "spec.minReplicas")
    if not isinstance(minimum, int):
        return Floor(name, None, f"{name}: spec.minReplicas is not set")
    if ready is None:
        return Floor(name, None, f"{name}: minReplicas is {minimum}, but the number of ready pods is unknown")
    advice = f"wait until {name} has scaled the workload above minReplicas, or set {KEEP_MIN_REPLICAS} to false"
    fix = Fix("wait", advice, KEEP_MIN_REPLICAS)
    detail = f"{name}: minReplicas is {minimum}, and {ready} {'pod is' if ready == 1 else 'pods are'} ready"
    # Name the setting here too: a drain can exceed the room that is left, and then there is no fix to name it.
    return Floor(name, ready - minimum, f"{detail} ({KEEP_MIN_REPLICAS})", fix if ready <= minimum else None)
