"""Assess the health of many workloads with a few list requests, instead of three requests per workload."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from simian_army.core.model.entities import NOTHING, Health, Json, Target
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import KINDS
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import WANTED, at
from simian_army.platforms.kubernetes.objects.ready_pods import list_ready_pods
from simian_army.platforms.kubernetes.workloads.disruption_budgets import Limit, list_limits
from simian_army.platforms.kubernetes.workloads.finder import Finder
from simian_army.platforms.kubernetes.workloads.health import (
    CustomHealth,
    Group,
    add_floors,
    count_ready,
    custom_workloads_health,
    is_custom,
    read_health,
)

FEW = 3
"""The maximum number of workloads to read individually. Beyond that, list requests are used."""

SPREAD = 16
"""The maximum number of namespaces to query with separate requests.

With more namespaces, one cluster-wide request is faster, so it is used if permitted.
"""


def survey(finder: Finder, targets: Sequence[Target], kinds: Sequence[str]) -> dict[str, Health]:
    """Return the health of each target's workload, keyed by ``namespace/Kind/name``.

    The result also shows how many pods each workload can lose without violating a limit. ``kinds`` selects the limits
    to check: ``pdb`` for PodDisruptionBudgets, and ``hpa`` for an autoscaler's minimum replica count.

    Raises:
        PlatformError: the workloads or their pods could not be read.
    """
    groups = {target.group: target for target in targets if target.group}
    if len(groups) <= FEW:
        return {group: read_health(finder, target, kinds) for group, target in groups.items()}
    scopes = sorted({target.scope for target in groups.values()})
    wide = len(scopes) > SPREAD and Scopes((finder.namespaces,)).exact() is None
    found = run_in_parallel(
        lambda scope: _Scope(finder, scope).survey(groups.values(), kinds), [""] if wide else scopes
    )
    return {group: health for result in found for group, health in result.items()}


class _Scope(Value):
    """Assesses the workloads in one namespace, or in all namespaces if ``scope`` is empty."""

    finder: Finder
    scope: str

    def survey(self, targets: Iterable[Target], kinds: Sequence[str]) -> dict[str, Health]:
        in_scope = [target for target in targets if self.scope in ("", target.scope)]
        groups = {target.group: Group.of(target) for target in in_scope}
        workloads = self._workloads({group.kind for group in groups.values()} & set(WANTED))
        custom = self._custom_workloads(in_scope)
        pods = list_ready_pods(self.finder.lists, self.scope)
        ready_pods = {owner: frozenset(pod.uid for pod in owned) for owner, owned in pods.items()}
        limits = self._limits(kinds)
        result: dict[str, Health] = {}
        for target in in_scope:
            group = groups[target.group]
            if counted := custom.get(group):
                result[target.group] = counted.with_floors(limits[target.scope], target) if kinds else counted.health
                continue
            workload = workloads.get(target.group, NOTHING)
            health = count_ready(group, workload, lambda uid, _query: ready_pods.get(uid, frozenset()))
            result[target.group] = (
                add_floors(health, limits[target.scope], group, target, workload) if kinds else health
            )
        return result

    def _custom_workloads(self, targets: Iterable[Target]) -> dict[Group, CustomHealth]:
        by_namespace: defaultdict[str, set[Group]] = defaultdict(set)
        for target in filter(is_custom, targets):
            by_namespace[target.scope].add(Group.of(target))
        found = (custom_workloads_health(self.finder, scope, members) for scope, members in by_namespace.items())
        return {group: health for result in found for group, health in result.items()}

    def _workloads(self, kinds: Iterable[str]) -> dict[str, Json]:
        lists = self.finder.lists
        found = {kind: lists.all(Call("list", KINDS[kind.lower()], self.scope)) for kind in sorted(kinds)}
        return {
            str(Group(entry.metadata.namespace, kind, entry.metadata.name)): entry.whole
            for kind, entries in found.items()
            for entry in entries
            if entry.whole
        }

    def _limits(self, kinds: Sequence[str]) -> Mapping[str, Sequence[Limit]]:
        """Return the disruption budgets and autoscalers by namespace."""
        limits = list_limits(self.finder.lists, self.scope, kinds)
        if self.scope:
            return {self.scope: limits}
        return _LimitsByNamespace(limits)


class _LimitsByNamespace(dict[str, Sequence[Limit]]):
    """Disruption budgets and autoscalers by namespace, taken from cluster-wide lists."""

    def __init__(self, limits: Sequence[Limit]) -> None:
        super().__init__()
        self._unreadable = [limit for limit in limits if limit.problem]
        self._objects: dict[tuple[str, str], list[Json]] = defaultdict(list)
        self._kinds = [limit.kind for limit in limits if not limit.problem]
        for limit in limits:
            for obj in limit.found:
                self._objects[limit.kind, str(at(obj, "metadata.namespace"))].append(obj)

    def __missing__(self, scope: str) -> Sequence[Limit]:
        readable = [Limit(kind, self._objects.get((kind, scope), ())) for kind in self._kinds]
        self[scope] = [*readable, *self._unreadable]
        return self[scope]
